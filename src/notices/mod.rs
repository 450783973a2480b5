//! Notices: a reader of the event stream that tells chats, pagers, forges and commands. No run ever
//! waits for a receiver.
//!
//! In reading order: `select` decides who hears of a line; `text` words it; `preset` builds the
//! bodies and addresses; `deliver` sends them; `outbox` queues them, with a thread per busy receiver.

mod deliver;
mod outbox;
mod preset;
mod select;
mod text;

pub use outbox::Outbox;
pub use select::is_wanted;

#[cfg(test)]
mod tests;
