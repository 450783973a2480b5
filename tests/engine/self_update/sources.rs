//! The steps of self-update before a trial: tags, downloads, signatures and the self-test.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;

use serde_json::json;

use super::site::{PACKAGE, Site, asset, stop, target, v};
use crate::support::{Front, Turn, wait_for};

#[test]
fn the_highest_tag_of_the_channel_is_chosen() {
    let Some(site) = Site::bare() else { return };
    site.set("channel", "stable");
    site.sh(&format!("for t in v0.0.1 v{PACKAGE} vnext v9 9.0.0; do git -C source tag $t; done"));
    site.renew(["self-update", "--check"]).expect(0).shows(&["is up to date"]);
    site.sh("for t in v10.0.0 v11.0.0-rc.1 v9.9.9; do git -C source tag -am $t $t; done");
    site.renew(["self-update", "--check"]).expect(0).shows(&["10.0.0 is available"]);
    site.set("channel", "pre");
    assert_eq!(site.renew(["self-update", "--check", "--json"]).json()["version"], "11.0.0-rc.1");
    assert!(!site.state().exists(), "a check writes nothing");
    site.renew(["self-update", "--to", "8.0.0"]).fails_with("has no tag v8.0.0");
    site.renew(["self-update"]).fails_with("cannot download the signature");
    site.renew(["self-update", "--to", "../x"]).expect(64);
}

#[test]
fn a_lost_source_and_a_new_version_are_each_reported_once() {
    let Some(site) = Site::bare() else { return };
    site.release(2, "");
    site.set("mode", "notify");
    site.set("interval", "6h");
    site.sh("mv source gone");
    site.renew(["doctor"]).shows(&["for versions of renew"]);
    let daemon = site.start_renew(["run", "--self-update", "--self-update-interval", "1s"]);
    site.await_slots("/search/failures", "4");
    site.sh("mv gone source");
    site.await_event("recovered");
    stop(daemon);
    site.set("enabled", true);
    site.amend_slots(|slots| slots["search"]["checked"] = json!("2999-01-01T00:00:00Z"));
    site.renew(["sync"]);
    assert_ne!(site.slots()["search"]["checked"], "2999-01-01T00:00:00Z", "the clock was set back");
    assert_eq!(["update_source", "update_available"].map(|key| site.count_events(key)), [1, 1]);
    site.renew(["status"]).shows(&["is available and waits: the mode is notify"]);
    assert!(!site.state().join("self/a").exists());
}

#[test]
fn a_download_that_is_not_the_signed_release_is_refused() {
    let Some(site) = Site::bare() else { return };
    site.release(2, "");
    site.release(3, "");
    let names = format!("old={} new={} v={} t={}", asset(2), asset(3), v(3), target());
    site.sh("cp -a out good; minisign -G -W -p other.pub -s other");
    site.sh(&format!("echo '<html>' >{}.minisig", asset(3)));
    site.renew(["self-update"]).fails_with("no minisign signature");
    assert!(site.slots().is_null(), "no version is marked bad");
    for (attack, refusal) in [
        ("truncate -s -1 $new", "does not match its signature"),
        ("cp $old $new; cp $old.minisig $new.minisig", "it is signed as `renew 2"),
        ("cp $old $new; sed 's/renew 2/renew 3/' $old.minisig >$new.minisig", "does not match"),
        ("minisign -Ss key -m $new -t \"renew $v mips-unknown-linux-musl\"", "it is signed as"),
        ("minisign -Ss key -m $new", "it is signed as `timestamp"),
        ("minisign -Ss other -m $new -t \"renew $v $t\"", "not in self_update.keys"),
    ] {
        site.renew(["retry", "--self"]).expect(0);
        let hash = site.sh(&format!("{names}; cp -a good/. out; ({attack}) >&2; sha256sum $new"));
        site.renew(["self-update"]).fails_with(refusal);
        assert_eq!(site.slots()["refused"][0]["sha256"], hash[..64]);
        assert_eq!(site.sh("echo $(ls state/self)"), "lock slots.json slots.lock");
    }
    assert!(site.count_events("update_signature") > 0);
    site.set("keys", json!([site.sh("tail -1 key.pub"), site.sh("tail -1 other.pub")]));
    site.amend_config(|config| config["disk_floor"] = json!("1000TB"));
    site.renew(["self-update"]).fails_with("MiB free in");
    site.amend_config(|config| config["disk_floor"] = json!("0"));
    site.renew(["self-update"]).expect(0);
    assert_eq!(site.slots()["refused"], json!([]), "only the key was missing");
}

#[test]
fn a_download_that_stalls_does_not_hold_up_a_stop() {
    let Some(site) = Site::bare() else { return };
    site.release(2, "");
    let signature = site.sh(&format!("cat {}.minisig", asset(2)));
    let server = Front::tcp("", move |line, _| {
        while !line.ends_with(".minisig") {
            std::thread::park();
        }
        let head = format!("Connection: close\r\nContent-Length: {}", signature.len());
        Turn::Answer(format!("HTTP/1.1 200 OK\r\n{head}\r\n\r\n{signature}"))
    });
    site.set("url", format!("http://{}/{{version}}", server.address));
    let update = site.start_renew(["self-update"]);
    wait_for("the request for the binary", 300, || (server.asked().len() == 2).then_some(()));
    update.terminate();
    update.finish().fails_with("stopped on request before the end");
}

#[test]
fn a_download_follows_redirects_and_a_truncated_one_marks_nothing_bad() {
    let Some(site) = Site::bare() else { return };
    site.release(2, "");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let (address, root) = (listener.local_addr().expect("an address"), site.root().to_owned());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let path = head[0].split(' ').nth(1).expect("a path");
            let (status, mut body) = match std::fs::read_to_string(root.join(&path[1..])) {
                Ok(body) => ("200 OK".to_owned(), body),
                Err(_) => (format!("302 Found\r\nLocation: /out{path}"), String::new()),
            };
            let fields = format!("Connection: close\r\nContent-Length: {}", body.len());
            if root.join("cut").exists() && !path.ends_with(".minisig") {
                body.pop();
            }
            let _ = write!(stream, "HTTP/1.1 {status}\r\n{fields}\r\n\r\n{body}");
        }
    });
    site.set("url", format!("http://{address}/nowhere/{{version}}"));
    site.renew(["self-update"]).fails_with("too many redirects");
    site.set("url", format!("http://{address}/v{{version}}/renew-{{version}}-{{target}}"));
    site.write("cut", "");
    site.renew(["self-update"]).fails_with("cannot download the binary");
    assert!(site.slots().is_null());
    site.sh("rm cut");
    site.renew(["self-update"]).expect(0);
}

#[test]
fn a_binary_that_fails_its_self_test_gets_no_slot() {
    let Some(site) = Site::open() else { return };
    site.write("foreign", "\x7fELF\0\0");
    site.release_file(2, Path::new("foreign"));
    site.renew(["self-update"]).expect(1);
    site.assert_marked_bad(2, "it does not run");
    site.amend_config(|config| config["requires"] = json!("<3"));
    site.release(3, "");
    site.renew(["self-update"]).expect(1);
    site.assert_marked_bad(3, "it rejects the configuration");
    site.assert_marked_bad(3, "the file is for <3");
    site.release_file(4, Path::new("script"));
    site.renew(["self-update"]).expect(1);
    site.assert_marked_bad(4, "it calls itself `renew 3");
    assert!(!site.state().join("self/a").exists());
}

#[test]
fn unsafe_or_incomplete_settings_do_not_load() {
    let Some(site) = Site::bare() else { return };
    for (settings, error) in [
        (json!({ "enabled": true }), "needs `source`"),
        (json!({ "from_push": true, "keys": [] }), "needs `keys`"),
        (json!({ "keys": ["RWQ"] }), "no minisign public key"),
        (json!({ "url": "https://example.org/latest" }), "needs {version}"),
        (json!({ "method": "cargo", "source": "git://example.org/r" }), "not encrypted"),
        (json!({ "source": "https://token@example.org/r" }), "has credentials"),
    ] {
        site.amend_config(|config| config["self_update"] = settings);
        site.renew(["validate"]).expect(1).shows(&[error]);
    }
}
