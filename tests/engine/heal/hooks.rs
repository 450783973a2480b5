//! Compose's lifecycle hooks: they run when renew starts a container, and their images are there
//! before anything stops. `make current` has a compose that knows them.

use std::fs;

use serde_json::json;

use crate::hooks::stack::{
    POST_START, PRE_START, commit, hook, kill_web, knowing, post_start, ran,
};

fn pre_start(word: &str, image: &str) -> String {
    format!("pre_start: [{{image: 'IMAGES/{image}', {}}}]", hook(word))
}

#[test]
fn a_container_without_hooks_is_started_without_compose() {
    let Some(sandbox) = crate::three_running() else { return };
    kill_web(&sandbox);
    sandbox.forget_started();
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache", "db", "web"]);
    assert!(sandbox.started().is_empty(), "{:?}", sandbox.started());
}

#[test]
fn healing_runs_post_start_and_leaves_a_stopped_dependency_alone() {
    let Some(sandbox) = knowing(POST_START) else { return };
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "per_service": { "db": { "heal": "none" } },
    }]));
    sandbox.commit(&[(".env", "WORD=post")], "A value");
    let word = "secrets: [word]\nsecrets: {word: {environment: WORD}}";
    let hook = post_start("$$(cat /run/secrets/word)");
    commit(&sandbox, &[&hook, "links: [db]", "volumes_from: [db]", word]);
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "post");
    let before = sandbox.ids();
    sandbox.docker(["kill", &before["web"][0], &before["db"][0]]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(ran(&sandbox), "post");
    assert_eq!(sandbox.container("db")["State"]["Running"], false);

    sandbox.write("out/post", "");
    kill_web(&sandbox);
    let failed = sandbox.renew(["sync"]).expect(0);
    assert!(failed.stderr.contains("hook exited with status 1"), "{failed}");
    assert_eq!(sandbox.container("web")["State"]["Running"], true);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn only_the_hooks_of_the_containers_own_definition_run() {
    let Some(sandbox) = knowing(POST_START) else { return };
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "recreate_on": ["image"],
    }]));
    commit(&sandbox, &[&post_start("old")]);
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    commit(&sandbox, &[&post_start("new")]);
    kill_web(&sandbox);
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "old old");
    sandbox.only_changed(&before, &[]);

    sandbox.compose(["up", "--detach", "--force-recreate", "web"]);
    kill_web(&sandbox);
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "new new");

    sandbox.write("other.yaml", "services: {web: {environment: {BY: hand}}}");
    sandbox.compose(["-f", "compose.yaml", "-f", "../other.yaml", "up", "--detach", "web"]);
    kill_web(&sandbox);
    let foreign = sandbox.renew(["sync"]).expect(0);
    assert!(foreign.stderr.contains("web is started without hooks"), "{foreign}");
    assert_eq!(ran(&sandbox), "new");
    sandbox.runs(&["db", "web"]);
}

#[test]
fn replicas_are_healed_as_by_hand_and_keep_their_number() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    commit(
        &sandbox,
        &[&format!("pre_start: [{{{}}}]", hook("pre")), &post_start("post"), "scale: 2"],
    );
    sandbox.plan_then_sync(0);
    sandbox.compose(["up", "--detach", "--no-recreate", "--scale", "web=3"]);
    assert_eq!(ran(&sandbox), "pre post post post");
    let before = sandbox.ids();
    for (count, expected) in [(1, "post"), (3, "pre post post post")] {
        let kill =
            || before["web"].iter().take(count).for_each(|id| drop(sandbox.docker(["kill", id])));
        kill();
        // From compose 5.6 on, `start` cannot run a `pre_start` again.
        sandbox.compose(["up", "--detach", "--no-recreate", "--scale", "web=3"]);
        assert_eq!(ran(&sandbox), expected, "by hand");
        kill();
        sandbox.plan_then_sync(0);
        assert_eq!(ran(&sandbox), expected);
    }
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_failed_pre_start_keeps_the_container_stopped() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    commit(&sandbox, &[&pre_start("pre", "db:1"), "depends_on: [db]"]);
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.write("out/pre", "");
    kill_web(&sandbox);
    let failed = sandbox.plan_then_sync(2);
    failed.trouble().says("not_started", &["web was not started", "pre_start[0] exited"], "fix");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(ran(&sandbox), "pre pre pre");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(ran(&sandbox), "", "the back-off has begun");
    let state = sandbox.docker(["inspect", "--format", "{{.State.Status}}", &before["web"][0]]);
    assert_eq!(state, "exited");

    fs::remove_file(sandbox.root().join("out/pre")).expect("the file");
    sandbox.renew(["sync", "--now"]).expect(0);
    assert_eq!(ran(&sandbox), "pre");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_dependent_that_is_restarted_runs_post_start_but_not_pre_stop() {
    let Some(sandbox) = knowing(POST_START) else { return };
    let stop = format!("pre_stop: [{{{}}}]", hook("stop"));
    commit(&sandbox, &[&post_start("post"), &stop, "network_mode: service:db"]);
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "post");
    let before = sandbox.ids();
    sandbox.compose(["restart", "web"]);
    let by_hand = ran(&sandbox);
    sandbox.docker(["kill", &before["db"][0]]);
    sandbox.plan_then_sync(0).assert_actions("db start stopped\nweb start dependent");
    assert_eq!(ran(&sandbox), by_hand.replace("stop ", ""));
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_container_with_hooks_is_recreated_if_its_network_is_gone() {
    let Some(sandbox) = knowing(POST_START) else { return };
    commit(&sandbox, &[&post_start("post")]);
    sandbox.plan_then_sync(0);
    sandbox.compose(["kill"]);
    sandbox.docker(["network", "rm", &sandbox.fill("SANDBOX_default")]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(ran(&sandbox), "post post");
    sandbox.runs(&["db", "web"]);
    sandbox.settled();
}

#[test]
fn the_image_of_a_hook_is_pulled_for_a_change_and_for_healing() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    commit(&sandbox, &[]);
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.publish("init:1");
    commit(&sandbox, &[&pre_start("pre", "init:1")]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(ran(&sandbox), "pre");
    sandbox.only_changed(&before, &["web"]);

    // No container uses the image, so `docker image prune -a` removes it.
    let before = sandbox.ids();
    sandbox.docker(["rmi", &sandbox.fill("IMAGES/init:1")]);
    sandbox.settled();
    kill_web(&sandbox);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(ran(&sandbox), "pre");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn the_image_of_a_hook_that_exists_nowhere_blocks_the_change() {
    let Some(sandbox) = knowing(PRE_START) else { return };
    commit(&sandbox, &[]);
    sandbox.plan_then_sync(0);
    let (before, state) = (sandbox.ids(), sandbox.container("web")["State"].clone());
    commit(&sandbox, &[&pre_start("pre", "nowhere:1")]);
    let blocked = sandbox.plan_then_sync(2);
    blocked.assert_actions("db none settled\nweb none blocked");
    blocked.trouble().says("image_not_found", &["nowhere:1"], "");
    sandbox.only_changed(&before, &[]);
    assert_eq!(sandbox.container("web")["State"], state);
}
