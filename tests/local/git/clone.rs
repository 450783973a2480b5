//! The first clone: it is atomic, and never overwrites existing files.

use std::fs;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use renew_base::problem::Problem;
use renew_base::sys::exec::{Done, Exec, ExecError, Job, SystemExec};
use renew_clients::git::{self, CloneSource, CredentialFiles};

use crate::git::fixture::{World, snapshot, write};

fn clone(world: &World, dir: &Path, exec: &dyn Exec, branch: &str) -> Result<(), Problem> {
    let url = world.remote.display().to_string();
    let source = CloneSource { url: &url, remote: "origin", branch };
    git::remote::clone::create(
        &source,
        dir,
        &CredentialFiles::default(),
        &|_| Ok(()),
        Duration::from_secs(60),
        exec,
    )
    .map(|_| ())
}

fn names(dir: &Path) -> Vec<PathBuf> {
    let mut names: Vec<_> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into()).collect();
    names.sort();
    names
}

#[test]
fn a_missing_tree_is_cloned() {
    let world = World::with(&[("a", "1"), ("d/b", "2")]);
    world.git(&world.dev, &["tag", "v1"]);
    world.git(&world.dev, &["push", "-q", "origin", "HEAD:refs/heads/other", "v1"]);
    let dir = world.root.path().join("new/deep/tree");
    clone(&world, &dir, &world.exec, "main").unwrap();
    assert_eq!(names(dir.parent().unwrap()), [PathBuf::from("tree")], "nothing is left beside");
    assert_eq!(names(&dir), [".git", "a", "d"].map(PathBuf::from));
    assert_eq!(world.git(&dir, &["status", "--porcelain"]), "");
    let refs = world.git(&dir, &["for-each-ref", "--format=%(refname)"]);
    assert!(refs.contains("refs/remotes/origin/main") && !refs.contains("other"), "{refs}");
    assert!(!refs.contains("tags"), "{refs}");
    let git = world.open_at(&dir);
    git::remote::fetch::remote_branch(&git, "origin", "main").unwrap();
    assert_eq!(
        git::worktree::position::read(&git, "origin", "main").unwrap().branch,
        "refs/heads/main"
    );
}

#[test]
fn a_clone_keeps_existing_files() {
    let world = World::with(&[("a", "1"), ("same", "x")]);
    let dir = world.root.path().join("config");
    write(&dir.join("renew.json"), "{}");
    write(&dir.join(".renew/state"), "s");
    write(&dir.join("same"), "x");
    clone(&world, &dir, &world.exec, "main").unwrap();
    assert_eq!(names(&dir), [".git", ".renew", "a", "renew.json", "same"].map(PathBuf::from));
    let status = world.git(&dir, &["status", "--porcelain"]);
    assert_eq!(status, "?? .renew/\n?? renew.json");
    let again = clone(&world, &dir, &world.exec, "main").unwrap_err();
    assert_eq!(again.cause.key(), "repo_dir", "{again}");
}

#[test]
fn a_conflicting_file_is_reported_and_kept() {
    let world = World::with(&[("a", "1"), ("b", "1")]);
    let dir = world.root.path().join("config");
    write(&dir.join("a"), "mine");
    let problem = clone(&world, &dir, &world.exec, "main").unwrap_err();
    assert_eq!(problem.cause.key(), "untracked_in_the_way", "{problem}");
    assert_eq!(fs::read_to_string(dir.join("a")).unwrap(), "mine");
    fs::remove_file(dir.join("a")).unwrap();
    let git = world.open_at(&dir);
    let position = git::worktree::position::read(&git, "origin", "main").unwrap();
    let missing = git::worktree::differences::list(&git, &position.head).unwrap();
    assert_eq!(missing.len(), 2, "the next run brings them");
}

/// Runs the clone, then reports it as killed.
struct Killed;

impl Exec for Killed {
    fn run(&self, job: &Job) -> Result<Done, ExecError> {
        SystemExec::default().run(job)?;
        Err(ExecError::Cancelled)
    }
}

#[test]
fn a_failed_clone_leaves_nothing() {
    let world = World::with(&[("a", "1")]);
    let before = snapshot(world.root.path());
    let dir = world.root.path().join("tree");
    assert_eq!(clone(&world, &dir, &Killed, "main").unwrap_err().cause.key(), "interrupted");
    assert_eq!(clone(&world, &dir, &world.exec, "gone").unwrap_err().cause.key(), "no_such_branch");
    let nowhere = CloneSource { url: "/no/such/repository", remote: "origin", branch: "main" };
    let limit = Duration::from_secs(60);
    let said = git::remote::clone::create(
        &nowhere,
        &dir,
        &CredentialFiles::default(),
        &|_| Ok(()),
        limit,
        &world.exec,
    );
    assert_eq!(said.err().unwrap().cause.key(), "git_fetch");
    let odd = CloneSource { url: "ext::sh -c id", ..nowhere };
    let said = git::remote::clone::create(
        &odd,
        &dir,
        &CredentialFiles::default(),
        &|_| Ok(()),
        limit,
        &world.exec,
    );
    assert_eq!(said.err().unwrap().cause.key(), "repo_url");
    let names = |files: &crate::git::fixture::Snapshot| files.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(&before), names(&snapshot(world.root.path())));
}

#[test]
fn the_next_clone_removes_leftovers_of_a_killed_one() {
    let world = World::with(&[("a", "1")]);
    let place = world.root.path().join(".tree.renew-clone");
    // No process has an id above the kernel's largest limit, 2^22 (proc(5), `pid_max`).
    write(&place.join("renew~9999999-0/tree/half"), "");
    clone(&world, &world.root.path().join("tree"), &world.exec, "main").unwrap();
    assert!(!place.exists());
}

#[test]
fn a_clone_belongs_to_the_owner_of_its_folder() {
    if !renew_test_kit::needs::root() {
        return;
    }
    let world = World::with(&[("a", "1")]);
    let somebody = 54_321;
    for path in snapshot(&world.remote).keys() {
        lchown(path, Some(somebody), Some(somebody)).unwrap();
    }
    let dir = world.root.path().join("theirs");
    fs::create_dir(&dir).unwrap();
    lchown(&dir, Some(somebody), Some(somebody)).unwrap();
    clone(&world, &dir, &world.exec, "main").unwrap();
    for path in snapshot(&dir).keys() {
        assert_eq!(path.symlink_metadata().unwrap().uid(), somebody, "{}", path.display());
    }
    assert_eq!(fs::read_to_string(dir.join("a")).unwrap(), "1");
}
