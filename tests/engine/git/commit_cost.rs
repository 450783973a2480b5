//! A commit costs what it touches: its processes and writes do not grow with the stacks beside it.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::support::{Sandbox, needs};

/// What one command of renew did.
#[derive(Debug, PartialEq, Eq)]
struct Cost {
    /// The arguments of each compose process, without its files and its project.
    compose: Vec<&'static str>,
    git: usize,
    fsyncs: usize,
    /// The files and folders that it created, in the state and in the export.
    created: usize,
}

fn stack(n: usize, tag: usize) -> String {
    format!(
        "services:\n  web{n}:\n    image: IMAGES/web:{tag}\n    network_mode: none\n    \
         env_file: [../common.env, {{path: local.env, required: false}}]\n    \
         volumes: ['./conf:/conf:ro']\n"
    )
}

/// Has the host run this many stacks.
fn grow_to(sandbox: &Sandbox, before: usize, stacks: usize) {
    for n in before..stacks {
        let [file, conf] = ["compose.yaml", "conf/site"].map(|it| format!("SANDBOX-{n}/{it}"));
        sandbox.commit(&[(&file, &stack(n, 1)), (&conf, "a site")], "A stack");
    }
    let service = |n| json!({ "name": format!("s{n}"), "compose_files": [format!("SANDBOX-{n}/compose.yaml")] });
    sandbox.config((0..stacks).map(service).collect());
    sandbox.renew(["sync"]).expect(0);
}

fn cost(sandbox: &Sandbox, gits: &Path, verb: &str) -> Cost {
    fs::write(gits, "").expect("the log");
    sandbox.forget_started();
    let strace = "exec strace -f -qq -b execve -e trace=fsync,openat,mkdirat -o trace \"$@\"";
    sandbox.renew_by_shell(strace, [verb]).expect(0);
    let trace = fs::read_to_string(sandbox.root().join("trace")).expect("a trace");
    let verb_of = |line: &str| {
        let mut verbs = ["config", "up", "version"].into_iter();
        verbs.find(|verb| line.split(' ').any(|word| word == *verb)).unwrap_or("other")
    };
    Cost {
        compose: sandbox.started().iter().map(|started| verb_of(&started.line)).collect(),
        git: fs::read_to_string(gits).expect("the log").lines().count(),
        fsyncs: trace.matches("fsync(").count(),
        created: trace.matches("O_EXCL").count() + trace.matches("mkdirat(").count(),
    }
}

#[test]
fn the_cost_of_a_commit_does_not_grow_with_the_stacks_that_it_leaves_alone() {
    let Some(sandbox) = Sandbox::open().filter(|_| needs::programs(&["strace"])) else { return };
    let gits = sandbox.records_git_calls();
    sandbox.publish("web:1");
    sandbox.commit(&[("common.env", "ZONE=UTC\n")], "For all");
    let [few, many] = [(0, 2), (2, 6)].map(|(before, stacks)| {
        grow_to(&sandbox, before, stacks);
        let (ids, words) = (sandbox.ids(), stacks.to_string());
        let beside = ["README.md", ".env.example"].map(|it| format!("SANDBOX-{before}/{it}"));
        sandbox.commit(&[("README", &words), (&beside[0], &words), (&beside[1], "A=")], "Words");
        let unread = ["plan", "sync", "sync"].map(|verb| cost(&sandbox, &gits, verb));
        assert!(unread.iter().all(|cost| cost.compose.is_empty()), "{unread:#?}");

        sandbox.publish(&format!("web:{stacks}"));
        let file = format!("SANDBOX-{before}/compose.yaml");
        sandbox.commit(&[(&file, &stack(before, stacks))], "A bump");
        let bump = ["plan", "sync", "sync"].map(|verb| cost(&sandbox, &gits, verb));
        // One process finds the files that the stack names, and one resolves it.
        assert_eq!(bump[0].compose, ["config", "config"]);
        assert_eq!(bump[1].compose, ["config", "config", "up"]);
        sandbox.only_changed(&ids, &[&format!("web{before}")]);
        for settled in [&unread[2], &bump[2]] {
            assert_eq!(*settled, Cost { compose: Vec::new(), git: 1, fsyncs: 0, created: 0 });
        }
        (unread, bump)
    });
    assert_eq!(few, many);

    // A file that one stack looked for in vain, after commits that left its model alone.
    let ids = sandbox.ids();
    sandbox.commit(&[("SANDBOX-4/local.env", "LOCAL=1\n")], "An optional file");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&ids, &["web4"]);
    assert!(sandbox.has_env("web4", "LOCAL=1"));
    // Losing the result of the comparison costs no compose either.
    fs::remove_file(sandbox.state().join("cache/unchanged")).expect("the list");
    sandbox.settled();
}
