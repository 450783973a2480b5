//! Stacks that publish ports, and a host with two services between which they move.

use serde_json::json;

use crate::support::Sandbox;

/// A stack from tuples of name, port, container name and one extra line. Empty parts are left out.
pub fn stack(services: &[(&str, &str, &str, &str)]) -> String {
    let one = |(name, port, container, more): &(&str, &str, &str, &str)| {
        let mut text = format!(
            "  {name}:\n    image: IMAGES/web:1\n    restart: unless-stopped\n    \
             stop_grace_period: 1s\n    command: [\"/bin/sh\", \"-c\", \"while :; do echo {name} | nc -l -p 80; done\"]\n"
        );
        if !port.is_empty() {
            text += &format!("    ports: [\"{port}:80\"]\n");
        }
        if !container.is_empty() {
            text += &format!("    container_name: SANDBOX-{container}\n");
        }
        if !more.is_empty() {
            text += &format!("    {more}\n");
        }
        text
    };
    format!("services:\n{}", services.iter().map(one).collect::<String>())
}

/// The compose service that publishes a port.
pub fn who_has(sandbox: &Sandbox, port: &str) -> String {
    let (_, number) = port.rsplit_once(':').expect("an address");
    let filter = format!("publish={number}");
    let label = "{{.Label \"com.docker.compose.service\"}}";
    sandbox.docker(["ps", "--filter", &filter, "--format", label])
}

pub type Services<'a> = Vec<(&'a str, &'a str, &'a str, &'a str)>;

/// A host with two services, each with a stack of its own, listed in this order.
pub fn host(order: [&str; 2]) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let service = |name: &str| {
        json!({ "name": name, "compose_files": [format!("{name}/compose.yaml")],
                "compose_project_name": format!("SANDBOX-{name}"), "remove_orphans": true })
    };
    sandbox.config(json!(order.map(service)));
    Some(sandbox)
}

pub fn push(sandbox: &Sandbox, what: &str, one: &Services<'_>, two: &Services<'_>) {
    let [one, two] = [one, two].map(|services| match services.is_empty() {
        true => "services: {}\n".to_owned(),
        false => stack(services),
    });
    sandbox.commit(&[("one/compose.yaml", &one), ("two/compose.yaml", &two)], what);
}

/// The compose services that publish these ports, with `-` for none.
pub fn port_owners(sandbox: &Sandbox, ports: [&str; 2]) -> String {
    let has = |port| match who_has(sandbox, port) {
        nobody if nobody.is_empty() => "-".to_owned(),
        who => who,
    };
    ports.map(has).join(" ")
}
