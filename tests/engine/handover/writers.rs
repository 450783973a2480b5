//! Containers that notice a second writer in their data.

use crate::support::{Sandbox, text};

/// Holds a lock file in its data while it runs, as databases do, and creates `two` if the lock already
/// exists.
const LOCKING_SCRIPT: &str = "trap 'rm /data/lock; exit' TERM; [ ! -e /data/lock ] || echo two >>/data/two; \
                      echo >/data/lock; while :; do sleep 0.1; done";

fn one(name: &str, volumes: &str) -> String {
    let volumes = match volumes {
        "" => String::new(),
        volumes => format!("    volumes: [\"{volumes}:/data\"]\n"),
    };
    format!(
        "  {name}:\n    image: IMAGES/db:1\n    restart: unless-stopped\n    stop_grace_period: 20s\n    \
         command: [\"/bin/sh\", \"-c\", \"mkdir -p /data; {LOCKING_SCRIPT}\"]\n{volumes}"
    )
}

pub fn stack(services: &[(&str, &str)]) -> String {
    let services: String = services.iter().map(|(name, volumes)| one(name, volumes)).collect();
    format!("services:\n{services}volumes: {{data: , other: }}\n")
}

/// Fails unless `service` holds the lock on its data, and no two containers ever held it at once.
#[track_caller]
pub fn assert_sole_writer(sandbox: &Sandbox, service: &str, what: &str) {
    let id = text(&sandbox.container(service), "/Id").to_owned();
    let said = sandbox.docker(["exec", &id, "sh", "-c", "ls /data"]);
    assert_eq!(said, "lock", "{what}: what {service} has");
}
