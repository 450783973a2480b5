//! Pulls an image through the engine. Reads the stream to its end, because an error can follow a
//! status of 200. Never retries.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use super::client::Engine;
use super::error::EngineError;
use super::wire;
use crate::docker::credentials::RegistryAuth;
use crate::docker::reference::Named;
use renew_base::problem::Cause;
use renew_base::problem::foreign::pull::{LayerStatus, pull_cause};
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::http::{HttpError, PolledResponse, escape};

/// No line of a pull comes near this; a longer one is an error.
const LINE_BYTES_MAX: usize = 1024 * 1024;

/// The progress of a pull, summed over the layers reported so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PullProgress {
    /// Bytes downloaded.
    pub bytes: u64,
    /// Bytes to download, as far as they are known.
    pub bytes_total: u64,
    /// Layers that are ready.
    pub layers: usize,
    /// The number of layers.
    pub layers_total: usize,
}

/// A failed pull.
#[derive(Debug)]
pub struct PullError {
    /// The reference.
    pub reference: String,
    /// The kind of failure.
    pub failure: PullFailure,
}

/// The kinds of failed pulls that need different handling.
#[derive(Debug)]
pub enum PullFailure {
    /// The registry has no such repository, tag or digest.
    NotFound(String),
    /// The registry has it for other processors only.
    OtherPlatform(String),
    /// The registry wants other credentials, or has no such repository and hides it.
    Denied(String),
    /// Too many pulls; it passes by itself.
    RateLimited(String),
    /// The registry cannot be reached.
    Network(String),
    /// The disk is full.
    NoSpace(String),
    /// There was no progress for this long.
    Stalled(Duration),
    /// The work was cancelled.
    Cancelled,
    /// The engine itself failed.
    Engine(EngineError),
    /// Something else, in the engine's own words.
    Other(String),
}

impl fmt::Display for PullError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot pull {}: ", self.reference)?;
        match &self.failure {
            PullFailure::NotFound(detail) => write!(f, "the registry does not have it ({detail})"),
            PullFailure::OtherPlatform(detail) => {
                write!(f, "the registry does not have it for this host's processor ({detail})")
            }
            PullFailure::Denied(detail) => write!(f, "access denied ({detail})"),
            PullFailure::RateLimited(detail) => {
                write!(f, "the registry's rate limit is used up ({detail})")
            }
            PullFailure::Network(detail) => write!(f, "the registry cannot be reached ({detail})"),
            PullFailure::NoSpace(detail) => write!(f, "docker's disk is full ({detail})"),
            PullFailure::Stalled(limit) => {
                write!(f, "no progress for {} s", limit.as_secs_f64().ceil())
            }
            PullFailure::Cancelled => write!(f, "stopped on request"),
            PullFailure::Engine(cause) => cause.fmt(f),
            PullFailure::Other(detail) => f.write_str(detail),
        }
    }
}

impl std::error::Error for PullError {}

/// A pull in progress. If it is dropped, the engine continues for a moment and keeps the layers it
/// has. All times are monotonic.
pub struct ImagePull {
    reference: Named,
    socket: PathBuf,
    response: PolledResponse,
    /// The beginning of the next line.
    unread: Vec<u8>,
    layers: Layers,
    /// The time of the last progress.
    moved_at: Duration,
}

impl ImagePull {
    /// Asks the engine to pull an image, for a `platform` that need not be the host's.
    ///
    /// # Errors
    /// Fails if the engine does not accept the request.
    pub fn start(
        engine: &Engine,
        reference: &Named,
        platform: Option<&str>,
        auth: Option<&RegistryAuth>,
        now: Duration,
    ) -> Result<ImagePull, PullError> {
        // Without a tag the engine would pull all tags there are.
        let (name, tag) = (escape(&reference.familiar_name()), escape(reference.target()));
        let mut path = format!("/v{}/images/create?fromImage={name}&tag={tag}", engine.version);
        path.extend(platform.map(|platform| format!("&platform={}", escape(platform))));
        let auth = auth.map(|auth| ("X-Registry-Auth", auth.engine_header(reference.registry())));
        let (reference, socket) = (reference.clone(), engine.socket.clone());
        let response = PolledResponse::post(&socket, &path, auth.as_slice()).map_err(|cause| {
            let error = EngineError::from_http(&socket, HttpError::Io(cause));
            PullError { reference: reference.to_string(), failure: PullFailure::Engine(error) }
        })?;
        let (unread, layers) = (Vec::new(), Layers::default());
        Ok(ImagePull { reference, socket, response, unread, layers, moved_at: now })
    }

    /// Reads what the engine has reported so far, without waiting. Returns true once the image is
    /// here. The pull is given up after `stall` without progress.
    ///
    /// # Errors
    /// See [`PullFailure`].
    pub fn poll(
        &mut self,
        now: Duration,
        stall: Duration,
        cancel: &Cancel,
    ) -> Result<bool, PullError> {
        let failure = match self.read(now) {
            _ if cancel.is_set() => PullFailure::Cancelled,
            Ok(false) if now.saturating_sub(self.moved_at) > stall => PullFailure::Stalled(stall),
            Ok(is_complete) => return Ok(is_complete),
            Err(failure) => failure,
        };
        Err(PullError { reference: self.reference.to_string(), failure })
    }

    /// The progress at the last poll.
    pub fn progress(&self) -> PullProgress {
        self.layers.sum()
    }

    /// Counts the progress of another pull as its own while a layer has not begun to arrive: the
    /// engine limits its downloads, so that layer may be queued behind the other's.
    pub fn note_other_progress(&mut self, now: Duration) {
        let is_queued = |layer: &Layer| {
            layer.total == 0 && LayerStatus::from_text(&layer.status) == LayerStatus::Other
        };
        if self.layers.0.iter().any(|(id, layer)| is_layer(id) && is_queued(layer)) {
            self.moved_at = now;
        }
    }

    fn read(&mut self, now: Duration) -> Result<bool, PullFailure> {
        let mut polled = self.response.poll(&mut self.unread);
        let is_complete = matches!(polled, Ok(true));
        match self.response.status() {
            // Lines count even if the connection broke after them: they may say why.
            Some(200..=299) => {
                let last_break = self.unread.iter().rposition(|byte| *byte == b'\n');
                let end = if is_complete { self.unread.len() } else { last_break.unwrap_or(0) };
                if self.layers.read(self.unread.drain(..end).as_slice(), &self.reference)? {
                    self.moved_at = now;
                }
            }
            Some(status) if is_complete => {
                let detail = wire::message_in(&self.unread);
                return Err(classify(&format!("{detail} (status {status})"), &self.reference));
            }
            Some(_) | None => {}
        }
        if self.unread.len() > LINE_BYTES_MAX {
            polled = Err(HttpError::TooLarge(LINE_BYTES_MAX as u64));
        }
        polled.map_err(|cause| PullFailure::Engine(EngineError::from_http(&self.socket, cause)))
    }
}

/// The state of each layer, by id.
#[derive(Default)]
pub struct Layers(BTreeMap<String, Layer>);

#[derive(Default, Clone, PartialEq)]
struct Layer {
    status: String,
    current: u64,
    downloaded: u64,
    total: u64,
}

impl Layers {
    /// Records whole lines of the stream about `image`. Returns true if they show progress.
    pub fn read(&mut self, lines: &[u8], image: &Named) -> Result<bool, PullFailure> {
        let mut has_moved = false;
        for text in lines.split(|byte| *byte == b'\n').filter(|text| !text.trim_ascii().is_empty())
        {
            let line: wire::PullLine = serde_json::from_slice(text).map_err(|cause| {
                PullFailure::Engine(EngineError::unexpected("/images/create", &cause.to_string()))
            })?;
            let detail = line.error_detail.as_ref().map_or("", |detail| &detail.message);
            let message = if detail.is_empty() { &line.error } else { detail };
            if !message.is_empty() {
                return Err(classify(message, image));
            }
            has_moved |= self.note(&line);
        }
        Ok(has_moved)
    }

    /// Records a line of the stream. Returns true if it shows progress.
    fn note(&mut self, line: &wire::PullLine) -> bool {
        let status = LayerStatus::from_text(&line.status);
        // The engine's countdown to its next attempt is not progress.
        if status == LayerStatus::Retrying {
            return false;
        }
        let layer = self.0.entry(line.id.clone()).or_default();
        let before = layer.clone();
        layer.status.clone_from(&line.status);
        let (current, total) =
            line.progress_detail.as_ref().map_or((0, 0), |detail| (detail.current, detail.total));
        layer.current = current;
        match status {
            LayerStatus::Downloading => {
                layer.downloaded = current;
                layer.total = layer.total.max(total);
            }
            LayerStatus::Downloaded | LayerStatus::Complete => layer.downloaded = layer.total,
            LayerStatus::Retrying | LayerStatus::Present | LayerStatus::Other => {}
        }
        *layer != before
    }

    /// Sums up the layers.
    pub fn sum(&self) -> PullProgress {
        let mut sum = PullProgress::default();
        for layer in self.0.iter().filter(|(id, _)| is_layer(id)).map(|(_, layer)| layer) {
            // The sizes come from the registry and may be absurd.
            sum.bytes = sum.bytes.saturating_add(layer.downloaded);
            sum.bytes_total = sum.bytes_total.saturating_add(layer.total);
            sum.layers_total += 1;
            let status = LayerStatus::from_text(&layer.status);
            sum.layers +=
                usize::from(matches!(status, LayerStatus::Complete | LayerStatus::Present));
        }
        sum
    }
}

/// Converts an error message of the engine about `image`, keeping its text.
pub(super) fn classify(message: &str, image: &Named) -> PullFailure {
    let names: Vec<&str> = image.repository().split('/').chain([image.target()]).collect();
    let failure = match pull_cause(message, &names) {
        Cause::DiskFull => PullFailure::NoSpace,
        Cause::ImagePlatform => PullFailure::OtherPlatform,
        Cause::PullRateLimited => PullFailure::RateLimited,
        Cause::PullDenied => PullFailure::Denied,
        Cause::PullNetwork => PullFailure::Network,
        Cause::ImageNotFound => PullFailure::NotFound,
        _ => PullFailure::Other,
    };
    failure(message.to_owned())
}

/// Lines about the whole pull have no id, or the tag; a layer's id is 12 hex digits.
fn is_layer(id: &str) -> bool {
    id.len() == 12 && id.bytes().all(|b| b.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests;
