//! The course of one cell: the change begins to wait, the event happens, and the wait ends.

use std::fs::File;
use std::path::PathBuf;

use serde_json::json;

use super::host::{Host, NEW, OLD};
use super::table::{Cell, Event, State};
use crate::change::asking::closed_window;
use crate::fixtures::shell;
use crate::support::prerequisites::{installed_compose, newer_compose};
use crate::support::{Running, Sandbox, text, wait_for};

/// The commands of renew that end a wait.
const REMEDIES: [&str; 6] = ["approve", "accept", "retry", "follow", "resume", "start"];

pub fn run(cell: Cell) {
    let host = &mut Host::open(cell);
    begin_wait(host);
    let n_excused = if cell.state.follows_rollback() { host.starts().len() } else { 0 };
    let check_ledger = |host: &Host, who: &str| {
        let is_clean = host.starts()[n_excused..].iter().all(|line| !line.contains(NEW));
        host.check(is_clean, &format!("{who} must not start the new version"));
    };
    check_ledger(host, "the first sync");

    let daemon = (cell.event == Event::BesideDaemon).then(|| start_daemon(host));
    let_happen(host);
    if let Some(daemon) = daemon {
        end_daemon(host, daemon);
        if cell.state == State::Settled {
            return check_target(host);
        }
    }
    check_ledger(host, "the event");
    host.renew("sync");
    check_ledger(host, "the sync after the event");
    if cell.state == State::Stopped {
        host.check(host.version().is_none(), "what a person has stopped must stay so");
    } else if !matches!(cell.state, State::Backup | State::Paused | State::FailedRollback) {
        host.check(host.version() == Some(OLD), "the old version must run meanwhile");
        // These protect a running container from any stop.
        let is_guarded =
            matches!(cell.state, State::Gate | State::Script | State::Lease | State::Unmounted);
        host.check(is_guarded || host.has_whole_file(), "its mounted file must be whole");
    }

    // Only an event that moves a shared file or a tag excuses compose by hand.
    if host.renew("status").stdout.contains("starts_by_hand") {
        let is_expected =
            matches!(cell.event, Event::Pull | Event::Neighbour | Event::RenamedFolder);
        host.check(is_expected || cell.change.is_secret(), "files and tags must stay");
        host.renew(&format!("compose {} -- up -d", host.folder));
        check_ledger(host, "renew compose");
    } else if !cell.change.is_secret() {
        host.compose("up -d");
        check_ledger(host, "without a warning, compose by hand");
    }

    end_wait(host);
    check_target(host);
}

fn check_target(host: &Host) {
    let cell = host.cell;
    host.renew("status");
    host.check(host.version() == Some(NEW), "the target must run after the wait");
    host.check(host.has_whole_file(), "the target must have its mounted file");
    // Without its data, a rollback leaves what the new version has written.
    if cell.change.needs_snapshot() && cell.state != State::Held {
        host.check(host.has_snapshot(), "the new image must get its snapshot");
    }
}

fn start_daemon(host: &Host) -> Running {
    let daemon = host.sandbox.start_renew(["run"]);
    host.sandbox.wait_for_runs(1);
    daemon
}

/// If nothing waits, the change itself comes beside the daemon, which must not undo it.
fn end_daemon(host: &mut Host, daemon: Running) {
    if host.cell.state == State::Settled {
        host.push_version(NEW);
        wait_for("a sync to get its turn", 240, || {
            host.sandbox.renew(["sync"]);
            host.starts().iter().any(|line| line.contains(NEW)).then_some(())
        });
    }
    host.sandbox.wait_for_runs(2);
    daemon.terminate();
    daemon.finish();
}

fn begin_wait(host: &mut Host) {
    let sandbox = &host.sandbox;
    match host.cell.state {
        State::Settled => return,
        State::Window => host.set("windows", closed_window()),
        State::Approval => {
            host.set("approval", approval_for(host.cell));
            host.set("per_service", json!({ "side": { "approval": "never" } }));
        }
        State::ApprovalInGit => {
            host.stack["x-renew"] = json!({
                "approval": approval_for(host.cell), "per_service": { "side": { "approval": "never" } },
            });
            host.push();
            host.renew("sync").expect(0);
        }
        State::TooNew => host.set("image_min_age", "3d"),
        State::Job => drop(shell(sandbox, "touch ledger/busy; docker start SANDBOX-job-1")),
        State::Download => {
            let lock = File::open(sandbox.state().join("locks/git@download")).expect("the lock");
            lock.lock().expect("to take it");
            host.download = Some(lock);
        }
        State::Lease => {
            host.server.says(423);
            host.set("lease", json!({ "url": host.server.url(), "group": "shop" }));
        }
        State::Gate => {
            host.server.says(503);
            host.set("health", json!({ "peer_urls": [host.server.url()], "peers_required": 1 }));
        }
        State::Script => {
            let script = format!("#!/bin/sh\ntest -e {}/consent\n", sandbox.root().display());
            host.write_in_git("ask", &script);
            shell(sandbox, "chmod +x author/ask");
            host.set("pre_script", "ask");
        }
        State::Backup | State::Stopped => drop(shell(sandbox, "docker stop -t 30 SANDBOX-db-1")),
        State::Paused => drop(host.renew("pause shop").expect(0)),
        State::Unresolved => host.stack["x-renew"] = json!({ "heal": "sometimes" }),
        State::Preflight => {
            host.stack["volumes"]["late"] = json!({ "external": true, "name": "SANDBOX-late" });
            let mounts = host.stack["services"]["db"]["volumes"].as_array_mut();
            mounts.expect("mounts").push(json!("late:/late"));
        }
        State::NoSnapshot => host.set("snapshot_max_bytes", 1),
        State::Refused => {
            host.stack["volumes"]["moved"] = json!({});
            host.stack["services"]["db"]["volumes"][0] = json!("moved:/cache");
        }
        State::Quarantined => sandbox.write("ledger/fails", &format!("*{NEW}*")),
        State::FailedRollback => sandbox.write("ledger/fails", "*"),
        State::Unmounted | State::SharedFile | State::Held => {}
    }
    host.push_version(NEW);
    host.renew("sync");
    if host.cell.state == State::Held {
        host.renew("rollback shop").expect(0);
    }
}

fn approval_for(cell: Cell) -> &'static str {
    if cell.change.is_image() { "major" } else { "always" }
}

/// Pushes the line that `status` offers.
fn approve_by_commit(host: &mut Host) {
    let status = host.renew("status").stdout.split_whitespace().collect::<String>();
    let id = status.split_once("`approved:[").and_then(|(_, rest)| rest.split_once(']'));
    host.check(id.is_some(), "a line for x-renew must be offered");
    host.stack["x-renew"]["approved"] = json!([id.map(|(id, _)| id)]);
    host.push();
    host.renew("sync");
}

fn let_happen(host: &mut Host) {
    let sandbox = &host.sandbox;
    match host.cell.event {
        Event::Nothing => {}
        Event::Removed => sandbox.remove_by_force("SANDBOX-db-1"),
        Event::Up => host.compose("up -d"),
        Event::OtherUp => host.compose_with(&other_compose(sandbox), "up -d"),
        Event::Pull => host.compose("pull --ignore-buildable"),
        Event::RenewUp => drop(host.renew("compose shop -- up -d").expect(0)),
        Event::Neighbour => {
            host.stack["services"]["side"]["environment"] = json!({ "LEVEL": "2" });
            host.push();
        }
        Event::RenamedService => {
            let services = host.stack["services"].as_object_mut().expect("services");
            let db = services.remove("db").expect("the stand-in");
            host.db = "store";
            services.insert(host.db.to_owned(), db);
            host.push();
        }
        Event::RenamedFolder => {
            sandbox.push_after("mv apps/shop apps/market");
            host.folder = "market";
        }
        Event::LostState => drop(shell(sandbox, "rm -r state")),
        // As `docker image prune -a`, of which the engine runs only one at a time.
        Event::Pruned => {
            let containers = sandbox.labelled("containers");
            for image in sandbox.labelled("images") {
                if containers.iter().all(|container| container["ImageID"] != image["Id"]) {
                    sandbox.try_docker(["rmi", "-f", text(&image, "/Id")]);
                }
            }
        }
        Event::TornFile => drop(shell(sandbox, ": >SANDBOX/conf; docker restart SANDBOX-db-1")),
        Event::Left => drop(host.renew("leave").expect(0)),
        Event::BesideDaemon => drop(host.renew("sync")),
    }
    // `up` has started the container, and the backup or the person's work goes on.
    if matches!(host.cell.state, State::Backup | State::Stopped)
        && host.cell.event != Event::Removed
    {
        host.starts();
        shell(&host.sandbox, "docker stop -t 30 SANDBOX-db-1");
    }
}

/// A compose of another version than renew's, if this machine has two.
fn other_compose(sandbox: &Sandbox) -> PathBuf {
    let installed = installed_compose().filter(|it| it != sandbox.real_compose());
    installed.or_else(newer_compose).unwrap_or_else(|| sandbox.real_compose().to_owned())
}

/// Removes the cause of the wait, and types what renew advises until the target runs.
fn end_wait(host: &mut Host) {
    let sandbox = &host.sandbox;
    match host.cell.state {
        State::Settled => host.push_version(NEW),
        State::Window => host.set("windows", "00:00-24:00"),
        State::TooNew => host.set("image_min_age", "0s"),
        State::Job => drop(shell(sandbox, "rm ledger/busy; docker wait SANDBOX-job-1")),
        State::Download => host.download = None,
        State::Lease | State::Gate => host.server.says(200),
        State::Script => sandbox.write("consent", ""),
        State::Backup => drop(shell(sandbox, "docker start SANDBOX-db-1")),
        State::Unresolved => {
            host.stack["x-renew"] = json!({ "heal": "all" });
            host.push();
        }
        State::Preflight => drop(shell(sandbox, "docker volume create SANDBOX-late")),
        State::NoSnapshot => host.set("snapshot_max_bytes", "1GiB"),
        State::SharedFile => sandbox.write("ledger/other/fails", ""),
        State::Quarantined => sandbox.write("ledger/fails", ""),
        State::FailedRollback => {
            sandbox.write("ledger/fails", "");
            host.renew(&format!("retry {}", host.folder));
        }
        State::ApprovalInGit => return approve_by_commit(host),
        State::Approval
        | State::Stopped
        | State::Paused
        | State::Refused
        | State::Unmounted
        | State::Held => {}
    }
    for _ in 0..3 {
        host.renew("sync");
        if host.version() == Some(NEW) {
            return;
        }
        let status = host.renew("status").stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut advice = status.split('`').filter_map(|quoted| quoted.strip_prefix("renew "));
        if let Some(command) = advice.find(|line| line.split(' ').any(|it| REMEDIES.contains(&it)))
        {
            host.renew(command);
        }
    }
}
