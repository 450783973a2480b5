//! Downloads a binary and checks its minisign signature. Writes no file, so nothing unsigned ever
//! reaches the disk.

use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use minisign_verify::{Error, PublicKey, Signature};
use semver::Version;

use renew_base::problem::{Cause, Problem};
use renew_base::secrets::Secrets;
use renew_base::sys::disk::fs::read_bounded;
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::{Client, Http, Method, Request};
use renew_base::text::sanitize::one_line;
use renew_core::config::HttpUrl;

/// The largest binary, which leaves room for a debug build.
pub const BINARY_BYTES_MAX: u64 = 128 << 20;
/// A signature has four short lines.
const SIGNATURE_BYTES_MAX: u64 = 16 << 10;
const BINARY_TIMEOUT: Duration = Duration::from_mins(10);
const SIGNATURE_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval at which a download checks if renew is asked to stop.
const CANCEL_CHECK: Duration = Duration::from_millis(200);
/// Forges redirect once or twice to their storage.
const REDIRECTS_MAX: usize = 5;

/// A binary and its signature, both unchecked.
pub struct Download {
    pub binary: Vec<u8>,
    pub signature: Vec<u8>,
}

impl Download {
    /// Downloads a version from its address, unless `cancel` is set first. A request over TCP
    /// cannot be cancelled, so its thread is then left to the end of the process.
    pub fn get(
        url_template: &str,
        version: &Version,
        cancel: &Cancel,
    ) -> Result<Download, Problem> {
        let (sender, receiver) = mpsc::channel();
        let (own_template, own_version) = (url_template.to_owned(), version.clone());
        let fetch = move || sender.send(Download::fetch(&own_template, &own_version)).is_ok();
        if thread::Builder::new().spawn(fetch).is_err() {
            return Download::fetch(url_template, version);
        }
        loop {
            match receiver.recv_timeout(CANCEL_CHECK) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Timeout) if !cancel.is_set() => {}
                Err(_) => return Err(Problem::interrupted()),
            }
        }
    }

    fn fetch(template: &str, version: &Version) -> Result<Download, Problem> {
        let url = template.replace("{version}", &version.to_string());
        let url = url.replace("{target}", &target());
        let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
        let failed = |part: &str, why: String| {
            let mut secrets = Secrets::default();
            secrets.add_address(&url);
            let why = one_line(&secrets.hide(&why));
            Problem::setup(
                Cause::UpdateDownload,
                format!("cannot download the {part} of renew {version} for {}: {why}", target()),
                "check self_update.url, and that the binary and its .minisig are published there",
            )
        };
        let signature =
            read(&format!("{path}.minisig{query}"), SIGNATURE_BYTES_MAX, SIGNATURE_TIMEOUT);
        let signature = signature.map_err(|why| failed("signature", why))?;
        // An error page or half a file says nothing against the binary.
        if Signature::decode(&String::from_utf8_lossy(&signature)).is_err() {
            return Err(failed("signature", "the file is no minisign signature".to_owned()));
        }
        let binary = read(&url, BINARY_BYTES_MAX, BINARY_TIMEOUT);
        Ok(Download { binary: binary.map_err(|why| failed("binary", why))?, signature })
    }

    /// Checks that one of `keys` signed this binary as `version` for this machine. Without the
    /// trusted comment, a server could pass off any binary that was ever signed.
    pub fn verify(&self, keys: &[PublicKey], version: &Version) -> Result<(), String> {
        let signature = Signature::decode(&String::from_utf8_lossy(&self.signature));
        let signature = signature.map_err(|_| "its .minisig is no minisign signature")?;
        let expected = format!("renew {version} {}", target());
        for key in keys {
            match key.verify(&self.binary, &signature, false) {
                Err(Error::UnexpectedKeyId) => {}
                Err(Error::UnexpectedAlgorithm) => {
                    return Err("its signature has the legacy format of minisign".to_owned());
                }
                Err(_) => return Err("the file does not match its signature".to_owned()),
                Ok(()) if signature.trusted_comment() == expected => return Ok(()),
                Ok(()) => {
                    let comment = one_line(signature.trusted_comment());
                    return Err(format!("it is signed as `{comment:.100}`, not as `{expected}`"));
                }
            }
        }
        Err("it is signed with a key that is not in self_update.keys".to_owned())
    }
}

/// The Rust target of the static build for this machine.
fn target() -> String {
    match std::env::consts::ARCH {
        "arm" => "armv7-unknown-linux-musleabihf".to_owned(),
        machine => format!("{machine}-unknown-linux-musl"),
    }
}

fn read(url: &str, bytes_max: u64, timeout: Duration) -> Result<Vec<u8>, String> {
    if let Some(path) = url.strip_prefix("file://") {
        return read_bounded(Path::new(path), bytes_max).map_err(|cause| cause.to_string());
    }
    let client = Client::from_environment().map_err(|error| error.to_string())?;
    let mut url = url.to_owned();
    for _ in 0..=REDIRECTS_MAX {
        let request = Request::new(Method::Get, &url, timeout).body_bytes_max(bytes_max);
        let answer = client.send(&request).map_err(|error| error.to_string())?;
        url = match (answer.head.status, answer.head.header("location")) {
            (200, _) => return Ok(answer.body),
            (300..=399, Some(location)) => redirect(&url, location).ok_or("a bad redirect")?,
            (status, _) => return Err(format!("status {status}")),
        };
    }
    Err("too many redirects".to_owned())
}

/// Resolves the `Location` of an answer from `url`. Any server will do: the signature decides.
pub fn redirect(url: &str, location: &str) -> Option<String> {
    let url = HttpUrl::parse(url).ok()?;
    let (origin, path, _) = url.parts();
    let next = match location.split_once('/') {
        Some(("", rest)) if rest.starts_with('/') => {
            format!("{}:{location}", origin.split_once(':')?.0)
        }
        Some(("", _)) => format!("{origin}{location}"),
        Some((scheme, _)) if scheme.ends_with(':') => location.to_owned(),
        _ => format!("{origin}{}/{location}", path.rsplit_once('/').unwrap_or_default().0),
    };
    HttpUrl::parse(&next).is_ok().then_some(next)
}
