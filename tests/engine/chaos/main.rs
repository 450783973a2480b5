//! The whole kill matrix. `make chaos` plays it and prints how many points there were; with
//! `POINT=change:engine:3:before:all` it plays that one, with `POINT=change:engine,undo:git` those that
//! have one of these in their names, and with `POINT=count` it only says how many effects there are.
//! `RESUME=FILE` writes down what was played well, and goes on behind it the next time.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "a test is not the product: it drives processes and clocks, and says no by panicking"
)]

#[allow(unused_imports, reason = "the sample needs the rest of it")]
#[path = "mod.rs"]
mod chaos;
#[allow(dead_code, unused_imports, reason = "the other stories need the rest of it")]
#[path = "../../support/mod.rs"]
mod support;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Instant;

use chaos::{Ended, Moment, Point, Route, Source, Victim, World};

/// How many hosts each processor of this machine plays on, side by side: a run mostly waits.
const LANES: usize = 4;

/// What is played in order on one host: all effects of one source, struck in one way.
type Row = (Route, Source, Moment, Victim);

/// What came of a row.
#[derive(Default)]
struct Tally {
    points: usize,
    one_run: usize,
    two_runs: usize,
    failed: usize,
}

#[test]
fn a_run_may_be_killed_anywhere() {
    let wanted = std::env::var("POINT").unwrap_or_default();
    if let Ok(point) = wanted.parse::<Point>() {
        let Some(mut world) = World::begin(point.victim) else { return };
        let ended = world.play(point).unwrap_or_else(|why| panic!("POINT={point}\n{why}"));
        eprintln!("{point}: {ended:?}");
        return;
    }
    if wanted == "count" {
        let Some(mut world) = World::begin(Victim::All) else { return };
        for route in Route::ALL.iter().filter(|route| **route != Route::Push) {
            for (source, count) in world.count(*route) {
                eprintln!("{}:{source}: {count}", route.word());
            }
        }
        return;
    }
    let mut rows: Vec<Row> = Vec::new();
    for route in Route::ALL {
        for source in Source::all() {
            if !source.is_on(*route) {
                continue;
            }
            let blows = source.blows().iter();
            let blows = blows.filter(|(_, v)| !v.is_engine() || Victim::ENDS_ON.contains(route));
            rows.extend(blows.map(|(moment, victim)| (*route, source, *moment, *victim)));
        }
    }
    rows.retain(|row| wanted.split(',').any(|part| name(*row).contains(part)));
    assert!(!rows.is_empty(), "no point has {wanted} in its name");
    let log = std::env::var("RESUME").ok().filter(|path| !path.is_empty());
    let done = log.as_ref().map(played_before).unwrap_or_default();
    rows.retain(|row| !done.contains_key(&name(*row)));
    // The longest come first, so that nobody plays alone in the end.
    rows.sort_by_key(|(route, source, ..)| {
        (*route != Route::Undo, !matches!(source, Source::Call(_)))
    });
    let begin = Instant::now();
    let (rows, tallies) = (Mutex::new(rows), Mutex::new(done));
    let failures = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for lane in 0..LANES * std::thread::available_parallelism().map_or(1, usize::from) {
            let (rows, tallies, failures, log) = (&rows, &tallies, &failures, &log);
            scope.spawn(move || {
                let mut world = None;
                while let Some(row) = next(rows, lane) {
                    let tally = play(row, &mut world, failures);
                    let mut tallies = tallies.lock().expect("the tallies");
                    if let Some(log) = log.as_ref().filter(|_| tally.failed == 0) {
                        write_down(log, row, &tally);
                    }
                    tallies.insert(name(row), tally);
                }
            });
        }
    });
    print(&tallies.into_inner().expect("the tallies"));
    eprintln!("in {} minutes", begin.elapsed().as_secs().div_ceil(60));
    let failures = failures.into_inner().expect("the failures");
    assert!(failures.is_empty(), "{} points failed:\n{}", failures.len(), failures.join("\n"));
}

/// The rows that an earlier go played without a failure, by name.
fn played_before(log: &String) -> BTreeMap<String, Tally> {
    let text = fs::read_to_string(log).unwrap_or_default();
    let row = |line: &str| {
        let (name, counts) = line.split_once(' ')?;
        let counts: Vec<usize> = counts.split(' ').map_while(|word| word.parse().ok()).collect();
        let [points, one_run, two_runs] = counts[..] else { return None };
        Some((name.to_owned(), Tally { points, one_run, two_runs, failed: 0 }))
    };
    text.lines().filter_map(row).collect()
}

fn write_down(log: &String, row: Row, tally: &Tally) {
    let Tally { points, one_run, two_runs, .. } = tally;
    let mut log = File::options().create(true).append(true).open(log).expect("a file to resume");
    writeln!(log, "{} {points} {one_run} {two_runs}", name(row)).expect("to write it down");
}

/// Every fourth lane begins with the rows that need an engine of their own: that is much to start, and
/// all of them at once would only be in each other's way.
fn next(rows: &Mutex<Vec<Row>>, lane: usize) -> Option<Row> {
    let mut rows = rows.lock().expect("the rows");
    let own_engine = lane.is_multiple_of(LANES);
    let suits = |(.., victim): &Row| victim.is_engine() == own_engine;
    let at = rows.iter().position(suits).or((!rows.is_empty()).then_some(0))?;
    Some(rows.remove(at))
}

fn name((route, source, moment, victim): Row) -> String {
    Point { route, source, nth: 0, moment, victim }.to_string()
}

/// Plays a row to its end. After a failure the host is another one.
fn play(row: Row, world: &mut Option<World>, failures: &Mutex<Vec<String>>) -> Tally {
    let (route, source, moment, victim) = row;
    let mut tally = Tally::default();
    for nth in source.effects() {
        let point = Point { route, source, nth, moment, victim };
        if world.as_ref().is_none_or(|world| !world.is_for(victim)) {
            *world = None;
            *world = World::begin(victim);
        }
        let host = world.as_mut().expect("an engine");
        // What the rig gives up on costs this point, and not the table of all others.
        let played = catch_unwind(AssertUnwindSafe(|| host.play(point)));
        match played.unwrap_or_else(|_| Err("the rig gave up: see above".to_owned())) {
            Ok(Ended::Beyond) => break,
            Ok(Ended::NoVictim) => continue,
            Ok(Ended::Well(1)) => tally.one_run += 1,
            Ok(Ended::Well(_)) => tally.two_runs += 1,
            Err(why) => {
                tally.failed += 1;
                eprintln!("FAILED: make chaos POINT={point}\n{why}\n");
                failures.lock().expect("the failures").push(format!("make chaos POINT={point}"));
                *world = None;
            }
        }
        tally.points += 1;
    }
    let Tally { points, failed, .. } = tally;
    eprintln!("{}: {points} points, {failed} failed", name(row));
    tally
}

/// The table of docs/reliability.md.
fn print(tallies: &BTreeMap<String, Tally>) {
    let mut sums: BTreeMap<(Route, &str), Tally> = BTreeMap::new();
    for (name, tally) in tallies {
        let Point { route, source, victim, .. } = name.parse().expect("the name of a row");
        let kind = if victim.is_engine() { "the end of the engine" } else { source.kind() };
        let sum = sums.entry((route, kind)).or_default();
        sum.points += tally.points;
        sum.one_run += tally.one_run;
        sum.two_runs += tally.two_runs;
        sum.failed += tally.failed;
    }
    eprintln!("\n| route | killed at | points | good after one run | after two | not good |");
    eprintln!("|---|---|---|---|---|---|");
    let mut all = Tally::default();
    for ((route, source), sum) in &sums {
        let Tally { points, one_run, two_runs, failed } = sum;
        let route = route.word();
        eprintln!("| {route} | {source} | {points} | {one_run} | {two_runs} | {failed} |");
        all.points += points;
        all.one_run += one_run;
        all.two_runs += two_runs;
        all.failed += failed;
    }
    let Tally { points, one_run, two_runs, failed } = all;
    eprintln!("| all | | {points} | {one_run} | {two_runs} | {failed} |");
}
