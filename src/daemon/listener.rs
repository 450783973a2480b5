//! The HTTP listener on `listen.address`: webhook, metrics and status page. Its callers are
//! strangers, so a refused request is counted and leaves no other trace.

use std::net::IpAddr;
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;

use super::queries::Queries;
use super::requests::Message;
use super::supervisor::Supervisor;
use crate::control::connection::Connection;
use crate::control::http::{self, RequestError, RequestHead, ServerResponse};
use crate::control::server::{self, Limits};
use crate::control::webhook::{self, DeliveryId, HookProof, HookRefusal, RecentHooks};
use crate::control::wire;
use crate::status::metrics::{self, HookResult};
use crate::status::page;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::stoppable_wait::StoppableWait;
use renew_core::config::{Config, Listen};

const LIMITS: Limits = Limits {
    name: "listener",
    at_once: 64,
    timeout: Duration::from_secs(5),
    patience: Duration::from_millis(250),
    patience_in_flood: Duration::from_millis(25),
};

const ROUTES: &str = "POST /hook/NAME needs listen.secret_file, GET /metrics needs listen.metrics, \
                      GET / and GET /summary need listen.page";

/// The state of the listener, which outlives a change of its settings.
pub struct Listener {
    queries: Arc<Queries>,
    inbox: SyncSender<Message>,
    recent: Mutex<RecentHooks>,
}

/// A refused request: its counter, its status code and the explanation for the caller.
struct Rejection(HookResult, u16, Problem);

impl Listener {
    /// Creates a listener that does not listen yet.
    pub fn new(queries: &Arc<Queries>, inbox: &SyncSender<Message>) -> Arc<Listener> {
        let (queries, inbox) = (Arc::clone(queries), inbox.clone());
        Arc::new(Listener { queries, inbox, recent: Mutex::default() })
    }

    /// Starts, restarts or stops the listener as `config` says.
    pub fn follow(self: &Arc<Self>, supervisor: &mut Supervisor, config: &Config) {
        let setting = config.listen.as_ref().map(|listen| format!("{listen:?}"));
        supervisor.ensure(LIMITS.name, setting, || {
            let (listener, listen) = (Arc::clone(self), config.listen.clone());
            Box::new(move |ending: &StoppableWait, ready: &dyn Fn()| match &listen {
                Some(listen) => Arc::clone(&listener).serve(listen.clone(), ending, ready),
                None => Ok(()),
            })
        });
    }

    fn serve(
        self: Arc<Self>,
        listen: Listen,
        ending: &StoppableWait,
        ready: &dyn Fn(),
    ) -> Result<(), Problem> {
        listen.secret()?;
        let address = listen.address;
        let listening = |address| {
            log::info!("listening on http://{address}");
            ready();
        };
        let answer = Arc::new(move |caller: &mut Connection| self.answer(caller, &listen));
        let served = server::listen(address, &LIMITS, ending, listening, answer);
        served.map_err(|cause| {
            let resolution = "name another listen.address; `ss -tlnp` shows the ports in use";
            Problem::setup(
                Cause::Listen,
                format!("cannot listen on {address}: {cause}"),
                resolution,
            )
        })
    }

    fn answer(&self, connection: &mut Connection, listen: &Listen) {
        let head = http::read_head(connection);
        let wants_body = !head.as_ref().is_ok_and(|head| head.method == "HEAD");
        let routed = match head {
            Ok(head) => self.route(&head, connection, listen),
            Err(RequestError::Gone) => return,
            Err(error) => Err(error.into()),
        };
        let response = routed.unwrap_or_else(|Rejection(result, status, problem)| {
            self.queries.counters().count_hook(result);
            wire::refusal(status, &problem, self.queries.clock.now())
        });
        let response =
            response.with("Cache-Control", "no-store").with("X-Content-Type-Options", "nosniff");
        connection.allow(LIMITS.timeout);
        // The caller may have hung up.
        let _ = if wants_body { response.send(connection) } else { response.send_head(connection) };
    }

    fn route(
        &self,
        head: &RequestHead,
        connection: &mut Connection,
        listen: &Listen,
    ) -> Result<ServerResponse, Rejection> {
        let path = head.path.strip_suffix('/').unwrap_or(&head.path);
        let parts: Vec<&str> = path.split('/').collect();
        match (head.method.as_str(), parts.as_slice()) {
            ("POST", ["", "hook"] | ["", "hook", _]) if listen.secret_file.is_some() => {
                let id = self.authenticate(head, connection, listen)?;
                self.request_runs(path, parts.get(2).copied(), id)
            }
            ("GET" | "HEAD", ["", "metrics"]) if listen.metrics => {
                check_host(head, listen)?;
                Ok(ServerResponse::new(200, metrics::CONTENT_TYPE, self.queries.metrics()))
            }
            ("GET" | "HEAD", ["", "summary"]) if listen.page => {
                check_host(head, listen)?;
                Ok(ServerResponse::new(200, "application/json", self.queries.summary()))
            }
            ("GET" | "HEAD", [""]) if listen.page => {
                check_host(head, listen)?;
                let response = ServerResponse::new(200, page::CONTENT_TYPE, self.queries.page());
                Ok(response.with(
                    "Content-Security-Policy",
                    &page::security_policy(page::Readers::Anybody),
                ))
            }
            _ => {
                let problem = Problem::setup(Cause::NotFound, "there is no such route", ROUTES);
                Err(Rejection(HookResult::NotFound, 404, problem))
            }
        }
    }

    fn authenticate(
        &self,
        head: &RequestHead,
        connection: &mut Connection,
        listen: &Listen,
    ) -> Result<DeliveryId, Rejection> {
        let mut body = head.body(connection, webhook::BODY_BYTES_MAX)?;
        // The file is read each time, so that a new secret needs no reload.
        let Ok(Some(secret)) = listen.secret() else {
            return Err(unavailable(Cause::WebhookSecret, "the secret of the webhook is unusable"));
        };
        let mut proof = HookProof::find(head, &secret).ok_or(HookRefusal::Forged)?;
        proof.read_body(&mut body).map_err(RequestError::from)?;
        Ok(proof.verify(self.queries.clock.now())?)
    }

    /// Asks the main thread for a run of one service, or else of all.
    fn request_runs(
        &self,
        path: &str,
        service: Option<&str>,
        id: DeliveryId,
    ) -> Result<ServerResponse, Rejection> {
        let view = self.queries.shared.read();
        let services: Vec<String> = match service.map(|name| view.config.service_here(name)) {
            Some(Ok(service)) => vec![service.name.to_string()],
            Some(Err(problem)) => return Err(Rejection(HookResult::NotFound, 404, problem)),
            None => view.config.here().map(|service| service.name.to_string()).collect(),
        };
        if view.live.stopping {
            return Err(unavailable(Cause::Stopping, "renew is stopping"));
        }
        let response = ServerResponse::json(202, &json!({ "services": services }));
        let (mut recent, now) = (locked(&self.recent), self.queries.clock.monotonic());
        recent.check(path, id, now)?;
        if self.inbox.try_send(Message::Webhook(services)).is_err() {
            return Err(unavailable(Cause::Busy, "the main thread is busy"));
        }
        recent.remember(path, id, now);
        self.queries.counters().count_hook(HookResult::Accepted);
        Ok(response)
    }
}

/// Refuses to show a loopback listener under a foreign name: a web site could otherwise read it
/// through the operator's browser by DNS rebinding.
fn check_host(head: &RequestHead, listen: &Listen) -> Result<(), Rejection> {
    if !listen.address.ip().is_loopback() || head.headers("host").into_iter().all(is_literal) {
        return Ok(());
    }
    let message = "on a loopback address the Host has to be `localhost` or an IP address";
    let problem = Problem::setup(Cause::BadRequest, message, "let a proxy send `Host: localhost`");
    Err(Rejection(HookResult::Invalid, 403, problem))
}

/// Returns true if no name server decides where this value of `Host` leads.
fn is_literal(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    name.eq_ignore_ascii_case("localhost")
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

fn unavailable(cause: Cause, message: &str) -> Rejection {
    let resolution = "see `renew status` on the host, then deliver it again";
    Rejection(HookResult::Unavailable, 503, Problem::setup(cause, message, resolution))
}

impl From<RequestError> for Rejection {
    fn from(error: RequestError) -> Rejection {
        let (status, why) = match error {
            RequestError::Bad(status, why) => (status, why),
            RequestError::Gone => (400, "the request is cut off"),
        };
        let result = match status {
            408 => HookResult::Slow,
            413 | 431 => HookResult::Oversized,
            _ => HookResult::Invalid,
        };
        let resolution = "send HTTP/1.1 with a body of at most 4 MiB, within 5 s";
        Rejection(result, status, Problem::setup(Cause::BadRequest, why, resolution))
    }
}

impl From<HookRefusal> for Rejection {
    fn from(refusal: HookRefusal) -> Rejection {
        let (result, status, cause, message, resolution) = match refusal {
            HookRefusal::Forged => (
                HookResult::Forged,
                401,
                Cause::WebhookSignature,
                "the signature is missing or wrong",
                "give the webhook the secret of listen.secret_file and the type application/json",
            ),
            HookRefusal::Replayed => (
                HookResult::Replayed,
                409,
                Cause::WebhookReplayed,
                "this was delivered before, or its timestamp is off by more than 5 minutes",
                "the next push or scheduled run checks again",
            ),
            HookRefusal::Limited => (
                HookResult::Limited,
                429,
                Cause::Busy,
                "too many deliveries within a minute",
                "send push events only; the next scheduled run checks again",
            ),
        };
        Rejection(result, status, Problem::setup(cause, message, resolution))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_addresses_and_localhost_are_literal() {
        for host in ["localhost", "LocalHost:9000", "127.0.0.1:9000", "[::1]", "[::1]:9000"] {
            assert!(super::is_literal(host), "{host}");
        }
        for host in ["", "example.org:9000", "localhost.example.org", "127.0.0.1.example.org"] {
            assert!(!super::is_literal(host), "{host}");
        }
    }
}
