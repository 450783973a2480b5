//! A run that never releases the lock of its service: other runs are skipped at first, and later fail.

use std::fs;

use crate::support::Sandbox;

#[test]
fn a_service_that_is_skipped_for_too_long_fails_the_sync_and_shows_in_the_status() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "services: {web: {image: 'IMAGES/web:1', network_mode: none}}\n";
    sandbox.commit(&[("compose.yaml", stack)], "One");
    sandbox.plan_then_sync(0);
    let lock = fs::File::open(sandbox.state().join("locks/app")).expect("the file of the lock");
    lock.lock().expect("the lock");
    let skipped = sandbox.renew(["sync", "--json"]).expect(0);
    assert_eq!(skipped.json()["services"][0]["result"], "skipped", "{skipped}");
    let status = sandbox.renew(["status"]).expect(0);
    assert!(!status.stdout.contains("Needs a human"), "{status}");

    let mark = sandbox.state().join("locks/app~skipped");
    let written = fs::read_to_string(&mark).expect("since when it is skipped");
    let (_, why) = written.split_once('\n').expect("a time and a reason");
    fs::write(&mark, format!("2020-01-01T00:00:00Z\n{why}")).expect("an earlier time");
    let (since, holder) = ("skipped since 2020-01-01", std::process::id().to_string());
    sandbox.sync_error(2, &[]).says("busy_too_long", &[since, &holder], "kill");
    let status = sandbox.renew(["status"]);
    assert!(status.stdout.contains("Needs a human") && status.stdout.contains(since), "{status}");

    drop(lock);
    sandbox.settled();
    let status = sandbox.renew(["status"]).expect(0);
    assert!(!status.stdout.contains(since), "{status}");
}
