//! The status of the host on each commit, at a forge that is a script and can fail.

use serde_json::{Value, json};

use super::shop_and_blog::{crash, in_verification, pass, push, running, status_with};
use crate::fixtures::shell;
use crate::support::{Running, Sandbox, text, wait_for};

fn add_forge(sandbox: &Sandbox) {
    sandbox.amend_config(|config| {
        let forge = ["sh", "-c", "test ! -e outage && cat >>statuses"];
        config["notify"] = json!([{ "kind": "gitea", "command": forge }]);
        config["instance"] = json!("main");
    });
}

/// Waits until a status with these `words` has arrived.
fn await_status(sandbox: &Sandbox, words: &str) {
    wait_for(words, 300, || {
        shell(sandbox, "cat statuses || :").stdout.contains(words).then_some(())
    });
}

/// Takes the statuses that have arrived, each without the name of the host.
fn take(sandbox: &Sandbox) -> Vec<String> {
    let lines = shell(sandbox, "touch statuses; cat statuses; rm statuses").stdout;
    let mut all = Vec::new();
    for status in serde_json::Deserializer::from_str(&lines).into_iter::<Value>().flatten() {
        let name =
            text(&status, "/context").rsplit([':', '/']).next().unwrap_or_default().to_owned();
        all.push(format!("{name} {}", text(&status, "/state")));
    }
    all.dedup();
    all
}

/// Syncs as a unit of systemd does, which waits for its notices.
fn sync(sandbox: &Sandbox) -> Vec<String> {
    sandbox.renew_with(["sync"], &[("INVOCATION_ID", "1")]);
    take(sandbox)
}

#[test]
fn each_head_gets_pending_first_and_a_lost_status_comes_again() {
    let Some(sandbox) = running(json!({ "on_removed": "down" })) else { return };
    add_forge(&sandbox);
    assert_eq!(sync(&sandbox), ["main pending", "main success"]);
    assert_eq!(sync(&sandbox), [""; 0]);

    sandbox.write("outage", "");
    sandbox.commit(&[("README", "1")], "Explain");
    assert_eq!(sync(&sandbox), [""; 0]);
    shell(&sandbox, "rm outage");
    assert_eq!(sync(&sandbox), ["main success"]);

    pass(&sandbox, "blog", 2);
    push(&sandbox, "blog", 2);
    push(&sandbox, "shop", 2);
    let run = Running::start(sandbox.renew_command(&["sync"], &[("INVOCATION_ID", "1")]));
    in_verification(&sandbox);
    await_status(&sandbox, "deployed to blog");
    crash(&sandbox, "shop", 2);
    run.finish().expect(2);
    let mut sent = take(&sandbox);
    assert_eq!(sent.remove(0), "main pending");
    sent.retain(|status| !status.ends_with("pending"));
    assert_eq!(sent, ["blog success", "main failure", "shop failure"]);
    assert_eq!(sync(&sandbox), [""; 0]);

    shell(&sandbox, "rm -r author/shop");
    sandbox.commit(&[], "Close the shop");
    assert_eq!(
        sync(&sandbox).iter().rfind(|it| it.starts_with("main")).expect("one"),
        "main success"
    );
    sync(&sandbox);
    push(&sandbox, "blog", 1);
    assert_eq!(sync(&sandbox), ["main pending", "main success"], "one service has one status");
    sandbox.publish("web:latest");
    assert_eq!(sync(&sandbox), [""; 0], "a moved tag does not count");
}

#[test]
fn a_service_has_a_status_only_for_its_own_commit_and_a_moved_tag_leaves_that_green() {
    let Some(sandbox) = running(json!({ "verify": { "timeout": "10m", "probation": "0s" } }))
    else {
        return;
    };
    add_forge(&sandbox);
    sync(&sandbox);
    sandbox.write("outage", "");
    pass(&sandbox, "shop", 2);
    push(&sandbox, "shop", 2);
    assert_eq!(sync(&sandbox), [""; 0]);
    shell(&sandbox, "rm outage");
    let mut sent = sync(&sandbox);
    sent.retain(|status| !status.ends_with("pending"));
    assert_eq!(sent, ["main success", "shop success"]);

    sandbox.publish_for_user("web:latest", "none-such", "/");
    sandbox.renew_with(["sync"], &[("INVOCATION_ID", "1")]).expect(2);
    assert_eq!(take(&sandbox), [""; 0]);
    sandbox.commit(&[("README", "1")], "Explain");
    assert_eq!(sync(&sandbox), ["main pending", "main success"]);
}

#[test]
fn a_commit_is_not_green_while_it_is_rolled_back() {
    for (command, end) in [("sync", "main failure"), ("rollback", "main pending")] {
        let Some(sandbox) = running(json!({})) else { return };
        add_forge(&sandbox);
        pass(&sandbox, "shop", 2);
        push(&sandbox, "shop", 2);
        assert!(sync(&sandbox).contains(&"main success".to_owned()));

        shell(&sandbox, "rm verdicts/shop-?.good");
        status_with(&sandbox, "shop matches unhealthy");
        let run = sandbox.renew_command(&[command, "shop"], &[("INVOCATION_ID", "1")]);
        let run = Running::start(run);
        await_status(&sandbox, "shop is being deployed");
        sandbox.renew(["wait", "--timeout", "0s"]).expect(4);
        pass(&sandbox, "shop", 1);
        run.finish();

        let mut sent = take(&sandbox);
        sent.retain(|status| status.starts_with("main"));
        assert!(!sent.contains(&"main success".to_owned()), "{command}: {sent:?}");
        assert_eq!(sent.last().expect("a status"), end);
    }
}
