//! Runs a command in a container without waiting for it, and lists those that run. Output is discarded.

use serde_json::{Value, json};

use crate::docker::engine::client::Engine;
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::{ContainerId, Inspected};
use renew_base::sys::net::http::escape;

/// A command that was started in a container.
pub struct ExecId(String);

/// Starts a program with its arguments, as the container's user and without a shell.
///
/// # Errors
/// See [`EngineError`]; a container that is not running is a conflict.
pub fn start_exec(
    engine: &Engine,
    id: &ContainerId,
    command: &[String],
) -> Result<ExecId, EngineError> {
    let path = format!("/containers/{}/exec", escape(id.as_str()));
    let created = engine.post_json(&path, &json!({ "Cmd": command }))?;
    let exec = created["Id"].as_str().ok_or_else(|| EngineError::unexpected(&path, "no id"))?;
    engine.post_json(&format!("/exec/{}/start", escape(exec)), &json!({ "Detach": true }))?;
    Ok(ExecId(exec.to_owned()))
}

/// The exit code of a command; `None` until it has ended.
///
/// # Errors
/// See [`EngineError`].
pub fn exec_exit_code(engine: &Engine, exec: &ExecId) -> Result<Option<i64>, EngineError> {
    let seen: Value = engine.read(&format!("/exec/{}/json", escape(&exec.0)))?;
    Ok(seen["ExitCode"].as_i64().filter(|_| seen["Running"] != true))
}

/// The command lines that run in a container beside its program, with their words joined by blanks. They may
/// hold secrets.
///
/// # Errors
/// See [`EngineError`].
pub fn running_execs(engine: &Engine, container: &Inspected) -> Result<Vec<String>, EngineError> {
    let mut commands = Vec::new();
    for id in &container.exec_ids {
        let seen: Option<Value> = engine.read_optional(&format!("/exec/{}/json", escape(id)))?;
        let Some(seen) = seen.filter(|seen| seen["Running"] == true) else { continue };
        let process = &seen["ProcessConfig"];
        let arguments = process["arguments"].as_array().into_iter().flatten();
        let words = [&process["entrypoint"]].into_iter().chain(arguments);
        commands.push(Vec::from_iter(words.filter_map(Value::as_str)).join(" "));
    }
    Ok(commands)
}
