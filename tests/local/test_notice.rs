//! `renew test-notice`, with receivers on loopback and real commands.

use std::fs;
use std::process::Command;

use renew_test_kit::fake_http;
use serde_json::{Value, json};
use tempfile::TempDir;

const TOKEN: &str = "tk_9f8e7d";

struct Host(TempDir);

impl Host {
    fn new(notify: Value) -> Host {
        let dir = tempfile::tempdir().unwrap();
        let services = json!([{ "name": "shop", "compose_files": ["c.yaml"] }]);
        let config = json!({ "state_dir": "state", "notify": notify, "services": services });
        fs::write(dir.path().join("renew.json"), config.to_string()).unwrap();
        Host(dir)
    }

    /// Returns standard output and standard error. No call may show a token or store anything.
    #[track_caller]
    fn test(&self, options: &[&str], code: i32) -> [String; 2] {
        let mut renew = Command::new(env!("CARGO_BIN_EXE_renew"));
        renew.arg("test-notice").args(options).current_dir(&self.0).env_clear();
        renew.env("PATH", "/usr/bin:/bin").env("RUST_LOG", "trace");
        renew.env("DOCKER_HOST", format!("unix://{}/no.sock", self.0.path().display()));
        let done = renew.output().unwrap();
        let said = [done.stdout, done.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(done.status.code(), Some(code), "{said:?}");
        assert!(!said.concat().contains(TOKEN), "{said:?}");
        assert!(!self.0.path().join("state").exists(), "nothing is stored");
        said
    }

    #[track_caller]
    fn document(&self, code: i32) -> Value {
        let [out, _] = self.test(&["--json"], code);
        let document: Value = serde_json::from_str(&out).unwrap();
        assert_eq!(document["ok"], code == 0);
        document
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join(name)).unwrap()
    }
}

/// A receiver that asks for a wait, and repeats the token of its address.
fn server(status: u16) -> (String, fake_http::Log) {
    let (port, log) = fake_http::tcp(move |asked, out| {
        fake_http::answer(out, status, &[("Retry-After", "1")], &asked.line)
    });
    (format!("http://127.0.0.1:{port}/{TOKEN}?chat_id=1&routing_key={TOKEN}"), log)
}

#[test]
fn every_kind_gets_one_notice_unless_it_keeps_state() {
    for kind in renew_core::config::NotifyKind::WORDS {
        let (url, log) = server(202);
        let [out, _] =
            Host::new(json!([{ "kind": kind, "url": url, "on": ["stale"] }])).test(&[], 0);
        if ["alertmanager", "pagerduty", "github", "gitea", "gitlab"].contains(kind) {
            assert!(out.starts_with(&format!("notify[0] ({kind}) skipped: ")), "{out}");
            assert_eq!(log.all().len(), 0);
            continue;
        }
        assert_eq!(out, format!("notify[0] ({kind}) delivered: it answered 202\n"));
        let [asked] = &log.all()[..] else { panic!("{kind}: {:?}", log.lines()) };
        assert!(String::from_utf8_lossy(&asked.body).contains("sends a test notice"), "{kind}");
    }
}

#[test]
fn a_receiver_that_fails_gets_one_try_and_stops_no_other() {
    let servers = [401, 429, 500, 200].map(server);
    let mut notify = Vec::from_iter(servers.iter().map(|(url, _)| json!({ "url": url })));
    notify.push(json!({ "url_file": "missing" }));
    notify
        .push(json!({ "command": ["sh", "-c", "echo try >> tries; echo $0 >&2; exit 3", TOKEN] }));
    let host = Host::new(json!(notify));
    let document = host.document(1);
    let expected = [
        ("failed", "401; check the token"),
        ("failed", "429"),
        ("failed", "500"),
        ("delivered", "200"),
        ("failed", "cannot read"),
        ("failed", "exit code 3"),
    ];
    for (index, (result, words)) in expected.into_iter().enumerate() {
        let receiver = &document["receivers"][index];
        assert_eq!(receiver["result"], result, "{receiver}");
        assert!(receiver["message"].as_str().unwrap().contains(words), "{receiver}");
    }
    assert_eq!(servers.map(|(_, log)| log.all().len()), [1; 4]);
    assert_eq!(host.read("tries"), "try\n");
}

#[test]
fn mail_gets_the_title_as_a_header_and_as_a_whole_argument() {
    let script = r#"cat > mail; printf '%s\n' "$0" '{title}' > arguments"#;
    let host = Host::new(
        json!([{ "command": ["sh", "-c", script, "{title}"], "template": "Subject: {title}\n" }]),
    );
    host.test(&[], 0);
    let title = format!("{}: renew sends a test notice", renew_base::sys::env::hostname());
    assert_eq!(host.read("mail"), format!("Subject: {title}\n"));
    assert_eq!(host.read("arguments"), format!("{title}\n{{title}}\n"), "no script is rewritten");
}

#[test]
fn a_configuration_without_a_usable_receiver_says_so() {
    for (notify, words) in [(json!([]), "has no receiver"), (json!([{}]), "notify[0]")] {
        let host = Host::new(notify);
        let [_, err] = host.test(&[], 1);
        assert!(err.contains(words), "{err}");
        assert_eq!(host.document(1)["errors"][0]["reason"], "config");
    }
}
