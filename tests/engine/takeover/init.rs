//! `renew init` on a host whose stacks were started by hand.

use serde_json::{Value, json};

use crate::fixtures::{ONE, one_pulled, shell};
use crate::secrets::sealed::{Tool, without_key};
use crate::support::Sandbox;

/// Replaces renew.json with the one that `init` writes in the working tree, which must validate and plan no
/// action. Returns it, and the output as one line.
#[track_caller]
pub fn init(sandbox: &Sandbox) -> (Value, String) {
    let said = shell(sandbox, "rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json").stdout;
    sandbox.renew(["validate"]).expect(0);
    let plan = sandbox.renew(["plan", "--json"]).expect(0);
    for service in plan.json()["services"].as_array().expect("services") {
        let actions = service["actions"].as_array().expect("actions");
        assert!(actions.iter().all(|action| action["action"] == "none"), "{said}{plan}");
    }
    (shell(sandbox, "cat renew.json").json(), said.split_whitespace().collect::<Vec<_>>().join(" "))
}

const VPN: &str = "\
services:
  vpn: {image: 'IMAGES/web:1', network_mode: none, environment: {KEY: '${KEY}'}}
  client: {image: 'IMAGES/web:1', network_mode: 'service:vpn', profiles: [all, media]}
  debug: {image: 'IMAGES/web:1', profiles: [all]}
";

const BY_HAND: &str = "
mkdir outside; sed s/web:\\ /other:\\ / SANDBOX/compose.yaml >outside/compose.yaml
docker compose -p SANDBOX-outside -f outside/compose.yaml up -d
echo KEY=hunter2x9 >vpn.env
cd SANDBOX
echo 'services: {web: {environment: {HERE: only}}}' >compose.override.yaml
docker compose up -d
docker compose -p SANDBOX-vpn -f vpn/compose.yaml --env-file ../vpn.env --profile media up -d
docker commit SANDBOX-web-1 SANDBOX-made:1
docker tag SANDBOX-made:1 SANDBOX-made:2
docker compose -p SANDBOX-site -f site/compose.yaml up -d
";

#[test]
fn init_describes_a_host_with_many_stacks_and_the_takeover_changes_nothing() {
    let Some(sandbox) = one_pulled() else { return };
    let site = "services:\n  site: {image: 'SANDBOX-made:1', build: ., network_mode: none}\n  \
                loaded: {image: 'SANDBOX-made:2', network_mode: none}\n";
    let sync = "#!/bin/sh\ngit pull && docker compose up -d\n";
    let files = [
        ("vpn/compose.yaml", VPN),
        ("site/compose.yaml", site),
        ("idle/compose.yaml", ONE),
        ("sync.sh", sync),
    ];
    sandbox.commit(&files, "More stacks");
    sandbox.host_pull();
    shell(&sandbox, BY_HAND);
    let before = sandbox.ids();
    let (config, said) = init(&sandbox);
    let [web, site, vpn] = &config["services"].as_array().expect("services")[..] else {
        panic!("{config:#}\n{said}");
    };
    assert_eq!(web["compose_files"], json!(["."]));
    assert_eq!(site["per_service"], json!({ "loaded": { "image_check": "local" } }));
    assert_eq!(config["defaults"], json!(null));
    assert_eq!(vpn["profiles"], json!(["media"]));
    assert_eq!(vpn["env_file"], json!(sandbox.root().join("vpn.env")));
    for note in [
        "outside is not in git",
        "compose.override.yaml is not in git",
        "built or loaded here",
        "left out: idle/compose.yaml",
        "sync.sh deploys too",
    ] {
        assert!(said.contains(note), "no `{note}` in {said}");
    }
    assert!(!said.contains("hunter2x9") && !said.contains("observed"), "{said}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    assert!(sandbox.renew(["init"]).expect(1).stderr.contains("overwritten"));
    assert_eq!(shell(&sandbox, "cat renew.json").json(), config);
}

#[test]
fn init_lets_wait_what_a_first_sync_would_change_and_leaves_out_what_does_not_resolve() {
    let Some(sandbox) = crate::three_pushed() else { return };
    let needy = ONE.replace("web: ", "needy: ").replace("none", "none, user: '${WHO:?}'");
    sandbox.commit(&[("needy/compose.yaml", &needy)], "A variable of the shell");
    sandbox.host_pull();
    shell(&sandbox, "WHO=0 docker compose -p SANDBOX-needy -f SANDBOX/needy/compose.yaml up -d");
    sandbox.compose(["up", "-d"]);

    sandbox.publish("web:1");
    let before = sandbox.ids();
    let (config, said) = init(&sandbox);
    assert_eq!(config["services"][0]["per_service"], json!(null));
    assert!(
        said.contains("a sync would change web") && said.contains("needy is left out"),
        "{said}"
    );
    assert!(said.contains("nothing sets WHO") && !said.contains("fix the compose file"), "{said}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_stack_is_found_after_its_file_was_renamed_and_after_renew_rolled_it_back() {
    let Some(sandbox) = one_pulled() else { return };
    shell(
        &sandbox,
        "cd SANDBOX; cp compose.yaml old.yml; docker compose -f old.yml up -d; rm old.yml",
    );
    let (config, said) = init(&sandbox);
    assert_eq!(config["services"][0]["compose_files"], json!(["."]));
    assert!(said.contains("compose files are a guess"), "{said}");

    let two = format!("{ONE}  side: {{image: 'IMAGES/web:1', network_mode: none}}\n");
    sandbox.commit(&[("compose.yaml", &two)], "A second one");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(
        &[("compose.yaml", &two.replacen("none", "none, command: [sh, -c, exit 3]", 1))],
        "Bad",
    );
    sandbox.renew(["sync"]).expect(2);
    sandbox.renew(["leave"]).expect(0);
    let (again, said) = init(&sandbox);
    assert_eq!(again["services"], config["services"], "{said}");
    assert!(said.contains("a sync would change web"), "git still has the bad version: {said}");
}

#[test]
fn a_stack_in_the_network_of_another_follows_it_in_the_same_sync() {
    let Some(sandbox) = one_pulled() else { return };
    let client = ONE.replace("web: ", "client: ").replace("none", "'container:SANDBOX-z-web-1'");
    sandbox.commit(&[("a/compose.yaml", &client)], "A client");
    sandbox.host_pull();
    shell(
        &sandbox,
        "cd SANDBOX; docker compose -p SANDBOX-z up -d; cd a; docker compose -p SANDBOX-a up -d",
    );
    init(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    sandbox
        .commit(&[("compose.yaml", &ONE.replace("none", "none, environment: [A=1]"))], "A setting");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["client", "web"]);
}

#[test]
fn a_folder_that_was_only_pushed_waits_and_joined_stacks_keep_their_order() {
    let Some(sandbox) = one_pulled() else { return };
    let client = ONE.replace("web: ", "client: ").replace("none", "'container:SANDBOX-z-z-1'");
    let [b, z] = ["b: ", "z: "].map(|name| ONE.replace("web: ", name));
    let [at_a, at_b, at_z, pushed] =
        ["a", "b", "z", "new"].map(|it| sandbox.fill(&format!("apps/SANDBOX-{it}/compose.yaml")));
    sandbox.commit(&[(&at_a, &client), (&at_b, &b), (&at_z, &z)], "Three stacks");
    sandbox.host_pull();
    shell(
        &sandbox,
        "for it in z b a; do (cd SANDBOX/apps/SANDBOX-$it; docker compose up -d); done",
    );
    sandbox.commit(&[(&pushed, ONE)], "A fourth");
    let (config, said) = init(&sandbox);
    let [first, second, pattern] = &config["services"].as_array().expect("services")[..] else {
        panic!("{config:#}\n{said}");
    };
    assert_eq!(
        [&first["compose_files"], &second["compose_files"]],
        [at_z, at_a].map(|file| json!([file.trim_end_matches("/compose.yaml")])).each_ref()
    );
    assert_eq!(*pattern, json!({ "discover": "apps/*" }));
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["approve", &sandbox.fill("SANDBOX-new")]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["b", "client", "web", "z"]);
}

#[test]
fn a_running_stack_with_sops_is_kept_without_the_key_and_adopted_with_it() {
    let Some(sandbox) = one_pulled() else { return };
    let Some(sops) = Tool::Sops.install(&sandbox) else { return };
    let stack = ONE.replace("none", "none, env_file: .env");
    let sealed = sops.seal(&sandbox, "KEY=hunter2x9\n");
    sandbox.commit(&[("compose.yaml", &stack), (".env.sops", &sealed)], "A secret");
    sandbox.host_pull();
    shell(&sandbox, "cd SANDBOX; echo KEY=hunter2x9 >.env; docker compose up -d; rm .env");
    let before = sandbox.ids();
    without_key(&sandbox, || {
        let said = shell(&sandbox, "cd SANDBOX; \"$@\" init -c ../early.json").stdout;
        assert!(said.contains("not compared with git yet"), "{said}");
    });
    let (config, said) = init(&sandbox);
    assert_eq!(shell(&sandbox, "cat early.json").json(), config, "{said}");
    sandbox.plan_then_sync(0).assert_actions("web none adopted");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn a_loaded_image_that_is_never_pulled_needs_no_written_entry() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack =
        "services:\n  web: {image: SANDBOX-loaded, pull_policy: never, network_mode: none}\n";
    sandbox.commit(
        &[("stacks/SANDBOX-a/compose.yaml", stack), ("stacks/SANDBOX-b/compose.yaml", stack)],
        "Two stacks",
    );
    sandbox.host_pull();
    shell(
        &sandbox,
        "docker commit $(docker create IMAGES/web:1) SANDBOX-loaded; \
                     for file in SANDBOX/stacks/*/compose.yaml; do docker compose -f $file up -d; done",
    );
    assert_eq!(init(&sandbox).0["services"], json!([{ "discover": "stacks/*" }]));
}

const FOLDER_A: &str = "apps/SANDBOX-a/compose.yaml";

/// Two folders that were started by hand. The first has `web` and a `second` compose service.
fn two_folders(second: &str) -> Option<Sandbox> {
    let sandbox = one_pulled()?;
    let two = format!("{ONE}  {second}: {{image: 'IMAGES/web:1', network_mode: none}}\n");
    let other = ONE.replace("web: ", "other: ");
    sandbox.commit(&[(FOLDER_A, &two), ("apps/SANDBOX-b/compose.yaml", &other)], "Two stacks");
    sandbox.host_pull();
    shell(
        &sandbox,
        "for file in SANDBOX/apps/*/compose.yaml; do docker compose -f $file up -d; done",
    );
    Some(sandbox)
}

#[test]
fn a_compose_service_that_is_deleted_after_init_goes() {
    let Some(sandbox) = two_folders("worker") else { return };

    init(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[(FOLDER_A, ONE)], "No worker");
    sandbox.plan_then_sync(0);
    assert_eq!(Vec::from_iter(sandbox.ids().into_keys()), ["other", "web"]);
}

#[test]
fn an_orphan_that_is_older_than_init_stays() {
    let Some(sandbox) = two_folders("worker") else { return };
    sandbox.commit(&[(FOLDER_A, ONE)], "No worker");
    // The working tree no longer declares it either, so somebody may have started it on purpose.
    sandbox.host_pull();
    let before = sandbox.ids();
    let (_, said) = init(&sandbox);
    assert!(said.contains("kept, because renew has not deployed it"), "{said}");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
}

#[test]
fn only_leaves_the_updater_in_a_running_stack_observed() {
    let Some(sandbox) = two_folders("watchtower") else { return };
    let script =
        "cd SANDBOX; \"$@\" init -c ../new.json --only apps/SANDBOX-a >&2; cat ../new.json";
    let config = shell(&sandbox, script).json();
    assert_eq!(
        config["services"][0]["per_service"],
        json!({ "watchtower": { "mode": "observe" } })
    );
}
