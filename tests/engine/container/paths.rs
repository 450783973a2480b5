//! A container that lacks a mount or a namespace, or has a wrong one.

use super::nas::{Nas, quoted};
use crate::support::{Output, needs};

/// Adds the volume that a message names to renew's compose file.
fn follow(nas: &Nas, advice: &Output) {
    nas.edit(&format!(r"/volumes:/a\      {}", quoted(advice, "- /")));
}

#[test]
fn with_another_path_on_the_host_nothing_changes() {
    let Some(nas) = Nas::open() else { return };
    let refusal = nas.init("-v ROOT/renew:/config -w /config", "ROOT/remote.git").expect(1);
    assert_eq!(quoted(&refusal, "-v"), nas.fill("-v ROOT/renew:ROOT/renew"));
    assert_eq!(nas.types("ls -A").stdout, "");
    nas.install();
    nas.edit(r"/volumes:/a\      - ROOT/renew:/config");
    let before = nas.sandbox.ids();

    for (field, wrong, right) in [
        ("/repo/dir", "/config/remote", "ROOT/renew/remote"),
        ("/state_dir", "/config/.renew", "ROOT/renew/.renew"),
    ] {
        nas.types("docker stop $NAME").expect(0);
        nas.push(&format!("for{}", field.replace('/', "-")));
        nas.amend(|config| *config.pointer_mut(field).expect("a field") = wrong.into());
        nas.up();
        for command in ["sync", "plan", "doctor", "compose shop -- up -d"] {
            assert_eq!(
                quoted(&nas.renew(command).expect(1), "- /"),
                nas.fill(&format!("- {right}:{right}"))
            );
        }
        nas.renew("status").shows(&["path_differs"]);
        nas.types("docker stop $NAME").expect(0);
        nas.amend(|config| *config.pointer_mut(field).expect("a field") = nas.fill(right).into());
    }
    assert_eq!((&nas.sandbox.ids()["db"], nas.shop().as_str()), (&before["db"], "1, 1, 1"));
}

#[test]
fn a_remote_folder_out_of_sight_is_not_blamed_on_the_network() {
    let Some(nas) = Nas::open() else { return };
    nas.init("", "file://ROOT/other.git")
        .expect(1)
        .shows(&[&nas.fill("cannot see ROOT/other.git")]);
    nas.install();
    nas.edit("/remote.git/d");
    nas.sync().expect(1).shows(&[&nas.fill("cannot see ROOT/remote.git")]);
}

#[test]
fn data_out_of_sight_is_unknown_and_its_change_waits_for_the_printed_line() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.push("2");
    nas.sync().expect(0);
    nas.edit(r"/tank/d; /\/volumes:/d; /pid: host/d");
    nas.renew("doctor").shows(&[&nas.fill("ROOT/tank/db"), "`pid: host`", "volumes/*/_data"]);
    nas.renew("status").shows(&["1 snapshot ("]);
    nas.renew("rollback shop --with-data").expect(1).shows(&["cannot see"]);

    // Healing needs no sight.
    nas.types("docker rm --force SANDBOX-db-1").expect(0);
    nas.sandbox.comes_up_as("db", "db:2");
    nas.await_idle();

    let started = || nas.sandbox.container("db")["State"]["StartedAt"].clone();
    let before = started();
    nas.push("3");
    nas.sync().shows(&["`pid: host`"]);
    nas.edit(r"/uts:/a\    pid: host");
    for _ in ["the folder", "the volume"] {
        let refusal = nas.sync().expect(2).shows(&["no snapshot is possible"]);
        assert_eq!(started(), before);
        follow(&nas, &refusal);
    }
    nas.sync().expect(0);
    assert_eq!(nas.shop(), "3, 1 2 3, 1 2 3");
    // The daemon beside this container is no writer of the data.
    nas.types("docker compose run --rm renew rollback shop --with-data").expect(0);
    assert_eq!(nas.shop(), "2, 1 2, 1 2");
}

#[test]
fn an_optional_env_file_out_of_sight_is_not_taken_for_missing() {
    let Some(nas) = Nas::open() else { return };
    let stack = |name: &str, required: bool| {
        nas.types(&format!("mkdir -p ROOT/keys/{name} ROOT/media/{name}/films; echo COLOUR=red >ROOT/keys/{name}/env")).expect(0);
        nas.types(&format!("ln -s ROOT/media/{name}/films {name}")).expect(0);
        let text = format!(
            "name: SANDBOX-{name}\nservices:\n  {name}:\n    image: IMAGES/db:1\n    network_mode: none\n    \
             env_file: [{{ path: ROOT/keys/{name}/env, required: {required} }}]\n    devices: [/dev/fuse]\n    \
             volumes: [{{ type: bind, source: ROOT/renew/{name}, target: /films }}]\n"
        );
        nas.sandbox.commit(&[(&format!("stacks/{name}/compose.yaml"), &nas.fill(&text))], name);
    };
    let colour = |name: &str| {
        nas.types(&format!("docker exec SANDBOX-{name}-{name}-1 sh -c 'echo $COLOUR'")).stdout
    };
    stack("first", true);
    nas.install();
    nas.types("cat compose.yaml").shows(&["/keys/first:ro", "/media/first:"]);
    assert_eq!(colour("first"), "red\n");

    stack("later", false);
    let refusal = nas.sync().expect(1);
    assert_eq!(colour("later"), "");
    follow(&nas, &refusal);
    nas.sync().expect(0);
    assert_eq!(colour("later"), "red\n");
}

#[test]
fn init_mounts_no_missing_file_since_docker_would_make_it_a_folder() {
    let Some(nas) = Nas::open() else { return };
    let stack = "name: SANDBOX\nservices:\n  db:\n    image: IMAGES/db:1\n    \
                 env_file: [{ path: /etc/SANDBOX.env, required: false }]\n";
    nas.sandbox.commit(&[("stacks/shop/compose.yaml", stack)], "Read a file of the host");
    nas.init("", "ROOT/remote.git").expect(0);
    let written = nas.types("cat compose.yaml").expect(0);
    assert!(!written.stdout.contains(".env"), "{written}");
    nas.adapt();
    nas.up();
    nas.sync().expect(1).shows(&[&nas.fill("create /etc/SANDBOX.env if the host lacks it")]);
}

#[test]
fn a_disk_that_comes_late_above_a_mount_is_unknown_until_a_restart() {
    let Some(nas) = Nas::open() else { return };
    let stack = "name: SANDBOX\nservices:\n  db:\n    image: IMAGES/db:1\n    \
                 volumes: [ROOT/pool/apps/db:/data]\n";
    nas.sandbox.commit(&[("stacks/shop/compose.yaml", &nas.fill(stack))], "Use the pool");
    nas.install();
    let told = nas.types(
        "mount -t tmpfs none ROOT/pool; trap 'umount -l ROOT/pool' EXIT
         grep -q ROOT/pool /proc/1/mountinfo || exit 77
         docker exec $NAME renew doctor || :
         echo RESTART; docker restart $NAME; docker exec $NAME renew doctor || :",
    );
    if told.code == 77 {
        return needs::left_out("the engine's host does not share the mounts of the tests");
    }
    let (before, after) = told.stdout.split_once("RESTART").unwrap_or_else(|| panic!("{told}"));
    assert!(before.contains(&format!("`docker restart {}`", nas.name)), "{told}");
    assert!(after.contains("shares the host's") && !after.contains("path_unseen"), "{told}");
}

#[test]
fn a_container_of_renews_image_without_the_engine_is_a_writer_like_any_other() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.push("2");
    nas.types(
        "trap 'docker rm --force SANDBOX-job' EXIT
         docker run -d --name SANDBOX-job --network none -v ROOT/tank:/tank --entrypoint sleep $IMAGE 900
         docker exec $NAME renew sync 2>&1",
    )
    .expect(2)
    .shows(&["no snapshot is possible"]);
    assert_eq!(nas.shop(), "1, 1, 1");
}
