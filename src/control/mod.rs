//! The control socket: HTTP/1.1 with JSON on a Unix socket. A request becomes a [`ControlCommand`],
//! and the daemon's handler returns a [`Reply`]. This module knows nothing about runs.
//!
//! The TCP listeners share its framing and limits: [`server`], [`connection`] and [`http`].

mod client;
pub mod connection;
pub mod http;
mod protocol;
pub mod server;
mod socket;
pub mod webhook;
pub mod wire;

use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt::socket_peercred;

use self::connection::Connection;
use self::http::RequestError;
use self::server::Limits;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::stoppable_wait::StoppableWait;
use renew_base::sys::time::clock::{Clock, SystemClock};

pub use client::health;
pub use client::{healthy_version, live, reload};
pub use protocol::{
    Caller, ControlCommand, ControlHandler, PauseTerms, Press, Refused, Reply, ServiceCommand,
    ServiceOrder,
};

const LIMITS: Limits = Limits {
    name: "control",
    at_once: 16,
    timeout: Duration::from_secs(5),
    patience: Duration::from_secs(1),
    patience_in_flood: Duration::from_secs(1),
};
/// The longest body of a request, and so the longest reason for a pause.
const BODY_BYTES_MAX: u64 = 4096;

/// Listens at `path` and answers until `ending`.
///
/// # Errors
/// Fails if another process listens there, or if the socket cannot be set up.
pub fn serve(
    path: &Path,
    handler: &Arc<ControlHandler>,
    ending: &StoppableWait,
    on_listening: &dyn Fn(),
) -> Result<(), Problem> {
    let socket = socket::Socket::listen(path)?;
    on_listening();
    let handler = Arc::clone(handler);
    let serve = Arc::new(move |connection: &mut Connection| {
        if let Err(cause) = answer(connection, handler.as_ref()) {
            log::debug!("control socket: {cause}");
        }
    });
    server::accept(socket.listener.as_fd(), &LIMITS, ending, serve).map_err(|cause| {
        let message = format!("the control socket takes no connections: {cause}");
        Problem::setup(Cause::ControlSocket, message, "it is tried again by itself")
    })
}

fn answer(connection: &mut Connection, handler: &ControlHandler) -> io::Result<()> {
    let caller = Caller::User(socket_peercred(&*connection)?.uid.as_raw());
    let request = http::read_head(connection).and_then(|head| {
        wire::check_origin(&head)?;
        Ok((head.whole_body(connection, BODY_BYTES_MAX)?, head))
    });
    let now = SystemClock::default().now();
    let response = match request.map(|(body, head)| wire::command(&head, &body, now)) {
        Err(RequestError::Gone) => return Ok(()),
        Err(RequestError::Bad(status, why)) => wire::bad(status, why, now),
        Ok(Ok(command)) => wire::answer(handler(command, caller), now),
        Ok(Err(refusal)) => refusal,
    };
    connection.allow(LIMITS.timeout);
    response.send(connection)
}
