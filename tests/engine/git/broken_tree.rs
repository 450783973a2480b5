//! No failure of git in the working tree keeps a container down, or passes for `ok`.

use crate::support::Sandbox;

#[test]
fn a_container_is_healed_whatever_git_says() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.heal_all();
    sandbox.publish("web:1");
    let stack = "services: {web: {image: 'IMAGES/web:1', volumes: ['./site.conf:/site.conf:ro']}}";
    sandbox.commit(&[("compose.yaml", stack), ("site.conf", "a"), ("large.bin", "b")], "A stack");
    sandbox.renew(["sync"]).expect(0);
    let shell = |script: &str| {
        sandbox
            .renew_by_shell(&sandbox.fill(&format!("set -e; cd SANDBOX; {script}")), [])
            .expect(0)
    };
    // Git runs the filter on a file that is as new as the index.
    let filter = "echo '*.bin filter=lfs' >.git/info/attributes; git config filter.lfs.process absent-program; \
                  git config filter.lfs.required true; touch -r large.bin .git/index";
    for (harm, fault, mend) in [
        (filter, "kill", ":"),
        (filter, "down", "rm .git/info/attributes"),
        ("echo '[broken' >>.git/config", "kill", "sed -i '$d' .git/config"),
        ("git switch -q --detach", "kill", "git switch -q main"),
    ] {
        shell(harm);
        sandbox.compose([fault]);
        let sync = sandbox.renew(["sync"]).expect(1);
        sandbox.runs(&["web"]);
        assert_eq!(
            sandbox.renew(["status", "--json"]).json()["services"][0]["state"],
            "failed",
            "{harm}: {sync}"
        );
        shell(mend);
    }
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["status"]).shows(&["Nothing needs a human"]);
}
