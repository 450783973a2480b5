//! The views of stored hosts. Each file in `tests/golden/views` has the state of a service, the answers of its
//! engine, and what an earlier renew has printed for them. Keys and samples may be added, and words may change.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

#[test]
fn stored_hosts_look_as_they_did() {
    let files = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/views"));
    let files = Vec::from_iter(files.unwrap().map(|file| file.unwrap().path()));
    assert!(files.len() >= 12);
    for file in files {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let text = fs::read_to_string(&file).unwrap().replace("/ROOT", root.to_str().unwrap());
        let host: Value =
            serde_json::from_str(&text.replace("HEAD_COMMIT", &commit(&root))).unwrap();
        lay_out(&root, &host);
        for (line, expected) in host["views"].as_object().unwrap() {
            let (code, output) = renew(&root, line);
            let place = format!("{}: renew {line}", file.display());
            assert_eq!(expected["exit_code"], code, "{place}\n{output}");
            match expected["output"].as_array() {
                Some(samples) => assert_samples(&output, samples, &place),
                None => {
                    assert_has(&serde_json::from_str(&output).unwrap(), &expected["output"], &place)
                }
            }
        }
    }
}

/// Makes a repository, and returns the id of its commit.
fn commit(root: &Path) -> String {
    let script = "git init -q -b main && git remote add origin . && \
        git -c user.name=a -c user.email=a@b commit -qm a --allow-empty && git rev-parse HEAD";
    let output = Command::new("sh").args(["-c", script]).current_dir(root).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

fn lay_out(root: &Path, host: &Value) {
    // With this schedule no run is ever overdue.
    let service =
        json!({ "name": host["service"], "compose_files": ["c.yaml"], "schedule": "0 0 29 2 *" });
    let config = json!({ "state_dir": "state", "services": [service] });
    fs::write(root.join("renew.json"), config.to_string()).unwrap();
    for (name, content) in host["state"].as_object().unwrap() {
        let path = root.join("state").join(name);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap()).unwrap();
        fs::write(path, content.to_string()).unwrap();
    }
    let (engine, answers) =
        (UnixListener::bind(root.join("engine")).unwrap(), host["engine"].clone());
    std::thread::spawn(move || {
        for mut stream in engine.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let path = head[0].split([' ', '?']).nth(1).unwrap().trim_start_matches("/v1.41");
            let body = match &answers[path] {
                Value::Array(all) if path == "/events" => {
                    all.iter().map(|it| format!("{it}\n")).collect()
                }
                answer => answer.to_string(),
            };
            let headers = format!("Api-Version: 1.41\r\nContent-Length: {}", body.len());
            write!(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\n{headers}\r\n\r\n{body}")
                .unwrap();
        }
    });
}

fn renew(root: &Path, line: &str) -> (i32, String) {
    let binary = std::env::var_os("RENEW").unwrap_or(env!("CARGO_BIN_EXE_renew").into());
    let output = Command::new(binary)
        .args(line.split(' '))
        .current_dir(root)
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .env("TZ", "UTC")
        .env("DOCKER_HOST", format!("unix://{}/engine", root.display()))
        .output()
        .unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

/// Fails unless the `metrics` have all `samples`, and no further condition.
fn assert_samples(metrics: &str, samples: &[Value], place: &str) {
    for sample in samples {
        assert!(metrics.lines().any(|line| sample == line), "{place}: no {sample} in\n{metrics}");
    }
    for line in metrics.lines().filter(|line| line.starts_with("renew_needs_human")) {
        assert!(samples.contains(&json!(line)), "{place}: {line} is new");
    }
}

/// Fails unless a value has all that is `expected`. There, `true` also stands for any text.
fn assert_has(found: &Value, expected: &Value, place: &str) {
    match (found, expected) {
        (Value::Object(_), Value::Object(keys)) => {
            keys.iter()
                .for_each(|(key, it)| assert_has(&found[key], it, &format!("{place}/{key}")));
        }
        (Value::Array(found), Value::Array(expected)) if found.len() == expected.len() => {
            found.iter().zip(expected).for_each(|(found, it)| assert_has(found, it, place));
        }
        (Value::String(_), Value::Bool(true)) => {}
        _ => assert_eq!(found, expected, "{place}"),
    }
}
