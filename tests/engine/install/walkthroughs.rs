//! Follows the guides of the documentation on a booted machine. Each script in `tests/walkthroughs`
//! prepares a host, runs code blocks of the pages unchanged, and checks what the text promises.

use std::fs;
use std::process::Command;

use crate::support::{Sandbox, binary, markdown, project, run, wait_for};

/// Keeps the machine's own copy of the unit from starting; `host.sh` installs renew afresh.
const NOT_YET: &str = "[Unit]\nConditionPathExists=/nowhere\n";

/// Copies what the machine needs into the sandbox, since it does not see every folder of this host.
const SUPPLY: &str = r#"
mkdir "$1/source"
cp -r docs packaging tests/walkthroughs ./*.md ./*.json "$1/source"
cp -r --parents LICENSE deny.toml tests/README.md .github/workflows "$1/source"
cp "$2" "$1/renew"
cp "$3" "$1/compose"
"#;

/// Runs a script in the background, since it may take longer than one command of a test is allowed.
const START: &str = r#"
{
    env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin SANDBOX="$1" \
        bash -c 'source "$0/host.sh"; source "$0/$1.sh"' "$1/source/walkthroughs" "$2"
    echo $? >"$1/exit-code"
} >"$1/transcript" 2>&1 &
"#;

fn walk(script: &str) {
    let Some(mut sandbox) = Sandbox::open() else { return };
    // More than the default `disk_floor`; a tmpfs takes only what is written.
    sandbox.on_a_small_engine(2048);
    sandbox.kill_engine();
    supply(&sandbox);
    let machine = sandbox.boot("{}", NOT_YET);
    let root = sandbox.root();
    machine.call(&["sh", "-c", START, "start", &root.to_string_lossy(), script]).expect(0);
    let read = |name| fs::read_to_string(root.join(name)).unwrap_or_default();
    let code = wait_for(script, 1800, || read("exit-code").trim().parse::<u8>().ok());
    eprintln!("{}", read("transcript"));
    assert!(code == 0, "{script} failed; the last output was:\n{}", read("output"));
}

fn supply(sandbox: &Sandbox) {
    let mut copy = Command::new("sh");
    copy.current_dir(project()).args(["-euc", SUPPLY, "supply"]);
    copy.arg(sandbox.root()).arg(binary()).arg(sandbox.real_compose());
    run(copy).expect(0);
    for page in markdown::WALKED_PAGES {
        let text = fs::read_to_string(sandbox.root().join(format!("source/docs/{page}.md")));
        fs::create_dir_all(sandbox.root().join("blocks").join(page)).expect("a folder");
        for block in markdown::blocks(&text.expect("a page")) {
            sandbox.write(&format!("blocks/{page}/{}", block.name), &block.code);
        }
    }
}

#[test]
fn the_quick_start_deploys_and_rolls_back() {
    walk("quick-start");
}

#[test]
fn migrating_from_a_timer_restarts_nothing_and_can_be_undone() {
    walk("timer");
}

#[test]
fn migrating_a_clone_keeps_its_uncommitted_settings() {
    walk("leftovers");
}

#[test]
fn migrating_from_watchtower_keeps_following_tags() {
    walk("watchtower");
}

#[test]
fn migrating_from_another_clone_keeps_the_data() {
    walk("other-directory");
}

#[test]
fn the_operating_recipes_work_as_written() {
    walk("operating");
}

#[test]
fn the_moving_recipes_keep_the_data() {
    walk("moving");
}

#[test]
fn the_recipes_for_folders_keep_the_data() {
    walk("folders");
}

#[test]
fn the_commands_of_the_faq_work_as_written() {
    walk("faq");
}
