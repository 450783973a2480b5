//! The state leaves the working tree under a kill, and stays while a move would hurt.

use serde_json::json;

use super::host::{as_before, assert_in_tree, assert_outside, open, place, shell, use_default};
use crate::self_update::site::{Site, v};
use crate::support::{Sandbox, default_states, needs, wait_for};

/// The calls by which a move changes the disk.
const CALLS: [&str; 7] = [
    "?symlink,symlinkat",
    "renameat2",
    "?rename,renameat",
    "?mkdir,mkdirat",
    "fsync",
    "?unlink",
    "unlinkat",
];

fn kill_anywhere(sandbox: &Sandbox, counts: &[u32]) {
    as_before(sandbox, r#""$@" sync; "$@" pause app --reason lunch; cp -a SANDBOX/.renew before"#);
    let (ids, mut seen) = (sandbox.ids(), std::collections::BTreeSet::new());
    for calls in CALLS {
        for count in counts {
            eprintln!("killed at call {count} of {calls}");
            shell(sandbox, "rm -rf $place* SANDBOX/.renew*; cp -a before SANDBOX/.renew");
            let kill = format!(
                r#"strace -o /dev/null -e 'inject={calls}:signal=KILL:when={count}' "$@" sync >&2 || :
                   for part in services paused; do diff -r before/$part state/$part; done
                   stat -c %F SANDBOX/.renew"#
            );
            seen.insert(shell(sandbox, &kill).stdout);
            shell(sandbox, r#""$@" status | grep lunch; "$@" sync; "$@" status | grep lunch"#);
            assert_outside(sandbox);
            shell(sandbox, "test $(echo $place*) = $place; test ! -e $place/arriving");
        }
    }
    assert_eq!(seen.len(), 2, "kills came before and after the move");
    shell(sandbox, r#""$@" resume app; "$@" sync"#);
    assert_eq!(sandbox.ids(), ids);
}

#[test]
fn a_kill_of_the_move_loses_nothing() {
    let Some(sandbox) = open().filter(|_| needs::programs(&["strace"])) else { return };
    kill_anywhere(&sandbox, &[1, 2, 3]);
}

#[test]
fn a_kill_of_the_copy_to_another_file_system_loses_nothing() {
    let Some(sandbox) = open().filter(|_| needs::programs(&["strace"])) else { return };
    shell(
        &sandbox,
        "cp -a SANDBOX copy; mount -t tmpfs -o mode=755 none SANDBOX; cp -a copy/. SANDBOX",
    );
    kill_anywhere(&sandbox, &[1, 2, 3, 9]);
}

#[test]
fn a_renew_that_holds_no_lock_keeps_the_state_in_the_tree() {
    let Some(sandbox) = open() else { return };
    as_before(&sandbox, r#""$@" sync"#);
    // An older sync that sleeps through its splay.
    shell(&sandbox, "printf '#!/bin/sh\\nread line <fifo\\n' >older; chmod +x older; mkfifo fifo");
    let beside = r#"./older --config renew.json sync & "$@" sync; echo >fifo; wait"#;
    shell(&sandbox, beside);
    assert_in_tree(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    assert_outside(&sandbox);
}

#[test]
fn a_container_of_renew_keeps_the_state_in_the_tree() {
    let Some(sandbox) = open() else { return };
    as_before(&sandbox, r#""$@" sync"#);
    let create = "touch own.sock; docker create --name SANDBOX-renew -v $PWD:$PWD \
                  -v $PWD/own.sock:/own.sock -l org.opencontainers.image.title=renew IMAGES/web:1";
    shell(&sandbox, &format!(r#"{create}; "$@" sync"#));
    assert_in_tree(&sandbox);
    shell(&sandbox, r#"docker rm SANDBOX-renew; DOCKER_HOST=unix://$PWD/own.sock "$@" sync || :"#);
    assert_in_tree(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    assert_outside(&sandbox);
}

#[test]
fn the_state_moves_after_a_trial_and_not_in_it() {
    let Some(sandbox) = open().filter(|_| needs::programs(&["minisign", "strip"])) else { return };
    let site = Site::of(sandbox);
    use_default(&site);
    site.release(2, "");
    as_before(&site, r#""$@" sync; "$@" self-update"#);
    site.renew(["sync"]).expect(0);
    assert_in_tree(&site);
    let daemon = site.daemon(&v(2));
    assert_in_tree(&site);
    wait_for("the move", 600, || place(&site).join("tree").exists().then_some(()));
    daemon.terminate();
    daemon.finish();
    assert_outside(&site);
    assert_eq!(site.slots()["current"]["version"], v(2));
}

#[test]
fn what_takes_the_place_of_the_link_gives_way() {
    let Some(sandbox) = open() else { return };
    shell(&sandbox, r#""$@" sync; cp -a $place backup; "$@" pause app --reason lunch"#);
    for instead in [
        "mkdir -p SANDBOX/.renew/opened/a",
        "ln -s ../home SANDBOX/.renew",
        "mv backup SANDBOX/.renew",
    ] {
        shell(
            &sandbox,
            &format!(r#"rm SANDBOX/.renew; {instead}; "$@" sync; "$@" status | grep lunch"#),
        );
        assert_outside(&sandbox);
    }
    shell(&sandbox, "cat $place.old-*/services/app.json");
}

#[test]
fn the_state_follows_a_tree_that_moves_and_not_a_copy() {
    let Some(sandbox) = open() else { return };
    shell(&sandbox, r#""$@" sync; "$@" pause app --reason lunch; cp -a SANDBOX copy"#);
    let is_paused_in = |dir: &str| {
        sandbox.amend_config(|config| config["repo"]["dir"] = json!(dir));
        sandbox.renew(["status"]).stdout.contains("lunch")
    };
    assert!(!is_paused_in("copy"));
    shell(&sandbox, "mv SANDBOX moved");
    assert!(is_paused_in("moved"));
    shell(&sandbox, r#""$@" sync; git -C moved clean -qdxf; test ! -e $place"#);
    assert!(is_paused_in("moved"));
    assert!(default_states::place_of(&sandbox.root().join("moved")).exists());
}

#[test]
fn a_link_that_the_owner_has_made_stays() {
    let Some(sandbox) = open() else { return };
    let script = r#"mkdir -m 700 own; ln -s ../own SANDBOX/.renew; "$@" sync; "$@" sync
                    test -f own/services/app.json; test ! -e $place; readlink SANDBOX/.renew"#;
    assert!(shell(&sandbox, script).stdout.ends_with("../own\n"));
}

#[test]
fn no_user_starts_a_second_state_beside_that_of_another() {
    let Some(sandbox) = open().filter(|_| needs::programs(&["setpriv"])) else { return };
    sandbox.amend_config(|config| config["services"][0]["hosts"] = json!(["elsewhere"]));
    // The home is so deep that a socket in the state would have too long a path.
    let prepare = r#"home=$PWD/a-home-with-a-name-that-is-long-enough-for-this-purpose
        mkdir -p $home; cp "$1" bin/renew; chmod 755 .; chown -R 54321 $home SANDBOX remote.git
        user="env HOME=$home setpriv --reuid 54321 --regid 54321 --clear-groups bin/renew -c renew.json""#;
    let as_both = |script: &str| shell(&sandbox, &format!("{prepare}\n{script}"));
    as_both("$user sync; echo lunch >SANDBOX/.renew/mark; ls $home/.local/state/renew-*/mark");
    as_both(
        r#"$user run & for try in $(seq 100); do $user health && break; sleep .2; done
               well=0; $user health || well=1; kill $!; wait; exit $well"#,
    );
    as_both(r#""$@" sync --json | grep state_dir_open; test ! -e $place"#);
    as_both(r#"rm SANDBOX/.renew; $user sync; grep lunch SANDBOX/.renew/mark"#);

    as_both(
        r#"rm -r $home/.local SANDBOX/.renew; "$@" sync; test $(readlink SANDBOX/.renew) = $place"#,
    );
    as_both(
        "$user sync && exit 1; rm SANDBOX/.renew; $user sync && exit 1; test ! -e $home/.local",
    );
}
