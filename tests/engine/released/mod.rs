//! `make upgrades` and `make released-state`: the tests that run the binaries of released commits.

mod defaults;
mod host;
mod recording;
mod release;
mod trial;
mod upgrade;
