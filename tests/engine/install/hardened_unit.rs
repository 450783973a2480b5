//! The unmodified packaged unit under a real systemd. A whole change works under its hardening, from a fetch
//! over ssh as the owner of the tree to `clean_script`, and so do a snapshot and its restore.

use serde_json::json;

use crate::support::{Machine, Sandbox, needs, text, wait_for};

const STACK: &str = "\
name: SANDBOX
services:
  web: {image: 'IMAGES/web:1', network_mode: none, volumes: ['./site:/site:ro']}
";

/// Calls the engine, and records which restrictions apply. `/tmp/outside` is in the machine's own `/tmp`.
const SCRIPT: &str = r#"#!/bin/sh
said="$RENEW_SCRIPT $(docker exec SANDBOX-web-1 cat /site/page)"
touch /usr/written || said="$said read-only"
[ -e /tmp/outside ] || said="$said private"
grep -q '^NoNewPrivs:.1' /proc/self/status && ! unshare --mount true && said="$said confined"
echo "$said" >>"/srv/ran-$RENEW_COMMIT"
"#;

/// Keeps the unit from starting at boot. [`INSTALL`] removes this drop-in.
const NOT_YET: &str = "[Unit]\nConditionPathExists=/nowhere\n";

/// Sets the host up as an operator would. The unit cannot see the sandbox, which is in `/tmp`. It reaches the
/// remote and the registry over the machine's loopback interface, and finds the rest in the usual places.
const INSTALL: &str = r#"
sandbox=$1 compose=$2 registry=$3
umask 022
cd /
touch /tmp/outside /run/docker.sock
mount --bind "$sandbox/engine/docker.sock" /run/docker.sock
cp --remove-destination "$sandbox/machine/renew.json" /etc/renew/renew.json
mkdir -p /root/.docker /run/sshd /srv
cp "$compose" /srv/docker-compose
mount -t tmpfs -o mode=700 tmpfs /root/.docker
mkdir /root/.docker/cli-plugins
ln -s /srv/docker-compose /root/.docker/cli-plugins/
systemd-run --quiet -E "REGISTRY_HTTP_ADDR=$registry" docker-registry serve "$sandbox/registry/config.yml"

useradd --create-home renew-owner
owner() { setpriv --reuid renew-owner --regid renew-owner --clear-groups --reset-env "$@"; }
keys=~renew-owner/.ssh
owner mkdir -m 700 $keys
owner ssh-keygen -q -t ed25519 -N '' -f $keys/id_ed25519
ssh-keygen -q -t ed25519 -N '' -f /run/host-key
echo "127.0.0.1 $(cat /run/host-key.pub)" >$keys/known_hosts
systemd-run --quiet --service-type=notify /usr/sbin/sshd -D -f /dev/null -h /run/host-key \
    -o AuthorizedKeysFile=$keys/id_ed25519.pub -o StrictModes=no
install -d -o renew-owner -g renew-owner /srv/stacks
owner git clone -q "ssh://root@127.0.0.1$sandbox/remote.git" /srv/stacks

rm -r /etc/systemd/system/renew.service.d
systemctl daemon-reload
"#;

/// A machine on which renew is installed and configured, but not started.
fn installed(sandbox: &Sandbox, snapshot: &[&str]) -> Machine {
    let config = json!({
        "repo": { "dir": "/srv/stacks" }, "state_dir": "/var/lib/renew", "disk_floor": "0",
        "run_on_start": true,
        "defaults": { "verify": { "soak": if snapshot.is_empty() { "0s" } else { "3s" } } },
        "services": [{
            "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 2s",
            "pre_script": "script.sh", "clean_script": "script.sh", "snapshot": snapshot,
        }],
    });
    let machine = sandbox.boot(&config.to_string(), NOT_YET);
    let (root, compose) =
        (sandbox.root().to_string_lossy(), sandbox.real_compose().to_string_lossy());
    let address = sandbox.registry_address();
    machine.call(&["sh", "-euc", INSTALL, "install", &root, &compose, &address]).expect(0);
    let registry = format!("http://{address}/v2/");
    wait_for("the registry", 300, || {
        let asked = machine.call(&["busybox", "wget", "-Y", "off", "-qO-", &registry]);
        (asked.code == 0).then_some(())
    });
    machine
}

/// Waits for the `clean_script` of a commit, and returns what the scripts of that commit recorded.
fn ran(machine: &Machine, commit: &str) -> String {
    wait_for("the script that cleans up", 300, || {
        let ran = machine.call(&["cat", &format!("/srv/ran-{commit}")]).stdout;
        ran.contains("clean_script").then_some(ran)
    })
}

#[test]
fn a_whole_change_works_under_the_hardening_of_the_packaged_unit() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    sandbox.on_a_small_engine(64);
    sandbox.kill_engine();
    sandbox.publish("web:1");
    sandbox.publish("web:2");
    let files = [("compose.yaml", STACK), ("script.sh", SCRIPT), ("site/page", "one")];
    let first = sandbox.commit(&files, "A site");
    let machine = installed(&sandbox, &[]);

    // `systemctl start` returns once the daemon has reported that it is ready.
    machine.call(&["systemctl", "start", "renew"]).expect(0);
    assert_eq!([machine.renew("Type"), machine.renew("DropInPaths")], ["notify", ""]);
    let fed = machine.renew("WatchdogTimestampMonotonic");
    ran(&machine, &first);

    let stack = STACK.replace("web:1", "web:2");
    let second = sandbox.commit(&[("compose.yaml", &stack), ("site/page", "two")], "Another");
    let bounds = "read-only private confined";
    let expected = format!("pre_script one {bounds}\nclean_script two {bounds}\n");
    assert_eq!(ran(&machine, &second), expected);
    sandbox.comes_up_as("web", "web:2");
    assert_eq!(text(&sandbox.container("web"), "/Mounts/0/Source"), "/srv/stacks/site");

    wait_for("a watchdog ping", 300, || {
        std::thread::sleep(std::time::Duration::from_millis(250));
        (machine.renew("WatchdogTimestampMonotonic") != fed).then_some(())
    });
    assert_eq!([machine.renew("ActiveState"), machine.renew("NRestarts")], ["active", "0"]);
    let warned = machine.call(&["journalctl", "-q", "-p", "warning", "-t", "renew"]);
    // A run may take longer than the interval between ticks.
    assert!(warned.stdout.lines().all(|line| line.contains("runs skipped")), "{warned}");
    machine.call(&["systemctl", "stop", "renew"]).expect(0);
    assert_eq!(machine.renew("Result"), "success");
    for (place, owner) in [("/srv/stacks", "renew-owner"), ("/var/lib/renew", "root")] {
        let others = machine.call(&["find", place, "!", "-user", owner]).expect(0);
        assert_eq!(others.stdout, "", "all of {place} belongs to {owner}");
    }
}

const WITH_DATA: &str = "\
name: SANDBOX
services:
  web:
    image: IMAGES/web:1
    network_mode: none
    volumes: ['./site:/site:ro', 'vol:/vol', './data:/data']
volumes: {vol: {}}
";
const MIGRATES_AND_FAILS: &str = "web:2\n    command: [sh, -c, 'echo new >/vol/shared/rows; echo new >/data/shared/rows; exit 1']";

/// Moves the engine's data to its usual place, because the unit cannot see the sandbox.
const USUAL_DATA_ROOT: &str = "
systemctl stop docker
mkdir -p /var/lib/docker
mount --bind ENGINE/data /var/lib/docker
sed -i 's|--data-root [^ ]*|--data-root /var/lib/docker|' /etc/systemd/system/docker.service
systemctl daemon-reload
systemctl start docker
umount /run/docker.sock
mount --bind ENGINE/docker.sock /run/docker.sock
";

const PLACES: &str = "/var/lib/docker/volumes/SANDBOX_vol/_data /srv/stacks/data";

/// Writes what a copy can keep only with the powers of root.
const FILL: &str = "for place in PLACES; do
    cd $place
    mkdir shared
    echo old | tee shared/rows setuid capable
    mkfifo pipe
    chown -R 70:71 .
    chmod 2770 . shared
    chmod 4750 setuid
    setcap cap_net_raw=p capable
done";
const DESCRIBE: &str = "for place in PLACES; do
    cd $place
    find . -printf '%p %y %m %U:%G %T@\\n' | sort
    getcap capable
    cat shared/rows
done";

#[test]
fn data_goes_back_faithfully_under_the_hardening_of_the_packaged_unit() {
    let Some(mut sandbox) = Sandbox::open() else { return };
    if !needs::programs(&["setcap", "getcap"]) {
        return;
    }
    sandbox.on_a_small_engine(64);
    sandbox.kill_engine();
    sandbox.publish("web:1");
    sandbox.publish("web:2");
    let files = [("compose.yaml", WITH_DATA), ("script.sh", SCRIPT), ("site/page", "one")];
    let first = sandbox.commit(&files, "A site with data");
    let machine = installed(&sandbox, &["vol", "./data"]);
    let engine = sandbox.root().join("engine").display().to_string();
    machine.script(&USUAL_DATA_ROOT.replace("ENGINE", &engine));
    machine.script("systemctl start renew");
    assert_eq!(machine.renew("DropInPaths"), "");
    ran(&machine, &first);
    let in_places = |script: &str| machine.script(&sandbox.fill(&script.replace("PLACES", PLACES)));
    in_places(FILL);
    let before = in_places(DESCRIBE);
    assert!(before.contains("./shared d 2770 70:71") && before.contains("cap_net_raw"), "{before}");

    let failing = WITH_DATA.replace("web:1", MIGRATES_AND_FAILS);
    sandbox.commit(&[("compose.yaml", &failing)], "A migration that fails");
    let set_aside = wait_for("the failed data to be set aside", 120, || {
        std::thread::sleep(std::time::Duration::from_millis(250));
        let status = ["renew", "--config", "/etc/renew/renew.json", "status", "--json"];
        let status = machine.call(&status).json();
        let mut kept = status["services"][0]["data"].as_array()?.clone();
        kept.retain(|one| one["kind"] == "set_aside");
        (kept.len() == 2).then_some(kept)
    });
    machine.script("systemctl stop renew");
    sandbox.comes_up_as("web", "web:1");
    assert_eq!(in_places(DESCRIBE), before);
    for one in &set_aside {
        assert_eq!(machine.script(&format!("cat '{}/shared/rows'", text(one, "/path"))), "new");
    }
}
