//! Folders whose containers share namespaces of `gluetun`. Their names come before and after that one.

use serde_json::Value;

use crate::folders::repository::discovering;
use crate::support::Sandbox;

/// Joins the network of `gluetun`.
pub const CLIENT: &str = "    ipc: shareable\n    network_mode: container:SANDBOX-vpn\n";

/// A sandbox in which renew runs them with these settings. `agent` is a client of a client.
pub fn running(settings: &Value) -> Option<Sandbox> {
    let sandbox = discovering(settings)?;
    push(&sandbox, "");
    let agent = "    ipc: container:SANDBOX-bazarr-bazarr-1\n";
    sandbox.push_stacks(&[("agent", agent), ("bazarr", CLIENT), ("sonarr", CLIENT)]);
    sandbox.renew(["sync"]).expect(0);
    assert_shared(&sandbox);
    Some(sandbox)
}

/// Pushes `gluetun` with a further line.
pub fn push(sandbox: &Sandbox, line: &str) {
    let lines = format!("    container_name: SANDBOX-vpn\n    restart: always\n    {line}\n");
    sandbox.push_stacks(&[("gluetun", &lines)]);
}

/// Asks the kernel if each client is in the namespace of its parent.
#[track_caller]
pub fn assert_shared(sandbox: &Sandbox) {
    for (client, kind, parent) in
        [("bazarr", "net", "gluetun"), ("sonarr", "net", "gluetun"), ("agent", "ipc", "bazarr")]
    {
        let script = format!("busybox readlink /proc/self/ns/{kind}");
        assert_eq!(
            sandbox.shell_in(client, &script),
            sandbox.shell_in(parent, &script),
            "{client}"
        );
    }
}
