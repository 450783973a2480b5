//! Fetches the commits of submodules: into their stores for a run, into a temporary folder for a
//! plan. Anybody who can push chooses the URLs, so git accepts none that points to a local path.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use super::connected::{self, Store};
use super::gitmodules::place_of;
use crate::git::fetch::FETCH;
use crate::git::handle::{DEPTH_MAX, Git};
use crate::git::objects::Commit;
use crate::git::redact;
use crate::git::remote_url::check_url;
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Cause, Problem};
use crate::sys::exec::Done;

/// The repository that names a submodule.
#[derive(Debug)]
pub(in crate::git) struct Above {
    /// Its git directory, relative to the outermost one.
    pub(in crate::git) place: PathBuf,
    /// Its URL, which is the base of relative URLs.
    pub(in crate::git) address: String,
    /// Its path in the outermost tree: empty, or with a trailing slash.
    pub(in crate::git) path: String,
    /// The number of repositories that enclose it.
    pub(in crate::git) depth: usize,
}

/// The prefix of the references that keep fetched commits, which need not be on a branch.
const WANTED: &str = "refs/renew/wanted";

/// Fetches a submodule's commit if it is missing. `described` is its name and URL in `.gitmodules`.
///
/// # Errors
/// `submodule` when its declaration is invalid or the commit is not available.
pub(in crate::git) fn ensure_commit(
    git: &Git<'_>,
    id: &str,
    path: &str,
    described: Option<&(String, String)>,
    above: &Above,
) -> Result<(Above, Commit), Problem> {
    let odd = |why: &str, way_out: &str| {
        let message = format!("the submodule {path} cannot be brought: {why}");
        Problem::setup(Cause::Submodule, message, way_out)
    };
    let mend = "correct .gitmodules and push that";
    let (name, url) =
        described.ok_or_else(|| odd("its .gitmodules has no address for it", mend))?;
    // The name becomes a folder in the git directory, and must not lie in that of another
    // submodule.
    let place = place_of(name).filter(|_| !overlaps_another(git, &above.place, name));
    let place = place.ok_or_else(|| odd(&format!("its name {name:?} cannot be one"), mend))?;
    let place = above.place.join(place);
    let address = resolved(&above.address, url)
        .ok_or_else(|| odd(&format!("its address {url} leads nowhere from here"), mend))?;
    check_url(&address).map_err(|problem| odd(&problem.message, mend))?;
    if above.depth >= DEPTH_MAX {
        return Err(odd("it lies in too many others", "keep what the stacks need nearer"));
    }
    if above.depth == 0 && matches!(connected::connection(git, path.as_ref()), Store::Foreign) {
        let way_out = format!("move {path}/.git away if nobody needs it");
        return Err(odd("there is another repository in its folder, or a link", &way_out));
    }
    let here = git.git_dir.join(&place);
    if here.join("HEAD").exists() && !connected::is_trusted(git, &here) {
        let way_out =
            "let its git directory belong to root alone: `chown -R root`, `chmod -R go-w`";
        return Err(odd(&format!("others can write in {}", here.display()), way_out));
    }
    if let Some(commit) = connected::open_store(git, &here).commit(id)? {
        let below = Above { place, address, path: format!("{path}/"), depth: above.depth + 1 };
        return Ok((below, commit));
    }
    git.check_remote_allowed()?;
    let store = match git.submodules.as_ref().and_then(|how| how.aside.as_ref()) {
        Some(aside) => aside.join(&place),
        None if git.record.is_some() => git.git_dir.join(&place),
        None => return Err(odd("it is not here yet", "`renew sync` brings it")),
    };
    let refused = |done: &Done| fetch_failed(git, path, &address, done);
    log::info!("bringing the submodule {path} from {}", redact(&address));
    fetch_into(git, &store, &address, id)?.map_err(|done| refused(&done))?;
    let commit = connected::open_store(git, &store).commit(id)?;
    let gone = || odd(&format!("{} has no commit {id}", redact(&address)), "push it there");
    let below =
        Above { place, address: address.clone(), path: format!("{path}/"), depth: above.depth + 1 };
    Ok((below, commit.ok_or_else(gone)?))
}

/// Fetches a commit into a store. Git creates a missing store, so that it belongs to the owner of
/// the tree. The inner error is the failed fetch.
fn fetch_into(
    git: &Git<'_>,
    store: &Path,
    address: &str,
    id: &str,
) -> Result<Result<(), Done>, Problem> {
    // Several services may miss the same commit at once.
    static FETCHING: Mutex<()> = Mutex::new(());
    let _turn = FETCHING.lock().unwrap_or_else(PoisonError::into_inner);
    let module = connected::open_store(git, store);
    if module.commit(id)?.is_some() {
        return Ok(Ok(()));
    }
    if !store.join("HEAD").exists() {
        let format = if id.len() > 40 { "sha256" } else { "sha1" };
        let format = format!("--object-format={format}");
        let init = ["init", "--quiet", "--template=", "--bare", &format];
        let plain = Git { env: Vec::new(), ..module.clone() };
        plain.check(&[&init[..], &["--", &store.to_string_lossy()]].concat())?;
    }
    let all = "+refs/heads/*:refs/remotes/origin/*";
    let is_aside = git.submodules.as_ref().is_some_and(|how| how.aside.is_some());
    if !is_aside {
        // Configure the store as `git submodule` would, for an operator's git.
        module.check(&["config", "core.bare", "false"])?;
        module.check(&["config", "remote.origin.url", address])?;
        module.check(&["config", "remote.origin.fetch", all])?;
    }
    let fetch =
        |how: &[&str], what: &str| module.run(&[&FETCH[..], how, &["--", address, what]].concat());
    let depth: &[&str] = if is_aside { &["--depth=1"] } else { &[] };
    let mut done = fetch(depth, &format!("+{id}:{WANTED}/{id}"))?;
    if !done.ok() {
        // An old server serves only commits that are reachable from a branch.
        done = fetch(&[], all)?;
    }
    Ok(if done.ok() { Ok(()) } else { Err(done) })
}

/// Returns true if the store for `name` would lie in another store or contain one. Git refuses that
/// too.
fn overlaps_another(git: &Git<'_>, above: &Path, name: &str) -> bool {
    let modules = git.git_dir.join(above).join("modules");
    let is_store = |path: &Path| path.join("HEAD").is_file() && path.join("objects").is_dir();
    let others = Path::new(name).ancestors().skip(1).filter(|part| !part.as_os_str().is_empty());
    let own = modules.join(name);
    others.into_iter().any(|part| is_store(&modules.join(part)))
        || (own.exists() && !is_store(&own))
}

fn fetch_failed(git: &Git<'_>, path: &str, address: &str, done: &Done) -> Problem {
    let (shown, complaint) = (redact(address), redact(&done.complaint()));
    let by_hand =
        || format!("let `git ls-remote {shown}` work without a question as the owner of the tree");
    let way_out = match GitMessage::FileTransport.is_in(&complaint) {
        true => "it lies on this machine, and whoever can push could name any repository here; if \
                 all of them may be deployed, run `git config --global protocol.file.allow always` \
                 as the owner of the tree"
            .to_owned(),
        false => git.means.hint.clone().unwrap_or_else(by_hand),
    };
    let message = format!("the submodule {path} cannot be brought from {shown}: {complaint}");
    Problem::setup(Cause::Submodule, message, way_out)
}

/// Resolves a URL that begins with `./` or `../` against the URL of the parent repository
/// (git-submodule(1), `add`). Returns any other URL unchanged.
pub(in crate::git) fn resolved(above: &str, url: &str) -> Option<String> {
    if !url.starts_with("./") && !url.starts_with("../") {
        return Some(url.to_owned());
    }
    let (mut base, mut rest, mut between) = (above.trim_end_matches('/'), url, '/');
    if base.is_empty() {
        return None;
    }
    loop {
        if let Some(next) = rest.strip_prefix("../") {
            // `git@host:x.git` has a colon above its last part.
            let cut = base.rfind('/').or_else(|| base.rfind(':'))?;
            between = if base[cut..].starts_with(':') { ':' } else { '/' };
            (base, rest) = (&base[..cut], next);
        } else if let Some(next) = rest.strip_prefix("./") {
            rest = next;
        } else {
            return Some(format!("{base}{between}{}", rest.trim_end_matches('/')));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::resolved;

    /// The results of `git submodule init` (git's t0060-path-utils.sh has such a table).
    #[test]
    fn relative_addresses_count_from_the_one_above() {
        for (above, url, expected) in [
            ("https://h/team/site.git", "../theme.git", Some("https://h/team/theme.git")),
            ("https://h/team/site.git/", "../../other/x", Some("https://h/other/x")),
            ("https://h/team/site", "./x", Some("https://h/team/site/x")),
            ("git@h:site.git", "../theme.git", Some("git@h:theme.git")),
            ("git@h:team/site.git", "../theme.git/", Some("git@h:team/theme.git")),
            ("/srv/git/site.git", "../theme.git", Some("/srv/git/theme.git")),
            ("https://h/x", "https://other/y/", Some("https://other/y/")),
            ("site", "../theme", None),
            ("", "../theme", None),
        ] {
            assert_eq!(resolved(above, url).as_deref(), expected, "{above} {url}");
        }
    }
}
