//! Histories that once broke a promise.

use super::repository::Part::{self, *};
use super::repository::Repository;
use super::world::World;
use crate::crossings::generator;

/// The parts of the first stack and of the second, those that both have, and the steps.
fn replay(own: [&[Part]; 2], shared: &[Part], steps: &str) {
    let repository = Repository::of(own.map(|parts| [parts, shared].concat()));
    generator::replay(|| Some(World::with(repository)), steps);
}

#[test]
fn a_new_dependency_starts_beside_a_waiting_tag() {
    replay([&[MovingTag, Approval, Snapshot], &[MountedFile]], &[], "Rework.0,Rework.0");
}

#[test]
fn a_shared_file_between_release_and_head_is_no_hotfix() {
    let shared = [MovingTag, SharedTag, SharedVariables, SharedBase, Approval];
    let steps = "Schedule.1,Rotation.1,Window.0,Rotation.1,ByHand.1";
    replay([&[Snapshot, MountedFile], &[]], &shared, steps);
}

#[test]
fn an_old_line_does_not_accept_the_same_move_again() {
    let steps = "Move.0@change:engine:3:after:all,Move.0,Move.0,Hold.0,Hold.0";
    replay([&[], &[Approval]], &[SharedBase, SharedData], steps);
}

#[test]
fn a_hotfix_and_an_override_do_not_pass_for_the_commit() {
    let shared = [SharedBase, SharedData, AnonymousVolume, Network];
    replay([&[], &[Approval]], &shared, "Unpushed.0,Override.0");
}

#[test]
fn a_retry_of_an_old_failure_does_not_make_the_commit_pending() {
    let steps = "Broken.0,Major.0,Setting.0,Retry.0";
    replay([&[MovingTag, MountedFile, LiveFile], &[AnonymousVolume]], &[Approval, Network], steps);
}

#[test]
fn a_stop_and_a_removal_by_a_person_wait_for_renew_start() {
    let shared = [SharedBase, SharedData, AnonymousVolume, Network];
    replay([&[], &[Approval]], &shared, "Stop.0,Window.0,Down.0");
}
