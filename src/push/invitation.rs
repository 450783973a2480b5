//! The code of an invitation, and the proofs by which both ends show that they know its secret. The
//! secret itself is never sent.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use rustls::ConnectionCommon;
use sha2::{Digest, Sha256};

/// The first part of a code, which names its format.
const PREFIX: &str = "rnw1";

/// The label of the value that only the two ends of one TLS connection share (RFC 9266).
const EXPORTER_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// The code that a person carries from the host to the operator's machine.
pub struct InvitationCode {
    /// The SHA-256 of the host's public key.
    pub pin: [u8; 32],
    /// The one-time secret.
    pub secret: [u8; 16],
}

/// The two proofs of one enrolment.
pub struct EnrolProofs {
    /// Sent by the operator.
    pub operator: EnrolProof,
    /// Returned by the host.
    pub host: EnrolProof,
}

/// The proof of one end.
pub struct EnrolProof(Hmac<Sha256>);

impl EnrolProof {
    /// Writes the proof.
    pub fn encode(self) -> String {
        BASE64.encode(self.0.finalize().into_bytes())
    }

    /// Compares the proof with a received one, in constant time.
    pub fn matches(self, received: &str) -> bool {
        BASE64.decode(received).is_ok_and(|bytes| self.0.verify_slice(&bytes).is_ok())
    }
}

impl InvitationCode {
    /// Reads a code.
    pub fn parse(text: &str) -> Option<InvitationCode> {
        let [PREFIX, pin, secret] = text.splitn(3, '.').collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(InvitationCode {
            pin: BASE64.decode(pin).ok()?.try_into().ok()?,
            secret: BASE64.decode(secret).ok()?.try_into().ok()?,
        })
    }

    /// Writes the code, with its secret.
    pub fn reveal(&self) -> String {
        format!("{PREFIX}.{}.{}", BASE64.encode(self.pin), BASE64.encode(self.secret))
    }

    /// Computes the proofs. They hold only for this connection, this authority and this name.
    /// Returns `None` before the end of the handshake.
    pub fn proofs<Side>(
        &self,
        tls: &ConnectionCommon<Side>,
        authority: &[u8],
        name: &str,
    ) -> Option<EnrolProofs> {
        let binding = tls.export_keying_material([0_u8; 32], EXPORTER_LABEL, None).ok()?;
        let keyed = Hmac::<Sha256>::new_from_slice(&self.secret).ok()?;
        let [operator, host] = ["operator", "host"].map(|side| {
            let mut mac = keyed.clone();
            // Hashes have one length, so no two inputs run together into the same bytes.
            for part in [side.as_bytes(), &binding, authority, name.as_bytes()] {
                mac.update(&Sha256::digest(part));
            }
            EnrolProof(mac)
        });
        Some(EnrolProofs { operator, host })
    }
}
