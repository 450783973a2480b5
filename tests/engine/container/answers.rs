//! The answers of renew in its container: about a deployment by another process, and about the disks.

use super::nas::Nas;
use crate::support::wait_for;

#[test]
fn wait_follows_a_run_of_another_process() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.sandbox.publish("site:1");
    let file = "name: SANDBOX-site\nx-renew: {verify: {timeout: 10m}}\nservices:\n  \
        site: {image: IMAGES/site:1, stop_grace_period: 0s, \
        healthcheck: {test: 'test -e /ready', interval: 1s, start_period: 10m}}\n";
    nas.sandbox.commit(&[("stacks/site/compose.yaml", file)], "A site");
    nas.types("./renew sync >/dev/null 2>&1 &").expect(0);
    let is_verifying =
        || nas.renew("wait --timeout 0s").expect(4).stdout.contains("verifying site");
    wait_for("the verification", 300, || is_verifying().then_some(()));
    nas.sandbox.docker(["exec", &nas.sandbox.fill("SANDBOX-site-site-1"), "sh", "-c", ">/ready"]);
    nas.renew("wait site").expect(0).shows(&["site runs this commit"]);
}

#[test]
fn each_low_disk_is_told_once_and_never_as_the_root_of_the_container() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let script = "stat -f -c '%b %S' . $(docker info -f '{{.DockerRootDir}}')";
    let sizes = Vec::from_iter(nas.types(script).expect(0).stdout.lines().map(|line| {
        line.split(' ').map(|number| number.parse::<u64>().expect("a number")).product::<u64>()
    }));
    // A floor that renew's own disk could keep if it were empty, and that of a smaller engine could not.
    nas.amend(|config| config["disk_floor"] = format!("{}MiB", (sizes[0] >> 20) - 1).into());
    let printed = nas.renew("sync").expect(0).stdout;
    let n_disks = if sizes[0] == sizes[1] { 1 } else { 2 };
    let n_told = printed.matches("less than disk_floor").count();
    assert!(n_told == n_disks || sizes[1] > sizes[0] && n_told == 1, "{printed}");
    assert!(!printed.contains("disk of / "), "{printed}");
}
