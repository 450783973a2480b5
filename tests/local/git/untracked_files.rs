//! Untracked files at a path that the target needs: they block the checkout and are never touched.

use std::fs;
use std::os::unix::fs::symlink;

use renew_clients::git::{self, Moves};

use crate::git::fixture::{World, assert_same, snapshot, write};
use crate::git::locks::lock;

/// Asserts that the checkout is refused, names this path, and changes nothing.
fn assert_refused(world: &World, named: &str) {
    world.fetched();
    let before = snapshot(&world.host);
    let problem = world.follow().unwrap_err();
    assert_eq!(problem.cause.key(), "untracked_in_the_way", "{problem}");
    let path = world.host.join(named).display().to_string();
    assert!(problem.message.starts_with(&format!("{path} ")), "{problem}");
    assert_same(&before, &snapshot(&world.host));
}

#[test]
fn an_untracked_file_with_other_content_is_refused() {
    let world = World::with(&[("a", "1")]);
    world.publish(&[("a", "2"), ("new", "theirs"), (".env", "theirs")]);
    world.write("new", "mine");
    assert_refused(&world, "new");
    fs::remove_file(world.host.join("new")).unwrap();
    world.write(".gitignore", ".env\n");
    world.write(".env", "mine");
    assert_refused(&world, ".env");
    fs::remove_file(world.host.join(".env")).unwrap();
    fs::remove_file(world.host.join(".gitignore")).unwrap();
    world.settle();
}

#[test]
fn an_untracked_file_with_the_same_content_is_taken_over() {
    let world = World::with(&[("a", "1")]);
    symlink("a", world.dev.join("link")).unwrap();
    world.publish(&[("new", "theirs"), ("a", "2")]);
    world.write("new", "theirs");
    symlink("a", world.host.join("link")).unwrap();
    world.settle();
}

#[test]
fn an_untracked_link_whose_target_equals_the_content_is_refused() {
    let world = World::with(&[("a", "1")]);
    world.publish(&[("new", "a")]);
    symlink("a", world.host.join("new")).unwrap();
    assert_refused(&world, "new");
}

#[test]
fn an_untracked_folder_at_a_new_file_is_refused_unless_empty() {
    let world = World::with(&[("a", "1")]);
    world.publish(&[("new", "1")]);
    world.write("new/deep/data", "mine");
    assert_refused(&world, "new/deep/data");
    fs::remove_file(world.host.join("new/deep/data")).unwrap();
    world.settle();
    assert_eq!(world.read("new"), "1", "empty folders give way");
}

#[test]
fn an_untracked_folder_at_a_tracked_file_is_refused_unless_empty() {
    let world = World::with(&[("conf", "1")]);
    world.publish(&[("conf", "2")]);
    fs::remove_file(world.host.join("conf")).unwrap();
    world.write("conf/data", "mine");
    assert_refused(&world, "conf/data");
    fs::remove_dir_all(world.host.join("conf")).unwrap();
    fs::create_dir(world.host.join("conf")).unwrap();
    world.settle();
    assert_eq!(world.read("conf"), "2", "docker makes such empty folders for missing files");
}

#[test]
fn an_untracked_file_in_a_folder_that_becomes_a_file_is_refused() {
    let world = World::with(&[("x/a", "1"), (".gitignore", ".env\n")]);
    world.write("x/.env", "mine");
    world.remove(&["x"]);
    world.publish(&[("x", "file")]);
    assert_refused(&world, "x/.env");
}

#[test]
fn an_untracked_file_at_a_new_folder_is_refused() {
    let world = World::with(&[("a", "1")]);
    world.publish(&[("new/deep/file", "1")]);
    world.write("new", "mine");
    assert_refused(&world, "new");
}

#[test]
fn a_tracked_folder_replaced_by_a_link_is_refused() {
    let world = World::with(&[("data/a", "1"), ("b", "1")]);
    let elsewhere = world.root.path().join("elsewhere");
    fs::rename(world.host.join("data"), &elsewhere).unwrap();
    symlink(&elsewhere, world.host.join("data")).unwrap();
    world.publish(&[("data/a", "2"), ("b", "2")]);
    let before = snapshot(&elsewhere);
    assert_refused(&world, "data");
    assert_same(&before, &snapshot(&elsewhere));
}

#[test]
fn an_edited_file_removed_from_the_index_is_refused() {
    let world = World::with(&[("a", "1"), ("b", "1")]);
    world.git(&world.host, &["rm", "-q", "--cached", "a"]);
    world.write("a", "mine");
    world.publish(&[("b", "2")]);
    assert_refused(&world, "a");
}

#[test]
fn a_partial_file_of_an_interrupted_checkout_is_overwritten() {
    let world = World::with(&[("a", "1")]);
    let record = world.root.path().join("git~");
    let marker = world.root.path().join("checkout~");
    world.publish(&[("a", "1"), ("new", "a line, and another")]);
    let git = world.open().recorded_at(record);
    git::remote::fetch::remote_branch(&git, "origin", "main").unwrap();
    let position = git::worktree::position::read(&git, "origin", "main").unwrap();
    let target = position.upstream.clone().unwrap();
    let differences = git::worktree::differences::list(&git, &target).unwrap();
    let moving: Vec<_> = differences.iter().collect();
    let new = world.host.join("new");
    write(&new, "a line, a");
    assert!(
        git::worktree::in_the_way::check(&git, &moving, &target).is_err(),
        "no checkout was begun: somebody made it"
    );
    write(&marker, "");
    git::worktree::in_the_way::check(&git, &moving, &target).unwrap();
    assert!(marker.exists(), "until it was written to its end");
    write(&new, "a line of mine");
    assert!(git::worktree::in_the_way::check(&git, &moving, &target).is_err(), "not what comes");
    drop(lock(&new, 60));
    assert!(
        git::worktree::in_the_way::check(&git, &moving, &target).is_err(),
        "it was there before that checkout"
    );
    write(&new, "a line");
    let moves =
        Moves { from: &position, target: &target, moving, staying: Vec::new(), save_as: "now" };
    git::worktree::checkout::follow(&git, &moves).unwrap();
    assert_eq!(std::fs::read_to_string(&new).unwrap(), "a line, and another");
    assert!(!marker.exists());
}
