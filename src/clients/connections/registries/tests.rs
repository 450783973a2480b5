//! A host whose engine and registries are scripted servers.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::connections::process_cache::ProcessCache;
use crate::connections::{Clients, DockerPlace, EngineAddress, LookupFailureKind as Kind};
use crate::docker::digest::Digest;
use crate::docker::reference::{Named, Reference};
use renew_base::sys::exec::SystemExec;
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_test_kit::fake_http;
use renew_test_kit::fake_http::{Asked, answer};

/// A host with its engine's socket and docker's configuration in a folder.
fn host<'c>(clock: &'c SystemClock, dir: &Path, engine_info: serde_json::Value) -> Clients<'c> {
    let socket = dir.join("docker.sock");
    let engine_info = engine_info.to_string();
    fake_http::unix(&socket, move |asked: &Asked, out: &mut dyn Write| match asked.line.as_str() {
        "GET /_ping" => answer(out, 200, &[("Api-Version", "1.41")], "OK"),
        line if line.ends_with("/info") => answer(out, 200, &[], &engine_info),
        line if line.contains("/distribution/") => lookup(line, out),
        _ => answer(out, 404, &[], "{}"),
    });
    let stop = Stop::default();
    let exec = SystemExec::until(stop.cancel().clone());
    let place = DockerPlace {
        host: EngineAddress::Config(format!("unix://{}", socket.display())),
        config_dir: dir.to_path_buf(),
        auth_config: None,
        helper_env: Vec::new(),
    };
    Clients::new(Arc::new(exec), clock, stop, place)
}

/// The engine's lookups, in the words of a real one. The repository says what happens.
fn lookup(line: &str, out: &mut dyn Write) {
    let found = serde_json::json!({ "Descriptor": { "digest": Digest::of(b"x").as_str() } });
    let (status, message) = match line.split(['/', ':', '@']).nth(5).unwrap_or_default() {
        "open" => return answer(out, 200, &[], &found.to_string()),
        "gone" => (404, "manifest unknown: manifest unknown"),
        "secret" => (401, "unauthorized: authentication required"),
        "busy" => (500, "toomanyrequests: slow down"),
        _ => (500, "x509: certificate signed by unknown authority"),
    };
    answer(out, status, &[], &serde_json::json!({ "message": message }).to_string());
}

fn name(text: &str) -> Named {
    Reference::parse(text).unwrap().named().unwrap().clone()
}

#[test]
fn mirrors_are_asked_while_the_hub_is_rate_limited() {
    let known = Digest::of(b"x");
    let text = known.to_string();
    let (mirror, log) =
        fake_http::tcp(move |_, out| answer(out, 200, &[("Docker-Content-Digest", &text)], ""));
    let (dir, clock) = (tempfile::tempdir().unwrap(), SystemClock::default());
    let mirrors = [format!("http://127.0.0.1:{mirror}/")];
    let about = serde_json::json!({ "RegistryConfig": { "Mirrors": mirrors } });
    let shared = Arc::new(ProcessCache::default());
    let host = host(&clock, dir.path(), about).sharing(&shared);
    shared.note_rate_limit("docker.io", host.clock.monotonic(), Duration::from_secs(300));
    let found = host.registry_digest(&name("nginx"), None, Duration::ZERO);
    assert_eq!(found, Ok(known));
    assert_eq!(log.lines(), ["HEAD /v2/library/nginx/manifests/latest"]);
}

/// A registry that wants a password for `secret`, has `web:1` for another processor and `web:2` for
/// this one, and nothing else.
fn registry(asked: &Asked, out: &mut dyn Write) {
    let made_for = |processor: &str| {
        let digest = Digest::of(b"x");
        let platform = serde_json::json!({ "os": "linux", "architecture": processor });
        serde_json::json!({ "manifests": [{ "digest": digest.as_str(), "platform": platform }] })
    };
    match asked.line.as_str() {
        line if line.contains("/secret/") => {
            answer(out, 401, &[("WWW-Authenticate", "Basic realm=\"r\"")], "");
        }
        line if line.ends_with("/web/manifests/1") => {
            answer(out, 200, &[], &made_for("s390x").to_string());
        }
        line if line.ends_with("/web/manifests/2") => {
            answer(out, 200, &[], &made_for("amd64").to_string());
        }
        _ => answer(out, 404, &[], ""),
    }
}

#[test]
fn the_engine_has_the_last_word_except_on_a_missing_image_or_a_rate_limit() {
    let (dir, clock) = (tempfile::tempdir().unwrap(), SystemClock::default());
    let host = host(&clock, dir.path(), serde_json::json!({}));
    for (own, repository, expected, is_refused) in [
        (418, "open", None, false),
        (403, "open", None, false),
        (404, "open", Some(Kind::NotFound), true),
        (429, "open", Some(Kind::RateLimited), false),
        (500, "gone", Some(Kind::NotFound), false),
        (403, "gone", Some(Kind::NotFound), true),
        (500, "secret", Some(Kind::Denied), false),
        (500, "busy", Some(Kind::RateLimited), false),
        (403, "other", Some(Kind::Unanswered), false),
    ] {
        let wait: &[_] = if own == 429 { &[("Retry-After", "60")] } else { &[] };
        let (port, _) = fake_http::tcp(move |_, out| answer(out, own, wait, ""));
        let tag = format!("127.0.0.1:{port}/{repository}:1");
        for image in [name(&tag), name(&tag).at(&Digest::of(b"x"))] {
            let found = host.registry_digest(&image, None, Duration::ZERO);
            assert_eq!(found.err().map(|failure| failure.kind), expected, "{own} {image}");
        }
        assert_eq!(host.registry_lists(&tag), expected.is_none(), "{own} {tag}");
        assert_eq!(host.refusal(&tag).is_some(), is_refused, "{own} {tag}");
    }
}

#[test]
fn a_refused_pull_is_predicted() {
    let (port, _) = fake_http::tcp(registry);
    let (dir, clock) = (tempfile::tempdir().unwrap(), SystemClock::default());
    let about = serde_json::json!({ "OSType": "linux", "Architecture": "x86_64" });
    let host = host(&clock, dir.path(), about);
    let foreseen = |image: &str| {
        let image = format!("127.0.0.1:{port}/{image}");
        let problem = host.refusal(&image).or_else(|| host.other_platform(&image));
        problem.map(|problem| problem.cause.to_string())
    };
    for (image, reason) in [
        ("web:9", Some("image_not_found")),
        ("secret:1", Some("pull_denied")),
        ("web:1", Some("image_platform")),
        ("web:2", None),
    ] {
        assert_eq!(foreseen(image).as_deref(), reason, "{image}");
    }
    // The pull needs docker's configuration, whatever the registry wants.
    std::fs::write(dir.path().join("config.json"), "{").unwrap();
    assert_eq!(foreseen("web:2").as_deref(), Some("credentials"));
}
