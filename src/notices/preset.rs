//! The request that each service expects, by its API documentation. Sends nothing.

use std::path::PathBuf;

use serde_json::{Value, json};

use super::fit::{Piece, Role, fit, join};
use super::markup::Markup;
use super::select::is_for_people;
use super::text;
use renew_base::sys::net::http::escape;
use renew_base::text::sanitize::one_line;
use renew_core::config::{HttpUrl, Notify, NotifyKind, hints};
use renew_core::events::{EventLevel, EventLine, EventName};

/// The flag of a Discord message that turns the previews of links off.
const SUPPRESS_EMBEDS: u8 = 4;

const JSON: &str = "application/json";

/// One line for one receiver.
#[derive(Debug, Clone)]
pub(super) struct Notice {
    pub receiver: Notify,
    pub line: EventLine,
    /// The configuration file, for the commands in the text.
    pub config: PathBuf,
}

/// The content of one request.
pub(super) struct Message {
    /// The last segment of the address, where the service has one: a commit, or a transaction.
    pub id: String,
    /// The title for the arguments of a command. An alert or a status has none.
    pub title: String,
    pub body: Body,
    /// A status of the answer that means that the receiver has this already.
    pub known_as: Option<u16>,
}

/// The body of a request.
pub(super) enum Body {
    /// A document that still lacks its recipient.
    Json(Value),
    /// A content type and a text.
    Verbatim(&'static str, String),
}

impl Message {
    /// A message with nothing but a document.
    pub fn of(document: Value) -> Message {
        Message {
            id: String::new(),
            title: String::new(),
            body: Body::Json(document),
            known_as: None,
        }
    }

    /// The address of the request. A retry gets the same, so Matrix drops it as a duplicate.
    pub fn address(&self, kind: NotifyKind, url: &HttpUrl) -> String {
        let (origin, path, query) = url.parts();
        let path = match kind {
            // ntfy takes JSON only at its root; the topic moves into the body.
            NotifyKind::Ntfy => format!("{}/", path.rsplit_once('/').unwrap_or_default().0),
            NotifyKind::Gotify => ending_in(path, "/message"),
            NotifyKind::Telegram => ending_in(path, "/sendMessage"),
            NotifyKind::Alertmanager => ending_in(path, "/api/v2/alerts"),
            NotifyKind::Pagerduty => return origin.to_owned() + &ending_in(path, "/v2/enqueue"),
            NotifyKind::Matrix => {
                format!("{}/{}", ending_in(path, "/send/m.room.message"), self.id)
            }
            NotifyKind::Github | NotifyKind::Gitea | NotifyKind::Gitlab => {
                format!("{}/{}", ending_in(path, "/statuses"), self.id)
            }
            // Without it Discord reports no error for a message that it did not save.
            NotifyKind::Discord if url.parameter("wait").is_none() => {
                let joint = if query.is_empty() { '?' } else { '&' };
                return format!("{origin}{path}{query}{joint}wait=true");
            }
            NotifyKind::Json
            | NotifyKind::Slack
            | NotifyKind::Discord
            | NotifyKind::Teams
            | NotifyKind::Apprise => return url.as_str().to_owned(),
        };
        format!("{origin}{path}{query}")
    }

    /// The content type and the body. `recipient` is the topic, the chat or the routing key.
    pub fn payload(&self, kind: NotifyKind, recipient: &str) -> (&'static str, String) {
        let mut document = match &self.body {
            Body::Json(document) => document.clone(),
            Body::Verbatim(content_type, text) => return (content_type, text.clone()),
        };
        match kind {
            NotifyKind::Ntfy => document["topic"] = json!(recipient),
            NotifyKind::Telegram => document["chat_id"] = json!(recipient),
            NotifyKind::Pagerduty => document["routing_key"] = json!(recipient),
            _ => {}
        }
        (JSON, document.to_string())
    }
}

impl Notice {
    /// The message for a receiver that keeps no state. The others have modules of their own.
    pub fn message(&self) -> Message {
        let (title, text) = (self.title(), self.text());
        let mut document = match self.receiver.kind {
            NotifyKind::Ntfy => json!({
                "title": title, "message": text, "priority": self.by_level(2, 3, 4),
                "tags": [self.by_level("information_source", "warning", "rotating_light")],
            }),
            NotifyKind::Gotify => {
                json!({ "title": title, "message": text, "priority": self.by_level(2, 5, 8) })
            }
            NotifyKind::Slack => json!({ "text": text }),
            NotifyKind::Discord => json!({
                "content": text, "allowed_mentions": { "parse": [] }, "flags": SUPPRESS_EMBEDS,
            }),
            // Without `parse_mode`: Telegram rejects unescaped text in any of its modes.
            NotifyKind::Telegram => json!({ "text": text, "disable_web_page_preview": true }),
            NotifyKind::Matrix => json!({ "msgtype": "m.text", "body": text, "m.mentions": {} }),
            NotifyKind::Teams => self.adaptive_card(&title, &text),
            NotifyKind::Apprise => {
                let good = if self.line.is(EventName::Deferred) { "info" } else { "success" };
                json!({ "title": title, "body": text, "type": self.by_level(good, "warning", "failure") })
            }
            _ => return Message { title, body: self.plain(), ..Message::of(Value::Null) },
        };
        let EventLine { host, ts, seq, url, .. } = &self.line;
        // A tap on the notice itself opens the page.
        match (self.receiver.kind, url) {
            (NotifyKind::Ntfy, Some(url)) => document["click"] = json!(url),
            (NotifyKind::Gotify, Some(url)) => {
                document["extras"] = json!({ "client::notification": { "click": { "url": url } } });
            }
            _ => {}
        }
        Message {
            id: format!("renew-{}-{}-{seq}", escape(host), ts.timestamp_millis()),
            title,
            ..Message::of(document)
        }
    }

    pub fn title(&self) -> String {
        self.markup().disarm(&text::title(&self.line))
    }

    /// The standard text at its full length.
    pub fn body(&self) -> String {
        join(self.for_reader(self.lines()))
    }

    fn lines(&self) -> Vec<Piece> {
        let body = text::body(&self.line, self.markup());
        match self.line.runs_now.as_ref().filter(|_| is_for_people(&self.receiver)) {
            Some(first) => headed(&one_line(first), "\n", body),
            None => body,
        }
    }

    /// Disarms a standard text, and makes its commands work in any directory. Both make it longer.
    fn for_reader(&self, mut pieces: Vec<Piece>) -> Vec<Piece> {
        for piece in &mut pieces {
            piece.text = self.markup().disarm(&hints::with_path(&piece.text, &self.config));
        }
        pieces
    }

    fn markup(&self) -> Markup {
        Markup::of(self.receiver.kind)
    }

    /// The template or the standard text, within the length that the service takes.
    pub fn text(&self) -> String {
        let (title, body) = (text::title(&self.line), self.lines());
        let (standard, bytes_max) = match self.receiver.kind {
            NotifyKind::Ntfy => (body, 4000),
            NotifyKind::Discord => (headed(&title, "\n", body), 2000),
            NotifyKind::Telegram => (headed(&title, "\n", body), 4096),
            NotifyKind::Slack | NotifyKind::Matrix => (headed(&title, "\n", body), 16_000),
            NotifyKind::Pagerduty => (headed(&title, ": ", text::summary(&self.line)), 1024),
            _ => (body, 8000),
        };
        let disarm = |value: &str| self.markup().disarm(&hints::for_host(value));
        match &self.receiver.template {
            Some(template) => fit(text::fill(template, &self.line, disarm), bytes_max),
            None => fit(self.for_reader(standard), bytes_max),
        }
    }

    /// The event itself, or the template: as JSON if it is an object or a list, else as text.
    fn plain(&self) -> Body {
        let Some(template) = &self.receiver.template else {
            return Body::Verbatim(
                JSON,
                serde_json::to_string(&self.line).unwrap_or_default() + "\n",
            );
        };
        let shape = serde_json::from_str::<Value>(template);
        if shape.is_ok_and(|shape| shape.is_object() || shape.is_array()) {
            return Body::Verbatim(
                JSON,
                join(text::fill(template, &self.line, |it| escape_json(&hints::for_host(it)))),
            );
        }
        Body::Verbatim(
            "text/plain; charset=utf-8",
            join(text::fill(template, &self.line, hints::for_host)),
        )
    }

    /// A `TextRun` has no Markdown. A template may, so it stays in a `TextBlock`.
    fn adaptive_card(&self, title: &str, text: &str) -> Value {
        let run = |text: &str, weight: &str| {
            let run = json!({ "type": "TextRun", "text": text, "weight": weight });
            json!({ "type": "RichTextBlock", "inlines": [run] })
        };
        let mut blocks = vec![run(title, "Bolder")];
        match self.receiver.template {
            Some(_) => blocks.push(
                json!({ "type": "TextBlock", "text": text.replace('\n', "\n\n"), "wrap": true }),
            ),
            None => blocks.extend(text.lines().map(|line| run(line, "Default"))),
        }
        let mut card = json!({
            "type": "AdaptiveCard", "version": "1.2", "body": blocks,
            "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        });
        if let Some(url) = &self.line.url {
            card["actions"] =
                json!([{ "type": "Action.OpenUrl", "title": "Open the page", "url": url }]);
        }
        let attachment =
            json!({ "contentType": "application/vnd.microsoft.card.adaptive", "content": card });
        json!({ "type": "message", "attachments": [attachment] })
    }

    pub fn by_level<T>(&self, info: T, warn: T, error: T) -> T {
        match self.line.level {
            // A question must not arrive in silence.
            EventLevel::Info if self.line.asks_approval() => warn,
            EventLevel::Info => info,
            EventLevel::Warn => warn,
            EventLevel::Error => error,
        }
    }
}

/// Puts a heading before a text. The joint is a piece of its own, so that a cut heading keeps it.
fn headed(heading: &str, joint: &str, rest: Vec<Piece>) -> Vec<Piece> {
    let head = [heading, joint].map(|text| Piece::new(Role::Frame, text));
    head.into_iter().chain(rest).collect()
}

/// Completes a path. A last segment like `{sha}`, copied from the API documentation, is dropped.
fn ending_in(path: &str, end: &str) -> String {
    let path = path.rsplit_once("/{").map_or(path, |(before, _)| before);
    format!("{}{end}", path.strip_suffix(end).unwrap_or(path))
}

/// Escapes a text without control characters for the inside of a JSON string.
fn escape_json(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}
