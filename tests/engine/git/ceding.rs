//! A stack with a tracked file of every use, and the commit that takes them out of git.

use std::fs;

use crate::change::asking::{events, web};
use crate::support::Sandbox;

/// A variable file, an `env_file`, a mounted file, and a file in a mounted folder.
pub const FILES: [&str; 4] = [".env", "web.env", "web.yml", "data/db.json"];

/// The stack. Its container fails if the `level` or the value in `.env` is `bad`.
pub fn stack(level: &str) -> String {
    let more = format!(
        "    network_mode: none
    stop_grace_period: 0s
    healthcheck: {{test: [NONE]}}
    command: [sh, -c, '[ $$LEVEL != bad -a $$PW != bad ] && sleep 999']
    environment: ['PW=${{VALUE}}', LEVEL={level}]
    env_file: web.env
    volumes: [./web.yml:/web.yml, ./data:/data]
"
    );
    web("1", &more)
}

/// A sandbox in which it runs.
pub fn running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    track(&sandbox, "old", "1");
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// Commits all [`FILES`] with this value.
pub fn track(sandbox: &Sandbox, value: &str, level: &str) {
    for path in FILES {
        sandbox.draft(path, &format!("VALUE={value}"));
    }
    sandbox.commit(&[(".gitignore", ""), ("compose.yaml", &stack(level))], "Track the files");
}

/// Removes and ignores them.
pub fn cede(sandbox: &Sandbox, level: &str) {
    sandbox.author(&format!("rm -q --cached {}", FILES.join(" ")));
    sandbox.commit(
        &[(".gitignore", "*.env\nweb.yml\ndata/\n"), ("compose.yaml", &stack(level))],
        "Untrack them",
    );
}

/// Gives them this value on the host.
pub fn edit(sandbox: &Sandbox, value: &str) {
    for path in FILES {
        fs::write(sandbox.host.join(path), format!("VALUE={value}")).expect("a file");
    }
}

#[track_caller]
pub fn assert_host_has(sandbox: &Sandbox, value: &str) {
    for path in FILES {
        let content = fs::read_to_string(sandbox.host.join(path)).unwrap_or_default();
        assert_eq!(content, format!("VALUE={value}"), "{path}");
    }
}

#[track_caller]
pub fn assert_web_has(sandbox: &Sandbox, value: &str) {
    assert_host_has(sandbox, value);
    let script = "echo $PW $VALUE $(cat /web.yml) $(cat /data/db.json)";
    let seen = sandbox.shell_in("web", script);
    assert_eq!(seen, format!("{value} {value} VALUE={value} VALUE={value}"));
}

/// The number of notices about ceded files.
pub fn notices(sandbox: &Sandbox) -> usize {
    events(sandbox, "changed").iter().filter(|event| event["reason"] == "file_kept").count()
}
