//! Brings services in step with git: passes, runs, and the orders of an operator. It imports
//! `renew_stacks` and the crates below that, and knows nothing of the daemon or the command line.
//!
//! The modules from the top down. Each imports only from later lines, which
//! `tests/repo/tidy/imports.rs` checks:
//!
//! - `operator`: the commands accept, follow, retry, rollback and start.
//! - `engine_events`: reports containers that may need healing.
//! - `pass`: fetches once, then gives each service a run.
//! - `run`, `watch`: one run of one service, step by step; the outages that fail no run.
//! - `helper`: the container that replaces renew's own.
//! - `moved_data`: data whose place has changed, and where a rollback finds it.
//! - `handover`, `takeover`: ports and names that change service; containers that others created.
//! - `snapshots`: copies users' data before a change, and restores it.
//! - `jobs`: starts and judges the compose services that run on a schedule.
//! - `scripts`: runs `pre_script` and `clean_script`.
//! - `apply`: carries out a plan; the only module that changes containers.
//! - `preflight`: the checks before anything stops.
//! - `images`, `record`: pulling, keeping and pruning images; the record and history of a run.
//! - `verify`, `sites`: watches changed containers; asks sites at the proxy.
//! - `observe`: turns containers, images and registries into facts.
//! - `context`: everything that the runs of one pass share.
//! - `report`: the result of a pass.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

mod apply;
mod context;
mod engine_events;
mod handover;
mod helper;
mod images;
pub mod jobs;
mod moved_data;
mod observe;
mod operator;
mod pass;
mod preflight;
mod record;
mod report;
mod run;
mod scripts;
pub mod sites;
pub mod snapshots;
mod takeover;
mod verify;
mod watch;

pub use engine_events::{FaultListener, listen_to_engine};
pub use helper::task::HelperTask;
pub use helper::{HELPER_FLAG, may_roll_back};
pub use images::disk_space::bytes;
pub use observe::health::find_incidents;
pub use observe::health::poll_health;
pub use observe::images::origin::{is_made_here, is_only_here};
pub use operator::accept::{Accepted, accept};
pub use operator::approve::approve;
pub use operator::by_hand::ByHand;
pub use operator::inspect::{Inspection, ServiceFacts, StackFacts, inspect};
pub use operator::leave::{Handback, leave};
pub use operator::move_state::move_state;
pub use operator::outdated::{TagQuery, check_tags, find_outdated};
pub use operator::output::last_output;
pub use operator::page_rollback::{PageRollback, check_page_rollback};
pub use operator::push::PushIntake;
pub use operator::snapshots::{discard, find_release_for_data, restore, rollback_with_data};
pub use operator::{announce_rollback, start};
pub use operator::{find_release, follow, lock_service, retry, rollback};
pub use pass::blocking::sync;
pub use pass::round::{CurrentRound, Round};
pub use pass::syncing::Pass;
pub use pass::with_incoming_folders;
pub use pass::{PassRequest, Restart, Synced, plan};
pub use preflight::create_by_hand;
pub use report::{Commits, Outcome, PROGRESS_LOG, Report, STEP_LOG, ServiceReport};
pub use run::pause::describe as pause_in_words;
pub use snapshots::cover::Cover;
pub use snapshots::places::unmounted_entries;
pub use verify::coverage::Gap;
pub use watch::{watch_checks, watch_sites};
