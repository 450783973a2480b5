//! The host's side: the listener, its routes, and the runs that they start. Never opens a connection.

mod answer;
mod enrol;
pub mod keys;
mod listener;
mod outcome;
mod routes;
mod runs;
mod self_update;

pub use listener::serve;
pub use outcome::PushPasses;
pub use runs::PushHost;
