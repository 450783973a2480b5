//! Histories that once broke a promise. The movers are `db`, `queue` and `files`, in this order.

use super::repository::{Mover, Placeholder, Repository, Store};
use super::world::World;
use crate::crossings::generator;

const FOLDER: Option<Store> = Some(Store::Folder);
const VOLUME: Option<Store> = Some(Store::Volume);
const FILE: Option<Store> = Some(Store::File(Placeholder::FIRST));
const FILE_IN_FOLDER: Option<Store> = Some(Store::FileInFolder(Placeholder::FIRST));

fn mover(store: Option<Store>, restart: &'static str) -> Mover {
    Mover { store, restart, ..Mover::PLAIN }
}

fn replay(repository: Repository, steps: &str) {
    generator::replay(|| World::with(repository), steps);
}

#[test]
fn a_rollback_does_not_bring_an_old_name_back_beside_the_new_one() {
    let movers = [
        Mover { has_anonymous_volume: true, ..mover(FOLDER, "unless-stopped") },
        Mover { has_anonymous_volume: true, ..mover(None, "always") },
        Mover { has_anonymous_volume: true, is_needed: true, ..mover(None, "unless-stopped") },
    ];
    replay(Repository::of(&movers, "all"), "Rename-.db");
}

#[test]
fn a_taker_that_waits_does_not_start_in_the_rollback_of_a_neighbour() {
    let movers = [
        Mover { has_anonymous_volume: true, ..mover(VOLUME, "always") },
        mover(None, "no"),
        Mover { has_anonymous_volume: true, is_needed: true, ..mover(FOLDER, "no") },
    ];
    replay(Repository::of(&movers, "crashed"), "Pass-.files");
}

#[test]
fn a_contested_file_does_not_hold_a_stack_that_has_let_go_of_it() {
    let movers = [
        Mover { is_needed: true, ..mover(FILE, "unless-stopped") },
        Mover { has_anonymous_volume: true, is_needed: true, ..mover(FILE_IN_FOLDER, "always") },
    ];
    let repository = Repository { is_taken_over: true, ..Repository::of(&movers, "crashed") };
    replay(repository, "Reseed.queue,Pass.queue,Revert.queue");
}

#[test]
fn a_giver_is_healed_while_it_waits_for_a_taker_in_another_stack() {
    let movers = [
        Mover { has_anonymous_volume: true, is_needed: true, ..mover(FILE, "no") },
        Mover { has_anonymous_volume: true, is_needed: true, ..mover(FILE, "no") },
    ];
    replay(Repository::of(&movers, "all"), "Reseed+.db,Accept.db,Pass.db,Stop.db");
}

#[test]
fn an_old_name_is_not_healed_beside_the_new_one() {
    let movers = [
        Mover { has_anonymous_volume: true, ..mover(FOLDER, "no") },
        Mover { is_needed: true, ..mover(FOLDER, "no") },
        mover(None, "always"),
    ];
    let repository = Repository { is_taken_over: true, ..Repository::of(&movers, "all") };
    replay(repository, "Move-.files,Rename-.db,Update-.db,Loss.db");
}

#[test]
fn a_giver_that_a_revert_brings_back_waits_for_its_taker() {
    let movers = [
        Mover { has_anonymous_volume: true, ..mover(None, "always") },
        Mover { has_anonymous_volume: true, ..mover(FOLDER, "always") },
        mover(FOLDER, "no"),
    ];
    replay(Repository::of(&movers, "all"), "Pass-.queue,Loss.queue,Revert.queue");
}

#[test]
fn a_rollback_brings_back_what_was_removed_whatever_heal_says() {
    let movers = [mover(FOLDER, "always"), mover(FILE_IN_FOLDER, "always")];
    replay(Repository::of(&movers, "crashed"), "Rename+.db,Revert.db");
}
