//! Secrets appear neither in renew's output, nor in its state, nor in the arguments of a program.
//! `redaction_errors.rs` runs the rest of the tables of `canary.rs`.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use crate::fixtures::{shell, web, web_running};
use crate::secrets::canary::{BAD, Case, Fixture, GOOD, REFUSED, has_secrets, service};
use crate::support::http::ask;
use crate::support::wait_for;

#[test]
fn a_stack_full_of_secrets_is_deployed_refused_and_changed_without_a_leak() {
    let Some(mut fixture) = Fixture::open() else { return };
    for tag in ["1", "2"] {
        fixture.sandbox.publish(&format!("c4n4rya/web:{tag}"));
    }
    fixture.sandbox.config(json!([service("good", &json!({}))]));
    let stack = GOOD.replace("MOUNT", "one-");
    fixture.push("good", &stack);
    let document = fixture.plan_and_sync();
    assert_eq!(document["services"][0]["result"], "changed", "{document:#}");
    let found = fixture.sandbox.containers();
    assert!(found.len() == 1 && has_secrets(&found[0]), "{found:#?}");
    // The data guard refuses the change, and its message has the paths.
    fixture.push("good", &stack.replace("one-", "two-").replace("web:1", "web:2"));
    let document = fixture.plan_and_sync();
    fixture.run_reports(&["good"]);
    assert_eq!(document["services"][0]["actions"][0]["reason"], "refused", "{document:#}");
    fixture.run(["accept", "good"]).expect(0);
    let document = fixture.plan_and_sync();
    assert_eq!(document["services"][0]["result"], "changed", "{document:#}");
    fixture.run_reports(&["good"]);
    fixture.assert_nothing_leaked();
    // Only the secret is masked: the tag and the name of the compose service stay readable.
    let plan = fixture.sandbox.renew(["history", "--json"]).expect(0).stdout;
    assert!(plan.contains("/***/web:2") && plan.contains("\"web\""), "{plan}");
    for folder in ["models", "cache", "services", "history"] {
        for entry in fs::read_dir(fixture.sandbox.state().join(folder)).expect("a folder").flatten()
        {
            let mode = entry.metadata().expect("a file").permissions().mode() & 0o777;
            assert_eq!(mode, 0o600, "{}", entry.path().display());
        }
        let about = fs::metadata(fixture.sandbox.state().join(folder)).expect("a folder");
        assert_eq!(about.permissions().mode() & 0o777, 0o700, "{folder}");
    }
}

#[test]
fn a_sample_of_errors_is_reported_without_the_secret() {
    let Some(mut fixture) = Fixture::open() else { return };
    let wanted = ["port", "grace", "depends", "image", "mount", "dies"];
    let all = REFUSED.iter().chain(BAD).filter(|(name, ..)| wanted.contains(name));
    fixture.run_cases(&all.copied().collect::<Vec<Case>>());
    fixture.assert_nothing_leaked();
}

#[test]
fn a_secret_that_only_a_container_knows_is_hidden_by_its_name() {
    let Some(sandbox) = web_running() else { return };
    let notices = sandbox.root().join("notices");
    let receiver = json!({ "command": ["sh", "-c", format!("cat >>{}", notices.display())] });
    sandbox.amend_config(|all| all["notify"] = json!([receiver]));
    let script = "n=$((6 * 7)); echo \"admin password: made$n\"; echo \"run --token made$n\"\n\
                  echo 'password authentication failed for user ada'; exit 1\n";
    let crashing = "command: [sh, /start]\n    volumes: ['./start:/start:ro']\n    \
                    healthcheck: {test: 'false', start_period: 10m}";
    sandbox.commit(&[("compose.yaml", &web(crashing)), ("start", script)], "A talkative web");
    let synced = sandbox.renew_with(["sync"], &[("RUST_LOG", "debug")]).expect(2);
    assert!(!synced.to_string().contains("made42"), "{synced}");
    let stored = shell(&sandbox, "cat state/history/app.json state/events.jsonl").stdout;
    let told = wait_for("a notice", 300, || {
        fs::read_to_string(&notices).ok().filter(|text| text.contains("admin password"))
    });

    // An earlier version has stored the lines as they were.
    shell(&sandbox, r"sed -i 's/password: \*\*\*/password: made42/' state/history/app.json");
    let (_daemon, address) = sandbox.start_listening();
    let page = ask(address, "GET /", "", "").body;
    let [why, history] = ["why", "history"].map(|it| sandbox.renew([it, "app", "--json"]).stdout);
    for text in [stored, told, page, why, history] {
        for part in ["admin password: ***", "--token ***", "authentication failed for user ada"] {
            assert!(text.contains(part) && !text.contains("made42"), "{part}\n{text}");
        }
    }
}
