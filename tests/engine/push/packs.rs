//! The packs of a push: their size, their content, and those that a host refuses.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};
use std::{io, thread};

use serde_json::json;

use super::{refusal, restart, running, shell, stack};
use crate::support::Sandbox;

/// Lists the files of the host's repository, and the state of pushes.
fn host_files(sandbox: &Sandbox) -> String {
    let script = "cd ..; find SANDBOX state/tmp -type f ! -name renew.lock | sort | xargs cksum; cat state/push* || :";
    shell(sandbox, &sandbox.fill(script))
}

/// Routes ann's connections through a relay, which reports the bytes that each one sent. It cuts
/// the first connection that sends more than `cut_at`.
fn relay(sandbox: &Sandbox, mut cut_at: u64) -> Receiver<u64> {
    let (listener, host) =
        (TcpListener::bind("127.0.0.1:0").expect("a port"), sandbox.push_address());
    let (address, (report, reports)) = (listener.local_addr().expect("a port"), channel());
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let far = TcpStream::connect(&host).expect("the host");
            thread::scope(|scope| {
                scope.spawn(|| io::copy(&mut &far, &mut &near));
                let mut limited = io::Read::take(&near, cut_at);
                let _ = io::copy(&mut limited, &mut &far);
                let _ = report.send(cut_at - limited.limit());
                cut_at = if limited.limit() == 0 { u64::MAX } else { cut_at };
                let _ = [&near, &far].map(|stream| stream.shutdown(Shutdown::Both));
            });
        }
    });
    sandbox.as_operator(&format!("fleet add web1 --address {address}")).expect(0);
    reports.recv().expect("the connection of that command");
    reports
}

#[test]
fn only_the_difference_is_sent_and_a_cut_upload_is_repeated() {
    let Some((sandbox, _daemon)) = running() else { return };
    shell(&sandbox, "for n in $(seq 200); do head -c 1500 /dev/urandom | base64 >file$n; done");
    sandbox.commit(&[], "Many files");
    let reports = relay(&sandbox, 100_000);
    sandbox.as_operator("push web1 --json").hosts_are(&["ok"]);
    assert!(reports.try_iter().any(|sent| sent == 100_000), "an upload was cut");

    let reports = relay(&sandbox, u64::MAX);
    shell(&sandbox, "echo one line >>file7");
    let pushed = sandbox.as_operator("push web1 --json").hosts_are(&["ok"]);
    let (pack, sent) =
        (pushed["hosts"][0]["pack_bytes"].as_u64(), reports.recv().expect("a count"));
    eprintln!("a pack of {pack:?} bytes, {sent} with TLS and HTTP");
    assert!(pack.is_some_and(|pack| pack < sent) && sent < 2000);

    // Without a record of the last push, the sender guesses a base commit that the host lacks.
    shell(
        &sandbox,
        "sed -i 's/\"commit\": \"[^\"]*/\"commit\": \"/' ../ann/renew/fleet/fleet.json",
    );
    sandbox.author("commit -am Local");
    let negotiated = sandbox.as_operator("push web1 --json").hosts_are(&["ok"]);
    assert!(negotiated["hosts"][0]["pack_bytes"].as_u64() < Some(1000), "{negotiated}");
}

#[test]
fn a_plan_and_a_dry_run_change_nothing_and_private_keys_are_not_sent() {
    let Some((sandbox, daemon)) = running() else { return };
    let before = (host_files(&sandbox), sandbox.ids());
    sandbox.draft("compose.yaml", &stack("b"));
    sandbox
        .as_operator("push --all --plan")
        .expect(0)
        .shows(&["planned", "web1: app: recreate web"]);
    sandbox.draft("compose.yaml", &(stack("b") + "    devices: [/dev/no-such-device]\n"));
    sandbox.as_operator("push --all --plan").shows(&["/dev/no-such-device"]);
    assert_eq!((host_files(&sandbox), sandbox.ids()), before);

    drop(daemon);
    sandbox.as_operator("push web1").expect(2).shows(&["unreachable", "push.listen"]);
    sandbox.as_operator("push web1 --dry-run").expect(0).shows(&["README compose.yaml"]);
    shell(&sandbox, "mkdir tls; echo x >tls/Site.KEY; cp ../ann/renew/fleet/ca.key 'my notes'");
    sandbox.as_operator("push web1").fails_with("private keys: my notes, tls/Site.KEY");
    sandbox.draft(".gitignore", "my notes");
    sandbox.draft(".gitattributes", "tls/* renew-push");
    sandbox.as_operator("push web1 --dry-run").expect(0).shows(&["tls/Site.KEY"]);
    for line in ["push", "push web1 --all", "push --all --batch 0", "push web1 --to 1", "fleet"] {
        sandbox.as_operator(line).expect(64);
    }
}

/// Shell functions: `tree MODE NAME ID` makes a tree of one entry, `pack TREE` its commit and pack.
const FORGE: &str = r#"
blob() { git hash-object -w --stdin; }
tree() { { printf '%s %s\0' "$1" "$2"; echo "$3" | tr a-f A-F | basenc -d --base16; } | git hash-object -w -t tree --literally --stdin; }
pack() {
    commit=$(git -c user.name=Eve -c user.email=eve@example.org commit-tree -m Forged "$1")
    echo "$commit" | git pack-objects -q --revs --stdout >../pack
}
small=$(echo new | blob); pack "$(tree 100644 file "$small")"; base=$(git rev-parse HEAD); sum=
"#;

const FORGERIES: &[(&str, &str)] = &[
    ("truncate -s -30 ../pack", "422 bad_pack"),
    ("printf xx | dd of=../pack bs=1 seek=40 conv=notrunc", "422 bad_pack"),
    ("echo $commit | git pack-objects -q --stdout >../pack", "422 bad_pack"),
    ("sum=$(printf %064d 0)", "422 bad_pack"),
    ("commit=$small", "422 bad_pack"),
    ("commit=--all", "400 bad_request"),
    ("base=$commit", "409 need_base"),
    ("pack $(tree 100644 .. $small)", "422 git_tree_malformed"),
    ("pack $(tree 40000 .GIT $(tree 100644 config $small))", "422 git_tree_malformed"),
    ("head -c 1100000 /dev/zero >../pack", "413 push_too_large"),
    ("pack $(tree 100644 zeros $(head -c 5M /dev/zero | blob))", "413 push_too_large"),
    // An object that no tree refers to is unpacked all the same.
    ("head -c 20M /dev/zero | blob | git pack-objects -q --stdout >../pack", "413 push_too_large"),
    (
        "t=$(tree 100644 f $small); for n in $(seq 16); do
         t=$(printf '040000 tree %s\\t%s\\n' $t a $t b | git mktree); done; pack $t",
        "422 git_tree_too_large",
    ),
];

#[test]
fn broken_packs_and_bombs_are_refused_before_any_effect() {
    let Some((sandbox, daemon)) = running() else { return };
    let daemon = restart(&sandbox, daemon, |config| config["push"]["max_bytes"] = json!("1MiB"));
    let before = host_files(&sandbox);
    let headers = "printf 'Renew-Commit: %s\\nRenew-Base: %s\\nContent-SHA256: %s\\n' $commit $base \
                   ${sum:-$(sha256sum <../pack | cut -c-64)} >../headers";
    for (forgery, expected) in FORGERIES {
        shell(&sandbox, &format!("{FORGE}\n{forgery}\n{headers}"));
        let answer = sandbox.curl_as_operator(
            "/v1/push",
            &["-H", "@../../../headers", "--data-binary", "@../../../pack"],
        );
        assert_eq!(refusal(answer.clone()), *expected, "{forgery}: {answer:?}");
        assert_eq!(host_files(&sandbox), before, "{forgery}");
    }
    let _daemon = restart(&sandbox, daemon, |config| config["disk_floor"] = json!("1000TiB"));
    sandbox.as_operator("push web1 --json").hosts_are(&["refused disk_low"]);
}

#[test]
fn a_push_keeps_the_owner_of_the_working_tree() {
    let Some((sandbox, _daemon)) = running() else { return };
    shell(&sandbox, &sandbox.fill("chmod 755 ..; chown -R 65534:65534 ../SANDBOX ../remote.git"));
    sandbox.draft("compose.yaml", &stack("b"));
    sandbox.as_operator("push web1 --json").hosts_are(&["changed"]);
    assert_eq!(shell(&sandbox, &sandbox.fill("find ../SANDBOX ! -uid 65534")), "");
}

#[test]
fn a_private_key_in_an_earlier_commit_is_refused() {
    let Some((sandbox, _daemon)) = running() else { return };
    let before = host_files(&sandbox);
    shell(&sandbox, "cp ../ann/renew/fleet/ca.key notes; echo x >site.p12; git add notes site.p12");
    sandbox.author("commit -m Careless");
    sandbox.author("rm --cached notes site.p12");
    sandbox.draft(".gitignore", "notes\nsite.p12");
    sandbox.as_operator("push web1").expect(3).shows(&["earlier commits", "keys: notes, site.p12"]);
    sandbox.as_operator("push web1 --dry-run").fails_with("keys: notes, site.p12");
    assert_eq!(host_files(&sandbox), before);
    sandbox.author("commit --amend --allow-empty -m Careful");
    sandbox.as_operator("push web1 --json").hosts_are(&["ok"]);
}
