//! Data that no stack reads costs nothing, and files that would exhaust compose are refused.

use serde_json::json;

use crate::container::nas::Nas;
use crate::fixtures::{ONE, one_pulled, shell};
use crate::install::debian_package;
use crate::support::wait_for;

/// An `.env` whose last variable would have terabytes.
fn doubling() -> String {
    let lines = (1..40).map(|n| format!("V{n}=$V{0}$V{0}\n", n - 1));
    format!("V0=xxxxxxxx\n{}", String::from_iter(lines))
}

const OUT_OF_MEMORY: [&str; 2] = ["input_too_large", "compose ran out of memory"];

#[test]
fn uploads_beside_a_tracked_file_take_one_link_and_scripts_still_see_the_commit() {
    let Some(sandbox) = one_pulled() else { return };
    sandbox.commit(&[("data/note", "A=1\n")], "A folder for uploads");
    sandbox.host_pull();
    shell(&sandbox, "cd SANDBOX/data; echo upload >0; seq 100 | xargs touch");
    let first_sight =
        |verb| shell(&sandbox, &format!(": >seen; \"$@\" {verb} >&2; head -n 1 seen"));
    let sync = || first_sight("sync").stdout;
    let runs = |before: &str| {
        let script = format!(
            "{before}; echo $(cat d?ta/0 d?ta/note) $(find . -type l | wc -l) >>$0; echo B=1"
        );
        let command = json!(["sh", "-c", script, sandbox.root().join("seen")]);
        sandbox.amend_config(|all| all["services"][0]["env_command"] = command);
    };
    sandbox.commit(&[("tidy", "rm data/1*")], "A script that deletes what it takes for its own");
    runs("sh tidy");
    assert_eq!(sync(), "upload A=1 89\n");
    runs(":");
    assert_eq!(sync(), "upload A=1 1\n");
    sandbox.commit(&[("data/note", "A=2\n")], "The folder differs from the commit");
    assert_eq!(first_sight("plan").stdout, "upload A=2 101\n");
    sandbox.commit(&[("data/before", "#!/bin/sh\n")], "A script that is not executable");
    sync();
    sandbox.amend_config(|all| all["services"][0]["pre_script"] = json!("data/before"));
    sandbox.publish("web:1");
    sync();
    assert_eq!(sandbox.git(&sandbox.host, &["status", "--short", "-uno"]), "");
    let stack = ONE.replace("none", "none, env_file: data/note");
    for (file, text, setting) in [("compose.yaml", &*stack, "A=2"), ("data/note", "A=3", "A=3")] {
        sandbox.commit(&[(file, text)], "The tracked file is an input of the stack");
        sync();
        assert!(sandbox.has_env("web", setting), "{setting}");
    }
    assert_eq!(shell(&sandbox, "ls SANDBOX/data | wc -l").stdout.trim(), "103");
}

#[test]
fn the_files_of_a_rollback_are_not_read_at_rest_and_still_go_back_after_a_pull() {
    let Some(sandbox) = one_pulled() else { return };
    let push = |text: &str, more: &str| {
        shell(
            &sandbox,
            &format!(
                "mkdir -p author/conf; for n in $(seq 120); do echo {text} >author/conf/$n; done"
            ),
        );
        let stack = ONE.replace("none", &format!("none, volumes: ['./conf:/conf']{more}"));
        sandbox.commit(&[("compose.yaml", &stack)], text);
    };
    sandbox.amend_config(|all| all["defaults"]["verify"]["soak"] = json!("2s"));
    push("good", "");
    sandbox.renew(["sync"]).expect(0);
    push("bad", ", command: [sh, -c, 'exit 3']");
    sandbox.renew(["sync"]).expect(2);
    let calls = sandbox.records_git_calls();
    let n_comparisons = || {
        std::fs::write(&calls, "").expect("the log");
        sandbox.renew(["sync"]);
        let log = std::fs::read_to_string(&calls).expect("the log");
        ["diff-index", "hash-object", " status "].map(|verb| log.matches(verb).count())
    };
    wait_for("a sync that reads no file", 120, || (n_comparisons() == [1, 0, 0]).then_some(()));
    shell(&sandbox, "git -C SANDBOX checkout -q conf/7");
    sandbox.renew(["sync"]);
    assert_eq!(shell(&sandbox, "cat SANDBOX/conf/* | uniq").stdout, "good\n");
}

#[test]
fn validate_copies_of_a_large_clone_only_what_is_named() {
    let Some(sandbox) = one_pulled() else { return };
    // No text has the name of either file.
    let stack = "include: ['data/${A:-pa}${B:-rt}']\n";
    let part = ONE.replace("none", "none, env_file: '${C:-sett}i${D:-ngs}'");
    let files = [("compose.yaml", stack), ("data/part", &part), ("data/settings", "A B=1\n")];
    sandbox.commit(&files, "A broken env file");
    sandbox.host_pull();
    shell(&sandbox, "cd SANDBOX/data; seq -f upload-%g 1100 | xargs touch");
    let strace = "exec strace -f -qq -b execve -e trace=%file -o trace \"$@\"";
    sandbox
        .renew_by_shell(strace, ["validate", "--compose"])
        .expect(1)
        .shows(&["cannot contain a space"]);
    assert_eq!(shell(&sandbox, "grep -c upload- trace || :").stdout.trim(), "0");
}

#[test]
fn files_that_exceed_a_bound_of_compose_are_refused_with_that_cause() {
    let Some(sandbox) = one_pulled() else { return };
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    sandbox.commit(&[(".env", &doubling())], "Variables that double");
    sandbox.renew(["sync", "--json"]).expect(1).shows(&OUT_OF_MEMORY);
    let nested = format!("{ONE}x-deep: {}{}\n", "[".repeat(200), "]".repeat(200));
    sandbox.commit(&[(".env", ""), ("compose.yaml", &nested)], "Lists within lists");
    sandbox.renew(["sync", "--json"]).shows(&["input_too_large", "nested"]);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn compose_is_bounded_under_the_packaged_unit() {
    let Some(sandbox) = debian_package::sandbox() else { return };
    let machine = debian_package::boot(&sandbox);
    machine.script(debian_package::USUAL_SOCKET);
    let stack = "services:\n  web: {image: localhost/box, network_mode: none}";
    debian_package::prepare(&sandbox, &machine, stack);
    machine.script(&format!("echo '{}' >/srv/remote/.env", doubling()));
    debian_package::commit(&machine, stack);
    machine.script(
        "cd /srv; sed -i s/24h/2s/ renew.json; mv renew.json /etc/renew; systemctl start renew",
    );
    machine.until("renew status --json | grep 'compose ran out of memory'");
}

#[test]
fn compose_is_bounded_in_the_image() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.sandbox.commit(&[("stacks/shop/.env", &doubling())], "Variables that double");
    nas.sync().shows(&OUT_OF_MEMORY[1..]);
}
