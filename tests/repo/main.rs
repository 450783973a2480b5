//! Checks of the repository itself: the layers of the source, the docs, and the test supervisor.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "tests read files, start processes, and fail by panicking"
)]

mod docs;
mod reference;
mod supervision;
mod tidy;
