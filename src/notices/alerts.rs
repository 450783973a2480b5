//! Alertmanager and PagerDuty hold state, which has to end up equal to the open problems, whatever
//! was lost on the way. Events change the stored alerts, and each delivery sends what is due.

use chrono::{DateTime, Local, TimeDelta, Utc};
use serde_json::{Value, json};

use super::deliver::{Miss, Post};
use super::fit::cut;
use super::markup::Markup;
use super::preset::{Message, Notice};
use super::select::{alerts_of, raises, resolved};
use super::text::heading;
use renew_base::sys::env::hostname;
use renew_base::text::sanitize::one_line;
use renew_core::config::{Config, Notify, NotifyKind};
use renew_core::events::{self, EventLevel, EventName, OpenProblem};
use renew_core::state::events::receivers::{Alert, AlertId, AlertStage};

/// Alertmanager ends an alert that has not been repeated for this many ticks, within these bounds.
const LIFETIME_TICKS: usize = 4;
const LIFETIME_MIN: TimeDelta = TimeDelta::hours(3);
const LIFETIME_MAX: TimeDelta = TimeDelta::days(31);

/// An end in Alertmanager's future ends nothing, and the clock of this host may be ahead. So an end is
/// dated back a little and repeated for a while, as that API asks, and the last one is dated back far.
const END_REPEATED_FOR: TimeDelta = TimeDelta::minutes(5);
const USUAL_SKEW: TimeDelta = TimeDelta::minutes(1);
const SKEW_MAX: TimeDelta = TimeDelta::days(1);

/// The longest summary that PagerDuty takes.
const SUMMARY_BYTES_MAX: usize = 1024;

/// Applies an event to the alerts of its receiver.
pub(super) fn note(alerts: &mut Vec<Alert>, notice: &Notice) {
    let Notice { receiver, line, .. } = notice;
    let (summary, description) = match receiver.kind {
        NotifyKind::Pagerduty => (notice.text(), notice.body()),
        _ => (notice.title(), notice.text()),
    };
    let raised = raises(receiver, line).then_some((line.reason.as_str(), AlertStage::Raised));
    let ended = resolved(receiver, line).map(|reason| (reason, AlertStage::Ended(line.ts)));
    for (reason, stage) in raised.into_iter().chain(ended) {
        let alert = Alert {
            id: AlertId {
                host: line.host.clone(),
                instance: line.instance.clone(),
                service: line.service.as_deref().unwrap_or("renew").to_owned(),
                reason: reason.to_owned(),
            },
            since: line.since.unwrap_or(line.ts).min(line.ts),
            at: line.ts,
            severity: severity(line.level),
            summary: summary.clone(),
            description: description.clone(),
            stage,
        };
        let known = alerts.extract_if(.., |other| other.id == alert.id).next();
        // A catch-up in another process may have seen this very problem first.
        let is_sent =
            known.is_some_and(|it| it.at == alert.at && it.stage == AlertStage::Confirmed);
        let stage =
            if is_sent && stage == AlertStage::Raised { AlertStage::Confirmed } else { stage };
        alerts.push(Alert { stage, ..alert });
    }
}

/// Ends the alerts whose problems are gone, and raises one for each problem that has none.
pub(super) fn align(
    alerts: &mut Vec<Alert>,
    config: &Config,
    receiver: &Notify,
    now: DateTime<Utc>,
) {
    let open = events::own_problems(config);
    let wanted: Vec<Alert> =
        open.iter().filter(|it| alerts_of(receiver, it)).map(|it| alert_of(receiver, it)).collect();
    for alert in alerts.iter_mut().filter(|alert| is_firing(alert)) {
        if wanted.iter().all(|other| other.id != alert.id) {
            alert.stage = AlertStage::Ended(now);
        }
    }
    for alert in wanted {
        if !alerts.iter().any(|known| known.id == alert.id && is_firing(known)) {
            alerts.retain(|known| known.id != alert.id);
            alerts.push(alert);
        }
    }
}

/// Returns true if an alert has to be sent. Alertmanager forgets all of them when it restarts.
pub(super) fn is_due(alert: &Alert, receiver: &Notify) -> bool {
    alert.stage != AlertStage::Confirmed || receiver.kind == NotifyKind::Alertmanager
}

/// Sends the alerts that are due, and notes those that the receiver has taken.
pub(super) fn send(alerts: &mut Vec<Alert>, post: &Post<'_>, config: &Config) -> Result<(), Miss> {
    let mut due = alerts.clone();
    due.retain(|alert| is_due(alert, post.receiver));
    let is_list = post.receiver.kind == NotifyKind::Alertmanager;
    let now = post.clock.now();
    let (expiry, mut result) = (expiry(config, now), Ok(()));
    for batch in due.chunks(if is_list { usize::MAX } else { 1 }) {
        let document = match is_list {
            true => batch.iter().map(|it| for_alertmanager(it, config, expiry, now)).collect(),
            false => for_pagerduty(&batch[0], config),
        };
        match post.send(&Message::of(document)) {
            Ok(()) => alerts.retain_mut(|alert| {
                !batch.contains(alert) || is_list && has_just_ended(alert, now) || confirm(alert)
            }),
            // One that is refused must not hold up the others.
            Err(miss) if miss.is_final() => result = Err(miss),
            Err(miss) => return Err(miss),
        }
    }
    result
}

/// Notes that the receiver has taken an alert. Returns false if that was its end.
fn confirm(alert: &mut Alert) -> bool {
    let stays = is_firing(alert);
    alert.stage = AlertStage::Confirmed;
    stays
}

fn has_just_ended(alert: &Alert, now: DateTime<Utc>) -> bool {
    matches!(alert.stage, AlertStage::Ended(at) if (now - at).abs() < END_REPEATED_FOR)
}

fn is_firing(alert: &Alert) -> bool {
    !matches!(alert.stage, AlertStage::Ended(_))
}

/// The alert of a problem whose event this receiver never got.
fn alert_of(receiver: &Notify, open: &OpenProblem) -> Alert {
    let name =
        open.event.as_deref().and_then(|name| name.parse().ok()).unwrap_or(EventName::Failed);
    let id = AlertId {
        host: hostname(),
        instance: open.instance.clone(),
        service: open.concern.service().unwrap_or("renew").to_owned(),
        reason: open.problem.reason.clone(),
    };
    let title =
        heading(&id.host, id.instance.as_deref(), &id.service, &name.name().replace('_', " "));
    let description = Markup::Plain.disarm(&one_line(&open.problem.message.replace('\n', " ")));
    let summary = match receiver.kind {
        NotifyKind::Pagerduty => cut(&format!("{title}: {description}"), SUMMARY_BYTES_MAX),
        _ => title,
    };
    let (since, at) = (open.problem.since, open.problem.reported_at);
    let (severity, stage) = (severity(name.level()), AlertStage::Raised);
    Alert { id, since, at, severity, summary, description, stage }
}

fn severity(level: EventLevel) -> String {
    if level == EventLevel::Error { "error" } else { "warning" }.to_owned()
}

/// The time at which the alerts of a host that has gone silent end.
fn expiry(config: &Config, now: DateTime<Utc>) -> DateTime<Utc> {
    let ends = config.here().filter_map(|service| {
        (0..LIFETIME_TICKS).try_fold(now, |at, _| service.schedule.next_after(at, &Local, now))
    });
    ends.min().unwrap_or(now).clamp(now + LIFETIME_MIN, now + LIFETIME_MAX)
}

/// Alertmanager identifies an alert by its labels, so they hold nothing that changes.
fn for_alertmanager(
    alert: &Alert,
    config: &Config,
    expiry: DateTime<Utc>,
    now: DateTime<Utc>,
) -> Value {
    let AlertId { host, instance, service, reason } = &alert.id;
    let mut labels =
        json!({ "alertname": reason, "job": "renew", "host": host, "service": service });
    if let Some(instance) = instance {
        labels["instance"] = json!(instance);
    }
    let skew = if has_just_ended(alert, now) { USUAL_SKEW } else { SKEW_MAX };
    let end = if let AlertStage::Ended(at) = alert.stage { at.min(now - skew) } else { expiry };
    let mut document = json!({
        "labels": labels,
        "annotations": { "summary": alert.summary, "description": alert.description },
        "startsAt": alert.since.min(end),
        "endsAt": end,
    });
    if let Some(url) = page_of(alert, config) {
        document["generatorURL"] = json!(url);
    }
    document
}

/// The page of the service of an alert. That of the host has no service of its name.
fn page_of(alert: &Alert, config: &Config) -> Option<String> {
    config.page_of(config.service(&alert.id.service).map(|it| it.name.as_str()))
}

fn for_pagerduty(alert: &Alert, config: &Config) -> Value {
    let AlertId { host, instance, service, reason } = &alert.id;
    let instance = instance.as_ref().map(|name| format!("/{name}")).unwrap_or_default();
    let key = format!("{host}{instance}/{service}/{reason}");
    if !is_firing(alert) {
        return json!({ "event_action": "resolve", "dedup_key": key });
    }
    let mut document = json!({
        "event_action": "trigger", "dedup_key": key,
        "payload": {
            "summary": alert.summary, "source": host, "component": service,
            "severity": alert.severity, "timestamp": alert.at,
            "custom_details": { "details": alert.description },
        },
    });
    if let Some(url) = page_of(alert, config) {
        document["links"] = json!([{ "href": url, "text": "Open the page" }]);
    }
    document
}
