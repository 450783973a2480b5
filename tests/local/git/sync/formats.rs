//! `renew sync` with either hash and either store of references, whatever git's defaults are.

use std::fs;

use serde_json::json;

use super::Site;
use crate::git::fixture::write;
use crate::git::locks::lock;
use crate::git::repair::spoil;
use renew_test_kit::needs;

/// A site whose clone has these formats. New repositories get the defaults of git 3, if git knows them.
fn site(hash: &str, references: &str) -> Option<Site> {
    let site = Site::with(&[("shop/c.yml", "1")]);
    let world = &site.world;
    let top = site.path("");
    for repository in [&world.remote, &world.dev.join(".git"), &world.host] {
        fs::remove_dir_all(repository).unwrap();
    }
    world.git(&top, &["init", "-q", "-b", "main", "--object-format", hash, "--bare", "remote.git"]);
    world.git(&top, &["init", "-q", "-b", "main", "--object-format", hash, "dev"]);
    world.git(&world.dev, &["remote", "add", "origin", "../remote.git"]);
    world.publish(&[("a", "1")]);
    let format = format!("init.defaultRefFormat={references}");
    world.git(&top, &["-c", &format, "clone", "-q", "remote.git", "host"]);
    if references == "reftable" && !world.has(".git/reftable") {
        needs::left_out("it needs git 2.47, for a reftable");
        return None;
    }
    write(
        &site.path("home/.gitconfig"),
        "[init]\ndefaultRefFormat = reftable\ndefaultObjectFormat = sha256\n",
    );
    Some(site)
}

fn repairs_an_empty_index(references: &str) {
    for hash in ["sha1", "sha256"] {
        let Some(site) = site(hash, references) else { return };
        // An older git takes its default only from the environment.
        let git = needs::find_program("git").unwrap();
        let script =
            format!("#!/bin/sh\nGIT_DEFAULT_HASH=sha256 exec '{}' \"$@\"\n", git.display());
        site.program("git", &script);
        site.synced();
        spoil(&site.world.host.join(".git/index"), b"");
        site.world.publish(&[("a", "2")]);
        assert!(site.synced().err.contains("to repair it"), "{hash}");
        assert_eq!(site.world.read("a"), "2");
        site.world.assert_settled();
    }
}

#[test]
fn a_clone_with_references_in_files_is_repaired() {
    repairs_an_empty_index("files");
}

#[test]
fn a_clone_with_a_reftable_is_repaired() {
    repairs_an_empty_index("reftable");
}

#[test]
fn the_lock_of_a_reftable_is_removed_once_it_is_stale() {
    if !needs::root() {
        return;
    }
    let Some(site) = site("sha256", "reftable") else { return };
    let id = site.world.publish(&[("a", "2")]);
    let path = site.world.host.join(".git/reftable/tables.list.lock");
    drop(lock(&path, 30));
    let told = site.refused();
    assert_eq!(told.reason, "git_locked", "{told:?}");
    assert!(told.message.contains("tables.list.lock"), "{told:?}");
    drop(lock(&path, 700));
    site.synced();
    assert_eq!((site.head(), path.exists()), (id, false));
}

#[test]
fn a_new_clone_keeps_its_references_in_files() {
    for hash in ["sha1", "sha256"] {
        let Some(site) = site(hash, "reftable") else { return };
        let (_folder, remote) = site.remote_without_blank();
        site.configure(json!({ "url": remote }));
        fs::remove_dir_all(&site.world.host).unwrap();
        site.synced();
        assert!(site.world.has(".git/refs/heads/main"), "{hash}");
    }
}
