//! Turns a commit into the stacks that should run. It imports `renew_base`, `renew_core` and
//! `renew_clients`, changes no container, and knows nothing of a run.
//!
//! Suppose that a commit changes `apps/shop/compose.yaml`. `source` fetches it and makes it the
//! target. `resolve` copies the files of that commit into a private folder and has `docker compose
//! config` print them as one JSON document, the model. `model` answers questions about that document,
//! such as which ports it publishes. `stack` puts the models of a service together and translates them
//! into the desired state, which `reconcile` compares with the containers.
//!
//! The modules from the top down. Each imports only from later lines, which
//! `tests/repo/tidy/imports.rs` checks:
//!
//! - `stack`: the stacks of a service and their desired state.
//! - `resolve`: has compose turn the files of a commit into a model.
//! - `source`: the repository, the target commit and the working tree.
//! - `model`: reads compose's resolved model.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "tests lay out files as anybody would")
)]

pub mod model;
pub mod resolve;
pub mod source;
pub mod stack;
