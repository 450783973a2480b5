//! Connects the event stream of this process to the receivers of notices. The daemon sends from its
//! own threads. Any other command hands its notices to a second process, and so can exit while a
//! receiver is still slow.

use std::ffi::OsString;
use std::io::{self, BufRead};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{load, logging};
use crate::config::{Config, ConfigFile};
use crate::events::{self, EventLine, Novelty};
use crate::notices::{Outbox, is_wanted};
use crate::sys::clock::SystemClock;
use crate::sys::env;
use crate::sys::exec::detached::{self, Detached};
use crate::sys::mutex::locked;

/// The first argument of the second process. The configuration file follows.
const FLAG: &str = "--helper-send-notices";
/// Time for which the second process goes on after the command: all tries of a notice fit.
const SENDER_TIMEOUT: Duration = Duration::from_secs(60);
/// Time that a command waits at its exit, enough for a receiver that works.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that a stopping daemon waits, and that the second process needs to give up.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs the daemon, and sends the notices of its events.
pub fn around_daemon<T>(daemon: impl FnOnce() -> T) -> T {
    let outbox = Outbox::new(Arc::new(SystemClock::default()));
    let shared = Arc::clone(&outbox);
    events::subscribe(move |config, line, novelty| {
        if novelty == Novelty::New {
            shared.post(config, line);
        }
    });
    let result = daemon();
    outbox.close(STOP_TIMEOUT);
    result
}

/// Runs any other command. The second process starts with the first notice.
pub fn around_command<T>(command: impl FnOnce() -> T) -> T {
    let sender = Arc::new(Mutex::new(None));
    let shared = Arc::clone(&sender);
    events::subscribe(move |config, line, novelty| {
        if novelty == Novelty::New
            && config.notify.iter().any(|receiver| is_wanted(receiver, line))
            && let Err(cause) = hand_over(&mut locked(&shared), config, line)
        {
            log::warn!("cannot send a notice of event {}: {cause}", line.seq);
        }
    });
    let result = command();
    if let Some(sender) = locked(&sender).take() {
        let timeout =
            if exit_kills_children() { SENDER_TIMEOUT + STOP_TIMEOUT } else { EXIT_TIMEOUT };
        sender.release(timeout, &SystemClock::default());
    }
    result
}

/// Acts as the second process and returns true, if `args` (without the program name) are its own.
pub fn serve_if_asked(mut args: impl Iterator<Item = OsString>) -> bool {
    let Some(path) = args.next().filter(|first| first == FLAG).and(args.next()) else {
        return false;
    };
    detached::let_go();
    let Ok(usable) = load::load(Some(&ConfigFile::named(path))) else { return true };
    let outbox = Outbox::new(Arc::new(SystemClock::default()));
    for text in io::stdin().lock().lines().map_while(Result::ok) {
        if let Ok(line) = serde_json::from_str(&text) {
            outbox.post(&usable.config, &line);
        }
    }
    outbox.close(SENDER_TIMEOUT);
    true
}

/// Passes a line on. After a failure the next line starts a new process.
fn hand_over(slot: &mut Option<Detached>, config: &Config, line: &EventLine) -> io::Result<()> {
    let mut sender = match slot.take() {
        Some(sender) => sender,
        None => Detached::start(&[FLAG.as_ref(), config.path.as_os_str()])?,
    };
    sender.feed((serde_json::to_string(line)? + "\n").as_bytes())?;
    *slot = Some(sender);
    Ok(())
}

/// Returns true in a systemd service (systemd.exec(5)) and as the main process of a container.
fn exit_kills_children() -> bool {
    env::text("INVOCATION_ID").is_some() && !logging::has_terminal() || std::process::id() == 1
}
