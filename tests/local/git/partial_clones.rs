//! Sparse, partial and shallow clones: after a sync they are what `git pull` makes of a twin.

use std::collections::BTreeSet;
use std::path::Path;

use crate::git::fixture::{Snapshot, World, assert_same, snapshot};
use crate::git::sync::Site;

const FILES: &[(&str, &str)] = &[
    ("shop/c.yml", "1"),
    ("shop/big/a", "2"),
    ("other/b", "3"),
    ("other/deep/c", "4"),
    ("other/gone", "5"),
    ("top", "6"),
];

/// The options of the clone, and the arguments of `git sparse-checkout set`.
const KINDS: &[(&str, &str)] = &[
    ("--no-local", "shop"),
    ("--no-local", "--sparse-index shop other/deep"),
    ("--no-local", "--no-cone /shop/ !/shop/big/ *.txt"),
    ("--filter=blob:none", ""),
    ("--filter=blob:none --sparse", "shop"),
    ("--filter=tree:0 --sparse", "shop"),
    ("--depth=1", ""),
    ("--depth=1 --filter=blob:none --sparse", "shop"),
];

/// A site whose host, and a twin beside it, are clones of this kind.
fn cloned(options: &str, patterns: &str) -> Site {
    let site = Site::with(&[("history", "0")]);
    let world = &site.world;
    world.remove(&["history"]);
    world.publish(FILES);
    world.git(&world.remote, &["config", "uploadpack.allowFilter", "true"]);
    std::fs::remove_dir_all(&world.host).unwrap();
    let url = format!("file://{}", world.remote.display());
    for name in ["host", "twin"] {
        world.git(&site.path(""), &[&words("clone -q", options)[..], &[&url, name]].concat());
        if !patterns.is_empty() {
            world.git(&site.path(name), &words("sparse-checkout set", patterns));
        }
    }
    site
}

fn words<'a>(command: &'a str, more: &'a str) -> Vec<&'a str> {
    command.split(' ').chain(more.split(' ')).collect()
}

/// Git updates the modification times of tree objects whenever it reads a sparse index.
fn without_object_times(dir: &Path) -> Snapshot {
    let mut all = snapshot(dir);
    for (path, (_, seconds, nanos, _)) in &mut all {
        if path.starts_with(dir.join(".git/objects")) {
            (*seconds, *nanos) = (0, 0);
        }
    }
    all
}

/// The files, the index, the history and the objects that are missing.
fn likeness(world: &World, dir: &Path) -> Vec<String> {
    let mut files = Vec::new();
    for (path, (.., content)) in snapshot(dir) {
        let name = path.strip_prefix(dir).unwrap();
        if !name.starts_with(".git") {
            files.push(format!("{} {}", name.display(), String::from_utf8_lossy(&content)));
        }
    }
    let objects = world.git(dir, &["rev-list", "--objects", "--missing=print", "HEAD^{tree}"]);
    let missing: BTreeSet<&str> = objects.lines().filter(|line| line.starts_with('?')).collect();
    vec![
        format!("{files:?}"),
        format!("{missing:?}"),
        world.git(dir, &["ls-files", "-t", "-s"]),
        world.git(dir, &["status", "--porcelain"]),
        world.git(dir, &["rev-list", "HEAD"]),
    ]
}

#[test]
fn a_sync_keeps_a_clone_sparse_partial_or_shallow() {
    type Change = fn(&World) -> String;
    let changes: [Change; 3] = [
        |world| {
            world.remove(&["other/gone"]);
            world.publish(&[
                ("shop/c.yml", "7"),
                ("other/b", "8"),
                ("new/d", "9"),
                ("new/e.txt", "10"),
            ])
        },
        |world| {
            world.remove(&["other/deep", "other/b", "shop/big"]);
            world.publish(&[("other/deep", "11"), ("other/b/f", "12"), ("shop/big", "13")])
        },
        |world| {
            world.remove(&["new"]);
            world.publish(&[("other/only", "14"), ("new", "15")])
        },
    ];
    for (options, patterns) in KINDS {
        let site = cloned(options, patterns);
        let (world, twin) = (&site.world, site.path("twin"));
        for (step, change) in changes.iter().enumerate() {
            let what = format!("clone {options}, sparse {patterns}, change {step}");
            change(world);
            if step == 1 {
                // A plan takes another code path if the commit is already on the host.
                world.git(&world.host, &["fetch", "-q"]);
            }
            let before = without_object_times(&world.host);
            let plan = site.renew("plan");
            assert_eq!(plan.code, 0, "{what}: {plan:?}");
            assert_same(&before, &without_object_times(&world.host));
            site.synced();
            // With a sparse index, git 2.47 leaves out a file that replaces a folder.
            world.git(&twin, &["-c", "index.sparse=false", "pull", "-q"]);
            assert_eq!(likeness(world, &world.host), likeness(world, &twin), "{what}");
            assert_eq!(site.saved(), Vec::<String>::new(), "{what}");
        }
    }
}

#[test]
fn a_partial_clone_without_its_remote_keeps_its_files() {
    let site = cloned("--filter=blob:none", "");
    site.synced();
    let (world, before) = (&site.world, site.head());
    world.publish(&[("top", "new")]);
    world.git(&world.host, &["fetch", "-q"]);
    std::fs::rename(&world.remote, site.path("away")).unwrap();
    let json = site.renew("sync --json").json();
    let errors = json["errors"].as_array().unwrap();
    assert!(errors.iter().any(|error| error["reason"] == "git_partial_clone"), "{json}");
    assert_eq!(json["commit"]["target"], before, "the pass goes on: {json}");
    std::fs::rename(site.path("away"), &world.remote).unwrap();
    site.synced();
    assert_eq!(world.read("top"), "new");
}

#[test]
fn an_edit_in_a_sparse_partial_clone_is_saved() {
    let site = cloned("--filter=blob:none --sparse", "shop");
    site.world.write("top", "edited");
    site.world.publish(&[("top", "new"), ("other/b", "new")]);
    site.synced();
    let [saved] = &site.saved()[..] else { panic!("{:?}", site.saved()) };
    assert_eq!(site.world.git(&site.world.host, &["show", &format!("{saved}:top")]), "edited");
    assert!(!site.world.has("other"));
    site.world.assert_settled();
}
