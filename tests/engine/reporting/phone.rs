//! What a person learns of a failure from its notice and its figures.

use std::time::Instant;

use serde_json::json;

use crate::change::asking::{events, push, running, web};

#[test]
fn a_failed_migration_is_one_failure_and_its_revert_has_a_commit() {
    let stack = |tag: &str| {
        web(
            tag,
            &format!(
                "    depends_on: {{migrate: {{condition: service_completed_successfully}}}}\n  migrate:\n    image: IMAGES/web:{tag}\n    \
             restart: 'no'\n    command: [sh, -c, 'echo applying; case $$(cat /VERSION) in *web:2*) exit 1; esac']\n"
            ),
        )
    };
    let Some(sandbox) = running(json!({}), &stack("1")) else { return };
    push(&sandbox, &stack("2"));
    for _ in 0..2 {
        sandbox.renew(["sync"]).expect(2);
    }
    let mut told =
        ["failed", "rolled_back", "quarantined"].map(|name| events(&sandbox, name)).concat();
    told.retain(|it| it["same_failure"] != true);
    assert_eq!(Vec::from_iter(told.iter().map(|it| &it["runs_now"])), ["The old version serves."]);
    push(&sandbox, &stack("1"));
    sandbox.renew(["sync"]).expect(0);
    let change = events(&sandbox, "changed").pop().expect("a change")["change"].take();
    assert!(change["beside_git"].is_null() && change["causes"].is_null(), "{change}");
}

#[test]
fn an_outage_is_measured_beside_a_busy_health_check_and_has_no_figure_until_it_ends() {
    let stack = |more: &str| {
        web(
            "1",
            &format!(
                "{more}  busy:\n    image: IMAGES/web:1\n    healthcheck: {{test: 'true', interval: 10ms}}\n"
            ),
        )
    };
    let Some(sandbox) = running(json!({}), &stack("")) else { return };
    let crashing = |seconds| {
        stack(&format!(
            "    command: [sh, -c, 'sleep {seconds}; exit 1']\n    restart: 'no'\n    healthcheck: {{test: 'false', start_period: 1m}}\n"
        ))
    };
    push(&sandbox, &crashing(12));
    let began = Instant::now();
    sandbox.renew(["sync"]).expect(2);
    let down = events(&sandbox, "rolled_back")[0]["change"]["actions"][0]["down_ms"]
        .as_u64()
        .expect("a figure");
    assert!((12_000..began.elapsed().as_millis()).contains(&down.into()), "{down}");

    push(&sandbox, &(crashing(1) + "x-renew: {on_failure: keep}\n"));
    sandbox.renew(["sync"]).expect(2);
    let failed = events(&sandbox, "failed").pop().expect("an event");
    assert_eq!(failed["runs_now"], "app is partly down: no container of web runs.");
    assert!(failed["change"]["actions"][0]["down_ms"].is_null());
}

#[test]
fn many_healthy_stacks_fit_one_screen() {
    let Some(sandbox) = crate::folders::repository::discovering(&json!({})) else { return };
    let names = Vec::from_iter((10..42).map(|n| format!("app{n}")));
    sandbox.push_stacks(&Vec::from_iter(
        names.iter().map(|name| (&**name, "    network_mode: none\n")),
    ));
    sandbox.renew(["sync"]).expect(0);
    sandbox.push_stacks(&[("app11", "    network_mode: none\n    environment: [A=1]\n")]);
    for command in ["sync", "status", "validate"] {
        let text = sandbox.renew([command]).expect(0).shows(&["app11"]).stdout;
        assert!(text.lines().count() <= 30 && !text.contains("app30"), "{text}");
    }
    for command in ["status", "validate"] {
        for more in ["--verbose", "app30"] {
            sandbox.renew([command, more]).expect(0).shows(&["app30"]);
        }
    }
}

#[test]
fn each_version_of_a_rollback_is_named_with_its_own_failure() {
    let stack = |tag: &str, script: &str| {
        web(
            tag,
            &format!(
                "    restart: 'no'\n    volumes: ['./data:/data']\n    command: [sh, -c, 'echo v{tag}; trap exit TERM; {script}; sleep 9999 & wait']\n    \
                           healthcheck: {{test: '[ -e /ready ]', interval: 1s, retries: 5}}\n"
            ),
        )
    };
    let old = "[ ! -e /data/new ] || exit 7; : >/ready";
    let Some(sandbox) = running(json!({}), &stack("1", old)) else { return };
    push(&sandbox, &stack("2", old));
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["rollback", "app"]).expect(0);
    let image =
        events(&sandbox, "changed").pop().expect("a change")["change"]["actions"][0]["image"]
            .take();
    assert_eq!(image["before"], sandbox.fill("IMAGES/web:2"), "{image}");

    push(&sandbox, &stack("3", ": >/data/new"));
    sandbox.renew(["follow", "app"]);
    sandbox.renew(["sync"]).expect(2);
    let failed = events(&sandbox, "failed").remove(1);
    assert!(
        failed["msg"]
            .as_str()
            .is_some_and(|it| it.contains("code 7") && it.contains("started again")),
        "{failed}"
    );
    sandbox.renew(["history", "app"]).shows(&["web:1) wrote last", "web:3) wrote last"]);
}
