//! Self-update in the packaged unit, on a machine that a real systemd has booted.

use rustix::process::Signal;
use serde_json::json;

use super::site::{Site, patched, v};
use crate::support::{Machine, Sandbox, wait_for};

/// Keeps the packaged restart settings. The sandbox is in the machine's `/tmp`.
const DROP_IN: &str = "[Service]\nPrivateTmp=no\nWatchdogSec=30\nTimeoutAbortSec=1\nLimitCORE=0\n";

fn boot(site: &Site) -> Machine {
    let mut config = site.read_json("renew.json");
    config["repo"]["dir"] = json!(site.host);
    config["state_dir"] = json!(site.state());
    config["docker"]["host"] = json!(format!("unix://{}", site.engine_socket()));
    config["run_on_start"] = json!(true);
    config["self_update"]["enabled"] = json!(true);
    let machine = site.boot(&config.to_string(), DROP_IN);
    site.come_up(&["web"]);
    machine
}

fn await_starts(machine: &Machine, major: u32, count: usize) {
    let line = format!("renew {} runs", v(major));
    wait_for(&line, 600, || (machine.journal("cat").matches(&line).count() >= count).then_some(()));
}

#[test]
fn a_good_update_survives_a_reboot_and_a_bad_one_returns() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(64);
    let site = Site::of(sandbox).deployed();
    let ids = site.ids();
    site.kill_engine();
    site.registry_down();
    let machine = boot(&site);
    let started = site.container("web")["State"]["StartedAt"].clone();
    site.release_file(2, &patched(2));
    site.await_slots("/trial/tries", "2");
    await_starts(&machine, 2, 1);
    assert_eq!(machine.renew("NRestarts"), "1");
    assert!(!machine.journal("cat").contains("Failed with result"));
    let program = format!("/proc/{}/exe", machine.renew("MainPID"));
    machine.call(&["readlink", &program]).shows(&["state/self/a/renew"]);
    assert_eq!(site.container("web")["State"]["StartedAt"], started);

    machine.shut_down();
    assert_eq!(site.slots()["trial"]["tries"], 3, "a reboot is no crash");
    let machine = boot(&site);
    site.await_slots("/current/version", &v(2));
    assert_eq!(machine.renew("NRestarts"), "0");

    // Its three tries end in a power cut, a watchdog kill and a crash. It cannot pass the trial meanwhile.
    let fault = format!(
        r#"echo '{{"format": 2}}' >{0}/state/push-runs.json
           [ $(wc -l <{0}/starts) -lt 3 ] || kill -SEGV $$"#,
        site.root().display()
    );
    site.release(3, &fault);
    await_starts(&machine, 3, 1);
    drop(machine);
    let machine = boot(&site);
    let started = site.container("web")["State"]["StartedAt"].clone();
    assert_eq!(site.slots()["trial"]["tries"], 1, "a power cut counts once");
    machine.call(&["kill", "-STOP", &machine.renew("MainPID")]).expect(0);
    site.await_event("update_bad");
    await_starts(&machine, 2, 1);
    site.assert_marked_bad(3, "3 starts failed");

    // Even the fastest crash loop stays below systemd's start limit.
    site.release(4, "exit 9");
    await_starts(&machine, 2, 2);
    let journal = machine.journal("cat");
    assert!(journal.contains("Watchdog timeout") && !journal.contains("too quickly"), "{journal}");
    assert_eq!(site.starts(), "3 3 3 4 4 4");
    assert!(site.ids() == ids && site.container("web")["State"]["StartedAt"] == started);
}

/// Sets the cgroup limit that `MemoryMax=` would set. On a host with cgroup v1 the booted machine has no
/// memory controller.
#[test]
fn an_out_of_memory_kill_costs_a_try() {
    let Some(site) = Site::open() else { return };
    site.install(2, "exec dd if=/dev/zero of=/dev/null bs=512M count=1");
    let limited = site.fill(
        r#"if [ -d /sys/fs/cgroup/memory ]; then
               group=/sys/fs/cgroup/memory/SANDBOX limit=limit_in_bytes swap=swappiness
           else
               group=/sys/fs/cgroup/SANDBOX limit=max swap=swap.max
           fi
           mkdir $group; trap 'rmdir $group' EXIT
           echo 128M >$group/memory.$limit; echo 0 >$group/memory.$swap
           sh -ec 'echo $$ >$0/cgroup.procs; exec "$@"' $group "$@""#,
    );
    let sync = || site.start_by_shell(&limited, &["sync"]).may_end_by(&[Signal::KILL]);
    assert_eq!([(); 4].map(|()| sync().finish().code), [137, 137, 137, 0]);
    site.assert_marked_bad(2, "3 starts failed");
}
