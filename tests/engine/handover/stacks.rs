//! Handover of names and subnets between stacks, and of a port between host networking and `ports`.

use serde_json::json;

use super::ports::stack;
use crate::fixtures::subnet;
use crate::support::{Sandbox, free_address};

/// A service with two stacks, each a project of its own.
fn two_stacks() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.config(json!([{
        "name": "app",
        "compose_files": ["SANDBOX-a/compose.yaml", "SANDBOX-b/compose.yaml"],
    }]));
    Some(sandbox)
}

fn push(sandbox: &Sandbox, what: &str, a: &str, b: &str) {
    let files = [("SANDBOX-a/compose.yaml", a), ("SANDBOX-b/compose.yaml", b)];
    sandbox.commit(&files, what);
}

#[test]
fn a_container_name_moves_between_two_stacks() {
    let Some(sandbox) = two_stacks() else { return };
    let [a, b] = ["a", "b"].map(|name| move |chosen| stack(&[(name, "", chosen, "")]));
    push(&sandbox, "Begin", &a(""), &b("front"));
    sandbox.plan_then_sync(0);
    for (what, to_a, to_b, who) in [("It moves", "front", "", "a"), ("And back", "", "front", "b")]
    {
        push(&sandbox, what, &a(to_a), &b(to_b));
        let run = sandbox.plan_then_sync(0);
        let name = sandbox.fill("SANDBOX-front");
        let label = "{{index .Config.Labels \"com.docker.compose.service\"}}";
        assert_eq!(sandbox.docker(["inspect", "-f", label, &name]), who, "{}", run.output);
        for service in ["a", "b"] {
            assert_eq!(sandbox.container(service)["State"]["Status"], "running", "{}", run.output);
        }
        sandbox.settled();
    }
}

/// One stack recreates its network with a new subnet, and another stack takes the old one.
#[test]
fn a_subnet_moves_between_two_stacks_and_between_two_services() {
    let Some(sandbox) = two_stacks() else { return };
    let [old, new, third] = [0, 1, 2].map(|n| format!("{}.0/24", subnet(&sandbox, n)));
    let with = |name: &str, subnet: &str| {
        let networks = match subnet {
            "" => String::new(),
            subnet => {
                format!("networks:\n  default: {{ipam: {{config: [{{subnet: {subnet}}}]}}}}\n")
            }
        };
        format!("{}{networks}", stack(&[(name, "", "", "")]))
    };
    let subnet_of = |project: &str| {
        let name = sandbox.fill(&format!("SANDBOX-{project}_default"));
        let format = "{{(index .IPAM.Config 0).Subnet}}";
        sandbox.docker(["network", "inspect", "-f", format, &name])
    };
    push(&sandbox, "Begin", "services: {}\n", &with("b", &old));
    sandbox.plan_then_sync(0);
    push(&sandbox, "It moves", &with("a", &old), &with("b", &new));
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(["a", "b"].map(subnet_of), [old.clone(), new.clone()]);
    sandbox.settled();
    // The same between two services, although the one that takes the subnet is listed first.
    let services = [("one", "a"), ("two", "b")].map(|(name, folder)| {
        json!({ "name": name, "compose_files": [format!("SANDBOX-{folder}/compose.yaml")] })
    });
    sandbox.config(json!(services));
    sandbox.renew(["sync"]).expect(0);
    let c = format!("{}\n", with("c", &new));
    push(&sandbox, "A further one", &with("a", &old), &with("b", &third));
    sandbox.commit(&[("SANDBOX-c/compose.yaml", &c)], "It wants what b gives up");
    let first = json!({ "name": "zero", "compose_files": ["SANDBOX-c/compose.yaml"] });
    sandbox.config(json!([first, services[0], services[1]]));
    sandbox.renew(["accept", "two"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(["a", "b", "c"].map(subnet_of), [old, third, new]);
    sandbox.settled();
}

/// The engine reports no ports for a container with `network_mode: host`.
#[test]
fn a_port_is_handed_over_between_host_networking_and_a_published_port() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let address = free_address();
    let (ip, port) = (address.ip().to_string(), address.port().to_string());
    let serve = |inner: &str, more: &str| {
        format!(
            "services:\n  web:\n    image: IMAGES/web:1\n    init: true\n    stop_grace_period: 1s\n    command: \
             [\"/bin/sh\", \"-c\", \"while :; do echo hi | nc -l -p {inner}; done\"]\n{more}"
        )
    };
    let published = serve("80", &format!("    ports: [\"{ip}:{port}:80\"]\n"));
    let on_host = serve(&port, "    network_mode: host\n");
    sandbox.commit(&[("compose.yaml", &published)], "Published");
    sandbox.plan_then_sync(0);
    // This version listens on the port, but fails its health check.
    let sick =
        "    healthcheck: {test: [CMD, \"false\"], interval: 1s, timeout: 20s, retries: 2}\n";
    sandbox.commit(&[("compose.yaml", &format!("{on_host}{sick}"))], "Sick on the host");
    sandbox.renew(["sync"]).expect(2);
    assert_eq!(
        sandbox.container("web")["HostConfig"]["NetworkMode"],
        sandbox.fill("SANDBOX_default")
    );
    sandbox.runs(&["web"]);
    sandbox.commit(&[("compose.yaml", &on_host)], "Good on the host");
    sandbox.plan_then_sync(0);
    sandbox.commit(&[("compose.yaml", &published)], "Published again");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["web"]);
    sandbox.settled();
}
