//! The parsers of git's output and objects, for `tests/fuzz`: anybody who can push controls their
//! input. Runs no git.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path};

use ureq::http::Uri;

use crate::{Parser, seen, text};
use renew_clients::git::objects::listing::{EntryKind, Listing, TreeEntry, flaw_in_tree};
use renew_clients::git::objects::names::{flaw_of, is_plain};
use renew_clients::git::objects::tracked::Tracked;
use renew_clients::git::objects::{description, is_id, parse_batch};
use renew_clients::git::redact;
use renew_clients::git::remote::remote_url::{BareUser, Transport, check_url, transport_of};
use renew_clients::git::signing::signature::{
    openpgp_flaw, openpgp_is_good, split_signature, ssh_flaw,
};
use renew_clients::git::signing::trust::classify;
use renew_clients::git::submodules::fetch::resolved;
use renew_clients::git::submodules::gitmodules::{parse_declared, paths_in, place_of};
use renew_clients::git::worktree::differences::parse_raw;
use renew_clients::git::worktree::filtered::changed;
use renew_clients::git::worktree::index::{parse_index, parse_sizes};
use renew_clients::git::worktree::status::settled;
use renew_clients::git::worktree::written::files_of_tree;

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "tree-listing",
        sources: &[
            "clients/git/objects/listing.rs",
            "clients/git/objects/names.rs",
            "clients/git/objects/tree.rs",
        ],
        words: &["100644 blob ", "100755 blob ", "120000 blob ", "160000 commit ", "040000 tree "],
        pace_us: 5,
        read: tree_listing,
    },
    Parser {
        name: "submodules",
        sources: &[
            "clients/git/submodules/gitmodules.rs",
            "clients/git/submodules/connected.rs",
            "clients/git/submodules/fetch.rs",
        ],
        words: &["[submodule \"", "path = ", "url = ../", "../", "submodule.x.path\n", ".git"],
        pace_us: 5,
        read: submodules,
    },
    Parser {
        name: "tree-object",
        sources: &["clients/git/objects/listing.rs", "clients/git/objects/names.rs"],
        words: &["100644 ", "40000 ", ".GIT", "git~1", ".git.", "\u{200c}"],
        pace_us: 5,
        read: tree_object,
    },
    Parser {
        name: "git-words",
        sources: &[
            "clients/git/worktree/differences.rs",
            "clients/git/worktree/filtered.rs",
            "clients/git/worktree/status.rs",
            "clients/git/objects.rs",
            "clients/git/objects/description.rs",
            "clients/git/worktree/index.rs",
            "clients/git/objects/tracked.rs",
        ],
        words: &[
            "# branch.oid ",
            "# branch.ab +0 -0",
            ":100644 100644 ",
            "unspecified",
            " missing",
        ],
        pace_us: 5,
        read: git_words,
    },
    Parser {
        name: "commit",
        sources: &["clients/git/signing/signature.rs"],
        words: &["gpgsig ", "gpgsig-sha256 ", "\n ", "committer ", "mergetag "],
        pace_us: 5,
        read: commit,
    },
    Parser {
        name: "signers",
        sources: &["clients/git/signing/signature.rs", "clients/git/signing/trust.rs"],
        words: &["[GNUPG:] GOODSIG ", "[GNUPG:] BADSIG ", "KBXf", "key has expired"],
        pace_us: 5,
        read: signers,
    },
    Parser {
        name: "remote-address",
        sources: &["clients/git/command.rs", "clients/git/remote/remote_url.rs"],
        words: &["ext::", "https://", "HTTP://", "ssh://", "git@", "file://", "--upload-pack="],
        pace_us: 5,
        read: remote_address,
    },
];

/// A listing survives a round trip, and no path of an accepted listing leaves the tree.
fn tree_listing(input: &[u8]) -> Option<u64> {
    let listing = Listing::parse(input.to_vec()).ok()?;
    let bomb = listing.bomb();
    if listing.flaw().is_some() {
        return None;
    }
    let all: Vec<TreeEntry<'_>> = listing.entries().collect();
    let mut written = String::new();
    for entry in &all {
        assert_eq!(listing.entry(entry.path), Some(*entry), "an entry is found by its path");
        // The names were judged in the tree objects.
        if entry.path.split('/').all(|name| flaw_of(name.as_bytes()).is_none()) {
            assert!(is_plain(Path::new(entry.path)), "{:?} leaves the tree", entry.path);
        }
        let mode = match entry.kind {
            EntryKind::File => "100644 blob",
            EntryKind::Program => "100755 blob",
            EntryKind::Link => "120000 blob",
            EntryKind::Submodule => "160000 commit",
            EntryKind::Folder => "040000 tree",
            EntryKind::LeftOut => "100644 left-out",
        };
        written.push_str(&format!("{mode} {} {}\t{}\0", entry.oid, entry.size, entry.path));
    }
    let again = Listing::parse(written.into_bytes()).expect("it is accepted again");
    assert!(again.entries().eq(all.iter().copied()), "it is read as what was written");
    seen(&(bomb, all))
}

/// Each name in an accepted tree is a single, unique path component.
fn tree_object(input: &[u8]) -> Option<u64> {
    const ID_BYTES: usize = 20;
    if flaw_in_tree(input, ID_BYTES).is_some() {
        return None;
    }
    let (mut names, mut rest) = (BTreeSet::new(), input);
    while !rest.is_empty() {
        let end = rest.iter().position(|byte| *byte == 0).expect("a name has an end");
        let blank = rest[..end].iter().position(|byte| *byte == b' ').expect("a mode has an end");
        let name = Path::new(OsStr::from_bytes(&rest[blank + 1..end]));
        assert!(name.components().eq([Component::Normal(name.as_os_str())]), "{name:?} is one");
        assert!(!name.as_os_str().eq_ignore_ascii_case(".git"), "{name:?} is git's own");
        assert!(names.insert(name), "{name:?} is there once");
        rest = rest.get(end + 1 + ID_BYTES..).expect("behind a name stands an object id");
    }
    seen(&names)
}

/// The output of git commands that print untrusted names.
fn git_words(input: &[u8]) -> Option<u64> {
    let lossy = text(input);
    let names: BTreeSet<&[u8]> =
        input.split(|byte| *byte == 0).filter(|name| !name.is_empty()).collect();
    let sorted: Vec<&[u8]> = names.iter().copied().collect();
    let tracked = Tracked::read(sorted.join(&0));
    for name in &names {
        assert!(tracked.has(Path::new(OsStr::from_bytes(name))), "a tracked path is known");
    }
    let mut objects = Vec::new();
    let mut take = |oid: &str, content: &[u8]| objects.push((oid.to_owned(), content.to_vec()));
    let whole = parse_batch(input, &mut take);
    if whole.is_some() {
        let written = objects.iter().flat_map(|(oid, content)| {
            [format!("{oid} blob {}\n", content.len()).as_bytes(), content, b"\n"].concat()
        });
        let mut again = Vec::new();
        let written: Vec<u8> = written.collect();
        parse_batch(&written, |oid, content| again.push((oid.to_owned(), content.to_vec())));
        assert_eq!(again, objects, "objects are read as they were written");
    }
    let id = settled(&lossy, "main", "origin/main");
    assert!(id.as_deref().is_none_or(is_id), "{id:?} is no id");
    let index = (parse_index(input, &|_| true), parse_sizes(input), files_of_tree(&lossy).count());
    let commits = Vec::from_iter(lossy.lines().filter_map(description::parse));
    seen(&(whole, objects, id, index, commits, parse_raw(input), changed(&lossy)))
}

/// A commit is its payload with one signature in between, and the payload has none.
fn commit(input: &[u8]) -> Option<u64> {
    let id = "a".repeat(40);
    let signed = split_signature(input, &id).ok()??;
    let payload = &signed.payload;
    let same = input.iter().zip(payload).take_while(|(one, other)| one == other).count();
    let taken = input.len() - payload.len();
    assert_eq!([&input[..same], &input[same + taken..]].concat(), *payload, "all but one piece");
    assert_eq!(split_signature(payload, &id), Ok(None), "nothing of a signature is left");
    seen(&signed)
}

/// Lists of signers, and the output of the tools that check signatures.
fn signers(input: &[u8]) -> Option<u64> {
    let output = text(input);
    if openpgp_is_good(&output) {
        let words = output.lines().map(|line| line.split(' ').take(2).collect::<Vec<_>>());
        let of = |verdict| words.clone().filter(|two| **two == ["[GNUPG:]", verdict]).count();
        let counts = ["GOODSIG", "BADSIG", "ERRSIG", "EXPSIG", "EXPKEYSIG", "REVKEYSIG"].map(of);
        assert_eq!(counts, [1, 0, 0, 0, 0, 0], "one signature, and it is good");
    }
    let flaws = (openpgp_flaw(&output), ssh_flaw(&output));
    classify(input.to_vec()).and_then(|signers| seen(&(signers, flaws)))
}

/// No submodule lies outside the tree, and no submodule's git directory outside `modules`.
fn submodules(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let paths = paths_in(&text);
    assert!(paths.iter().all(|path| is_plain(Path::new(path))), "{paths:?}");
    let described = parse_declared(&text);
    let places: Vec<_> = described.values().filter_map(|(name, _)| place_of(name)).collect();
    assert!(
        places.iter().all(|place| is_plain(place) && place.starts_with("modules")),
        "{places:?}"
    );
    let urls = described.values().map(|(_, url)| resolved("https://h/team/site.git", url));
    seen(&(paths, &places, urls.collect::<Vec<_>>()))
}

/// An accepted URL runs no program and has an unambiguous host. No URL is shown with its password.
fn remote_address(input: &[u8]) -> Option<u64> {
    let url = text(input);
    let shown = redact(&url);
    assert_eq!(redact(&shown), shown, "what is hidden stays as it is");
    let uri = url.parse::<Uri>().ok().filter(|uri| uri.scheme().is_some());
    let authority = uri.as_ref().and_then(|uri| uri.authority()).map(|one| one.as_str());
    let behind = |url: &str| url.split_once("://").map(|(_, behind)| behind.to_owned());
    let has_user = |behind: &str| {
        let mut parts = behind.split(|c: char| c == '/' || c.is_whitespace());
        parts.next().is_some_and(|authority| authority.contains('@'))
    };
    // `ssh://git@host` names an account, which is no secret.
    let is_account = |behind: &str| {
        let user = behind.split('@').next().unwrap_or_default();
        let is_web = url.to_ascii_lowercase().contains("http");
        user == "git" || !is_web && !user.contains(':')
    };
    // Input that looks like two JSON strings is read as two.
    let is_one = !url.contains(r#"",""#);
    if is_one && behind(&url).is_some_and(|behind| has_user(&behind) && !is_account(&behind)) {
        let is_hidden = behind(&shown).is_some_and(|behind| behind.starts_with("***@"));
        assert!(is_hidden, "{shown} tells a password");
    }
    check_url(&url, BareUser::Name).ok()?;
    // `transport_get` in git's transport.c.
    let is_of_scheme = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
    assert!(!url.trim_start_matches(is_of_scheme).starts_with("::"), "{url} names a program");
    assert!(!url.starts_with('-'), "{url} is an option");
    let way = transport_of(&url);
    if let (Transport::Http { host, .. }, Some(authority)) = (&way, authority) {
        assert_eq!(authority.rsplit('@').next(), Some(host.as_str()), "whose credentials they are");
    }
    seen(&(shown, way))
}
