//! A compose service `web` that can start first, and whose health the tests decide.

use std::process::Command;
use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use crate::support::{Running, Sandbox, text, wait_for};

/// An image with `bad` in its version says so and exits. One with `slow` is healthy once it has `/ready`.
const WEB: &str = r#"services:
  web:
    image: IMAGES/web:TAG
    restart: "no"
    command:
      - sh
      - -c
      - |
        case $$(cat /VERSION) in *:bad*) echo "cannot start"; exit 1 ;; *:slow*) ;; *) : >/ready ;; esac
        trap 'exit 0' TERM; sleep 100000 & wait
    healthcheck:
      test: "[ -e /ready ] && [ ! -e /draining ]"
      interval: 500ms
      retries: 2
      start_period: 10m
"#;

/// The command that makes the health check fail.
pub const DRAIN: [&str; 3] = ["sh", "-c", ": >/draining"];

/// The compose file with `more` lines at its end.
pub fn stack(tag: &str, more: &str) -> String {
    format!("{}{more}", WEB.replace("TAG", tag))
}

pub fn push(sandbox: &Sandbox, tag: &str, more: &str) {
    sandbox.commit(&[("compose.yaml", &stack(tag, more))], &format!("Version {tag}"));
}

/// Lets `web` start first, with further settings for the service and for `web`.
pub fn configure(sandbox: &Sandbox, mut service: Value, web: &Value) {
    service["name"] = "app".into();
    service["compose_files"] = json!(["compose.yaml"]);
    service["per_service"]["web"] =
        json!({ "update_order": "start_first", "drain_command": DRAIN, "drain": "0s" });
    for (key, value) in web.as_object().into_iter().flatten() {
        service["per_service"]["web"][key] = value.clone();
    }
    sandbox.config(json!([service]));
}

/// A sandbox in which version 1 runs.
pub fn running(more: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for tag in ["1", "2", "bad", "slow"] {
        sandbox.publish(&format!("web:{tag}"));
    }
    configure(&sandbox, json!({}), &json!({}));
    push(&sandbox, "1", more);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// The name, id and start time of each container of `web`, which show a replacement and a restart.
pub fn lives(sandbox: &Sandbox) -> Vec<[String; 3]> {
    let life =
        |one: &Value| ["/Name", "/Id", "/State/StartedAt"].map(|at| text(one, at).to_owned());
    sandbox.inspect("web").iter().map(life).collect()
}

/// The names of the running containers that match a filter of docker.
pub fn names(sandbox: &Sandbox, filter: &str) -> Vec<String> {
    let project = sandbox.fill("label=com.docker.compose.project=SANDBOX");
    let listed = sandbox.docker(["ps", "-f", &project, "-f", filter, "--format", "{{.Names}}"]);
    listed.lines().map(str::to_owned).collect()
}

/// Waits for a running container that matches a filter, and returns its name.
pub fn await_one(sandbox: &Sandbox, filter: &str) -> String {
    wait_for(filter, 240, || names(sandbox, filter).pop())
}

/// The starts and exits of the containers of `web` during `work`, in their order.
pub fn starts_and_exits(sandbox: &Sandbox, work: impl FnOnce()) -> String {
    let since = UNIX_EPOCH.elapsed().expect("a time").as_secs_f64().to_string();
    let mut events = Command::new("docker");
    events.args(["events", "--since", &since, "--format", "{{.Action}}"]);
    let project = sandbox.fill("label=com.docker.compose.project=SANDBOX");
    for filter in [&project, "label=com.docker.compose.service=web", "event=start", "event=die"] {
        events.args(["--filter", filter]);
    }
    let events = Running::start(events);
    work();
    // The last event is older than this request.
    sandbox.inspect("web");
    events.terminate();
    events.finish().stdout.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Syncs with this exit code, and returns [`starts_and_exits`].
pub fn order_of_sync(sandbox: &Sandbox, code: i32) -> String {
    starts_and_exits(sandbox, || drop(sandbox.plan_then_sync(code)))
}

/// Checks that the pending change stops first, and that `plan` and `why` name the reason.
#[track_caller]
pub fn assert_stops_first(sandbox: &Sandbox, why: &str) {
    let plan = sandbox.renew(["plan", "--json"]).expect(0).stdout;
    assert!(plan.contains(&format!("web stops first: {why}")), "{plan}");
    assert_eq!(order_of_sync(sandbox, 0), "die start");
    let history = sandbox.renew(["history", "app", "--json"]).expect(0).stdout;
    assert!(history.contains(&format!("\"stopped_first\": \"{why}")), "{history}");
    sandbox.renew(["why", "app"]).shows(&["stopped first:"]);
    sandbox.renew(["history", "app"]).shows(&["stopped first"]);
}
