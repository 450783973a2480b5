//! The daemon in its container waives a broken health check, and sees which processes are at work.

use super::nas::{Nas, quoted};
use crate::verify::broken_check::await_health;
use crate::verify::busy::SHORT_COMMANDS;
use crate::verify::slow_start::{CHECK, IDLE, service};

#[test]
fn a_broken_check_is_waived_and_a_supervised_crash_needs_a_human() {
    let Some(nas) = Nas::open() else { return };
    let push = |script: &str| {
        let more = [CHECK, "expose: [80]", "volumes: [data:/data]"];
        let web = service("web", &format!("{script}; busybox httpd; {IDLE}"), &more);
        let file = format!("name: SANDBOX-site\nvolumes: {{data: {{}}}}\nservices:\n{web}");
        nas.sandbox.commit(&[("stacks/site/compose.yaml", &file)], "A version");
    };
    nas.install();
    nas.amend(|config| config["defaults"]["verify"]["timeout"] = "8s".into());
    nas.renew("reload").expect(0);
    nas.await_idle();
    nas.sandbox.publish("base:1");
    push(": 1");
    nas.sandbox.host_pull();
    nas.sandbox.compose(["-f", "stacks/site/compose.yaml", "up", "-d"]);
    await_health(&nas.sandbox, "unhealthy");
    nas.sync().expect(0);
    push(": 2");
    // The container was started in another folder.
    nas.renew("accept site").expect(0);
    nas.sync().expect(0);
    nas.renew("doctor --json").shows(&["has never passed"]);
    push(SHORT_COMMANDS);
    let failed = nas.sync().expect(2).shows(&["port 80", "supervisor"]);
    nas.types(quoted(&failed, "docker logs")).expect(0);
    nas.types(quoted(&failed, "rollback")).expect(0);
}
