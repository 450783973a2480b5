//! The narrow door to everything that is not deterministic: clock, child processes, files, locks,
//! the network and the environment. Nothing here knows what a service or a stack is.

pub mod beneath;
pub mod cancel;
pub mod child_record;
pub mod clock;
pub mod crypto;
pub mod dns;
pub mod doorbell;
pub mod env;
pub mod exec;
pub mod files;
pub mod fs;
pub mod http;
pub mod identity;
pub mod in_place;
pub mod interfaces;
pub mod lock;
pub mod marks;
pub mod mutex;
pub mod notify;
pub mod open_watch;
pub mod overlap;
pub mod path;
pub mod pipes;
pub mod ports;
pub mod processes;
pub mod sha256;
pub mod shell_text;
pub mod signal;
pub mod spool;
pub mod stop;
pub mod stoppable_wait;
pub mod temp;
pub mod timers;
pub mod trust;
pub mod zone;
