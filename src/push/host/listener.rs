//! Accepts connections, and sorts their callers into operators and strangers. A stranger reaches
//! nothing but enrolment.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use super::answer::{HostStream, OpenRequest, Routed, refuse, unreadable};
use super::keys::{HostKeys, HostMembership, identify};
use super::runs::PushHost;
use super::{enrol, routes};
use crate::control::connection::Connection;
use crate::control::http;
use crate::control::server::{self, Limits};
use crate::push::pki::tls::{self, Operator, ServerKeys};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::stoppable_wait::StoppableWait;
use renew_base::sys::time::clock::Clock;

/// Handshake and head have to arrive within `timeout`. rustls holds at most 64 KiB of a handshake.
const LIMITS: Limits = Limits {
    name: "push",
    at_once: 32,
    timeout: Duration::from_secs(10),
    patience: Duration::from_secs(2),
    patience_in_flood: Duration::from_secs(2),
};

/// The longest silence within a request, and the time for an answer or for a body that is no pack.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Listens at `address` until `ending`.
///
/// # Errors
/// Fails if the address cannot be used.
pub fn serve(
    host: &Arc<PushHost>,
    address: SocketAddr,
    ending: &StoppableWait,
    on_listening: &dyn Fn(),
) -> Result<(), Problem> {
    let fail = |cause: io::Error| {
        let message = format!("cannot listen for pushes on {address}: {cause}");
        Problem::setup(Cause::PushListener, message, "free that port, or correct push.listen")
    };
    let listener = server::bind(address).map_err(fail)?;
    log::info!("listening for pushes on {}", listener.local_addr().map_err(fail)?);
    on_listening();
    host.resume_last();
    let host = Arc::clone(host);
    let serve = Arc::new(move |connection: &mut Connection| {
        // Strangers cause these errors at will, and must not be able to fill the log.
        if let Err(cause) = serve_connection(&host, connection) {
            log::debug!("push listener: {cause}");
        }
    });
    server::accept(listener.as_fd(), &LIMITS, ending, serve).map_err(fail)
}

fn serve_connection(host: &Arc<PushHost>, connection: &mut Connection) -> io::Result<()> {
    connection.wait_for_input()?;
    // The files are read for each connection, so that every change of them counts at once. A host
    // with a damaged membership can still be enrolled anew.
    let (keys, now) = (HostKeys::at(host.state().root()), host.clock.now());
    let membership =
        keys.membership().inspect_err(|problem| log::debug!("{problem}")).ok().flatten();
    let presented = server_keys(&keys, membership.as_ref());
    let trust = membership.as_ref().map(|membership| membership.trust.clone());
    let mut tls = tls::server(presented, trust, now).map_err(io::Error::other)?;
    tls.complete_io(connection)?;
    let operator = identify(membership.as_ref(), &tls, now);
    if operator.is_ok() {
        connection.keep();
    }
    let mut stream = HostStream::new(tls, connection);
    let (Ok(response) | Err(response)) = respond(host, &keys, operator, &mut stream);
    stream.sock.allow(STALL_TIMEOUT);
    response.send(&mut stream)?;
    stream.conn.send_close_notify();
    stream.flush()
}

fn server_keys(keys: &HostKeys, membership: Option<&HostMembership>) -> ServerKeys {
    let invited = keys.invitation().ok().flatten().and_then(|invitation| invitation.open());
    ServerKeys {
        enrolled: membership.and_then(|own| own.key.certified(&own.certificate)),
        invited: invited.and_then(|(key, _)| key.certified(&key.self_signed().ok()?)),
    }
}

fn respond(
    host: &Arc<PushHost>,
    keys: &HostKeys,
    operator: Result<Operator, Problem>,
    stream: &mut HostStream<'_>,
) -> Routed {
    let head = http::read_head(stream).map_err(unreadable)?;
    let mut request = OpenRequest { head: &head, stream };
    if head.method == "POST" && head.path == "/v1/enrol" {
        return enrol::enrol(host, keys, &mut request);
    }
    let operator = operator.map_err(refuse)?;
    request.stream.sock.allow(STALL_TIMEOUT);
    request.stream.sock.limit_silence(STALL_TIMEOUT);
    routes::route(host, &operator, &mut request)
}
