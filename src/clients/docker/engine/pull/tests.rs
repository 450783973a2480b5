//! Pull streams as engines send them, and as they break.

use std::io::Write;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;

use super::{ImagePull, PullFailure, PullProgress, classify};
use crate::docker::credentials::RegistryAuth;
use crate::docker::engine::tests::engine;
use crate::docker::reference::Reference;
use renew_base::sys::exec::Cancel;
use renew_test_kit::fake_http::{Asked, Log, answer};
use renew_test_kit::wait_for;

const STALL: Duration = Duration::from_secs(60);
const HEAD: &[u8] = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n";

/// Pulls to the end, while the pull's time stands still.
fn pull(
    reference: &str,
    auth: Option<&RegistryAuth>,
    script: impl Fn(&Asked, &mut dyn Write) + Send + Sync + 'static,
) -> (Log, Result<PullProgress, PullFailure>) {
    let (_dir, log, engine) = engine("1.41", script);
    let reference = Reference::parse(reference).unwrap();
    let (named, now) = (reference.named().unwrap(), Duration::ZERO);
    let mut pull = ImagePull::start(&engine.unwrap(), named, None, auth, now).unwrap();
    let result =
        wait_for("the end of the pull", || match pull.poll(now, STALL, &Cancel::default()) {
            Ok(is_complete) => is_complete.then(|| Ok(pull.progress())),
            Err(error) => Some(Err(error.failure)),
        });
    (log, result)
}

/// A pull whose engine sends the lines that the test hands it.
struct ScriptedPull {
    pull: ImagePull,
    lines: Sender<String>,
    written: Receiver<()>,
    _dir: tempfile::TempDir,
}

impl ScriptedPull {
    fn start() -> ScriptedPull {
        let ((lines, to_write), (done, written)) = (channel::<String>(), channel());
        let to_write = Mutex::new(to_write);
        let (_dir, _, engine) = engine("1.41", move |_, out| {
            let _ = out.write_all(HEAD);
            for line in to_write.lock().unwrap().iter() {
                let _ = out.write_all(line.as_bytes());
                let _ = done.send(());
            }
        });
        let reference = Reference::parse("a").unwrap();
        let named = reference.named().unwrap();
        let pull = ImagePull::start(&engine.unwrap(), named, None, None, Duration::ZERO).unwrap();
        ScriptedPull { pull, lines, written, _dir }
    }

    /// Has the engine send a line, and polls at `seconds`.
    fn poll_after(&mut self, line: &str, seconds: u64) -> Result<bool, PullFailure> {
        self.lines.send(format!("{line}\n")).unwrap();
        self.written.recv().unwrap();
        let polled = self.pull.poll(Duration::from_secs(seconds), STALL, &Cancel::default());
        polled.map_err(|error| error.failure)
    }
}

#[test]
fn a_pull_to_its_end() {
    let auth = RegistryAuth::Password { user: "u".to_owned(), password: "p".to_owned() };
    let (log, result) = pull("nginx", Some(&auth), |_, out| {
        let _ = out.write_all(HEAD);
        for line in [
            r#"{"status":"Pulling from library/nginx","id":"latest"}"#,
            r#"{"status":"Already exists","progressDetail":{},"id":"aaaaaaaaaaaa"}"#,
            r#"{"status":"Pulling fs layer","progressDetail":{},"id":"bbbbbbbbbbbb"}"#,
            r#"{"status":"Downloading","progressDetail":{"current":10,"total":100},"id":"bbbbbbbbbbbb"}"#,
            r#"{"status":"Download complete","progressDetail":{},"id":"bbbbbbbbbbbb"}"#,
            r#"{"status":"Extracting","progressDetail":{"current":5,"total":50},"id":"bbbbbbbbbbbb"}"#,
            r#"{"status":"Pull complete","progressDetail":{},"id":"bbbbbbbbbbbb"}"#,
            r#"{"status":"Digest: sha256:x"}"#,
        ] {
            let _ = out.write_all(format!("{line}\r\n").as_bytes());
        }
    });
    let wanted = PullProgress { bytes: 100, bytes_total: 100, layers: 2, layers_total: 2 };
    assert_eq!(result.unwrap(), wanted);
    let asked = &log.all()[1];
    assert_eq!(asked.line, "POST /v1.41/images/create?fromImage=nginx&tag=latest");
    let header = URL_SAFE.decode(asked.header("x-registry-auth").unwrap()).unwrap();
    assert!(String::from_utf8(header).unwrap().contains(r#""username":"u""#));
}

#[test]
fn a_pull_requests_the_image_by_tag_or_digest() {
    let digest = format!("sha256:{}", "a".repeat(64));
    for (reference, query) in [
        ("h:5/a/b:t".to_owned(), "fromImage=h%3A5%2Fa%2Fb&tag=t".to_owned()),
        (format!("a/b:t@{digest}"), format!("fromImage=a%2Fb&tag={}", digest.replace(':', "%3A"))),
    ] {
        let (log, _) = pull(&reference, None, |_, out| answer(out, 200, &[], ""));
        let asked = &log.all()[1];
        assert_eq!(asked.line, format!("POST /v1.41/images/create?{query}"));
        assert_eq!(asked.header("x-registry-auth"), None);
    }
}

#[test]
fn an_error_inside_a_good_answer_is_an_error() {
    let (_, result) = pull("a", None, |_, out| {
        let body = "{\"status\":\"Pulling\"}\r\n{\"errorDetail\":{\"message\":\"write /x: no space \
                    left on device\"},\"error\":\"write\"}\r\n";
        answer(out, 200, &[], body);
    });
    assert!(matches!(result, Err(PullFailure::NoSpace(_))), "{result:?}");
    let (_, result) = pull("a", None, |_, out| answer(out, 200, &[], "{\"error\":\"odd\"}"));
    assert!(matches!(result, Err(PullFailure::Other(said)) if said == "odd"));
    let (_, result) = pull("a", None, |_, out| answer(out, 200, &[], "no json"));
    assert!(matches!(result, Err(PullFailure::Engine(_))), "{result:?}");
    let refused = r#"{"message":"manifest for a:latest not found: manifest unknown"}"#;
    let (_, result) = pull("a", None, |_, out| answer(out, 404, &[], refused));
    assert!(matches!(result, Err(PullFailure::NotFound(_))), "{result:?}");
}

#[test]
fn a_stream_cut_short_is_an_error() {
    let (_, result) = pull("a", None, |_, out| {
        let _ =
            out.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\n{}\n\r\n");
    });
    assert!(matches!(result, Err(PullFailure::Engine(_))), "{result:?}");
    let (_, result) = pull("a", None, |_, out| {
        let _ =
            out.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 500\r\n\r\n{\"status\":\"x\"}\r\n");
    });
    assert!(matches!(result, Err(PullFailure::Engine(_))), "{result:?}");
}

#[test]
fn a_pull_stalls_on_silence_and_on_lines_without_progress() {
    for line in ["", r#"{"status":"Retrying in NUMBER seconds","id":"a"}"#] {
        let mut scripted = ScriptedPull::start();
        for seconds in [0, 30, 60] {
            let line = line.replace("NUMBER", &seconds.to_string());
            assert!(matches!(scripted.poll_after(&line, seconds), Ok(false)), "{line}");
        }
        let late = scripted.poll_after(line, 61);
        assert!(matches!(late, Err(PullFailure::Stalled(_))), "{late:?}");
    }
}

#[test]
fn slow_is_not_stalled() {
    let mut scripted = ScriptedPull::start();
    for bytes in 1..8 {
        let line = format!(
            "{{\"status\":\"Downloading\",\"id\":\"aaaaaaaaaaaa\",\
             \"progressDetail\":{{\"current\":{bytes},\"total\":9}}}}"
        );
        assert!(matches!(scripted.poll_after(&line, 50 * bytes), Ok(false)));
    }
    assert_eq!(scripted.pull.progress().bytes, 7);
}

#[test]
fn a_request_to_stop_ends_a_pull() {
    let cancel = Cancel::default();
    cancel.set();
    let error = ScriptedPull::start().pull.poll(Duration::ZERO, STALL, &cancel).unwrap_err();
    assert!(matches!(error.failure, PullFailure::Cancelled), "{error}");
}

fn kind(message: &str, image: &str) -> &'static str {
    match classify(message, Reference::parse(image).unwrap().named().unwrap()) {
        PullFailure::NotFound(_) => "not found",
        PullFailure::Denied(_) => "denied",
        PullFailure::RateLimited(_) => "rate",
        PullFailure::Network(_) => "network",
        PullFailure::NoSpace(_) => "space",
        _ => "other",
    }
}

#[test]
fn pull_errors_of_the_engine_are_classified() {
    for (message, wanted) in [
        ("manifest for h/a:x not found: manifest unknown: manifest unknown", "not found"),
        ("failed to resolve reference \"h/a:x\": h/a:x: not found", "not found"),
        (
            "pull access denied for a, repository does not exist or may require 'docker login'",
            "denied",
        ),
        ("Head \"http://h/v2/a/manifests/x\": no basic auth credentials", "denied"),
        ("unauthorized: authentication required", "denied"),
        ("toomanyrequests: You have reached your pull rate limit.", "rate"),
        (
            "Get \"http://127.0.0.1:1/v2/\": dial tcp 127.0.0.1:1: connect: connection refused",
            "network",
        ),
        ("Get \"https://h/v2/\": dial tcp: lookup h on 1.1.1.1:53: no such host", "network"),
        ("net/http: TLS handshake timeout", "network"),
        ("unexpected EOF", "network"),
        ("write /var/lib/docker/tmp/x: no space left on device", "space"),
        ("no matching manifest for linux/amd64 in the manifest list entries", "other"),
    ] {
        assert_eq!(kind(message, "h.example/a:x"), wanted, "{message}");
    }
}

/// What engines say of the image `REF`, which is `PATH` at `HOST`.
const SAID: &[(&str, &str)] = &[
    ("manifest for REF not found: manifest unknown: manifest unknown", "not found"),
    ("failed to resolve reference \"REF\": REF: not found", "not found"),
    ("Head \"https://HOST/v2/PATH/manifests/1\": unknown: repository PATH not found", "not found"),
    (
        "pull access denied for PATH, repository does not exist or may require 'docker login'",
        "denied",
    ),
    (
        "unexpected status from HEAD request to https://HOST/v2/PATH/manifests/1: 418 I'm a teapot",
        "other",
    ),
    ("Get \"https://HOST/v2/\": dial tcp: lookup HOST on 127.0.0.53:53: no such host", "network"),
    (
        "Get \"https://HOST/v2/\": net/http: request canceled while waiting for connection \
         (Client.Timeout exceeded while awaiting headers)",
        "network",
    ),
    ("Get \"https://HOST/v2/\": read tcp 10.0.0.1:3->10.0.0.2:443: i/o timeout", "network"),
    ("Get \"https://HOST/v2/\": EOF", "network"),
    ("error from registry: {\"code\":\"DENIED\",\"message\":\"no\"}", "denied"),
    ("toomanyrequests: You have reached your pull rate limit.", "rate"),
];

#[test]
fn the_name_of_an_image_is_no_evidence() {
    let words = [
        "eof",
        "geofence",
        "denied",
        "denied-page",
        "unauthorized",
        "toomanyrequests",
        "proxyconnect",
    ];
    for word in words {
        for (host, path) in [
            ("r.example".to_owned(), word.to_owned()),
            ("r.example".to_owned(), format!("{word}/web")),
            ("r.example".to_owned(), format!("team/{word}")),
            (format!("{word}.example:5000"), "web".to_owned()),
            (format!("{word}.example"), word.to_owned()),
        ] {
            for tag in ["1", word] {
                let image = format!("{host}/{path}:{tag}");
                for (said, wanted) in SAID {
                    let said = said.replace("REF", &image).replace("HOST", &host);
                    let said = said.replace("PATH", &path);
                    assert_eq!(kind(&said, &image), *wanted, "{said}");
                }
            }
        }
    }
}
