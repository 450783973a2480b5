//! The random histories, and their tie to the generator.

use super::repository::Repository;
use super::steps::Step;
use super::world::World;
use crate::chaos::Point;
use crate::crossings::generator::{self, Checked, Stage};
use crate::support::Random;

const ROUNDS: usize = 3;

#[test]
fn written_data_stays_and_has_one_writer() {
    generator::assert_promises::<World>();
}

impl Stage for World {
    const NAME: &str = "writers";
    const N_EFFECTS: usize = 8;
    /// The first has tracked files in both forms. The others begin with a container that has an anonymous
    /// volume: one moves to the other stack with its data folder, and one is renamed.
    const SAMPLE: &[u64] = &[1, 48, 49];

    type Step = Step;

    fn draw_steps(seed: u64) -> Vec<Step> {
        let mut random = Random(seed);
        let repository = Repository::draw(&mut random);
        Step::draw(&mut random, &repository, ROUNDS)
    }

    fn open(seed: u64) -> Option<World> {
        World::with(Repository::draw(&mut Random(seed)))
    }

    fn begin(&mut self) -> Checked {
        self.deploy()
    }

    fn take(&mut self, step: Step, kill: Option<Point>) -> Checked {
        self.take_step(step, kill)
    }

    fn end(&mut self) -> Checked {
        self.end_all_waits()
    }
}
