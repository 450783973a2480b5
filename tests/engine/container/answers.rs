//! A command beside the daemon in its container sees a deployment, and waits for its end.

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
