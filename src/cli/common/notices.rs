//! Connects the event stream of this process to the receivers of notices. The daemon sends from its
//! own threads. Any other command hands its notices to a second process, and so can exit while a
//! receiver is still slow.

use std::ffi::OsString;
use std::io::{self, BufRead};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use super::{clients, load};
use crate::cli::printing::logging;
use crate::notices::{Outbox, is_behind, is_wanted, keeps_state};
use renew_base::sys::container::{self, Lifetime};
use renew_base::sys::env;
use renew_base::sys::exec::detached::{self, Detached};
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_core::answers::{self, is_forge};
use renew_core::config::{Config, ConfigFile};
use renew_core::events::{self, Audience, EventLine, EventName, Novelty};

/// The first argument of the second process. The configuration file follows.
pub(super) const FLAG: &str = "--helper-send-notices";
/// Time for which the second process goes on after the command: all tries of a notice fit, and so
/// does the wait of a rate limit of a minute.
const SENDER_TIMEOUT: Duration = Duration::from_secs(90);
/// The interval at which a daemon repeats its alerts, and those ends of them that got lost.
const CATCH_UP_EVERY: Duration = Duration::from_secs(15);
/// Time that a command waits at its exit, enough for a receiver that works.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time that a stopping daemon waits, and that the second process needs to give up.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The second process, once a command has had a reason to start it.
static SENDER: Mutex<Option<Detached>> = Mutex::new(None);

/// Runs the daemon, and sends the notices of its events.
pub fn around_daemon<T>(daemon: impl FnOnce() -> T) -> T {
    let outbox = Outbox::for_daemon(Arc::new(SystemClock::default()));
    let (shared, latest) = (Arc::clone(&outbox), Arc::new(Mutex::new(None)));
    let (for_forges, in_use) = (Arc::clone(&outbox), Arc::clone(&latest));
    answers::listen(move |_| {
        let config: Option<Arc<Config>> = Option::clone(&locked(&in_use));
        config.inspect(|config| for_forges.wake_forges(config));
    });
    events::subscribe(move |config, line, novelty| {
        if is_news(line, novelty) {
            shared.post(config, line);
        }
        // The start and each reload have a note, which no run with an older configuration publishes.
        if line.is(EventName::Note) && line.run.is_none() {
            keep_catching_up(&shared, &latest, config);
        }
    });
    let result = daemon();
    outbox.close(STOP_TIMEOUT);
    result
}

/// Returns true unless every receiver has had its notice of this line.
fn is_news(line: &EventLine, novelty: Novelty) -> bool {
    novelty == Novelty::New || line.audience == Audience::People
}

/// Makes `config` the `latest` one. The first that needs catch-ups starts their thread.
fn keep_catching_up(
    outbox: &Arc<Outbox>,
    latest: &Arc<Mutex<Option<Arc<Config>>>>,
    config: &Config,
) {
    let mut slot = locked(latest);
    let is_needed = slot.is_some() || config.notify.iter().any(keeps_state);
    if !is_needed || slot.replace(Arc::new(config.clone())).is_some() {
        return;
    }
    let (outbox, latest) = (Arc::clone(outbox), Arc::clone(latest));
    let spawned = thread::Builder::new().name("catch-up".to_owned()).spawn(move || {
        loop {
            let config = locked(&latest).clone();
            config.inspect(|config| outbox.catch_up(config));
            SystemClock::default().sleep(CATCH_UP_EVERY);
        }
    });
    if let Err(cause) = spawned {
        log::warn!("no thread to repeat alerts: {cause}");
        *slot = None;
    }
}

/// Has the second process bring the receivers that keep state in step, if one is behind.
pub fn catch_up(config: &Config) {
    let clock = SystemClock::default();
    if config.notify.iter().any(|receiver| is_behind(config, receiver, &clock))
        && let Err(cause) = hand_over(config, "")
    {
        log::warn!("cannot repeat the alerts: {cause}");
    }
}

/// Runs any other command. The second process starts with the first notice.
pub fn around_command<T>(command: impl FnOnce() -> T) -> T {
    events::subscribe(move |config, line, novelty| {
        if is_news(line, novelty)
            && config.notify.iter().any(|receiver| is_wanted(receiver, line))
            && let Err(cause) = hand_over(config, &serde_json::to_string(line).unwrap_or_default())
        {
            log::warn!("cannot send a notice of event {}: {cause}", line.seq);
        }
    });
    answers::listen(|config| {
        if config.notify.iter().any(is_forge)
            && let Err(cause) = hand_over(config, "")
        {
            log::warn!("cannot send the status of the commit: {cause}");
        }
    });
    let result = command();
    if let Some(sender) = locked(&SENDER).take() {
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
    clients::learn_own_container();
    let Ok(usable) = load::load(Some(&ConfigFile::named(path))) else { return true };
    let outbox = Outbox::new(Arc::new(SystemClock::default()));
    let config = Arc::new(usable.config);
    for text in io::stdin().lock().lines().map_while(Result::ok) {
        match serde_json::from_str(&text) {
            Ok(line) => outbox.post(&config, &line),
            Err(_) => outbox.wake_forges(&config),
        }
    }
    outbox.catch_up(&config);
    outbox.close(SENDER_TIMEOUT);
    true
}

/// Passes a line on; an empty one says that the state has changed. After a failure the next line starts a new process.
fn hand_over(config: &Config, line: &str) -> io::Result<()> {
    let mut slot = locked(&SENDER);
    let mut sender = match slot.take() {
        Some(sender) => sender,
        None => Detached::start(&[FLAG.as_ref(), config.path.as_os_str()])?,
    };
    sender.feed(format!("{line}\n").as_bytes())?;
    *slot = Some(sender);
    Ok(())
}

/// Returns true in a systemd service (systemd.exec(5)) and as the main process of a container. Among the
/// host's processes that one has any id.
fn exit_kills_children() -> bool {
    env::text("INVOCATION_ID").is_some() && !logging::has_terminal()
        || std::process::id() == 1
        || container::own().is_some_and(|own| own.lifetime == Lifetime::OneCommand || own.is_helper)
}
