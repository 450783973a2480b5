//! What the commands print: reports, tables, help, progress and the log.

pub(super) mod diagnostics;
pub mod group;
pub(super) mod help;
pub(super) mod last_output;
pub(super) mod live_line;
pub(super) mod logging;
pub(super) mod output;
pub(super) mod progress;
pub(super) mod quiet;
pub(super) mod releases;
pub(super) mod render;
pub mod screen;
pub(super) mod table;
pub(super) mod untrusted_text;
