//! Prints the result of a command, and takes a failed write into account in its exit code.

use std::io::{self, Write};

use serde::Serialize;

use super::group::Detail;
use super::render;
use renew_base::problem::Problem;
use renew_reconcile::Report;

/// Exit code for a problem with the configuration, git or a compose file.
pub const EXIT_SETUP: u8 = 1;
/// Exit code for a wrong command line (`EX_USAGE` of sysexits.h).
pub const EXIT_USAGE: u8 = 64;

/// Prints a JSON document and returns the exit code.
pub fn print_json(document: &impl Serialize, code: u8) -> u8 {
    let mut out = io::stdout().lock();
    let written = serde_json::to_writer_pretty(&mut out, document).map_err(io::Error::from);
    exit_after(written.and_then(|()| writeln!(out)), code)
}

/// Prints text to standard output and problems to standard error. Returns the exit code.
pub fn print_text(text: &str, problems: Vec<Problem>) -> u8 {
    let written = io::stdout().lock().write_all(text.as_bytes());
    let code = if problems.is_empty() { 0 } else { EXIT_SETUP };
    let report = Report { problems, ..Report::default() };
    exit_after(render::problems(&mut io::stderr().lock(), &report, Detail::Full).and(written), code)
}

/// Prints either the text or the problems. Returns the exit code.
pub fn print_result(result: Result<String, Vec<Problem>>) -> u8 {
    match result {
        Ok(text) => print_text(&text, Vec::new()),
        Err(problems) => print_text("", problems),
    }
}

/// Returns `code`, or at least 1 if the output could not be written. A closed pipe
/// (`renew plan | head`) is no failure: the reader has all it wanted.
pub fn exit_after(written: io::Result<()>, code: u8) -> u8 {
    match written {
        Err(cause) if cause.kind() != io::ErrorKind::BrokenPipe => {
            // If standard error fails too, only the exit code is left.
            let _ = writeln!(io::stderr(), "renew: cannot write the output: {cause}");
            code.max(1)
        }
        Ok(()) | Err(_) => code,
    }
}
