//! Git's lock files: stale ones of a killed git are removed, and those in use are respected.

use std::fs::{self, File, FileTimes};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, UNIX_EPOCH};

use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::git;

use crate::git::fixture::{World, write};

/// Makes a lock that is this many seconds old.
pub fn lock(path: &Path, age: i64) -> File {
    write(path, "");
    let file = File::options().write(true).open(path).unwrap();
    let made = SystemClock::default().now().timestamp() - age;
    let made = UNIX_EPOCH + Duration::from_secs(made.cast_unsigned());
    file.set_times(FileTimes::new().set_modified(made)).unwrap();
    file
}

fn fetch(world: &World) -> Result<(), Problem> {
    git::locks::retry_if_stale(&world.open(), &SystemClock::default(), |git| {
        git::remote::fetch::remote_branch(git, "origin", "main")
    })
}

fn paths(world: &World) -> [PathBuf; 3] {
    ["refs/remotes/origin/main.lock", "index.lock", "packed-refs.lock"]
        .map(|name| world.host.join(".git").join(name))
}

#[test]
fn a_stale_lock_is_removed_and_the_work_done() {
    // Only root can check that no git of another user is running here.
    if !renew_test_kit::needs::root() {
        return;
    }
    let world = World::with(&[("a", "1")]);
    let id = world.publish(&[("a", "2")]);
    for path in paths(&world) {
        drop(lock(&path, 700));
    }
    // renew's own lock stays, whatever its age.
    let ours = world.host.join(".git/renew.lock");
    drop(lock(&ours, 70_000));
    fetch(&world).unwrap();
    assert_eq!(
        git::worktree::position::read(&world.open(), "origin", "main")
            .unwrap()
            .upstream
            .unwrap()
            .id,
        id
    );
    assert!(paths(&world).iter().all(|path| !path.exists()));
    assert!(ours.exists());
}

#[test]
fn a_recent_lock_stops_the_work() {
    let world = World::with(&[("a", "1")]);
    world.publish(&[("a", "2")]);
    let [path, ..] = paths(&world);
    drop(lock(&path, 60));
    let problem = fetch(&world).unwrap_err();
    assert_eq!(problem.cause.key(), "git_locked");
    assert!(
        problem.message.contains("s old") && problem.resolution.contains("10 min"),
        "{problem}"
    );
    assert!(path.exists());
}

#[test]
fn a_lock_that_somebody_has_open_stays() {
    if !renew_test_kit::needs::root() {
        return;
    }
    let world = World::with(&[("a", "1")]);
    world.publish(&[("a", "2")]);
    let [path, ..] = paths(&world);
    drop(lock(&path, 7000));
    // A file of this process would also be open in each child that another test is just starting.
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", r#"exec 3<"$0" && echo && read -r line"#]).arg(&path);
    let mut holder = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    holder.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
    let problem = fetch(&world).unwrap_err();
    assert!(problem.message.contains(&format!("process {}", holder.id())), "{problem}");
    // This closes its input first.
    holder.wait().unwrap();
    fetch(&world).unwrap();
}

#[test]
fn a_lock_stays_while_a_git_works_in_the_tree() {
    if !renew_test_kit::needs::root() {
        return;
    }
    let world = World::with(&[("a", "1")]);
    world.publish(&[("a", "2")]);
    let [path, ..] = paths(&world);
    drop(lock(&path, 7000));
    let ready = world.root.path().join("ready");
    let said = std::thread::scope(|scope| {
        // A git that waits, as one does while somebody writes a commit message.
        let wait = format!(
            "!touch '{}'; while test -e '{}'; do sleep 0.05; done",
            ready.display(),
            ready.display()
        );
        let world = &world;
        let waiting = scope.spawn(move || {
            world.git(&world.host, &["-c", &format!("alias.wait={wait}"), "wait"]);
        });
        while !ready.exists() && !waiting.is_finished() {
            SystemClock::default().sleep(Duration::from_millis(10));
        }
        let said = fetch(world);
        fs::remove_file(&ready).unwrap();
        waiting.join().unwrap();
        said
    });
    assert!(said.unwrap_err().message.contains("may be in use by process"));
    fetch(&world).unwrap();
}

#[test]
fn an_error_other_than_a_lock_is_not_retried() {
    let world = World::with(&[("a", "1")]);
    let mut count = 0;
    let said = git::locks::retry_if_stale(&world.open(), &SystemClock::default(), |_| {
        count += 1;
        Err::<(), _>(Problem::setup(Cause::GitFetch, "gone", ""))
    });
    assert_eq!((said.unwrap_err().cause.key(), count), ("git_fetch", 1));
}

#[test]
fn leftovers_of_renews_own_killed_git_are_removed_at_once() {
    if !renew_test_kit::needs::root() {
        return;
    }
    let world = World::with(&[("a", "1")]);
    world.publish(&[("a", "2")]);
    let began = SystemClock::default().now().timestamp() - 10;
    let objects = world.host.join(".git/objects");
    let unfinished = ["ab/tmp_obj_x1", "pack/tmp_pack_x2", "pack/tmp_idx_x3"];
    let unfinished = unfinished.map(|name| objects.join(name));
    for path in paths(&world).iter().chain(&unfinished) {
        drop(lock(path, 5));
    }
    let [older, held, ..] = paths(&world);
    drop(lock(&older, 600));
    let holder = lock(&held, 5);
    let pack = objects.join("pack/pack-whole.keep");
    write(&pack, "");
    git::locks::remove_leftovers(&world.open(), began);
    let [_, _, gone] = paths(&world);
    assert!(!gone.exists() && unfinished.iter().all(|path| !path.exists()));
    assert!(older.exists(), "it was there before that git");
    assert!(held.exists(), "somebody has it open");
    assert!(pack.exists(), "it is not git's to lose");
    drop(holder);
}
