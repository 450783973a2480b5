//! The request that each service expects, by its API documentation. Sends nothing.

use std::path::{Path, PathBuf};

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::select::{raises, resolved};
use super::text::{self, cut};
use crate::config::{HttpUrl, Notify, NotifyKind, SYSTEM_FILE, hints};
use crate::decide::outcome::Outcome;
use crate::events::{EventLevel, EventLine, EventName};
use crate::state::StoredKey::Known;
use crate::sys::http::escape;

/// Alertmanager ends an alert without `endsAt` after five minutes, and renew sends it only once.
const ALERT_LIFETIME: TimeDelta = TimeDelta::days(365);

/// One line for one receiver.
#[derive(Debug, Clone)]
pub(super) struct Notice {
    pub receiver: Notify,
    pub line: EventLine,
    /// The name of the commit status. A forge keeps one status per name.
    pub context: String,
    /// The configuration file, for the commands in the text.
    pub config: PathBuf,
}

/// The body of a request, with its content type.
pub(super) type Payload = (&'static str, String);

const JSON: &str = "application/json";

impl Notice {
    /// The address of the request. A retry gets the same, so Matrix drops it as a duplicate.
    pub fn address(&self, url: &HttpUrl) -> String {
        let (origin, path, query) = url.parts();
        let EventLine { host, ts, seq, commit, .. } = &self.line;
        let path = match self.receiver.kind {
            // ntfy takes JSON only at its root; the topic moves into the body.
            NotifyKind::Ntfy => format!("{}/", path.rsplit_once('/').unwrap_or_default().0),
            NotifyKind::Gotify => ending_in(path, "/message"),
            NotifyKind::Telegram => ending_in(path, "/sendMessage"),
            NotifyKind::Alertmanager => ending_in(path, "/api/v2/alerts"),
            NotifyKind::Pagerduty => return origin.to_owned() + &ending_in(path, "/v2/enqueue"),
            NotifyKind::Matrix => {
                let path = ending_in(path, "/send/m.room.message");
                format!("{path}/renew-{}-{}-{seq}", escape(host), ts.timestamp_millis())
            }
            NotifyKind::Github | NotifyKind::Gitea | NotifyKind::Gitlab => {
                format!(
                    "{}/{}",
                    ending_in(path, "/statuses"),
                    commit.as_deref().unwrap_or_default()
                )
            }
            NotifyKind::Json
            | NotifyKind::Slack
            | NotifyKind::Discord
            | NotifyKind::Teams
            | NotifyKind::Apprise => return url.as_str().to_owned(),
        };
        format!("{origin}{path}{query}")
    }

    /// Returns false if the preset has nothing to say about the line.
    pub fn has_content(&self) -> bool {
        !self.payloads("").is_empty()
    }

    /// The bodies to send, in order. `recipient` is the topic, the chat or the routing key.
    pub fn payloads(&self, recipient: &str) -> Vec<Payload> {
        let (title, text) = (text::title(&self.line), self.text());
        let body = match self.receiver.kind {
            NotifyKind::Json => return vec![self.plain()],
            NotifyKind::Pagerduty => return self.incidents(recipient, &text),
            NotifyKind::Alertmanager => self.alerts(&title, &text),
            NotifyKind::Ntfy => json!({
                "topic": recipient, "title": title, "message": text,
                "priority": self.by_level(2, 3, 4),
                "tags": [self.by_level("information_source", "warning", "rotating_light")],
            }),
            NotifyKind::Gotify => {
                json!({ "title": title, "message": text, "priority": self.by_level(2, 5, 8) })
            }
            NotifyKind::Slack => json!({ "text": text }),
            NotifyKind::Discord => json!({ "content": text, "allowed_mentions": { "parse": [] } }),
            // Without `parse_mode`: Telegram rejects unescaped text in any of its modes.
            NotifyKind::Telegram => {
                json!({ "chat_id": recipient, "text": text, "disable_web_page_preview": true })
            }
            NotifyKind::Matrix => json!({ "msgtype": "m.text", "body": text, "m.mentions": {} }),
            NotifyKind::Teams => adaptive_card(&title, &text),
            NotifyKind::Apprise => {
                let good = if self.line.is(EventName::Deferred) { "info" } else { "success" };
                json!({ "title": title, "body": text, "type": self.by_level(good, "warning", "failure") })
            }
            NotifyKind::Github | NotifyKind::Gitea | NotifyKind::Gitlab => {
                let Some(state) = self.commit_state() else { return Vec::new() };
                // GitHub rejects four-byte characters in a description.
                let text = text.replace(|c: char| c.len_utf8() == 4, "?");
                json!({ "state": state, "context": self.context, "description": text })
            }
        };
        vec![(JSON, body.to_string())]
    }

    /// The standard text, with commands that work in any directory.
    fn body(&self) -> String {
        let body = text::body(&self.line);
        if self.config == Path::new(SYSTEM_FILE) {
            body
        } else {
            hints::with_path(&body, &self.config)
        }
    }

    /// The template or the standard text, within the length that the service takes.
    fn text(&self) -> String {
        let (title, body) = (text::title(&self.line), self.body());
        let (whole, first) = (format!("{title}\n{body}"), body.lines().next().unwrap_or_default());
        let (standard, bytes_max) = match self.receiver.kind {
            NotifyKind::Ntfy => (body, 4000),
            NotifyKind::Discord => (whole, 2000),
            NotifyKind::Telegram => (whole, 4096),
            NotifyKind::Slack | NotifyKind::Matrix => (whole, 16_000),
            NotifyKind::Pagerduty => (format!("{title}: {first}"), 1024),
            NotifyKind::Github | NotifyKind::Gitea | NotifyKind::Gitlab => (first.to_owned(), 140),
            NotifyKind::Json
            | NotifyKind::Gotify
            | NotifyKind::Teams
            | NotifyKind::Apprise
            | NotifyKind::Alertmanager => (body, 8000),
        };
        let escape =
            if self.receiver.kind == NotifyKind::Slack { escape_slack } else { str::to_owned };
        match &self.receiver.template {
            Some(template) => cut(&text::fill(template, &self.line, escape), bytes_max),
            None => cut(&escape(&standard), bytes_max),
        }
    }

    /// The event itself, or the template: as JSON if it is an object or a list, else as text.
    fn plain(&self) -> Payload {
        let Some(template) = &self.receiver.template else {
            return (JSON, serde_json::to_string(&self.line).unwrap_or_default() + "\n");
        };
        let shape = serde_json::from_str::<Value>(template);
        if shape.is_ok_and(|shape| shape.is_object() || shape.is_array()) {
            return (JSON, text::fill(template, &self.line, escape_json));
        }
        ("text/plain; charset=utf-8", text::fill(template, &self.line, str::to_owned))
    }

    /// Alertmanager identifies an alert by its labels, so they hold nothing that changes.
    fn alerts(&self, title: &str, text: &str) -> Value {
        let line = &self.line;
        let raised =
            raises(&self.receiver, line).then(|| (line.reason.as_str(), line.ts + ALERT_LIFETIME));
        let ended = resolved(&self.receiver, line).map(|reason| (reason, line.ts));
        let alerts = raised.into_iter().chain(ended).map(|(reason, end)| {
            json!({
                "labels": { "alertname": reason, "job": "renew", "host": line.host, "service": self.service() },
                "annotations": { "summary": title, "description": text },
                "startsAt": line.since.unwrap_or(line.ts).min(line.ts),
                "endsAt": end,
            })
        });
        alerts.collect()
    }

    fn incidents(&self, routing_key: &str, summary: &str) -> Vec<Payload> {
        let line = &self.line;
        let event = |action: &str, reason: &str| {
            let key = format!("{}/{}/{reason}", line.host, self.service());
            json!({ "routing_key": routing_key, "event_action": action, "dedup_key": key })
        };
        let mut events = Vec::new();
        if raises(&self.receiver, line) {
            let mut trigger = event("trigger", &line.reason);
            trigger["payload"] = json!({
                "summary": summary, "source": line.host, "component": self.service(),
                "severity": self.by_level("info", "warning", "error"), "timestamp": line.ts,
                "custom_details": { "details": self.body() },
            });
            events.push(trigger);
        }
        events.extend(resolved(&self.receiver, line).map(|reason| event("resolve", reason)));
        events.iter().map(|event| (JSON, event.to_string())).collect()
    }

    /// The state of the target commit; `None` if the line says nothing about one.
    fn commit_state(&self) -> Option<&'static str> {
        let (Some(_), Some(Known(result))) = (&self.line.commit, &self.line.result) else {
            return None;
        };
        let failure = if self.receiver.kind == NotifyKind::Gitlab { "failed" } else { "failure" };
        match result {
            Outcome::Ok | Outcome::Changed | Outcome::Unverified => {
                Some(self.by_level("success", "pending", failure))
            }
            Outcome::Refused | Outcome::Deferred | Outcome::Observed => Some("pending"),
            Outcome::Failed | Outcome::RolledBack | Outcome::Quarantined | Outcome::Panicked => {
                Some(failure)
            }
            Outcome::Held | Outcome::Paused | Outcome::Skipped => None,
        }
    }

    fn service(&self) -> &str {
        self.line.service.as_deref().unwrap_or("renew")
    }

    fn by_level<T>(&self, info: T, warn: T, error: T) -> T {
        match self.line.level {
            EventLevel::Info => info,
            EventLevel::Warn => warn,
            EventLevel::Error => error,
        }
    }
}

/// Completes a path. A last segment like `{sha}`, copied from the API documentation, is dropped.
fn ending_in(path: &str, end: &str) -> String {
    let path = path.rsplit_once("/{").map_or(path, |(before, _)| before);
    format!("{}{end}", path.strip_suffix(end).unwrap_or(path))
}

fn adaptive_card(title: &str, text: &str) -> Value {
    let card = json!({
        "type": "AdaptiveCard", "version": "1.2",
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "body": [
            { "type": "TextBlock", "text": title, "weight": "Bolder", "wrap": true },
            { "type": "TextBlock", "text": text.replace('\n', "\n\n"), "wrap": true },
        ],
    });
    let attachment =
        json!({ "contentType": "application/vnd.microsoft.card.adaptive", "content": card });
    json!({ "type": "message", "attachments": [attachment] })
}

/// Keeps a commit message from mentioning `<!channel>`.
fn escape_slack(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Escapes a text without control characters for the inside of a JSON string.
fn escape_json(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}
