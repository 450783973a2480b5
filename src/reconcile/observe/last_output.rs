//! Prepares the last output of a failing container for the history and for notices.
//!
//! A rollback removes the container together with its log, so renew keeps the last lines as
//! *evidence* of what went wrong. Secrets and control characters are taken out first.

use renew_base::secrets::{self, Secrets};
use renew_base::text::sanitize::{one_line, uncoloured};
use renew_clients::docker::engine::{Container, LogTail};
use renew_core::state::history::{ContainerEvidence, last_lines};

/// Length of the output that is searched for lines: a container may write megabytes in one line.
pub const TAIL_BYTES_MAX: usize = 256 << 10;

/// Turns the end of a container's log, and the output of its last health check, into evidence that
/// is safe to store and show.
pub fn evidence(container: &Container, log: &LogTail) -> ContainerEvidence {
    know_variables(log);
    with_output(container, log, safe_lines(&log.output))
}

/// The same with other lines of `output`, which are safe to show already.
pub fn with_output(container: &Container, log: &LogTail, output: Vec<String>) -> ContainerEvidence {
    // If there is no output to show, say why.
    let silent = match &log.unreadable_driver {
        Some(driver) => Some(format!("its log driver ({driver}) keeps nothing that can be read")),
        None => output.is_empty().then(|| "it wrote nothing".to_owned()),
    };
    ContainerEvidence {
        project: container.project.clone(),
        compose_service: container.compose_service.clone(),
        container: secrets::hide(&container.name),
        image: Some(secrets::hide(&container.image_ref)),
        output,
        health: safe_lines(&log.check),
        silent,
    }
}

/// Registers the variables of a container as possible secrets. It may still have a password that has
/// been changed since.
pub fn know_variables(log: &LogTail) {
    let mut variables = Secrets::default();
    for (name, value) in log.given.0.iter().filter_map(|entry| entry.split_once('=')) {
        variables.add_variable(name, value);
    }
    secrets::know(variables);
}

/// The last lines of a text, fit to be shown. Secrets are hidden before a line is shortened.
fn safe_lines(text: &str) -> Vec<String> {
    let text = secrets::hide_in_output(&uncoloured(end_of(text, TAIL_BYTES_MAX)));
    last_lines(&text, printable)
}

/// A line without control characters.
pub fn printable(line: &str) -> String {
    one_line(&line.replace('\t', " "))
}

/// Returns at most the last `bytes_max` bytes of a text. If that cuts a line, the cut line is
/// dropped, unless it is the only one.
pub fn end_of(text: &str, bytes_max: usize) -> &str {
    let start = text.ceil_char_boundary(text.len().saturating_sub(bytes_max));
    let end = &text[start..];
    if start == 0 { end } else { end.split_once('\n').map_or(end, |(_, lines)| lines) }
}
