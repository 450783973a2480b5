//! Reading the branch, commit and upstream of a working tree, and whether it is settled.

use renew_clients::git;

use crate::git::fixture::World;

#[test]
fn a_branch_is_read_with_its_upstream() {
    let world = World::with(&[("a", "1")]);
    world.publish(&[("a", "2")]);
    let target = world.fetched();
    world.exec.count();
    let position = git::worktree::position::read(&world.open(), "origin", "main").unwrap();
    assert_eq!(world.exec.count(), 1);
    assert_eq!(position.branch, "refs/heads/main");
    assert_eq!(position.upstream.as_ref(), Some(&target));
    assert_eq!(position.head.id, world.git(&world.host, &["rev-parse", "HEAD"]));
    assert_eq!(position.head.tree, world.git(&world.host, &["rev-parse", "HEAD^{tree}"]));
    assert_ne!(position.head, target);
}

#[test]
fn a_detached_head_is_read() {
    let world = World::with(&[("a", "1")]);
    world.git(&world.host, &["checkout", "-q", "--detach"]);
    let position = git::worktree::position::read(&world.open(), "origin", "main").unwrap();
    assert_eq!(position.branch, "HEAD");
    assert!(position.upstream.is_some());
}

#[test]
fn a_missing_upstream_is_none() {
    let world = World::with(&[("a", "1"), ("HEAD", "a file of that name")]);
    let position = git::worktree::position::read(&world.open(), "origin", "other").unwrap();
    assert_eq!(position.upstream, None);
    assert_eq!(position.branch, "refs/heads/main");
}

#[test]
fn a_repository_without_commits_is_refused() {
    let world = World::with(&[("a", "1")]);
    let fresh = world.root.path().join("fresh");
    world.git(world.root.path(), &["init", "-q", "-b", "main", "fresh"]);
    let problem =
        git::worktree::position::read(&world.open_at(&fresh), "origin", "main").unwrap_err();
    assert_eq!(problem.cause.key(), "nothing_committed");
    assert!(problem.resolution.contains("pull origin main"), "{problem}");
}

#[test]
fn a_broken_repository_is_refused() {
    let world = World::with(&[("a", "1")]);
    world.write(".git/HEAD", "nonsense");
    let problem = git::worktree::position::read(&world.open(), "origin", "main").unwrap_err();
    assert_eq!(problem.cause.key(), "git_failed");
    assert!(problem.message.contains("not a git repository"), "{problem}");
}

#[test]
fn one_process_tells_settled_from_unsettled_trees() {
    let world = World::with(&[("a", "1"), ("b", "1")]);
    let settled = || git::worktree::status::settled_commit(&world.open(), "origin", "main");
    let head = world.git(&world.host, &["rev-parse", "HEAD"]);
    world.exec.count();
    assert_eq!((settled(), world.exec.count()), (Some(head.clone()), 1));
    // Timestamps and untracked files are no difference, and do not cause a write of the index.
    let index = std::fs::read(world.host.join(".git/index")).unwrap();
    world.write("untracked", "mine");
    world.write("a", "1");
    assert_eq!(settled(), Some(head.clone()));
    assert_eq!(std::fs::read(world.host.join(".git/index")).unwrap(), index);
    assert_eq!(git::worktree::status::settled_commit(&world.open(), "origin", "other"), None);
    assert_eq!(git::worktree::status::settled_commit(&world.open(), "elsewhere", "main"), None);

    let git = |args: &[&str]| world.git(&world.host, args);
    world.write("a", "2");
    assert_eq!(settled(), None, "an edit");
    git(&["add", "a"]);
    assert_eq!(settled(), None, "a staged edit");
    git(&["commit", "-q", "-m", "local"]);
    assert_eq!(settled(), None, "a commit that the remote does not have");
    git(&["reset", "-q", "--hard", &head]);
    git(&["rm", "-q", "--cached", "b"]);
    assert_eq!(settled(), None, "a file that is no longer tracked");
    git(&["reset", "-q", "--hard", &head]);
    git(&["checkout", "-q", "--detach"]);
    assert_eq!(settled(), None, "no branch");
    git(&["checkout", "-q", "-b", "other"]);
    assert_eq!(settled(), None, "another branch");
    git(&["checkout", "-q", "main"]);
    assert_eq!(settled(), Some(head));
    world.publish(&[("a", "3")]);
    git(&["fetch", "-q"]);
    assert_eq!(settled(), None, "behind what was fetched");
}
