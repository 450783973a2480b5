//! Secret managers: the output that the daemon keeps, and references that nobody has looked up.

use serde_json::json;

use crate::change::asking::{configure, push, running, web};
use crate::support::wait_for;

#[test]
fn the_daemon_asks_anew_before_it_drops_an_approval() {
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    sandbox.write("vault", "PW=old\n");
    let command = json!(["cat", sandbox.root().join("vault")]);
    configure(
        &sandbox,
        json!({ "approval": "major", "env_command": command, "env_check_every": "1h", "schedule": "@every 2s" }),
    );
    push(&sandbox, &web("2", "    environment: [PW=$PW]\n"));
    let _daemon = sandbox.start_renew(["run"]);
    sandbox.wait_for_runs(2);
    sandbox.write("vault", "PW=new\n");
    wait_for("the approval", 120, || {
        let plan = sandbox.renew(["plan", "--json"]).stdout;
        let (_, command) = plan.split_once("`renew approve ")?;
        let words =
            Vec::from_iter(["approve"].into_iter().chain(command.split('`').next()?.split(' ')));
        (crate::support::run(sandbox.renew_command(&words, &[])).code == 0).then_some(())
    });
    sandbox.comes_up_as("web", "web:2");
    sandbox.wait_for_runs(2);
    assert!(sandbox.has_env("web", "PW=new"));

    // Nor does kept output end a failure that a typed sync has met.
    sandbox.write("vault", "");
    wait_for("the failure", 120, || (sandbox.renew(["sync"]).code == 1).then_some(()));
    sandbox.wait_for_runs(2);
    sandbox.renew(["status"]).shows(&["Needs a human", "env_command"]);
}

#[test]
fn a_reference_in_place_of_a_secret_is_named() {
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    push(&sandbox, &web("1", "    environment: {DB_PASSWORD: 'op://vault/db/password'}\n"));
    for command in ["plan", "sync", "doctor", "status"] {
        sandbox.renew([command]).shows(&["reference", "DB_PASSWORD", "env_command"]);
    }
    configure(&sandbox, json!({ "acknowledge": ["unresolved_reference"] }));
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.status_warnings(), "[]");
}
