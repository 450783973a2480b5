//! A stack whose `web` has lifecycle hooks that write down when they run.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Sandbox, wait_for};

/// The first compose that runs `post_start`.
pub const POST_START: (u32, u32) = (2, 30);
/// The first compose that runs `pre_start`.
pub const PRE_START: (u32, u32) = (5, 3);

/// A sandbox with the images `web:1` and `db:1`; `None` if its compose is older than `version`.
pub fn knowing(version: (u32, u32)) -> Option<Sandbox> {
    let sandbox = Sandbox::with_compose(version)?;
    sandbox.publish("web:1");
    sandbox.publish("db:1");
    fs::create_dir(sandbox.root().join("out")).expect("a folder");
    Some(sandbox)
}

/// The same with these settings, after renew has started `web` with the hook `old` and further `lines`.
pub fn running(settings: Value, lines: &[&str]) -> Option<Sandbox> {
    let sandbox = knowing(PRE_START)?;
    configure(&sandbox, settings);
    commit(&sandbox, &[&[pre_start(&["old"]).as_str()], lines].concat());
    sandbox.plan_then_sync(0);
    assert_eq!(ran(&sandbox), "old");
    Some(sandbox)
}

pub fn configure(sandbox: &Sandbox, mut settings: Value) {
    settings["name"] = json!("app");
    settings["compose_files"] = json!(["compose.yaml"]);
    sandbox.config(json!([settings]));
}

/// A hook that writes down `word`, waits while it is held, and fails if there is a file of that name.
pub fn hook(word: &str) -> String {
    format!(
        "command: [sh, -c, 'w={word}; echo $$w >>/out/log; echo this is $$w; \
         while [ -e /out/hold-$$w ]; do sleep 0.1; done; [ ! -e /out/$$w ]']"
    )
}

pub fn post_start(word: &str) -> String {
    format!("post_start: [{{{}}}]", hook(word))
}

/// Hooks that run the image of their service.
pub fn pre_start(words: &[&str]) -> String {
    let hooks: Vec<String> = words.iter().map(|word| format!("{{{}}}", hook(word))).collect();
    format!("pre_start: [{}]", hooks.join(", "))
}

/// Commits a stack in which `web` has these further lines.
pub fn commit(sandbox: &Sandbox, lines: &[&str]) {
    let (out, lines) = (sandbox.root().join("out"), lines.join("\n    "));
    let stack = format!(
        "services:
  db: {{image: 'IMAGES/db:1'}}
  web:
    image: IMAGES/web:${{TAG:-1}}
    volumes: ['{}:/out']
    {lines}\n",
        out.display()
    );
    sandbox.commit(&[("compose.yaml", &stack)], "Hooks");
}

/// The words of the hooks that ran since the last call.
pub fn ran(sandbox: &Sandbox) -> String {
    let log = sandbox.root().join("out/log");
    let words = fs::read_to_string(&log).unwrap_or_default();
    let _ = fs::remove_file(log);
    words.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Makes the hook with this word wait for [`release`].
pub fn hold(sandbox: &Sandbox, word: &str) {
    sandbox.write(&format!("out/hold-{word}"), "");
}

pub fn release(sandbox: &Sandbox, word: &str) {
    fs::remove_file(sandbox.root().join(format!("out/hold-{word}"))).expect("a held hook");
}

/// Waits until the hook with this word has begun.
pub fn wait_for_hook(sandbox: &Sandbox, word: &str) {
    wait_for(&format!("the hook {word}"), 300, || {
        fs::read_to_string(sandbox.root().join("out/log")).ok().filter(|log| log.contains(word))
    });
}

pub fn kill_web(sandbox: &Sandbox) {
    sandbox.docker(["kill", &sandbox.ids()["web"][0]]);
}
