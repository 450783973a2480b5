//! Reads the last output of a container and of its health check. The text is raw and may hold
//! secrets: the caller must sanitise it before storing it.

use std::fmt;

use crate::docker::engine::client::{Engine, refusal};
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::{ContainerId, Environment};
use crate::docker::engine::wire::LogSource;
use renew_base::sys::net::http::{HttpError, PolledResponse, escape};

/// The head of a frame: the stream, three zeros, the length in four bytes (Engine API, "Attach to a
/// container").
const FRAME_HEAD_BYTES: usize = 8;

/// The last output of a container. The `Debug` form hides it, because it may hold secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct LogTail {
    /// The last lines of both streams.
    pub output: String,
    /// The name of the log driver, if its logs cannot be read.
    pub unreadable_driver: Option<String>,
    /// The output of the last health check, if that has failed.
    pub check: String,
    /// The container's variables without those of its image. The output may repeat their values.
    pub given: Environment,
}

impl fmt::Debug for LogTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes, {} of a check", self.output.len(), self.check.len())
    }
}

/// Reads the last `lines` of a container's log, and the output of a failed health check. Returns
/// `None` if the container is gone.
///
/// # Errors
/// See [`EngineError`].
pub fn log_tail(
    engine: &Engine,
    id: &ContainerId,
    lines: usize,
) -> Result<Option<LogTail>, EngineError> {
    let path = format!("/containers/{}", escape(id.as_str()));
    let Some(mut source) = engine.read_optional::<LogSource>(&format!("{path}/json"))? else {
        return Ok(None);
    };
    let failed_check = source.state.health.log.pop().filter(|check| check.exit_code != 0);
    let check = failed_check.unwrap_or_default().output;
    let given = without_image_env(engine, source.config.env, &source.image)?;
    let mut tail = LogTail { check, given, ..LogTail::default() };
    let path = format!("{path}/logs?stdout=1&stderr=1&tail={lines}");
    let answer = engine.get(&path)?;
    match answer.head.status {
        200 if source.config.tty => {
            tail.output = String::from_utf8_lossy(&answer.body).into_owned();
        }
        200 => tail.output = String::from_utf8_lossy(&unframed(&answer.body)).into_owned(),
        404 => return Ok(None),
        // "configured logging driver does not support reading" (moby `daemon/logs.go`).
        500 | 501 => tail.unreadable_driver = Some(source.host_config.log_config.r#type),
        _ => return Err(refusal(&path, &answer)),
    }
    Ok(Some(tail))
}

/// The output of a container without a terminal, from its start on and as it is written.
pub struct LiveLog {
    response: PolledResponse,
    /// The bytes that make no whole frame yet.
    framed: Vec<u8>,
    has_ended: bool,
}

impl LiveLog {
    /// Asks for the log.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn open(engine: &Engine, id: &ContainerId) -> Result<LiveLog, EngineError> {
        let (version, id) = (engine.api_version(), escape(id.as_str()));
        let path = format!("/v{version}/containers/{id}/logs?stdout=1&stderr=1&follow=1");
        let response = PolledResponse::get(&engine.socket, &path, &[])
            .map_err(|cause| EngineError::from_http(&engine.socket, HttpError::Io(cause)))?;
        Ok(LiveLog { response, framed: Vec::new(), has_ended: false })
    }

    /// Appends what has been written since the last call to `text`. Returns true once no more can come.
    pub fn poll(&mut self, text: &mut Vec<u8>) -> bool {
        self.has_ended = self.has_ended || self.response.poll(&mut self.framed).unwrap_or(true);
        if self.response.status() == Some(200) {
            let mut end = 0;
            while let Some(next) = frame_end(&self.framed[end..]) {
                end += next;
            }
            text.extend(unframed(self.framed.drain(..end).as_slice()));
        }
        self.has_ended
    }
}

/// The length of the first frame, if all of it is there.
fn frame_end(bytes: &[u8]) -> Option<usize> {
    let end = FRAME_HEAD_BYTES + payload_bytes(bytes.get(..FRAME_HEAD_BYTES)?);
    (end <= bytes.len()).then_some(end)
}

fn payload_bytes(head: &[u8]) -> usize {
    head[4..].iter().fold(0, |length, byte| length << 8 | usize::from(*byte))
}

/// Removes the variables that come from the image. They are paths and versions, not secrets, and
/// masking them would make a log hard to read.
fn without_image_env(
    engine: &Engine,
    mut env: Vec<String>,
    image: &str,
) -> Result<Environment, EngineError> {
    if !env.is_empty() && !image.is_empty() {
        let path = format!("/images/{}/json", escape(image));
        let of_image = engine.read_optional::<LogSource>(&path)?.unwrap_or_default().config.env;
        env.retain(|variable| !of_image.contains(variable));
    }
    Ok(Environment(env))
}

/// Joins the payloads of a log's frames. The last frame may be truncated.
pub fn unframed(bytes: &[u8]) -> Vec<u8> {
    let (mut rest, mut text) = (bytes, Vec::with_capacity(bytes.len()));
    while let Some((head, tail)) = rest.split_at_checked(FRAME_HEAD_BYTES) {
        let (frame, after) = tail.split_at(payload_bytes(head).min(tail.len()));
        text.extend_from_slice(frame);
        rest = after;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::unframed;
    use crate::docker::engine::ContainerId;
    use crate::docker::engine::tests::engine;
    use renew_test_kit::fake_http::answer;

    #[test]
    fn a_log_tail_includes_the_environment_given_to_the_container() {
        let (_dir, _, engine) = engine("1.41", |asked, out| {
            let body = if asked.line.contains("/images/") {
                r#"{"Config":{"Env":["PATH=/usr/bin"]}}"#
            } else if asked.line.contains("/logs") {
                "no entry for old-password"
            } else {
                r#"{"Image":"sha256:aa","Config":{"Tty":true,"Env":["PATH=/usr/bin","PASS=old-password"]}}"#
            };
            answer(out, 200, &[], body);
        });
        let tail =
            super::log_tail(&engine.unwrap(), &ContainerId("c".to_owned()), 9).unwrap().unwrap();
        assert_eq!(tail.output, "no entry for old-password");
        assert_eq!(tail.given.0, ["PASS=old-password"]);
    }

    #[test]
    fn only_a_failed_check_is_quoted() {
        for (code, quoted) in [(0, ""), (1, "its words"), (-1, "its words")] {
            let (_dir, _, engine) = engine("1.41", move |_, out| {
                let log = format!(
                    r#"[{{"ExitCode":1,"Output":"older"}},{{"ExitCode":{code},"Output":"its words"}}]"#
                );
                answer(out, 200, &[], &format!(r#"{{"State":{{"Health":{{"Log":{log}}}}}}}"#));
            });
            let tail = super::log_tail(&engine.unwrap(), &ContainerId("c".to_owned()), 0);
            assert_eq!(tail.unwrap().unwrap().check, quoted, "exit code {code}");
        }
    }

    #[test]
    fn frames_are_taken_apart_and_a_torn_one_is_no_harm() {
        let frame = |stream: u8, text: &str| {
            let length = u32::try_from(text.len()).unwrap_or_default().to_be_bytes();
            [&[stream, 0, 0, 0], &length[..], text.as_bytes()].concat()
        };
        let long = "x".repeat(300);
        let all = [frame(1, "out\n"), frame(2, ""), frame(2, &long)].concat();
        assert_eq!(unframed(&all), format!("out\n{long}").as_bytes());
        assert_eq!(unframed(&all[..all.len() - 299]), b"out\nx");
        assert_eq!(unframed(&all[..15]), b"out\n");
        assert_eq!(unframed(b""), b"");
    }
}
