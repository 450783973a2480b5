//! Fuzzes each parser in a separate process, so that a stack overflow, memory exhaustion or hang
//! affects no other. A failing input is minimised and added to the corpus.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::worker::{INPUT, ORDER, STATISTICS};
use super::{Parser, corpus, parsers, seen};
use renew_base::sys::env;
use renew_base::sys::exec::{Done, Exec, Job, SystemExec};
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The number of generated inputs per parser, unless `SECONDS` is set.
const INPUTS: &str = "300";

/// A last resort: a worker normally detects its own hang.
const DEADLINE: Duration = Duration::from_secs(24 * 3600);

/// The time limit for minimising an input.
const MINIMISED_FOR: Duration = Duration::from_secs(60);

/// Runs the corpus and a fixed set of mutations. `SEED` selects other mutations, `SECONDS` fuzzes
/// for that long and with longer inputs, and `PARSER` selects parsers by a part of their name.
#[test]
fn parsers_accept_or_reject_any_input() {
    let number = |name| env::text(name).map(|text| text.parse::<u64>().expect("a whole number"));
    let (seed, wanted) = (number("SEED").unwrap_or(1), env::text("PARSER").unwrap_or_default());
    let parsers: Vec<&Parser> =
        parsers::all().filter(|parser| parser.name.contains(&wanted)).collect();
    assert!(!parsers.is_empty(), "no parser has {wanted} in its name");
    let amount = match number("SECONDS") {
        Some(seconds) => format!("{}ms", seconds * 1000 / parsers.len() as u64),
        None => INPUTS.to_owned(),
    };
    println!("SEED={seed}");
    let failure_of = |parser: &&Parser| {
        let outcome = fuzz(parser, seed, &amount);
        match &outcome {
            Ok(counted) => println!("{:15} {counted}", parser.name),
            Err(why) => println!("{:15} FAILED\n{why}", parser.name),
        }
        outcome.err()
    };
    let failed: Vec<String> = parsers.iter().filter_map(failure_of).collect();
    assert!(failed.is_empty(), "\n{}\n", failed.join("\n\n"));
}

/// Fuzzes one parser. Returns its statistics, or the failure and the corpus file that reproduces
/// it.
fn fuzz(parser: &Parser, seed: u64, amount: &str) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    let done = run(parser, seed, amount, folder.path());
    if done.ok() {
        let counted = fs::read_to_string(folder.path().join(STATISTICS)).unwrap();
        let [inputs, accepted, pace] = counted.split(' ').collect::<Vec<_>>()[..] else { panic!() };
        return Ok(format!("{inputs:>9} inputs, {accepted:>8} accepted, at most {pace} µs a byte"));
    }
    let (name, words) = (parser.name, first_words(&done));
    let Ok(input) = fs::read(folder.path().join(INPUT)) else {
        return Err(format!("{name} was not run: {words}"));
    };
    let mut examples = corpus::examples(name).into_iter();
    if let Some(known) = examples.find(|example| example.input == input) {
        return Err(format!("{} fails:\n{words}", known.path.display()));
    }
    let how = how_it_ended(&done);
    let fails = |input: &[u8]| {
        fs::write(folder.path().join(INPUT), input).unwrap();
        how_it_ended(&run(parser, seed, "given", folder.path())) == how
    };
    if !fails(&input) {
        return Err(format!(
            "{name} fails with SEED={seed}, and not with that input alone:\n{words}"
        ));
    }
    let small = smallest(input, fails);
    let path = corpus::folder(name).join(format!("found-{:016x}", seen(&small).unwrap()));
    fs::write(&path, &small).unwrap();
    let (path, bytes) = (path.display(), small.len());
    Err(format!("{path} is an example now, with {bytes} bytes (SEED={seed}):\n{words}"))
}

/// Runs this test executable as the worker for one parser.
fn run(parser: &Parser, seed: u64, amount: &str, folder: &Path) -> Done {
    let order = format!("{seed} {amount} {} {}", parser.name, folder.display());
    let job = Job::new(std::env::current_exe().unwrap(), DEADLINE)
        .args(["--exact", "worker::fuzzes_the_requested_parser", "--nocapture"])
        .env(ORDER, order);
    SystemExec::default().run(&job).unwrap()
}

/// Returns the first lines of a worker's error output.
fn first_words(done: &Done) -> String {
    let words = done.complaint();
    let lines = words.lines().filter(|line| !line.is_empty()).take(12);
    lines.map(|line| line.chars().take(300).collect::<String>() + "\n").collect()
}

/// Identifies a failure independently of its input; `None` if the worker succeeded.
fn how_it_ended(done: &Done) -> Option<String> {
    let words = done.complaint();
    let place =
        || words.lines().find_map(|line| Some(line.split_once("panicked at ")?.1.to_owned()));
    let signs = ["overflowed its stack", "memory allocation of"];
    let sign = signs.iter().find(|sign| words.contains(**sign)).map(|sign| (*sign).to_owned());
    (!done.ok()).then(|| sign.or_else(place).unwrap_or_default())
}

/// Minimises a failing input by deleting chunks, from halves down to single bytes.
fn smallest(mut input: Vec<u8>, fails: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let clock = SystemClock::default();
    let mut size = input.len().div_ceil(2);
    while size > 0 {
        let mut at = 0;
        while at < input.len() && clock.monotonic() < MINIMISED_FOR {
            let mut shorter = input.clone();
            shorter.drain(at..(at + size).min(input.len()));
            if fails(&shorter) {
                input = shorter;
            } else {
                at += size;
            }
        }
        size /= 2;
    }
    input
}

#[test]
fn a_failing_input_is_minimised() {
    let fails = |input: &[u8]| input.contains(&b'<') && input.ends_with(b">");
    assert_eq!(smallest(b"a long <tag> in a text>".to_vec(), fails), b"<>");
}
