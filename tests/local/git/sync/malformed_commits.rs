//! `renew sync` refuses malformed commits, which git never creates but anyone with push access can.
//! The trees are written byte by byte.

use std::fs;
use std::time::Duration;

use renew_base::sys::exec::{Exec, Job, SystemExec};
use serde_json::json;

use super::{Finished, Site};
use crate::git::fixture::{World, assert_same, snapshot};

/// One entry of a tree: mode, raw name, object id.
type Entry<'e> = (&'e str, &'e [u8], &'e str);

/// Writes an object into the remote without validation, and returns its id.
fn object(world: &World, kind: &str, content: &[u8]) -> String {
    let mut job = Job::new("git", Duration::from_secs(60))
        .env("PATH", renew_base::sys::env::search_path())
        .args(["hash-object", "-t", kind, "--literally", "-w", "--stdin"]);
    job.cwd = Some(world.remote.clone());
    job.stdin = Some(content.to_vec());
    let done = SystemExec::default().run(&job).expect("git runs");
    assert!(done.ok(), "{}", done.complaint());
    done.text().trim().to_owned()
}

fn tree(world: &World, entries: &[Entry<'_>]) -> String {
    let mut content = Vec::new();
    for (mode, name, oid) in entries {
        content.extend([mode.as_bytes(), b" ", name, b"\0"].concat());
        let byte = |at: usize| u8::from_str_radix(&oid[at..at + 2], 16).unwrap();
        content.extend((0..oid.len()).step_by(2).map(byte));
    }
    object(world, "tree", &content)
}

/// Points the remote branch at a new commit with this tree and `parent`.
fn publish(world: &World, tree: &str, parent: &str) -> String {
    let commit = world.git(&world.remote, &["commit-tree", tree, "-p", parent, "-m", "odd"]);
    world.git(&world.remote, &["update-ref", "refs/heads/main", &commit]);
    commit
}

/// Returns why the target is refused. `renew plan` still produces a plan, and exits with 0.
fn reason(said: &Finished) -> String {
    said.json()["errors"][0]["reason"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn a_malformed_tree_is_refused_by_name() {
    let site = Site::with(&[("shop/c.yml", "1"), ("a", "1")]);
    let world = &site.world;
    site.synced();
    let good = site.head();
    let victim = site.path("victim");
    fs::create_dir(&victim).unwrap();
    fs::write(victim.join("file"), "mine").unwrap();
    let before = snapshot(&victim);
    let blob = object(world, "blob", b"* * * * * root id\n");
    let link = object(world, "blob", victim.as_os_str().as_encoded_bytes());
    let inner = tree(world, &[("100644", b"evil", &blob)]);
    let absolute = victim.join("file").into_os_string().into_encoded_bytes();
    let cases: Vec<(Vec<Entry<'_>>, &str)> = vec![
        (vec![("100644", &absolute, &blob)], "victim/file"),
        (vec![("100644", b"../victim/file", &blob)], "../victim/file"),
        (vec![("100644", b"a/b", &blob)], "a/b"),
        (vec![("100644", b"..", &blob)], "..\\\""),
        (vec![("100644", b".", &blob)], ".\\\""),
        (vec![("40000", b"..", &inner)], "..\\\""),
        (vec![("40000", b".git", &inner)], ".git"),
        (vec![("40000", b".GiT", &inner)], ".GiT"),
        (vec![("40000", b"git~1", &inner)], "git~1"),
        (vec![("40000", b".git. .", &inner)], ".git. ."),
        (vec![("40000", ".g\u{200c}it".as_bytes(), &inner)], "it\\\""),
        (vec![("100644", b"\xff.yml", &blob)], "xff.yml"),
        (vec![("120000", b"x", &link), ("40000", b"x", &inner)], "x\\\""),
        (vec![("120000", b"x", &link), ("100644", b"x/evil", &blob)], "x/evil"),
        (vec![("40000", b"x", &inner), ("100644", b"x/file", &blob)], "x/file"),
        (vec![("100644", b"x", &blob), ("100644", b"x", &link)], "x\\\""),
    ];
    for (entries, name) in cases {
        // At the root of the repository, and in a folder.
        let at_root = tree(world, &entries);
        let deeper = tree(world, &[("40000", b"deep", &at_root)]);
        for evil in [at_root, deeper] {
            publish(world, &evil, &good);
            for command in ["plan --json", "sync --json"] {
                let said = site.renew(command);
                assert_eq!(reason(&said), "git_tree_malformed", "{name}: {said:?}");
                assert!(said.out.contains(name), "{name} is not in {said:?}");
                assert_same(&before, &snapshot(&victim));
                assert_eq!(site.head(), good);
            }
        }
    }
    // Such a commit earlier in the history does not block later ones.
    let mended = world.git(&world.remote, &["rev-parse", &format!("{good}^{{tree}}")]);
    let head = world.git(&world.remote, &["rev-parse", "main"]);
    let after = publish(world, &mended, &head);
    site.synced();
    assert_eq!(site.head(), after);
}

#[test]
fn a_commit_that_fills_disks_is_refused() {
    let site = Site::with(&[("shop/c.yml", "1")]);
    let good = site.head();
    let blob = object(&site.world, "blob", b"x");
    let names: Vec<String> = (0..100_000).map(|n| format!("f{n:06}")).collect();
    let entries: Vec<Entry<'_>> =
        names.iter().map(|name| ("100644", name.as_bytes(), blob.as_str())).collect();
    publish(&site.world, &tree(&site.world, &entries), &good);
    let told = site.refused();
    assert_eq!(told.reason, "git_tree_too_large", "{told:?}");
    assert!(told.message.contains("100000 names; 50000 is the limit"), "{told:?}");
    // Ten folders in each of ten folders, and so on: a billion files out of ten small objects.
    let mut bomb = blob;
    for depth in 0..9 {
        let mode = if depth == 0 { "100644" } else { "40000" };
        let names: Vec<[u8; 1]> = (b'0'..=b'9').map(|name| [name]).collect();
        let entries: Vec<Entry<'_>> =
            names.iter().map(|name| (mode, &name[..], bomb.as_str())).collect();
        bomb = tree(&site.world, &entries);
    }
    publish(&site.world, &bomb, &good);
    let told = site.refused();
    assert_eq!(told.reason, "git_tree_too_large", "{told:?}");
    assert_eq!(site.head(), good);
}

#[test]
fn a_commit_with_files_in_the_state_directory_is_refused() {
    let site = Site::with(&[("shop/c.yml", "1")]);
    let (_folder, remote) = site.remote_without_blank();
    site.world.publish(&[("var/state/paused/shop.json", "{}")]);
    site.config(&json!({
        "repo": { "dir": "fresh", "url": remote },
        "state_dir": "fresh/var/state",
        "services": [{ "name": "shop", "compose_files": ["shop/c.yml"], "hosts": ["elsewhere"] }],
    }));
    // The same rule holds for the first clone.
    let told = site.refused();
    assert_eq!(told.reason, "state_in_commit", "{told:?}");
    assert!(!site.path("fresh/shop").exists());
    site.world.remove(&["var"]);
    site.world.publish(&[]);
    site.synced();
    for files in [&[("var/state/accepted", "x")][..], &[("var/state", "a file")], &[("var", "x")]] {
        site.world.publish(files);
        for command in ["plan --json", "sync --json"] {
            let said = site.renew(command);
            assert_eq!(reason(&said), "state_in_commit", "{files:?}: {said:?}");
            assert!(said.out.contains("git rm -r --cached var"), "{said:?}");
        }
        site.world.remove(&["var"]);
    }
    site.world.publish(&[]);
    site.synced();
    assert!(!site.path("fresh/var/state/accepted").exists());
}

#[test]
fn old_histories_are_fetched_and_cloned() {
    let site = Site::with(&[("shop/c.yml", "1"), ("d/a", "1")]);
    let world = &site.world;
    let rev = |name: &str| world.git(&world.remote, &["rev-parse", name]);
    let (folder, good) = (rev("main:d"), rev("main"));
    let padded = tree(world, &[("040000", b"d", &folder)]);
    let twice = tree(world, &[("40000", b"d", &folder), ("40000", b"d", &folder)]);
    let mut parent = good.clone();
    for (tree, author) in [
        (&padded, "Ada <ada@example.org> 1700000000 +0000"),
        (&twice, "Ada 1700000000 +0000"),
        (&padded, "Ada <ada@example.org 1700000000 +0000"),
        (&padded, "Ada <ada@example.org> 0001700000000 +051800"),
    ] {
        let raw =
            format!("tree {tree}\nparent {parent}\nauthor {author}\ncommitter {author}\n\nold\n");
        parent = object(world, "commit", raw.as_bytes());
    }
    let now = publish(world, &rev(&format!("{good}^{{tree}}")), &parent);
    site.synced();
    assert_eq!(site.head(), now);
    let (_folder, remote) = site.remote_without_blank();
    site.configure(json!({ "dir": "fresh", "url": remote }));
    site.synced();
    // Objects that could harm git itself are not fetched.
    let modules = object(world, "blob", b"[submodule \"../../x\"]\n\tpath = x\n\turl = -u./evil\n");
    publish(world, &tree(world, &[("100644", b".gitmodules", &modules)]), &now);
    let told = site.refused();
    assert!(told.message.contains("gitmodules"), "{told:?}");
}

#[test]
fn neither_observing_nor_accepting_takes_a_malformed_tree() {
    let site = Site::with(&[("shop/c.yml", "1")]);
    let world = &site.world;
    site.synced();
    let good = site.head();
    let victim = site.path("victim");
    fs::create_dir(&victim).unwrap();
    let blob = object(world, "blob", b"evil");
    let link = object(world, "blob", victim.as_os_str().as_encoded_bytes());
    let absolute = victim.join("file").into_os_string().into_encoded_bytes();
    let configure = |service: serde_json::Value| {
        let repo = json!({ "dir": "host" });
        site.config(&json!({ "repo": repo, "state_dir": "state", "services": [service] }));
    };
    for evil in [
        tree(world, &[("100644", &absolute, &blob)]),
        tree(world, &[("100644", b"../victim/file", &blob)]),
        tree(world, &[("120000", b"x", &link), ("100644", b"x/evil", &blob)]),
    ] {
        publish(world, &evil, &good);
        configure(json!({ "name": "shop", "compose_files": ["shop/c.yml"], "mode": "observe" }));
        let said = site.renew("sync --json");
        assert_eq!(reason(&said), "git_tree_malformed", "{said:?}");
        assert_eq!(said.json()["commit"]["target"], good.as_str(), "{said:?}");
        configure(json!({ "name": "shop", "compose_files": ["shop/c.yml"] }));
        let said = site.renew("accept shop");
        assert!(said.err.contains("is not one that git makes"), "{said:?}");
        assert_eq!(fs::read_dir(&victim).unwrap().count(), 0);
        assert_eq!(site.head(), good);
    }
}
