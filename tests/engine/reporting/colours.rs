//! Green means that git's version runs, or says what differs. Red names its cause, and whose it is.

use serde_json::json;

use super::shop_and_blog::{answers, crash, pass, push, running, stack, status};
use crate::fixtures::shell;
use crate::support::{Output, Sandbox, needs};

const GREEN: &str = "success: blog matches healthy, shop matches healthy";

/// The answer of this moment.
fn wait(sandbox: &Sandbox) -> Output {
    sandbox.renew(["wait", "--timeout", "0s"])
}

fn shop_up(sandbox: &Sandbox, options: &str) {
    let compose = sandbox.real_compose();
    let folder = sandbox.host.join("shop");
    shell(
        sandbox,
        &format!("cd {}; {} up -d --wait {options}", folder.display(), compose.display()),
    );
}

#[test]
fn a_hotfix_is_not_compared_and_an_override_is_named() {
    let Some(sandbox) = running(json!({})) else { return };
    sandbox.renew(["pause", "shop"]).expect(0);
    shop_up(&sandbox, "--force-recreate");
    assert_eq!(answers(&status(&sandbox)), GREEN, "a new id alone changes nothing");

    sandbox.publish("web:2");
    let other = sandbox.fill("services: {shop: {image: 'IMAGES/web:2'}}");
    std::fs::write(sandbox.host.join("shop/compose.override.yaml"), other).expect("a file");
    shop_up(&sandbox, "");
    assert_eq!(
        answers(&status(&sandbox)),
        "pending: blog matches healthy, shop not_compared healthy"
    );
    wait(&sandbox).expect(3).shows(&["recreated outside renew", "renew resume shop"]);

    sandbox.renew(["resume", "shop"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    let words = ["shop/compose.override.yaml, which is not in git"];
    wait(&sandbox).expect(0).shows(&words);
    sandbox.renew(["status"]).expect(0).shows(&words);
    assert_eq!(status(&sandbox)["services"][1]["overrides"], json!(["shop/compose.override.yaml"]));
}

#[test]
fn a_folder_without_a_service_fails_its_commit_and_an_unused_file_is_named() {
    let Some(sandbox) = running(json!({})) else { return };
    let file = stack("wiki", 1).to_string();
    sandbox.commit(&[("wiki/docker-compose.prod.yml", &file)], "Add a wiki");
    sandbox.renew(["sync"]).expect(0);
    wait(&sandbox).expect(0).shows(&["wiki/docker-compose.prod.yml"]);
    sandbox.renew(["status"]).shows(&["wiki/docker-compose.prod.yml"]);

    sandbox.commit(&[("вики/compose.yaml", &file)], "Add another");
    sandbox.renew(["sync"]).expect(1);
    let own = sandbox.renew(["wait"]).expect(2).shows(&["is not deployed"]);
    assert!(!own.stdout.contains("is older"), "{own}");
    sandbox.commit(&[("README", "1")], "Explain");
    sandbox.renew(["sync"]).expect(1);
    sandbox.renew(["wait"]).expect(2).shows(&["is not deployed", "is older"]);
    sandbox.amend_config(|config| config["services"][0]["exclude"] = json!(["вики"]));
    sandbox.renew(["sync"]).expect(0);
    wait(&sandbox).expect(0);
}

#[test]
fn a_wait_tells_an_older_failure_from_the_refusal_of_its_own_commit() {
    let Some(sandbox) = running(json!({})) else { return };
    crash(&sandbox, "shop", 2);
    let bad = push(&sandbox, "shop", 2);
    sandbox.renew(["sync"]).expect(2);
    pass(&sandbox, "blog", 2);
    let later = push(&sandbox, "blog", 2);
    sandbox.renew(["sync", "shop"]).expect(2);
    let ends = |commit: &str| {
        let answer = sandbox.renew(["wait", "--json", "--timeout", "0s", "--commit", commit]);
        let answer = answer.expect(2).json();
        (answer["needs_human"] == true, answer["message"].to_string().contains("a revert ends it"))
    };
    assert_eq!(ends(&later), (false, true), "blog is not compared yet");
    assert_eq!(ends(&bad), (true, false));
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(ends(&later), (true, true));

    let job = "services:\n  job:\n    image: IMAGES/web:latest\n    environment:\n      TOKEN: ${JOB_TOKEN}\n";
    sandbox.commit(&[("blog/compose.override.yaml", job)], "Add a job");
    sandbox.renew(["sync"]);
    sandbox.renew(["wait"]).expect(2).shows(&["shop has failed", "is refused", "JOB_TOKEN"]);
    sandbox.renew(["wait", "blog"]).expect(3).shows(&["JOB_TOKEN", "renew why blog"]);
}

#[test]
fn a_wait_names_a_full_disk_and_a_missing_engine() {
    let Some(sandbox) = running(json!({})).filter(|_| needs::root()) else { return };
    let no_engine = [("DOCKER_HOST", "unix:///none-such.sock")];
    sandbox
        .renew_with(["wait", "--timeout", "0s"], &no_engine)
        .expect(4)
        .shows(&["none-such.sock"]);

    push(&sandbox, "shop", 2);
    let script = r#"mv state old; mkdir state; mount -t tmpfs -o size=2m,mode=700 tmpfs state
        cp -a old/. state; cat /dev/zero >state/filler; exec "$@""#;
    sandbox.write("fill.sh", script);
    let said =
        sandbox.renew_by_shell(r#"unshare --mount sh fill.sh "$@""#, ["wait", "--timeout", "0s"]);
    said.shows(&["no run has found it", "state is full"]);
}
