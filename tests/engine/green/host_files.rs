//! A file on the host that turns a compose service off removes no container without consent.

use std::fs;

use serde_json::json;

use crate::fixtures::three_pushed;
use crate::support::Sandbox;

const STACK: &str = "\
services:
  cache: {image: 'IMAGES/cache:1', stop_grace_period: 0s}
  db: {image: 'IMAGES/db:1', profiles: [prod], environment: ['PASSWORD=${PASSWORD}']}
  web: {image: 'IMAGES/web:1', profiles: [prod]}
";
const WEB: &str = "  web: {image: 'IMAGES/web:1', profiles: [prod]}\n";
const ENV: &str = "COMPOSE_PROFILES=prod\nPASSWORD=sesame-of-the-db\n";
const ALL: [&str; 3] = ["cache", "db", "web"];

/// A sandbox that runs a `stack` with an untracked `.env`.
fn running(stack: &str, env: &str) -> Option<Sandbox> {
    let sandbox = three_pushed()?;
    write_env(&sandbox, env);
    push(&sandbox, stack);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&ALL);
    Some(sandbox)
}

fn push(sandbox: &Sandbox, stack: &str) {
    sandbox.commit(&[("compose.yaml", stack)], "Another version");
}

fn write_env(sandbox: &Sandbox, text: &str) {
    fs::write(sandbox.host.join(".env"), text).expect("a file");
}

fn delete_env(sandbox: &Sandbox) {
    fs::remove_file(sandbox.host.join(".env")).expect("the file");
}

#[track_caller]
fn is_refused(sandbox: &Sandbox, cause: &str) {
    let synced = sandbox.renew(["sync", "--json"]).shows(&["removal: ", cause, "renew accept app"]);
    assert_eq!(synced.json()["services"][0]["result"], "refused", "{synced}");
    assert_ne!(synced.code, 0, "{synced}");
}

#[test]
fn a_missing_env_file_removes_nothing_until_that_is_accepted() {
    let Some(sandbox) = running(STACK, ENV) else { return };
    let before = sandbox.ids();
    delete_env(&sandbox);
    sandbox.renew(["plan"]).shows(&[".env is missing"]);
    is_refused(&sandbox, "the profile of db is off");
    assert_ne!(sandbox.renew(["status", "--check"]).shows(&[".env is missing"]).code, 0);

    // The stack is healed meanwhile, and neither a good nor a bad commit removes it.
    sandbox.heal_all();
    sandbox.docker(["kill", &before["db"][0]]);
    sandbox.renew(["sync"]);
    sandbox.runs(&ALL);
    sandbox.commit(&[("README", "Unrelated")], "A note");
    is_refused(&sandbox, ".env is missing");
    push(&sandbox, &STACK.replace("0s}", "0s, restart: always, command: ['false']}"));
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back"]);
    push(&sandbox, &STACK.replace("0s}", "0s, environment: [A=1]}"));
    is_refused(&sandbox, ".env is missing");
    sandbox.only_changed(&before, &["cache"]);

    write_env(&sandbox, ENV);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["cache"]);
    sandbox.renew(["status", "--check"]).expect(0);

    delete_env(&sandbox);
    sandbox.renew(["accept", "app"]).expect(0).shows(&["the profile of web is off"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["cache"]);
    sandbox.renew(["status", "--check"]).expect(0);

    // The consent is used up, and an edit counts like a deletion.
    write_env(&sandbox, ENV);
    sandbox.renew(["sync"]).expect(0);
    write_env(&sandbox, "PASSWORD=sesame-of-the-db\n");
    is_refused(&sandbox, ".env has changed");
    sandbox.runs(&ALL);
}

#[test]
fn git_and_the_configuration_still_remove_beside_a_changed_file() {
    let Some(sandbox) = running(STACK, ENV) else { return };
    write_env(&sandbox, &format!("{ENV}UNUSED=1\n"));
    push(&sandbox, &STACK.replace("0s}", "0s, profiles: [off]}"));
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["db", "web"]);

    delete_env(&sandbox);
    push(&sandbox, &STACK.replace(WEB, ""));
    is_refused(&sandbox, "the profile of db is off");
    sandbox.runs(&["cache", "db"]);

    let set_profiles = |profiles| {
        sandbox.amend_config(|config| config["services"][0]["profiles"] = profiles);
    };
    write_env(&sandbox, "PASSWORD=sesame-of-the-db\n");
    set_profiles(json!(["prod"]));
    sandbox.renew(["sync"]).expect(0);
    delete_env(&sandbox);
    set_profiles(json!([]));
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache"]);
}

#[test]
fn a_scale_and_an_included_file_are_guarded_like_a_profile() {
    let stack = "include: ['${EXTRA:-none.yaml}']\nservices:\n  cache: {image: 'IMAGES/cache:1'}\n  \
                 db: {image: 'IMAGES/db:1', deploy: {replicas: '${N:-0}'}}\n";
    let Some(sandbox) = three_pushed() else { return };
    let web = "services: {web: {image: 'IMAGES/web:1'}}";
    let files = [("compose.yaml", stack), ("none.yaml", "services: {}"), ("web.yaml", web)];
    sandbox.commit(&files, "Parts that each host chooses");
    write_env(&sandbox, "EXTRA=web.yaml\nN=1\n");
    sandbox.renew(["sync"]).expect(0);
    delete_env(&sandbox);
    for _ in 0..2 {
        is_refused(&sandbox, ".env is missing");
        sandbox.runs(&ALL);
    }
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache"]);
}

#[test]
fn a_record_without_a_selection_is_guarded_too() {
    let Some(sandbox) = running(STACK, ENV) else { return };
    let mut record = sandbox.record();
    record.as_object_mut().expect("an object").remove("selection");
    sandbox.store_record(&record);
    delete_env(&sandbox);
    sandbox.commit(&[("README", "Unrelated")], "A note");
    for _ in 0..2 {
        is_refused(&sandbox, ".env is missing");
        sandbox.runs(&ALL);
    }
}

#[test]
fn a_compose_service_that_has_lost_its_container_too_stays_in_the_release() {
    let Some(sandbox) = running(STACK, ENV) else { return };
    let remove_all = || sandbox.compose(["down", "--timeout=0"]);
    delete_env(&sandbox);
    sandbox.remove_by_force(&sandbox.ids()["db"][0]);
    sandbox.renew(["sync"]);
    sandbox.runs(&ALL);
    is_refused(&sandbox, "the profile of db is off");

    write_env(&sandbox, ENV);
    sandbox.renew(["sync"]).expect(0);
    remove_all();
    delete_env(&sandbox);
    sandbox.renew(["sync"]);
    sandbox.renew(["start", "app"]);
    sandbox.runs(&ALL);
    is_refused(&sandbox, ".env is missing");

    write_env(&sandbox, ENV);
    sandbox.renew(["sync"]).expect(0);
    remove_all();
    delete_env(&sandbox);
    sandbox.renew(["accept", "app"]).expect(0).shows(&["db", ".env is missing"]);
    sandbox.renew(["start", "app"]).expect(0);
    assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["cache"]);
    sandbox.settled();
}
