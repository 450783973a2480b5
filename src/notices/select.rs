//! Decides which receivers hear of an event.

use renew_core::answers::is_forge;
use renew_core::config::{Notify, NotifyKind, NotifyOn, NotifyTarget};
use renew_core::events::{Audience, Concern, EventLevel, EventLine, EventName, OpenProblem};

/// Returns true if the receiver gets a notice of this line. A forge follows the state instead.
pub fn is_wanted(receiver: &Notify, line: &EventLine) -> bool {
    let others = if is_for_people(receiver) { Audience::Programs } else { Audience::People };
    if line.audience == others || is_forge(receiver) {
        return false;
    }
    if matches!(receiver.kind, NotifyKind::Alertmanager | NotifyKind::Pagerduty) {
        return raises(receiver, line) || resolved(receiver, line).is_some();
    }
    let good_news = [NotifyOn::Changed, NotifyOn::Deferred, NotifyOn::Recovered];
    let hears_problems = receiver.on.iter().any(|on| !good_news.contains(on));
    let ends_unheard =
        line.is(EventName::Recovered) && hears_problems && !heard_opening(receiver, line);
    let is_told = line.same_failure && is_for_people(receiver) && heard_opening(receiver, line);
    subscribes(receiver, line) && !ends_unheard && !is_told
}

/// Returns true if a person learns of a `recovery` from the notice of the `change` right before it. A
/// command or a template may act on each event, and so gets both.
pub(super) fn is_told_by(receiver: &Notify, change: &EventLine, recovery: &EventLine) -> bool {
    let is_of_same_run = recovery.result.is_some()
        && (&recovery.service, recovery.ts) == (&change.service, change.ts);
    let is_plain =
        receiver.template.is_none() && !matches!(receiver.target, NotifyTarget::Command(_));
    recovery.is(EventName::Recovered)
        && is_of_same_run
        && is_plain
        && is_for_people(receiver)
        && is_wanted(receiver, change)
}

/// Returns true if a person reads what a receiver gets, and no program.
pub(super) fn is_for_people(receiver: &Notify) -> bool {
    use NotifyKind::{Alertmanager, Json, Pagerduty};
    !matches!(receiver.kind, Json | Alertmanager | Pagerduty) && !is_forge(receiver)
}

/// Returns true if the line raises an alert. Good news raises none, since nothing would end it.
pub(super) fn raises(receiver: &Notify, line: &EventLine) -> bool {
    line.level != EventLevel::Info && subscribes(receiver, line)
}

/// The reason of the alert that the line ends, whether or not `on` has `recovered`.
pub(super) fn resolved<'a>(receiver: &Notify, line: &'a EventLine) -> Option<&'a str> {
    line.closes.as_deref().filter(|closed| *closed != line.reason && heard_opening(receiver, line))
}

/// Returns true if an open problem has an alert at this receiver.
pub(super) fn alerts_of(receiver: &Notify, open: &OpenProblem) -> bool {
    match open.event.as_deref().and_then(|name| name.parse::<EventName>().ok()) {
        Some(name) => {
            name.level() != EventLevel::Info
                && name.topics().iter().any(|on| receiver.on.contains(on))
        }
        None => !matches!(open.concern, Concern::Pending(_)) && has_any(receiver, &open.topics),
    }
}

fn subscribes(receiver: &Notify, line: &EventLine) -> bool {
    line.topics().iter().any(|topic| receiver.on.contains(topic))
}

fn heard_opening(receiver: &Notify, line: &EventLine) -> bool {
    has_any(receiver, &line.opened_as)
}

fn has_any(receiver: &Notify, topics: &[String]) -> bool {
    receiver.on.iter().any(|on| topics.iter().any(|topic| topic == on.word()))
}
