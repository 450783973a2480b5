//! The network: names, addresses, ports, HTTP and TLS.

pub mod client_auth;
pub mod crypto;
pub mod dns;
pub mod http;
pub mod interfaces;
pub mod ports;
