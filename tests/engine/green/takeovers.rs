//! What `init` leaves to a host: nothing unmanaged, no frozen choice of files, and no needless refusal.

use serde_json::json;

use crate::fixtures::{THREE, shell, three_pushed, three_running};
use crate::support::Sandbox;

/// Replaces renew.json with the one that `init` writes in the working tree, and returns its words.
fn init(sandbox: &Sandbox) -> String {
    let said = shell(sandbox, "rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json").stdout;
    sandbox.amend_config(|config| config["defaults"]["verify"] = json!({ "soak": "0s" }));
    Vec::from_iter(said.split_whitespace()).join(" ")
}

fn waits(sandbox: &Sandbox) -> bool {
    sandbox.renew(["wait", "--timeout", "1s"]).code != 0
}

#[test]
fn a_tag_that_has_moved_before_init_waits_for_one_approval_and_is_healed_meanwhile() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    let old = sandbox.version("web");
    sandbox.publish("web:1");
    let said = init(&sandbox);
    assert!(said.contains(&sandbox.fill("waits for `renew approve SANDBOX")), "{said}");
    assert!(!shell(&sandbox, "cat renew.json").stdout.contains("observe"));

    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.commit(
        &[("compose.yaml", &THREE.replace(":1\n", ":1\n    environment: [FIX=1]\n"))],
        "A fix",
    );
    sandbox.kill_before_up(["sync"]);
    sandbox.docker(["rm", "-f", &sandbox.fill("SANDBOX-web-1")]);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "FIX=1") && sandbox.version("web") == old);
    sandbox.renew(["plan"]).shows(&["needs_approval"]);

    sandbox.renew(["approve", &sandbox.id]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "FIX=1") && sandbox.version("web") != old && !waits(&sandbox));
    let approved = sandbox.version("web");
    sandbox.publish("web:1");
    sandbox.renew(["sync"]).expect(0);
    assert_ne!(sandbox.version("web"), approved, "later updates ask nothing");
}

#[test]
fn an_override_that_is_pushed_before_init_waits_for_one_approval() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    let level = "services: {web: {environment: [LEVEL=1]}}\n";
    sandbox.commit(&[("compose.override.yaml", level)], "An override");
    let before = sandbox.ids();
    init(&sandbox);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.docker(["rm", "-f", &sandbox.fill("SANDBOX-web-1")]);
    sandbox.renew(["sync"]).expect(0);
    assert!(!sandbox.has_env("web", "LEVEL=1") && waits(&sandbox));
    sandbox.renew(["approve", &sandbox.id]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=1") && !waits(&sandbox));
}

#[test]
fn a_commit_that_changes_an_observed_compose_service_is_not_deployed() {
    for settings in
        [json!({ "per_service": { "web": { "mode": "observe" } } }), json!({ "mode": "observe" })]
    {
        let Some(sandbox) = three_running() else { return };
        sandbox.amend_config(|config| config["defaults"] = settings.clone());
        for level in ["1", "2"] {
            let stack =
                THREE.replace("web:1\n", &format!("web:1\n    environment: [LEVEL={level}]\n"));
            sandbox.commit(&[("compose.yaml", &stack)], "A level");
            sandbox.renew(["sync"]).expect(0);
            assert!(waits(&sandbox), "{settings}, level {level}");
            sandbox.commit(&[("README", level)], "Something else");
            sandbox.renew(["sync"]).expect(0);
            assert!(!waits(&sandbox), "{settings}, after level {level}");
        }
    }
}

/// A stack at the top, whose `.env` chooses one of two further files.
fn choosing(env_in_git: bool) -> Option<Sandbox> {
    let sandbox = three_pushed()?;
    let level = |it| format!("services: {{web: {{environment: [LEVEL={it}]}}}}\n");
    let mut files = vec![("proxy/open.yaml", level("open")), ("proxy/local.yaml", level("local"))];
    let env = "COMPOSE_FILE=compose.yaml:proxy/open.yaml\n".to_owned();
    files.extend(env_in_git.then(|| (".env", env.clone())));
    sandbox.commit(&Vec::from_iter(files.iter().map(|(path, it)| (*path, it.as_str()))), "Choices");
    sandbox.host_pull();
    std::fs::write(sandbox.host.join(".env"), env).expect("a file");
    shell(&sandbox, "cd SANDBOX; docker compose up -d");
    let before = sandbox.ids();
    init(&sandbox);
    assert_eq!(
        shell(&sandbox, "cat renew.json").json()["services"][0]["compose_files"],
        json!(["."])
    );
    sandbox.renew(["validate"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    Some(sandbox)
}

#[test]
fn a_folder_follows_the_compose_file_variable_in_git() {
    let Some(sandbox) = choosing(true) else { return };
    sandbox.commit(&[(".env", "COMPOSE_FILE=compose.yaml:proxy/local.yaml\n")], "Close it");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("web", "LEVEL=local"));
    sandbox.settled();
    sandbox.renew(["compose", &sandbox.id, "--", "config"]).expect(0).shows(&["LEVEL: local"]);

    sandbox.commit(&[(".env", "COMPOSE_FILE=compose.yaml:proxy/typo.yaml\n")], "A typo");
    sandbox.renew(["sync"]).expect(1).logs(&["proxy/typo.yaml"]);
    assert!(sandbox.has_env("web", "LEVEL=local") && waits(&sandbox));
}

#[test]
fn a_folder_follows_the_compose_file_variable_of_the_host_once_compose_has_used_it() {
    let Some(sandbox) = choosing(false) else { return };
    shell(&sandbox, "cd SANDBOX; sed -i s/open/local/ .env; sleep 1; docker compose up -d");
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=local"));
}

#[test]
fn only_a_stack_with_a_file_of_its_old_folder_is_refused_and_init_says_so() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let push = |level: u8| {
        let stack = |name, mount| {
            format!(
                "services: {{{name}: {{image: 'IMAGES/web:1', network_mode: none, environment: [LEVEL={level}], \
                 volumes: ['{mount}']}}}}\nvolumes: {{data: {{}}}}\n"
            )
        };
        let (blog, shop) = (stack("blog", "data:/data"), stack("shop", "./data:/data"));
        sandbox.commit(
            &[("apps/SANDBOX-blog/compose.yaml", &blog), ("apps/SANDBOX-shop/compose.yaml", &shop)],
            "A level",
        );
    };
    push(1);
    let script = "url=$(git -C SANDBOX remote get-url origin); git clone -q $url old
        for file in old/apps/*/compose.yaml; do docker compose -f $file up -d; done
        rm renew.json; \"$@\" init $url --dir new";
    let said = Vec::from_iter(shell(&sandbox, script).stdout.split_whitespace()).join(" ");
    let refusal = |name| sandbox.fill(&format!("SANDBOX-{name}: its next change will be refused"));
    assert!(said.contains(&refusal("shop")) && !said.contains(&refusal("blog")), "{said}");
    sandbox.amend_config(|config| config["defaults"]["verify"] = json!({ "soak": "0s" }));
    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["plan"]).shows(&["its next change will be refused"]);

    push(2);
    sandbox.renew(["sync"]);
    sandbox.only_changed(&before, &["blog"]);
    assert!(sandbox.has_env("blog", "LEVEL=2") && waits(&sandbox));
}
