//! Runs the commands of the guide for teams, and those that turn a stack off.

use std::process::Command;

use serde_json::json;

use crate::folders::repository::{VOLUME, discovering, stack};
use crate::support::{Output, Sandbox, markdown, run};

const TEAM: &str = include_str!("../../../docs/team.md");
const STACKS: &str = include_str!("../../../docs/stacks.md");

/// Runs a script in the author's clone, with renew in its `PATH`.
pub fn as_author(sandbox: &Sandbox, script: &str) -> Output {
    let renew = sandbox.renew_command(&[], &[]);
    let mut shell = Command::new("/bin/sh");
    shell.args(["-ec", &format!("PATH=${{0%/*}}:$PATH\n{script}")]).arg(renew.get_program());
    shell.current_dir(sandbox.root().join("author")).env_clear();
    shell.envs(renew.get_envs().filter_map(|(name, value)| Some((name, value?))));
    shell.envs(["GIT_AUTHOR_NAME", "GIT_COMMITTER_NAME", "EMAIL"].map(|name| (name, "ops")));
    run(shell)
}

fn block(page: &str, name: &str) -> String {
    markdown::blocks(page).into_iter().find(|it| it.name == name).expect(name).code
}

fn job(name: &str) -> String {
    block(TEAM, name).split_once("- run: ").expect("a command").1.to_owned()
}

#[test]
fn the_loop_of_a_team_works_as_written() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    let sh = |script: &str| as_author(&sandbox, script);
    let edit = |text: &str| sandbox.write("author/apps/wiki/compose.yaml", &sandbox.fill(text));
    sandbox.push_stacks(&[("wiki", "")]);
    sandbox.renew(["sync"]).expect(0);
    sh(&block(TEAM, "before-the-push.1")).expect(0);

    edit(&stack("wiki", "    volumes: [pages:/data]\n"));
    let opening = block(TEAM, "working-in-a-team.1");
    let lines = Vec::from_iter(opening.lines());
    sh(&lines[0][2..]).expect(1).shows(&lines[2..]);
    sh("git commit -qam Broken").expect(0);
    edit(&stack("wiki", VOLUME));
    sh("git push origin HEAD:main").expect(1).shows(&["undefined volume"]);
    let checkout = "rm -rf ../ci; git clone -q --depth 1 \"file://$PWD\" ../ci; cd ../ci
        git checkout -q --detach; git remote remove origin";
    let check = format!("{checkout}\n{}", job("for-each-pull-request.1"));
    sh(&check).expect(1).shows(&["undefined volume"]);

    sh("git commit -qam Mended; git push origin HEAD:main HEAD:topic; git push origin :topic")
        .expect(0);
    sh(&check).expect(0);
    sh(&format!("cp ../renew.json node1.json; {}", &block(TEAM, "what-is-checked.1")[2..]))
        .expect(0);
    let on_host = "GITHUB_SHA=$(git rev-parse HEAD); ssh() { shift; cd ..; \"$@\"; }";
    let wait = format!("{on_host}\n{}", job("after-the-merge.1"));
    sh(&wait.replace("15m", "1s")).expect(4);
    sandbox.renew(["sync"]).expect(0);
    sh(&wait).expect(0);
}

#[test]
fn a_stack_is_turned_off_and_on_in_git() {
    let Some(sandbox) = discovering(&json!({ "on_removed": "down" })) else { return };
    sandbox.push_stacks(&[("blog", ""), ("wiki", VOLUME)]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.shell_in("wiki", "echo page >/data/page");
    as_author(&sandbox, "git push -u origin HEAD:main; git config push.default upstream").expect(0);
    let append = |line: &str| {
        format!("sed -i '3a\\{line}' apps/wiki/compose.yaml; git commit -am Off; git push")
    };
    let scaled = block(STACKS, "turn-a-stack-off.2");
    for (script, running) in [
        (block(STACKS, "turn-a-stack-off.1"), &["blog"][..]),
        (append(scaled.lines().last().expect("a line")), &["blog"]),
        (append("    profiles: [spare]"), &["blog"]),
    ] {
        as_author(&sandbox, &script).expect(0);
        sandbox.renew(["sync"]);
        sandbox.runs(running);
        sandbox.push_after("revert --no-commit HEAD");
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.shell_in("wiki", "busybox cat /data/page").trim(), "page");
    }
}

#[test]
fn an_anonymous_volume_is_not_scaled_away_without_consent() {
    let Some(sandbox) = discovering(&json!({})) else { return };
    for (scale, code) in [(1, 0), (0, 3)] {
        sandbox.push_stacks(&[("wiki", &format!("    volumes: [/data]\n    scale: {scale}\n"))]);
        sandbox.renew(["sync"]).expect(code);
        sandbox.runs(&["wiki"]);
    }
    let mounts = sandbox.containers()[0]["Mounts"].clone();
    sandbox.renew(["accept", "wiki"]).expect(0).shows(&["anonymous volume"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&[]);
    sandbox.docker(["volume", "rm", mounts[0]["Name"].as_str().expect("a name")]);
}
