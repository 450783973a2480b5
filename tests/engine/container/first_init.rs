//! One `init` is enough on the hosts that people have.

use std::process::Command;

use super::nas::{Nas, quoted};
use crate::support::{Running, certificates, free_address, markdown, needs, wait_for};

/// Starts a server on the host that ends with the test, and waits for its port.
fn serve(nas: &Nas, script: &str, port: u16) -> Running {
    let mut shell = Command::new("sh");
    shell.args(["-ec", &nas.fill(script)]);
    let server = Running::start(shell);
    wait_for("the server", 300, || std::net::TcpStream::connect(("127.0.0.1", port)).ok());
    server
}

/// Starts the daemon, and fails unless it follows a push.
#[track_caller]
fn assert_deploys(nas: &Nas, before_sync: &str) {
    nas.adapt();
    nas.up();
    nas.push("2");
    nas.types(before_sync).expect(0);
    nas.sync().expect(0);
    nas.sandbox.comes_up_as("db", "db:2");
    nas.renew("doctor").expect(0);
}

#[test]
fn a_users_private_clone_is_found_from_its_address_and_taken_over_with_a_key() {
    let Some(nas) = Nas::open().filter(|_| needs::programs(&["sshd"])) else { return };
    let port = free_address().port();
    nas.types("ssh-keygen -qt ed25519 -N '' -f key; ssh-keygen -qt ed25519 -N '' -f ROOT/server; mkdir -p /run/sshd").expect(0);
    let sshd = format!(
        "exec /usr/sbin/sshd -D -e -f /dev/null -h ROOT/server -o ListenAddress=127.0.0.1:{port} -o PidFile=none \
         -o AuthorizedKeysFile=ROOT/renew/key.pub -o StrictModes=no -o UsePAM=no -o PermitRootLogin=yes"
    );
    let _server = serve(&nas, &sshd, port);
    let url = format!("ssh://root@127.0.0.1:{port}ROOT/remote.git");
    nas.sandbox.host_pull();
    nas.types(&format!(
        "cd ROOT/SANDBOX; git remote set-url origin {url}; (cd stacks/shop; docker compose up -d --wait); chown -R 4321 ."
    ))
    .expect(0);
    let before = nas.sandbox.ids();

    let told = nas.init("", &format!("{url} --ssh-key key")).expect(0).shows(&["already run"]);
    nas.types(quoted(&told, "--replace")).expect(0).shows(&["pinned"]);
    nas.adapt();
    nas.up();
    assert_eq!(nas.sandbox.ids()["db"], before["db"]);
    assert_deploys(&nas, "true");
}

#[test]
fn a_private_authority_and_the_zone_reach_the_daemon() {
    let Some(nas) = Nas::open().filter(|_| needs::programs(&["nginx", "openssl"])) else { return };
    let port = free_address().port();
    certificates(nas.sandbox.root(), "127.0.0.1");
    let site = format!(
        "daemon off; master_process off; pid ROOT/nginx.pid; events {{}} http {{ access_log off; server {{ root ROOT; \
         listen 127.0.0.1:{port} ssl; ssl_certificate ROOT/cert.pem; ssl_certificate_key ROOT/key.pem; }} }}"
    );
    nas.sandbox.write("nginx.conf", &nas.fill(&site));
    let _server = serve(&nas, "exec /usr/sbin/nginx -e stderr -c ROOT/nginx.conf", port);
    let (url, publish) = (
        format!("https://127.0.0.1:{port}/remote.git"),
        "git -C ROOT/remote.git update-server-info",
    );
    nas.types(&format!("{publish}; cp ROOT/ca.crt .")).expect(0);

    let refusal = nas.init("", &url).expect(1);
    nas.init(&format!("{} -e TZ=Asia/Tokyo", quoted(&refusal, "-e ")), &url).expect(0);
    assert_deploys(&nas, publish);
    nas.types("docker exec $NAME date +%Z").shows(&["JST"]);
}

#[test]
fn a_share_that_is_a_link_below_a_folder_of_nobody_works() {
    let Some(mut nas) = Nas::open() else { return };
    nas.types("cd ROOT; mkdir -p cache/appdata/renew user/media; ln -s ../cache/appdata user/appdata; chown nobody user")
        .expect(0);
    nas.folder = nas.sandbox.root().join("user/appdata/renew");
    let media = "name: SANDBOX-media\nservices: {films: {image: 'IMAGES/db:1', volumes: ['ROOT/user/media:/media']}}";
    nas.sandbox.commit(&[("stacks/media/compose.yaml", &nas.fill(media))], "Media");
    nas.init("", "ROOT/remote.git").expect(0);
    nas.types("cat compose.yaml")
        .shows(&[&nas.fill("- ROOT/user:ROOT/user"), &nas.fill("- ROOT/user/appdata/renew:")]);
    assert_deploys(&nas, "true");
    nas.renew("health").expect(0);
}

#[test]
fn a_share_with_an_inherited_acl_works() {
    let Some(mut nas) = Nas::open().filter(|_| needs::programs(&["setfacl"])) else { return };
    if nas.types("mkdir ROOT/share; setfacl -d -m g::rwx,u:4321:rwx ROOT/share").code != 0 {
        return needs::left_out("it needs a file system with ACLs");
    }
    nas.types("mkdir -m 755 ROOT/share/renew").expect(0);
    nas.folder = nas.sandbox.root().join("share/renew");
    nas.init("", "ROOT/remote.git").expect(0);
    assert_deploys(&nas, "true");
}

#[test]
fn an_offer_works_as_printed_and_the_page_removes_renew() {
    let Some(nas) = Nas::open() else { return };
    let extra = "name: SANDBOX-extra\nservices: {extra: {image: 'IMAGES/db:1', profiles: [extra]}}";
    nas.sandbox.commit(&[("stacks/extra/compose.yaml", extra)], "A profile");
    let told = nas.init("", "ROOT/remote.git").expect(0);
    nas.types(quoted(&told, "--profile extra")).expect(0);
    nas.types("ls").shows(&["renew.json.old"]);
    nas.adapt();
    nas.up();
    nas.link_command();
    nas.sandbox.come_up(&["db", "extra"]);
    let before = nas.sandbox.ids();

    let page = markdown::blocks(include_str!("../../../docs/container.md"));
    let blocks = page.iter().filter(|it| it.name.starts_with("remove-renew."));
    let removal = String::from_iter(blocks.map(|it| it.code.as_str()));
    let removal = removal.replace("/usr/local/bin", "ROOT/linked").replace("sudo ", "");
    nas.types(&removal.replace("rmi renew", "image inspect $IMAGE")).expect(0);
    assert_eq!(nas.types("docker ps -aq --filter name=$NAME; ls -d .renew").stdout, "");
    assert_eq!(nas.sandbox.ids(), before);
}

#[test]
fn the_update_of_its_own_stack_is_printed_whole_and_holds_under_the_hosts_compose() {
    let Some(mut nas) = Nas::open() else { return };
    nas.folder = nas.sandbox.root().join("dev-disk-by-uuid-3f2a91c0-77ab/renew");
    std::fs::create_dir_all(&nas.folder).expect("a folder");
    nas.install();
    let own = nas.types("cat compose.yaml").stdout + "    labels: { in: git }\n";
    nas.sandbox.commit(&[("stacks/renew/compose.yaml", &own)], "renew's own stack");
    nas.sync().expect(0);
    let status = nas.renew("status");
    assert!(!status.stdout.contains("***") && !status.stdout.contains("accept"), "{status}");
    nas.types(&format!("{}; rm compose.yaml", quoted(&status, " up -d"))).expect(0);
    nas.sync().expect(0);
    let status = nas.renew("status --json").json();
    let services = status["services"].as_array().expect("services");
    assert!(services.iter().all(|it| it["state"] == "ok"), "{status}");
    nas.types("docker stop $NAME; ./renew status").expect(0);
}
