//! Checks of the repository itself: the layers of the source, the docs, and the scripts of the tests.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "tests read files, start processes, and fail by panicking"
)]

mod choice;
mod docs;
mod makefile;
mod reference;
mod setup;
mod supervision;
mod tally;
mod tidy;
