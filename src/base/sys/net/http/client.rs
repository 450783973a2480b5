//! The one implementation of [`Http`], on ureq. Settings that could surprise are set here, once:
//! no redirects, no errors by status, small buffers, no proxy unless asked for.

use std::io::Read;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use ureq::config::{Config, ConfigBuilder};
use ureq::http::header::AUTHORIZATION;
use ureq::http::{self};
use ureq::typestate::AgentScope;
use ureq::unversioned::transport::DefaultConnector;
use ureq::{Agent, Body};

use super::authorities::{SYSTEM_ROOTS, authorities};
use super::error::{CONNECT_MAX, HttpError, error_from};
use super::message::{Head, Method, Request, Response};
use super::names::{CachingResolver, FixedAddress};
use super::proxy::{proxy_for, usable};
use super::unix_transport::{BUFFER_BYTES, NoNames, UnixConnector};
use crate::sys::env;
use crate::sys::exec::Cancel;
use crate::text::url::{UrlParts, basic_authorization};

/// Sends requests. Tests have their own.
pub trait Http: Send + Sync {
    /// Sends one request and reads the whole answer. Any status is a result.
    ///
    /// # Errors
    /// See [`HttpError`].
    fn send(&self, request: &Request) -> Result<Response, HttpError>;

    /// Sends one request and reads no more than the head of the answer; the connection ends with
    /// it.
    ///
    /// # Errors
    /// See [`HttpError`].
    fn head(&self, request: &Request) -> Result<Head, HttpError>;
}

/// The server certificates that a client accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TlsTrust {
    /// Certificates signed by an authority in Mozilla's list, which is built in.
    Public,
    /// Only certificates signed by an authority in these PEM bundles.
    Only(Vec<Vec<u8>>),
    /// Any certificate: encryption without authentication.
    Anyone,
}

impl TlsTrust {
    /// The authorities in the file `roots`, normally [`SYSTEM_ROOTS`], or the built-in list if there
    /// are none in it.
    pub fn of(roots: &Path) -> TlsTrust {
        authorities(roots).map_or(TlsTrust::Public, |bundle| TlsTrust::Only(vec![bundle]))
    }
}

/// The use of proxies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Via {
    /// Straight to the host.
    Direct,
    /// Through the proxy that the environment names, if it names one for this host.
    Environment,
}

/// Sends requests over TCP, or over one Unix socket.
#[derive(Debug, Clone)]
pub struct Client {
    agent: Agent,
    via: Via,
}

impl Client {
    /// A client over TCP.
    ///
    /// # Errors
    /// [`HttpError::Tls`] if a certificate of `trust` cannot be read.
    pub fn tcp(trust: &TlsTrust, via: Via) -> Result<Client, HttpError> {
        Client::with_tls(trust, None, via)
    }

    /// A direct client over TCP that shows a certificate chain.
    ///
    /// # Errors
    /// [`HttpError::Tls`] if a certificate or the key cannot be read.
    pub fn tcp_as(trust: &TlsTrust, chain_pem: &[u8], key_pem: &[u8]) -> Result<Client, HttpError> {
        Client::with_tls(trust, Some([chain_pem, key_pem]), Via::Direct)
    }

    fn with_tls(trust: &TlsTrust, own: Option<[&[u8]; 2]>, via: Via) -> Result<Client, HttpError> {
        let config = tls::configure(common(), trust, own)?.build();
        let agent =
            Agent::with_parts(config, DefaultConnector::default(), CachingResolver::default());
        Ok(Client { agent, via })
    }

    /// A client over TCP that trusts the authorities in the file `roots`, normally
    /// [`SYSTEM_ROOTS`], or the built-in list if there are none in it.
    ///
    /// # Errors
    /// None in practice; see [`Client::tcp`].
    pub fn tcp_with_roots(roots: &Path, via: Via) -> Result<Client, HttpError> {
        Client::tcp(&TlsTrust::of(roots), via)
    }

    /// A client for services on the web, with the system's authorities and the proxy of the
    /// environment.
    ///
    /// # Errors
    /// None in practice; see [`Client::tcp`].
    pub fn from_environment() -> Result<Client, HttpError> {
        Client::tcp_with_roots(Path::new(SYSTEM_ROOTS), Via::Environment)
    }

    /// A client that sends every request to `address`, whatever host its URL names, and accepts any
    /// certificate.
    pub fn to(address: SocketAddr) -> Result<Client, HttpError> {
        let config = tls::configure(common(), &TlsTrust::Anyone, None)?.build();
        let agent = Agent::with_parts(config, DefaultConnector::default(), FixedAddress(address));
        Ok(Client { agent, via: Via::Direct })
    }

    /// A client over the Unix socket at `path`; all its requests end when `cancel` is set.
    pub fn unix(path: &Path, cancel: &Cancel) -> Client {
        let connector = UnixConnector { path: path.to_owned(), cancel: cancel.clone() };
        let agent = Agent::with_parts(common().build(), connector, NoNames);
        Client { agent, via: Via::Direct }
    }

    /// Reads an answer up to the limit of its request, and hangs up on the rest.
    pub fn start(&self, request: &Request) -> Result<Response, HttpError> {
        let (mut answer, mut body) = (self.run(request)?, Vec::new());
        let read =
            answer.body_mut().as_reader().take(request.body_bytes_max).read_to_end(&mut body);
        read.map_err(|cause| error_from(cause.into(), request.timeout))?;
        Ok(Response { head: head_of(&answer), body })
    }

    fn run(&self, request: &Request) -> Result<http::Response<Body>, HttpError> {
        let method = match request.method {
            Method::Get => http::Method::GET,
            Method::Head => http::Method::HEAD,
            Method::Post => http::Method::POST,
            Method::Put => http::Method::PUT,
            Method::Delete => http::Method::DELETE,
        };
        let mut builder = http::Request::builder().method(method).uri(&request.url);
        for (name, value) in &request.headers {
            builder = builder.header(name, value);
        }
        // ureq would send the password as it is written, with its percent-encoding.
        if let Some(UrlParts { scheme, user: Some(user), place, tail }) =
            UrlParts::split(&request.url)
        {
            builder = builder.uri(format!("{scheme}://{place}{tail}"));
            if !builder.headers_ref().is_some_and(|all| all.contains_key(AUTHORIZATION)) {
                builder = builder.header(AUTHORIZATION, basic_authorization(user));
            }
        }
        let malformed = |cause: http::Error| HttpError::Protocol(format!("bad request: {cause}"));
        let answer = match request.method {
            Method::Post | Method::Put => {
                let asked = builder.body(request.body.clone()).map_err(malformed)?;
                self.agent.run(self.bound(asked, request)?)
            }
            Method::Get | Method::Head | Method::Delete => {
                let asked = builder.body(()).map_err(malformed)?;
                self.agent.run(self.bound(asked, request)?)
            }
        };
        answer.map_err(|cause| error_from(cause, request.timeout))
    }

    fn bound<S: ureq::AsSendBody>(
        &self,
        asked: http::Request<S>,
        request: &Request,
    ) -> Result<http::Request<S>, HttpError> {
        let mut config = self
            .agent
            .configure_request(asked)
            .timeout_connect(Some(request.timeout.min(CONNECT_MAX)))
            .timeout_global(Some(request.timeout));
        if self.via == Via::Environment
            && let Some(proxy) = proxy_for(&request.url, env::text)
        {
            config = config.proxy(Some(usable(&proxy)?));
        }
        Ok(config.build())
    }
}

impl Http for Client {
    fn send(&self, request: &Request) -> Result<Response, HttpError> {
        let mut answer = self.run(request)?;
        let head = head_of(&answer);
        let limit = request.body_bytes_max;
        // The limit of ureq refuses a body of exactly that size.
        let body = answer.body_mut().with_config().limit(limit.saturating_add(1)).read_to_vec();
        match body.map_err(|cause| error_from(cause, request.timeout)) {
            Ok(body) if body.len() as u64 > limit => Err(HttpError::TooLarge(limit)),
            Ok(body) => Ok(Response { head, body }),
            Err(HttpError::TooLarge(_)) => Err(HttpError::TooLarge(limit)),
            Err(error) => Err(error),
        }
    }

    fn head(&self, request: &Request) -> Result<Head, HttpError> {
        let answer = self.run(request)?;
        Ok(head_of(&answer))
    }
}

fn common() -> ConfigBuilder<AgentScope> {
    Config::builder()
        .http_status_as_error(false)
        .max_redirects(0)
        .max_redirects_will_error(false)
        .proxy(None)
        .user_agent(concat!("renew/", env!("CARGO_PKG_VERSION")))
        .accept("")
        .input_buffer_size(BUFFER_BYTES)
        .output_buffer_size(BUFFER_BYTES)
        .max_idle_connections(4)
        .max_idle_connections_per_host(2)
        .max_idle_age(Duration::from_secs(10))
}

fn head_of(answer: &http::Response<Body>) -> Head {
    let headers = answer.headers().iter();
    Head {
        status: answer.status().as_u16(),
        headers: headers
            .filter_map(|(name, value)| {
                Some((name.as_str().to_owned(), value.to_str().ok()?.to_owned()))
            })
            .collect(),
    }
}

#[cfg(feature = "tls")]
mod tls {
    //! Certificates and whom to trust.

    use rustls::pki_types::PrivateKeyDer;
    use rustls::pki_types::pem::PemObject;
    use rustls::sign::CertifiedKey;
    use ureq::config::ConfigBuilder;
    use ureq::tls::{
        Certificate, ClientCert, PemItem, PrivateKey, RootCerts, TlsConfig, parse_pem,
    };
    use ureq::typestate::AgentScope;

    use super::{HttpError, TlsTrust};

    pub(super) fn configure(
        config: ConfigBuilder<AgentScope>,
        trust: &TlsTrust,
        own: Option<[&[u8]; 2]>,
    ) -> Result<ConfigBuilder<AgentScope>, HttpError> {
        let tls = TlsConfig::builder()
            .unversioned_rustls_crypto_provider(crate::sys::net::crypto::provider().into())
            .client_cert(own.map(client_cert).transpose()?);
        let tls = match trust {
            TlsTrust::Public => tls.root_certs(RootCerts::WebPki),
            TlsTrust::Only(files) => {
                tls.root_certs(certificates(files, "no certificate authority to trust")?.into())
            }
            TlsTrust::Anyone => tls.disable_verification(true),
        };
        Ok(config.tls_config(tls.build()))
    }

    fn client_cert([chain, key]: [&[u8]; 2]) -> Result<ClientCert, HttpError> {
        let chain = certificates(&[chain.to_vec()], "no client certificate in PEM format")?;
        // The messages of the parsers could quote the key.
        let (Ok(der), Ok(key)) = (PrivateKeyDer::from_pem_slice(key), PrivateKey::from_pem(key))
        else {
            return Err(HttpError::Tls("no private key in PEM format".to_owned()));
        };
        // ureq panics at the first request if rustls refuses the pair.
        let ders = chain.iter().map(|certificate| certificate.der().to_vec().into()).collect();
        CertifiedKey::from_der(ders, der, &crate::sys::net::crypto::provider()).map_err(
            |cause| {
                let cause = crate::sys::net::http::error::describe_tls(&cause);
                HttpError::Tls(format!(
                    "the client certificate is bad or does not fit its key: {cause}"
                ))
            },
        )?;
        Ok(ClientCert::new_with_certs(&chain, key))
    }

    fn certificates(
        files: &[Vec<u8>],
        if_none: &str,
    ) -> Result<Vec<Certificate<'static>>, HttpError> {
        let mut certificates = Vec::new();
        for item in files.iter().flat_map(|file| parse_pem(file)) {
            match item {
                Ok(PemItem::Certificate(certificate)) => certificates.push(certificate),
                Ok(_) => {}
                Err(cause) => return Err(HttpError::Tls(format!("bad certificate: {cause}"))),
            }
        }
        if certificates.is_empty() {
            return Err(HttpError::Tls(if_none.to_owned()));
        }
        Ok(certificates)
    }
}

#[cfg(not(feature = "tls"))]
mod tls {
    //! Stands in where TLS is left out of the build.

    use ureq::config::ConfigBuilder;
    use ureq::typestate::AgentScope;

    use super::{HttpError, TlsTrust};

    pub(super) fn configure(
        config: ConfigBuilder<AgentScope>,
        _: &TlsTrust,
        _: Option<[&[u8]; 2]>,
    ) -> Result<ConfigBuilder<AgentScope>, HttpError> {
        Ok(config)
    }
}
