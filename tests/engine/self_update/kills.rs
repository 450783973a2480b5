//! The kill matrix of self-update. In each phase, strace delivers SIGKILL before each system call that
//! changes a file or makes it durable.

use rustix::process::Signal;

use super::site::{Site, v};

/// The names differ between architectures, so these are patterns.
const CALLS: [&str; 5] = ["/^mkdir", "/chmod", "fsync", "/^rename", "unlinkat"];
const BREAKS_THE_STATE: &str = "echo junk >state/services/app.json; exit 9";

/// Kills `command` at each point in turn, always from the present state, and then calls `check`.
fn at_each_point(site: &Site, command: &str, check: impl Fn()) {
    site.sh("cp -a state before");
    let (ids, mut points) = (site.ids(), 0);
    for call in CALLS {
        for nth in 1.. {
            site.sh("rm -r state; cp -a before state; : >starts");
            let inject = format!("-e 'trace={call}' -e 'inject={call}:signal=KILL:when={nth}'");
            let script = format!("exec strace -o /dev/null {inject} \"$@\"");
            let run = site.start_by_shell(&script, &[command]).may_end_by(&[Signal::KILL]);
            if run.finish().code != 137 {
                break;
            }
            eprintln!("{command} was killed at {call} {nth}");
            points += 1;
            check();
            assert_eq!(site.sh("find state/self -name '*~*' -o -name state-before"), "");
        }
    }
    assert!(points >= 5 && site.ids() == ids, "{points} points");
}

#[test]
fn a_kill_during_the_install_leaves_no_broken_slot_in_use() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    site.pass_trial();
    site.install(3, "");
    site.pass_trial();
    site.release(4, "");
    at_each_point(&site, "self-update", || {
        let slots = site.slots();
        for named in ["current", "previous", "staged", "trial"].map(|key| &slots[key]) {
            let Some(slot) = named["slot"].as_str() else { continue };
            let hash = site.sh(&format!("sha256sum state/self/{slot}/renew"));
            assert_eq!(named["sha256"], hash[..64], "a slot is named only while it is whole");
        }
        site.renew(["self-update"]).expect(slots["trial"].is_object().into());
        site.pass_trial();
        assert_eq!(site.starts(), "4 4");
    });
}

#[test]
fn a_kill_at_the_first_try_still_ends_in_a_return() {
    let Some(site) = Site::open() else { return };
    let record = site.record();
    site.install(2, BREAKS_THE_STATE);
    at_each_point(&site, "sync", || {
        assert_eq!(site.starts(), "", "the count is durable before the binary runs");
        assert!((0..4).any(|_| site.renew(["sync"]).code == 0));
        site.assert_marked_bad(2, "3 starts failed");
        assert_eq!(site.record(), record);
    });
}

#[test]
fn a_kill_during_the_return_still_restores_the_state() {
    let Some(site) = Site::open() else { return };
    let record = site.record();
    site.install(2, BREAKS_THE_STATE);
    assert_eq!([(); 3].map(|()| site.renew(["sync"]).code), [9; 3]);
    at_each_point(&site, "sync", || {
        if site.sh("cat state/services/app.json") != "junk" {
            site.assert_marked_bad(2, "3 starts failed");
        }
        site.renew(["sync"]).expect(0);
        assert!(site.starts().is_empty() && site.count_events("update_bad") > 0);
        assert_eq!(site.record(), record);
    });
}

#[test]
fn a_kill_at_the_end_of_a_passed_trial_still_keeps_the_version() {
    let Some(site) = Site::open() else { return };
    site.install(2, "");
    site.renew(["sync"]).expect(0);
    site.spend(60);
    at_each_point(&site, "sync", || {
        site.renew(["sync"]).expect(0);
        assert_eq!(site.slots()["current"]["version"], v(2));
    });
}
