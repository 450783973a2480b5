//! Recognises a process that has crashed, so that no test can overlook it.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rustix::process::Signal;

/// Rust reports a panic with these words, and so does the daemon's log, although the daemon goes on.
const PANIC_WORDS: &str = "panicked at ";
/// The exit code of a Rust program whose main thread has panicked.
const PANIC_CODE: i32 = 101;
/// A shell exits with 128 + the signal that ended its child. renew does the same by itself after
/// HUP, INT and TERM, so those codes are no sign of a crash.
const FATAL_SIGNALS: [Signal; 6] =
    [Signal::ILL, Signal::ABORT, Signal::BUS, Signal::FPE, Signal::KILL, Signal::SEGV];

/// Fails the test if a process has panicked, or if a signal ended it that is not `expected`.
#[track_caller]
pub fn assert_no_crash(status: ExitStatus, expected: &[Signal], output: &str) {
    // A test that has failed still runs commands to clean up, and a second panic would abort all tests.
    if std::thread::panicking() {
        return;
    }
    let has_panicked = status.code() == Some(PANIC_CODE) || output.contains(PANIC_WORDS);
    assert!(!has_panicked, "the process has crashed with a panic\n{output}");
    if let Some(signal) = status.signal().or_else(|| signal_behind_shell(status)) {
        let is_expected = expected.iter().any(|one| one.as_raw() == signal);
        assert!(is_expected, "the process has crashed with signal {signal}\n{output}");
    }
}

fn signal_behind_shell(status: ExitStatus) -> Option<i32> {
    let signal = status.code()? - 128;
    FATAL_SIGNALS.map(Signal::as_raw).contains(&signal).then_some(signal)
}
