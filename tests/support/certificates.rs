//! Certificates of a private authority, made with openssl, and the ciphers of the tests' own TLS.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use rustls::NamedGroup;
use rustls::crypto::CryptoProvider;

use super::run;

/// Writes the authority `ca.crt` with `ca.key`, and `cert.pem` with `key.pem` for an IP address.
pub fn certificates(dir: &Path, address: &str) {
    let script = format!(
        "cd \"$0\" && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout \
         ca.key -out ca.crt -days 2 -subj /CN=ca -addext basicConstraints=critical,CA:TRUE && \
         openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out leaf.csr \
         -subj /CN=leaf && printf 'subjectAltName=IP:{address}\\n' >ext && openssl x509 -req -in \
         leaf.csr -CA ca.crt -CAkey ca.key -CAcreateserial -days 2 -extfile ext -out cert.pem"
    );
    let mut openssl = Command::new("sh");
    openssl.args(["-ec", &script]).arg(dir);
    run(openssl).expect(0);
}

#[expect(deprecated, reason = "its successor aws-lc would be a second library in C to build")]
pub fn ciphers() -> Arc<CryptoProvider> {
    let mut provider = rustls::crypto::ring::default_provider();
    // As in renew's own client. A greeting with a key of P-384 would cost the server ten times as much.
    provider.kx_groups.sort_by_key(|group| group.name() != NamedGroup::X25519);
    Arc::new(provider)
}
