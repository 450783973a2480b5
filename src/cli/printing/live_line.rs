//! The last line of a terminal, which shows what is going on and is redrawn in place. Where that is not
//! possible, a plain line comes now and then.

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::table::WIDTH;
use super::untrusted_text::one_line;
use renew_base::sys::env;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::config::hints;

/// Goes to the beginning of the line, and erases it (ECMA-48, `EL`).
const ERASE: &str = "\r\u{1b}[K";
/// The time between two plain lines about the same thing.
const REPEAT_EVERY: Duration = Duration::from_secs(30);

static IS_DRAWN: AtomicBool = AtomicBool::new(false);

/// What has to come before any other output to the terminal.
pub fn eraser() -> &'static str {
    if IS_DRAWN.load(Ordering::SeqCst) { ERASE } else { "" }
}

/// Returns true if standard error can redraw a line.
pub fn can_redraw() -> bool {
    io::stderr().is_terminal() && env::text("TERM").is_some_and(|name| name != "dumb")
}

/// The line on standard error, until this is dropped.
#[derive(Default)]
pub struct LiveLine {
    clock: SystemClock,
    last_plain_line: Option<PlainLine>,
}

struct PlainLine {
    topic: String,
    /// On the monotonic clock.
    written_at: Duration,
}

impl LiveLine {
    /// Shows a `text`. As a plain line it comes at once only if its `topic` is new.
    pub fn show(&mut self, topic: &str, text: &str) {
        let (text, now) = (one_line(&hints::with_config(text)), self.clock.monotonic());
        if can_redraw() {
            IS_DRAWN.store(true, Ordering::SeqCst);
            // A line that wraps could not be erased.
            let width = env::terminal_size().map(|(columns, _)| columns).filter(|it| *it > 0);
            write(&format!("{ERASE}{text:.0$}", width.unwrap_or(WIDTH) - 1));
        } else if self
            .last_plain_line
            .as_ref()
            .is_none_or(|last| last.topic != topic || now >= last.written_at + REPEAT_EVERY)
        {
            self.last_plain_line = Some(PlainLine { topic: topic.to_owned(), written_at: now });
            write(&format!("{text}\n"));
        }
    }
}

impl Drop for LiveLine {
    fn drop(&mut self) {
        write(eraser());
        IS_DRAWN.store(false, Ordering::SeqCst);
    }
}

/// Progress that cannot be shown is no failure.
fn write(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
