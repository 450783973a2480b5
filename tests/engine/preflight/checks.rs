//! Preflight blocks a change that is known to fail. The old container keeps running, its mounts stay, the rest
//! of the stack changes, and the next run makes the change once the obstacle is gone.

use super::obstacle::{obstacle, web_with};
use crate::support::{Form, free_address};
use crate::{THREE, three_running};

#[test]
fn a_port_held_by_another_container_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let port = free_address();
    let name = sandbox.fill("SANDBOX-stranger");
    let (publish, image) = (format!("{port}:80"), sandbox.fill("IMAGES/web:1"));
    let stranger = sandbox.docker(["run", "-d", "--name", &name, "-p", &publish, &image]);
    let stack = web_with(&format!("    ports: ['{port}:80']\n"));
    let number = format!("{}/tcp", port.port());
    obstacle(
        &sandbox,
        &stack,
        ("port_taken", &[&number, &name, &stranger[..12]], "stop the current holder"),
        || drop(sandbox.docker(["rm", "-f", &stranger])),
    );
    // A handover: the port moves to a compose service that is recreated after the one that releases it.
    let moved = THREE
        .replace("db:1\n", &format!("db:1\n    depends_on: [web]\n    ports: ['{port}:80']\n"));
    sandbox.commit(&[("compose.yaml", &moved)], "The port moves to db");
    sandbox.plan_then_sync(0);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.settled();
}

#[test]
fn a_name_held_by_another_container_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let name = sandbox.fill("SANDBOX-fixed");
    let image = sandbox.fill("IMAGES/web:1");
    let stranger = sandbox.docker(["run", "-d", "--name", &name, &image]);
    let stack = web_with("    container_name: SANDBOX-fixed\n");
    let before = sandbox.ids();
    sandbox.commit(&[("compose.yaml", &stack)], "A fixed name");
    let run = sandbox.plan_then_sync(2);
    run.trouble().says("name_taken", &["web", &name, &stranger[..12]], "docker rename");
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.remove_by_force(&stranger);
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
    // A container's own name is no obstacle.
    let stack = web_with("    container_name: SANDBOX-fixed\n    labels: [more]\n");
    sandbox.commit(&[("compose.yaml", &stack)], "A label");
    sandbox.plan_then_sync(0);
    sandbox.settled();
}

#[test]
fn a_missing_external_volume_blocks_the_change() {
    let Some(sandbox) = three_running() else { return };
    let name = sandbox.fill("SANDBOX_shared");
    let stack = format!(
        "{}volumes:\n  data:\n    name: SANDBOX_shared\n    external: true\n",
        web_with("    volumes: ['data:/data']\n")
    );
    let way = format!("docker volume create {name}");
    obstacle(&sandbox, &stack, ("volume_missing", &["web", &name], &way), || {
        sandbox.docker(["volume", "create", &name]);
    });
}

#[test]
fn a_config_that_comes_with_the_commit_is_no_obstacle() {
    let Some(sandbox) = three_running() else { return };
    let stack = format!("{}configs:\n  c:\n    file: ./web.conf\n", web_with("    configs: [c]\n"));
    sandbox.commit(&[("compose.yaml", &stack), ("web.conf", "level = 1\n")], "A config");
    sandbox.plan_then_sync(0).assert_actions(
        "
        cache  none      settled
        db     none      settled
        web    recreate  config
    ",
    );
    sandbox.settled();
}

#[test]
fn an_image_for_another_architecture_is_not_deployed() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.publish_for_other_platform("web:2", Form::Alone);
    sandbox.publish_for_other_platform("web:3", Form::Index);
    for tag in ["2", "3"] {
        let image = sandbox.fill(&format!("IMAGES/web:{tag}"));
        let stack = THREE.replace("web:1", &format!("web:{tag}"));
        sandbox.commit(&[("compose.yaml", &stack)], "Not for this host");
        let told = sandbox.sync_error(2, &[]);
        told.says("image_platform", &[&image, "processor"], "push the image for");
    }
    sandbox.only_changed(&before, &[]);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.commit(&[("compose.yaml", THREE)], "As it was");
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_blocked_new_one_shot_is_not_started_and_its_dependent_keeps_running() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let name = sandbox.fill("SANDBOX_shared");
    let stack = format!(
        "{}  migrate:\n    image: IMAGES/web:1\n    command: ['true']\n    networks: [back]\n\
         networks:\n  back:\n    name: SANDBOX_shared\n    external: true\n",
        web_with(
            "    labels: [changed]\n    depends_on:\n      migrate: {condition: \
             service_completed_successfully}\n"
        )
    );
    sandbox.commit(&[("compose.yaml", &stack)], "A migration");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions(
        "
        cache    none      settled
        db       none      settled
        migrate  none      blocked
        web      none      blocked
    ",
    );
    run.trouble().says("network_missing", &["migrate", &name], "docker network create");
    sandbox.only_changed(&before, &[]);
    sandbox.docker(["network", "create", &name]);
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["migrate", "web"]);
    sandbox.settled();
}
