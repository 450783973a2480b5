//! Takes one job to one receiver, with the state that is stored for it.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::deliver::{Miss, Post, Worked};
use super::host_status::{self, Present};
use super::preset::Notice;
use super::{alerts, forge};
use renew_base::sys::disk::fs::real;
use renew_base::sys::sha256::sha256;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::Clock;
use renew_core::answers::is_forge;
use renew_core::config::sections::notify::HeaderSource;
use renew_core::config::{Config, Notify, NotifyKind, NotifyTarget};
use renew_core::state::StateDir;
use renew_core::state::events::receivers;
use renew_core::state::events::receivers::ReceiverState;

/// The memory of a receiver.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keeps {
    Nothing,
    Alerts,
    Statuses,
}

pub(super) fn keeps(receiver: &Notify) -> Keeps {
    match receiver.kind {
        NotifyKind::Alertmanager | NotifyKind::Pagerduty => Keeps::Alerts,
        _ if is_forge(receiver) => Keeps::Statuses,
        _ => Keeps::Nothing,
    }
}

/// Returns true if a receiver holds alerts or statuses, which may need a catch-up.
pub fn keeps_state(receiver: &Notify) -> bool {
    keeps(receiver) != Keeps::Nothing
}

/// Returns true if a catch-up has anything to send to a receiver.
pub fn is_behind(config: &Config, receiver: &Notify, clock: &dyn Clock) -> bool {
    match keeps(receiver) {
        Keeps::Nothing => false,
        Keeps::Alerts => {
            let mut all = load(config, receiver).alerts;
            alerts::align(&mut all, config, receiver, clock.now());
            all.iter().any(|alert| alerts::is_due(alert, receiver))
        }
        Keeps::Statuses => {
            let own = load(config, receiver);
            let present = Present::read(config, &own, clock.now());
            host_status::is_due(&own, &present, clock.now())
                || own.pending.iter().any(|it| forge::outcome(it, config).is_some())
        }
    }
}

/// Delivers a notice. A forge wants none.
pub(super) fn deliver(config: &Config, post: &Post<'_>, notice: &Notice) -> Result<(), Miss> {
    match keeps(post.receiver) {
        Keeps::Alerts => send_alerts(config, post, |own| alerts::note(&mut own.alerts, notice)),
        Keeps::Nothing | Keeps::Statuses => {
            with_state(config, post, |_| post.send(&notice.message()))
        }
    }
}

/// Brings a receiver in step with the present state of the host.
pub(super) fn catch_up(config: &Config, post: &Post<'_>) -> Result<(), Miss> {
    match keeps(post.receiver) {
        Keeps::Nothing => Ok(()),
        Keeps::Alerts => send_alerts(config, post, |own| {
            alerts::align(&mut own.alerts, config, post.receiver, post.clock.now());
        }),
        Keeps::Statuses => with_state(config, post, |own| {
            let present = Present::read(config, own, post.clock.now());
            let sent =
                host_status::send(own, post, &present, |own| save(config, post.receiver, own));
            sent.and(forge::end(&mut own.pending, post, config, |status| {
                forge::outcome(status, config)
            }))
        }),
    }
}

fn send_alerts(
    config: &Config,
    post: &Post<'_>,
    change: impl FnOnce(&mut ReceiverState),
) -> Result<(), Miss> {
    with_state(config, post, |own| {
        change(own);
        save(config, post.receiver, own);
        alerts::send(&mut own.alerts, post, config)
    })
}

fn with_state<T>(
    config: &Config,
    post: &Post<'_>,
    work: impl FnOnce(&mut ReceiverState) -> T,
) -> T {
    let mut own = load(config, post.receiver);
    // An earlier renew did not note that, but its confirmed status shows it too.
    if own.has_worked || own.host.as_ref().is_some_and(|status| status.is_confirmed) {
        post.worked.set(Worked::Earlier);
    }
    let result = work(&mut own);
    own.has_worked = post.worked.get() != Worked::Never;
    save(config, post.receiver, &own);
    result
}

/// The states that this process could not store, by their keys. They stand in for the files, or else a full
/// disk would have the daemon send the same again at each poll.
static UNSAVED: Mutex<BTreeMap<String, ReceiverState>> = Mutex::new(BTreeMap::new());

fn load(config: &Config, receiver: &Notify) -> ReceiverState {
    let key = key(config, receiver);
    let unsaved = locked(&UNSAVED).get(&key).cloned();
    unsaved.unwrap_or_else(|| receivers::load(&StateDir::at(&config.state_dir), &key))
}

/// A full disk must not keep a notice from being sent.
fn save(config: &Config, receiver: &Notify, own: &ReceiverState) {
    let key = key(config, receiver);
    match receivers::save(&StateDir::at(&config.state_dir), &key, own) {
        Ok(()) => locked(&UNSAVED).remove(&key),
        Err(problem) => {
            log::debug!("{problem}");
            locked(&UNSAVED).insert(key, own.clone())
        }
    };
}

/// Names the state of a receiver by where it leads, since its position in `notify` may change.
/// Entries that lead to the same place are numbered.
fn key(config: &Config, receiver: &Notify) -> String {
    let own = destination(config, receiver);
    let earlier = config.notify.iter().take_while(|other| *other != receiver);
    format!("{own}-{}", earlier.filter(|other| destination(config, other) == own).count())
}

fn destination(config: &Config, receiver: &Notify) -> String {
    let target = match &receiver.target {
        NotifyTarget::Url(url) => url.as_str().to_owned(),
        NotifyTarget::UrlFile(path) => path.display().to_string(),
        NotifyTarget::Command(words) => words.join("\n"),
    };
    let headers = receiver.headers.iter().map(|(_, source)| match source {
        HeaderSource::Text(text) => text.clone(),
        HeaderSource::File(path) => path.display().to_string(),
    });
    let own = [real(&config.path).display().to_string(), target];
    let parts: Vec<String> = own.into_iter().chain(headers).collect();
    format!("{}-{:.16}", receiver.kind.word(), sha256(&parts.join("\n")))
}
