//! Thousands of paths that move, or that stay behind.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::time::Duration;

use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::git::worktree::{checkout, differences, partial_checkout, position};
use renew_clients::git::{Git, Moves};

use crate::git::fixture::{World, write};

fn world_with(n_files: usize) -> World {
    let paths = Vec::from_iter((0..n_files).map(|n| format!("docs/{}/a *{n}.txt", n % 7)));
    let mut files = Vec::from_iter(paths.iter().map(|path| (path.as_str(), path.as_str())));
    files.extend([("file", "1"), ("folder/a", "1"), ("edited", "1"), ("held", "1")]);
    World::with(&files)
}

/// The host's clone as a run has it, with a place for its notes.
fn recorded(world: &World) -> Git<'_> {
    world.open().recorded_at(world.root.path().join("git~"))
}

#[test]
fn many_paths_move_as_git_pull_moves_them() {
    let world = world_with(600);
    world.git(world.root.path(), &["clone", "-q", "remote.git", "by-hand"]);
    let by_hand = world.root.path().join("by-hand");
    for clone in [&world.host, &by_hand] {
        write(&clone.join("docs/3/.env"), "untracked");
        write(&clone.join(".git/info/exclude"), ".env\n");
    }
    world.write("edited", "local work");
    world.git(&world.dev, &["mv", "docs", "site"]);
    world.remove(&["file", "folder"]);
    symlink("site", world.dev.join("link")).unwrap();
    write(&world.dev.join("run"), "#!/bin/sh\n");
    fs::set_permissions(world.dev.join("run"), fs::Permissions::from_mode(0o755)).unwrap();
    let more =
        [("file/a", "2"), ("folder", "2"), ("edited", "2"), ("held", "2"), ("x.bat", "a\nb\n")];
    world.publish(&[&more[..], &[(".gitattributes", "*.bat text eol=crlf\n")]].concat());
    world.git(&by_hand, &["pull", "-q"]);

    let saved = world.follow_but(&["held"]).unwrap().expect("the edit is saved");
    assert!(world.exec.take().iter().any(|it| it.contains(" checkout-index ")));
    assert_eq!(world.git(&world.host, &["show", &format!("{saved}:edited")]), "local work");
    assert_eq!(world.git(&world.host, &["diff-files", "--name-only"]), "held");
    world.settle();
    let [ours, theirs] = [&world.host, &by_hand].map(|clone| {
        let list = "alias.list=!find . -name .git -prune -o -printf '%p %y %m %l\\n' -type f -exec cksum {} + | sort";
        world.git(clone, &["-c", list, "list"])
    });
    assert!(ours == theirs && ours.contains("./docs/3/.env"), "{ours}");
}

#[test]
fn a_kill_among_many_paths_is_recovered() {
    let world = world_with(600);
    world.git(&world.dev, &["mv", "docs", "site"]);
    world.publish(&[("site/3/b", "1")]);
    let target = world.fetched();
    write(&world.host.join(".git/info/attributes"), "site/3/b filter=kill\n");
    world.git(&world.host, &["config", "filter.kill.smudge", "kill -9 0"]);
    let git = recorded(&world);
    let from = position::read(&git, "origin", "main").unwrap();
    let changes = differences::list(&git, &target).unwrap();
    let (moving, staying) = (changes.iter().collect(), Vec::new());
    checkout::follow(&git, &Moves { from: &from, target: &target, moving, staying, save_as: "T" })
        .unwrap_err();
    assert!(world.has("site/0") && !world.has("site/6") && partial_checkout::exists(&git));

    world.git(&world.host, &["config", "--unset", "filter.kill.smudge"]);
    world.git(&world.dev, &["mv", "site", "pages"]);
    world.publish_tree();
    partial_checkout::recover(&git).unwrap();
    world.settle();
    assert!(!world.has("site"));
}

#[test]
fn files_that_stay_behind_are_read_again_only_after_a_change() {
    let world = world_with(120);
    let paths = world.git(&world.dev, &["ls-files", "docs"]);
    world.publish(&Vec::from_iter(paths.lines().map(|path| (path, "new\n"))));
    world.follow_but(&["docs"]).unwrap();
    let (git, target, first) = (recorded(&world), world.fetched(), paths.lines().next().unwrap());
    // The number of files that differ, and whether they were read for that.
    let compare = || {
        world.exec.take();
        let moves = differences::list(&git, &target).unwrap();
        let is_read = world.exec.take().iter().any(|it| it.contains(" hash-object "));
        (moves.iter().filter(|it| it.changes_file()).count(), is_read)
    };
    let rest = || SystemClock::default().sleep(Duration::from_secs(3));
    rest();
    assert_eq!([compare(), compare()], [(120, true), (120, false)]);
    world.write(first, "new\r\n");
    rest();
    assert_eq!([compare(), compare()], [(120, true), (120, false)]);
    world.write("docs/.gitattributes", "* text\n");
    rest();
    assert_eq!([compare(), compare()], [(119, true), (119, false)]);
    fs::remove_file(world.host.join("docs/.gitattributes")).unwrap();
    world.write(first, "new\n");
    assert_eq!([compare(), compare()], [(119, true); 2], "a file has just been written");
    world.settle();
    assert_eq!(compare(), (0, false));
    assert_eq!(fs::read_dir(world.root.path().join("compared~")).unwrap().count(), 0);
}
