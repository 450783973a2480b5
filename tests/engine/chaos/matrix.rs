//! The whole kill matrix. `make chaos` runs it and prints a table of the results.
//!
//! - `POINT=change:engine:3:before:all` runs that point.
//! - `POINT=change:engine,undo:git` runs the points that have one of these in their names.
//! - `POINT=:power` runs the power cuts.
//! - `POINT=count` only counts the effects.
//! - `RESUME=FILE` logs the rows that passed to that file, and skips them the next time.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::Instant;

use super::{Ended, Moment, Point, Route, Source, Victim, World};
use crate::tiers;

/// The number of sandboxes that run in parallel for each processor. A run mostly waits.
const LANES: usize = 4;

/// The points that run in order in one sandbox: every effect of one source, with the same fault.
type Row = (Route, Source, Moment, Victim);

/// The results of a row.
#[derive(Default)]
struct Tally {
    points: usize,
    one_run: usize,
    two_runs: usize,
    failed: usize,
}

#[test]
fn a_run_killed_at_any_effect_recovers_within_two_runs() {
    if !tiers::is_asked_for("chaos") {
        return;
    }
    let wanted = std::env::var("POINT").unwrap_or_default();
    if let Ok(point) = wanted.parse::<Point>() {
        let Some(mut world) = World::begin(point.route, point.victim) else { return };
        let ended = world.run(point).unwrap_or_else(|why| panic!("POINT={point}\n{why}"));
        eprintln!("{point}: {ended:?}");
        return;
    }
    if wanted == "count" {
        for route in Route::ALL.iter().filter(|route| **route != Route::Push) {
            let Some(mut world) = World::begin(*route, Victim::All) else { return };
            for (source, count) in world.count(*route) {
                eprintln!("{}:{source}: {count}", route.word());
            }
        }
        return;
    }
    let mut rows: Vec<Row> = Vec::new();
    for route in Route::ALL {
        for source in Source::all() {
            let faults = source.faults_on(*route).into_iter();
            rows.extend(faults.map(|(moment, victim)| (*route, source, moment, victim)));
        }
    }
    rows.retain(|row| wanted.split(',').any(|part| name(*row).contains(part)));
    assert!(!rows.is_empty(), "no point has {wanted} in its name");
    let log = std::env::var("RESUME").ok().filter(|path| !path.is_empty());
    let done = log.as_ref().map(read_resume_log).unwrap_or_default();
    rows.retain(|row| !done.contains_key(&name(*row)));
    // The longest rows come first, so that the lanes finish at about the same time.
    rows.sort_by_key(|(route, source, ..)| {
        let is_long =
            matches!(source, Source::Call(_)) || route.has_data() && *source == Source::Engine;
        (*route != Route::Rollback, !is_long)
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
                    let tally = run_row(row, &mut world, failures);
                    let mut tallies = tallies.lock().expect("the tallies");
                    if let Some(log) = log.as_ref().filter(|_| tally.failed == 0) {
                        append_to_resume_log(log, row, &tally);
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

/// The rows that passed in an earlier invocation, by name.
fn read_resume_log(log: &String) -> BTreeMap<String, Tally> {
    let text = fs::read_to_string(log).unwrap_or_default();
    let row = |line: &str| {
        let (name, counts) = line.split_once(' ')?;
        let counts: Vec<usize> = counts.split(' ').map_while(|word| word.parse().ok()).collect();
        let [points, one_run, two_runs] = counts[..] else { return None };
        Some((name.to_owned(), Tally { points, one_run, two_runs, failed: 0 }))
    };
    text.lines().filter_map(row).collect()
}

fn append_to_resume_log(log: &String, row: Row, tally: &Tally) {
    let Tally { points, one_run, two_runs, .. } = tally;
    let mut log = File::options().create(true).append(true).open(log).expect("a file to resume");
    writeln!(log, "{} {points} {one_run} {two_runs}", name(row)).expect("to write it down");
}

/// Takes the next row. Only every fourth lane prefers rows that need a private engine: engines are costly
/// to start, and too many at once slow each other down.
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

/// Runs every point of a row. A failure discards the sandbox, and the next point gets a new one.
fn run_row(row: Row, world: &mut Option<World>, failures: &Mutex<Vec<String>>) -> Tally {
    let (route, source, moment, victim) = row;
    let mut tally = Tally::default();
    for nth in source.effects() {
        let point = Point { route, source, nth, moment, victim };
        if world.as_ref().is_none_or(|world| !world.is_for(route, victim)) {
            *world = None;
            *world = World::begin(route, victim);
        }
        let host = world.as_mut().expect("an engine");
        // A panic in the harness fails only this point, so the results of the others survive.
        let result = catch_unwind(AssertUnwindSafe(|| host.run(point)));
        match result.unwrap_or_else(|_| Err("the harness panicked: see above".to_owned())) {
            Ok(Ended::PastLastEffect) => break,
            Ok(Ended::NoVictim) => continue,
            Ok(Ended::Recovered(1)) => tally.one_run += 1,
            Ok(Ended::Recovered(_)) => tally.two_runs += 1,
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

/// Prints the totals by route and kind of effect.
fn print(tallies: &BTreeMap<String, Tally>) {
    let mut sums: BTreeMap<(Route, &str), Tally> = BTreeMap::new();
    for (name, tally) in tallies {
        let Point { route, source, victim, .. } = name.parse().expect("the name of a row");
        let kind = match victim {
            Victim::Power => "power cuts",
            _ if victim.is_engine() => "the end of the engine",
            _ => source.kind(),
        };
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
