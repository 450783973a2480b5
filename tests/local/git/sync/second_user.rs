//! `renew sync` as root against an unprivileged user who plants links, swaps folders and races it
//! wherever it reads or writes. These tests need root to act as that user.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{CWD, Mode, RenameFlags, mkfifoat, renameat_with};
use serde_json::json;

use super::owner::site_of_somebody;
use super::{Site, ended};
use crate::git::fixture::{Snapshot, assert_same, snapshot, write};
use crate::git::ownership::{SOMEBODY, give_to};

fn site_of_root() -> Option<Site> {
    renew_test_kit::needs::root().then(|| Site::with(&[("shop/c.yml", "1")]))
}

fn chmod(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

/// Makes a folder of the second user.
fn their_folder(path: PathBuf) -> PathBuf {
    fs::create_dir(&path).unwrap();
    give_to(SOMEBODY, &path);
    path
}

/// Replaces a path with a link that the second user owns.
fn their_link(target: &Path, path: &Path) {
    let _ = fs::remove_dir_all(path).or_else(|_| fs::remove_file(path));
    symlink(target, path).unwrap();
    lchown(path, Some(SOMEBODY), Some(SOMEBODY)).unwrap();
}

/// A folder of root with every kind of file that renew would clean out of a repository.
struct Victim {
    dir: PathBuf,
    before: Snapshot,
}

impl Victim {
    fn at(site: &Site) -> Victim {
        let dir = site.path("victim");
        for name in
            ["config", "index", "index.lock", "tmp_obj_x", "refs/x.lock", "renew~9999999-0/x"]
        {
            write(&dir.join(name), "of root");
        }
        Victim { before: snapshot(&dir), dir }
    }

    #[track_caller]
    fn is_unharmed(&self) {
        assert_same(&self.before, &snapshot(&self.dir));
        for path in self.before.keys() {
            assert_eq!(path.metadata().unwrap().uid(), 0, "{}", path.display());
        }
    }
}

/// Gives the next sync a damaged index to repair, and old leftovers of a killed git to remove.
fn damage(site: &Site) {
    fs::write(site.world.host.join(".git/index"), "DIRC").unwrap();
    let record = site.path("state/running/git~");
    write(&record, "");
    fs::File::open(record).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
}

#[test]
fn root_follows_no_link_in_the_owners_git_directory() {
    for (place, target) in [
        (".git", ""),
        (".git/renew.lock", "new"),
        (".git/renew-mend", ""),
        (".git/refs", "refs"),
        (".git/objects/zz", ""),
        (".git/objects/pack", ""),
        (".git/index.damaged", "index"),
        (".git/config", "config"),
    ] {
        let Some(site) = site_of_somebody() else { return };
        let victim = Victim::at(&site);
        damage(&site);
        their_link(&victim.dir.join(target), &site.world.host.join(place));
        let said = site.renew("sync");
        assert!(said.code <= 1, "{place}: {said:?}");
        victim.is_unharmed();
    }
}

#[test]
fn a_clone_for_another_user_follows_no_link() {
    let Some(site) = site_of_somebody() else { return };
    let victim = Victim::at(&site);
    let (_folder, remote) = site.remote_without_blank();
    lchown(&remote, Some(SOMEBODY), None).unwrap();
    site.configure(json!({ "dir": "fresh", "url": remote }));
    let link = their_folder(site.path("fresh")).join(".fresh.renew-clone");
    their_link(&victim.dir, &link);
    assert_eq!(site.refused().reason, "repo_dir");
    victim.is_unharmed();
    fs::remove_file(link).unwrap();
    site.synced();

    // Root's own clone, in a world-writable folder.
    fs::create_dir(site.path("sticky")).unwrap();
    chmod(&site.path("sticky"), 0o1777);
    their_link(&victim.dir, &site.path("sticky/.new.renew-clone"));
    site.configure(json!({ "dir": "sticky/new", "url": remote }));
    assert_eq!(site.refused().reason, "repo_dir");
    victim.is_unharmed();
}

#[test]
fn folders_swapped_during_a_run_do_not_redirect_root() {
    for place in [".git", ".git/renew-mend", ".git/objects/pack", ".git/refs"] {
        let Some(site) = site_of_somebody() else { return };
        let victim = Victim::at(&site);
        let (real, link) = (site.world.host.join(place), site.world.host.join("link"));
        their_folder(site.world.host.join(".git/renew-mend"));
        their_link(&victim.dir, &link);
        damage(&site);
        let done = AtomicBool::new(false);
        std::thread::scope(|threads| {
            threads.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    let _ = renameat_with(CWD, &real, CWD, &link, RenameFlags::EXCHANGE);
                }
            });
            for _ in 0..5 {
                site.renew("sync");
            }
            done.store(true, Ordering::Relaxed);
        });
        victim.is_unharmed();
    }
}

#[test]
fn the_owner_cannot_substitute_a_repository_of_root() {
    let Some(site) = site_of_root() else { return };
    site.world.publish(&[("shop/c.yml", "2")]);
    their_link(&site.world.host, &their_folder(site.path("theirs")).join("tree"));
    site.configure(json!({ "dir": "theirs/tree" }));
    let before = snapshot(&site.world.host);
    assert_eq!(site.refused().reason, "git_config_open");
    assert_same(&before, &snapshot(&site.world.host));
}

#[test]
fn a_world_writable_git_directory_is_refused() {
    let Some(site) = site_of_somebody() else { return };
    chmod(&site.world.host.join(".git"), 0o777);
    assert_eq!(site.refused().reason, "git_config_open");
    // Group write access is allowed, and a lock file that root left does not block the sync.
    chmod(&site.world.host.join(".git"), 0o775);
    write(&site.world.host.join(".git/renew.lock"), "");
    site.synced();
}

#[test]
fn a_git_directory_behind_another_users_link_is_not_trusted() {
    let Some(site) = site_of_root() else { return };
    fs::rename(site.world.host.join(".git"), site.path("apart")).unwrap();
    their_link(&site.path("apart"), &their_folder(site.path("theirs")).join("link"));
    write(&site.world.host.join(".git"), "gitdir: ../apart");
    site.synced();
    write(&site.world.host.join(".git"), "gitdir: ../theirs/link");
    assert_eq!(site.refused().reason, "git_config_open");
}

#[test]
fn a_fifo_in_the_git_directory_does_not_hang_the_run() {
    for name in ["commondir", "config", "packed-refs"] {
        let Some(site) = site_of_somebody() else { return };
        let service =
            json!({ "name": "shop", "compose_files": ["shop/c.yml"], "timeouts": { "git": "1s" } });
        site.config(
            &json!({ "repo": { "dir": "host" }, "state_dir": "state", "services": [service] }),
        );
        let pipe = site.world.host.join(".git").join(name);
        let _ = fs::remove_file(&pipe);
        mkfifoat(CWD, &pipe, Mode::from(0o644)).unwrap();
        assert_eq!(site.renew("sync").code, 1, "{name}");
    }
}

#[test]
fn the_owners_programs_inherit_no_terminal_group_or_file_of_root() {
    let Some(site) = site_of_somebody() else { return };
    // Fields 6 and 7 of proc(5) `stat` are the session and the terminal.
    let look = format!(
        "#!/bin/sh\nread -r pid _ _ _ _ session tty _ </proc/$$/stat\n\
         echo $((pid - session)) $tty $(id -G) $(readlink /proc/$$/fd/7) >>'{}'\n\
         exec env PATH=\"${{PATH#*:}}\" git \"$@\"\n",
        site.path("seen").display()
    );
    site.program("git", &look);
    let sync = site.command("sync");
    // script(1) provides a terminal; the first commands check that, and leave it open.
    let line =
        format!("exec 7</dev/tty && '{}' --config renew.json sync", sync.get_program().display());
    let mut script = Command::new("script");
    script.args(["-qec", &line, "/dev/null"]).current_dir(site.path("")).env_clear();
    script.envs(sync.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let said = ended(script);
    assert_eq!((said.code, site.world.read("a")), (0, "2".into()), "{said:?}");
    let seen = fs::read_to_string(site.path("seen")).unwrap();
    assert!(seen.lines().count() > 2, "{seen}");
    for line in seen.lines() {
        assert_eq!(line, format!("0 0 {SOMEBODY}"), "session, terminal, groups, descriptor");
    }
}

/// Gives the second user control of a file or folder of root in each possible way, checks that
/// renew refuses it, and restores it.
fn each_way_of_holding(site: &Site, name: &str, is_refused: impl Fn() -> bool) {
    let path = site.path(name);
    let (parent, aside) = (path.parent().unwrap(), site.path("aside"));
    assert!(!is_refused(), "{name} as root's own");
    for held in [&*path, parent] {
        let mode = held.metadata().unwrap().mode();
        for (uid, more) in [(SOMEBODY, 0), (0, 0o020), (0, 0o002)] {
            lchown(held, Some(uid), None).unwrap();
            chmod(held, mode | more);
            assert!(is_refused(), "{} of user {uid}, mode + {more:o}", held.display());
        }
        chmod(held, mode);
    }
    // Root's link to root's file, by way of a link of theirs.
    let between = their_folder(site.path("between"));
    fs::rename(&path, &aside).unwrap();
    their_link(&aside, &between.join("link"));
    symlink(between.join("link"), &path).unwrap();
    assert!(is_refused(), "{name} behind their link");
    fs::remove_file(&path).unwrap();
    fs::rename(&aside, &path).unwrap();
    fs::remove_dir_all(between).unwrap();
}

#[test]
fn every_file_that_root_trusts_is_refused_if_another_user_controls_it() {
    let Some(site) = site_of_root() else { return };
    site.synced();
    for (name, field, reason) in [
        ("renew.json", "", "config"),
        ("state/services", "", "state_dir_open"),
        ("docker/config.json", "", "docker_config_open"),
        ("docker/cli-plugins/docker-compose", "", "docker_config_open"),
        ("host/.git/objects/pack", "", "git_config_open"),
        ("host/.git/refs", "", "git_config_open"),
        ("host/.git/refs/remotes/origin", "", "git_config_open"),
        ("host/.git/logs/HEAD", "", "git_config_open"),
        ("home/.config/git/config", "", "git_config_open"),
        ("keys/key", "ssh_key_file", "git_credentials"),
        ("keys/hosts", "known_hosts_file", "git_credentials"),
        ("keys/signers", "allowed_signers", "allowed_signers"),
        ("keys/token", "token_file", "git_credentials"),
    ] {
        if !site.path(name).exists() {
            write(&site.path(name), if field.is_empty() { "" } else { "something" });
        }
        chmod(&site.path(name), if field.is_empty() { 0o755 } else { 0o600 });
        site.configure(if field.is_empty() { json!({}) } else { json!({ field: name }) });
        if field == "token_file" {
            site.world
                .git(&site.world.host, &["remote", "set-url", "origin", "http://127.0.0.1:1/x"]);
        }
        each_way_of_holding(&site, name, || {
            let errors = site.renew("sync --json").json()["errors"].clone();
            errors.as_array().is_some_and(|all| all.iter().any(|one| one["reason"] == reason))
        });
    }
}

#[test]
fn a_users_configuration_is_used_only_if_they_name_it_with_sudo() {
    let Some(site) = site_of_somebody() else { return };
    let config = json!({ "services": [{ "name": "shop", "compose_files": ["shop/c.yml"] }] });
    write(&site.world.host.join("renew.json"), &config.to_string());
    give_to(SOMEBODY, &site.world.host);
    for (args, sudo_uid, code) in [
        ("validate", 0, 1),
        ("validate", SOMEBODY, 1),
        ("plan", SOMEBODY, 1),
        ("validate --config ../renew.json", 0, 1),
        ("validate --config ../renew.json", SOMEBODY + 1, 1),
        ("validate --config ../renew.json", SOMEBODY, 0),
    ] {
        let mut renew = Command::new(env!("CARGO_BIN_EXE_renew"));
        renew.args(args.split(' ')).current_dir(site.world.host.join("shop"));
        renew.env("SUDO_UID", sudo_uid.to_string());
        let said = ended(renew);
        let is_told = format!("{}{}", said.out, said.err).contains(&SOMEBODY.to_string());
        assert_eq!((said.code, is_told), (code, code == 1), "{args} by {sudo_uid}: {said:?}");
    }
}

#[test]
fn state_and_signatures_are_not_trusted_in_another_users_tree() {
    let Some(site) = site_of_somebody() else { return };
    write(&site.path("signers"), "ada ssh-ed25519 AAAA");
    site.configure(json!({ "allowed_signers": "signers" }));
    let told = site.refused();
    assert!(told.reason == "allowed_signers" && told.message.contains("user 54321"), "{told:?}");
    assert_eq!(site.world.read("a"), "1");

    let service = json!({ "name": "shop", "compose_files": ["shop/c.yml"], "hosts": ["x"] });
    site.config(&json!({ "repo": { "dir": "host" }, "services": [service] }));
    let link = site.world.host.join(".renew");
    symlink(site.path("docker"), &link).unwrap();
    let told = site.refused();
    assert!(
        told.reason == "state_dir_open" && told.resolution.contains("set state_dir"),
        "{told:?}"
    );
    assert!(!link.join("locks").exists(), "root follows no link of the owner's");
    fs::remove_file(&link).unwrap();
    site.synced();
    assert_eq!(link.read_link().unwrap(), crate::default_states::place_of(&site.world.host));
}

#[test]
fn only_the_leftovers_of_a_killed_plan_are_swept() {
    let Some(site) = site_of_root() else { return };
    let (temp, victim) = (site.path("temp"), Victim::at(&site));
    let living = format!("renew~{}-0", std::process::id());
    for name in ["renew~9999999-0", "backup~9999999", &living] {
        write(&temp.join(name).join("env"), "A=b");
    }
    chmod(&temp, 0o1777);
    their_link(&victim.dir, &temp.join("renew~9999999-1"));
    let mut plan = site.command("plan");
    plan.env("TMPDIR", &temp);
    assert_eq!(ended(plan).code, 0);
    let left = ["renew~9999999-0", "backup~9999999", &living].map(|name| temp.join(name).exists());
    assert_eq!(left, [false, true, true]);
    victim.is_unharmed();
}
