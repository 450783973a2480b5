//! Working trees that belong to another user: git runs as that user.

use std::fs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::time::Duration;

use renew_clients::git;

use crate::git::fixture::{World, assert_same, snapshot};

/// A uid without an account: git must need neither a name nor a home.
pub const SOMEBODY: u32 = 54_321;

pub fn give_to(uid: u32, dir: &Path) {
    for path in snapshot(dir).keys() {
        lchown(path, Some(uid), Some(uid)).unwrap();
    }
}

/// A fixture whose remote and host belong to [`SOMEBODY`]; `None` unless the test runs as root.
fn world_of_somebody() -> Option<World> {
    if !renew_test_kit::needs::root() {
        return None;
    }
    let world = World::with(&[("a", "1"), ("d/b", "1")]);
    let owned = world.publish(&[("a", "2"), ("new/c", "1")]);
    assert_eq!(owned.len(), 40);
    give_to(SOMEBODY, &world.remote);
    give_to(SOMEBODY, &world.host);
    Some(world)
}

#[test]
fn git_runs_as_the_owner_of_the_tree() {
    let Some(world) = world_of_somebody() else { return };
    let identity = world.open().identity().expect("another identity");
    assert_eq!((identity.uid, identity.gid), (SOMEBODY, SOMEBODY));
    world.write("a", "mine");
    assert!(world.follow().unwrap().is_some());
    assert_eq!(world.read("new/c"), "1");
    for path in snapshot(&world.host).keys() {
        let uid = path.symlink_metadata().unwrap().uid();
        // Root wrote the edit, but the file still belongs to the other user.
        assert_eq!(uid, SOMEBODY, "{}", path.display());
    }
}

#[test]
fn a_preview_works_in_the_tree_of_another_user() {
    let Some(world) = world_of_somebody() else { return };
    let before = snapshot(&world.host);
    let git = world.open();
    let looked = git::remote::fetch::preview(&git, "origin", "main").unwrap();
    assert!(
        git::objects::tree::list(&looked.git, &looked.target.tree)
            .unwrap()
            .entry("new/c")
            .is_some()
    );
    assert_eq!(git::worktree::differences::list(&looked.git, &looked.target).unwrap().len(), 2);
    drop(looked);
    assert_same(&before, &snapshot(&world.host));
}

#[test]
fn a_tree_of_two_owners_is_explained() {
    let Some(world) = world_of_somebody() else { return };
    give_to(0, &world.host.join(".git"));
    let git = git::open(&world.host, Duration::from_secs(60), &world.exec).unwrap();
    let problem = git::worktree::position::read(&git, "origin", "main").unwrap_err();
    assert!(problem.resolution.contains("belong to one user"), "{problem}");
    assert!(fs::metadata(world.host.join(".git/index.lock")).is_err());
}
