//! The control socket: HTTP/1.1 with JSON on a Unix socket. A request becomes a [`ControlCommand`],
//! and the daemon's handler returns a [`Reply`]. This module knows nothing about runs.

mod client;
#[cfg(test)]
pub(crate) mod fuzz;
mod http;
mod protocol;
mod server;
mod socket;
mod wire;

use std::path::Path;

use crate::problem::Problem;
use crate::sys::stoppable_wait::StoppableWait;

pub use client::live;
pub use protocol::{Caller, ControlCommand, ControlHandler, Refused, Reply};

/// Listens at `path` and answers until `ending`; `listening` is called once it listens.
///
/// # Errors
/// Fails if another process listens there, or if the socket cannot be set up.
pub fn serve(
    path: &Path,
    handler: &std::sync::Arc<ControlHandler>,
    ending: &StoppableWait,
    listening: &dyn Fn(),
) -> Result<(), Problem> {
    let socket = socket::Socket::listen(path)?;
    listening();
    server::accept(&socket, handler, ending)
}
