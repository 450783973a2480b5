//! The generator of random histories. It draws steps and kills from a seed, lives through them, and
//! shortens a history that breaks a promise. A [`Stage`] brings the stacks, the steps and the promises.

use std::fmt::{self, Display};
use std::str::FromStr;

use super::search;
use crate::chaos::{Call, Moment, Point, Route, Source, Victim};
use crate::support::{Random, needs, prerequisites};

const LANES: usize = 4;

/// A promise that does not hold.
pub struct Breach {
    pub promise: &'static str,
    pub evidence: String,
}

pub type Checked<T = ()> = Result<T, Breach>;

/// A kind of host on which histories happen. Each method checks the promises.
pub trait Stage: Sized {
    /// Its name in `make histories OF=NAME`.
    const NAME: &str;
    /// A kill comes at one of so many first effects of a run.
    const N_EFFECTS: usize;
    /// The seeds that are tried unless others are asked for.
    const SAMPLE: &[u64] = &[1, 2, 3];

    /// Any step can be dropped: one that makes no sense at its place does something else, or nothing.
    type Step: Copy + Display + FromStr;

    fn draw_steps(seed: u64) -> Vec<Self::Step>;
    /// Draws the stacks. Returns `None` if this machine cannot run them.
    fn open(seed: u64) -> Option<Self>;
    /// Deploys them.
    fn begin(&mut self) -> Checked;
    fn take(&mut self, step: Self::Step, kill: Option<Point>) -> Checked;
    /// Ends every wait, and pushes good versions.
    fn end(&mut self) -> Checked;
}

/// A step, and the point at which its run is killed.
#[derive(Clone, Copy)]
struct Turn<Step> {
    step: Step,
    kill: Option<Point>,
}

/// Tries the seeds that the environment asks for, and fails if one breaks a promise.
pub fn assert_promises<S: Stage>() {
    if prerequisites::are_met() && needs::root() {
        let n_lanes = std::env::var("LANES").map_or(LANES, |it| it.parse().expect("a number"));
        assert_eq!(search::failures(&search::seeds(S::SAMPLE), n_lanes, try_seed::<S>), [""; 0]);
    }
}

/// Lives through the `steps` of a history that once broke a promise. Its stage is written out, since a seed
/// draws another one after any change of the generator.
pub fn replay<S: Stage>(open: impl FnOnce() -> Option<S>, steps: &str) {
    let turns: Vec<Turn<S::Step>> = steps.split(',').map(Turn::named).collect();
    if prerequisites::are_met()
        && needs::root()
        && let Err((_, Breach { promise, evidence })) = live(open(), &turns)
    {
        panic!("{evidence}\n{promise}");
    }
}

fn try_seed<S: Stage>(seed: u64) {
    let given = std::env::var("STEPS").ok();
    let mut turns = match &given {
        Some(list) => list.split_terminator(',').map(Turn::named).collect(),
        None => draw_turns::<S>(seed),
    };
    let Err((n_taken, mut breach)) = live(S::open(seed), &turns) else { return };
    turns.truncate(n_taken);
    if given.is_none() && std::env::var("SHORTEN").as_deref() != Ok("no") {
        turns = shorten(turns, |fewer| match live(S::open(seed), fewer) {
            Err((_, again)) if again.promise == breach.promise => {
                breach = again;
                true
            }
            _ => false,
        });
    }
    let steps = Vec::from_iter(turns.iter().map(Turn::to_string)).join(",");
    let Breach { promise, evidence } = breach;
    panic!(
        "{evidence}\n{promise}: make histories OF={} SEED={seed} SEEDS=1 STEPS={steps}",
        S::NAME
    );
}

/// Gives a third of the steps a kill: after a request to the engine, or before a file is stored.
fn draw_turns<S: Stage>(seed: u64) -> Vec<Turn<S::Step>> {
    let mut random = Random(!seed);
    let with_kill = |step| {
        let (source, moment, victim) = random.of(&[
            (Source::Engine, Moment::After, Victim::All),
            (Source::Call(Call::Rename), Moment::Before, Victim::Renew),
        ]);
        let nth = 1 + random.below(S::N_EFFECTS);
        let point = Point { route: Route::Change, source, nth, moment, victim };
        Turn { step, kill: (random.below(3) == 0).then_some(point) }
    };
    S::draw_steps(seed).into_iter().map(with_kill).collect()
}

/// Lives through a history. A breach comes with the number of the turns that led to it.
fn live<S: Stage>(stage: Option<S>, turns: &[Turn<S::Step>]) -> Result<(), (usize, Breach)> {
    let Some(mut stage) = stage else { return Ok(()) };
    stage.begin().map_err(|breach| (0, breach))?;
    for (n_taken, turn) in (1..).zip(turns) {
        stage.take(turn.step, turn.kill).map_err(|breach| (n_taken, breach))?;
    }
    stage.end().map_err(|breach| (turns.len(), breach))
}

impl<Step: FromStr> Turn<Step> {
    /// The turn that is displayed as `name`.
    fn named(name: &str) -> Self {
        let mut parts = name.split('@');
        let step = parts.next().and_then(|step| step.parse().ok());
        Turn {
            step: step.unwrap_or_else(|| panic!("{name} is no step")),
            kill: parts.next().map(|point| point.parse().expect("a point of the kill matrix")),
        }
    }
}

impl<Step: Display> Display for Turn<Step> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kill {
            Some(point) => write!(out, "{}@{point}", self.step),
            None => write!(out, "{}", self.step),
        }
    }
}

/// Drops each of the `steps` without which they `still_fail`, the last first.
fn shorten<T: Clone>(mut steps: Vec<T>, mut still_fail: impl FnMut(&[T]) -> bool) -> Vec<T> {
    for index in (0..steps.len()).rev() {
        let mut fewer = steps.clone();
        fewer.remove(index);
        if still_fail(&fewer) {
            steps = fewer;
        }
    }
    steps
}

#[test]
fn a_failure_keeps_only_the_steps_that_it_needs() {
    let fails = |steps: &[u8]| steps.contains(&2) && steps.contains(&5);
    assert_eq!(shorten((1..8).collect(), fails), [2, 5]);
}
