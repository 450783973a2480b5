//! The commands show the state that each released commit has really written, in `tests/golden/released`.
//! `tests/engine/released/host.rs` says what had happened on those hosts.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

#[test]
fn the_commands_show_the_releases_the_quarantine_the_pause_and_the_copies() {
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/released");
    for commit in fs::read_to_string(golden.join("commits.txt")).unwrap().lines() {
        let host = Host::lay_out(&golden.join(commit));
        for service in ["shop", "wiki", "blog", "notes", "site"] {
            let (record, history) =
                (host.stored("services", service), host.view("history", service));
            let status = host.view("status", service);
            assert_eq!(status["release"], record["release"], "{commit}: {status:#}");
            assert_eq!(status["commit"], record["commit"], "{commit}: {status:#}");
            let changes = each(&host.stored("history", service)["entries"], "at");
            assert_eq!(each(&history["entries"], "at"), changes, "{commit}: {history:#}");
        }
        // The history offers the release that does not run.
        for (service, index) in [("shop", 0), ("wiki", 1)] {
            let (offered, stored) =
                (host.view("history", service), host.stored("releases", service));
            for key in ["id", "commit"] {
                let expected = [stored["releases"][index][key].clone()];
                assert_eq!(each(&offered["releases"], key), expected, "{commit}: {offered:#}");
            }
        }
        let why = host.renew(&["why", "shop"]);
        assert!(why.contains("shop is quarantined"), "{commit}: {why}");
        assert_eq!(host.view("status", "wiki")["held"]["release"], 1, "{commit}");
        let paused = host.view("status", "blog")["paused"].take();
        assert_eq!(paused["reason"], "moving the database", "{commit}");

        let has_snapshots = host.config["services"][0]["snapshot"].is_array();
        let expected = ["snapshot", "snapshot", "set_aside", "set_aside"];
        let kinds = each(&host.view("status", "shop")["data"], "kind");
        assert_eq!(kinds, if has_snapshots { &expected[..] } else { &[] }, "{commit}");
        let releases = host.view("history", "shop")["releases"].take();
        assert_eq!(releases[0]["snapshot"].is_string(), has_snapshots, "{commit}");
    }
}

/// A copy of recorded state in the default place of an empty repository, without an engine.
struct Host {
    recorded: PathBuf,
    config: Value,
    root: TempDir,
}

impl Host {
    fn lay_out(recorded: &Path) -> Host {
        let config = fs::read(recorded.join("renew.json")).expect("state: make released-state");
        let (config, root): (Value, _) =
            (serde_json::from_slice(&config).unwrap(), tempfile::tempdir().unwrap());
        let script =
            r#"umask 077; cp "$1/renew.json" .; git init -q "$2"; cp -r "$1/state" "$2/.renew""#;
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", script, "sh"])
            .arg(recorded)
            .arg(config["repo"]["dir"].as_str().unwrap());
        assert!(shell.current_dir(root.path()).status().unwrap().success());
        let host = Host { recorded: recorded.to_owned(), config, root };
        host.make_copies();
        host
    }

    /// Gives each copy of data a folder here, since one that is gone is not shown.
    fn make_copies(&self) {
        let (root, mut record) = (self.root.path(), self.stored("services", "shop"));
        let Some(Value::Array(copies)) = record.pointer_mut("/data/copies") else { return };
        for copy in copies {
            for key in ["place", "path"] {
                let folder = root.join(copy[key].as_str().unwrap().trim_start_matches('/'));
                fs::create_dir_all(&folder).unwrap();
                copy[key] = json!(folder);
            }
            copy["inode"] = json!(fs::metadata(copy["path"].as_str().unwrap()).unwrap().ino());
        }
        record.as_object_mut().unwrap().remove("seal");
        let tree = root.join(self.config["repo"]["dir"].as_str().unwrap());
        fs::write(tree.join(".renew/services/shop.json"), record.to_string()).unwrap();
    }

    fn stored(&self, folder: &str, service: &str) -> Value {
        let text = fs::read(self.recorded.join(format!("state/{folder}/{service}.json")));
        serde_json::from_slice(&text.unwrap()).unwrap()
    }

    fn view(&self, command: &str, service: &str) -> Value {
        let mut view: Value =
            serde_json::from_str(&self.renew(&[command, service, "--json"])).unwrap();
        assert_eq!(view["errors"], json!([]), "{}", self.recorded.display());
        view["services"][0].take()
    }

    fn renew(&self, args: &[&str]) -> String {
        let root = self.root.path();
        let output = Command::new(env!("CARGO_BIN_EXE_renew"))
            .args(args)
            .current_dir(root)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("HOME", root)
            .env("RUST_LOG", "debug")
            .env("DOCKER_HOST", format!("unix://{}/no-engine", root.display()))
            .output()
            .unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        crate::crash::assert_no_crash(output.status, &[], &log);
        assert!(!log.contains("is broken"), "{}: {log}", self.recorded.display());
        String::from_utf8(output.stdout).unwrap()
    }
}

fn each(list: &Value, key: &str) -> Vec<Value> {
    list.as_array().unwrap().iter().map(|it| it[key].clone()).collect()
}
