//! A small HTTP client over TCP, TLS and Unix sockets. A status is a value, a redirect is an answer
//! like any other, every wait and every body has a bound. It never follows, retries or logs
//! anything.

mod authorities;
mod cidr;
mod client;
mod error;
mod line;
mod message;
mod names;
pub mod polled;
mod proxy;
mod unix_transport;

pub use authorities::SYSTEM_ROOTS;
pub use authorities::authorities;
pub use cidr::Cidr;
pub use client::{Client, Http, TlsTrust, Via};
pub use error::HttpError;
pub use line::OpenConnection;
pub use message::{Head, Method, Request, Response, escape, escape_path};
pub use polled::PolledResponse;

#[cfg(test)]
mod tests;
