//! Random histories of two or three stacks, in which changes, waits and events overlap. `repository` has
//! what git declares, `steps` what happens, and `promises` what has to be true after each step. A `customer`
//! judges from outside, by requests and rows.

mod answers;
mod customer;
mod detours;
mod promises;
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

#[test]
fn a_new_dependency_starts_beside_a_waiting_tag() {
    generator::replay::<World>(28, "Rework.0,Rework.0");
}

#[test]
fn a_shared_file_between_release_and_head_is_no_hotfix() {
    generator::replay::<World>(39, "Schedule.1,Rotation.1,Window.0,Rotation.1,ByHand.1");
}

#[test]
fn an_old_line_does_not_accept_the_same_move_again() {
    generator::replay::<World>(4, "Move.0@change:engine:3:after:all,Move.0,Move.0,Hold.0,Hold.0");
}

#[test]
fn a_hotfix_and_an_override_do_not_pass_for_the_commit() {
    generator::replay::<World>(4, "Unpushed.0,Override.0");
}

#[test]
fn a_retry_of_an_old_failure_does_not_make_the_commit_pending() {
    generator::replay::<World>(6, "Broken.0,Major.0,Setting.0,Retry.0");
}

#[test]
fn a_stop_and_a_removal_by_a_person_wait_for_renew_start() {
    generator::replay::<World>(4, "Stop.0,Window.0,Down.0");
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
