//! A stack whose container writes two tracked files: one is mounted alone, and one by its folder.

use std::fs;

use crate::change::asking::web;
use crate::support::Sandbox;

/// The files, by their paths in the repository. The container has them below `/`.
pub const FILES: [&str; 2] = ["acme.json", "data/db"];

/// Both mounts.
pub const MOUNTS: &str = "./acme.json:/acme.json, ./data:/data";

/// The stack with these `mounts`. Its container fails if the `level` is `bad`, and if `data/conf` has that
/// word. A failing one first adds to `data/conf`, as a program does that fills in its settings.
pub fn stack_with(level: &str, mounts: &str) -> String {
    let more = format!(
        "    network_mode: none
    stop_grace_period: 0s
    healthcheck: {{test: [NONE]}}
    command: [sh, -c, 'grep -qs bad /data/conf && echo more >>/data/conf || {{ [ $$LEVEL != bad ] && sleep 999; }}; exit 1']
    environment: [LEVEL={level}]
    volumes: [{mounts}]
"
    );
    web("1", &more)
}

/// The same with the usual mounts.
pub fn stack(level: &str) -> String {
    stack_with(level, MOUNTS)
}

/// A sandbox whose remote has the stack, and a placeholder of each file.
pub fn pushed() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let files = [("acme.json", ""), ("data/db", "seed\n"), ("data/conf", "good\n")];
    sandbox.commit(&[&files[..], &[("compose.yaml", &stack("1"))]].concat(), "A stack with data");
    Some(sandbox)
}

/// A sandbox in which it runs, and has written the row `a`.
pub fn running() -> Option<Sandbox> {
    let sandbox = pushed()?;
    sandbox.renew(["sync"]).expect(0);
    write(&sandbox, "a");
    Some(sandbox)
}

/// Has the container add a row to each file.
pub fn write(sandbox: &Sandbox, row: &str) {
    sandbox.shell_in("web", &format!("echo {row} >>/acme.json; echo {row} >>/data/db"));
}

/// The words of a file of the working tree.
pub fn on_host(sandbox: &Sandbox, path: &str) -> String {
    let content = fs::read_to_string(sandbox.host.join(path)).unwrap_or_default();
    Vec::from_iter(content.split_whitespace()).join(" ")
}

#[track_caller]
pub fn assert_host_has(sandbox: &Sandbox, rows: &str) {
    assert_eq!(FILES.map(|path| on_host(sandbox, path)), [rows.to_owned(), format!("seed {rows}")]);
}

/// The host and the container have these rows in each file.
#[track_caller]
pub fn assert_rows(sandbox: &Sandbox, rows: &str) {
    assert_host_has(sandbox, rows);
    assert_eq!(
        sandbox.shell_in("web", "echo $(cat /acme.json /data/db)"),
        format!("{rows} seed {rows}")
    );
}

/// What each saved commit has at a path, the oldest first.
pub fn saved(sandbox: &Sandbox, path: &str) -> Vec<String> {
    let all =
        sandbox.git(&sandbox.host, &["for-each-ref", "--format=%(refname)", "refs/renew/saved"]);
    let show = |name| sandbox.git(&sandbox.host, &["show", &format!("{name}:{path}")]);
    all.lines().map(|name| show(name).replace('\n', " ")).collect()
}
