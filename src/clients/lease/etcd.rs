//! A counting semaphore in one etcd key per group, over the JSON gateway of API version 3.
//!
//! Each change is a linearizable read followed by a write on condition that the key still has the
//! revision that was read. A write that timed out can arrive later, from a member that was
//! suspended. So a take or release writes even an unchanged value, and the key is never deleted:
//! the new revision makes every such write fail.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::refusal::{Blocker, SlotError, SlotHolder, quote};
use renew_base::problem::foreign;
use renew_base::sys::env;
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::{Client, Http, Method, Request};
use renew_base::sys::time::clock::Clock;
use renew_core::config::HttpUrl;
use renew_core::state::leases::SlotEntry;

/// The key of a group is this prefix and its name.
const KEY_PREFIX: &str = "renew/lease/";
/// The format of the value.
const FORMAT: u32 = 1;
/// Number of races for the key that one operation may lose. Another host won each of them.
const RACES_MAX: usize = 32;
/// Number of tries after each member has failed once. Two reach a live member if one is lost.
const EXTRA_TRIES: usize = 2;
/// The pause before those tries: the default election timeout of etcd.
const ELECTION: Duration = Duration::from_secs(1);

/// An etcd cluster, asked for one holder in one group.
pub(super) struct Etcd<'a> {
    pub http: Client,
    pub members: Vec<HttpUrl>,
    pub timeout: Duration,
    pub entry: &'a SlotEntry,
    pub clock: &'a dyn Clock,
    pub cancel: &'a Cancel,
}

/// The value of a key.
#[derive(Serialize, Deserialize)]
struct Semaphore {
    format: u32,
    holders: Vec<SlotHolder>,
}

impl Etcd<'_> {
    /// Adds this holder, unless it is there already or `slots` others are.
    pub fn take(&self, slots: usize) -> Result<(), SlotError> {
        let id = &self.entry.id;
        self.update(|holders| {
            if !holders.iter().any(|holder| holder.id == *id) {
                self.check_room(holders, slots)?;
                let (host, since) = (env::hostname(), self.clock.now());
                holders.push(SlotHolder { id: id.clone(), host, since, kept: None });
            }
            Ok(())
        })
    }

    /// Removes this holder. Returns true if it was there.
    pub fn release(&self) -> Result<bool, SlotError> {
        let mut was_held = false;
        self.update(|holders| {
            let before = holders.len();
            holders.retain(|holder| holder.id != self.entry.id);
            was_held |= holders.len() < before;
            Ok(())
        })?;
        Ok(was_held)
    }

    /// Stores why this holder keeps its slot.
    pub fn annotate(&self, why: &str) -> Result<(), SlotError> {
        self.update(|holders| {
            for holder in holders.iter_mut().filter(|holder| holder.id == self.entry.id) {
                holder.kept = Some(why.to_owned());
            }
            Ok(())
        })
    }

    /// Checks that the key can be read and has a free slot.
    pub fn probe(&self, slots: usize) -> Result<(), SlotError> {
        self.check_room(&self.holders()?, slots)
    }

    /// Reads the holders.
    pub fn holders(&self) -> Result<Vec<SlotHolder>, SlotError> {
        let mut holders = Vec::new();
        self.on_any_member(|member| self.read(member).map(|(_, read)| holders = read))?;
        Ok(holders)
    }

    /// Fails if these holders have all `slots`.
    pub fn check_room(&self, holders: &[SlotHolder], slots: usize) -> Result<(), SlotError> {
        if holders.len() >= slots {
            return Err(SlotError::Full(Blocker::among(holders, self.clock.now())));
        }
        Ok(())
    }

    /// Changes the holders atomically. `change` must be idempotent: after a lost answer it meets
    /// its own result.
    fn update(
        &self,
        mut change: impl FnMut(&mut Vec<SlotHolder>) -> Result<(), SlotError>,
    ) -> Result<(), SlotError> {
        let mut has_written = false;
        let result = self.on_any_member(|member| {
            for _ in 0..RACES_MAX {
                let (revision, mut holders) = self.read(member)?;
                change(&mut holders)?;
                has_written = true;
                if self.swap(member, revision, holders)? {
                    return Ok(());
                }
            }
            Err(SlotError::Unreachable("other hosts keep changing the key".to_owned()))
        });
        match result {
            Err(SlotError::Rejected(why) | SlotError::Unreachable(why)) if has_written => {
                Err(SlotError::Uncertain(why))
            }
            result => result,
        }
    }

    /// Tries the members in order until one gives an answer. The error names each member's fault.
    fn on_any_member(
        &self,
        mut ask: impl FnMut(&HttpUrl) -> Result<(), SlotError>,
    ) -> Result<(), SlotError> {
        let count = self.members.len();
        let (mut faults, mut all_reject, mut may_be_electing) = (Vec::new(), true, false);
        for (index, member) in self.members.iter().cycle().take(count + EXTRA_TRIES).enumerate() {
            if index == count {
                if count == 1 || !may_be_electing {
                    break;
                }
                self.clock.sleep(ELECTION);
            }
            let error = match ask(member) {
                answer @ (Ok(()) | Err(SlotError::Full(_))) => return answer,
                Err(error) => error,
            };
            all_reject &= matches!(error, SlotError::Rejected(_));
            may_be_electing |= matches!(error, SlotError::Uncertain(_));
            if index < count {
                faults.push(format!("{}: {error}", member.as_str()));
            }
            if self.cancel.is_set() {
                break;
            }
        }
        let why = faults.join("; ");
        Err(if all_reject { SlotError::Rejected(why) } else { SlotError::Unreachable(why) })
    }

    /// Reads the revision and the holders. A member without a majority does not answer this.
    fn read(&self, member: &HttpUrl) -> Result<(u64, Vec<SlotHolder>), SlotError> {
        let request = json!({ "key": STANDARD.encode(self.key()), "serializable": false });
        decode(&self.post(member, "range", &request)?).ok_or_else(|| {
            SlotError::Rejected(format!("the key {} has a value of an unknown format", self.key()))
        })
    }

    /// Writes the holders. Returns false if the key no longer has `revision`.
    fn swap(
        &self,
        member: &HttpUrl,
        revision: u64,
        holders: Vec<SlotHolder>,
    ) -> Result<bool, SlotError> {
        let key = STANDARD.encode(self.key());
        let value = STANDARD.encode(json!(Semaphore { format: FORMAT, holders }).to_string());
        let revision = revision.to_string();
        let request = json!({
            "compare": [{ "key": key, "target": "MOD", "result": "EQUAL", "mod_revision": revision }],
            "success": [{ "request_put": { "key": key, "value": value } }],
        });
        Ok(self.post(member, "txn", &request)?["succeeded"] == true)
    }

    fn post(&self, member: &HttpUrl, call: &str, body: &Value) -> Result<Value, SlotError> {
        let url = format!("{}/v3/kv/{call}", member.as_str());
        let request = Request::new(Method::Post, url, self.timeout)
            // A member without a leader then fails at once (etcd `clientv3.WithRequireLeader`).
            .header("Grpc-Metadata-hasleader", "true")
            .body("application/json", body.to_string());
        let answer = self.http.send(&request)?;
        if answer.head.status != 200 {
            let advice = foreign::etcd::advice(answer.head.status, &quote(&answer));
            return Err(advice.map_or_else(
                || SlotError::from_answer(&answer),
                |advice| SlotError::Rejected(format!("{}; {advice}", quote(&answer))),
            ));
        }
        let json: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        if !json["header"]["revision"].is_string() {
            return Err(SlotError::Rejected("the answer is not from etcd".to_owned()));
        }
        Ok(json)
    }

    fn key(&self) -> String {
        format!("{KEY_PREFIX}{}", self.entry.group)
    }
}

/// Reads revision and holders from the answer to a range request. A missing key has revision 0.
pub fn decode(answer: &Value) -> Option<(u64, Vec<SlotHolder>)> {
    let Some(pair) = answer["kvs"].get(0) else { return Some((0, Vec::new())) };
    let revision = pair["mod_revision"].as_str()?.parse().ok()?;
    let value = STANDARD.decode(pair["value"].as_str()?).ok()?;
    let Semaphore { format, holders } = serde_json::from_slice(&value).ok()?;
    (format == FORMAT).then_some((revision, holders))
}
