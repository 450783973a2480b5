//! Follows the guide on deploying after CI, from the push to the running image.

use serde_json::{Value, json};

use crate::builds::shop::{DOCKERFILE, n_builds, version};
use crate::support::wait_for;
use crate::support::{Sandbox, markdown};
use crate::team::guide::as_author;

const GUIDE: &str = include_str!("../../../docs/ci.md");

fn block(name: &str) -> String {
    markdown::blocks(GUIDE).into_iter().find(|it| it.name == name).expect(name).code
}

/// Pushes a version, and runs CI on it. Its tests fail for the version `bad`. Returns the commit.
fn push(sandbox: &Sandbox, version: &str) -> String {
    let commit =
        sandbox.commit(&[("version", version), ("run-tests", "! grep -q bad version")], "Code");
    let steps = block("an-image-for-each-commit.2").replace("./run-tests", "sh run-tests");
    // The image stays on CI's machine.
    let script = format!("{steps}docker rmi $(docker compose config --images web)");
    let script = format!("export BUILDX_NO_DEFAULT_ATTESTATIONS=1\n{script}");
    as_author(sandbox, &script).expect(i32::from(version == "bad"));
    commit
}

/// A host that runs version 1 of the compose file in this block.
fn following(compose_file: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("base:1");
    sandbox.publish("postgres:17");
    let stack = block(compose_file).replace("registry.example.org", "IMAGES");
    sandbox.commit(&[("compose.yaml", &stack), ("Dockerfile", DOCKERFILE)], "A shop");
    push(&sandbox, "1");
    let written: Value = serde_json::from_str(&block("deploying-after-ci.1")).expect("JSON");
    sandbox.config(written["services"].clone());
    sandbox.amend_config(|config| config["repo"]["branch"] = written["repo"]["branch"].clone());
    sandbox.git(&sandbox.host, &["fetch", "-q"]);
    sandbox.git(&sandbox.host, &["checkout", "-q", "production"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(version(&sandbox), "1");
    sandbox.forget_started();
    Some(sandbox)
}

fn wait(sandbox: &Sandbox, commit: &str, timeout: &str) -> i32 {
    let script = block("waiting-for-the-host.1").replace("15m", timeout);
    as_author(sandbox, &format!("cd ..; RENEW_COMMIT={commit}; {script}")).code
}

#[test]
fn each_tested_commit_runs_with_its_own_image() {
    let Some(sandbox) = following("an-image-for-each-commit.1") else { return };
    let before = sandbox.ids();
    let bad = push(&sandbox, "bad");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    assert_ne!(wait(&sandbox, &bad, "1s"), 0);

    let good = push(&sandbox, "2");
    sandbox.forget_started();
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(
        (wait(&sandbox, &good, "5s"), version(&sandbox), n_builds(&sandbox)),
        (0, "2".to_owned(), 0)
    );
    sandbox.only_changed(&before, &["web"]);
    sandbox.renew(["compose", "shop", "--", "config"]).expect(0).shows(&[&format!("shop:{good}")]);
    sandbox.settled();
    sandbox.renew(["rollback", "shop"]).expect(0);
    assert_eq!(version(&sandbox), "1");
}

#[test]
fn the_daemon_calls_a_commit_deployed_only_with_the_latest_image() {
    let Some(sandbox) = following("one-tag-such-as-latest.1") else { return };
    sandbox.amend_config(|config| config["defaults"]["schedule"] = json!("@every 2s"));
    let daemon = sandbox.start_renew(["run"]);
    wait_for("a run", 300, || sandbox.last_runs().filter(|it| !it.is_empty()));
    sandbox.wait_for_runs(1);
    // CI's build takes the name here, which on another machine it would not.
    let commit = daemon.suspended(|| {
        let old = crate::builds::shop::image_id(&sandbox, "IMAGES/shop:latest");
        sandbox.docker(["tag", &old, &sandbox.fill("IMAGES/shop:before")]);
        let commit = push(&sandbox, "2");
        sandbox.docker(["tag", &old, &sandbox.fill("IMAGES/shop:latest")]);
        commit
    });
    assert_eq!((wait(&sandbox, &commit, "100s"), version(&sandbox)), (0, "2".to_owned()));
}
