//! The statuses of commits, against a forge on loopback.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use super::{COMMIT, Host, body, changed, failed, received, server};
use crate::notices::courier::{catch_up, is_behind};
use crate::notices::deliver::Post;
use crate::notices::forge;
use crate::notices::host_status::{self, Present};
use renew_base::sys::disk::fs::real;
use renew_base::sys::env::hostname;
use renew_base::sys::exec::SystemExec;
use renew_core::state::events::receivers::{PendingStatus, ReceiverState};
use renew_test_kit::fake_http::{self, Log};

pub const KINDS: [&str; 3] = ["github", "gitea", "gitlab"];

impl Host {
    fn with_forge(kind: &str, path: &str, status: u16) -> (Host, Log) {
        let (url, log) = server(status, &[]);
        (Host::new(json!([{ "kind": kind, "url": url + path }])), log)
    }

    fn post<T>(&self, work: impl FnOnce(&Post<'_>) -> T) -> T {
        work(&Post::new(
            &self.config,
            &self.config.notify[0],
            &SystemExec::default(),
            &*self.pauses,
        ))
    }

    /// Stores a head with two services that no run has compared. A `refusal` makes it fail.
    fn fetch(&self, commit: &str, refusal: Option<&str>) {
        self.fetch_after(commit, refusal, json!([]));
    }

    /// The same with the heads that the host has `seen`.
    fn fetch_after(&self, commit: &str, refusal: Option<&str>, seen: Value) {
        let service = json!({ "duty": "deploy", "layout": "" });
        let head = json!({ "commit": commit, "tree": commit, "subject": "", "author": "", "seen": seen,
            "refusal": refusal, "services": { "blog": service, "shop": service }, "unchanged": [] });
        let file =
            json!({ "format": 1, "configs": { real(&self.config.path).to_string_lossy(): head } });
        fs::create_dir_all(self.config.state_dir.join("cache")).unwrap();
        fs::write(self.config.state_dir.join("cache/newest"), file.to_string()).unwrap();
    }

    fn catch_up(&self) -> bool {
        self.post(|post| catch_up(&self.config, post).is_ok())
    }

    fn is_behind(&self) -> bool {
        is_behind(&self.config, &self.config.notify[0], &*self.pauses)
    }
}

/// Each request as its commit, the end of its name and its state.
fn statuses(log: &Log) -> Vec<String> {
    let words = log.all().into_iter().map(|asked| {
        let (commit, body) = (asked.line.rsplit('/').next().unwrap().to_owned(), body(&asked));
        let name = body["context"].as_str().unwrap().replacen(&format!("/{}", hostname()), "", 1);
        format!("{commit} {name} {}", body["state"].as_str().unwrap())
    });
    words.collect()
}

#[test]
fn a_forge_that_has_worked_gets_its_verdict_after_a_404() {
    let is_routed = Arc::new(AtomicBool::new(true));
    let routes = Arc::clone(&is_routed);
    let (port, log) = fake_http::tcp(move |asked, out| {
        let is_found = routes.load(Ordering::SeqCst) && !asked.line.ends_with("/gone");
        fake_http::answer(out, if is_found { 201 } else { 404 }, &[], "");
    });
    let url = format!("http://127.0.0.1:{port}/api/v1/repos/o/r");
    let host = Host::new(json!([{ "kind": "gitea", "url": url }]));
    host.fetch("c1", None);
    assert!(host.catch_up());
    is_routed.store(false, Ordering::SeqCst);
    host.fetch("c1", Some("a failure"));
    assert!(!host.catch_up() && host.is_behind());
    is_routed.store(true, Ordering::SeqCst);
    assert!(host.catch_up() && !host.is_behind());
    assert_eq!(statuses(&log).last().unwrap(), "c1 renew failure");

    // A commit that a forced push has taken from the forge is not asked for without end.
    host.fetch("gone", None);
    assert!(!host.catch_up());
    host.fetch("c2", None);
    assert!(host.catch_up() && !host.is_behind());
}

#[test]
fn each_forge_gets_the_request_that_it_documents() {
    for (kind, path, request, state) in [
        ("github", "/repos/o/r/statuses/{sha}", "POST /repos/o/r/statuses/c1", "failure"),
        ("gitea", "/api/v1/repos/o/r", "POST /api/v1/repos/o/r/statuses/c1", "failure"),
        ("gitlab", "/api/v4/projects/7/", "POST /api/v4/projects/7/statuses/c1", "failed"),
    ] {
        let (host, log) = Host::with_forge(kind, path, 200);
        host.fetch("c1", Some(&"é<".repeat(200)));
        assert!(host.catch_up() && !host.is_behind());
        let [_, asked] = &log.all()[..] else { panic!("{kind}: {:?}", log.all()) };
        assert_eq!((asked.line.as_str(), &body(asked)["state"]), (request, &json!(state)));
        let text = body(asked)["description"].as_str().unwrap().to_owned();
        assert!(text.len() <= 140 && text.ends_with('…'), "{text}");
    }
}

#[test]
fn a_forge_hears_of_no_event() {
    assert_eq!(received(json!({ "kind": "github" }), "/r", &[failed(), changed()]).len(), 0);
}

#[test]
fn a_forge_gets_no_status_for_a_commit_that_only_this_host_has() {
    for in_branch in [false, true] {
        let (host, _) = Host::with_forge("gitea", "", 200);
        host.fetch(COMMIT, None);
        let target = json!({ "format": 1, "push": { "commit": COMMIT, "tree": COMMIT,
            "operator": "ann", "run": "1", "at": failed().ts, "in_branch": in_branch } });
        fs::write(host.config.state_dir.join("pushed.json"), target.to_string()).unwrap();
        assert_eq!(host.is_behind(), in_branch);
    }
}

#[test]
fn a_refused_status_waits_and_a_lost_one_does_not() {
    for (kind, status, is_taken, is_due) in [
        ("gitlab", 409, false, true),
        ("gitlab", 400, true, false),
        ("github", 400, false, false),
        ("github", 502, false, true),
    ] {
        let (host, _) = Host::with_forge(kind, "", status);
        host.fetch("c1", None);
        assert_eq!((host.catch_up(), host.is_behind()), (is_taken, is_due), "{kind} {status}");
    }
}

#[test]
fn a_pending_status_of_an_earlier_release_is_followed_and_ended() {
    for (kind, of_service, of_host) in [
        ("gitlab", "canceled", "canceled"),
        ("gitea", "warning", "error"),
        ("github", "error", "error"),
    ] {
        let (host, log) = Host::with_forge(kind, "", 200);
        let context = format!("renew/{}/shop", hostname());
        let stored = |commit: &str| PendingStatus {
            context: context.clone(),
            commit: commit.to_owned(),
            service: "shop".to_owned(),
        };
        let mut own = ReceiverState::default();
        own.pending = vec![stored("c0"), stored("c1")];
        for commit in ["c1", "c1", "c2"] {
            host.fetch(commit, None);
            let present = Present::read(&host.config, &own, failed().ts);
            host.post(|post| {
                assert!(host_status::send(&mut own, post, &present, |_| ()).is_ok());
                let outcome = |it: &_| forge::outcome(it, &host.config);
                assert!(forge::end(&mut own.pending, post, &host.config, outcome).is_ok());
            });
        }
        let expected = format!(
            "c1 renew pending, c1 renew/shop pending, c0 renew/shop {of_service}, \
             c2 renew pending, c1 renew {of_host}, c1 renew/shop {of_service}"
        );
        assert_eq!(statuses(&log).join(", "), expected);
        assert!(own.pending.is_empty() && own.services.is_empty());
    }
}

#[test]
fn an_earlier_commit_is_followed_to_its_end_even_if_the_forge_has_not_heard_of_it() {
    let (host, log) = Host::with_forge("gitlab", "", 200);
    let waits = || json!({ "shop": "changes" });
    for (parts, expected) in [
        (vec![waits()], "c0 renew pending"),
        (
            vec![waits(), json!({ "blog": { "failed": "it exited" } }), waits(), json!({})],
            "c3 renew pending, c3 renew success, c1 renew failed, c2 renew pending",
        ),
        (
            vec![json!({}), json!({}), json!({ "shop": "replaced" }), json!({})],
            "c0 renew success, c2 renew canceled",
        ),
    ] {
        let (head, known) = (format!("c{}", parts.len() - 1), statuses(&log).len());
        let seen = parts.iter().enumerate().map(
            |(index, parts)| json!({ "commit": format!("c{index}"), "tree": "", "parts": parts }),
        );
        host.fetch_after(&head, None, seen.collect());
        assert!(host.is_behind() && host.catch_up() && !host.is_behind());
        assert_eq!(statuses(&log)[known..].join(", "), expected);
    }
}
