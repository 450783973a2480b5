//! Log lines on standard error, filtered by `RUST_LOG`. A terminal gets the bare message; journald
//! gets a priority prefix (sd-daemon(3)) and adds the time itself. Libraries never log their
//! traffic.
//!
//! Each change is printed once per reader. A terminal gets progress lines, and the reasons in the
//! final table. The journal gets full lines. A file that takes both streams gets only the table.

use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};

use log::{Level, LevelFilter};

use super::live_line;
use super::render::LoggedDetail;
use super::untrusted_text::one_line;
use renew_base::secrets;
use renew_base::sys;
use renew_core::config::hints;
use renew_core::config::value::choice::LogFormat;
use renew_reconcile::{PROGRESS_LOG, STEP_LOG};

/// Libraries that log only warnings and errors, regardless of `RUST_LOG`. At lower levels they
/// print requests and responses, which contain the environment of containers.
const LIBRARIES: &[&str] = &["ureq", "rustls"];

/// The destination of standard error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Destination {
    Terminal,
    Journal,
    /// A file or a pipe that gets standard output as well, as from cron.
    Both,
    File,
}

impl Destination {
    fn find() -> Destination {
        let err = io::stderr();
        match () {
            // A terminal inherits the variable from the session that started it.
            () if err.is_terminal() => Destination::Terminal,
            () if is_journal(&err) => Destination::Journal,
            () if stream_id(&err).is_some() && stream_id(&err) == stream_id(&io::stdout()) => {
                Destination::Both
            }
            () => Destination::File,
        }
    }
}

/// True if each line is a JSON object.
static JSON: AtomicBool = AtomicBool::new(false);

/// Switches to the configured format. A terminal always gets plain text.
pub fn format(wanted: LogFormat) {
    let json = wanted == LogFormat::Json && Destination::find() != Destination::Terminal;
    JSON.store(json, Ordering::Relaxed);
}

fn json_line(level: Level, text: &str) -> String {
    let level = level.as_str().to_lowercase();
    let (ts, msg) = (sys::time::clock::local_time(), one_line(text));
    serde_json::json!({ "ts": ts, "level": level, "msg": msg }).to_string()
}

/// The presence of a table of all changes at the end of the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FinalTable {
    /// The command prints one.
    Follows,
    /// The log is the only output, as with the daemon.
    Never,
}

/// Installs the logger.
pub fn start(table: FinalTable) {
    let destination = match (Destination::find(), table) {
        (Destination::Terminal | Destination::Both, FinalTable::Never) => Destination::File,
        (destination, _) => destination,
    };
    let mut builder = env_logger::Builder::new();
    match sys::env::text("RUST_LOG") {
        Some(filter) => builder.parse_filters(&filter),
        // The final table lists every change, so a reader of both streams needs no line for each.
        None if destination == Destination::Both => builder.filter_level(LevelFilter::Warn),
        None => builder.filter_level(LevelFilter::Info),
    };
    builder.format(move |line, record| {
        let text = hints::for_host(&secrets::hide_in_log(&record.args().to_string()));
        let (level, json) = (record.level(), JSON.load(Ordering::Relaxed));
        match destination {
            Destination::Terminal => {
                let progress = match text.split_once(" (") {
                    Some((step, _reason)) if record.target() == STEP_LOG => step,
                    _ => &text,
                };
                writeln!(line, "{}{}{}", live_line::eraser(), prefix(level), one_line(progress))
            }
            Destination::Journal => {
                let text = if json { json_line(level, &text) } else { one_line(&text) };
                writeln!(line, "<{}>{text}", priority(level))
            }
            Destination::Both | Destination::File if json => {
                writeln!(line, "{}", json_line(level, &text))
            }
            Destination::Both | Destination::File => {
                writeln!(line, "{} {level:5} {}", sys::time::clock::local_time(), one_line(&text))
            }
        }
    });
    if destination != Destination::Terminal {
        builder.filter_module(PROGRESS_LOG, LevelFilter::Off);
    }
    for library in LIBRARIES {
        builder.filter_module(library, LevelFilter::Warn);
    }
    // This fails only if a logger is installed already, and that one keeps working.
    let _ = builder.try_init();
}

/// The detail that the reader of standard output has already seen in the log.
pub fn logged() -> LoggedDetail {
    let journal_has_both = is_journal(&io::stderr()) && is_journal(&io::stdout());
    match journal_has_both && log::max_level() >= LevelFilter::Info {
        true => LoggedDetail::Steps,
        false => LoggedDetail::Progress,
    }
}

/// Returns true if any standard stream is a terminal, which means that a person typed the command.
pub fn has_terminal() -> bool {
    io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal()
}

/// Returns true if a person is taken to wait for the answer. Beside the daemon in its container no timer
/// starts a command, and `docker exec` passes a terminal only if it is told to.
pub fn is_typed() -> bool {
    has_terminal() || renew_base::sys::container::own().is_some_and(|own| own.runs_daemon)
}

/// Returns true if a stream leads to the journal: `JOURNAL_STREAM` names its device and inode
/// (systemd.exec(5)).
fn is_journal(stream: &impl AsFd) -> bool {
    let named = sys::env::text("JOURNAL_STREAM");
    stream_id(stream).is_some_and(|(dev, ino)| named == Some(format!("{dev}:{ino}")))
}

/// The device and inode of a stream.
fn stream_id(stream: &impl AsFd) -> Option<(u64, u64)> {
    let own = stream.as_fd().try_clone_to_owned().ok()?;
    let meta = File::from(own).metadata().ok()?;
    Some((meta.dev(), meta.ino()))
}

/// The priorities of syslog(3).
fn priority(level: Level) -> u8 {
    match level {
        Level::Error => 3,
        Level::Warn => 4,
        Level::Info => 6,
        Level::Debug | Level::Trace => 7,
    }
}

/// The prefix of a message on a terminal.
fn prefix(level: Level) -> &'static str {
    match level {
        Level::Error => "error: ",
        Level::Warn => "warning: ",
        Level::Info => "",
        Level::Debug => "debug: ",
        Level::Trace => "trace: ",
    }
}
