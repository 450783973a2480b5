//! The settings of the HTTP listener, and the secret of its webhook.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use crate::config::read::Reader;
use crate::config::value::{ValueError, path};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;
use renew_base::text::sanitize::shell_word;

/// The shortest secret: the output length of SHA-256 (RFC 2104, section 3).
const SECRET_BYTES_MIN: usize = 32;
const SECRET_BYTES_MAX: u64 = 4096;

/// The HTTP listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listen {
    /// The address to listen on.
    pub address: SocketAddr,
    /// The file with the secret of the webhook; without it there is no webhook.
    pub secret_file: Option<PathBuf>,
    /// True if `GET /metrics` is served.
    pub metrics: bool,
    /// True if the status page is served.
    pub page: bool,
}

impl Listen {
    /// Reads the secret of the webhook, without the white space around it.
    ///
    /// # Errors
    /// Fails if the file is unreadable, too short, or could have been written by somebody else.
    pub fn secret(&self) -> Result<Option<Vec<u8>>, Problem> {
        let Some(file) = &self.secret_file else { return Ok(None) };
        let why = match trust::read(file, Owners::Root, SECRET_BYTES_MAX) {
            Ok(bytes) if bytes.trim_ascii().len() >= SECRET_BYTES_MIN => {
                return Ok(Some(bytes.trim_ascii().to_vec()));
            }
            Ok(_) => format!("it is shorter than {SECRET_BYTES_MIN} bytes"),
            Err(error) => io::Error::from(error).to_string(),
        };
        let file = shell_word(file);
        Err(Problem::setup(
            Cause::WebhookSecret,
            format!("cannot use the webhook secret {file}: {why}"),
            format!("`(umask 077; openssl rand -hex 32 > {file})` makes a new one"),
        ))
    }
}

/// Reads `listen.*`; paths are relative to `dir`.
pub fn read(reader: &mut Reader, dir: &Path) -> Option<Listen> {
    let address = reader.optional("listen.address", address);
    let secret_file = reader.optional("listen.secret_file", |text| path::on_host(dir, text));
    let metrics = reader.flag_or_default("listen.metrics");
    let page = reader.flag_or_default("listen.page");
    let uses = [("listen.secret_file", true), ("listen.metrics", metrics), ("listen.page", page)];
    let first_use = uses.iter().find_map(|(key, is_on)| reader.find(key).filter(|_| *is_on));
    match (reader.find("listen.address"), first_use) {
        (Some(found), None) => {
            let message = "needs \"secret_file\", \"metrics\" or \"page\"";
            let problem = ValueError::new(message, "there is no webhook without a secret");
            reader.sink.error(found.node.offset, found.path, problem);
        }
        (None, Some(found)) => {
            reader.sink.warning(found.node.offset, found.path, "has no effect without \"address\"");
        }
        _ => {}
    }
    Some(Listen { address: address?, secret_file, metrics, page })
}

/// Parses an address. A port alone means loopback.
pub(super) fn address(text: &str) -> Result<SocketAddr, ValueError> {
    if let Ok(port) = text.strip_prefix(':').unwrap_or(text).parse::<u16>() {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    text.parse().map_err(|_| {
        let message = format!("{text:?} is not an IP address with a port");
        ValueError::new(message, "write it like 127.0.0.1:9000 or [::1]:9000")
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_port_alone_means_loopback() {
        for text in ["9000", ":9000", "127.0.0.1:9000"] {
            assert_eq!(super::address(text).unwrap().to_string(), "127.0.0.1:9000");
        }
        assert!(super::address("65536").is_err());
    }
}
