//! Accepts connections, and sorts their callers into operators and strangers. A stranger reaches
//! nothing but enrolment.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use super::answer::{HostStream, OpenRequest, Routed, refuse, unreadable};
use super::keys::{HostKeys, HostMembership};
use super::runs::PushHost;
use super::{enrol, routes};
use crate::control::connection::Connection;
use crate::control::http;
use crate::control::server::{self, Limits};
use crate::problem::{Cause, Problem};
use crate::push::pki::tls::{self, Operator, ServerKeys};
use crate::sys::clock::Clock;
use crate::sys::stoppable_wait::StoppableWait;

/// Handshake and head have to arrive within `timeout`. rustls holds at most 64 KiB of a handshake.
const LIMITS: Limits = Limits {
    name: "push",
    at_once: 32,
    timeout: Duration::from_secs(10),
    patience: Duration::from_secs(2),
    patience_in_flood: Duration::from_secs(2),
};

/// Time for an operator's request, which may carry a large pack over a slow line.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1800);

/// The longest silence within a request, and the time to receive an answer.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Listens at `address` until `ending`; `listening` is called once it does.
///
/// # Errors
/// Fails if the address cannot be used.
pub fn serve(
    host: &Arc<PushHost>,
    address: SocketAddr,
    ending: &StoppableWait,
    listening: &dyn Fn(),
) -> Result<(), Problem> {
    let fail = |cause: io::Error| {
        let message = format!("cannot listen for pushes on {address}: {cause}");
        Problem::setup(Cause::PushListener, message, "free that port, or correct push.listen")
    };
    let listener = server::bind(address).map_err(fail)?;
    log::info!("listening for pushes on {}", listener.local_addr().map_err(fail)?);
    listening();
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
    let trust = membership.map(|membership| membership.trust);
    let mut tls = tls::server(presented, trust.clone(), now).map_err(io::Error::other)?;
    tls.complete_io(connection)?;
    let operator = trust.and_then(|trust| Operator::of(&tls, &trust, now));
    if operator.is_some() {
        connection.keep();
    }
    let mut stream = HostStream::new(tls, connection);
    let (Ok(response) | Err(response)) = respond(host, &keys, operator.as_ref(), &mut stream);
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
    operator: Option<&Operator>,
    stream: &mut HostStream<'_>,
) -> Routed {
    let head = http::read_head(stream).map_err(unreadable)?;
    let mut request = OpenRequest { head: &head, stream };
    if head.method == "POST" && head.path == "/v1/enrol" {
        return enrol::enrol(host, keys, &mut request);
    }
    let Some(operator) = operator else {
        return Err(refuse(Problem::setup(
            Cause::CertificateRequired,
            "this needs the certificate of an operator",
            "use `renew push`, or give your client operator.crt and operator.key",
        )));
    };
    request.stream.sock.allow(REQUEST_TIMEOUT);
    request.stream.sock.limit_silence(STALL_TIMEOUT);
    routes::route(host, operator, &mut request)
}
