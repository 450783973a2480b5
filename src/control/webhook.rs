//! Authentication of webhook deliveries, and the memory that refuses replays and floods. The body
//! is only hashed: it is never kept or interpreted.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chrono::{DateTime, Utc};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use super::http::RequestHead;

/// The longest body. The push event of a thousand commits fits.
pub const BODY_BYTES_MAX: u64 = 4 << 20;
/// The largest difference between a signed timestamp and this host's clock, as in the libraries of
/// Standard Webhooks.
const CLOCK_TOLERANCE_S: u64 = 300;
/// Number of deliveries that are remembered.
const REMEMBERED_MAX: usize = 4096;
/// The most deliveries to one path within [`RATE_PERIOD`].
const RATE_MAX: usize = 30;
const RATE_PERIOD: Duration = Duration::from_secs(60);

/// Headers with the hexadecimal HMAC of the body, and the prefix of each. Bitbucket's comes last:
/// the others send a SHA-1 in it.
const SIGNATURE_HEADERS: [(&str, &str); 4] = [
    ("x-hub-signature-256", "sha256="),
    ("x-forgejo-signature", ""),
    ("x-gitea-signature", ""),
    ("x-hub-signature", "sha256="),
];

/// The identity of a delivery, which nobody can change without the secret.
pub type DeliveryId = [u8; 32];

/// The reason why a delivery starts no run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HookRefusal {
    /// It does not prove knowledge of the secret.
    Forged,
    /// It was delivered before, or its signed time is far from the present.
    Replayed,
    /// Too many deliveries came to its path.
    Limited,
}

/// The proof in the head of a delivery, which still has to be checked against the body.
pub struct HookProof {
    mac: Hmac<Sha256>,
    /// The signatures of which one must match; `None` if the head had the secret itself.
    signatures: Option<Vec<Vec<u8>>>,
    /// The signed time, in seconds since the epoch.
    signed_at: Option<i64>,
}

impl HookProof {
    /// Finds the proof of a forge or a registry. Returns `None` if there is none that could be right.
    pub fn find(head: &RequestHead, secret: &[u8]) -> Option<HookProof> {
        let mac = Hmac::<Sha256>::new_from_slice(secret).ok()?;
        for (name, prefix) in SIGNATURE_HEADERS {
            if let Some(value) = head.header(name) {
                let signatures = Some(vec![from_hex(value.strip_prefix(prefix)?)?]);
                return Some(HookProof { mac, signatures, signed_at: None });
            }
        }
        HookProof::standard(head, secret).or_else(|| HookProof::token(head, secret, mac))
    }

    /// Reads a signature of Standard Webhooks, which GitLab sends with a signing token.
    fn standard(head: &RequestHead, secret: &[u8]) -> Option<HookProof> {
        let key = STANDARD.decode(secret.strip_prefix(b"whsec_")?).ok()?;
        let (id, time) = (head.header("webhook-id")?, head.header("webhook-timestamp")?);
        let offered = head.header("webhook-signature")?.split(' ');
        let signatures = offered.filter_map(|one| STANDARD.decode(one.strip_prefix("v1,")?).ok());
        Some(HookProof {
            mac: Hmac::<Sha256>::new_from_slice(&key).ok()?.chain_update(format!("{id}.{time}.")),
            signatures: Some(signatures.collect()),
            signed_at: Some(time.parse().ok()?),
        })
    }

    /// Checks GitLab's secret token, or a bearer token. Comparing HMACs reveals neither its content
    /// nor its length.
    fn token(head: &RequestHead, secret: &[u8], mac: Hmac<Sha256>) -> Option<HookProof> {
        let bearer = || {
            let (scheme, token) = head.header("authorization")?.split_once(' ')?;
            scheme.eq_ignore_ascii_case("bearer").then_some(token.trim_start())
        };
        let offered =
            mac.clone().chain_update(head.header("x-gitlab-token").or_else(bearer)?).finalize();
        mac.clone().chain_update(secret).verify_slice(&offered.into_bytes()).ok()?;
        let mac = mac.chain_update(head.header("x-gitlab-event-uuid").unwrap_or_default());
        Some(HookProof { mac, signatures: None, signed_at: None })
    }

    /// Hashes the body.
    ///
    /// # Errors
    /// Fails if the body cannot be read to its end.
    pub fn read_body(&mut self, body: &mut dyn Read) -> io::Result<()> {
        let mut piece = [0; 8192];
        loop {
            match body.read(&mut piece)? {
                0 => return Ok(()),
                count => self.mac.update(&piece[..count]),
            }
        }
    }

    /// Compares the signatures in constant time, and returns the identity of the delivery.
    ///
    /// # Errors
    /// Fails if no signature matches, or if the signed time is far from `now`.
    pub fn verify(self, now: DateTime<Utc>) -> Result<DeliveryId, HookRefusal> {
        if let Some(signatures) = &self.signatures
            && signatures.iter().all(|one| self.mac.clone().verify_slice(one).is_err())
        {
            return Err(HookRefusal::Forged);
        }
        if self.signed_at.is_some_and(|at| at.abs_diff(now.timestamp()) > CLOCK_TOLERANCE_S) {
            return Err(HookRefusal::Replayed);
        }
        Ok(self.mac.finalize().into_bytes().into())
    }
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let mut digits = text.chars().map(|digit| digit.to_digit(16));
    let mut bytes = Vec::new();
    while let Some(high) = digits.next() {
        bytes.push(u8::try_from(high? * 16 + digits.next()??).ok()?);
    }
    Some(bytes)
}

/// The latest accepted deliveries. Each path counts separately, because a forge sends the same body
/// to all hooks of a repository.
#[derive(Debug, Default)]
pub struct RecentHooks(VecDeque<RecentHook>);

#[derive(Debug)]
struct RecentHook {
    path: String,
    id: DeliveryId,
    /// The time of its arrival, on the monotonic clock.
    at: Duration,
}

impl RecentHooks {
    /// Checks that an authentic delivery may start a run.
    ///
    /// # Errors
    /// Fails if the delivery is known, or if its path has had too many.
    pub fn check(&self, path: &str, id: DeliveryId, now: Duration) -> Result<(), HookRefusal> {
        let mut count = 0;
        for earlier in self.0.iter().filter(|earlier| earlier.path == path) {
            if earlier.id == id {
                return Err(HookRefusal::Replayed);
            }
            count += usize::from(now < earlier.at + RATE_PERIOD);
        }
        if count < RATE_MAX { Ok(()) } else { Err(HookRefusal::Limited) }
    }

    /// Remembers a delivery that started a run.
    pub fn remember(&mut self, path: &str, id: DeliveryId, now: Duration) {
        if self.0.len() == REMEMBERED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(RecentHook { path: path.to_owned(), id, at: now });
    }
}

#[cfg(test)]
mod tests;
