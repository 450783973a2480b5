//! Other processes: finding and signalling them, and the parts with which `exec` runs a child.

pub mod child_record;
pub mod identity;
pub mod pipes;
pub mod processes;
pub mod shell_text;
pub mod signal;
