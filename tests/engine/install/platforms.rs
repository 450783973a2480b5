//! renew on real podman, rootless docker and swarm: each behaves as `renew doctor` reports.

use serde_json::json;

use crate::fixtures::{ONE, one_pulled, shell};
use crate::install::debian_package;
use crate::operator::findings::finds;
use crate::preflight::writers::finds_the_writers_of_a_folder;
use crate::support::{Sandbox, needs, project, wait_for};

const PODMAN: &str = r#"
own=$1
for dir in /run /var/lib /dev/shm /etc/cni; do [ ! -d "$dir" ] || mount -t tmpfs tmpfs "$dir"; done
export CONTAINERS_CONF=$own/containers.conf CONTAINERS_REGISTRIES_CONF=$own/registries.conf
printf '[containers]\ndefault_ulimits=["nofile=1024:1024","nproc=1024:1024"]\n' >"$CONTAINERS_CONF"
printf '[[registry]]\nlocation="ADDRESS"\ninsecure=true\n' >"$CONTAINERS_REGISTRIES_CONF"
podman --root "$own/data" --storage-driver vfs --cgroup-manager cgroupfs --events-backend file \
    system service --time 0 "unix://$own/docker.sock" &
wait
"#;

/// The engine needs a network namespace of its own, so the registry's files are served again there.
const ROOTLESS: &str = r#"
own=$1
echo nobody:200000:65536 >"$own/ids"
for file in /etc/subuid /etc/subgid; do mount --bind "$own/ids" "$file"; done
mount -t tmpfs tmpfs /run
chmod a+x "$own/.."
chown nobody:nogroup "$own" "$own/data"
cd /
inside='ip link set lo up
REGISTRY_HTTP_ADDR=ADDRESS docker-registry serve ~/../registry/config.yml &
until busybox wget -q -O - http://ADDRESS/v2/; do sleep 0.2; done
exec "$@"'
setpriv --reuid nobody --regid nogroup --clear-groups env HOME="$own" XDG_RUNTIME_DIR="$own" \
    rootlesskit --state-dir "$own/kit" --net=host --copy-up=/run --copy-up=/etc \
    unshare --net sh -c "$inside" engine \
    dockerd --rootless --data-root "$own/data" --storage-driver vfs --bridge none \
    --iptables=false --ip-forward=false &
wait
"#;

/// A swarm opens ports and adds bridges, so it gets a network namespace.
const SWARM: &str = r#"
own=$1 id=$2
mount -t tmpfs tmpfs /run
unshare --net sh -c 'ip link set lo up; exec "$@"' engine dockerd --config-file "$own/daemon.json" \
    --host "unix://$own/docker.sock" --storage-driver vfs --data-root "$own/data" --iptables=false \
    --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$id" &
wait
"#;

/// Checks the warning of doctor, then deploys, follows a tag, heals a kill, respects a stop
/// and rolls back.
fn works_on(engine: &str, warning: &str) {
    let Some(mut sandbox) = one_pulled() else { return };
    let engine = engine.replace("ADDRESS", &sandbox.registry_address());
    sandbox.on_an_engine_from(&engine, 2048, &json!({}));
    finds(&sandbox.renew(["doctor", "--json"]), warning);
    sandbox.plan_then_sync(0).assert_actions("web start missing");
    sandbox.settled();
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    sandbox.settled();
    sandbox.compose(["kill"]);
    sandbox.docker(["wait", &sandbox.fill("SANDBOX-web-1")]);
    sandbox.plan_then_sync(0).assert_actions("web start stopped");
    sandbox.compose(["stop", "--timeout=0"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.runs(&[]);
    sandbox.compose(["start"]);
    let image = sandbox.container("web")["Image"].clone();
    assert_rolls_back(&sandbox);
    assert_eq!(sandbox.container("web")["Image"], image);
}

/// Pushes a version of [`ONE`] with a new image that exits at once, and asserts that renew rolls it back.
pub fn assert_rolls_back(sandbox: &Sandbox) {
    sandbox.publish("web:1");
    let bad = ONE.replace("none", "none, command: [/bin/sh, -c, 'exit 3']");
    sandbox.commit(&[("compose.yaml", &bad)], "A bad version");
    let verify = json!({ "soak": "3s" });
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "verify": verify }]));
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    sandbox.runs(&["web"]);
}

#[test]
fn podman_is_detected_and_works() {
    works_on(PODMAN, "ok engine, warn platform engine_podman");
}

/// The script that starts the podman 5 of `scripts/podman`. Its files lie over those of this machine, for it alone.
fn podman_5() -> Option<String> {
    let usr = project().join("target/podman/usr");
    let script = format!(
        "mount -t overlay overlay -o 'lowerdir={}:/usr' /usr\npodman --version | grep 'version 5'{PODMAN}",
        usr.display()
    );
    needs::has("podman 5: make setup", usr.is_dir()).then_some(script)
}

#[test]
fn podman_5_is_detected_and_works() {
    let Some(podman) = podman_5() else { return };
    works_on(&podman, "ok engine, warn platform engine_podman");
}

#[test]
fn podman_5_hides_no_writer_of_a_folder() {
    let (Some(podman), Some(mut sandbox)) = (podman_5(), Sandbox::open()) else { return };
    let podman = podman.replace("ADDRESS", &sandbox.registry_address());
    sandbox.on_an_engine_from(&podman, 2048, &json!({}));
    finds_the_writers_of_a_folder(&sandbox, &sandbox.engine_socket());
}

/// Podman as Debian installs it: systemd holds its socket and runs its health checks.
const PODMAN_SOCKET: &str = r#"
umask 022
mkdir -p /var/lib/containers
mount -t tmpfs tmpfs /var/lib/containers
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
printf '[containers]\ndefault_ulimits=["nofile=1024:1024","nproc=1024:1024"]\npids_limit=0\n' \
    >/etc/containers/containers.conf
systemctl start podman.socket
ln -s podman/podman.sock /run/docker.sock
"#;

#[test]
fn podman_under_systemd_has_networks_ports_health_checks_and_events() {
    let Some(sandbox) = debian_package::sandbox() else { return };
    let machine = debian_package::boot(&sandbox);
    machine.script(PODMAN_SOCKET);
    let stack = "services:\n  web: {image: localhost/box, ports: ['8080:80'], stop_signal: SIGKILL, \
                 command: /busybox httpd -f -h /etc, \
                 healthcheck: {test: [CMD, /busybox, 'true'], interval: 1s, retries: 1}}";
    debian_package::prepare(&sandbox, &machine, stack);
    machine.script("mv /srv/renew.json /etc/renew; renew sync");
    let serves = "busybox wget -Y off -qO- http://127.0.0.1:8080/hosts";
    machine.until(serves);

    // No run is due, so only an event can lead to the repair.
    machine.script("systemctl start renew; renew plan --exit-code");
    for harm in ["kill", "rm --force"] {
        machine.script(&format!("docker {harm} tree-web-1"));
        machine.until(serves);
    }

    machine.script("systemctl stop renew");
    debian_package::commit(&machine, &stack.replace("'true'", "'false'"));
    machine.call(&["renew", "sync", "--json"]).expect(2).shows(&["rolled_back", "unhealthy"]);
    machine.until(serves);
}

#[test]
fn rootless_docker_is_detected_and_works() {
    works_on(ROOTLESS, "ok engine, warn platform engine_rootless");
}

#[test]
fn a_swarm_stack_is_refused_and_not_started_twice() {
    let Some(mut sandbox) = one_pulled() else { return };
    shell(
        &sandbox,
        "docker pull IMAGES/web:1; docker save -o web.tar IMAGES/web:1; docker rmi IMAGES/web:1",
    );
    sandbox.on_an_engine_from(SWARM, 2048, &json!({}));
    let stack = "services:\n  web: {image: 'IMAGES/web:1', networks: [host]}\n\
                 networks: {host: {external: true}}\nversion: '3.8'\n";
    sandbox.write("stack.yaml", &sandbox.fill(stack));
    shell(&sandbox, "docker load -i web.tar; docker swarm init --advertise-addr 127.0.0.1");
    shell(&sandbox, "docker stack deploy --resolve-image never -c stack.yaml SANDBOX");
    let task = wait_for("the task", 300, || {
        Some(sandbox.docker(["ps", "-q"])).filter(|id| !id.is_empty())
    });
    finds(&sandbox.renew(["doctor", "--json"]), "fail stack swarm_stack");
    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "image_check": "local" }]),
    );
    let sync = sandbox.renew(["sync", "--json"]).expect(2).json();
    assert_eq!(sync["services"][0]["error"]["reason"], "swarm_stack");
    assert_eq!(sandbox.docker(["ps", "-q"]), task);
    let init = sandbox.renew(["init", "--config", "new.json"]).expect(1);
    assert!(init.stdout.contains("is a swarm stack"), "{init}");
}
