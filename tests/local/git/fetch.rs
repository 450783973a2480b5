//! Fetching the branch, and the errors for remotes that are missing, silent or misconfigured.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use renew_base::sys::exec::{Done, Exec, ExecError, Exit, Job, SystemExec};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::git::{self, FetchOutcome};

use crate::git::fixture::{World, assert_same, snapshot, write};

#[test]
fn a_fetch_without_new_commits_writes_nothing() {
    let world = World::with(&[("a", "1")]);
    world.fetched();
    let before = snapshot(&world.host);
    world.fetched();
    let after = snapshot(&world.host);
    assert_same(&before, &after);
    assert!(!world.has(".git/FETCH_HEAD"));
}

#[test]
fn an_unchanged_branch_is_queried_but_not_fetched() {
    let world = World::with(&[("a", "1")]);
    let git = world.open();
    let known = world.fetched();
    world.git(&world.host, &["update-ref", "-d", "refs/remotes/origin/main"]);
    assert_eq!(
        git::remote::fetch::if_changed(&git, "origin", "main", Some(&known)).unwrap(),
        FetchOutcome::Unchanged
    );
    let upstream = || {
        git::worktree::position::read(&git, "origin", "main")
            .unwrap()
            .upstream
            .map(|commit| commit.id)
    };
    assert_eq!(upstream(), None, "nothing was fetched");
    assert_eq!(
        git::remote::fetch::if_changed(&git, "origin", "main", None).unwrap(),
        FetchOutcome::Fetched
    );
    assert_eq!(upstream(), Some(known.id.clone()));
    let id = world.publish(&[("a", "2")]);
    assert_eq!(
        git::remote::fetch::if_changed(&git, "origin", "main", Some(&known)).unwrap(),
        FetchOutcome::Fetched
    );
    assert_eq!(upstream(), Some(id));
    let problem = git::remote::fetch::if_changed(&git, "origin", "none", Some(&known)).unwrap_err();
    assert_eq!(problem.cause.key(), "no_such_branch");
}

#[test]
fn a_fetch_brings_the_branch_and_nothing_else() {
    let world = World::with(&[("a", "1")]);
    world.git(&world.dev, &["tag", "v1"]);
    world.git(&world.dev, &["push", "-q", "origin", "HEAD:refs/heads/other", "v1"]);
    let id = world.publish(&[("a", "2")]);
    assert_eq!(world.fetched().id, id);
    assert_eq!(world.git(&world.host, &["tag"]), "");
    let branches = world.git(&world.host, &["for-each-ref", "--format=%(refname)"]);
    assert_eq!(branches, "refs/heads/main\nrefs/remotes/origin/HEAD\nrefs/remotes/origin/main");
    assert_eq!(world.read("a"), "1", "a fetch moves no file");
}

#[test]
fn a_rewritten_branch_is_fetched() {
    let world = World::with(&[("a", "1")]);
    world.publish(&[("a", "2")]);
    world.fetched();
    world.git(&world.dev, &["reset", "-q", "--hard", "HEAD~1"]);
    let id = world.publish(&[("a", "3")]);
    assert_eq!(world.fetched().id, id);
}

#[test]
fn a_failed_fetch_reports_its_reason() {
    let world = World::with(&[("a", "1")]);
    let git = world.open();
    let reasons = |branch: &str| {
        let fetched = git::remote::fetch::remote_branch(&git, "origin", branch).unwrap_err();
        let looked = git::remote::fetch::preview(&git, "origin", branch).err().unwrap();
        assert!(!fetched.resolution.is_empty() && !looked.resolution.is_empty());
        [fetched.cause.to_string(), looked.cause.to_string()]
    };
    world.git(&world.dev, &["push", "-q", "origin", "HEAD:refs/original/refs/heads/gone"]);
    assert_eq!(reasons("gone"), ["no_such_branch"; 2], "a longer name is another branch");
    assert!(git::remote::fetch::remote_branch(&git, "nowhere", "main").is_err());
    fs::rename(&world.remote, world.root.path().join("moved")).unwrap();
    assert_eq!(reasons("main"), ["git_fetch"; 2]);
    let lock = world.host.join(".git/refs/remotes/origin/main.lock");
    fs::rename(world.root.path().join("moved"), &world.remote).unwrap();
    world.publish(&[("a", "2")]);
    write(&lock, "");
    let problem = git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err();
    assert!(problem.resolution.contains("remove that lock file"), "{problem}");
}

#[test]
fn credentials_of_the_remote_are_redacted() {
    let world = World::with(&[("a", "1")]);
    let url = "http://me:hunter2@127.0.0.1:1/x.git";
    world.git(&world.host, &["remote", "set-url", "origin", url]);
    world.git(&world.host, &["config", "http.proxy", ""]);
    let git = world.open();
    let told = [
        git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err().to_string(),
        git::remote::fetch::preview(&git, "origin", "main").err().unwrap().to_string(),
    ];
    for text in told {
        assert!(text.contains("127.0.0.1") && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn a_silent_remote_times_out() {
    let world = World::with(&[("a", "1")]);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://127.0.0.1:{}/x.git", silent.local_addr().unwrap().port());
    world.git(&world.host, &["remote", "set-url", "origin", &url]);
    world.git(&world.host, &["config", "http.proxy", ""]);
    let git = world.open().within(Duration::from_secs(2));
    let clock = SystemClock::default();
    let problem = git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err();
    assert_eq!(problem.cause.key(), "git_timeout", "{problem}");
    assert!(clock.monotonic() >= Duration::from_secs(2));
    assert!(clock.monotonic() < Duration::from_secs(60), "{:?}", clock.monotonic());
    assert_eq!(processes_that_name(&url), Vec::<String>::new());
}

/// Command lines of running processes with this text in them.
pub fn processes_that_name(text: &str) -> Vec<String> {
    let lines = fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| {
        let line = fs::read(entry.path().join("cmdline")).ok()?;
        Some(String::from_utf8_lossy(&line).replace('\0', " "))
    });
    lines.filter(|line| line.contains(text)).collect()
}

#[test]
fn ssh_never_prompts_and_keeps_the_owners_settings() {
    let world = World::with(&[("a", "1")]);
    let script = world.root.path().join("my ssh");
    let seen = world.root.path().join("seen");
    write(&script, &format!("#!/bin/sh\nprintf '%s\\n' \"$@\" > '{}'\nexit 255\n", seen.display()));
    fs::set_permissions(&script, fs::Permissions::from_mode(0o755)).unwrap();
    let command = format!("'{}' -i 'the key'", script.display());
    world.git(&world.host, &["config", "core.sshCommand", &command]);
    let url = "ssh://git@host.invalid:22/x y.git";
    world.git(&world.host, &["remote", "set-url", "origin", url]);
    let problem = git::remote::fetch::remote_branch(&world.open(), "origin", "main").unwrap_err();
    assert_eq!(problem.cause.key(), "git_fetch", "{problem}");
    let seen = fs::read_to_string(seen).unwrap();
    let seen: Vec<&str> = seen.lines().collect();
    assert_eq!(seen[..4], ["-i", "the key", "-o", "BatchMode=yes"], "{seen:?}");
    assert!(seen.contains(&"git@host.invalid"), "{seen:?}");
    assert_eq!(seen.last(), Some(&"git-upload-pack '/x y.git'"));
}

/// A simulated git that is missing or too old.
enum UnusableGit {
    Missing,
    Old,
}

impl Exec for UnusableGit {
    fn run(&self, job: &Job) -> Result<Done, ExecError> {
        match self {
            UnusableGit::Missing => {
                let mut job = job.clone();
                job.program = "no-such-git-anywhere".into();
                SystemExec::default().run(&job)
            }
            UnusableGit::Old => Ok(Done {
                exit: Exit::Code(129),
                stdout: Vec::new(),
                stderr: b"error: unknown option `no-write-fetch-head'\nusage: git fetch\n".to_vec(),
            }),
        }
    }
}

#[test]
fn a_missing_or_outdated_git_is_reported() {
    let world = World::with(&[("a", "1")]);
    let cases = [
        (UnusableGit::Missing, "git_missing", "apt install git"),
        (UnusableGit::Old, "git_too_old", "2.29"),
    ];
    for (exec, reason, way_out) in cases {
        let git = git::open(&world.host, Duration::from_secs(60), &exec).unwrap();
        let problem = git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err();
        assert_eq!(problem.cause.key(), reason);
        assert!(problem.resolution.contains(way_out), "{problem}");
        assert_eq!(
            git::worktree::position::read(&git, "origin", "main").unwrap_err().cause.key(),
            reason
        );
    }
}

#[test]
fn a_folder_without_repository_is_refused() {
    let exec = SystemExec::default();
    let open = |dir: &Path| {
        git::open(dir, Duration::from_secs(60), &exec).err().unwrap().cause.to_string()
    };
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(open(dir.path()), "not_a_repository");
    assert_eq!(open(&dir.path().join("gone")), "repo_missing");
    let kind = fs::read_dir(dir.path().join("gone")).unwrap_err().kind();
    assert_eq!(kind, io::ErrorKind::NotFound, "open creates nothing");
}
