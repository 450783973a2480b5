//! The one choice of ciphers, signature algorithms and random numbers for TLS.

use rustls::NamedGroup;
use rustls::crypto::CryptoProvider;

/// The provider of ring, which ureq and rcgen use too. It has no post-quantum key exchange.
#[allow(deprecated, reason = "its successor aws-lc would be a second, larger library in C")]
pub fn provider() -> CryptoProvider {
    let mut provider = rustls::crypto::ring::default_provider();
    // A client computes a key for the first group in every greeting. X25519 takes a tenth of the
    // time of P-384, and nearly every server has it.
    provider.kx_groups.sort_by_key(|group| group.name() != NamedGroup::X25519);
    provider
}
