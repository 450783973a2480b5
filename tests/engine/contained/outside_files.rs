//! Compose and scripts may read files of the commit's own tree, also through links, and nothing outside it.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;

use crate::{THREE, three_running};

/// The stack with one more line for `web`, its last compose service.
fn with(line: &str) -> String {
    format!("{THREE}    {line}\n")
}

#[test]
fn no_link_leads_compose_or_a_script_out_of_the_tree() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let (outside, author) = (sandbox.root().join("outside"), sandbox.root().join("author"));
    fs::create_dir(&outside).expect("a folder");
    sandbox.write("outside/c.yaml", &sandbox.fill(&with("environment: {FROM: outside}")));
    sandbox.write("outside/app.env", "FROM=outside\n");
    sandbox.write("outside/run.sh", "#!/bin/sh\n");
    let link = |name: &str, to: &str| {
        let _ = fs::remove_file(author.join(name));
        symlink(to, author.join(name)).expect("a link");
    };
    let at = |name: &str| outside.join(name).display().to_string();
    let extends = "extends: {file: conf/c.yaml, service: web}";
    let cases = [
        ("more.yaml", at("c.yaml"), format!("include: [more.yaml]\n{THREE}")),
        ("more.yaml", "../outside/c.yaml".to_owned(), format!("include: [more.yaml]\n{THREE}")),
        ("conf", at(""), with(extends)),
        ("app.env", at("app.env"), with("env_file: app.env")),
        ("conf", at(""), with("env_file: [{path: ./conf/app.env, required: false}]")),
        (".env", at("app.env"), with("environment: {FROM: \"${FROM:-}\"}")),
        ("compose.yaml", at("c.yaml"), String::new()),
    ];
    for (name, to, stack) in cases {
        link(name, &to);
        let files = [("compose.yaml", stack.as_str())];
        sandbox.commit(if stack.is_empty() { &[] } else { &files }, "Leads out");
        let run = sandbox.renew(["plan", "--json"]);
        assert!(run.stdout.contains("leads_outside") && run.stdout.contains(name), "{name}: {run}");
        let run = sandbox.renew(["sync", "--json"]).expect(1);
        assert!(run.stdout.contains("leads_outside") && run.stdout.contains(name), "{name}: {run}");
        sandbox.only_changed(&before, &[]);
        fs::remove_file(author.join(name)).expect("the link");
    }

    // Links within the tree are followed as compose follows them, and mounts may lead anywhere.
    fs::create_dir(author.join("real")).expect("a folder");
    link("compose.yaml", "real/stack.yaml");
    link("app.env", "real/app.env");
    link("pre.sh", "real/run.sh");
    link("data", &at(""));
    let stack = with("env_file: app.env\n    volumes: [\"./data:/data:ro\"]");
    let script = "#!/bin/sh\n. \"$(dirname \"$0\")/app.env\" && test \"$FROM\" = inside\n";
    let files =
        [("real/stack.yaml", &*stack), ("real/app.env", "FROM=inside\n"), ("real/run.sh", script)];
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "pre_script": "pre.sh" },
    ]));
    sandbox.commit(&files, "Leads to itself");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["web"]);
    assert!(sandbox.has_env("web", "FROM=inside"));
    sandbox.settled();
    link("pre.sh", &at("run.sh"));
    sandbox.commit(&[("real/app.env", "FROM=elsewhere\n")], "A script from outside");
    let run = sandbox.renew(["sync", "--json"]);
    assert!(run.stdout.contains("leads_outside") && run.stdout.contains("pre.sh"), "{run}");
    assert!(sandbox.has_env("web", "FROM=inside"));
}

#[test]
fn devices_and_pipes_that_a_stack_names_are_not_opened() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let pipe = sandbox.root().join("pipe");
    let mode = rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR;
    rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, mode).expect("a pipe");
    // Reading `/dev/zero` never ends, and opening the pipe blocks until it has a writer.
    let stack = format!(
        "{THREE}    devices:\n      - /dev/zero\nx-files:\n  - {0}\n  - ./dev/zero\n",
        pipe.display()
    );
    fs::create_dir(sandbox.host.join("dev")).expect("a folder");
    symlink("/dev/zero", sandbox.host.join("dev/zero")).expect("a link");
    sandbox.commit(&[("compose.yaml", &stack)], "A device");
    sandbox
        .plan_then_sync(0)
        .assert_actions("cache none settled\n db none settled\n web recreate config");
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}
