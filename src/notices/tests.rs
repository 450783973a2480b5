//! Every preset against a receiver on loopback, and the limits of delivery.

use std::fs;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};

use super::Outbox;

mod cuts;
mod forges;
mod receivers;

use renew_base::sys::time::clock::Clock;
use renew_core::config::{self, Config, NotifyKind};
use renew_core::events::{self, EventLine};
use renew_core::state::StateDir;
use renew_test_kit::fake_http;
use renew_test_kit::fake_http::{Asked, Log};

const COMMIT: &str = "4f1c2ab90d7e0000000000000000000000000000";
const TITLE: &str = "alpha: shop rolled back";
const BODY: &str = "web exited\nLast output of web:\n| starting\n| no such table\n\
    What to do: push a fix\nReason: exited\nCommit: 4f1c2ab90d7e by Ada: Update web\n\
    Image of web: web:1 → web:2\nDetails: `renew why shop`";

/// A clock that records pauses in place of waiting, and whose wall time can be set ahead.
#[derive(Default)]
struct Pauses(Mutex<Vec<Duration>>, Mutex<Duration>);

impl Clock for Pauses {
    fn now(&self) -> DateTime<Utc> {
        failed().ts + *self.1.lock().unwrap()
    }
    fn monotonic(&self) -> Duration {
        self.0.lock().unwrap().iter().sum()
    }
    fn sleep(&self, pause: Duration) {
        self.0.lock().unwrap().push(pause);
    }
}

struct Host {
    dir: tempfile::TempDir,
    config: Config,
    pauses: Arc<Pauses>,
    outbox: Arc<Outbox>,
}

impl Host {
    fn new(notify: Value) -> Host {
        Host::with(json!({ "notify": notify }))
    }

    fn with(mut settings: Value) -> Host {
        let dir = tempfile::tempdir().unwrap();
        settings["state_dir"] = json!("s");
        settings["services"] = json!([{ "name": "shop", "compose_files": ["c.yaml"] }]);
        let text = settings.to_string();
        let loaded = config::parse(text.as_bytes(), &dir.path().join("renew.json")).unwrap();
        let config = Config { path: config::SYSTEM_FILE.into(), ..loaded.config };
        StateDir::at(&config.state_dir).prepare().unwrap();
        fs::write(dir.path().join("token"), "tk_9f8e7d\n").unwrap();
        let pauses = Arc::new(Pauses::default());
        Host { dir, config, outbox: Outbox::new(pauses.clone()), pauses }
    }

    /// Sends the lines, and returns the messages about notices that were given up.
    fn send(&self, lines: &[EventLine]) -> Vec<String> {
        lines.iter().for_each(|line| self.outbox.post(&self.config, line));
        self.outbox.close(Duration::from_secs(300));
        let stored = events::read_after(&StateDir::at(&self.config.state_dir), None, 99).unwrap();
        stored.into_iter().map(|line| line.msg).collect()
    }
}

/// The example of a rollback, with other values for some keys.
fn line(changes: Value) -> EventLine {
    let mut line: Value =
        serde_json::from_str(include_str!("../../tests/golden/event-v1.json")).unwrap();
    line.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    serde_json::from_value(line).unwrap()
}

fn failed() -> EventLine {
    line(json!({}))
}

fn changed() -> EventLine {
    line(json!({ "event": "changed", "level": "info", "result": "changed" }))
}

fn recovered(from: &str) -> EventLine {
    line(json!({ "event": "recovered", "reason": "recovered", "level": "info", "result": "ok",
        "closes": from, "opened_as": ["failed"] }))
}

fn server(status: u16, headers: &'static [(&str, &str)]) -> (String, Log) {
    let (port, log) =
        fake_http::tcp(move |asked, out| fake_http::answer(out, status, headers, &asked.line));
    (format!("http://127.0.0.1:{port}"), log)
}

/// The requests that a receiver at `path` gets.
fn received(mut receiver: Value, path: &str, lines: &[EventLine]) -> Vec<Asked> {
    let (url, log) = server(200, &[]);
    receiver["url"] = json!(url + path);
    assert_eq!(Host::new(json!([receiver])).send(lines), [""; 0]);
    log.all()
}

fn body(asked: &Asked) -> Value {
    serde_json::from_slice(&asked.body).unwrap()
}

fn values(all: &[Asked], pointer: &str) -> Value {
    all.iter().map(|asked| body(asked).pointer(pointer).cloned()).collect()
}

#[test]
fn every_preset_links_to_the_page() {
    let url = "https://renew.example.org/services/shop";
    let lines = [line(json!({ "url": url }))];
    for (kind, path, pointer) in [
        ("ntfy", "/ops", "/click"),
        ("gotify", "/message", "/extras/client::notification/click/url"),
        ("teams", "/hook", "/attachments/0/content/actions/0/url"),
        ("json", "/hook", "/url"),
    ] {
        assert_eq!(values(&received(json!({ "kind": kind }), path, &lines), pointer), json!([url]));
    }
    let long =
        [line(json!({ "url": url, "msg": "x".repeat(5000), "resolution": "y ".repeat(5000) }))];
    for (receiver, pointer) in [
        (json!({ "kind": "discord" }), "/content"),
        (json!({ "kind": "slack", "template": "Page: {url}" }), "/text"),
    ] {
        let text = values(&received(receiver, "/hook", &long), pointer)[0].take();
        assert!(text.as_str().unwrap().ends_with(&format!("Page: {url}")), "{text}");
    }
}

#[test]
fn an_alert_links_to_the_page_of_its_service_or_of_the_host() {
    let web = json!({ "url": "https://renew.example.org", "listen": "127.0.0.1:9001" });
    for (kind, pointer) in [("alertmanager", "/0/generatorURL"), ("pagerduty", "/links/0/href")] {
        for (service, path) in [(json!("shop"), "/services/shop"), (Value::Null, "/")] {
            let (url, log) = server(200, &[]);
            let notify = json!([{ "kind": kind, "url": url + "/?routing_key=k" }]);
            let host = Host::with(json!({ "notify": notify, "web": web }));
            host.send(&[line(json!({ "service": service }))]);
            let expected = format!("https://renew.example.org{path}");
            assert_eq!(values(&log.all(), pointer), json!([expected]), "{kind}");
        }
    }
}

#[test]
fn every_preset_sends_the_request_that_its_service_documents() {
    let (whole, at) = (format!("{TITLE}\n{BODY}"), "2026-03-01T03:00:00Z");
    let quoted = whole
        .replace("Ada: Update web", "`Ada`: `Update web`")
        .replace("starting", "`starting`")
        .replace("no such table", "`no such table`");
    let run = |text: &str, weight| json!({ "type": "RichTextBlock", "inlines": [{ "type": "TextRun", "text": text, "weight": weight }] });
    let card: Vec<Value> = [run(TITLE, "Bolder")]
        .into_iter()
        .chain(BODY.lines().map(|line| run(line, "Default")))
        .collect();
    #[rustfmt::skip]
    let cases = [
        ("json", "/in?a=b", "POST /in?a=b", json!(failed())),
        ("ntfy", "/sub/ops", "POST /sub/", json!({ "topic": "ops", "title": TITLE, "message": BODY,
            "priority": 4, "tags": ["rotating_light"] })),
        ("gotify", "/", "POST /message", json!({ "title": TITLE, "message": BODY, "priority": 8 })),
        ("slack", "/services/T/B/x", "POST /services/T/B/x", json!({ "text": quoted })),
        ("discord", "/api/webhooks/1/x", "POST /api/webhooks/1/x?wait=true",
            json!({ "content": quoted, "allowed_mentions": { "parse": [] }, "flags": 4 })),
        ("telegram", "/bot1:x?chat_id=-42", "POST /bot1:x/sendMessage?chat_id=-42",
            json!({ "chat_id": "-42", "text": whole, "disable_web_page_preview": true })),
        ("matrix", "/_matrix/client/v3/rooms/!r:h",
            "PUT /_matrix/client/v3/rooms/!r:h/send/m.room.message/renew-alpha-1772334000000-7",
            json!({ "msgtype": "m.text", "body": whole, "m.mentions": {} })),
        ("teams", "/invoke?sig=x", "POST /invoke?sig=x", json!({ "type": "message", "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "content": { "type": "AdaptiveCard", "version": "1.2",
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "body": card } }] })),
        ("apprise", "/notify/ops", "POST /notify/ops",
            json!({ "title": TITLE, "body": BODY, "type": "failure" })),
        ("alertmanager", "", "POST /api/v2/alerts", json!([{
            "labels": { "alertname": "exited", "job": "renew", "host": "alpha", "service": "shop" },
            "annotations": { "summary": TITLE, "description": BODY },
            "startsAt": at, "endsAt": "2026-03-01T06:00:00Z" }])),
        ("pagerduty", "/v2/enqueue?routing_key=k", "POST /v2/enqueue", json!({
            "routing_key": "k", "event_action": "trigger", "dedup_key": "alpha/shop/exited",
            "payload": { "summary": "alpha: shop rolled back: web exited", "source": "alpha",
                "component": "shop", "severity": "error", "timestamp": at,
                "custom_details": { "details": BODY } } })),
    ];
    assert_eq!(
        [&cases.each_ref().map(|case| case.0)[..], &forges::KINDS].concat(),
        NotifyKind::WORDS
    );
    for (kind, path, request, expected) in cases {
        let all = received(json!({ "kind": kind }), path, &[failed()]);
        let [asked] = &all[..] else { panic!("{kind}: {all:?}") };
        assert_eq!((asked.line.replace(COMMIT, "ID").as_str(), body(asked)), (request, expected));
        assert_eq!(asked.header("content-type"), Some("application/json"));
    }
}

#[test]
fn a_request_for_approval_says_so_in_its_title_and_is_not_silent() {
    let wait = |reason| {
        line(
            json!({ "event": "deferred", "level": "info", "result": "deferred", "reason": reason }),
        )
    };
    let all = received(
        json!({ "kind": "ntfy", "on": ["deferred"] }),
        "/ops",
        &[wait("needs_approval"), wait("deferred")],
    );
    assert_eq!(
        values(&all, "/title"),
        json!(["alpha: shop needs approval", "alpha: shop deferred"])
    );
    assert!(body(&all[0])["priority"].as_u64() > body(&all[1])["priority"].as_u64());
}

#[test]
fn long_texts_are_cut_to_the_limit_of_the_service() {
    let long = [line(json!({ "msg": "é<".repeat(20_000) }))];
    for (kind, pointer, limit) in [
        ("ntfy", "/message", 4096),
        ("slack", "/text", 35_000),
        ("discord", "/content", 2000),
        ("telegram", "/text", 4096),
        ("pagerduty", "/payload/summary", 1024),
    ] {
        let receiver = json!({ "kind": kind, "template": "{detail}" });
        let texts = values(&received(receiver, "/t?chat_id=1&routing_key=k", &long), pointer);
        let text = texts[0].as_str().unwrap();
        assert!(text.len() <= limit && text.ends_with('…'), "{kind}: {}", text.len());
    }
}

#[test]
fn every_alert_that_is_raised_is_resolved() {
    let other = line(json!({ "reason": "unhealthy", "closes": "exited", "opened_as": ["failed"] }));
    let receiver = json!({ "kind": "pagerduty", "on": ["failed", "changed"],
        "headers": { "x-routing-key": { "file": "token" } } });
    let all = received(receiver, "", &[failed(), other, changed(), recovered("unhealthy")]);
    assert_eq!(values(&all, "/event_action"), json!(["trigger", "trigger", "resolve", "resolve"]));
    assert_eq!(
        values(&all, "/dedup_key"),
        json!(["alpha/shop/exited", "alpha/shop/unhealthy"].repeat(2))
    );
    assert_eq!(body(&all[3])["routing_key"], "tk_9f8e7d");
}

#[test]
fn on_selects_the_events() {
    let mut lines = vec![recovered("exited"), line(json!({ "event": "operator" }))];
    for word in config::NotifyOn::WORDS.iter().filter(|word| **word != "recovered") {
        lines.push(line(json!({ "event": word })));
    }
    let heard = |on: &[&str]| values(&received(json!({ "on": on }), "/", &lines), "/event");
    for word in config::NotifyOn::WORDS {
        let expected = match *word {
            "failed" => json!(["failed", "rolled_back", "quarantined", "disk_low"]),
            "quarantined" => json!(["rolled_back", "quarantined"]),
            word => json!([word]),
        };
        assert_eq!(heard(&[word]), expected);
    }
    assert_eq!(heard(&["stale", "recovered"]), json!(["stale"]), "no end without a beginning");
}

#[test]
fn foreign_text_cannot_break_out_of_a_template() {
    let hostile = [line(json!({ "msg": "\"}\nBcc: x {host} <!here>" }))];
    let sent = |kind, template| {
        received(json!({ "kind": kind, "template": template }), "/", &hostile).remove(0)
    };
    let as_json = sent("json", r#"{"a":{"b":"{detail}"}}"#);
    assert_eq!(body(&as_json), json!({ "a": { "b": "\"}\\nBcc: x {host} <!here>" } }));
    let slack = body(&sent("slack", "<!channel> {detail}"));
    assert_eq!(slack["text"], "<!channel> \"}\\nBcc: x {host} &lt;!here&gt;");
    let plain =
        sent("json", "{host} {service} {event} {result} {reason} {commit} {author} {remedy} {x} {");
    let expected =
        format!("alpha shop rolled_back rolled_back exited {COMMIT} Ada push a fix {{x}} {{");
    assert_eq!(plain.body, expected.as_bytes());
    assert_eq!(plain.header("content-type"), Some("text/plain; charset=utf-8"));
}

#[test]
fn the_address_and_headers_may_come_from_files() {
    let (url, log) = server(200, &[]);
    let headers = json!({ "x-key": { "file": "token" }, "content-type": "a/b" });
    let host = Host::new(
        json!([{ "url_file": "near", "method": "PUT", "headers": headers }, { "url_file": "far" }]),
    );
    fs::write(host.dir.path().join("near"), url + "/hook\n").unwrap();
    fs::write(host.dir.path().join("far"), "http://192.0.2.1/hook").unwrap();
    assert!(host.send(&[failed()]).concat().contains("\"allow_http\": true"));
    let asked = &log.all()[0];
    assert_eq!(asked.line, "PUT /hook");
    assert_eq!(
        [asked.header("x-key"), asked.header("content-type")],
        [Some("tk_9f8e7d"), Some("a/b")]
    );
}

#[test]
fn tries_are_bounded_and_the_error_shows_no_token() {
    let cases: [(u16, &[_], &[u64]); 8] = [
        (503, &[], &[2, 15]),
        (429, &[("Retry-After", "86400")], &[]),
        (429, &[("Retry-After", "250")], &[250, 250]),
        (403, &[("Retry-After", "299.5")], &[299, 299]),
        (429, &[("Retry-After", "0")], &[2; 10]),
        (503, &[("Retry-After", "Sun, 01 Mar 2026 03:06:40 GMT")], &[400]),
        (401, &[], &[]),
        (307, &[("Location", "/other")], &[]),
    ];
    for (status, headers, pauses) in cases {
        let (url, log) = server(status, headers);
        let host = Host::new(json!([{ "url": url + "/tk_9f8e7d", "kind": "matrix" }]));
        let errors = host.send(&[failed()]);
        let [error] = &errors[..] else { panic!("{errors:?}") };
        assert!(error.contains(&format!("answered {status}")) && !error.contains("tk_"), "{error}");
        assert_eq!(log.lines(), vec![log.lines()[0].clone(); pauses.len() + 1], "the same id");
        let waited: Vec<_> = host.pauses.0.lock().unwrap().iter().map(Duration::as_secs).collect();
        assert_eq!(waited, pauses);
    }
}

#[test]
fn a_404_is_tried_again_only_if_the_receiver_has_worked_and_by_a_daemon_for_five_minutes() {
    let statuses = Arc::new(Mutex::new(Vec::new()));
    let script = Arc::clone(&statuses);
    let (port, log) = fake_http::tcp(move |_, out| {
        fake_http::answer(out, script.lock().unwrap().pop().unwrap_or(404), &[], "");
    });
    let mut host = Host::new(json!([{ "url": format!("http://127.0.0.1:{port}/in") }]));
    let mut send = |outbox: fn(Arc<dyn Clock>) -> Arc<Outbox>, answers: &[u16]| {
        *statuses.lock().unwrap() = answers.iter().rev().copied().collect();
        host.pauses.0.lock().unwrap().clear();
        host.outbox = outbox(host.pauses.clone());
        let before = log.all().len();
        let n_lost = host.send(&[failed()]).len();
        (log.all().len() - before, host.pauses.monotonic().as_secs(), n_lost)
    };
    assert_eq!(send(Outbox::for_daemon, &[]), (1, 0, 1), "the address may be wrong");
    assert_eq!(send(Outbox::new, &[200]), (1, 0, 1));
    assert_eq!(send(Outbox::new, &[404, 404, 200]), (3, 17, 1));
    assert_eq!(send(Outbox::for_daemon, &[404, 502, 404, 404, 200]), (5, 47, 1));
    assert_eq!(send(Outbox::for_daemon, &[]), (22, 302, 2));
}

#[test]
fn a_command_gets_the_notice_on_its_input() {
    let mut host = Host::new(json!([
        { "command": ["tee", "got"], "template": "Subject: {service}\n\n{detail}\n" },
        { "command": ["sh", "-c", "echo $0 >&2; exit 3", "tk_9f8e7d"] },
    ]));
    host.config.path = host.dir.path().join("renew.json");
    let error = host.send(&[failed()]).concat();
    assert!(error.contains("exit code 3") && !error.contains("tk_"), "{error}");
    assert_eq!(fs::read(host.dir.path().join("got")).unwrap(), b"Subject: shop\n\nweb exited\n");
}

#[test]
fn a_full_queue_drops_its_oldest_notices() {
    let (gate, (arrived, arrival)) = (Arc::new(Mutex::new(())), channel());
    let (closed, shared) = (gate.lock().unwrap(), Arc::clone(&gate));
    let (port, log) = fake_http::tcp(move |_, out| {
        arrived.send(()).unwrap();
        drop(shared.lock());
        fake_http::answer(out, 200, &[], "");
    });
    let host = Host::new(json!([{ "url": format!("http://127.0.0.1:{port}/") }]));
    host.outbox.post(&host.config, &failed());
    arrival.recv_timeout(Duration::from_secs(60)).unwrap();
    (1..=130).for_each(|seq| host.outbox.post(&host.config, &line(json!({ "seq": seq }))));
    drop(closed);
    assert_eq!(host.send(&[]), ["notify[0]: the queue was full; notices dropped: 30"]);
    assert_eq!(values(&log.all()[1..], "/seq"), (31..=130).collect::<Value>());
}

#[test]
fn commands_name_a_configuration_that_renew_would_not_find() {
    let (url, log) = server(200, &[]);
    let mut host = Host::new(json!([{ "url": url, "kind": "slack" }]));
    host.config.path = "/etc/renew/lab.json".into();
    host.send(&[failed()]);
    assert!(body(&log.all()[0]).to_string().contains("why shop --config /etc/renew/lab.json`"));
}

#[test]
fn a_person_hears_of_a_failure_once_and_first_what_runs() {
    let host = Host::new(json!(
        ["ntfy", "json"].map(|kind| json!({"kind": kind, "url": "http://127.0.0.1:1/topic"}))
    ));
    let (phone, program) = (&host.config.notify[0], &host.config.notify[1]);
    let again =
        line(json!({"event": "quarantined", "same_failure": true, "opened_as": ["failed"]}));
    assert_eq!([phone, program].map(|it| super::is_wanted(it, &again)), [false, true]);

    let mut failure = line(json!({"runs_now": "The old version serves."}));
    let evidence = &mut failure.change.as_mut().unwrap().evidence[0];
    (evidence.output, evidence.health) = (
        ["too new", "at line 3", "****"].map(String::from).into(),
        vec!["refused".into(), "  -> start it".into()],
    );
    let body = |line| {
        super::preset::Notice { receiver: phone.clone(), line, config: host.config.path.clone() }
            .body()
    };
    let text = body(failure.clone());
    assert!(
        text.starts_with("The old version serves.\n")
            && text.contains("web:\n| too new\n| at line 3\nHealth check of web: refused"),
        "{text}"
    );
    let text = body(line(json!({"reason": "local_url"})));
    assert!(text.contains("Reason: a site or URL does not answer"), "{text}");
    let actions = &mut failure.change.as_mut().unwrap().actions;
    actions.push(actions[0].clone());
    actions[1].compose_service = "worker".into();
    let text = body(failure.clone());
    assert!(
        text.contains("Image of web, worker: ") && text.matches("web:2").count() == 1,
        "{text}"
    );
    assert!(!body(EventLine { level: events::EventLevel::Info, ..failure }).contains("too new"));
}
