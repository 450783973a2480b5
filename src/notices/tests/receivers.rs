//! Receivers as people run them: their outages, their odd answers, and the markup that they read.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use super::{Host, body, failed, received, server};
use crate::notices::is_behind;
use renew_base::problem::{Cause, Problem};
use renew_core::config::{Notify, NotifyKind, NotifyOn};
use renew_core::events::{self, Event};
use renew_core::state::StateDir;
use renew_test_kit::fake_http;
use renew_test_kit::fake_http::Log;

/// A host with one receiver whose status can be changed. Only what it takes is logged.
struct Paged {
    host: Host,
    status: Arc<AtomicU16>,
    taken: Arc<std::sync::Mutex<Vec<Value>>>,
}

impl Paged {
    fn new(kind: &str, instance: Option<&str>) -> Paged {
        let (status, taken) =
            (Arc::new(AtomicU16::new(200)), Arc::new(std::sync::Mutex::new(Vec::new())));
        let (told, log) = (Arc::clone(&status), Arc::clone(&taken));
        let (port, _) = fake_http::tcp(move |asked, out| {
            let status = told.load(Ordering::SeqCst);
            log.lock().unwrap().extend((status == 200).then(|| body(asked)));
            fake_http::answer(out, status, &[], "");
        });
        let mut host = Host::new(
            json!([{ "kind": kind, "url": format!("http://127.0.0.1:{port}/?routing_key=k") }]),
        );
        host.config.instance = instance.map(str::to_owned);
        Paged { host, status, taken }
    }

    /// Publishes the state of the host's fetch, and returns the lines of that.
    fn publish(&self, fails: bool) -> Vec<events::EventLine> {
        let state = StateDir::at(&self.host.config.state_dir);
        let last = events::read_after(&state, None, 1).unwrap().pop().map(|line| line.seq);
        let problems =
            Vec::from_iter(fails.then(|| Problem::setup(Cause::GitFetch, "no route", "")));
        events::publish(&self.host.config, failed().ts, None, Event::Pass(&problems));
        events::read_after(&state, last, 9).unwrap()
    }

    /// Runs a pass as a new process would, and returns what the receiver took.
    fn pass(&mut self, fails: bool, status: u16) -> Vec<Value> {
        self.status.store(status, Ordering::SeqCst);
        let Host { config, pauses, .. } = &self.host;
        let outbox = super::Outbox::new(pauses.clone());
        self.publish(fails).iter().for_each(|line| outbox.post(config, line));
        outbox.catch_up(&Arc::new(config.clone()));
        outbox.close(Duration::from_secs(300));
        std::mem::take(&mut self.taken.lock().unwrap())
    }

    fn actions(&mut self, fails: bool, status: u16) -> Vec<String> {
        let host = renew_base::sys::env::hostname();
        let words = |it: &Value| {
            format!("{} {}", it["event_action"], it["dedup_key"]).replace('"', "").replacen(
                &format!(" {host}"),
                " H",
                1,
            )
        };
        self.pass(fails, status).iter().map(words).collect()
    }
}

#[test]
fn pagerduty_ends_up_right_after_an_outage_at_either_end() {
    let mut paged = Paged::new("pagerduty", None);
    for (fails, status, expected) in [
        (true, 503, &[][..]),
        (true, 200, &["trigger H/renew/git_fetch"]),
        (true, 200, &[]),
        (false, 503, &[]),
        (false, 400, &[]),
        (false, 200, &["resolve H/renew/git_fetch"]),
        (false, 200, &[]),
    ] {
        assert_eq!(paged.actions(fails, status), expected);
    }
    // The process dies between the event and its notice, at the beginning and at the end.
    for (fails, expected) in [(true, "trigger"), (false, "resolve")] {
        paged.publish(fails);
        assert_eq!(paged.actions(fails, 200), [format!("{expected} H/renew/git_fetch")]);
    }
    let Host { config, pauses, .. } = &paged.host;
    assert!(!is_behind(config, &config.notify[0], pauses.as_ref()));
    let file = std::fs::read_dir(config.state_dir.join("receivers")).unwrap().next().unwrap();
    let left = std::fs::read_to_string(file.unwrap().path()).unwrap();
    assert!(!left.contains("git_fetch"), "{left}");
}

#[test]
fn alertmanager_gets_a_firing_alert_in_every_pass() {
    let mut paged = Paged::new("alertmanager", Some("shop"));
    paged.pass(true, 200);
    let [again] = &paged.pass(true, 200)[..] else { panic!("not one request") };
    assert_eq!(again[0]["labels"]["instance"], "shop");
    assert_eq!(again[0]["endsAt"], "2026-03-01T06:00:00Z");
    paged.pass(false, 503);
    // No end may lie in the future of a server whose clock is behind.
    for (minutes, end) in
        [(0, "2026-03-01T02:59:00Z"), (3, "2026-03-01T03:00:00Z"), (6, "2026-02-28T03:06:00Z")]
    {
        *paged.host.pauses.1.lock().unwrap() = Duration::from_secs(60 * minutes);
        assert_eq!(paged.pass(false, 200)[0][0]["endsAt"], end);
    }
    assert_eq!(paged.pass(false, 200), [Value::Null; 0]);
}

#[test]
fn two_entries_for_one_service_keep_their_own_alerts() {
    let mut paged = Paged::new("pagerduty", None);
    let first = paged.host.config.notify[0].clone();
    paged.host.config.notify.push(Notify { on: vec![NotifyOn::Refused], ..first });
    assert_eq!(paged.actions(true, 200), ["trigger H/renew/git_fetch"]);
    assert_eq!(paged.actions(true, 200), [""; 0]);
}

#[test]
fn an_alert_from_before_the_instance_ends_under_its_old_key() {
    let mut paged = Paged::new("pagerduty", None);
    paged.publish(true);
    paged.host.config.instance = Some("shop".to_owned());
    assert_eq!(paged.actions(false, 200), ["resolve H/renew/git_fetch"]);
    assert_eq!(paged.actions(true, 200), ["trigger H/shop/renew/git_fetch"]);
    assert_eq!(paged.actions(false, 200), ["resolve H/shop/renew/git_fetch"]);
}

/// All strings of a document.
fn texts(document: &Value) -> String {
    match document {
        Value::String(text) => format!("{text}\n"),
        Value::Array(items) => items.iter().map(texts).collect(),
        Value::Object(members) => members.values().map(texts).collect(),
        _ => String::new(),
    }
}

#[test]
fn foreign_text_mentions_nobody_and_hides_no_link() {
    let foreign =
        "` @channel <!here> <@U1> [a](http://x) [b] (http://x) <http://x|c> [d]: http://x __init__";
    let mut hostile = failed();
    let change = hostile.change.as_mut().unwrap();
    (change.author, change.subject) = (Some(foreign.into()), Some(foreign.into()));
    change.evidence[0].output = vec![foreign.into()];
    hostile.msg = foreign.into();
    for kind in NotifyKind::WORDS.iter().filter(|it| !super::forges::KINDS.contains(it)) {
        for template in [Value::Null, json!("{author} {detail}")] {
            let mut receiver = json!({ "kind": kind, "template": template });
            receiver.as_object_mut().unwrap().retain(|_, value| !value.is_null());
            let all =
                received(receiver, "/t?chat_id=1&routing_key=k", std::slice::from_ref(&hostile));
            let sent = serde_json::from_slice(&all[0].body)
                .map_or_else(|_| String::from_utf8_lossy(&all[0].body).into(), |it| texts(&it));
            assert!(sent.contains("channel"), "{kind}: {sent}");
            assert_eq!(sent.contains(foreign), *kind == "json", "{kind}: {sent}");
            for live in ["@channel", "<!", "<@", "](", "] (", "<http", "]:"] {
                assert_eq!(sent.contains(live), *kind == "json", "{live} in {kind}: {sent}");
            }
        }
    }
}

fn answering(kind: &str, status: u16, lines: &[events::EventLine]) -> (String, Log) {
    let (url, log) = server(status, &[]);
    (Host::new(json!([{ "kind": kind, "url": url }])).send(lines).concat(), log)
}

#[test]
fn each_service_has_its_own_meaning_of_a_status() {
    for (kind, status, line, tries, words) in [
        ("apprise", 204, failed(), 1, "no configuration for the key"),
        ("apprise", 424, failed(), 3, "behind Apprise"),
        ("slack", 204, failed(), 1, ""),
    ] {
        let (error, log) = answering(kind, status, &[line]);
        assert_eq!(log.all().len(), tries, "{kind} {status}");
        assert!(error.contains(words) && error.is_empty() == words.is_empty(), "{kind}: {error}");
    }
}

#[test]
fn a_password_in_the_address_is_decoded() {
    let (url, log) = server(200, &[]);
    Host::new(json!([{ "url": url.replace("//", "//u:p%2Fss%40word@") }])).send(&[failed()]);
    assert_eq!(log.all()[0].header("authorization"), Some("Basic dTpwL3NzQHdvcmQ="));
}

#[test]
fn plain_http_to_another_host_needs_allow_http() {
    let parse = |receiver: Value| {
        let services = json!([{ "name": "shop", "compose_files": ["c.yaml"] }]);
        let text = json!({ "notify": [receiver], "services": services }).to_string();
        renew_core::config::parse(text.as_bytes(), "/etc/renew/renew.json".as_ref())
    };
    let errors = parse(json!({ "url": "http://nas.lan/ops" })).unwrap_err();
    assert!(errors[0].hint.as_ref().unwrap().contains("allow_http"), "{errors:?}");
    assert!(parse(json!({ "url": "http://nas.lan/ops", "allow_http": true })).is_ok());
}
