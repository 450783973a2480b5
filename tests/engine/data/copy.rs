//! The copy itself: what it keeps, what happens if it fails, and how a restore is reported.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{XattrFlags, lgetxattr, setxattr};
use serde_json::json;

use super::store::{
    READER, after_each_cp, assert_copies, assert_runs_on, configure, copies, copies_on_disk, lives,
    names, places, push, running, sync, write,
};
use crate::fixtures::shell;
use crate::support::{text, wait_for};

/// Fills the current folder with everything that a careless copy gets wrong.
const TREE: &str = r#"
mkdir -p tree/shared tree/empty
echo content >tree/file; ln tree/file tree/shared/same
echo program >tree/program; echo hidden >tree/.hidden; echo odd >"tree/$(printf -- '-a b\n\377')"
mkfifo tree/pipe
truncate -s 1G tree/sparse; echo end >>tree/sparse
ln -s file tree/near; ln -s nowhere tree/dangling; ln -s "$outside" tree/out
chown -h 70:71 . tree/shared tree/program tree/near
chmod 2750 . tree/shared; chmod 6711 tree/program; chmod 1777 tree/empty; chmod 0 tree/.hidden
touch -h -d '2001-02-03 04:05:06.789' tree/* tree
"#;

fn attribute(path: &Path) -> Vec<u8> {
    let mut value = [0; 16];
    let length = lgetxattr(path, "user.mark", &mut value).unwrap_or(0);
    value[..length].to_vec()
}

/// One line for `path` and for everything below it.
fn describe(path: &Path) -> Vec<String> {
    let about = fs::symlink_metadata(path).expect("a file");
    let is_small = about.blocks() < 2048;
    let content = (about.is_file() && about.len() < 100).then(|| fs::read_to_string(path).ok());
    let mut lines = vec![format!(
        "{path:?} {:o} {:?} {:?} links {} {:?} {:?} {content:?} {:?} small {is_small}",
        about.mode(),
        (about.uid(), about.gid()),
        (about.mtime(), about.mtime_nsec()),
        about.nlink(),
        fs::read_link(path).ok(),
        about.is_file().then_some(about.len()),
        attribute(path),
    )];
    if about.is_dir() {
        let entries = fs::read_dir(path).expect("a folder").flatten();
        lines.extend(entries.flat_map(|entry| describe(&entry.path())));
    }
    lines.sort();
    lines
}

#[test]
fn the_data_comes_back_as_it_was_and_no_link_is_followed() {
    let Some(sandbox) = running("") else { return };
    // Neither the holes nor what lies behind the link count against the limit.
    configure(&sandbox, &json!({ "snapshot_max_bytes": "2MiB" }));
    shell(&sandbox, "mkdir outside; head -c 4000000 /dev/urandom >outside/large");
    let (places, outside) = (places(&sandbox), sandbox.root().join("outside"));
    for place in &places {
        shell(&sandbox, &format!("outside=$PWD/outside; cd '{}'; {TREE}", place.display()));
        for name in ["", "tree/file", "tree/shared"] {
            setxattr(place.join(name), "user.mark", b"kept", XattrFlags::empty()).expect("xattrs");
        }
    }
    let look = || {
        let of_place = |place: &Path| {
            let top = fs::metadata(place).expect("the data");
            (top.mode(), top.uid(), top.gid(), attribute(place), describe(&place.join("tree")))
        };
        (places.each_ref().map(|place| of_place(place)), describe(&outside))
    };
    let before = look();
    push(&sandbox, "bad", "");
    sync(&sandbox, 2, "rolled_back");
    assert_runs_on(&sandbox, "1", "1 tree");
    assert_eq!(look(), before);
    assert_copies(&sandbox, "set_aside", &["1 bad tree"]);
    for copy in copies(&sandbox, "set_aside") {
        let file = fs::read_to_string(Path::new(text(&copy, "/path")).join("tree/file"));
        assert_eq!(file.expect("the failed data"), "content\ndamage\n");
    }
    sandbox.renew(["discard", "app"]).expect(0);
    assert_eq!(look(), before);
}

#[test]
fn a_restore_is_announced_and_reported_and_only_a_person_removes_the_failed_data() {
    let Some(sandbox) = running(READER) else { return };
    sandbox.amend_config(|config| config["notify"] = json!([{ "command": ["tee", "-a", "told"] }]));
    let in_reader =
        |script| sandbox.docker(["exec", &sandbox.ids()["reader"][0], "sh", "-c", script]);
    in_reader("echo mine >/scratch/file");
    write(&sandbox, "row");
    push(&sandbox, "bad", READER);
    sandbox.renew(["plan"]).expect(0).shows(&["a snapshot is", "dbdata", "-db-1", "stop for it"]);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_runs_on(&sandbox, "1", "1 row");
    assert_eq!(in_reader("cd /data; echo *; cat /scratch/file"), "1 row\nmine");
    assert_copies(&sandbox, "set_aside", &["1 bad row"]);
    assert_eq!(sandbox.git(&sandbox.host, &["status", "--porcelain", ".renew-data"]), "");

    let told = wait_for("the notice", 120, || {
        let told = fs::read_to_string(sandbox.root().join("told")).ok();
        told.filter(|told| told.contains("set aside") && told.ends_with('\n'))
    });
    for copy in copies(&sandbox, "set_aside") {
        let path = text(&copy, "/path");
        sandbox.renew(["status"]).shows(&["set aside"]);
        sandbox.renew(["status", "app"]).shows(&["set aside", path]);
        sandbox.renew(["why", "app"]).shows(&["set aside", path]);
        assert!(told.contains(path), "{told}");
        assert!(copy["bytes"].as_u64() > Some(0), "{copy}");
        assert!(!copy["taken"].is_null() && !copy["until"].is_null(), "{copy}");
    }
    let doctor = sandbox.renew(["doctor", "--json"]);
    let checks = doctor.json()["checks"].as_array().cloned().unwrap_or_default();
    assert!(checks.iter().any(|check| check["name"] == "data"), "{doctor}");
    let before = lives(&sandbox);
    sync(&sandbox, 2, "quarantined");
    assert_eq!(lives(&sandbox), before);

    // The failed data outlasts the release that it came from.
    for tag in ["2", "3"] {
        push(&sandbox, tag, READER);
        sync(&sandbox, 0, "changed");
    }
    assert_copies(&sandbox, "set_aside", &["1 bad row"]);
    let (before, snapshots) = (lives(&sandbox), copies(&sandbox, "snapshot"));
    sandbox.renew(["discard", "app", "--json"]).expect(0).json();
    assert_copies(&sandbox, "set_aside", &[]);
    assert_eq!(copies(&sandbox, "snapshot"), snapshots);
    assert_eq!((copies_on_disk(&sandbox), lives(&sandbox)), (snapshots.len(), before));
    sandbox.renew(["discard", "app"]).expect(0);
    assert_runs_on(&sandbox, "3", "1 2 3 row");

    let cp = after_each_cp(&sandbox, "rm \"$0\"");
    sandbox.settled();
    assert!(cp.exists(), "a settled run has copied");
}

#[test]
fn after_a_copy_that_fails_or_is_cut_off_only_what_renew_stopped_starts_again() {
    // Without a restart policy only the engine's last events show a stop, and other tests displace those.
    let resting = READER.replace("reader: {", "resting: { restart: unless-stopped,");
    let more = format!("{READER}{resting}");
    let Some(sandbox) = running(&more) else { return };
    configure(&sandbox, &json!({ "heal": "crashed" }));
    let old = sandbox.ids();
    sandbox.docker(["stop", &old["resting"][0]]);
    let assert_as_before = || {
        assert_runs_on(&sandbox, "1", "1");
        sandbox.runs(&["reader"]);
        assert!(sandbox.inspect("resting").iter().all(|one| one["State"]["Running"] == false));
    };

    // The second of the two copies fails.
    let once = sandbox.root().join("copied");
    let fails = "echo 'cp: No space left on device' >&2; exit 1";
    after_each_cp(&sandbox, &format!("mkdir '{}' 2>/dev/null || {{ {fails}; }}", once.display()));
    push(&sandbox, "bad", &more);
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["snapshot_failed", "No space left"]);
    assert_as_before();
    sandbox.only_changed(&old, &[]);
    assert_eq!(copies_on_disk(&sandbox), 0);
    sandbox.renew(["sync"]).expect(2);
    let before = lives(&sandbox);
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(lives(&sandbox), before, "the third try must wait");

    sandbox.expire_backoff();
    let gate = once.join("gate");
    let waits = format!("g='{}'; : >$g; while [ -e $g ]; do sleep 0.1; done", gate.display());
    let cp = after_each_cp(&sandbox, &waits);
    let cut_off = sandbox.start_renew(["sync"]);
    wait_for("the copy", 240, || (names(&once) == "gate").then_some(()));
    assert_eq!(sandbox.container("db")["State"]["Status"], "exited");
    cut_off.kill_alone();
    for file in [cp, gate] {
        fs::remove_file(file).expect("a file");
    }
    sync(&sandbox, 2, "rolled_back");
    assert_as_before();
    assert_copies(&sandbox, "set_aside", &["1 bad"]);
    assert_eq!(copies_on_disk(&sandbox), 2 + copies(&sandbox, "snapshot").len());
}
