//! Stories about a checkout that was killed between two files: the index knows nothing of what it did.

use std::fs;

use renew::git::{self, Moves};

use crate::git::fixture::World;

const LONG: &str = "a line, another one, and a last one";

/// What the checkout does, in its order. What it had begun when it was killed is half done.
const EFFECTS: [(&str, Option<&str>); 4] =
    [("goes", None), ("comes", Some(LONG)), ("changes", Some(LONG)), ("d/comes", Some(LONG))];

/// What comes next in the place of what was half checked out.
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
    git::partial_checkout::recover(&git).unwrap();
    assert!(!git::partial_checkout::exists(&git));
    let position = git::position::read(&git, "origin", "main").unwrap();
    let changes = git::differences::list(&git, &target).unwrap();
    let moving = changes.iter().collect();
    let moves =
        Moves { from: &position, target: &target, moving, staying: Vec::new(), save_as: "T" };
    assert_eq!(git::checkout::follow(&git, &moves).unwrap(), None, "nobody worked here");
    world.assert_settled();
}

#[test]
fn whatever_comes_next_nothing_is_left_of_it() {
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
fn a_branch_that_has_moved_on_already_leaves_no_entry_without_a_file() {
    // Its service moved its files later than the branch: only they are missing now.
    let world = World::with(&[("old", "1")]);
    world.remove(&["old"]);
    let target = world.publish(&[("new", "1")]);
    world.follow_but(&["old", "new"]).unwrap();
    fs::write(world.root.path().join("checkout~"), &target).unwrap();
    fs::remove_file(world.host.join("old")).unwrap();
    world.write("new", "1");
    let git = world.open().recorded_at(world.root.path().join("git~"));
    git::partial_checkout::recover(&git).unwrap();
    world.assert_settled();
}

#[test]
fn the_work_of_a_person_meanwhile_stays() {
    let world = World::with(&[("a", "1"), ("b", "1")]);
    let target = world.publish(&[("a", "2"), ("new", "theirs")]);
    world.fetched();
    fs::write(world.root.path().join("checkout~"), &target).unwrap();
    world.write("a", "mine");
    world.write("new", "mine");
    world.write("b", "mine");
    let git = world.open().recorded_at(world.root.path().join("git~"));
    git::partial_checkout::recover(&git).unwrap();
    for path in ["a", "new", "b"] {
        assert_eq!(world.read(path), "mine");
    }
}
