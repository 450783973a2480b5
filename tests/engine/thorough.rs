//! The engine tests of `make thorough`: failures, refusals and rare cases. They are separate from
//! `main.rs` because they take too long to run before every commit.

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

mod builds {
    pub mod failures;
    pub mod keys;
    pub mod killed;
    pub mod meanwhile;
    pub mod origin;
    #[allow(dead_code, reason = "as above")]
    pub mod shop;
    pub mod sources;
}
mod change {
    mod approval_by_commit;
    mod approval_cases;
    mod approval_of_clients;
    #[allow(dead_code, reason = "as above")]
    pub mod asking;
    pub mod commits;
    pub mod compose_services;
    pub mod definitions;
    pub mod dependents;
    pub mod incomplete;
    pub mod policies;
    pub mod replicas;
    pub mod scale;
    pub mod scripts;
    pub mod service_lifecycle;
    mod shared_tag;
    pub mod stacks;
    pub mod window_setting;
    pub mod windows;
}
#[allow(dead_code, unused_imports, reason = "as above")]
mod chaos;
mod contained {
    pub mod folders;
    pub mod links;
    pub mod outside_files;
}
mod container {
    mod answers;
    mod command;
    mod consent;
    mod features;
    mod first_init;
    mod in_force;
    mod lifecycle;
    pub mod nas;
    mod own_kills;
    mod own_stack;
    mod own_update;
    mod paths;
    mod verdict;
}
mod crossings {
    pub mod configs {
        #[allow(dead_code, reason = "as above")]
        pub mod program;
    }
}
mod daemon {
    mod counts;
    mod growth;
    pub mod lifecycle;
    pub mod memory;
    pub mod overdue;
    pub mod parked_runs;
    pub mod rounds;
    pub mod routes;
    pub mod splay;
}
mod data {
    mod callers;
    mod instants;
    mod live_cases;
    mod offers;
    mod outside;
    #[allow(dead_code, reason = "as above")]
    mod shop;
    #[allow(dead_code, reason = "as above")]
    pub mod store;
}
mod data_guards {
    pub mod accept;
    mod heirs;
    pub mod mounts;
    pub mod project_rename;
    mod sqlite_stack;
    mod unmounted_cases;
    pub mod vanished_mounts;
}
mod faults {
    pub mod attempts;
    pub mod host;
    pub mod killed_in_remedy;
    mod no_starts;
    pub mod outages;
    pub mod races;
}
#[allow(dead_code, reason = "as above")]
mod fixtures;
mod fleet {
    pub mod brake;
    pub mod lease;
}
mod folders {
    mod compose_file;
    pub mod finding;
    mod host_files;
    mod layouts;
    pub mod removal;
    #[allow(dead_code, reason = "as above")]
    pub mod repository;
    pub mod successor;
}
mod git {
    pub mod broken_tree;
    mod ceded_crossings;
    mod ceding;
    pub mod large_repository;
    pub mod unreadable_files;
    mod written;
    mod written_cases;
    mod written_configs;
}
mod green {

    mod builds;
    mod endings;
    mod histories;
    mod messages;
    mod removals;
    mod takeovers;
}
mod handover {
    pub mod data;
    pub mod ports;
    pub mod services;
    pub mod stacks;
    mod writers;
}
mod heal {
    pub mod engine_events;
    pub mod hooks;
    pub mod networks;
    pub mod stopped_on_purpose;
}
mod hooks {
    pub mod killed;
    #[allow(dead_code, reason = "as above")]
    pub mod stack;
}
mod images {
    pub mod aging_host;
    pub mod engine_settings;
    pub mod made_here;
    pub mod min_age_cases;
    mod outdated_cases;
    pub mod platform;
    pub mod prune;
    pub mod pull;
    pub mod quotas;
    pub mod registries;
}
mod install {
    pub mod debian_package;
    pub mod docker_contexts;
    pub mod host_settings;
    pub mod platforms;
    pub mod release;
    pub mod systemd_boot;
    pub mod walkthroughs;
}
mod networks {
    mod by_hand;
    mod edge;
    mod shared;
    mod vpn;
}
mod no_harm {
    #[allow(dead_code, reason = "as above")]
    pub mod comparison;
    pub mod further_cases;
}
mod operator {
    pub mod doctor;
    pub mod findings;
}
mod parity {
    pub mod compared_keys;
    pub mod corpus;
    pub mod inputs;
    pub mod keys;
    pub mod patterns;
    pub mod random;
    pub mod read_back_cases;
}
mod preflight {
    pub mod blocked;
    pub mod checks;
    pub mod disk_floor;
    pub mod disk_full;
    pub mod host_resources;
    pub mod obstacle;
    pub mod pairs;
    pub mod unresolved;
    pub mod writers;
}
mod push;
mod reporting {
    mod advice;
    mod answer_cases;
    pub mod causes;
    pub mod errors;
    pub mod events;
    mod gitea;
    pub mod history;
    mod live_page;
    pub mod monitoring;
    pub mod output;
    mod phone;
    #[allow(dead_code, reason = "the other suite uses the rest")]
    pub mod shop_and_blog;
    #[allow(dead_code, reason = "the other suite uses the rest")]
    mod sick_host;
    pub mod status;
    pub mod status_page;
    mod titles;
    mod unattended;
    pub mod unchanged_runs;
}
mod rollback {
    pub mod backoff;
    pub mod extent;
    pub mod failure_isolation;
    pub mod image_retention;
    pub mod quarantine;
    pub mod random;
}
mod secrets {
    #[allow(dead_code, reason = "as above")]
    pub mod canary;
    pub mod ciphertext;
    pub mod decrypt_cases;
    pub mod env_command;
    pub mod redaction_errors;
    pub mod sealed;
    pub mod unset_variables;
}
mod self_update {
    mod cargo;
    mod daemon;
    mod fleet;
    mod kills;
    mod launcher;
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
    pub mod host;
    mod locks;
    mod logins;
    mod lost;
    mod replies;
    #[allow(dead_code, reason = "as above")]
    pub mod rounds;
    mod traefik_cases;
    mod turns;
    mod wrong_port;
}
mod start_first {
    pub mod behind_proxies;
    pub mod failures;
    pub mod obstacles;
    pub mod proof;
    #[allow(dead_code, reason = "as above")]
    pub mod traffic;
    pub mod web;
}
mod state_place {
    mod host;
    mod moves;
}
mod takeover {
    pub mod existing_stacks;
    mod first_rollback_cases;
    pub mod init;
    pub mod leave;
    mod other_clone;
}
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
    #[allow(dead_code, reason = "as above")]
    mod real_programs;
    pub mod slow_start;
}

#[allow(unused_imports, reason = "as above")]
use fixtures::{SLOW, THREE, slow_running, three_pushed, three_running};
