//! The client side of the FleetLock protocol (coreos/zincati, `docs/development/fleetlock`).
//! Repeats no request.

use std::time::Duration;

use serde_json::json;

use super::refusal::{Blocker, SlotError, quote};
use crate::health::HealthUrl;
use renew_base::problem::foreign::fleetlock::says_full;
use renew_base::sys::net::http::{Client, Http, Method, Request, Response};
use renew_core::state::leases::SlotEntry;

const LOCK: &str = "/v1/pre-reboot";
const UNLOCK: &str = "/v1/steady-state";

/// A FleetLock server, asked for one holder in one group.
pub(super) struct FleetLock<'a> {
    pub http: Client,
    pub base: HealthUrl,
    pub timeout: Duration,
    pub entry: &'a SlotEntry,
}

impl FleetLock<'_> {
    /// Takes a slot. Locks are recursive: the holder of a slot gets another yes.
    pub fn take(&self) -> Result<(), SlotError> {
        judge(&self.post(LOCK)?)
    }

    /// Frees the slot after making sure that it is this holder's. With its default storage,
    /// heathcliff26/fleetlock answers an unlock from anybody else by freeing a stranger's slot.
    pub fn release(&self) -> Result<bool, SlotError> {
        match self.take() {
            Ok(()) => judge(&self.post(UNLOCK)?).map(|()| true),
            Err(SlotError::Full(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Sends a GET, which a server refuses with 400 or 405. The protocol has no way to read.
    pub fn probe(&self) -> Result<(), SlotError> {
        let answer = self.http.send(&self.request(Method::Get, LOCK))?;
        match answer.head.status {
            200 | 400 | 405 | 501 => Ok(()),
            _ => Err(SlotError::from_answer(&answer)),
        }
    }

    fn post(&self, path: &str) -> Result<Response, SlotError> {
        let body = json!({ "client_params": { "id": self.entry.id, "group": self.entry.group } });
        let request = self.request(Method::Post, path).body("application/json", body.to_string());
        Ok(self.http.send(&request)?)
    }

    fn request(&self, method: Method, path: &str) -> Request {
        let url = self.base.url();
        let (base, query) = url.split_at(url.find('?').unwrap_or(url.len()));
        let url = format!("{}{path}{query}", base.trim_end_matches('/'));
        let request = Request::new(method, url, self.timeout).header("fleet-lock-protocol", "true");
        match self.base.authorization() {
            Some(credentials) => request.header("Authorization", credentials),
            None => request,
        }
    }
}

/// Judges an answer. Only 200 is a yes: a server that drains a node first answers 202.
pub fn judge(answer: &Response) -> Result<(), SlotError> {
    if answer.head.status == 200 {
        return Ok(());
    }
    let quoted = quote(answer);
    if says_full(answer.head.status, &quoted) {
        return Err(SlotError::Full(Blocker::Quoted(quoted)));
    }
    Err(SlotError::from_answer(answer))
}
