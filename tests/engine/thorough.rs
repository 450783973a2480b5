//! The rest of the engine tier: what goes wrong, what is refused, and what is seldom asked for. Apart
//! from the main stories because all together take longer than one likes to wait before a commit.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "a test is not the product: it drives processes and clocks, and says no by panicking"
)]

#[allow(dead_code, unused_imports, reason = "each half of the stories needs another part of it")]
#[path = "../support/mod.rs"]
mod support;

mod accept;
mod between;
mod booted;
mod brake;
#[allow(dead_code, reason = "as above")]
mod canary;
mod causes;
mod commits;
mod company;
mod config;
mod contained_links;
mod contexts;
mod daemon;
mod data;
mod denied;
mod departed;
mod dependents;
mod disk;
mod doctor;
mod drawn;
mod encrypted;
mod engine_events;
mod env_command;
mod errors;
mod events;
mod fair;
mod faults;
mod fetch;
mod first_sight;
mod foreign;
mod full;
mod guard;
mod history;
mod host;
mod init;
mod inputs;
mod kept;
mod keys;
mod lacks;
mod large;
mod lease;
mod leave;
mod lines;
mod local_url;
mod manners;
mod meanwhile;
mod membership;
mod memory;
mod monitoring;
mod networks;
mod nights;
mod no_harm_more;
mod overdue;
mod overlap;
mod package;
mod page;
mod partners;
mod patience;
mod pause;
mod platforms;
mod policies;
mod prechecks;
mod prune;
mod published;
mod pushes;
mod quarantine;
mod quiet;
mod registries;
mod release;
mod renamed;
mod replicas;
mod review;
mod rollback_extent;
mod round;
mod routes;
mod scale;
mod scripts;
mod self_update;
mod slow_start;
mod stacks;
#[allow(dead_code, reason = "as above")]
mod stage;
mod status;
mod stopped;
mod traces;
#[allow(dead_code, reason = "as above")]
mod twice;
mod unmade;
mod unresolved;
mod unsaid_more;
mod unset;
mod vanished;
mod verbs;
mod verdict;
mod walkthroughs;
mod windows;

#[allow(unused_imports, reason = "as above")]
use stage::{SLOW, THREE, slow_running, three_pushed, three_running};
