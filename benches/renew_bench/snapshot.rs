//! The copy of a snapshot against `cp -a` and a sync, in turn: on the disk of the sandbox, and on file systems
//! with reflinks. renew's time runs from the stop of the container to the end of its last `sync`. A live
//! snapshot is measured by what it adds to the outage.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;

use crate::host::by_hand;
use crate::memory;
use crate::support::{Sandbox, needs, run};
use crate::table::{Table, middle, timed};

const ROUNDS: usize = 5;
const BUDGET: f64 = 1.3;
/// 500 MB in 5,000 files.
const FILL: &str = "mkdir data; head -c 500000000 /dev/urandom | split -b 100000 -a 3 - data/";
const BY_HAND: &str = "cp -a data by-hand && sync -f by-hand";
const STACK: &str =
    "services:\n  web: {image: 'IMAGES/web:TAG', network_mode: none, volumes: ['DATA:/data']}\n";
/// Stands before `sync` on renew's `PATH`, and notes when it has ended.
const SYNC: &str = "#!/bin/sh\n/bin/sync \"$@\" && date +%s%N >'ROOT/synced'\n";

pub fn measure(table: &mut Table) {
    measure_live(table);
    for kind in [None, Some("xfs"), Some("btrfs")] {
        let Some(mut sandbox) = memory::sandbox() else { return };
        let disk = sandbox.root().join("disk");
        fs::create_dir(&disk).expect("a folder");
        let mounted = kind.map(|kind| Mounted::new(kind, &disk));
        if matches!(mounted, Some(None)) {
            continue;
        }
        // The engine sees only what was mounted before its start.
        sandbox.on_a_small_engine(96);
        let (ours, theirs) = compare(&sandbox, &disk);
        let medians = (middle(&ours), middle(&theirs));
        let name = kind.unwrap_or("this disk");
        table.row(format!("copy of 500 MB on {name}: cp -a and a sync"), theirs, None);
        table.row("  renew sync", ours, None);
        table.ratio("  times by hand", medians.0, medians.1, Some(BUDGET));
    }
}

fn measure_live(table: &mut Table) {
    let Some(sandbox) = memory::sandbox() else { return };
    by_hand(&sandbox, sandbox.root(), FILL);
    let stack = STACK.replace("DATA", &sandbox.root().join("data").display().to_string());
    let deploy = |tag: usize, settings: &str| {
        sandbox.publish(&format!("web:{tag}"));
        let stack = stack.replace("TAG", &tag.to_string()) + settings;
        sandbox.commit(&[("compose.yaml", &stack)], "Another version");
        by_hand(&sandbox, sandbox.root(), "sync -f .");
        sandbox.renew(["sync"]).expect(0);
    };
    let outage = |tag: usize, settings: &str| {
        let (old, began) = (sandbox.ids()["web"][0].clone(), now());
        deploy(tag, settings);
        first(&sandbox, "start", &sandbox.ids()["web"][0], began)
            - first(&sandbox, "stop", &old, began)
    };
    deploy(0, "");
    let round = |n| (outage(2 * n, ""), outage(2 * n + 1, "x-renew: {snapshot: false}\n"));
    let (with, without): (Vec<_>, Vec<_>) = (1..=ROUNDS).map(round).unzip();
    let medians = (middle(&with), middle(&without));
    table.row("outage of a bump beside 500 MB: no snapshot".to_owned(), without, None);
    table.row("  with a live snapshot", with, Some(medians.1 + Duration::from_secs(2)));
    table.ratio("  times that", medians.0, medians.1, None);
}

/// Returns the times of renew, and those by hand.
fn compare(sandbox: &Sandbox, disk: &Path) -> (Vec<Duration>, Vec<Duration>) {
    by_hand(sandbox, disk, FILL);
    let data = disk.join("data").display().to_string();
    sandbox
        .config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "snapshot": [data] }]));
    sandbox.amend_config(|config| config["disk_floor"] = "0".into());
    sandbox.write("bin/sync", &SYNC.replace("ROOT", &sandbox.root().display().to_string()));
    let mode = fs::Permissions::from_mode(0o755);
    fs::set_permissions(sandbox.root().join("bin/sync"), mode).expect("a mode");
    let deploy = |tag: usize| {
        sandbox.publish(&format!("web:{tag}"));
        let stack = STACK.replace("TAG", &tag.to_string()).replace("DATA", &data);
        sandbox.commit(&[("compose.yaml", &stack)], "Another version");
        // Neither side pays for what the other has left unwritten.
        by_hand(sandbox, disk, "rm -rf by-hand; sync -f .");
        sandbox.renew(["sync"]).expect(0);
        by_hand(sandbox, disk, "sync -f .");
    };
    deploy(0);
    let round = |tag| {
        let (old, began) = (sandbox.ids()["web"][0].clone(), now());
        deploy(tag);
        let synced = fs::read_to_string(sandbox.root().join("synced")).expect("a snapshot");
        (
            nanos(&synced) - first(sandbox, "stop", &old, began),
            timed(|| by_hand(sandbox, disk, BY_HAND)).0,
        )
    };
    (1..=ROUNDS).map(round).unzip()
}

/// When the engine first reported an `event` of a container.
fn first(sandbox: &Sandbox, event: &str, id: &str, since: Duration) -> Duration {
    let [since, until] = [since, now()].map(|time| format!("{:.3}", time.as_secs_f64()));
    let (span, container) = (["--since", &since, "--until", &until], format!("container={id}"));
    let filters = ["-f", &container, "-f", &format!("event={event}"), "--format", "{{.TimeNano}}"];
    let events = sandbox.docker(["events"].into_iter().chain(span).chain(filters));
    nanos(events.lines().next().expect("an event"))
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock")
}

fn nanos(text: &str) -> Duration {
    Duration::from_nanos(text.trim().parse().expect("nanoseconds"))
}

/// A new file system on a loop device, which goes with its mount.
struct Mounted(PathBuf);

impl Mounted {
    /// `None` if this machine cannot make or mount it.
    fn new(kind: &str, at: &Path) -> Option<Mounted> {
        let script =
            r#"truncate -s 8G "$2.img"; "mkfs.$1" -q "$2.img"; mount -o loop "$2.img" "$2""#;
        let mut shell = Command::new("sh");
        shell.args(["-ec", script, "mount", kind]).arg(at);
        let output = run(shell);
        if output.code != 0 {
            needs::left_out(&format!("no {kind} on a loop device: {}", output.stderr.trim()));
            return None;
        }
        Some(Mounted(at.to_owned()))
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}
