//! `remove_orphans` keeps a container whose anonymous volume a revert would not find again.

use serde_json::json;

use crate::change::asking::{configure, events, push, web};
use crate::support::{Sandbox, text};

const LASTING: &str = "restart: always, stop_grace_period: 0s, network_mode: none";

fn beside(name: &str, image: &str, more: &str) -> String {
    format!("  {name}: {{image: 'IMAGES/{image}', {LASTING}, {more}}}\n")
}

fn running(settings: serde_json::Value, stack: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish_with_volume("db:1", "/rows");
    for image in ["web:1", "web:2"] {
        sandbox.publish(image);
    }
    configure(&sandbox, settings);
    push(&sandbox, stack);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

#[test]
fn it_is_announced_once_is_not_healed_and_comes_back_with_its_rows() {
    let first = web("1", "") + &beside("db", "db:1", "") + &beside("side", "web:1", "");
    let Some(sandbox) = running(json!({ "remove_orphans": true }), &first) else { return };
    sandbox.shell_in("db", "echo order >/rows/1");
    push(&sandbox, &web("2", ""));
    sandbox.plan_then_sync(0).output.shows(&["kept, because /rows is anonymous volume"]);
    sandbox.runs(&["web"]);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.container("db")["State"]["Running"], false);
    sandbox.renew(["wait"]).expect(0);
    let command = sandbox.fill("docker compose -p SANDBOX rm -sf db");
    sandbox.renew(["status"]).shows(&["since it has an anonymous volume", &command]);
    let notices = events(&sandbox, "changed").into_iter().filter(|it| it["reason"] == "orphan");
    assert_eq!(Vec::from_iter(notices.map(|it| it["msg"].to_string().contains(&command))), [true]);

    sandbox.renew(["rollback", "app"]).expect(0);
    assert_eq!(sandbox.shell_in("db", "cat /rows/1"), "order");
}

#[test]
fn a_new_name_starts_on_the_data_once_the_kept_one_has_stopped() {
    let stack = |name| web("1", "") + &beside(name, "db:1", "volumes: ['../data:/data']");
    let Some(sandbox) = running(json!({ "remove_orphans": true }), &stack("db")) else { return };
    // The orphan stays as it is while anything else of its project is blocked.
    let before = sandbox.ids();
    let blocked = beside("side", "web:1", "devices: [/dev/no-such-device]");
    push(&sandbox, &(stack("renamed") + &blocked));
    sandbox.plan_then_sync(2);
    sandbox.only_changed(&before, &[]);
    for (old, new) in [("db", "renamed"), ("renamed", "db")] {
        push(&sandbox, &stack(new));
        sandbox.plan_then_sync(0);
        sandbox.runs(&[new, "web"]);
        let time = |name, pointer| {
            chrono::DateTime::parse_from_rfc3339(text(&sandbox.container(name), pointer))
                .expect("a time")
        };
        assert_eq!(sandbox.container(old)["State"]["Running"], false);
        assert!(time(old, "/State/FinishedAt") < time(new, "/State/StartedAt"));
    }
}

#[test]
fn the_addition_of_a_failed_change_is_removed_by_its_rollback_or_its_revert() {
    for on_failure in ["auto", "keep"] {
        let settings = json!({ "remove_orphans": true, "on_failure": on_failure });
        let Some(sandbox) = running(settings, &web("1", "")) else { return };
        let crashing = beside("db", "db:1", "command: ['false']");
        push(&sandbox, &(web("1", "") + &crashing));
        let failed = sandbox.renew(["sync"]).expect(2);
        // The sandbox cannot find the anonymous volume of a container that renew has removed.
        let volume = match failed.stderr.split_once("stays behind in volume ") {
            Some((_, rest)) => rest[..64].to_owned(),
            None => text(&sandbox.container("db"), "/Mounts/0/Name").to_owned(),
        };
        push(&sandbox, &web("1", ""));
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["web"], "{on_failure}");
        sandbox.docker(["volume", "rm", &volume]);
    }
}
