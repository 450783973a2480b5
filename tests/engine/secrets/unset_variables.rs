//! Unset variables. They block only a change in which they are newly missing, and a first start waits only
//! for passwords and mount paths.

use std::fs;

use serde_json::json;

use crate::support::{Sandbox, text};

fn service(name: &str, tag: u32, rest: &str) -> String {
    format!("  {name}: {{image: 'IMAGES/app:{tag}', restart: always, {rest}}}\n")
}

fn push(sandbox: &Sandbox, services: &[String]) {
    let part = format!("services:\n{}", services.concat());
    let files = [("compose.yaml", "include: [part/c.yml]\n"), ("part/c.yml", &part)];
    sandbox.commit(&files, "Change");
}

fn published() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("app:1");
    sandbox.publish("app:2");
    Some(sandbox)
}

#[test]
fn a_variable_that_was_always_missing_blocks_nothing() {
    let Some(sandbox) = published() else { return };
    let web = |tag: u32| {
        let values =
            format!("environment: {{RELAY: '${{MAIL_RELAY}}/v{tag}'}}, ports: ['${{PORT}}:80']");
        service("web", tag, &values)
    };
    push(&sandbox, &[web(1), service("db", 1, "")]);
    let first = sandbox.renew(["sync"]).expect(0);
    assert!(first.stdout.contains("nothing sets MAIL_RELAY, PORT"), "{first}");
    let defaults = "environment: {A: '${MAIL_RELAY:-}', B: '${PORT:-80}', MAIL_RELAY: }";
    push(&sandbox, &[web(2), service("db", 2, defaults), service("new", 1, "labels: ['a=$NOPE']")]);
    sandbox
        .plan_then_sync(0)
        .assert_actions("db recreate image\n web recreate image\n new start missing");
}

#[test]
fn a_newly_missing_variable_blocks_only_its_own_change() {
    let Some(sandbox) = published() else { return };
    let web = service("web", 1, "command: 'sleep 1${ZEROS}000', init: true");
    fs::write(sandbox.host.join(".env"), "ZEROS=00\n").expect("an env file");
    push(&sandbox, &[web.clone(), service("db", 1, "")]);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    fs::remove_file(sandbox.host.join(".env")).expect("to delete it");
    push(&sandbox, &[web, service("db", 2, "")]);
    sandbox.renew(["accept", "app"]).expect(0);
    let run = sandbox.plan_then_sync(1);
    run.assert_actions("db recreate image\n web none blocked");
    run.trouble().says("unset_variable", &["web", "ZEROS"], ".env");
    sandbox.only_changed(&before, &["db"]);
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.plan_then_sync(1).assert_actions("db none settled\n web start missing");
    assert_eq!(sandbox.container("web")["Config"]["Cmd"], json!(["sleep", "100000"]));
}

#[test]
fn accept_does_not_drop_a_value_that_came_from_the_shell() {
    let Some(sandbox) = published() else { return };
    let web = |tag| [service("web", tag, "environment: {LEVEL: '${LEVEL}'}")];
    push(&sandbox, &web(1));
    sandbox.host_pull();
    sandbox.write("shell.env", "LEVEL=loud\n");
    sandbox.compose(["--env-file", "../shell.env", "up", "-d"]);
    fs::remove_file(sandbox.root().join("shell.env")).expect("to delete it");
    sandbox.renew(["sync"]).expect(0);
    push(&sandbox, &web(2));
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(1).trouble().says("unset_variable", &["LEVEL"], ".env");
    assert!(sandbox.has_env("web", "LEVEL=loud"));
}

#[test]
fn a_record_of_an_earlier_version_still_shows_which_variables_were_unset() {
    let Some(sandbox) = published() else { return };
    let web = |tag| [service("web", tag, "environment: {RELAY: '${MAIL_RELAY}'}")];
    push(&sandbox, &web(1));
    sandbox.renew(["sync"]).expect(0);
    let mut record = sandbox.record();
    let past = record["projects"][&sandbox.id]["services"]["web"].as_object_mut();
    past.expect("a record").remove("unset").expect("its unset variables");
    sandbox.store_record(&record);
    push(&sandbox, &web(2));
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
}

#[test]
fn a_first_start_with_a_blank_password_or_path_waits_for_accept() {
    let Some(sandbox) = published() else { return };
    let data = format!("volumes: ['${{DATA}}{}/db:/data']", sandbox.root().display());
    sandbox.commit(&[("part/a.env", "ADMIN_PASSWORD=correct$horse\n")], "Values");
    push(
        &sandbox,
        &[
            service("named", 1, "environment: {URL: 'db://u:${DB_PASS}@db'}"),
            service("filled", 1, "environment: ['APP_SECRET=${VALUE}']"),
            service("mounts", 1, &data),
            service("file", 1, "env_file: a.env"),
            service("dependent", 1, "depends_on: [named]"),
            service("other", 1, "environment: {TZ: '${ZONE}', PASSWORD: '${DB_PASS:-x}'}"),
        ],
    );
    let run = sandbox.plan_then_sync(3);
    run.assert_actions(
        "named none refused\n filled none refused\n mounts none refused\n file none refused
         dependent none refused\n other start missing",
    );
    let said = sandbox.renew(["accept", "app"]).expect(0).to_string() + &run.output.stdout;
    for part in ["unset_variable", "DB_PASS", "VALUE", "DATA", "line 1 of"] {
        assert!(said.contains(part) && !said.contains("horse"), "{part}: {said}");
    }
    sandbox.plan_then_sync(0);
    sandbox.runs(&["dependent", "file", "filled", "mounts", "named", "other"]);
    sandbox.remove_by_force(&sandbox.ids()["named"][0]);
    sandbox.plan_then_sync(0);
    sandbox.runs(&["dependent", "file", "filled", "mounts", "named", "other"]);
}

#[test]
fn a_first_start_goes_ahead_once_the_variable_is_set() {
    let Some(sandbox) = published() else { return };
    let stack = service("db", 1, "secrets: [key]");
    let stack = format!("services:\n{stack}secrets: {{key: {{environment: DB_KEY}}}}\n");
    sandbox.commit(&[("compose.yaml", &stack)], "Begin");
    let run = sandbox.renew(["sync", "--json"]).expect(3).json();
    assert!(text(&run, "/services/0/actions/0/detail").contains("DB_KEY"), "{run:#}");
    fs::write(sandbox.host.join(".env"), "DB_KEY=hunter2\n").expect("an env file");
    sandbox.plan_then_sync(0).assert_actions("db start missing");
    sandbox.settled();
}

#[test]
fn a_renamed_project_does_not_lose_a_value() {
    let Some(sandbox) = published() else { return };
    let stack = format!("services:\n{}", service("web", 1, "environment: {LEVEL: '${LEVEL}'}"));
    fs::write(sandbox.host.join(".env"), "LEVEL=loud\n").expect("an env file");
    sandbox.commit(&[("compose.yaml", &stack)], "Begin");
    sandbox.renew(["sync"]).expect(0);
    fs::remove_file(sandbox.host.join(".env")).expect("to delete it");
    sandbox.commit(&[("compose.yaml", &format!("name: SANDBOX-new\n{stack}"))], "Rename");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(1).trouble().says("unset_variable", &["LEVEL"], ".env");
    assert!(sandbox.has_env("web", "LEVEL=loud"));
}

#[test]
fn a_lost_variable_is_named_if_it_is_passed_by_name_or_is_a_whole_mount_source() {
    let Some(sandbox) = published() else { return };
    let web = service("web", 1, "environment: [DB_PASSWORD], volumes: ['${DATA}:/data']");
    let stack = format!("services:\n{web}");
    sandbox
        .commit(&[("compose.yaml", &stack), (".env", "DATA=./data\nDB_PASSWORD=open\n")], "Both");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    for (left, lost) in
        [("DATA=./data\n", "blank for DB_PASSWORD"), ("DB_PASSWORD=open\n", "sets DATA")]
    {
        sandbox.commit(&[(".env", left)], "One of them");
        sandbox.renew(["sync", "--json"]).expect(1).shows(&[lost]);
        sandbox.only_changed(&before, &[]);
    }
}

#[test]
fn each_required_variable_is_named_once_with_the_advice_to_set_it() {
    let Some(sandbox) = published() else { return };
    let uses = "volumes: ['${DATA_DIR:?see the wiki}/a:/a', '${DATA_DIR:?}/b:/b'], \
                environment: {LEFT_BLANK: '${LEFT_BLANK:?LEFT_BLANK is needed} ${GIVEN:?}'}";
    let main = format!("include: [part.yml]\nservices:\n{}", service("web", 1, uses));
    let part = format!("services:\n{}", service("db", 1, "labels: ['a=${IN_PART?}']"));
    let env = "export GIVEN=hunter2x9\r\nLEFT_BLANK=\r\n";
    sandbox.commit(&[("compose.yaml", &main), ("part.yml", &part), (".env", env)], "Needy");
    sandbox.host_pull();
    let names = "nothing sets DATA_DIR (see the wiki), IN_PART, LEFT_BLANK;";
    for command in ["plan", "doctor"] {
        let said = sandbox.renew([command]).expect(1);
        let said = said.stdout + &said.stderr;
        for name in ["DATA_DIR", "IN_PART", "LEFT_BLANK"] {
            assert_eq!(said.matches(name).count(), 1, "{said}");
        }
        assert!(said.contains("`.env`") && !said.contains("fix the compose"), "{said}");
    }
    sandbox.sync_error(1, &[]).says("compose_config", &[names], "set them in `.env`");
    sandbox.commit(&[(".env", "GIVEN=1\nLEFT_BLANK=1\nIN_PART=\nDATA_DIR=./data\n")], "Set");
    sandbox.plan_then_sync(0).assert_actions("db start missing\n web start missing");
}

#[test]
fn a_contained_stack_is_told_its_required_variables_too() {
    let Some(sandbox) = published() else { return };
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "contained": {} }]));
    push(&sandbox, &[service("web", 1, "user: '${WHO:?}', labels: ['a=${WHO:?}', 'b=${WHAT:?}']")]);
    let error = sandbox.sync_error(1, &[]);
    error.says("compose_untold", &["nothing sets WHAT, WHO;"], "set them in `.env`");
}
