//! Recovery from a checkout that was killed between two files, before it wrote the index.

use std::fs;

use renew_clients::git::{self, Moves};

use crate::git::fixture::World;

const LONG: &str = "a line, another one, and a last one";

/// The steps of the checkout, in order. The step at which it is killed is left half done.
const EFFECTS: [(&str, Option<&str>); 4] =
    [("goes", None), ("comes", Some(LONG)), ("changes", Some(LONG)), ("d/comes", Some(LONG))];

/// The targets that can follow the interrupted one.
type Next<'n> = &'n [(&'n str, Option<&'n str>)];

fn a_cut_off_checkout(done: usize, half: bool, next: Next<'_>) {
    let world = World::with(&[("goes", "1"), ("changes", "1"), ("stays", "1")]);
    let marker = world.root.path().join("checkout~");
    world.remove(&["goes"]);
    let cut_off = world.publish(&[("comes", LONG), ("changes", LONG), ("d/comes", LONG)]);
    world.fetched();
    fs::write(&marker, &cut_off).unwrap();
    for (at, (path, text)) in EFFECTS.iter().enumerate().take(done + usize::from(half)) {
        match text {
            Some(text) => world.write(path, if at < done { text } else { &text[..9] }),
            None => fs::remove_file(world.host.join(path)).unwrap(),
        }
    }
    for (path, text) in next {
        match text {
            Some(text) => drop(world.publish(&[(path, text)])),
            None => {
                world.remove(&[path]);
                world.publish_tree();
            }
        }
    }
    let target = world.fetched();
    let git = world.open().recorded_at(world.root.path().join("git~"));
    git::worktree::partial_checkout::recover(&git).unwrap();
    assert!(!git::worktree::partial_checkout::exists(&git));
    let position = git::worktree::position::read(&git, "origin", "main").unwrap();
    let changes = git::worktree::differences::list(&git, &target).unwrap();
    let moving = changes.iter().collect();
    let moves =
        Moves { from: &position, target: &target, moving, staying: Vec::new(), save_as: "T" };
    assert_eq!(git::worktree::checkout::follow(&git, &moves).unwrap(), None, "nobody worked here");
    world.assert_settled();
}

#[test]
fn any_next_target_replaces_an_interrupted_checkout() {
    let nexts: [Next<'_>; 3] = [
        &[],
        &[("comes", None), ("d/comes", None), ("changes", None)],
        &[("goes", Some("1")), ("comes", Some("other")), ("changes", Some("1"))],
    ];
    for next in nexts {
        for (done, half) in [(1, false), (1, true), (2, true), (4, false)] {
            println!("{done} effects, one half done: {half}, then {next:?}");
            a_cut_off_checkout(done, half, next);
        }
    }
}

#[test]
fn recovery_after_the_branch_moved_leaves_no_index_entry_without_a_file() {
    // The branch moved before the service's files did, so only those files are missing.
    let world = World::with(&[("old", "1")]);
    world.remove(&["old"]);
    let target = world.publish(&[("new", "1")]);
    world.follow_but(&["old", "new"]).unwrap();
    fs::write(world.root.path().join("checkout~"), &target).unwrap();
    fs::remove_file(world.host.join("old")).unwrap();
    world.write("new", "1");
    let git = world.open().recorded_at(world.root.path().join("git~"));
    git::worktree::partial_checkout::recover(&git).unwrap();
    world.assert_settled();
}

#[test]
fn recovery_keeps_local_work_made_after_the_interruption() {
    let world = World::with(&[("a", "1"), ("b", "1")]);
    let target = world.publish(&[("a", "2"), ("new", "theirs")]);
    world.fetched();
    fs::write(world.root.path().join("checkout~"), &target).unwrap();
    world.write("a", "mine");
    world.write("new", "mine");
    world.write("b", "mine");
    let git = world.open().recorded_at(world.root.path().join("git~"));
    git::worktree::partial_checkout::recover(&git).unwrap();
    for path in ["a", "new", "b"] {
        assert_eq!(world.read(path), "mine");
    }
}
