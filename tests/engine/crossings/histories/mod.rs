//! Random histories of two or three stacks, in which changes, waits and events overlap. `repository` has
//! what git declares, `steps` what happens, and `promises` what has to be true after each step. A `customer`
//! judges from outside, by requests and rows.

mod answers;
mod customer;
mod detours;
mod promises;
mod regressions;
mod repository;
mod steps;
mod surroundings;
mod world;

use super::generator::{self, Checked, Stage};
use crate::chaos::Point;
use crate::support::Random;
use repository::Repository;
use steps::Step;
use world::World;

const ROUNDS: usize = 4;

#[test]
fn no_history_breaks_a_promise() {
    generator::assert_promises::<World>();
}

impl Stage for World {
    const NAME: &str = "stacks";
    const N_EFFECTS: usize = 10;

    type Step = Step;

    fn draw_steps(seed: u64) -> Vec<Step> {
        let mut random = Random(seed);
        let repository = Repository::draw(&mut random);
        Step::draw(&mut random, &repository.stacks, ROUNDS)
    }

    fn open(seed: u64) -> Option<World> {
        Some(World::with(Repository::draw(&mut Random(seed))))
    }

    fn begin(&mut self) -> Checked {
        self.sync()
    }

    fn take(&mut self, step: Step, kill: Option<Point>) -> Checked {
        self.act(step)?;
        if let Some(point) = kill {
            self.sync_until(step.stack, point)?;
        }
        self.sync()
    }

    fn end(&mut self) -> Checked {
        self.end_all_waits()
    }
}
