//! Has the engine ask a registry for the digest behind a name, with all the settings that it has
//! for pulls. It downloads the manifest, which counts as a pull on docker.io.

use serde_json::Value;

use super::client::Engine;
use super::error::EngineError;
use super::pull::{PullFailure, classify};
use super::wire;
use crate::docker::credentials::RegistryAuth;
use crate::docker::digest::Digest;
use crate::docker::reference::Named;
use renew_base::sys::net::http::{HttpError, PolledResponse};

/// An answer lists the platforms of one image, and stays far below.
const ANSWER_BYTES_MAX: usize = 1024 * 1024;
/// The length at which a message is cut: it may quote a whole page of a proxy.
const MESSAGE_CHARS_MAX: usize = 400;

/// A lookup in progress. Dropping it ends the request.
pub struct DigestLookup<'a> {
    engine: &'a Engine,
    name: &'a Named,
    response: PolledResponse,
    body: Vec<u8>,
}

impl<'a> DigestLookup<'a> {
    /// Sends the request for a tag or a digest.
    pub fn start(
        engine: &'a Engine,
        name: &'a Named,
        auth: Option<&RegistryAuth>,
    ) -> Result<DigestLookup<'a>, PullFailure> {
        let path = format!("/v{}/distribution/{}/json", engine.version, name.listed());
        let auth = auth.map(|auth| ("X-Registry-Auth", auth.engine_header(name.registry())));
        let response = PolledResponse::get(&engine.socket, &path, auth.as_slice())
            .map_err(|cause| broken(engine, HttpError::Io(cause)))?;
        Ok(DigestLookup { engine, name, response, body: Vec::new() })
    }

    /// Returns the digest once the engine has answered. Does not wait.
    pub fn poll(&mut self) -> Result<Option<Digest>, PullFailure> {
        match self.response.poll(&mut self.body) {
            Ok(true) => read_answer(self.response.status(), &self.body, self.name).map(Some),
            Ok(false) if self.body.len() <= ANSWER_BYTES_MAX => Ok(None),
            Ok(false) => Err(broken(self.engine, HttpError::TooLarge(ANSWER_BYTES_MAX as u64))),
            Err(cause) => Err(broken(self.engine, cause)),
        }
    }
}

fn broken(engine: &Engine, cause: HttpError) -> PullFailure {
    PullFailure::Engine(EngineError::from_http(&engine.socket, cause))
}

/// Reads a whole answer. The status of a failure differs between engines, so its words decide.
pub fn read_answer(status: Option<u16>, body: &[u8], name: &Named) -> Result<Digest, PullFailure> {
    if status != Some(200) {
        let message = wire::message_in(body).split_whitespace().collect::<Vec<_>>().join(" ");
        return Err(classify(&message.chars().take(MESSAGE_CHARS_MAX).collect::<String>(), name));
    }
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    let digest = answer["Descriptor"]["digest"].as_str().and_then(Digest::parse);
    digest.ok_or_else(|| {
        PullFailure::Engine(EngineError::unexpected("/distribution", "it has no sha256 digest"))
    })
}
