//! The features that need the programs of the image.

use super::nas::{Nas, quoted};
use crate::start_first::web;
use crate::support::prerequisites::fetched_sops;
use crate::support::{free_address, label, needs, wait_for};

#[test]
fn stacks_on_an_open_share_are_taken_over_built_and_started_first() {
    let Some(mut nas) = Nas::open() else { return };
    let sandbox = &nas.sandbox;
    let settings = "name: SANDBOX\nx-renew: { update_order: start_first, drain: 0s }\n";
    let site = |page: &str| {
        let stack =
            web::stack("built", &format!("    build: .\n    pull_policy: build\n{settings}"));
        let recipe = "FROM IMAGES/db:1\nCOPY page /page\n";
        sandbox.commit(
            &[
                ("stacks/shop/compose.yaml", &stack),
                ("stacks/shop/Dockerfile", recipe),
                ("stacks/shop/page", page),
            ],
            page,
        );
    };
    site("old");
    nas.types("mkdir -m 777 ROOT/share; cd ROOT/share; git clone ../remote.git tree; cd tree/stacks/shop; docker compose up -d --wait").expect(0);
    let before = web::lives(sandbox);
    nas.init("", "").expect(1).shows(&["cannot see"]);

    nas.folder = sandbox.root().join("share/tree");
    nas.init("-v ROOT/share:ROOT/share", "").expect(0);
    nas.adapt();
    nas.up();
    nas.sync().expect(0);
    assert_eq!(web::lives(sandbox), before);

    site("new");
    assert_eq!(web::starts_and_exits(sandbox, || drop(nas.sync().expect(0))), "start die");
    nas.renew("compose shop -- exec -T web cat /page").expect(0).shows(&["new"]);

    let left = nas.renew("leave shop").expect(0);
    nas.types(&format!("docker stop $NAME; {}", quoted(&left, "leave shop")))
        .expect(0)
        .shows(&["A later sync"]);
}

#[test]
fn a_takeover_mounts_the_data_of_a_users_clone_and_does_not_warn_of_it() {
    let Some(nas) = Nas::open() else { return };
    nas.sandbox.host_pull();
    nas.types("cd ROOT/SANDBOX/stacks/shop; docker compose up -d --wait; chown -R 4321 ROOT/SANDBOX ROOT/remote.git").expect(0);
    let told = nas.init("-v ROOT/SANDBOX:ROOT/SANDBOX", "").expect(0);
    assert!(!told.stdout.contains("snapshot of"), "{told}");
    nas.types("cat compose.yaml").shows(&["/tank:"]);
}

#[test]
fn sops_opens_secrets_that_outlive_renews_container() {
    if fetched_sops().is_none() {
        return needs::left_out("it needs sops, which `make setup` could not fetch");
    }
    let Some(nas) = Nas::open() else { return };
    let seal = "mkdir -p age; age-keygen -o age/keys.txt; export SOPS_AGE_RECIPIENTS=$(age-keygen -y age/keys.txt); \
                cd /shop; echo TOKEN=plum >db.env; echo pear >password; sops -e -i db.env; sops -e -i password";
    nas.types(&format!("docker run --rm --network none -v ROOT/sops:/sops -w /sops -v ROOT/author/stacks/shop:/shop --entrypoint sh $IMAGE -ec '{seal}'")).expect(0);
    let stack = "name: SANDBOX\nservices:\n  db:\n    image: IMAGES/db:1\n    env_file: db.env\n    secrets: [password]\n\
                 secrets:\n  password:\n    file: ./password\n";
    nas.sandbox.commit(&[("stacks/shop/compose.yaml", stack)], "Seal the secrets");
    nas.init("", "ROOT/remote.git").expect(0);
    nas.adapt();
    nas.edit("s|- /root/.config/sops:|- ROOT/sops:|");
    nas.sync().expect(0);
    nas.types("docker compose down; docker restart SANDBOX-db-1").expect(0);
    nas.types("docker exec SANDBOX-db-1 sh -c 'echo $TOKEN $(cat /run/secrets/password)'")
        .shows(&["plum pear"]);
}

#[test]
fn a_workstation_pushes_from_the_image() {
    let Some(nas) = Nas::open() else { return };
    let address = free_address();
    nas.install();
    nas.amend(|config| config["push"]["listen"] = address.to_string().into());
    nas.renew("reload").expect(0);
    let invitation = nas.renew("invite").expect(0).stdout;
    let enrol = invitation.lines().find(|it| it.contains("renew fleet add")).expect("a command");
    let function = r#"renew() { docker run --rm --network host -v ROOT/fleet:/root/.config/renew -v "$PWD:/work" -w /work \
        -e GIT_CONFIG_PARAMETERS="'safe.directory=/work'" $IMAGE "$@"; }"#;
    let edit = "cd ROOT/author; echo pushed >stacks/shop/db.conf; chown -R 501:20 .";
    nas.types(&format!("{function}\n{edit}\nrenew fleet init\n{enrol}\nrenew push --all"))
        .expect(0);
    assert_eq!(nas.shop(), "pushed, 1, 1");
}

#[test]
fn a_moved_tag_waits_through_the_commands_that_renew_prints() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.amend(|config| config["defaults"]["approval"] = "images".into());
    nas.renew("reload").expect(0);
    let old = nas.sandbox.version("db");
    nas.sandbox.publish("db:1");
    nas.types("docker pull IMAGES/db:1").expect(0);
    nas.sync().expect(0);
    let status = nas.renew("status").shows(&["starts_by_hand"]);
    nas.types(super::nas::quoted(&status, "renew compose")).expect(0);
    assert_eq!(nas.sandbox.version("db"), old);
    nas.types(super::nas::quoted(&status, "renew approve")).expect(0);
    nas.sync().expect(0);
    assert_ne!(nas.sandbox.version("db"), old);
}

#[test]
fn the_line_of_a_notice_approves_without_a_command_on_the_host() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let shop = "stacks/shop/compose.yaml";
    let add_setting = |line: &str| {
        let stack = nas.types(&format!("cat ROOT/author/{shop}")).stdout;
        let stack = stack.replace("x-renew:\n", &format!("x-renew:\n  {line}\n"));
        nas.sandbox.commit(&[(shop, &stack)], line);
    };
    nas.push("2");
    add_setting("approval: major");
    nas.types("docker restart $NAME").expect(0);
    let notices = || nas.types("docker logs $NAME 2>&1 | grep 'needs approval' || true");
    let notice = wait_for("a request", 600, || Some(notices()).filter(|it| !it.stdout.is_empty()));
    assert!(notice.stdout.contains(shop) && !notice.stdout.contains("`renew "), "{notice}");
    assert_eq!(nas.shop(), "1, 1, 1");

    add_setting(quoted(&notice, "approved: ["));
    nas.types("docker restart $NAME").expect(0);
    nas.sandbox.comes_up_as("db", "db:2");
    nas.await_idle();
    nas.renew("history shop").shows(&["by commit "]);
}

#[test]
fn a_client_behind_a_vpn_keeps_its_private_file_and_owes_its_port() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    nas.amend(|config| {
        let verify = serde_json::json!({ "ports": true, "timeout": "10s", "soak": "0s" });
        let media = serde_json::json!({ "name": "media", "compose_files": ["media.yaml"], "verify": verify });
        config["services"] = serde_json::json!([media]);
    });
    let stack = "name: SANDBOX-media\nservices:
  vpn: {image: 'IMAGES/db:1', expose: [8080], cap_add: [NET_ADMIN]}
  client:
    image: IMAGES/db:1
    network_mode: service:vpn
    user: '1000'
    stop_grace_period: 0s
    volumes: [./start:/start]
    command: [sh, /start]\n";
    nas.sandbox.commit(&[("media.yaml", stack), ("start", "busybox httpd -f -p 8080")], "Media");
    nas.renew("reload").expect(0);
    nas.sync().expect(0);
    let client = nas.sandbox.fill("SANDBOX-media-client-1");
    let private = "busybox chown 1000 /start; busybox chmod 600 /start";
    nas.sandbox.docker(["exec", "-u0", &client, "sh", "-c", private]);
    nas.sandbox.commit(&[("start", "sleep 999")], "Stop listening");
    nas.sync().expect(2);
    nas.renew("status").shows(&["listen", "8080"]);
    assert_eq!(nas.sandbox.shell_in("client", "busybox stat -c '%u %a' /start"), "1000 600");
}

#[test]
fn all_data_goes_back_beside_a_neighbour_that_is_seen_to_be_silent() {
    let Some(nas) = Nas::open() else { return };
    let push = |tag: &str, script: &str| {
        let stack = format!(
            "name: SANDBOX\nx-renew: {{ snapshot: true }}\nvolumes: {{ rows: }}\nservices:\n  \
             db: {{ image: 'IMAGES/db:1', volumes: ['rows:/data'] }}\n  tunnel: {{ image: 'IMAGES/db:1' }}\n  \
             web: {{ image: 'IMAGES/web:{tag}', depends_on: [db], stop_signal: SIGKILL, command: [sh, -c, '{script}'] }}\n"
        );
        nas.sandbox.publish(&format!("web:{tag}"));
        nas.sandbox.commit(&[("stacks/shop/compose.yaml", &stack)], "A version");
    };
    push("1", "sleep 9999");
    nas.install();
    nas.renew("doctor").shows(&[r#"copies ["rows"]"#]);
    push("2", "exit 1");
    nas.sync().expect(2).shows(&["set aside"]);
}

#[test]
fn what_a_person_has_added_on_the_host_survives_an_update() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let sandbox = &nas.sandbox;
    let vpn = "name: SANDBOX-vpn\nservices: {vpn: {image: 'IMAGES/db:1', env_file: .env}}\n";
    let app = "name: SANDBOX-app\n\
               services: {app: {image: 'IMAGES/db:1', network_mode: 'container:SANDBOX-vpn-vpn-1'}}\n";
    let files = [
        ("stacks/vpn/compose.yaml", vpn),
        ("stacks/vpn/.env", "KEY=1"),
        ("stacks/app/compose.yaml", app),
    ];
    sandbox.commit(&files, "Two more stacks");
    nas.sync().expect(0);
    nas.await_idle();
    nas.types(
        "docker network create SANDBOX-edge; docker network connect SANDBOX-edge SANDBOX-vpn-vpn-1",
    )
    .expect(0);

    let before = sandbox.ids();
    sandbox.git(&sandbox.root().join("author"), &["rm", "stacks/vpn/.env"]);
    let changed = vpn.replace("env_file", "hostname: new, env_file");
    sandbox
        .commit(&[("stacks/vpn/compose.yaml", &changed), (".gitignore", ".env")], "Hide the key");
    nas.sync().expect(0);
    sandbox.only_changed(&before, &["app", "vpn"]);
    assert!(sandbox.has_env("vpn", "KEY=1"));
    nas.types("docker exec SANDBOX-app-app-1 busybox ip link").expect(0).shows(&["eth0", "eth1"]);
}

#[test]
fn compose_files_of_the_host_count_although_renews_container_can_write_them() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let db = nas.sandbox.container("db");
    let folder = label(&db, "com.docker.compose.project.working_dir").expect("a folder");
    for (tag, file, env) in [
        ("2", "compose.override.yaml", ""),
        ("3", "here.yaml", "COMPOSE_FILE=compose.yaml:here.yaml"),
    ] {
        let text = format!("services: {{db: {{environment: [FROM={file}]}}}}");
        nas.types(&format!("cd {folder}; echo '{text}' >{file}; echo {env} >.env")).expect(0);
        nas.sync().expect(0);
        nas.renew("status").shows(&["override_unlisted"]);
        assert!(!nas.sandbox.has_env("db", &format!("FROM={file}")));

        nas.types(&format!("docker stop $NAME; cd {folder}; docker compose up -d --wait"))
            .expect(0);
        nas.up();
        nas.push(tag);
        nas.sync().expect(0);
        nas.sandbox.comes_up_as("db", &format!("db:{tag}"));
        assert!(nas.sandbox.has_env("db", &format!("FROM={file}")));
    }
}
