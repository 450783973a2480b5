//! The child process that fuzzes one parser. It writes each input to a file before parsing it, so
//! that the parent knows which one caused a crash.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::generator::Generator;
use super::{Parser, corpus, parsers};
use renew_base::sys::env;
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The environment variable with the worker's task: seed, amount, parser and working folder.
pub(super) const ORDER: &str = "RENEW_FUZZ";

/// The file with the current input.
pub(super) const INPUT: &str = "input";

/// The file with the statistics: inputs run, inputs accepted, and the highest cost per byte of a
/// long input, in microseconds.
pub(super) const STATISTICS: &str = "statistics";

/// The processor time that any input may take, in addition to its limit per byte.
const BASE_TIME: Duration = Duration::from_millis(250);

/// The processor time after which an input counts as a hang.
const HANG_TIME: Duration = Duration::from_secs(60);

/// The limit on additional memory: a few hundred times the longest input.
const MEMORY_BYTES_MAX: u64 = 64 << 20;

/// The stack size of the daemon's threads.
const STACK_BYTES: usize = 2 << 20;

/// The maximum input length when fuzzing by count, and when fuzzing by time.
const BYTES_MAX: (usize, usize) = (16 << 10, 256 << 10);

/// Shorter inputs are too fast to time in hundredths of a second.
const LONG_BYTES: usize = 8 << 10;

/// How much to fuzz.
#[derive(Clone, Copy)]
enum Amount {
    /// Only the input in the working folder.
    Given,
    /// The examples, then this many generated inputs.
    Inputs(u64),
    /// The examples, then generated inputs for this long.
    Time(Duration),
}

impl Amount {
    fn read(text: &str) -> Amount {
        match (text, text.strip_suffix("ms")) {
            ("given", _) => Amount::Given,
            (_, Some(time)) => Amount::Time(Duration::from_millis(time.parse().unwrap())),
            (number, None) => Amount::Inputs(number.parse().unwrap()),
        }
    }
}

/// Returns the parts of the task, if this process is a worker.
fn order() -> Option<[String; 4]> {
    let order = env::text(ORDER)?;
    let parts: Vec<String> = order.splitn(4, ' ').map(str::to_owned).collect();
    Some(parts.try_into().expect("a seed, an amount, a parser and a folder"))
}

/// The working folder of this worker.
pub(super) fn folder() -> PathBuf {
    let [_, _, _, folder] = order().expect("a worker process");
    folder.into()
}

/// The number of inputs started so far.
static BEGUN: AtomicU64 = AtomicU64::new(0);

/// The entry point of a worker, which `runner` starts. Does nothing in a normal test run.
#[test]
fn fuzzes_the_requested_parser() {
    let Some([seed, amount, name, _]) = order() else { return };
    let parser = parsers::all().find(|parser| parser.name == name).expect("a parser");
    fs::create_dir_all(super::folder()).unwrap();
    limit_memory();
    let (ends, ended) = channel::<()>();
    let work = move || {
        let _ends = ends;
        fuzz(parser, seed.parse().unwrap(), Amount::read(&amount));
    };
    let fuzzer = thread::Builder::new().stack_size(STACK_BYTES).spawn(work).unwrap();
    let mut last = (0, Duration::ZERO);
    while ended.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
        let now = (BEGUN.load(Ordering::Relaxed), processor_time("self"));
        if now.0 != last.0 {
            last = now;
        }
        assert!(now.1.saturating_sub(last.1) < HANG_TIME, "the parser hangs");
    }
    assert!(fuzzer.join().is_ok(), "an invariant is violated, see above");
}

fn fuzz(parser: &Parser, seed: u64, amount: Amount) {
    let folder = folder();
    let (bytes_max, last, end) = match amount {
        Amount::Given => {
            judge(parser, &fs::read(folder.join(INPUT)).unwrap());
            return;
        }
        Amount::Inputs(number) => (BYTES_MAX.0, number, Duration::MAX),
        Amount::Time(time) => (BYTES_MAX.1, u64::MAX, time),
    };
    let file = File::create(folder.join(INPUT)).unwrap();
    let (mut inputs, mut accepted, mut pace) = (0_u64, 0_u64, 0);
    let mut one = |input: &[u8]| {
        file.set_len(0).unwrap();
        file.write_all_at(input, 0).unwrap();
        BEGUN.fetch_add(1, Ordering::Relaxed);
        let (is_accepted, took) = judge(parser, input);
        accepted += u64::from(is_accepted);
        inputs += 1;
        if input.len() >= LONG_BYTES {
            pace = pace.max(took.as_micros().div_ceil(input.len() as u128));
        }
    };
    let examples: Vec<Vec<u8>> =
        corpus::examples(parser.name).into_iter().map(|example| example.input).collect();
    examples.iter().for_each(|input| one(input));
    let mut generator = Generator::new(seed, examples.into_iter(), parser.words, bytes_max);
    let clock = SystemClock::default();
    for _ in 0..last {
        one(&generator.next());
        if clock.monotonic() >= end {
            break;
        }
    }
    fs::write(folder.join(STATISTICS), format!("{inputs} {accepted} {pace}")).unwrap();
}

/// Parses an input twice, and checks the time limit and that the results agree. Returns whether it
/// was accepted, and the time it took.
fn judge(parser: &Parser, input: &[u8]) -> (bool, Duration) {
    let read = || {
        let before = processor_time("thread-self");
        let found = (parser.read)(input);
        (found, processor_time("thread-self").saturating_sub(before))
    };
    let ((first, took), (second, took_again)) = (read(), read());
    let pace = Duration::from_micros(parser.pace_us.into());
    let limit = BASE_TIME + pace * u32::try_from(input.len()).unwrap();
    let took = took.min(took_again);
    let bytes = input.len();
    assert!(took <= limit, "{bytes} bytes take {took:?} of the processor, and may take {limit:?}");
    assert_eq!(first, second, "the same input is read in two ways");
    (first.is_some(), took)
}

/// The processor time of a process or thread: fields 14 and 15 of `/proc/PID/stat` in proc(5), in
/// hundredths of a second.
fn processor_time(whose: &str) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{whose}/stat")).unwrap();
    let (_, fields) = stat.rsplit_once(')').unwrap();
    let ticks =
        fields.split_whitespace().skip(11).take(2).map(|ticks| ticks.parse::<u64>().unwrap());
    Duration::from_millis(ticks.sum::<u64>() * 10)
}

/// Limits the data segment, so that an excessive allocation aborts the process.
fn limit_memory() {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let data = status.lines().find_map(|line| line.strip_prefix("VmData:")).unwrap();
    let data_kib: u64 = data.trim().strip_suffix(" kB").unwrap().parse().unwrap();
    let current = Some((data_kib << 10) + MEMORY_BYTES_MAX);
    setrlimit(Resource::Data, Rlimit { current, ..getrlimit(Resource::Data) }).unwrap();
}
