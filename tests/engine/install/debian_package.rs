//! The Debian package under a real systemd, from a signed apt repository to the purge. The units are
//! unmodified.

use serde_json::json;

use crate::fixtures::shell;
use crate::support::{Machine, Sandbox, project};

/// Healthy once the file `/srv/gate/one` exists.
const STACK: &str = "services:\n  web: {image: localhost/box, command: /busybox sleep 1h, \
    network_mode: none, stop_signal: SIGKILL, volumes: ['/srv/gate:/gate:ro'], \
    healthcheck: {test: [CMD, /busybox, ls, /gate/one], interval: 1s, retries: 999}}";

/// Makes two repositories: `1` has version 1 of the package, `2` has versions 1 and 2.
const REPOSITORIES: &str = r#"
export GNUPGHOME=$PWD/gpg
mkdir -m 700 gpg
trap 'gpgconf --kill all' EXIT
gpg --batch --passphrase '' --quick-generate-key test@example.org ed25519 sign never
dpkg-deb --raw-extract dist/*.deb unpacked
for version in 1 2; do
    sed -i "s/^Version: .*/Version: $version/" unpacked/DEBIAN/control
    dpkg-deb -Znone --build unpacked .
    "PROJECT/packaging/apt-repo" --key test@example.org --dist . --to apt/$version --url http://127.0.0.1
done
"#;

/// Makes the machine a host that has never seen renew.
const PLAIN_HOST: &str = r"
cd /etc/systemd/system
rm -r renew.service* multi-user.target.wants/renew.service /usr/local/bin/renew /etc/renew
rm -f /usr/sbin/policy-rc.d /etc/apt/sources.list /etc/apt/*.d/* /etc/dpkg/dpkg.cfg.d/*
rm -f /var/lib/man-db/auto-update
mkdir -p /srv/gate /srv/apt
touch /srv/gate/one
";

/// Gives docker a socket in the usual place.
pub const USUAL_SOCKET: &str = r"
sed -i 's,--host ,--host unix:///run/docker.sock &,' /etc/systemd/system/docker.service
systemctl daemon-reload
systemctl restart docker
";

const SERVE: &str = "busybox httpd -p 127.0.0.1:80 -h /srv/apt";

/// A sandbox with a stopped engine of its own, which a machine starts when it boots.
pub fn sandbox() -> Option<Sandbox> {
    let mut sandbox = Sandbox::open()?;
    sandbox.on_a_small_engine(64);
    sandbox.kill_engine();
    sandbox.keep_machine_disk();
    Some(sandbox)
}

/// Boots a machine on which renew does not start before there is a working tree.
pub fn boot(sandbox: &Sandbox) -> Machine {
    sandbox.boot("", "[Unit]\nConditionPathExists=/srv/tree\n")
}

/// Puts an image, a remote, its clone and `/srv/renew.json` where the units can see them.
pub fn prepare(sandbox: &Sandbox, machine: &Machine, stack: &str) {
    let config = json!({
        "repo": { "dir": "/srv/tree" }, "state_dir": "/var/lib/renew", "disk_floor": "0",
        "services": [{
            "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 24h",
            "image_check": "local", "verify": { "soak": "0s" },
        }],
    });
    let compose = sandbox.real_compose().display();
    machine.script(&format!(
        "install -D '{compose}' /srv/docker-compose
         mkdir -p /root/.docker/cli-plugins
         mv /srv/docker-compose /root/.docker/cli-plugins
         tar -C /bin -c busybox | docker import - localhost/box:latest
         git init --initial-branch main /srv/remote
         echo '{config}' >/srv/renew.json"
    ));
    commit(machine, stack);
    machine.script("git clone /srv/remote /srv/tree");
}

/// Commits a compose file to the machine's remote.
pub fn commit(machine: &Machine, stack: &str) {
    machine.script(&format!(
        "cd /srv/remote
         echo \"{stack}\" >compose.yaml
         git add .
         git -c user.name=Ada -c user.email=ada@example.org commit -m 'A stack'"
    ));
}

#[test]
fn the_package_installs_upgrades_downgrades_and_purges() {
    let Some(sandbox) = sandbox() else { return };
    crate::install::release::build(project(), &sandbox.root().join("dist"));
    shell(&sandbox, &REPOSITORIES.replace("PROJECT", &project().to_string_lossy()));
    let repositories = sandbox.root().join("apt").display().to_string();
    let machine = boot(&sandbox);
    machine.script(PLAIN_HOST);
    machine.script(USUAL_SOCKET);
    prepare(&sandbox, &machine, STACK);

    machine.script(&format!("cp -r {repositories}/1/. /srv/apt; {SERVE}"));
    installs_and_waits_for_a_configuration(&machine);
    reloads(&machine);
    machine.script(&format!("cp -r {repositories}/2/. /srv/apt; apt-get update"));
    let container = upgrades_in_the_middle_of_a_change(&machine);
    for (signal, restarts) in [("ABRT", 1), ("KILL", 2)] {
        machine.script(&format!("kill -{signal} {}", machine.renew("MainPID")));
        machine.until(&format!(
            "[ $(systemctl show -P NRestarts renew) = {restarts} ]; systemctl is-active renew"
        ));
    }

    machine.shut_down();
    let machine = boot(&sandbox);
    machine.until(&format!("[ \"$(docker ps -q)\" = {container} ]"));
    machine.script(SERVE);
    downgrades_with_an_instance(&machine);
    the_timer_takes_over(&machine);
    is_removed_and_purged(&machine);
    assert_eq!(machine.script("docker ps -q"), container, "no step replaced the container");
}

fn installs_and_waits_for_a_configuration(machine: &Machine) {
    machine.script("curl -fsS http://127.0.0.1/install.sh | sh");
    machine.script("systemd-analyze verify renew.service renew@a.service renew-sync.timer");
    assert_eq!(machine.renew("UnitFileState"), "disabled");
    machine.script("systemctl start renew");
    assert_eq!([machine.renew("ActiveState"), machine.renew("Result")], ["inactive", "success"]);

    machine.script("jq '.run_on_start = true' /srv/renew.json >/etc/renew/renew.json");
    machine.script("systemctl enable --now renew");
    machine.until("renew status --json | jq -e '.services[0].state == \"ok\"'");
    assert_eq!(machine.renew("DropInPaths"), "");
}

fn reloads(machine: &Machine) {
    let pid = machine.renew("MainPID");
    machine.script("sed -i s/schedule/shedule/ /etc/renew/renew.json");
    machine.call(&["systemctl", "reload", "renew"]).expect(1);
    let refused = machine.call(&["renew", "reload"]).expect(1);
    assert!(refused.stderr.contains("shedule"), "{refused}");
    machine.script("sed -i 's/shedule/schedule/; s/24h/2s/' /etc/renew/renew.json");
    machine.script("systemctl reload renew");
    assert_eq!(machine.renew("MainPID"), pid);
}

/// Returns the container that the change made.
fn upgrades_in_the_middle_of_a_change(machine: &Machine) -> String {
    commit(machine, &STACK.replace("gate/one", "gate/two"));
    machine.until("docker inspect $(docker ps -q) | grep gate/two");
    let container = machine.script("docker ps -q");
    std::thread::scope(|scope| {
        scope.spawn(|| machine.script("apt-get -y install renew"));
        machine.until("[ $(systemctl show -P ActiveState renew) = deactivating ]");
        machine.script("touch /srv/gate/two");
    });
    runs_the_installed_binary(machine, "renew", "2");
    let journal = machine.journal("cat");
    assert_eq!(journal.matches("Started renew.service").count(), 2, "one restart: {journal}");
    assert!(!journal.contains("Failed with result"), "{journal}");
    machine.until("renew status --json | jq -e '.services[0].state == \"ok\"'");
    container
}

fn downgrades_with_an_instance(machine: &Machine) {
    machine.script(
        "git clone /srv/remote /srv/other
         sed 's,srv/tree,srv/other,; s,lib/renew,lib/renew-other,' /srv/renew.json |
             jq '.services[0].mode = \"observe\"' >/etc/renew/other.json
         systemctl enable --now renew@other
         systemctl reload renew@other
         apt-get -y --allow-downgrades install renew=1",
    );
    for unit in ["renew", "renew@other"] {
        runs_the_installed_binary(machine, unit, "1");
    }
}

fn the_timer_takes_over(machine: &Machine) {
    machine.script("systemctl stop renew; apt-get -y install renew");
    assert_eq!(machine.renew("ActiveState"), "inactive", "an upgrade starts no stopped daemon");
    let refused = machine.call(&["renew", "reload"]).expect(1);
    assert!(refused.stderr.contains("no daemon can be reached"), "{refused}");
    machine.script(
        "docker kill tree-web-1
         mkdir /run/systemd/system/renew-sync.timer.d
         printf '[Timer]\\nOnActiveSec=1\\nAccuracySec=1\\nRandomizedDelaySec=0' \\
             >/run/systemd/system/renew-sync.timer.d/soon.conf
         systemctl enable --now renew-sync.timer",
    );
    machine.until("journalctl -u renew-sync | grep Finished; docker ps -q | grep .");
}

fn is_removed_and_purged(machine: &Machine) {
    machine.script("systemctl start renew; apt-get -y remove renew");
    machine.call(&["pgrep", "-x", "renew"]).expect(1);
    assert_eq!(machine.script("systemctl list-units --quiet --state=active 'renew*'"), "");
    machine.script("ls /etc/renew/renew.json /var/lib/renew/services/* /var/lib/renew-other");
    machine.script("apt-get -y purge renew; ls /srv/tree/compose.yaml");
    // The states with a hash in their names are those of other tests, seen through the overlay.
    let left = machine.script(
        "find /etc/systemd /lib/systemd /var/lib/systemd -name 'renew*'
         find /etc /var/lib /usr/bin /usr/share/doc -maxdepth 1 -name 'renew*' ! -name 'renew-????????'",
    );
    assert_eq!(left, "");
}

#[track_caller]
fn runs_the_installed_binary(machine: &Machine, unit: &str, version: &str) {
    assert_eq!(machine.script("dpkg-query -Wf '${Version}' renew"), version);
    // The link of a replaced file ends in " (deleted)".
    let link = machine.script(&format!("readlink /proc/$(systemctl show -P MainPID {unit})/exe"));
    assert_eq!(link, "/usr/bin/renew", "{unit}");
}
