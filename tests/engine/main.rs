//! The engine tests that every change must pass, with the real binary against a real engine,
//! registry, compose and git. `make test` runs those of `main_features.txt`, and `make test-rest` the
//! others. Each test has its own sandbox, and checks the plan against the sync wherever something
//! changes. Failures and rare cases are in `thorough.rs`.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "tests use processes and clocks directly, and fail by panicking"
)]

#[allow(dead_code, unused_imports, reason = "each test executable uses only a part of it")]
#[path = "../support/mod.rs"]
mod support;

mod api;
mod builds {
    pub mod main_cases;
    #[allow(dead_code, reason = "as above")]
    pub mod shop;
}
mod change {
    mod approval;
    #[allow(dead_code, reason = "as above")]
    pub mod asking;
    pub mod files;
    pub mod folders;
    mod in_force;
    pub mod oneshot;
    pub mod order;
    mod waiting;
    mod way_on;
    pub mod window_setting;
}
#[allow(dead_code, unused_imports, reason = "as above")]
mod chaos;
mod contained {
    pub mod exposure;
    pub mod rules;
}
mod container {
    mod main_path;
    #[allow(dead_code, reason = "as above")]
    mod nas;
    #[allow(dead_code, reason = "as above")]
    mod own_stack;
    mod postgresql;
}
mod crossings;
mod daemon {
    pub mod control_socket;
    pub mod webhook;
    pub mod webhook_round;
}
mod data {
    pub mod all;
    pub mod blocked;
    pub mod clients;
    pub mod copy;
    pub mod databases;
    pub mod histories;
    pub mod later;
    pub mod live;
    pub mod lying;
    pub mod neighbours;
    pub mod regret;
    pub mod shop;
    pub mod store;
    pub mod truthful;
    pub mod writers;
}
mod data_guards {
    mod by_commit;
    pub mod moved_volume;
    mod needless_questions;
    mod network_back;
    mod orphans;
    mod sqlite_stack;
    mod stopped_orphans;
    mod unmounted;
}
mod faults {
    pub mod concurrency;
    pub mod engine_restart;
    pub mod killed;
}
#[allow(dead_code, reason = "as above")]
mod fixtures;
mod fleet {
    pub mod health_gate;
    pub mod lease_rollout;
}
mod folders {
    mod files;
    pub mod main_cases;
    #[allow(dead_code, reason = "as above")]
    pub mod repository;
    mod settings;
    mod waiting;
}
mod git {
    pub mod cached_models;
    mod ceded_files;
    #[allow(dead_code, reason = "as above")]
    mod ceding;
    pub mod commit_cost;
    pub mod repository;
    pub mod signatures;
    #[allow(dead_code, reason = "as above")]
    mod written;
    mod written_files;
}
mod green {
    mod after_ci;
    mod commits;
}
mod handover {
    mod main_cases;
    mod one_writer;
    mod ports;
    mod writers;
}
mod harness;
mod heal {
    pub mod containers;
    mod left_stopped;
}
mod hooks {
    pub mod changes;
    pub mod running;
    #[allow(dead_code, reason = "as above")]
    pub mod stack;
}
mod images {
    pub mod aging_host;
    pub mod min_age;
    pub mod mounted;
    mod outdated;
    pub mod updates;
    pub mod way_back;
}
mod install {
    pub mod hardened_unit;
}
mod networks {
    mod edge;
    mod main_cases;
    mod vpn;
}
mod no_harm {
    #[allow(dead_code, reason = "as above")]
    pub mod comparison;
    pub mod main_cases;
}
mod operator {
    mod commands;
    #[allow(dead_code, reason = "as above")]
    mod findings;
    mod healthy_host;
    mod pause;
}
mod parity {
    pub mod all_keys;
    pub mod checkout;
    pub mod newer_compose;
    pub mod read_back;
    pub mod two_composes;
}
mod preflight {
    mod holders;
    mod main_cases;
    mod obstacle;
    mod writers;
}
mod push {
    pub mod main_path;
}
mod reporting {
    mod answers;
    mod colours;
    mod histories;
    mod host_status;
    pub mod many_stacks;
    mod outages;
    mod second_failure;
    #[allow(dead_code, reason = "as above")]
    mod shop_and_blog;
    mod sick_host;
    pub mod status_after_failure;
}
mod rollback {
    mod additions;
    mod as_it_was;
    mod during_change;
    mod moved_folder;
    pub mod restore;
}
mod secrets {
    pub mod advice;
    #[allow(dead_code, reason = "as above")]
    pub mod canary;
    pub mod decrypt;
    pub mod env_file;
    pub mod files;
    mod managers;
    pub mod redaction;
    pub mod sealed;
}
mod self_update {
    mod main_path;
    #[allow(dead_code, reason = "as above")]
    mod site;
}
mod start_first {
    pub mod behind_nginx;
    pub mod main_cases;
    #[allow(dead_code, reason = "as above")]
    pub mod traffic;
    #[allow(dead_code, reason = "as above")]
    pub mod web;
}
mod state_place {
    mod host;
    mod main_cases;
}
mod takeover {
    mod first_rollback;
    pub mod first_run;
    pub mod old_tool;
    mod other_clone;
}
mod sites {
    mod histories;
    #[allow(dead_code, reason = "as above")]
    pub mod host;
    #[allow(dead_code, reason = "as above")]
    pub mod rounds;
    mod traefik;
}
mod small_host {
    mod link;
    mod load;
    mod memory;
    mod power;
}
mod team {
    pub mod guide;
    mod validate;
}
mod verify {
    mod main_shapes;
    pub mod ports;
    #[allow(dead_code, reason = "as above")]
    mod real_programs;
    mod shared_network;
    mod worker;
}

#[allow(unused_imports, reason = "as above")]
use fixtures::{SLOW, THREE, slow_running, three_pushed, three_running};
