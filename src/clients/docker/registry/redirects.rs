//! Tests of where a registry may send us on to, with servers that speak TLS on loopback.

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::path::PathBuf;
    use std::sync::Arc;
    use std::sync::mpsc::{Receiver, channel};
    use std::time::Duration;

    use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
    use rustls::{ServerConfig, ServerConnection, StreamOwned};

    use super::super::tests::{client, name, with_password};
    use super::super::{RegistryClient, RegistryConfig};
    use crate::docker::digest::Digest;
    use crate::docker::engine::InsecureRegistries;
    use renew_test_kit::fake_http::answer;

    const AUTHORITY: &str =
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/support/tls/authority.pem");
    const CERTIFICATE: &[u8] = include_bytes!("../../../../tests/support/tls/server.der");
    const KEY: &[u8] = include_bytes!("../../../../tests/support/tls/server.key.der");

    /// A registry that wants credentials and then sends on to `other`, or to itself. Gives its
    /// address, and the heads of the requests that were sent on to it, in lower case.
    fn registry(other: Option<&str>) -> (String, Receiver<String>) {
        let certificate = CertificateDer::from(CERTIFICATE.to_vec());
        let key = PrivatePkcs8KeyDer::from(KEY.to_vec());
        let provider = Arc::new(renew_base::sys::net::crypto::provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key.into())
            .unwrap();
        let config = Arc::new(config);
        // The address that the certificate is for.
        let listener = TcpListener::bind("127.0.0.2:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let location = format!("https://{}/moved", other.unwrap_or(&address));
        let (tell, told) = channel();
        std::thread::spawn(move || {
            let digest = Digest::of(b"");
            for stream in listener.incoming().flatten() {
                let connection = ServerConnection::new(Arc::clone(&config)).unwrap();
                let mut out = StreamOwned::new(connection, stream);
                let lines = BufReader::new(&mut out).lines().map_while(Result::ok);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let head = head.join("\n").to_lowercase();
                if head.is_empty() {
                    continue;
                }
                if head.contains(" /moved ") {
                    let _ = tell.send(head);
                    answer(&mut out, 200, &[("Docker-Content-Digest", digest.as_str())], "");
                } else if head.contains("authorization:") {
                    answer(&mut out, 307, &[("Location", &location)], "");
                } else {
                    answer(&mut out, 401, &[("WWW-Authenticate", "Basic realm=\"r\"")], "");
                }
                out.conn.send_close_notify();
                let _ = out.flush();
            }
        });
        (address, told)
    }

    #[test]
    fn a_redirect_reaches_no_other_site_without_a_verified_certificate() {
        let (inner, reached) = registry(None);
        let (hostile, _) = registry(Some(&inner));
        let client = client(with_password());
        client.digest(&name(&format!("{inner}/a:t"))).unwrap();
        assert_eq!(reached.try_iter().count(), 1, "a registry may send on to itself");
        let said = client.digest(&name(&format!("{hostile}/a:t"))).unwrap_err().to_string();
        assert!(said.contains(&format!("redirected to {inner}")), "{said}");
        assert_eq!(reached.try_iter().count(), 0, "not even by a way that worked before");
    }

    #[test]
    fn a_followed_redirect_carries_no_credentials() {
        let (other, reached) = registry(None);
        let (first, _) = registry(Some(&other));
        let config = RegistryConfig {
            insecure: InsecureRegistries::default(),
            certs_dir: PathBuf::from("/nonexistent"),
            system_roots: PathBuf::from(AUTHORITY),
            timeout: Duration::from_secs(30),
        };
        let client = RegistryClient::new(config, Arc::new(with_password()));
        assert_eq!(client.digest(&name(&format!("{first}/a:t"))).unwrap(), Digest::of(b""));
        let head = reached.try_recv().unwrap();
        assert!(!head.contains("authorization"), "{head}");
    }
}
