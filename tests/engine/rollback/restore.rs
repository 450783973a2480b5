//! A failed change is rolled back exactly, quarantined, and not tried again.

use serde_json::json;

use crate::support::Sandbox;

/// `web` has a mounted file, a limit, an environment and a network. The file or its command can make it fail.
const SHOP: &str = "\
services:
  db:
    image: IMAGES/db:1
    restart: unless-stopped
  web:
    image: IMAGES/web:1
    restart: unless-stopped
    command: [\"/bin/sh\", \"-c\", \". /conf/rc; while :; do sleep 1; done\"]
    stop_grace_period: 1s
    environment: {LEVEL: \"1\"}
    mem_limit: 64m
    volumes: [\"./conf:/conf:ro\", \"data:/data\"]
    networks: [back, default]
networks: {back: {}}
volumes: {data: {}}
";

/// [`SHOP`] with a `web` that exits at once.
fn broken() -> String {
    SHOP.replace("LEVEL: \"1\"", "LEVEL: \"2\"").replace(". /conf/rc; while", "exit 3; while")
}

fn shop_running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "web:1"] {
        sandbox.publish(image);
    }
    sandbox.commit(&[("compose.yaml", SHOP), ("conf/rc", "A=1\n")], "A shop");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

fn file(sandbox: &Sandbox, name: &str) -> String {
    std::fs::read_to_string(sandbox.root().join(sandbox.fill("SANDBOX")).join(name)).expect(name)
}

#[test]
fn a_failed_change_is_rolled_back_exactly_and_quarantined() {
    let Some(sandbox) = shop_running() else { return };
    let (before, was) = (sandbox.ids(), sandbox.restorable_state("web"));
    sandbox.commit(&[("compose.yaml", &broken()), ("conf/rc", "A=2\n")], "A bad web");
    let run = sandbox.plan_then_sync(2);
    run.result("app", "rolled_back").assert_actions("db none settled\n web recreate config");
    run.trouble().says("restarting", &["web"], "renew retry app");
    sandbox.only_changed(&before, &["web"]);
    assert_eq!(sandbox.restorable_state("web"), was, "rolled back exactly");
    assert_eq!(file(&sandbox, "conf/rc"), "A=1\n", "the mounted files are those of the release");

    // Neither later runs nor unrelated commits try it again.
    let after = sandbox.ids();
    for n in 0..3 {
        sandbox.commit(&[("notes", &n.to_string())], "Notes");
        sandbox.forget_started();
        let run = sandbox.plan_then_sync(2);
        run.result("app", "quarantined").assert_actions("db none settled\n web none quarantined");
        run.trouble().says("quarantined", &["web", "restarts over and over"], "renew retry app");
        assert_eq!(file(&sandbox, "notes"), n.to_string(), "the rest follows the branch");
    }
    sandbox.only_changed(&after, &[]);

    // The current release is still healed.
    sandbox.remove_by_force(&after["web"][0]);
    sandbox.plan_then_sync(2).assert_actions("db none settled\n web start missing");
    assert_eq!(sandbox.restorable_state("web"), was, "healed as it was");

    // Other compose services still get changes, and a new target for `web` is tried at once.
    let other =
        broken().replace("image: IMAGES/db:1", "image: IMAGES/db:1\n    environment: {A: b}");
    sandbox.commit(&[("compose.yaml", &other)], "A better db");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("db recreate config\n web none quarantined");
    assert!(sandbox.has_env("db", "A=b"));
    assert_eq!(sandbox.restorable_state("web"), was);
    // `db` now runs a later commit, but `web` is still healed from its own release.
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    sandbox.plan_then_sync(2).assert_actions("db none settled\n web start missing");
    assert_eq!(
        (sandbox.restorable_state("web"), file(&sandbox, "conf/rc")),
        (was.clone(), "A=1\n".to_owned())
    );
    sandbox.commit(&[("compose.yaml", &other.replace("exit 3; ", ""))], "A good web");
    let run = sandbox.plan_then_sync(0);
    run.result("app", "changed").assert_actions("db none settled\n web recreate config");
    assert!(sandbox.has_env("web", "LEVEL=2"));
    assert_eq!(file(&sandbox, "conf/rc"), "A=2\n");
    sandbox.settled();

    // A return to the bad target finds it still in quarantine.
    let now = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &other)], "The bad web once more");
    sandbox.plan_then_sync(2).result("app", "quarantined");
    sandbox.only_changed(&now, &[]);
}

#[test]
fn a_tag_that_moved_to_a_bad_image_is_rolled_back_and_healed_without_the_registry() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "web:1"] {
        sandbox.publish(image);
    }
    // The failure depends on the image: the second push of the tag exits.
    let stack = "\
services:
  web:
    image: IMAGES/web:1
    restart: unless-stopped
    pull_policy: always
    command: [\"/bin/sh\", \"-c\", \"read v </VERSION; case $$v in *'push 3') exit 4;; esac; while :; do sleep 1; done\"]
    stop_grace_period: 1s
";
    sandbox.commit(&[("compose.yaml", stack)], "A web");
    sandbox.plan_then_sync(0);
    let was = sandbox.restorable_state("web");
    sandbox.publish("web:1");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(
        sandbox.restorable_state("web"),
        was,
        "the same image, though the tag means another"
    );
    sandbox.registry_down();
    let after = sandbox.ids();
    sandbox.plan_then_sync(2).result("app", "quarantined").assert_actions("web none quarantined");
    sandbox.remove_by_force(&after["web"][0]);
    sandbox.plan_then_sync(2).assert_actions("web start missing");
    assert_eq!(sandbox.restorable_state("web"), was, "healed from the image that is here");
    sandbox.registry_up();
    let healed = sandbox.ids();
    sandbox.forget_started();
    sandbox.plan_then_sync(2).assert_actions("web none quarantined");
    // The bad image is not pulled again after it is removed.
    let bad = sandbox.fill("IMAGES/web:1");
    sandbox.docker(["rmi", "-f", &bad]);
    sandbox.plan_then_sync(2).assert_actions("web none quarantined");
    sandbox.only_changed(&healed, &[]);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    sandbox.settled();
}

#[test]
fn a_bad_mounted_file_is_rolled_back() {
    let Some(sandbox) = shop_running() else { return };
    let (before, was) = (sandbox.ids(), sandbox.restorable_state("web"));
    sandbox.commit(&[("conf/rc", "exit 5\n"), ("conf/more", "x\n")], "A bad file");
    sandbox
        .plan_then_sync(2)
        .result("app", "rolled_back")
        .assert_actions("db none settled\n web recreate files");
    sandbox.only_changed(&before, &["web"]);
    assert_eq!(sandbox.restorable_state("web"), was);
    assert_eq!(file(&sandbox, "conf/rc"), "A=1\n");
    assert!(!sandbox.root().join(sandbox.fill("SANDBOX/conf/more")).exists());
    let after = sandbox.ids();
    sandbox.plan_then_sync(2).result("app", "quarantined");
    sandbox.only_changed(&after, &[]);
    sandbox.commit(&[("conf/rc", "A=3\n")], "A good file");
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web recreate files");
    assert_eq!(file(&sandbox, "conf/more"), "x\n");
    sandbox.settled();
}

#[test]
fn all_stacks_of_a_service_are_rolled_back_together() {
    let Some(sandbox) = Sandbox::open() else { return };
    for image in ["db:1", "web:1", "db:2"] {
        sandbox.publish(image);
    }
    let stack = |name: &str, image: &str, main: &str| {
        format!(
            "name: SANDBOX-{name}\nservices:\n  {name}:\n    image: IMAGES/{image}\n    \
             restart: unless-stopped\n    stop_grace_period: 1s\n    \
             command: [\"/bin/sh\", \"-c\", \"{main}\"]\n"
        )
    };
    let main = "while :; do sleep 1; done";
    let (data, front) = (stack("data", "db:1", main), stack("front", "web:1", main));
    sandbox.commit(&[("data/compose.yaml", &data), ("front/compose.yaml", &front)], "Two stacks");
    sandbox.config(json!([{
        "name": "app", "compose_files": ["data/compose.yaml", "front/compose.yaml"],
    }]));
    sandbox.plan_then_sync(0);
    let was = [sandbox.restorable_state("data"), sandbox.restorable_state("front")];
    let bad = stack("front", "web:1", "exit 9");
    sandbox.commit(
        &[("data/compose.yaml", &stack("data", "db:2", main)), ("front/compose.yaml", &bad)],
        "Another database, and a bad front",
    );
    sandbox.renew(["sync"]).expect(2);
    assert_eq!([sandbox.restorable_state("data"), sandbox.restorable_state("front")], was);
    assert_eq!(
        file(&sandbox, "data/compose.yaml"),
        sandbox.fill(&data),
        "its file is rolled back too"
    );
    let made =
        |name: &str| sandbox.container(name)["Created"].as_str().unwrap_or_default().to_owned();
    assert!(made("front") < made("data"), "stacks are rolled back in reverse order");
    let after = sandbox.ids();
    let run = sandbox.plan_then_sync(2);
    run.result("app", "quarantined")
        .assert_actions("data none quarantined\n front none quarantined");
    sandbox.only_changed(&after, &[]);
    sandbox.commit(&[("front/compose.yaml", &stack("front", "web:1", "sleep 1000"))], "Mended");
    sandbox.plan_then_sync(0).assert_actions("data recreate image\n front recreate config");
    sandbox.settled();
}

#[test]
fn an_env_file_change_that_crashes_the_service_is_rolled_back() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "\
services:
  web:
    image: IMAGES/web:1
    restart: unless-stopped
    environment: {MODE: \"${MODE}\"}
    command: [\"/bin/sh\", \"-c\", \"[ $$MODE = good ] || exit 6; while :; do sleep 1; done\"]
    stop_grace_period: 1s
";
    sandbox.write("app.env", "MODE=good\n");
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "env_file": "app.env",
    }]));
    sandbox.commit(&[("compose.yaml", stack)], "A web");
    sandbox.plan_then_sync(0);
    let was = sandbox.restorable_state("web");
    sandbox.write("app.env", "MODE=worse\n");
    sandbox.plan_then_sync(2).result("app", "rolled_back").assert_actions("web recreate env");
    assert_eq!(sandbox.restorable_state("web"), was, "with the old environment");
    let after = sandbox.ids();
    sandbox.plan_then_sync(2).result("app", "quarantined");
    sandbox.only_changed(&after, &[]);
    sandbox.write("app.env", "MODE=good\n");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&after, &[]);
}

#[test]
fn a_crash_in_probation_is_rolled_back_by_a_later_run() {
    let Some(sandbox) = shop_running() else { return };
    let was = sandbox.restorable_state("web");
    let dies = SHOP.replace(
        ". /conf/rc; while :; do sleep 1; done",
        "until [ -e /dead ]; do sleep 0.1; done; exit 7",
    );
    sandbox.commit(&[("compose.yaml", &dies)], "It dies after a while");
    sandbox.plan_then_sync(0).result("app", "changed");
    sandbox.trigger(&sandbox.ids()["web"][0], "echo > /dead");
    crate::support::wait_for("three restarts", 300, || {
        let count = sandbox.container("web")["RestartCount"].as_u64().unwrap_or_default();
        (count >= 3).then_some(())
    });
    // The plan predicts the rollback. It is not compared in full, because the container keeps restarting.
    let planned = sandbox.renew(["plan"]).expect(0).stdout;
    assert!(planned.contains("back to a good release"), "{planned}");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(sandbox.restorable_state("web"), was);
    let after = sandbox.ids();
    sandbox
        .plan_then_sync(2)
        .result("app", "quarantined")
        .assert_actions("db none settled\n web none quarantined");
    sandbox.only_changed(&after, &[]);
}

#[test]
fn the_soak_catches_a_crash_after_seconds() {
    let Some(sandbox) = shop_running() else { return };
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "verify": {"soak": "12s"},
    }]));
    let was = sandbox.restorable_state("web");
    let dies = SHOP.replace(". /conf/rc; while :; do sleep 1; done", "sleep 3; exit 7");
    sandbox.commit(&[("compose.yaml", &dies)], "It dies after three seconds");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(sandbox.restorable_state("web"), was);
}

#[test]
fn after_a_migration_a_failed_change_is_kept_unless_on_failure_is_rollback() {
    let stack = |level: &str, web: &str| {
        format!(
            "\
services:
  init:
    image: IMAGES/db:1
    command: [\"/bin/sh\", \"-c\", \"echo {level}\"]
  web:
    image: IMAGES/web:1
    restart: unless-stopped
    command: [\"/bin/sh\", \"-c\", \"{web}\"]
    stop_grace_period: 1s
    depends_on: {{init: {{condition: service_completed_successfully}}}}
"
        )
    };
    for (on_failure, result) in [(None, "failed"), (Some("rollback"), "rolled_back")] {
        let Some(sandbox) = Sandbox::open() else { return };
        for image in ["db:1", "web:1"] {
            sandbox.publish(image);
        }
        let mut app = json!({ "name": "app", "compose_files": ["compose.yaml"] });
        if let Some(on_failure) = on_failure {
            app["on_failure"] = on_failure.into();
        }
        sandbox.config(json!([app]));
        sandbox.commit(&[("compose.yaml", &stack("1", "sleep 1000"))], "A migration");
        sandbox.plan_then_sync(0);
        let (before, was) = (sandbox.ids(), sandbox.restorable_state("web"));
        sandbox.commit(&[("compose.yaml", &stack("2", "exit 1"))], "Another, and a bad web");
        sandbox.plan_then_sync(2).result("app", result);
        let ran = &sandbox.ids()["init"];
        assert_ne!(*ran, before["init"], "the new migration ran");
        if result == "rolled_back" {
            assert_eq!(sandbox.restorable_state("web"), was);
            let after = sandbox.ids();
            sandbox.plan_then_sync(2).result("app", "quarantined");
            sandbox.only_changed(&after, &[]);
            assert_eq!(&sandbox.ids()["init"], ran, "and the old one does not run again");
        } else {
            let there = sandbox.ids();
            sandbox.renew(["sync"]).expect(2);
            sandbox.only_changed(&there, &[]);
        }
    }
}

#[test]
fn a_new_compose_service_that_fails_is_removed() {
    let Some(sandbox) = shop_running() else { return };
    let before = sandbox.ids();
    let more = SHOP.replace(
        "networks: {back: {}}",
        "  extra:\n    image: IMAGES/db:1\n    restart: unless-stopped\n    \
         command: [\"/bin/sh\", \"-c\", \"exit 2\"]\nnetworks: {back: {}}",
    );
    sandbox.commit(&[("compose.yaml", &more)], "A new service");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    sandbox.only_changed(&before, &[]);
    sandbox
        .plan_then_sync(2)
        .assert_actions("db none settled\n extra none quarantined\n web none settled");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_manual_rollback_holds_the_release_until_retry() {
    let Some(sandbox) = shop_running() else { return };
    let was = sandbox.restorable_state("web");
    let next = SHOP.replace("LEVEL: \"1\"", "LEVEL: \"2\"");
    sandbox.commit(&[("compose.yaml", &next), ("conf/rc", "A=2\n")], "Another level");
    sandbox.plan_then_sync(0);
    // Neither a later failed change nor a heal alters the earlier release.
    let bad = next.replace(". /conf/rc; while", "exit 3; while");
    sandbox.commit(&[("compose.yaml", &bad)], "A bad one");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    let db = sandbox.ids()["db"][0].clone();
    sandbox.remove_by_force(&db);
    sandbox.renew(["sync"]).expect(2);
    let healed = sandbox.ids()["db"].clone();
    // After an automatic rollback, `rollback` needs `--to`.
    let asks = sandbox.renew(["rollback", "app"]).expect(1);
    assert!(asks.stderr.contains("earlier ones are 1"), "{asks}");
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0);
    assert_eq!(sandbox.restorable_state("web"), was, "back on the release before");
    assert_eq!(sandbox.ids()["db"], healed, "db already matches that release");
    assert_eq!(file(&sandbox, "conf/rc"), "A=1\n");
    let held = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &next.replace("LEVEL: \"2\"", "LEVEL: \"3\""))], "More");
    sandbox.plan_then_sync(0).result("app", "held").assert_actions("db none held\n web none held");
    sandbox.only_changed(&held, &[]);
    sandbox.remove_by_force(&held["web"][0]);
    sandbox.plan_then_sync(0).result("app", "held");
    assert_eq!(sandbox.restorable_state("web"), was, "healed as it was");
    sandbox.renew(["retry", "app"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=3"));
    assert_eq!(file(&sandbox, "conf/rc"), "A=2\n");
    sandbox.settled();
    // A failed target is tried again only on `retry`.
    sandbox.commit(&[("compose.yaml", &broken())], "A bad web");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    let first = sandbox.ids();
    sandbox.plan_then_sync(2).result("app", "quarantined");
    sandbox.only_changed(&first, &[]);
    sandbox.renew(["retry", "app"]).expect(2);
    sandbox.only_changed(&first, &["web"]);
}

#[test]
fn a_rollback_returns_to_the_count_that_last_ran() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    for (keys, code, count) in [
        ("scale: 2", 0, 2),
        ("scale: 1", 0, 1),
        ("scale: 1, command: ['false']", 2, 1),
        ("scale: 0", 0, 0),
        ("scale: 2, command: ['false', again]", 2, 0),
    ] {
        let stack =
            format!("services: {{web: {{image: 'IMAGES/web:1', restart: always, {keys}}}}}");
        sandbox.commit(&[("compose.yaml", &stack)], keys);
        sandbox.renew(["sync"]).expect(code);
        assert_eq!(sandbox.inspect("web").len(), count, "{keys}");
    }
}
