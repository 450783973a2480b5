//! Notices: a reader of the event stream that tells chats, pagers, forges and commands. No run ever
//! waits for a receiver.
//!
//! In reading order: `select` decides who hears of a line; `text` words it, `markup` disarms it, and
//! `fit` cuts it; `preset` builds the bodies and addresses; `deliver` sends them; `alerts`, `forge` and
//! `host_status` serve the receivers that keep state, and `courier` chooses among them; `outbox` queues
//! the jobs, with a thread per busy receiver; `test_notice` sends a test.

mod alerts;
mod courier;
mod deliver;
mod fit;
mod forge;
mod host_status;
mod markup;
mod outbox;
mod preset;
mod select;
mod test_notice;
mod text;

pub use courier::{is_behind, keeps_state};
pub use outbox::Outbox;
pub use select::is_wanted;
pub use test_notice::{TestResult, test_receivers};

#[cfg(test)]
mod tests;
