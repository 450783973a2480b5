//! A rollback and healing give back what worked: owners, versions that belong together, and mounts.

use serde_json::json;

use crate::change::asking::{configure, push, running, web};
use crate::fixtures::shell;
use crate::support::{Sandbox, needs};

const LASTING: &str = "    stop_grace_period: 0s\n    healthcheck: {test: [NONE]}\n";

#[test]
fn a_file_keeps_its_owner_and_mode_through_changes_a_kill_and_its_deletion() {
    let Some(sandbox) = running(json!({}), &web("1", "")).filter(|_| needs::root()) else { return };
    let stat = || shell(&sandbox, "stat --printf '%u:%g %a' SANDBOX/conf/app").stdout;
    sandbox.commit(&[("conf/app", "1"), ("conf/other", "")], "Configure");
    sandbox.renew(["sync"]).expect(0);
    shell(&sandbox, "chown -R 1000:1001 SANDBOX/conf; chmod 2640 SANDBOX/conf/app");
    let writer = "    user: '1000'\n    volumes: [./conf:/conf]\n    command: [sh, -c, '[ -w /conf/app ] && sleep 999']\n";
    push(&sandbox, &web("1", &format!("{LASTING}{writer}")));
    sandbox.commit(&[("conf/app", "2")], "Change a line");
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_eq!(stat(), "1000:1001 640");
    sandbox.settled();

    shell(&sandbox, "chmod +x author/conf/app");
    sandbox.commit(&[("conf/app", "3")], "Make it a program");
    let killed = "strace -f -o /dev/null -e trace=fchown -e inject=fchown:signal=KILL \"$@\"; true";
    sandbox.renew_by_shell(killed, ["sync"]);
    assert_eq!(stat(), "0:0 755");
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(stat(), "1000:1001 750");

    sandbox.push_after("rm conf/app");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(stat(), "1000:1001 750");
}

#[test]
fn the_same_step_goes_back_together_but_for_a_client_of_a_database() {
    let Some(sandbox) = Sandbox::open() else { return };
    configure(&sandbox, json!({}));
    sandbox.publish("db:1");
    for (version, other, code) in [("v2.4.0", "7.0", 0), ("v2.5.0", "7.1", 2)] {
        let mut services = json!({ "db": { "image": "IMAGES/db:1", "volumes": ["./db:/data"] } });
        let variant = format!("{version}-cuda");
        for (name, tag) in
            [("server", version), ("models", &variant), ("jobs", version), ("wiki", other)]
        {
            sandbox.publish(&format!("{name}:{tag}"));
            services[name] = json!({ "image": format!("IMAGES/{name}:{tag}"), "volumes": [format!("./{name}:/data")] });
        }
        services["jobs"]["depends_on"] = json!(["db"]);
        if code != 0 {
            services["server"]["command"] = json!(["sh", "-c", "exit 1"]);
        }
        push(&sandbox, &json!({ "services": services }).to_string());
        sandbox.renew(["sync"]).expect(code);
    }
    for image in ["server:v2.4.0", "models:v2.4.0", "jobs:v2.5.0", "wiki:7.1"] {
        let (name, _) = image.split_once(':').expect("a tag");
        assert!(sandbox.version(name).starts_with(image), "{image}");
    }
}

#[test]
fn a_container_that_was_taken_over_is_healed_onto_its_own_data() {
    let Some(sandbox) = Sandbox::open() else { return };
    configure(&sandbox, json!({}));
    sandbox.publish("web:1");
    let stack = |level: &str| {
        let mounts = "    volumes: ['${APPDATA:-./data}/app:/a', '~/app:/b', 'db:/c']\n";
        let volumes = "volumes: {db: {name: 'SANDBOX-${STAGE:-test}'}}\n";
        web("1", &format!("    environment: [LEVEL={level}]\n{mounts}{volumes}"))
    };
    push(&sandbox, &stack("1"));
    sandbox.host_pull();
    let compose = sandbox.real_compose().display();
    shell(
        &sandbox,
        &format!("export APPDATA=$PWD/disk HOME=$PWD/me STAGE=live; cd SANDBOX; {compose} up -d"),
    );
    sandbox.shell_in("web", "for place in a b c; do echo $place >/$place/row; done");
    sandbox.renew(["sync"]).expect(0);
    sandbox.heal_all();
    let is_healed = |result| {
        sandbox.compose(["down"]);
        sandbox.plan_then_sync(0).result("app", result);
        assert_eq!(sandbox.shell_in("web", "echo $LEVEL $(cat /?/row)"), "1 a b c");
    };
    for _ in 0..2 {
        is_healed("changed");
        sandbox.settled();
    }
    push(&sandbox, &stack("2"));
    is_healed("deferred");
    sandbox.renew(["sync"]).expect(3).shows(&["mount_moved"]);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(sandbox.shell_in("web", "echo $LEVEL /?/row"), "2 /?/row");
}

#[test]
fn updates_of_a_side_service_leave_the_previous_version_for_seven_days() {
    let stack = |app: &str, level: u8| {
        web(app, &format!("  side: {{image: 'IMAGES/web:3', environment: [A={level}]}}\n"))
    };
    let Some(sandbox) = running(json!({ "verify": { "probation": "0s" } }), &stack("1", 0)) else {
        return;
    };
    let deploy = |level| {
        push(&sandbox, &stack("2", level));
        sandbox.renew(["sync"]).expect(0);
    };
    (0..4).for_each(deploy);
    sandbox.renew(["rollback", "app", "--to", "2"]).expect(1);
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:1 "));
    sandbox.renew(["follow", "app"]).expect(0);
    deploy(4);
    shell(&sandbox, r#"sed -i 's/"until": "20../"until": "2020/' state/releases/app.json"#);
    deploy(5);
    sandbox.renew(["rollback", "app", "--to", "1"]).expect(1);
}

#[test]
fn a_file_that_the_release_mounts_stays_while_the_way_forward_is_blocked() {
    let mounting = |tag, name| web(tag, &format!("    volumes: ['./{name}:/settings:ro']\n"));
    let Some(sandbox) = running(json!({}), &web("1", "")) else { return };
    sandbox.commit(&[("old.conf", "1"), ("compose.yaml", &mounting("1", "old.conf"))], "Mount it");
    sandbox.renew(["sync"]).expect(0);
    sandbox.author("mv old.conf new.conf");
    push(&sandbox, &mounting("2", "new.conf"));
    sandbox.renew(["sync"]).expect(0);
    sandbox.renew(["rollback", "app"]).expect(0);

    push(&sandbox, &mounting("late", "new.conf"));
    sandbox.renew(["sync"]);
    sandbox.renew(["follow", "app"]).expect(2);
    assert!(sandbox.host.join("old.conf").is_file());
    sandbox.publish("web:late");
    sandbox.renew(["retry", "app"]).expect(0);
    assert_eq!(sandbox.git(&sandbox.host, &["status", "--porcelain"]), "");
}
