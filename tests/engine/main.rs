//! The engine tests: the real binary against a real engine, registry, compose and git. Each test has
//! its own sandbox, and checks the plan against the sync wherever something changes.
//!
//! They import nothing of the product, so an edit of it compiles none of them again. `tiers.txt`
//! says which make target runs which of them.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "tests use processes and clocks directly, and fail by panicking"
)]

#[path = "../support/lost.rs"]
mod lost;
#[path = "../support/mod.rs"]
mod support;

mod builds {
    pub mod failures;
    pub mod keys;
    pub mod killed;
    pub mod main_cases;
    pub mod meanwhile;
    pub mod origin;
    pub mod shop;
    pub mod sources;
}
mod change {
    mod approval;
    mod approval_by_commit;
    mod approval_cases;
    mod approval_of_clients;
    pub mod asking;
    pub mod commits;
    pub mod compose_services;
    pub mod definitions;
    pub mod dependents;
    pub mod files;
    pub mod folders;
    mod in_force;
    pub mod incomplete;
    pub mod oneshot;
    pub mod order;
    pub mod policies;
    pub mod replicas;
    pub mod scale;
    pub mod scripts;
    pub mod service_lifecycle;
    mod shared_tag;
    pub mod stacks;
    mod waiting;
    mod way_on;
    pub mod window_setting;
    pub mod windows;
}
mod chaos;
mod contained {
    pub mod exposure;
    pub mod folders;
    pub mod links;
    pub mod outside_files;
    pub mod rules;
}
mod container {
    mod answers;
    mod command;
    mod consent;
    mod features;
    mod first_init;
    mod in_force;
    mod lifecycle;
    mod main_path;
    pub mod nas;
    mod own_kills;
    mod own_stack;
    mod own_update;
    mod paths;
    mod postgresql;
    mod verdict;
}
mod crossings;
mod daemon {
    pub mod control_socket;
    mod counts;
    mod growth;
    pub mod lifecycle;
    pub mod memory;
    pub mod overdue;
    pub mod parked_runs;
    pub mod rounds;
    pub mod routes;
    pub mod splay;
    pub mod webhook;
    pub mod webhook_round;
}
mod data {
    pub mod all;
    pub mod blocked;
    mod callers;
    pub mod clients;
    pub mod copy;
    pub mod databases;
    pub mod histories;
    mod instants;
    pub mod later;
    pub mod live;
    mod live_cases;
    pub mod lying;
    pub mod neighbours;
    mod offers;
    mod outside;
    mod parent_mounts;
    pub mod regret;
    pub mod served;
    pub mod shop;
    pub mod store;
    pub mod truthful;
    mod whole;
    pub mod writers;
}
mod data_guards {
    pub mod accept;
    mod by_commit;
    mod heirs;
    mod layer_search;
    pub mod mounts;
    pub mod moved_volume;
    mod needless_questions;
    mod network_back;
    mod orphans;
    pub mod project_rename;
    pub mod sqlite_stack;
    mod stale_copies;
    mod stopped_orphans;
    mod unmounted;
    mod unmounted_cases;
    pub mod vanished_mounts;
    mod vanished_volumes;
}
mod faults {
    pub mod attempts;
    pub mod concurrency;
    pub mod engine_restart;
    pub mod host;
    pub mod killed;
    pub mod killed_in_remedy;
    mod no_starts;
    pub mod outages;
    pub mod races;
}
mod fixtures;
mod fleet {
    pub mod brake;
    pub mod health_gate;
    pub mod lease;
    pub mod lease_rollout;
}
mod folders {
    mod compose_file;
    mod files;
    pub mod finding;
    mod host_files;
    mod layouts;
    pub mod main_cases;
    pub mod removal;
    pub mod repository;
    mod settings;
    pub mod successor;
    mod waiting;
}
mod git {
    pub mod broken_tree;
    pub mod cached_models;
    mod ceded_crossings;
    mod ceded_files;
    mod ceding;
    pub mod commit_cost;
    pub mod large_repository;
    pub mod repository;
    pub mod signatures;
    mod unneeded_input;
    pub mod unreadable_files;
    mod written;
    mod written_cases;
    mod written_configs;
    mod written_files;
}
mod green {
    mod after_ci;
    mod builds;
    mod commits;
    mod endings;
    mod histories;
    mod host_files;
    mod messages;
    mod removals;
    mod takeovers;
}
mod handover {
    pub mod data;
    mod main_cases;
    mod one_writer;
    pub mod ports;
    pub mod services;
    pub mod stacks;
    mod writers;
}
mod harness;
mod heal {
    pub mod containers;
    pub mod engine_events;
    pub mod hooks;
    mod left_stopped;
    pub mod networks;
    pub mod stopped_on_purpose;
}
mod hooks {
    pub mod changes;
    pub mod killed;
    pub mod running;
    pub mod stack;
}
mod images {
    pub mod aging_host;
    pub mod engine_settings;
    pub mod made_here;
    pub mod min_age;
    pub mod min_age_cases;
    pub mod mounted;
    mod outdated;
    mod outdated_cases;
    pub mod platform;
    pub mod prune;
    pub mod pull;
    pub mod quotas;
    pub mod registries;
    pub mod updates;
    pub mod way_back;
}
mod install {
    pub mod debian_package;
    pub mod docker_contexts;
    pub mod hardened_unit;
    pub mod host_settings;
    pub mod platforms;
    pub mod release;
    pub mod systemd_boot;
    pub mod walkthroughs;
}
mod jobs {
    mod cases;
    mod guide;
    mod histories;
    mod main_cases;
    mod shop;
}
mod networks {
    mod by_hand;
    mod edge;
    mod main_cases;
    mod shared;
    mod vpn;
}
mod no_harm {
    pub mod comparison;
    pub mod further_cases;
    pub mod main_cases;
}
mod operator {
    mod commands;
    pub mod doctor;
    pub mod findings;
    mod healthy_host;
    mod pause;
}
mod parity {
    pub mod all_keys;
    pub mod checkout;
    pub mod compared_keys;
    pub mod corpus;
    pub mod inputs;
    pub mod keys;
    pub mod newer_compose;
    pub mod patterns;
    pub mod random;
    pub mod read_back;
    pub mod read_back_cases;
    pub mod two_composes;
}
mod preflight {
    pub mod blocked;
    pub mod checks;
    pub mod disk_floor;
    pub mod disk_full;
    mod holders;
    pub mod host_resources;
    mod main_cases;
    pub mod obstacle;
    pub mod pairs;
    pub mod unresolved;
    pub mod writers;
}
mod push;
mod released;
mod reporting {
    mod advice;
    mod answer_cases;
    mod answers;
    pub mod causes;
    mod colours;
    pub mod commit_status;
    pub mod errors;
    pub mod events;
    mod gitea;
    mod histories;
    pub mod history;
    mod host_status;
    mod live_page;
    pub mod many_stacks;
    pub mod monitoring;
    mod outages;
    pub mod output;
    mod phone;
    mod second_failure;
    pub mod shop_and_blog;
    mod sick_host;
    pub mod status;
    pub mod status_after_failure;
    pub mod status_page;
    mod titles;
    mod unattended;
    pub mod unchanged_runs;
}
mod rollback {
    mod additions;
    mod as_it_was;
    pub mod backoff;
    mod during_change;
    pub mod extent;
    pub mod failure_isolation;
    pub mod image_retention;
    mod moved_folder;
    pub mod quarantine;
    pub mod random;
    pub mod restore;
}
mod secrets {
    pub mod advice;
    pub mod canary;
    pub mod ciphertext;
    pub mod decrypt;
    pub mod decrypt_cases;
    pub mod env_command;
    pub mod env_file;
    pub mod files;
    mod managers;
    mod other_stacks;
    pub mod redaction;
    pub mod redaction_errors;
    mod rotation;
    pub mod sealed;
    pub mod unset_variables;
}
mod self_update {
    mod cargo;
    mod daemon;
    mod fleet;
    mod kills;
    mod launcher;
    mod main_path;
    pub mod site;
    mod sources;
    mod systemd;
}
mod sites {
    mod between_changes;
    mod by_file;
    mod cost;
    mod databases;
    mod fixes;
    mod gates;
    mod histories;
    pub mod host;
    mod locks;
    mod logins;
    mod lost;
    mod replies;
    mod restrictions;
    pub mod rounds;
    mod traefik;
    mod traefik_cases;
    mod turns;
    mod wrong_port;
}
mod small_host {
    mod link;
    mod load;
    mod memory;
    mod power;
}
mod soak;
mod start_first {
    pub mod behind_nginx;
    pub mod behind_proxies;
    pub mod failures;
    pub mod main_cases;
    pub mod obstacles;
    pub mod proof;
    pub mod traffic;
    pub mod web;
}
mod state_place {
    mod host;
    mod loss;
    mod main_cases;
    mod moves;
}
mod takeover {
    pub mod existing_stacks;
    mod first_rollback;
    mod first_rollback_cases;
    pub mod first_run;
    pub mod init;
    pub mod leave;
    pub mod old_tool;
    mod other_clone;
    mod other_name;
}
mod team {
    pub mod guide;
    mod validate;
}
mod tiers;
mod verify {
    mod autoheal;
    pub mod broken_check;
    pub mod busy;
    mod crashes;
    mod crowd;
    pub mod evidence;
    pub mod failure_attribution;
    mod further_shapes;
    pub mod local_url;
    mod main_shapes;
    pub mod ports;
    mod real_programs;
    mod shared_network;
    pub mod slow_start;
    mod worker;
}
mod web {
    mod browser;
    mod buttons;
    mod guards;
    mod histories;
    mod on_a_phone;
    mod output;
    pub mod pages;
}

use fixtures::{SLOW, THREE, slow_running, three_pushed, three_running};
