//! A rollback by hand keeps the secrets that were rotated since its release.

use serde_json::json;

use crate::crossings::host::compose_service;
use crate::secrets::sealed::Tool;
use crate::support::{Output, Sandbox};
use crate::web::pages::{Pages, shop};

fn open(settings: serde_json::Value) -> Option<Sandbox> {
    let (sandbox, mut service) = (Sandbox::open()?, settings);
    for image in ["side:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    (service["name"], service["compose_files"]) = (json!("app"), json!(["compose.yaml"]));
    sandbox.config(json!([service]));
    Some(sandbox)
}

/// Deploys a version of `web`, which notes it in its data, beside a cache with the same password.
fn deploy(sandbox: &Sandbox, tag: &str, password: &str, session: &str) {
    let mut web = compose_service("cat /VERSION >>/data/rows; sleep 9999");
    web["image"] = json!(format!("IMAGES/web:{tag}"));
    web["volumes"] = json!(["data:/data"]);
    web["environment"] = json!({
        "CACHE_URL": format!("redis://:${{PASSWORD}}@cache/{tag}"),
        "SESSION_KEY": "${SESSION}",
    });
    let mut cache = compose_service("");
    cache["command"] = json!(["sh", "-c", "sleep 9999", "--requirepass", "${PASSWORD}"]);
    let stack = json!({ "services": { "web": web, "cache": cache }, "volumes": { "data": {} } });
    sandbox.write("app.env", &format!("PASSWORD={password}\nSESSION={session}\n"));
    sandbox.commit(&[("compose.yaml", &stack.to_string()), ("note", password)], "Deploy");
    sandbox.renew(["sync"]).expect(0);
}

#[track_caller]
fn assert_runs(sandbox: &Sandbox, tag: &str, password: &str, session: &str) {
    let variables = sandbox.container("web")["Config"]["Env"].to_string();
    assert!(sandbox.version("web").starts_with(&format!("web:{tag}")));
    assert!(variables.contains(&format!("redis://:{password}@cache/{tag}")), "{variables}");
    assert!(variables.contains(&format!("SESSION_KEY={session}")), "{variables}");
    assert_eq!(sandbox.container("cache")["Config"]["Cmd"][4], password);
}

#[track_caller]
fn assert_no_value(output: &Output) {
    assert!(!output.to_string().contains("hunter"), "{output}");
}

#[test]
fn a_rotated_password_stays_and_a_key_of_the_abandoned_version_does_not() {
    let Some(sandbox) = open(json!({ "env_file": "app.env", "snapshot": false })) else { return };
    deploy(&sandbox, "1", "hunter1", "hunter-a");
    deploy(&sandbox, "2", "hunter1", "hunter-b");
    // So many that the releases around the first rotation are no longer kept.
    for password in ["hunter2", "hunter3", "hunter4"] {
        deploy(&sandbox, "2", password, "hunter-b");
    }
    let before = sandbox.ids();
    assert_no_value(&sandbox.renew(["rollback", "app", "--to", "1"]).expect(0));
    assert_runs(&sandbox, "1", "hunter4", "hunter-a");
    sandbox.only_changed(&before, &["web"]);

    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.renew(["sync"]).expect(0);
    assert_runs(&sandbox, "1", "hunter4", "hunter-a");

    sandbox.renew(["follow", "app"]).expect(0);
    assert_runs(&sandbox, "2", "hunter4", "hunter-b");
    sandbox.only_changed(&before, &["web"]);

    // This rotation is all that there is to undo.
    deploy(&sandbox, "2", "hunter5", "hunter-b");
    let undone = sandbox.renew(["rollback", "app"]).expect(0).shows(&[
        "cache gets another value for command.",
        "web gets another value for environment.CACHE_URL.",
        "changed: environment.CACHE_URL",
    ]);
    assert_no_value(&undone);
    assert_runs(&sandbox, "2", "hunter4", "hunter-b");
}

#[test]
fn restored_data_gets_its_own_secrets_in_both_directions() {
    let Some(sandbox) = open(json!({ "env_file": "app.env" })) else { return };
    deploy(&sandbox, "1", "hunter1", "hunter-a");
    deploy(&sandbox, "2", "hunter1", "hunter-a");
    deploy(&sandbox, "2", "hunter2", "hunter-a");
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0).shows(&["are not rolled back"]);
    assert_runs(&sandbox, "1", "hunter2", "hunter-a");

    let told = ["The restored data needs its own secrets", "changed: environment.CACHE_URL"];
    assert_no_value(&sandbox.renew(["rollback", "app", "--with-data"]).expect(0).shows(&told));
    assert_runs(&sandbox, "1", "hunter1", "hunter-a");
    sandbox.renew(["restore", "app"]).expect(0).shows(&told);
    assert_runs(&sandbox, "1", "hunter2", "hunter-a");
}

#[test]
fn a_rotated_file_stays_whether_it_is_encrypted_or_not() {
    let settings = json!({ "decrypt_files": true, "decrypt_command": Tool::Age.command() });
    let Some(sandbox) = open(settings) else { return };
    let Some(tool) = Tool::Age.install(&sandbox) else { return };
    let sealed = ["PW=hunter1\n", "PW=hunter2\n"].map(|text| tool.seal(&sandbox, text));
    for (tag, sealed, plain) in
        [("1", &sealed[0], "one"), ("2", &sealed[0], "one"), ("2", &sealed[1], "two")]
    {
        let mut web = compose_service("sleep 9999");
        (web["image"], web["secrets"]) = (json!(format!("IMAGES/web:{tag}")), json!(["a", "b"]));
        let secrets = json!({ "a": { "file": "./a.env" }, "b": { "file": "./b.txt" } });
        let stack = json!({ "services": { "web": web }, "secrets": secrets }).to_string();
        sandbox.commit(&[("compose.yaml", &stack), ("a.env", sealed), ("b.txt", plain)], "Deploy");
        sandbox.renew(["sync"]).expect(0);
    }
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0);
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    assert!(sandbox.version("web").starts_with("web:1"));
    assert_eq!(sandbox.shell_in("web", "cat /run/secrets/a /run/secrets/b"), "PW=hunter2\ntwo");
}

#[test]
fn the_page_and_the_plan_name_every_variable_that_changes() {
    let Some(pages) = Pages::open(|_| {}) else { return };
    let (mut stack, names) = (shop("1"), ["A", "B", "C", "D", "E", "F", "G"]);
    for name in names {
        stack["services"]["web"]["environment"][name] = json!("added");
    }
    pages.push(&stack);
    assert_eq!(pages.sync(), "changed");
    stack["services"]["web"]["environment"]["PASSWORD"] = json!("hunter2");
    pages.push(&stack);
    assert_eq!(pages.sync(), "changed");

    let (ada, listed) = (pages.visitor("ada --act"), names.map(|it| format!("environment.{it}")));
    let html = ada.reads("/services/shop");
    for sentence in [
        format!("web gets another value for {}.", listed.join(", ")),
        "Secrets that were rotated after release 1 are not rolled back.".to_owned(),
        "web gets another value for environment.PASSWORD.".to_owned(),
    ] {
        assert!(html.contains(&sentence) && !html.contains("hunter"), "{sentence}\n{html}");
    }

    // The order waits for the end of the pause, so a plan can show it.
    let (Pages { daemon, sandbox, .. }, changed) =
        (pages, format!("changed: {}", listed.join(", ")));
    daemon.expect("a daemon").kill_alone();
    sandbox.renew(["pause", "shop"]).expect(0);
    sandbox.renew(["rollback", "shop", "--to", "1"]);
    sandbox.renew(["resume", "shop"]).expect(0);
    sandbox.renew(["plan", "shop", "--json"]).shows(&[&format!("{changed}\"")]);
    sandbox.renew(["sync", "shop"]).expect(0);
    assert!(sandbox.has_env("web", "PASSWORD=hunter2") && !sandbox.has_env("web", "A=added"));
}
