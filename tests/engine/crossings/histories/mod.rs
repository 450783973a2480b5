//! Random histories of two or three stacks, in which changes, waits and events overlap. `repository` has
//! what git declares, `steps` what happens, and `promises` what has to be true after each step.

mod promises;
mod repository;
mod steps;
mod world;

use super::search;
use crate::support::{Random, needs, prerequisites};
use promises::Breach;
use repository::Repository;
use steps::Step;
use world::World;

const ROUNDS: usize = 4;
const LANES: usize = 4;

#[test]
fn no_history_breaks_a_promise() {
    if prerequisites::are_met() && needs::root() {
        assert_eq!(search::failures(&search::seeds(&[1, 2, 3]), LANES, try_seed), [""; 0]);
    }
}

fn try_seed(seed: u64) {
    let mut random = Random(seed);
    let repository = Repository::draw(&mut random);
    let given = std::env::var("STEPS").ok();
    let steps: Vec<Step> = match &given {
        Some(list) => list.split_terminator(',').map(Step::named).collect(),
        None => Step::draw(&mut random, repository.stacks.len(), ROUNDS),
    };
    let Err((mut steps, mut breach)) = live(&repository, &steps) else { return };
    if given.is_none() && std::env::var("SHORTEN").as_deref() != Ok("no") {
        steps = search::shorten(steps, |fewer| match live(&repository, fewer) {
            Err((_, again)) if again.promise == breach.promise => {
                breach = again;
                true
            }
            _ => false,
        });
    }
    let steps = Vec::from_iter(steps.iter().map(Step::to_string)).join(",");
    let Breach { promise, evidence } = breach;
    panic!(
        "{repository:?}\n{evidence}\n{promise}: make histories OF=stacks SEED={seed} SEEDS=1 STEPS={steps}"
    );
}

/// Lives through a history. A breach comes with the steps up to it.
fn live(repository: &Repository, steps: &[Step]) -> Result<(), (Vec<Step>, Breach)> {
    let mut world = World::open(repository.clone());
    world.sync().map_err(|breach| (Vec::new(), breach))?;
    for (index, step) in steps.iter().enumerate() {
        world.take(*step).map_err(|breach| (steps[..=index].to_vec(), breach))?;
    }
    world.end_all_waits().map_err(|breach| (steps.to_vec(), breach))
}
