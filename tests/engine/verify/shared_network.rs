//! `verify.ports` behind a VPN container, with only the capabilities of the packaged unit.

use serde_json::{Value, json};

use crate::support::{Output, Sandbox, needs};

/// A sandbox in which `one` and `two` run as this user in the network of `vpn`, and their stack.
fn running(user: &str) -> Option<(Sandbox, Value)> {
    let sandbox = Sandbox::open().filter(|_| needs::root() && needs::programs(&["setpriv"]))?;
    sandbox.publish("web:1");
    let verify = json!({ "ports": true, "timeout": "8s" });
    let service = json!({ "name": "app", "compose_files": ["compose.yaml"], "verify": verify, "heal": "crashed" });
    sandbox.config(json!([service]));
    let client = |port: &str| {
        json!({
            "image": "IMAGES/web:1", "network_mode": "service:vpn", "user": user,
            "stop_grace_period": "0s", "command": ["busybox", "httpd", "-f", "-p", port],
        })
    };
    let vpn = json!({ "image": "IMAGES/web:1", "expose": [8081, 8082] });
    let mut services = json!({ "vpn": vpn, "one": client("8081"), "two": client("8082") });
    services["two"]["depends_on"] = json!(["one"]);
    deploy(&sandbox, &services).expect(0);
    Some((sandbox, services))
}

fn confined(sandbox: &Sandbox, command: &str) -> Output {
    let mut unit = include_str!("../../../packaging/renew.service").lines();
    let set = unit.find_map(|line| line.strip_prefix("CapabilityBoundingSet=")).expect("the set");
    let set = set.replace("CAP_", "+").replace(' ', ",").to_lowercase();
    let script = format!("exec setpriv --inh-caps=-all --bounding-set=-all,{set} \"$@\"");
    sandbox.renew_by_shell(&script, [command, "--json"])
}

fn deploy(sandbox: &Sandbox, services: &Value) -> Output {
    sandbox.commit(&[("compose.yaml", &json!({ "services": services }).to_string())], "Change");
    confined(sandbox, "sync")
}

/// Replaces the VPN, and then lets `two` stop listening. Returns the output of `doctor`.
fn a_deaf_client_goes_back(sandbox: &Sandbox, services: &mut Value) -> String {
    // `one` is verified before `two` has started.
    services["vpn"]["environment"] = json!({ "SERVER": "2" });
    deploy(sandbox, services).expect(0);
    let mut deaf = services.clone();
    deaf["two"]["command"] = json!(["sleep", "999"]);
    deploy(sandbox, &deaf)
        .expect(2)
        .shows(&["rolled_back", "two runs and does not listen on port 8082"]);
    confined(sandbox, "doctor").stdout
}

#[test]
fn a_client_with_a_user_of_its_own_owes_exactly_its_ports() {
    let Some((sandbox, mut services)) = running("1000") else { return };
    let findings = a_deaf_client_goes_back(&sandbox, &mut services);
    assert!(findings.contains("only a crash fails an update: vpn\""), "{findings}");
    assert!(!findings.contains("ports_unseen"), "{findings}");
}

#[test]
fn a_client_of_root_owes_the_shared_ports_but_not_that_of_a_stopped_sibling() {
    let Some((sandbox, mut services)) = running("0") else { return };
    let findings = a_deaf_client_goes_back(&sandbox, &mut services);
    assert!(findings.contains("ports of a shared network belong to vpn\""), "{findings}");
    sandbox.docker(["stop", &sandbox.fill("SANDBOX-two-1")]);
    services["one"]["environment"] = json!({ "LEVEL": "2" });
    deploy(&sandbox, &services).expect(0);
    assert_eq!(sandbox.container("two")["State"]["Running"], false);
    services["one"]["command"] = json!(["sleep", "999"]);
    deploy(&sandbox, &services).expect(2).shows(&["one runs and does not listen on port 8081"]);
}
