//! What `init` leaves to a host: nothing unmanaged, no frozen choice of files, and no needless refusal.

use serde_json::json;

use crate::builds::shop;
use crate::fixtures::{THREE, shell, three_pushed, three_running};
use crate::support::Sandbox;

/// Replaces renew.json with the one that `init` writes in the working tree, and returns its words.
fn init(sandbox: &Sandbox) -> String {
    let said = shell(sandbox, "rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json").stdout;
    sandbox.amend_config(|config| config["defaults"]["verify"] = json!({ "soak": "0s" }));
    Vec::from_iter(said.split_whitespace()).join(" ")
}

/// Starts the stack from a clone in `old`, which stays at the present commit.
fn up_in_old_clone(sandbox: &Sandbox, options: &str) {
    shell(sandbox, "mkdir old; git clone -q $(git -C SANDBOX remote get-url origin) old/SANDBOX");
    let up = sandbox.fill(&format!("--project-directory ../old/SANDBOX {options}"));
    sandbox.compose_with_plugins(&up, &[]);
}

/// Replaces renew.json and the working tree with those of `init URL`.
fn init_new_clone(sandbox: &Sandbox) {
    let script = "url=$(git -C SANDBOX remote get-url origin); rm -rf renew.json SANDBOX
        \"$@\" init $url --dir SANDBOX";
    shell(sandbox, script);
    sandbox.amend_config(|config| config["defaults"]["verify"] = json!({ "soak": "0s" }));
}

/// Accepts that a project which was built in another folder moves, and approves what `init` has found.
fn consent(sandbox: &Sandbox) {
    sandbox.renew(["accept", "remote"]).expect(0).shows(&["project_mismatch"]);
    sandbox.renew(["sync"]).expect(0).shows(&["needs_approval"]);
    sandbox.renew(["approve", "remote"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
}

fn names(sandbox: &Sandbox) -> String {
    Vec::from_iter(sandbox.ids().into_keys()).join(" ")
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

#[test]
fn removals_that_are_pushed_before_init_wait_for_one_approval_and_spare_what_was_added_by_hand() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    sandbox.write("debug.yaml", &sandbox.fill("services: {debug: {image: 'IMAGES/web:1'}}"));
    let stack = "services:\n  db: {image: 'IMAGES/db:1', profiles: [off]}\n  web: {image: 'IMAGES/web:1'}\n";
    sandbox.commit(&[("compose.yaml", stack)], "No cache, and db is off");
    let said = init(&sandbox);
    assert!(said.contains(&sandbox.fill("waits for `renew approve SANDBOX")), "{said}");
    shell(&sandbox, "cd SANDBOX; docker compose -f compose.yaml -f ../debug.yaml up -d debug");

    let before = sandbox.ids();
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    assert!(waits(&sandbox));
    sandbox.amend_config(|config| config["defaults"]["heal"] = json!("all"));
    sandbox.docker(["kill", &sandbox.fill("SANDBOX-cache-1")]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&["cache", "db"]);

    sandbox.renew(["approve", &sandbox.id]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["cache", "db"]);
    assert_eq!((names(&sandbox), waits(&sandbox)), ("debug web".to_owned(), false));
}

#[test]
fn a_first_sync_removes_what_the_checked_out_commit_ran_and_nothing_that_is_older() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    let stack = THREE.replace("db:1\n", "db:1\n    profiles: [by-hand]\n");
    sandbox.commit(&[("compose.yaml", &stack)], "db is started by hand");
    sandbox.host_pull();
    let stack = stack.replace("  cache:\n    image: IMAGES/cache:1\n", "");
    sandbox.commit(&[("compose.yaml", &stack)], "No cache");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!((names(&sandbox), waits(&sandbox)), ("db web".to_owned(), false));
}

#[test]
fn a_new_clone_lets_the_stale_build_and_the_removal_of_an_older_folder_wait_for_consent() {
    let Some(sandbox) = shop::pushed(json!({})) else { return };
    up_in_old_clone(&sandbox, "up -d --build");
    let stack = Vec::from_iter(shop::STACK.lines().filter(|it| !it.contains("db:"))).join("\n");
    sandbox.commit(&[("web/version", "2"), ("compose.yaml", &stack)], "New code without db");
    let before = sandbox.ids();
    init_new_clone(&sandbox);
    sandbox.renew(["sync"]).expect(3).shows(&["recreate (build)", "remove (orphan)"]);
    sandbox.only_changed(&before, &[]);
    assert!(waits(&sandbox));

    consent(&sandbox);
    assert_eq!((shop::version(&sandbox), names(&sandbox)), ("2".to_owned(), "web".to_owned()));
    assert!(!waits(&sandbox));
}

#[test]
fn a_removal_waits_although_the_old_folder_is_gone_or_has_a_broken_commit() {
    for old_folder in ["rm -rf old", "git -C old/SANDBOX pull -q"] {
        let Some(sandbox) = three_pushed() else { return };
        up_in_old_clone(&sandbox, "up -d");
        sandbox.write("debug.yaml", &sandbox.fill("services: {debug: {image: 'IMAGES/web:1'}}"));
        // Commits have their time in seconds.
        shell(
            &sandbox,
            "cd old/SANDBOX; docker compose -f compose.yaml -f ../../debug.yaml up -d debug; sleep 1",
        );
        sandbox.commit(&[("compose.yaml", "services: [")], "A typo");
        shell(&sandbox, old_folder);
        let stack = THREE.replace("  cache:\n    image: IMAGES/cache:1\n", "");
        sandbox.commit(&[("compose.yaml", &stack)], "No cache");
        init_new_clone(&sandbox);
        sandbox.renew(["sync"]).expect(0).shows(&["needs_approval"]);
        assert_eq!((names(&sandbox), waits(&sandbox)), ("cache db debug web".to_owned(), true));

        sandbox.renew(["approve", "remote"]).expect(0);
        sandbox.renew(["sync"]).expect(0);
        assert_eq!((names(&sandbox), waits(&sandbox)), ("db debug web".to_owned(), false));
    }
}

#[test]
fn a_new_clone_trusts_a_build_only_if_the_old_folder_shows_the_same_sources() {
    for is_gone in [false, true] {
        let Some(sandbox) = shop::pushed(json!({})) else { return };
        up_in_old_clone(&sandbox, "up -d --build");
        sandbox.commit(&[("README", "A shop.")], "Something else");
        if is_gone {
            shell(&sandbox, "rm -rf old");
        }
        let before = sandbox.ids();
        init_new_clone(&sandbox);
        sandbox.renew(["sync"]).expect(if is_gone { 3 } else { 0 });
        sandbox.only_changed(&before, &[]);
        assert_eq!(waits(&sandbox), is_gone);
        if is_gone {
            consent(&sandbox);
            assert!(!waits(&sandbox));
        } else {
            assert_eq!(shop::n_builds(&sandbox), 0);
        }
    }
}

#[test]
fn a_stale_build_is_found_although_its_compose_file_has_been_renamed_since() {
    let Some(sandbox) = shop::pushed(json!({})) else { return };
    up_in_old_clone(&sandbox, "up -d --build");
    sandbox.commit(&[("web/version", "2")], "New code");
    sandbox.push_after("mv compose.yaml docker-compose.yml");
    init_new_clone(&sandbox);
    sandbox.renew(["sync"]).expect(3).shows(&["recreate (build)"]);
    assert!(waits(&sandbox));
}

#[test]
fn a_second_accept_replaces_what_was_made_otherwise_in_an_adopted_project() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack =
        "services: {web: {image: 'IMAGES/web:1', network_mode: none, environment: [LEVEL=git]}}";
    sandbox.commit(&[("compose.yaml", stack)], "A stack");
    sandbox.write("mine.yaml", "services: {web: {environment: [LEVEL=mine]}}");
    up_in_old_clone(&sandbox, "-f ../old/SANDBOX/compose.yaml -f ../mine.yaml up -d");
    sandbox.renew(["sync"]).expect(0);

    sandbox.renew(["accept", "app"]).expect(0).shows(&["project_mismatch"]);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=mine"));
    sandbox.renew(["accept", "app"]).expect(0).shows(&["made_otherwise"]);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.has_env("web", "LEVEL=git"));
}

#[test]
fn init_says_how_containers_of_compose_1_keep_their_names() {
    let Some(sandbox) = three_pushed() else { return };
    sandbox.host_pull();
    let script = "cd SANDBOX; l='-l com.docker.compose'
        docker run -d --name SANDBOX_web_1 --network none $l.project=SANDBOX $l.service=web \\
          $l.version=1.29.2 $l.oneoff=False $l.container-number=1 $l.config-hash=0 \\
          $l.project.working_dir=$PWD $l.project.config_files=compose.yaml IMAGES/web:1";
    shell(&sandbox, script);
    let advice = "put COMPOSE_COMPATIBILITY=true into its .env";
    let said = init(&sandbox);
    assert!(said.contains(advice) && said.contains(&sandbox.fill("SANDBOX_web_1")), "{said}");

    shell(&sandbox, "echo COMPOSE_COMPATIBILITY=true >SANDBOX/.env");
    let said = init(&sandbox);
    assert!(!said.contains(advice), "advice ends once it is followed: {said}");
}
