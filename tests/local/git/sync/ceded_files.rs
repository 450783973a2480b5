//! A file that a commit removes and ignores stays on the host.

use std::fs;
use std::os::unix::fs::symlink;

use rustix::process::Signal;
use serde_json::json;

use super::{Site, ended_or_killed};
use crate::git::fixture::write;
use crate::git::signatures::{list, publish_by_ssh, ssh_key};
use renew_test_kit::needs;

/// A host that has edited `.env`, and has yet to fetch the commit that cedes it.
fn site() -> Site {
    let site = Site::with(&[("shop/c.yml", "1"), (".env", "git's")]);
    site.synced();
    site.world.write(".env", "the host's");
    site.world.remove(&[".env"]);
    site.world.publish(&[(".gitignore", ".env\n")]);
    site
}

fn notices(site: &Site) -> usize {
    let events = fs::read_to_string(site.path("state/events.jsonl")).unwrap_or_default();
    events.lines().filter(|line| line.contains("file_kept")).count()
}

#[test]
fn only_regular_files_that_the_target_ignores_stay() {
    let staying = [
        ".env",
        "a/b/x.env",
        "a/only",
        "data/deep/db.json",
        "data/keep.env",
        ":(odd) ä*.env",
        "data/app.yml",
    ];
    let going = [
        "a/keep.env",
        "only",
        "mine",
        "global",
        "earlier",
        "data/compose.yaml",
        "data/docker-compose.override.yml",
        "data/compose.prod.yml",
        "shop/c.yml",
        "becomes-folder.env",
        "becomes-file/x.env",
    ];
    let files: Vec<_> = staying.iter().chain(&going).map(|path| (*path, "services: [1]")).collect();
    let site = Site::with(&files);
    let world = &site.world;
    symlink(".env", world.dev.join("link.env")).unwrap();
    world.publish(&[(".gitignore", "earlier\n")]);
    site.synced();
    world.write(".git/info/exclude", "mine\n");
    write(&site.path("home/.config/git/ignore"), "global\n");
    world.remove(&["."]);
    world.publish(&[("becomes-folder.env/x", "2"), ("becomes-file", "2")]);
    world.publish(&[
        (".gitignore", "\u{feff}*.env\r\ndata/\r\n!data/keep.env\r\nc.yml"),
        ("a/.gitignore", "!keep.env\n/only\n"),
    ]);

    assert_eq!(site.synced().err.matches("they stay on this host").count(), 1);
    for path in staying {
        assert_eq!(world.read(path), "services: [1]");
    }
    for path in going.iter().chain(&["link.env"]) {
        assert!(!world.host.join(path).is_file(), "{path}");
    }
    world.assert_settled();
    world.publish(&[("later", "1")]);
    site.synced();
    assert_eq!((notices(&site), site.saved().len()), (1, 0));
}

#[test]
fn a_file_stays_when_the_history_is_rewritten_without_it() {
    let site = site();
    site.world.git(&site.world.dev, &["checkout", "-q", "--orphan", "clean"]);
    site.world.publish_tree();
    site.synced();
    assert_eq!(site.world.read(".env"), "the host's");
    site.world.assert_settled();
}

#[test]
fn a_file_that_an_earlier_version_has_held_back_stays() {
    let site = site();
    let target = site.world.fetched();
    site.world.git(&site.world.host, &["reset", "-q", "--soft", &target.id]);
    site.world.git(&site.world.host, &["checkout", "-q", "HEAD", ".gitignore"]);
    site.synced();
    assert_eq!((&*site.world.read(".env"), notices(&site)), ("the host's", 1));
    site.world.assert_settled();
}

#[test]
fn a_file_that_git_tracks_again_keeps_its_content_until_it_is_moved_aside() {
    let site = site();
    site.synced();
    site.world.publish(&[(".gitignore", ""), (".env", "new"), ("other", "1")]);
    assert!(site.synced().err.contains(".env does not follow git"));
    assert_eq!([".env", "other"].map(|path| site.world.read(path)), ["the host's", "1"]);

    fs::rename(site.world.host.join(".env"), site.path("aside")).unwrap();
    site.synced();
    assert_eq!((&*site.world.read(".env"), site.saved().len()), ("new", 0));
    site.world.assert_settled();
}

#[test]
fn an_ignored_file_that_git_never_had_is_still_in_the_way() {
    let site = site();
    site.synced();
    site.world.write("shop/.env", "mine");
    site.world.publish(&[(".gitignore", ""), (".env", "new"), ("shop/.env", "new")]);
    let told = site.refused();
    assert!(told.message.contains("shop/.env is not tracked"), "{told:?}");
    assert_eq!(site.world.read(".env"), "the host's");
}

#[test]
fn a_file_that_nobody_has_signed_does_not_stay() {
    if !needs::programs(&["ssh-keygen"]) {
        return;
    }
    let site = site();
    let world = &site.world;
    let signers = list(world, &format!("ada@example.org {}", ssh_key(world, "ada")));
    site.configure(json!({ "allowed_signers": signers }));
    publish_by_ssh(world, "ada");
    site.synced();
    world.write("shop/.env", "unsigned");
    world.git(&world.host, &["add", "-f", "shop/.env"]);
    world.git(&world.host, &["commit", "-qm", "Unsigned"]);
    site.synced();
    assert_eq!((world.has(".env"), world.has("shop/.env")), (true, false));
}

/// Kills a sync after its `n`th git that writes, and syncs again. Returns false if it had fewer.
fn sync_with_kill(site: &Site, n: usize) -> bool {
    let git = needs::find_program("git").unwrap();
    write(&site.path("home/calls"), "");
    let script = format!(
        r#"#!/bin/sh
'{}' "$@" || exit
case "$*" in *" update-"*|*" checkout "*)
    echo >>"$HOME/calls"
    [ $(wc -l <"$HOME/calls") != {n} ] || kill -9 $PPID
esac
"#,
        git.display()
    );
    site.program("git", &script);
    let is_killed = ended_or_killed(site.command("sync"), &[Signal::KILL]).code == -1;
    fs::remove_file(site.path("bin/git")).unwrap();
    site.synced();
    is_killed
}

#[test]
fn no_kill_loses_the_content_or_repeats_the_notice() {
    for n in 1.. {
        let site = site();
        let was_ceding = sync_with_kill(&site, n);
        assert_eq!((&*site.world.read(".env"), notices(&site)), ("the host's", 1), "{n}");
        site.world.assert_settled();
        site.world.publish(&[(".gitignore", ""), (".env", "new")]);
        let was_tracking = sync_with_kill(&site, n);
        assert_eq!(site.world.read(".env"), "the host's", "{n}");
        if !was_ceding && !was_tracking {
            assert!(n > 3, "the wrapper has killed at each step");
            break;
        }
    }
}
