//! The tests, and their tie to the generator.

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

#[test]
fn a_rollback_does_not_bring_an_old_name_back_beside_the_new_one() {
    generator::replay::<World>(48, "Rename-.db");
}

#[test]
fn a_taker_that_waits_does_not_start_in_the_rollback_of_a_neighbour() {
    generator::replay::<World>(20, "Pass-.files");
}

#[test]
fn a_contested_file_does_not_hold_a_stack_that_has_let_go_of_it() {
    generator::replay::<World>(15, "Reseed.queue,Pass.queue,Revert.queue");
}

#[test]
fn a_giver_is_healed_while_it_waits_for_a_taker_in_another_stack() {
    generator::replay::<World>(3, "Reseed+.db,Accept.db,Pass.db,Stop.db");
}

#[test]
fn an_old_name_is_not_healed_beside_the_new_one() {
    generator::replay::<World>(243, "Move-.files,Rename-.db,Update-.db,Loss.db");
}

#[test]
fn a_giver_that_a_revert_brings_back_waits_for_its_taker() {
    generator::replay::<World>(271, "Pass-.queue,Loss.queue,Revert.queue");
}

#[test]
fn a_rollback_brings_back_what_was_removed_whatever_heal_says() {
    generator::replay::<World>(269, "Rename+.db,Revert.db");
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
