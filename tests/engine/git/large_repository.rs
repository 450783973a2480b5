//! A repository that is much larger than its stacks: the export holds only what compose can read, the
//! containers match those of a manual `compose up`, and memory stays bounded.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::support::Sandbox;

const STACK: &str = r#"
include: [more/extra.yml]
services:
  web:
    extends: {file: "common.yml", service: base}
    env_file:
      - conf/app-${STAGE}.env
      - linked.env
      - "conf/\x6fdd.env"
      - {path: "${FILE}", required: false}
      - {path: conf/none.env, required: false}
"#;

/// Makes every `compose config` that renew starts log the number of files in its export.
fn count_files(sandbox: &Sandbox) {
    let plugin = sandbox.root().join("docker/cli-plugins/docker-compose");
    let wrapper = fs::read_to_string(&plugin).expect("the wrapper");
    let count = format!(
        "case \" $* \" in *' config '*) find \"$(echo \"$*\" | sed 's/.*--project-directory \\([^ ]*\\).*/\\1/')\" \
         -type f | wc -l >>'{}';; esac\nexec ",
        sandbox.root().join("counted").display()
    );
    fs::write(&plugin, wrapper.replace("exec ", &count)).expect("the wrapper");
}

#[test]
fn the_export_of_a_large_repository_holds_only_what_compose_reads() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let author = sandbox.root().join("author");
    fs::create_dir_all(author.join("data")).expect("a folder");
    for n in 0..6000 {
        fs::write(author.join(format!("data/{n}.bin")), n.to_string()).expect("a file");
    }
    symlink("conf/behind.env", author.join("linked.env")).expect("a link");
    let files = [
        ("compose.yaml", STACK),
        (".env", "STAGE=test\nFILE=conf/by-value\n"),
        ("common.yml", "services: {base: {image: 'IMAGES/web:1', volumes: ['./data:/data']}}\n"),
        ("more/extra.yml", "services: {extra: {image: 'IMAGES/web:1', env_file: own.env}}\n"),
        ("more/own.env", "OWN=1\n"),
        ("conf/app-test.env", "A=1\n"),
        ("conf/behind.env", "B=1\n"),
        ("conf/odd.env", "C=1\n"),
        ("conf/by-value", "D=1\n"),
    ];
    sandbox.commit(&files, "Much beside a stack");
    count_files(&sandbox);
    assert!(sandbox.assert_created_as_by_hand());
    let counted = fs::read_to_string(sandbox.root().join("counted")).expect("counts");
    let most = counted.lines().filter_map(|line| line.trim().parse::<usize>().ok()).max();
    assert!(most.is_some_and(|most| (5..50).contains(&most)), "{counted}");
    // A script gets an export of the whole commit.
    let script = "#!/bin/sh\ntest \"$(cat \"$(dirname \"$0\")\"/data/*.bin | wc -c)\" -gt 20000\n";
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "pre_script": "check.sh" }
    ]));
    sandbox.commit(&[("check.sh", script), ("conf/odd.env", "C=2\n")], "Looked at before");
    sandbox.renew(["sync"]).expect(0);
    let web = sandbox.ids()["web"][0].clone();
    assert!(sandbox.docker(["inspect", "--format", "{{.Config.Env}}", &web]).contains("C=2"));
}

const FILE_BYTES: usize = 20_000;
const MEMORY_MAX_BYTES: u64 = 30_000_000;

/// Adds a commit to the remote with this many megabytes below `data`, in small files that all differ.
fn import(sandbox: &Sandbox, megabytes: usize) {
    let mut git = Command::new("git");
    git.current_dir(sandbox.root().join("remote.git")).args(["fast-import", "--quiet"]);
    let mut git = git.stdin(Stdio::piped()).spawn().expect("git");
    let mut input = git.stdin.take().expect("its input");
    let mut say = |text: &str| input.write_all(text.as_bytes()).expect("git to listen");
    say("commit refs/heads/main\ncommitter Ada <ada@example.org> 1700000000 +0000\n");
    say("data 4\nMuch\nfrom refs/heads/main^0\n");
    for n in 0..megabytes * 1_000_000 / FILE_BYTES {
        let content = format!("{n:09}\n").repeat(FILE_BYTES / 10);
        say(&format!("M 100644 inline data/{}/{n}.txt\ndata {FILE_BYTES}\n{content}\n", n / 100));
    }
    drop(input);
    assert!(git.wait().expect("git to end").success());
}

/// Runs renew, and returns its peak memory in bytes, without its children and its own code. The kernel
/// keeps the peak until the process exits, so polling can miss only its last moment.
fn peak_of(sandbox: &Sandbox, command: &str) -> u64 {
    let renew = sandbox.start_renew([command]);
    let status = format!("/proc/{}/status", renew.pid().as_raw_nonzero());
    let mark = || {
        let text = fs::read_to_string(&status).ok()?;
        let [peak, program] = ["VmHWM:", "RssFile:"].map(|name| {
            let line = text.lines().find_map(|line| line.strip_prefix(name))?;
            line.trim().strip_suffix(" kB")?.parse::<u64>().ok()
        });
        Some(peak?.saturating_sub(program?))
    };
    let (mut peak, began) = (0, Instant::now());
    while let Some(kibibytes) = mark().filter(|_| began.elapsed().as_secs() < 600) {
        peak = peak.max(kibibytes << 10);
        std::thread::sleep(Duration::from_millis(2));
    }
    renew.finish().expect(0);
    eprintln!("{command}: {} kB at most, in {} s", peak / 1000, began.elapsed().as_secs());
    peak
}

/// `REPO_MB` sets the size of the repository.
#[test]
fn a_large_repository_is_not_held_in_memory() {
    let Some(sandbox) = Sandbox::open() else { return };
    // The default exceeds the bound, or a renew that loads the whole repository would pass.
    let megabytes = std::env::var("REPO_MB").map_or(48, |it| it.parse().expect("a number"));
    sandbox.publish("web:1");
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "clean_script": "count.sh" }
    ]));
    let stack = "services:\n  \
        web: {image: 'IMAGES/web:1', network_mode: none, volumes: ['./data:/data:ro']}\n";
    // With a script, the whole commit is exported.
    let script = "#!/bin/sh\nfind \"$(dirname \"$0\")/data\" -type f | wc -l >../counted\n";
    sandbox.commit(&[("compose.yaml", stack), ("count.sh", script)], "A stack");
    import(&sandbox, megabytes);
    let peaks = ["plan", "sync"].map(|command| peak_of(&sandbox, command));
    sandbox.runs(&["web"]);
    assert!(sandbox.host.join("data/0/0.txt").exists());
    let counted = fs::read_to_string(sandbox.root().join("counted")).expect("a count");
    assert_eq!(counted.trim().parse(), Ok(megabytes * 1_000_000 / FILE_BYTES));
    sandbox.settled();
    assert!(peaks.iter().all(|peak| (1..MEMORY_MAX_BYTES).contains(peak)), "{peaks:?} bytes");
}
