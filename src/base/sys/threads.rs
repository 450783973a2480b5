//! What the threads of this process need to wake, cancel and exclude each other.

pub mod cancel;
pub mod doorbell;
pub mod mutex;
pub mod overlap;
pub mod stop;
pub mod stoppable_wait;
