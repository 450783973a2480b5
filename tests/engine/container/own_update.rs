//! Updates of renew's own container that fail, are refused, or meet a person.

use serde_json::json;

use super::nas::quoted;
use super::own_stack::OwnStack;
use crate::support::wait_for;

/// Sets `verify.timeout`, after which a version that stays up fails.
fn be_impatient(own: &OwnStack) {
    own.amend(|config| config["defaults"]["verify"]["timeout"] = "45s".into());
    own.renew("reload").expect(0);
}

/// Deploys a good version, and returns once it is on probation.
fn begin_probation(own: &OwnStack, version: &str) {
    own.commit(version, "");
    own.hand_over();
    own.renew("wait").expect(0);
    own.await_idle();
    assert!(own.has_helper() && own.version() == version);
}

/// The compose file of a version that stays up without a daemon.
fn hanging(own: &OwnStack) -> String {
    own.file
        .replace("healthcheck: {", "entrypoint: [sleep, 1d]\n    healthcheck: { disable: true } #")
}

#[test]
fn a_version_that_stays_up_but_could_not_deploy_is_undone() {
    let Some(own) = OwnStack::open("0s") else { return };
    be_impatient(&own);
    let shop = own.shop_life();
    let without = |words: &[&str]| {
        let lines = own.file.split_inclusive('\n');
        String::from_iter(lines.filter(|line| !words.iter().any(|word| line.contains(word))))
    };
    let state = own.fill("    volumes:\n      - ROOT/renew/empty:ROOT/renew/.renew\n");
    for (version, file, words) in [
        // With the engine's volumes and no socket, it would be a writer of the data of other tests.
        ("no engine", without(&["docker.sock", "/volumes:"]), "could not deploy"),
        ("no remote", without(&["remote.git"]), "could not deploy"),
        ("no state", own.file.replace("    volumes:\n", &state), "could not deploy"),
        ("hangs", hanging(&own), "health` fails"),
    ] {
        own.commit_as(version, &file);
        own.hand_over();
        own.await_rest();
        // A daemon without the state cannot know of the helper, and reports its own failure too.
        own.types("sed -i '/renew failed: nothing is changed/d' notices");
        let notice = own.is_undone_to("1");
        assert!(!notice.contains("waits too"), "{notice}");
        assert!(notice.contains(words), "{version}: {notice}");
        assert_eq!(own.shop_life(), shop, "{version}");
    }
}

#[test]
fn a_moved_tag_is_deployed_while_the_remote_is_down_for_everybody() {
    let Some(own) = OwnStack::open("0s") else { return };
    be_impatient(&own);
    let build =
        "printf 'FROM %s\\nLABEL moved=yes\\n' $IMAGE | docker build --quiet --tag $IMAGE -";
    own.types(&format!(
        "docker tag $IMAGE $NAME:before; {build}; mv ROOT/remote.git/HEAD ROOT/away"
    ))
    .expect(0);
    own.renew("sync renew").shows(&["-helper works on it"]);
    own.await_rest();
    let moved = own.own("{{.Config.Labels.moved}}");
    own.types("docker tag $IMAGE $NAME:moved; docker tag $NAME:before $IMAGE").expect(0);
    assert_eq!(moved, "yes");
}

#[test]
fn the_helper_stays_for_the_probation_and_holds_up_no_other_stack() {
    let Some(own) = OwnStack::open("30m") else { return };
    let rights = "{{.HostConfig.Binds}} {{.HostConfig.CapAdd}} {{.HostConfig.Privileged}}";
    let of_daemon = own.own(rights);
    own.commit("2", "entrypoint: [sh, -c, '[ ! -e /broken ] && exec renew run']");
    own.hand_over();
    own.renew("wait").expect(0);
    let of_helper = own.types(&format!("docker inspect --format '{rights}' $NAME-helper")).stdout;
    assert_eq!(of_helper.trim(), of_daemon);
    // Neither container keeps a snapshot from being taken or restored.
    own.push("bad");
    own.sync().expect(2);
    assert_eq!(own.shop(), "1, 1, 1");
    assert!(!own.renew("doctor").stdout.contains("-helper"));
    own.renew("pause renew").expect(0);
    own.notices();
    let shop = own.shop_life();

    own.types("docker exec $NAME touch /broken; kill -KILL $(docker inspect --format '{{.State.Pid}}' $NAME)");
    own.await_rest();
    own.renew("resume renew");
    own.is_undone_to("1");
    assert_eq!(own.shop_life(), shop);
}

#[test]
fn a_version_that_rejects_the_configuration_is_undone_even_after_a_job() {
    let Some(own) = OwnStack::open("0s") else { return };
    let job = "  job: { image: 'IMAGES/db:1', network_mode: none, command: [sh, -c, ':'] }";
    let file = own.fill(&own.file.replace("services:", &format!("services:\n{job}")));
    let lines = [
        "depends_on: { job: { condition: service_completed_successfully } }",
        "command: [--config, /etc/hostname, run]",
    ];
    own.commit_as("2", &format!("{file}    {}\n", lines.join("\n    ")));
    own.hand_over();
    own.is_undone_to("1");
}

#[test]
fn a_rollback_by_hand_goes_through_the_helper() {
    let Some(own) = OwnStack::open("30m") else { return };
    begin_probation(&own, "2");
    own.renew("rollback renew").shows(&["-helper works on it"]);
    wait_for("the old version", 600, || (own.version() == "1").then_some(()));
    own.renew("wait renew").expect(3).shows(&["follow"]);
}

#[test]
fn a_version_that_raises_the_format_of_the_state_is_undone() {
    let Some(own) = OwnStack::open("30m") else { return };
    let raise = r#"echo '{"format": 2}' >.renew/services/shop.json"#;
    own.sandbox.write("renew/raise", &format!("{raise}; exec renew run"));
    let shop = own.shop_life();
    own.commit("at once", "entrypoint: [sh, raise]");
    own.hand_over();
    assert!(own.is_undone_to("1").contains("services/shop.json"));
    assert_eq!(own.shop_life(), shop);

    begin_probation(&own, "later");
    own.types(raise).expect(0);
    assert!(own.is_undone_to("1").contains("services/shop.json"));
    assert_eq!(own.shop_life(), shop);
}

#[test]
fn a_commit_that_would_leave_the_host_without_renew_is_refused() {
    let Some(own) = OwnStack::open("0s") else { return };
    let life = || own.own("{{.Id}} {{.State.StartedAt}}");
    let before = life();
    for (file, words) in [
        (own.file.replace("  renew:\n", "  other:\n"), "removes or renames renew"),
        (format!("{}    scale: 0\n", own.file), "scales renew to 0"),
        (format!("{}    profiles: [off]\n", own.file), ""),
        (own.file.replace("container_name: ", "container_name: new-"), "renames the container"),
        (own.file.replace("unless-stopped", "\"no\""), "takes `restart"),
        (own.file.replace("    pid: host\n", ""), "takes `pid: host`"),
        (own.file.replace("network_mode: host", "network_mode: bridge"), "takes `network_mode"),
        (own.file.replace("\nname: ", "\nname: new-"), ""),
    ] {
        own.commit_as("2", &file);
        let told = own.sync().shows(&[words]);
        assert!(!own.has_helper() && life() == before, "{told}");
    }
    own.commit("1", "");
    own.sync().expect(0);
    own.types("rm -r ROOT/author/stacks/renew").expect(0);
    own.push("2");
    own.sync().expect(3).shows(&["removes or renames renew"]);
    assert_eq!((own.has_helper(), life(), own.shop().as_str()), (false, before, "2, 1 2, 1 2"));
}

#[test]
fn advice_for_a_container_that_the_helper_has_made_leads_to_git() {
    let Some(own) = OwnStack::open("30s") else { return };
    own.commit_as("2", &own.file.replace("    cap_add: [SYS_PTRACE]\n", ""));
    own.hand_over();
    own.await_rest();
    own.renew("doctor").shows(&["`cap_add: [SYS_PTRACE]` to renew's compose file in git"]);

    // The script that `init` wrote knows only the compose file that has since moved into git.
    own.types("docker rm --force $NAME").expect(0);
    own.types("./renew status 2>&1").expect(1).shows(&["beside renew's compose file"]);
    own.types("docker compose -f remote/stacks/renew/compose.yaml up -d").expect(0);
    own.commit("3", "");
    own.sync();
    own.renew("wait").expect(0);
    own.await_rest();
    assert_eq!(own.version(), "3");
    assert!(!own.renew("doctor").stdout.contains("SYS_PTRACE"));
}

#[test]
fn only_renews_compose_service_may_mount_the_repository_and_none_gets_a_snapshot() {
    let Some(own) = OwnStack::open("0s") else { return };
    let other =
        "  other: { image: 'IMAGES/db:1', network_mode: none, volumes: ['ROOT/renew:/all'] }";
    own.commit_as("1", &own.fill(&own.file.replace("services:", &format!("services:\n{other}"))));
    own.sync().expect(3).shows(&["other is refused"]);

    own.types("docker tag $IMAGE $NAME:2").expect(0);
    let file = format!("x-renew: {{ snapshot: true }}\n{}", own.file.replace("renew:1", "renew:2"));
    own.commit_as("2", &file);
    own.hand_over();
    own.await_rest();
    assert_eq!(own.version(), "2");
    assert_eq!(own.types("find ROOT/ -name .renew-data").stdout, "");

    own.amend(|config| config["services"][0]["contained"] = json!({}));
    own.renew("reload").expect(0);
    own.commit("3", "");
    own.sync();
    own.renew("doctor").shows(&["renew is `contained`"]);
    assert!(!own.has_helper() && own.version() == "2");
}

#[test]
fn a_change_that_is_under_way_ends_first_and_a_stop_by_a_person_is_respected() {
    let Some(own) = OwnStack::open("30m") else { return };
    own.push("slow");
    own.types("docker restart $NAME").expect(0);
    wait_for("the new shop", 600, || {
        own.sandbox.root().join("tank/db/slow").exists().then_some(())
    });
    own.commit("2", "");
    own.renew("sync renew").shows(&["-helper works on it"]);
    wait_for("the wait of the helper", 600, || {
        own.types("cat .renew/running/change@renew").stdout.contains("checking").then_some(())
    });
    own.types("sleep 10");
    assert_eq!(own.types("docker ps -aq --filter name=$NAME --filter label=version=2").stdout, "");
    own.types("docker exec SANDBOX-db-1 sh -c ': >/go'").expect(0);
    own.renew("wait").expect(0);
    assert_eq!(own.version(), "2");

    own.types("docker stop $NAME").expect(0);
    wait_for("the end of the helper", 600, || (!own.has_helper()).then_some(()));
    own.renew("sync renew").expect(0);
    own.amend(|config| config["defaults"]["heal"] = json!("all"));
    own.renew("sync renew").expect(0).shows(&["daemon is stopped"]);
    assert_eq!(own.own("{{.State.Status}} {{.Config.Labels.version}}"), "exited 2");
    let status = own.renew("status");
    let start = quoted(&status, "docker compose");
    assert!(!start.contains("models"), "{start}");
    own.types(start).expect(0);
    assert_eq!(own.version(), "2");
}

#[test]
fn status_names_the_helper_while_that_verifies_a_daemon_which_hangs() {
    let Some(own) = OwnStack::open("0s") else { return };
    be_impatient(&own);
    own.commit_as("hangs", &hanging(&own));
    own.hand_over();
    wait_for("the new container", 600, || (own.version() == "hangs").then_some(()));
    let status = own.renew("status").shows(&["helper is verifying the new daemon"]);
    assert!(!status.stdout.contains("starts the daemon"), "{}", status.stdout);
    own.is_undone_to("1");
}

#[test]
fn a_helper_that_fails_is_removed_with_its_output_and_not_started_in_a_loop() {
    let Some(own) = OwnStack::open("0s") else { return };
    // The daemon has read its file, and each helper finds an empty one.
    let broken = "mv renew.json good.json; : >renew.json; rm .renew/last-good-config.json";
    own.commit("2", "");
    own.amend(|config| config["defaults"]["schedule"] = "@every 3s".into());
    own.types(&format!("./renew pause renew; ./renew reload; {broken}")).expect(0);
    own.types("rm .renew/paused/renew.json").expect(0);
    wait_for("the failure", 600, || {
        own.types("cat notices").stdout.contains("has not finished its work").then_some(())
    });
    own.types("cat .renew/helper.log").shows(&["renew.json"]);
    assert!(!own.has_helper() && own.version() == "1");
    own.types("cat .renew/helper.json").shows(&[r#""tries": 2"#]);

    own.types("mv good.json renew.json; ./renew sync renew");
    wait_for("the update", 600, || (own.version() == "2").then_some(()));
    own.await_rest();
}

#[test]
fn a_repair_by_hand_stays_until_git_brings_another_version() {
    let Some(own) = OwnStack::open("0s") else { return };
    own.types(
        "echo 'services: {renew: {labels: {version: repaired}}}' >repair.yaml
         docker compose -f remote/stacks/renew/compose.yaml -f repair.yaml up -d",
    )
    .expect(0);
    own.await_idle();
    own.renew("sync renew").expect(0);
    own.await_rest();
    assert_eq!(own.version(), "repaired");
    own.renew("status").shows(&["replaced its container by hand"]);

    own.commit("2", "");
    own.hand_over();
    own.await_rest();
    assert_eq!(own.version(), "2");
}
