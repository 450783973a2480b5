//! The narrow door to everything that is not deterministic: clock, child processes, files, locks,
//! the network and the environment. Nothing here knows what a service or a stack is.

pub mod container;
pub mod disk;
pub mod env;
pub mod exec;
pub mod net;
pub mod notify;
pub mod process;
pub mod random;
pub mod sha256;
pub mod threads;
pub mod time;
pub mod timers;
