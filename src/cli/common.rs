//! What the commands share before they print: arguments, the configuration, clients and signals.

pub(super) mod args;
pub(super) mod audit;
pub(super) mod clients;
pub(super) mod command;
pub(super) mod load;
pub(super) mod next_command;
pub(super) mod notices;
pub(super) mod pushed_sync;
pub(super) mod signals;
pub(super) mod splay;
pub(super) mod starter;
pub(super) mod state_use;
pub(super) mod verb;
