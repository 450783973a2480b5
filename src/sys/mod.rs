//! The narrow door to everything that is not deterministic: clock, child processes, files, locks,
//! the network and the environment. Nothing here knows what a service or a stack is.

pub(crate) mod container;
pub(crate) mod disk;
pub mod env;
pub mod exec;
pub(crate) mod net;
pub mod notify;
pub(crate) mod process;
pub mod sha256;
pub(crate) mod threads;
pub(crate) mod time;
pub mod timers;

pub use disk::{beneath, files, fs, in_place, lock, open_watch, path, spool, temp, trust};
pub use net::{crypto, dns, http, interfaces, ports};
pub use process::{child_record, identity, pipes, processes, shell_text, signal};
pub use threads::{cancel, doorbell, mutex, overlap, stop, stoppable_wait};
pub use time::{clock, marks, zone};
