//! Faults of the host: a full or damaged state directory, a dead or frozen engine, a wrong clock, and an
//! operator who works on the same containers. renew recovers within two runs and harms no healthy
//! container.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use serde_json::json;

use crate::support::{Freeze, Front, Running, Sandbox, Turn, run, wait_for};
use crate::{SLOW, THREE, slow_running, three_running};

/// A small tmpfs, mounted on a folder until it is dropped.
struct SmallDisk {
    at: PathBuf,
}

impl SmallDisk {
    /// Moves a folder of a sandbox to a disk of so many kibibytes.
    fn under(sandbox: &Sandbox, at: PathBuf, kibibytes: u32) -> SmallDisk {
        let aside = sandbox.root().join("aside");
        sh(&format!(
            "cp -a '{0}' '{1}' && mount -t tmpfs -o size={kibibytes}k,mode=0700 tmpfs '{0}' &&
             cp -a '{1}/.' '{0}'",
            at.display(),
            aside.display()
        ));
        SmallDisk { at }
    }

    fn remount(&self, how: &str) {
        sh(&format!("mount -o 'remount,{how}' '{}'", self.at.display()));
    }

    /// Fills the disk, except for `but_bytes`.
    fn fill(&self, but_bytes: u64) {
        let filler = self.at.join("filler");
        sh(&format!("cat /dev/zero >'{}' 2>/dev/null || :", filler.display()));
        let file = fs::File::options().write(true).open(&filler).expect("the filler");
        let bytes = file.metadata().expect("its size").len();
        file.set_len(bytes.saturating_sub(but_bytes)).expect("to free some space");
    }

    fn free(&self) {
        fs::remove_file(self.at.join("filler")).expect("the filler");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        sh(&format!("umount -l '{}'", self.at.display()));
    }
}

#[track_caller]
fn sh(script: &str) {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-euc", script]);
    run(shell).expect(0);
}

fn read(path: &Path) -> Vec<u8> {
    fs::read(path).expect("a file")
}

/// The records and temporary files in the state directory, without the locks.
fn state(sandbox: &Sandbox) -> Vec<(PathBuf, Vec<u8>)> {
    let mut found = Vec::new();
    for folder in ["services", "tmp", "running"] {
        for entry in fs::read_dir(sandbox.state().join(folder)).expect("a folder").flatten() {
            found.push((entry.path(), fs::read(entry.path()).unwrap_or_default()));
        }
    }
    found.sort();
    found
}

/// Pushes a change and kills a container while the state is unwritable. Fails unless that container is
/// started, the others stay, and no record is touched.
#[track_caller]
fn heals_without_writing(sandbox: &Sandbox, turn: &str) {
    let before = sandbox.ids();
    let kept = state(sandbox);
    sandbox.publish(&format!("web:{turn}"));
    let stack = THREE.replace("web:1", &format!("web:{turn}"));
    sandbox.commit(&[("compose.yaml", &stack)], "Another web");
    sandbox.docker(["kill", &before["db"][0]]);
    let output = sandbox.renew(["sync"]);
    assert!([1, 2].contains(&output.code), "the failure must be reported\n{output}");
    let state_dir = sandbox.state().display().to_string();
    assert!(output.stderr.contains(&state_dir), "the path must be named\n{output}");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &[]);
    assert!(state(sandbox) == kept, "no file may be changed or left behind\n{output}");
}

#[test]
fn a_full_or_read_only_state_directory_blocks_changes_but_not_healing() {
    let Some(sandbox) = three_running() else { return };
    let disk = SmallDisk::under(&sandbox, sandbox.state(), 512);
    sandbox.settled();
    let before = sandbox.ids();
    disk.fill(0);
    heals_without_writing(&sandbox, "2");
    disk.free();
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();

    let before = sandbox.ids();
    disk.remount("ro");
    heals_without_writing(&sandbox, "3");
    sandbox.renew(["status", "--check"]).expect(2).shows(&["(disk_read_only)"]);
    let series = r#"renew_needs_human{service="",reason="disk_read_only"} 1"#;
    sandbox.renew(["metrics"]).shows(&[series, "renew_fetch_ok 0"]);
    disk.remount("rw");
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

#[test]
fn people_hear_that_a_read_only_disk_keeps_commits_away() {
    let Some(sandbox) = three_running() else { return };
    let ok = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    let people = Front::tcp("", move |_, _| Turn::Answer(ok.to_owned()));
    let url = format!("http://{}/topic", people.address);
    sandbox.amend_config(|config| config["notify"] = json!([{ "kind": "ntfy", "url": url }]));
    let state = SmallDisk::under(&sandbox, sandbox.state(), 2048);
    fs::remove_dir_all(sandbox.root().join("aside")).expect("the copy");
    let clone = SmallDisk::under(&sandbox, sandbox.host.clone(), 2048);
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("README", "Another line.\n")], "Explain");
    [&state, &clone].into_iter().for_each(|disk| disk.remount("ro"));
    let synced = sandbox.renew(["sync"]).expect(1);
    let advice = &synced.stderr;
    assert!(advice.contains("mount it writable") && !advice.contains("network"), "{synced}");
    wait_for("a notice", 60, || (!people.asked().is_empty()).then_some(()));
}

#[test]
fn a_full_disk_is_named_by_sync_and_found_by_status() {
    let Some(sandbox) = three_running() else { return };
    let state = SmallDisk::under(&sandbox, sandbox.state(), 2048);
    fs::remove_dir_all(sandbox.root().join("aside")).expect("the copy");
    let clone = SmallDisk::under(&sandbox, sandbox.host.clone(), 2048);
    sandbox.commit(&[("README", "Another line.\n")], "Explain");
    let hints = [&state, &clone].map(|disk| {
        disk.fill(0);
        format!("`df -h {}`", disk.at.display())
    });
    let synced = sandbox.renew(["sync"]).expect(1);
    assert!(synced.stderr.contains(&hints[1]) && !synced.stderr.contains("network"), "{synced}");
    sandbox.renew(["status", "--check"]).expect(2).shows(&["(disk_full)", &hints[0], &hints[1]]);
    state.free();
    clone.free();
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["status", "--check"]).expect(0);
}

#[test]
fn a_daemon_that_can_write_nothing_heals_and_listens_once_it_can() {
    let Some(sandbox) = three_running() else { return };
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 1s",
    }]));
    let before = sandbox.ids();
    let disk = SmallDisk::under(&sandbox, sandbox.state(), 512);
    disk.remount("ro");
    sandbox.docker(["kill", &before["db"][0]]);
    let daemon = sandbox.start_renew(["run"]);
    sandbox.come_up(&["db"]);
    disk.remount("rw");
    wait_for("the control socket", 300, || {
        std::os::unix::net::UnixStream::connect(sandbox.state().join("renew.sock")).ok()
    });
    let status = sandbox.renew(["status", "--json"]).expect(0).json();
    let control = &status["daemon"]["components"][0];
    assert_eq!(control["state"], "degraded", "{control}");
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "Another web");
    sandbox.comes_up_as("web", "web:2");
    daemon.terminate();
    let said = daemon.finish().expect(0).stderr;
    assert!(said.contains("going on without"), "{said}");
    sandbox.only_changed(&before, &["web"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
}

#[test]
fn a_full_working_tree_disk_blocks_changes_but_not_healing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let disk = SmallDisk::under(&sandbox, sandbox.host.clone(), 2048);
    sandbox.git(&sandbox.host, &["config", "core.excludesFile", "/dev/null"]);
    fs::write(sandbox.host.join(".git/info/exclude"), "filler\n").expect("a file");
    sandbox.publish("web:2");
    // Zeros compress to a small git object, but need their full size in the working tree.
    let big = "0".repeat(300 << 10);
    let stack = THREE.replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &stack), ("big", &big)], "Another web, and much to write");
    // First the fetch runs out of space, then the checkout.
    for but_bytes in [0, 100 << 10] {
        disk.fill(but_bytes);
        sandbox.docker(["kill", &before["db"][0]]);
        let output = sandbox.renew(["sync"]);
        assert!([1, 2].contains(&output.code), "the failure must be reported\n{output}");
        sandbox.only_changed(&before, &[]);
        sandbox.runs(&["cache", "db", "web"]);
        disk.free();
    }
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.version("web").starts_with("web:2 "));
    assert_eq!(sandbox.git(&sandbox.host, &["status", "--porcelain"]), "");
    sandbox.settled();
}

#[test]
fn a_state_directory_deleted_during_a_run_fails_only_that_run() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "pre_script": "script",
    }]));
    sandbox.publish("web:2");
    let script = format!("#!/bin/sh\nrm -rf '{}'\n", sandbox.state().display());
    let stack = THREE.replace("web:1", "web:2");
    sandbox.commit(&[("compose.yaml", &stack), ("script", &script)], "It tidies up too much");
    let output = sandbox.renew(["sync"]);
    assert_eq!(output.code, 1, "{output}");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.commit(&[("script", "#!/bin/sh\n")], "It does not");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

#[test]
fn a_corrupt_record_is_set_aside_and_restarts_nothing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let record = sandbox.state().join("services/app.json");
    let whole = read(&record);
    let half = whole.len() / 2;
    let changed = |at: usize| {
        let mut text = whole.clone();
        text[at] = if text[at] == b'7' { b'8' } else { b'7' };
        text
    };
    // The tests in src/core/state/storage/checksum.rs cover a change of every single byte.
    let mut texts = vec![Vec::new(), whole[..1].to_vec(), whole[..half].to_vec(), vec![0; half]];
    texts.extend([
        whole[..whole.len() - 2].to_vec(),
        changed(40),
        changed(half),
        changed(half + 200),
    ]);
    for text in texts {
        let _ = fs::remove_file(record.with_extension("json.corrupt"));
        fs::write(&record, &text).expect("a broken record");
        let output = sandbox.renew(["sync"]).expect(0);
        assert!(output.stderr.contains("app.json is broken"), "it must be reported\n{output}");
        sandbox.only_changed(&before, &[]);
        assert_eq!(read(&record.with_extension("json.corrupt")), text, "it is kept for a person");
        sandbox.settled();
    }
}

#[test]
fn other_corrupt_state_files_are_rebuilt_or_removed() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let cache = sandbox.state().join("cache/app.0.json");
    let mut text = read(&cache);
    // Change one letter of an image name, so that the file still parses.
    let at = text.windows(5).position(|part| part == b"web:1").expect("the image");
    text[at] = b'v';
    for text in [text, b"{".to_vec(), Vec::new()] {
        fs::write(&cache, &text).expect("a broken file");
        sandbox.renew(["sync"]).expect(0);
        sandbox.only_changed(&before, &[]);
        sandbox.settled();
    }
    for name in ["running/app", "running/git~", "tmp/renew~1-0", "services/app.json~999999999"] {
        fs::write(sandbox.state().join(name), "{").expect("a broken file");
    }
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    assert!(!sandbox.state().join("running/app").exists());
    assert!(!sandbox.state().join("services/app.json~999999999").exists());
}

#[test]
fn a_record_of_a_newer_renew_is_left_as_it_is() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let record = sandbox.state().join("services/app.json");
    let newer = "{\"format\": 99, \"commit\": {\"of another\": \"shape\"}}\n";
    fs::write(&record, newer).expect("a record");
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "Another web");
    for _ in 0..2 {
        sandbox.sync_error(1, &[]).says("state_newer", &["app.json", "99"], "upgrade renew");
        sandbox.only_changed(&before, &[]);
        assert_eq!(read(&record), newer.as_bytes());
    }
    fs::remove_file(&record).expect("to remove it");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

const LONE: &str = "\
services:
  db:
    image: IMAGES/db:1
    network_mode: none
  web:
    image: IMAGES/web:1
    network_mode: none
    command: [\"/bin/sh\", \"-c\", \"trap '' TERM; while :; do sleep 1; done\"]
    stop_grace_period: 3s
";

/// Configures `app` for a small engine, with this timeout for `compose up`.
fn set_up_timeout(sandbox: &Sandbox, timeout: &str) {
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "timeouts": { "up": timeout },
    }]));
    let path = sandbox.root().join("renew.json");
    let text = fs::read_to_string(path).expect("a config");
    sandbox.write("renew.json", &text.replacen('{', "{\"disk_floor\":\"0\",", 1));
}

/// A sandbox with a private engine, and a sync that is recreating `web`.
fn mid_change_on_its_own_engine() -> Option<(Sandbox, Running)> {
    let mut sandbox = Sandbox::open()?;
    sandbox.on_a_small_engine(48);
    set_up_timeout(&sandbox, "5m");
    for image in ["db:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", LONE)], "A slow web");
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
    sandbox.commit(&[("compose.yaml", &LONE.replace("web:1", "web:2"))], "web 2");
    set_up_timeout(&sandbox, "15s");
    let sync = sandbox.start_renew(["sync"]);
    sandbox.wait_for_recreate("web");
    set_up_timeout(&sandbox, "5m");
    Some((sandbox, sync))
}

/// Fails unless the new version runs after at most two syncs, without leftover containers.
#[track_caller]
fn assert_recovers_within_two_runs(sandbox: &Sandbox) {
    let first = sandbox.renew(["sync"]);
    if first.code != 0 {
        let second = sandbox.renew(["sync", "--json"]);
        assert_eq!(second.code, 0, "{second}\n{}", sandbox.renew(["why", "app"]));
    }
    sandbox.runs(&["db", "web"]);
    assert!(sandbox.version("web").starts_with("web:2 "), "{first}");
    assert_eq!(sandbox.containers().len(), 2, "{first}");
    sandbox.settled();
}

#[test]
fn a_change_recovers_from_an_engine_that_dies() {
    let Some((mut sandbox, sync)) = mid_change_on_its_own_engine() else { return };
    sandbox.kill_engine();
    sync.finish().expect(2);
    // The engine is still down.
    sandbox.forget_reported();
    let output = sandbox.renew(["sync"]).expect(2);
    assert!(output.stderr.contains("docker.sock"), "{output}");
    sandbox.on_a_small_engine(48);
    assert_recovers_within_two_runs(&sandbox);
}

#[test]
fn a_change_times_out_on_a_frozen_engine_and_recovers() {
    let Some((sandbox, sync)) = mid_change_on_its_own_engine() else { return };
    sandbox.freeze_engine(Freeze::Begin);
    let begin = Instant::now();
    sync.finish().expect(2);
    assert!(begin.elapsed() < Duration::from_secs(200), "every wait has a bound");
    let begin = Instant::now();
    sandbox.renew(["sync"]).expect(2);
    assert!(begin.elapsed() < Duration::from_secs(120), "and so has a run that finds it frozen");
    sandbox.freeze_engine(Freeze::End);
    assert_recovers_within_two_runs(&sandbox);
}

#[test]
fn a_change_recovers_from_a_concurrent_compose_up() {
    let Some(sandbox) = slow_running() else { return };
    let db = sandbox.ids()["db"].clone();
    sandbox.commit(&[("compose.yaml", &SLOW.replace("web:1", "web:2"))], "web 2");
    let sync = sandbox.start_renew(["sync"]);
    sandbox.wait_for_recreate("web");
    // The operator's compose and renew's get in each other's way, several times.
    for _ in 0..3 {
        let mut up = Command::new(sandbox.real_compose());
        up.current_dir(&sandbox.host).args(["up", "-d", "--no-deps", "--force-recreate", "web"]);
        run(up);
    }
    sync.finish();
    assert_recovers_within_two_runs(&sandbox);
    assert_eq!(sandbox.ids()["db"], db, "db has no part in this");
}

#[test]
fn a_container_that_is_removed_right_after_its_creation_is_not_rolled_back() {
    let Some(sandbox) = three_running() else { return };
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "web 2");
    let plugin = sandbox.root().join("docker/cli-plugins/docker-compose");
    let (plain, compose) = (read(&plugin), sandbox.real_compose().display());
    let meddling = format!(
        "#!/bin/sh\n'{compose}' \"$@\" || exit\n\
         case \"$*\" in *' up '*) docker rm -f SANDBOX-web-1 ;; esac\n"
    );
    fs::write(&plugin, sandbox.fill(&meddling)).expect("a wrapper");
    let disturbed = sandbox.renew(["sync", "--json"]).expect(2);
    assert_eq!(disturbed.json()["services"][0]["error"]["reason"], "vanished", "{disturbed}");
    fs::write(&plugin, plain).expect("a wrapper");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:2 "));
}

/// Sets the modification time of everything below a folder, including git's own files.
fn set_times(dir: &Path, to: SystemTime) {
    for entry in fs::read_dir(dir).expect("a folder").flatten() {
        let path = entry.path();
        if path.is_dir() && !path.is_symlink() {
            set_times(&path, to);
        } else if let Ok(file) = fs::File::open(&path) {
            file.set_modified(to).expect("a time");
        }
    }
}

#[test]
fn a_clock_that_was_a_year_off_disturbs_neither_changes_nor_healing() {
    let Some(sandbox) = three_running() else { return };
    let record = sandbox.state().join("services/app.json");
    let year = Duration::from_secs(365 * 24 * 3600);
    let now = SystemTime::now();
    // Once the clock is corrected, the earlier files are dated in the future or the past.
    for (turn, then, stamp) in [("2", now + year, "2199-01-01"), ("3", now - year, "2019-01-01")] {
        let before = sandbox.ids();
        let text: serde_json::Value = serde_json::from_slice(&read(&record)).expect("a record");
        let at = text["at"].as_str().expect("a time").to_owned();
        let mut text = String::from_utf8(read(&record)).expect("a text");
        // Drop the checksum, or the edited record would count as corrupt.
        text.replace_range(..text.find("\",").expect("a checksum") + 2, "{");
        let other = at.replacen(&at[..10], stamp, 1);
        fs::write(&record, text.replace(&at, &other)).expect("a record");
        set_times(&sandbox.state(), then);
        set_times(&sandbox.host, then);
        let output = sandbox.renew(["sync"]).expect(0);
        sandbox.only_changed(&before, &[]);
        sandbox.publish(&format!("web:{turn}"));
        let stack = THREE.replace("web:1", &format!("web:{turn}"));
        sandbox.commit(&[("compose.yaml", &stack)], "Another web");
        let killed = sandbox.ids()["db"][0].clone();
        sandbox.docker(["kill", &killed]);
        sandbox.plan_then_sync(0).result("app", "changed");
        sandbox.runs(&["cache", "db", "web"]);
        sandbox.only_changed(&before, &["web"]);
        assert!(sandbox.version("web").starts_with(&format!("web:{turn} ")), "{output}");
        sandbox.settled();
    }
}
