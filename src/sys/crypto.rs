//! The one choice of ciphers, signature algorithms and random numbers for TLS.

use rustls::crypto::CryptoProvider;

/// The provider of ring, which ureq and rcgen use too. It has no post-quantum key exchange.
#[must_use]
#[allow(deprecated, reason = "its successor aws-lc would be a second, larger library in C")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
