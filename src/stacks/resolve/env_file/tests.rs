//! Tests of waiting for an env file, and of the errors for an unusable one.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use std::{fs, io};

use chrono::{DateTime, TimeDelta, Utc};

use super::{BYTES_MAX, Sample, read_when_stable, refuse_compose_keys, sample};
use renew_base::problem::Problem;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::{Clock, SystemClock};

/// A simulated clock and a file that follows it: the times of a real file would depend on the speed
/// of the machine. The writer gets one turn during each wait.
struct SimulatedFile<W> {
    begin: DateTime<Utc>,
    waits: AtomicU32,
    /// The content and the time at which it was written.
    file: Mutex<Option<(String, DateTime<Utc>)>>,
    writer: W,
}

/// The writer's action during one wait.
enum Turn {
    Rests,
    Writes(String),
    Removes,
}

impl<W: Fn(u32) -> Turn + Send + Sync> Clock for SimulatedFile<W> {
    fn now(&self) -> DateTime<Utc> {
        self.begin + TimeDelta::from_std(self.monotonic()).unwrap()
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(100) * self.waits.load(Ordering::SeqCst)
    }

    fn sleep(&self, _: Duration) {
        let turn = (self.writer)(self.waits.fetch_add(1, Ordering::SeqCst));
        let mut file = self.file.lock().unwrap();
        match turn {
            Turn::Rests => {}
            Turn::Writes(text) => *file = Some((text, self.now())),
            Turn::Removes => *file = None,
        }
    }
}

impl<W> SimulatedFile<W> {
    fn sample(&self) -> io::Result<Sample> {
        let file = self.file.lock().unwrap();
        let (text, at) = file.clone().ok_or(io::ErrorKind::NotFound)?;
        Ok(Sample { content: text.into_bytes(), changed_ns: at.timestamp_nanos_opt() })
    }
}

/// Reads a file with `A=1` that changed `age_ms` ago. Returns the content or the cause of the
/// failure, and the number of waits.
fn read(age_ms: i64, writer: impl Fn(u32) -> Turn + Send + Sync) -> (String, u32) {
    let begin = DateTime::from_timestamp(1_000_000_000, 0).unwrap();
    let file = Mutex::new(Some(("A=1".to_owned(), begin - TimeDelta::milliseconds(age_ms))));
    let clock = SimulatedFile { begin, waits: AtomicU32::new(0), file, writer };
    let read = read_when_stable(Path::new("/e"), || clock.sample(), &clock, &Cancel::default());
    (content_or_cause(read), clock.waits.into_inner())
}

fn content_or_cause(read: Result<Vec<u8>, Problem>) -> String {
    match read {
        Ok(content) => String::from_utf8(content).unwrap(),
        Err(problem) => problem.cause.to_string(),
    }
}

#[test]
fn a_file_is_read_when_nobody_writes_it() {
    let rests = |_| Turn::Rests;
    assert_eq!(read(60_000, rests), ("A=1".to_owned(), 0), "at rest");
    assert_eq!(read(-3_600_000, rests), ("A=1".to_owned(), 0), "the clock was set back");
    assert_eq!(read(0, rests), ("A=1".to_owned(), 10), "fresh, and the same for a second");
    let slowly = |turn: u32| match turn {
        0..8 => Turn::Writes("A=12345678"[..turn as usize + 3].to_owned()),
        _ => Turn::Rests,
    };
    assert_eq!(read(0, slowly), ("A=12345678".to_owned(), 18), "half written");
    let endless = |turn: u32| Turn::Writes(format!("A={turn}"));
    assert_eq!(read(0, endless), ("env_file_changing".to_owned(), 30));
    let replaced = |turn: u32| match turn {
        1 => Turn::Removes,
        3 => Turn::Writes("A=new".to_owned()),
        _ => Turn::Rests,
    };
    assert_eq!(read(0, replaced), ("A=new".to_owned(), 14), "taken away and put back");
    // Some file systems know no such times.
    let touched = |_| Turn::Writes("A=1".to_owned());
    assert_eq!(
        read(0, touched),
        ("A=1".to_owned(), 10),
        "written again and again, always the same"
    );
}

#[test]
fn read_failures_have_distinct_causes() {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    let clock = SystemClock::default();
    let read = |path: &Path| {
        let long_ago = || sample(path).map(|found| Sample { changed_ns: Some(0), ..found });
        content_or_cause(read_when_stable(path, long_ago, &clock, &Cancel::default()))
    };
    fs::create_dir(at("folder")).unwrap();
    fs::write(at("large"), vec![b'#'; usize::try_from(BYTES_MAX).unwrap() + 1]).unwrap();
    fs::write(at("largest"), vec![b'#'; usize::try_from(BYTES_MAX).unwrap()]).unwrap();
    fs::write(at("file"), "A=1").unwrap();
    symlink("nowhere", at("dangling")).unwrap();
    symlink("file", at("link")).unwrap();
    symlink("round", at("round")).unwrap();
    for (name, expected) in [
        ("none", "env_file_missing"),
        ("dangling", "env_file_missing"),
        ("folder", "env_file_unreadable"),
        ("large", "env_file_unreadable"),
        ("round", "env_file_unreadable"),
        ("file/below", "env_file_unreadable"),
        ("link", "A=1"),
    ] {
        assert_eq!(read(&at(name)), expected, "{name}");
    }
    assert_eq!(read(&at("largest")).len() as u64, BYTES_MAX);
}

#[test]
fn a_stop_ends_the_wait_for_an_env_file() {
    let cancel = Cancel::default();
    cancel.set();
    let written = || Ok(Sample { content: b"A=1".to_vec(), changed_ns: None });
    let stopped = read_when_stable(Path::new("/e"), written, &SystemClock::default(), &cancel);
    assert_eq!(stopped.unwrap_err().cause.key(), "interrupted");
}

#[test]
fn names_that_are_for_compose_itself_are_refused_without_their_values() {
    let refuse = |text: &str| -> Result<(), Problem> { refuse_compose_keys(Path::new("/e"), text) };
    for fine in ["A=1\nMY_COMPOSE_FILE=x\n", "A=\"x\nCOMPOSE_FILE=no\"\n", "#COMPOSE_FILE=x"] {
        assert!(refuse(fine).is_ok(), "{fine}");
    }
    let problem =
        refuse("A=1\nexport COMPOSE_FILE=hunter2\nCOMPOSE_PROFILES: hunter3\n").unwrap_err();
    assert_eq!(problem.cause.key(), "env_file_compose");
    let expected = "the env file /e sets COMPOSE_FILE (line 2), COMPOSE_PROFILES (line 3)";
    assert_eq!(problem.message, expected);
    assert!(!problem.resolution.contains("hunter"));
}
