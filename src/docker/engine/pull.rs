//! Pulls an image through the engine. Reads the stream to its end, because an error can follow a
//! status of 200. Never retries.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::client::Engine;
use super::error::EngineError;
use super::wire;
use crate::docker::credentials::RegistryAuth;
use crate::docker::reference::Named;
use crate::problem::Cause;
use crate::problem::foreign::pull::{LayerStatus, pull_cause};
use crate::sys::clock::{Clock, SystemClock};
use crate::sys::exec::Cancel;
use crate::sys::http::{Client, Http, HttpError, LineStream, Method, escape};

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

/// Pulls an image and calls `progress` at every step. If the pull is abandoned, the engine
/// continues for a moment and keeps the layers it has.
///
/// # Errors
/// See [`PullFailure`].
pub fn pull_image(
    engine: &Engine,
    reference: &Named,
    auth: Option<&RegistryAuth>,
    stall: Duration,
    cancel: &Cancel,
    progress: &mut dyn FnMut(&PullProgress),
) -> Result<(), PullError> {
    pull_stream(engine, reference, auth, stall, cancel, progress)
        .map_err(|failure| PullError { reference: reference.to_string(), failure })
}

fn pull_stream(
    engine: &Engine,
    reference: &Named,
    auth: Option<&RegistryAuth>,
    stall: Duration,
    cancel: &Cancel,
    progress: &mut dyn FnMut(&PullProgress),
) -> Result<(), PullFailure> {
    // Without a tag the engine would pull all tags there are.
    let path = format!(
        "/images/create?fromImage={}&tag={}",
        escape(&reference.familiar_name()),
        escape(reference.target())
    );
    let mut request = engine.request(Method::Post, &path, stall);
    if let Some(auth) = auth {
        let value = auth.engine_header(reference.registry());
        request = request.header("X-Registry-Auth", value);
    }
    // A separate client, so that cancelling ends only this request.
    let fail = |cause| http_failure(engine, cause, stall);
    let lines = Client::unix(&engine.socket, cancel).open(&request).map_err(fail)?;
    if !lines.head.ok() {
        let status = lines.head.status;
        let detail = wire::message_in(&lines.rest().map_err(fail)?);
        return Err(classify(&format!("{detail} (status {status})"), reference));
    }
    follow(lines, stall, cancel, progress).map_err(|end| match end {
        PullAbort::Http(cause) => fail(cause),
        PullAbort::Reported(message) => classify(&message, reference),
        PullAbort::Failure(failure) => failure,
    })
}

fn http_failure(engine: &Engine, cause: HttpError, stall: Duration) -> PullFailure {
    match cause {
        HttpError::Timeout(limit) if limit >= stall => PullFailure::Stalled(stall),
        HttpError::Cancelled => PullFailure::Cancelled,
        other => PullFailure::Engine(EngineError::from_http(&engine.socket, other)),
    }
}

/// The reason why a pull's stream was not read to its end.
pub(super) enum PullAbort {
    Http(HttpError),
    /// The engine reported this error.
    Reported(String),
    Failure(PullFailure),
}

pub(super) fn follow(
    mut lines: LineStream,
    stall: Duration,
    cancel: &Cancel,
    progress: &mut dyn FnMut(&PullProgress),
) -> Result<(), PullAbort> {
    let clock = SystemClock::default();
    let mut layers = Layers::default();
    let mut moved_at = clock.monotonic();
    while let Some(text) = lines.next_line().map_err(PullAbort::Http)? {
        if cancel.is_set() {
            return Err(PullAbort::Failure(PullFailure::Cancelled));
        }
        let line: wire::PullLine = serde_json::from_slice(&text).map_err(|cause| {
            let error = EngineError::unexpected("/images/create", &cause.to_string());
            PullAbort::Failure(PullFailure::Engine(error))
        })?;
        let detail = line.error_detail.as_ref().map_or("", |detail| &detail.message);
        let message = if detail.is_empty() { &line.error } else { detail };
        if !message.is_empty() {
            return Err(PullAbort::Reported(message.to_owned()));
        }
        // The engine's countdown to its next attempt is not progress.
        if layers.note(&line) {
            moved_at = clock.monotonic();
            progress(&layers.sum());
        } else if clock.monotonic().saturating_sub(moved_at) > stall {
            return Err(PullAbort::Failure(PullFailure::Stalled(stall)));
        }
    }
    Ok(())
}

/// The state of each layer, by id.
#[derive(Default)]
struct Layers(BTreeMap<String, Layer>);

#[derive(Default, Clone, PartialEq)]
struct Layer {
    status: String,
    current: u64,
    downloaded: u64,
    total: u64,
}

impl Layers {
    /// Records a line of the stream. Returns true if it shows progress.
    fn note(&mut self, line: &wire::PullLine) -> bool {
        let status = LayerStatus::from_text(&line.status);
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

    fn sum(&self) -> PullProgress {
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
