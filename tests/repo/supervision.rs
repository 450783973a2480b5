//! `scripts/supervise-tests` fails a test that hangs, and a selection without a test.

use std::process::{Command, Output};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/supervise-tests");

/// Supervises a shell that prints the harness's lines: the real harness would take a minute.
fn supervise(script: &str, deadline: &str) -> Output {
    let script = format!("[ \"$0\" != --list ] || {{ echo 'a: test'; exit; }}; {script}");
    let mut command = Command::new(SCRIPT);
    command.args(["/bin/sh", "-c", &script]);
    command.env("DEADLINE", deadline).env_remove("SHARD").output().expect("bash")
}

#[test]
fn a_test_that_hangs_fails_by_name_although_others_pass() {
    let slow = "echo 'test a has been running for over 60 seconds'";
    let hung = supervise(&format!("{slow}; while sleep 1; do echo 'test ab ... ok'; done"), "62");
    let complaint = String::from_utf8_lossy(&hung.stderr);
    assert!(!hung.status.success() && complaint.contains("test a ... FAILED"), "{hung:?}");
    let late = supervise(&format!("{slow}; echo 'test a ... ok'; sleep 4; exit 7"), "63");
    assert_eq!(late.status.code(), Some(7), "{late:?}");
}

#[test]
fn a_shard_runs_its_share_and_an_empty_selection_fails() {
    let run = |shard: &str, filter: &str| {
        let mut command = Command::new(SCRIPT);
        command.arg(std::env::current_exe().expect("these tests")).arg(filter);
        command.env("SHARD", shard).output().expect("bash")
    };
    let others = "a_test_that_hangs";
    let first = run("1/2", others);
    assert!(String::from_utf8_lossy(&first.stdout).contains("ok. 1 passed"), "{first:?}");
    for (shard, filter) in [("2/2", others), ("3/2", others), ("x", others), ("", "no::test")] {
        assert!(!run(shard, filter).status.success(), "{shard} {filter}");
    }
}

/// A target without tests ends at once, which is when a shell can lose the status of a child.
#[test]
fn an_executable_that_ends_at_once_keeps_its_status() {
    let wrong_statuses = || {
        let status = |_| Command::new(SCRIPT).arg("/bin/echo").env_remove("SHARD").output();
        let codes = (0..250).map(status).map(|output| output.expect("bash").status.code());
        codes.filter(|code| *code != Some(0)).collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        for runs in [(); 4].map(|()| scope.spawn(wrong_statuses)) {
            assert_eq!(runs.join().expect("no panic"), []);
        }
    });
}

#[test]
fn the_executable_can_be_interrupted() {
    let interrupted = supervise("kill -INT $$; exit 0", "60");
    assert_eq!(interrupted.status.code(), Some(130), "{interrupted:?}");
}

#[test]
fn an_executable_is_run_although_its_path_looks_like_an_assignment() {
    let folder = tempfile::tempdir().expect("a folder");
    let failing = folder.path().join("branch=main");
    std::os::unix::fs::symlink("/bin/false", &failing).expect("a link");
    let failed = Command::new(SCRIPT).arg(failing).env_remove("SHARD").output().expect("bash");
    assert_eq!(failed.status.code(), Some(1), "{failed:?}");
}

#[test]
fn a_run_that_is_resumed_leaves_out_what_has_passed() {
    let passed = tempfile::NamedTempFile::new().expect("a file");
    let n_run = || {
        let mut command = Command::new(SCRIPT);
        command.arg(std::env::current_exe().expect("these tests")).env_remove("SHARD");
        let command = command.args(["setup::", "tally::"]).env("RENEW_PASSED", passed.path());
        let output = command.output().expect("bash");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).matches("... ok").count()
    };
    assert_eq!([n_run(), n_run()], [2, 0]);
    let names = std::fs::read_to_string(passed.path()).expect("the names");
    std::fs::write(passed.path(), names.replace("setup::", "etup::")).expect("other names");
    assert_eq!(n_run(), 1);
}

/// With two threads, `c` begins when `b` has ended, and the time before that is not its own.
#[test]
fn a_test_is_timed_from_when_a_thread_became_free() {
    let script = r#"[ "$0" != --list ] || { printf '%s: test\n' a b c; exit; }
        sleep 3; printf 'test %s ... ok\n' b c a"#;
    let times = tempfile::NamedTempFile::new().expect("a file");
    let mut command = Command::new(SCRIPT);
    command.args(["/bin/sh", "-c", script]).env_remove("SHARD");
    command.env("RUST_TEST_THREADS", "2").env("RENEW_TIMES", times.path());
    assert!(command.output().expect("bash").status.success());

    let times = std::fs::read_to_string(times.path()).expect("the times");
    let seconds = |name: &str| -> u64 {
        let line = times.lines().find_map(|line| line.strip_suffix(name));
        line.and_then(|it| it.trim().parse().ok()).expect("a time")
    };
    assert!(seconds("b") >= 3 && seconds("b") + seconds("c") <= seconds("a"), "{times}");
}
