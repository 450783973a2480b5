//! What renew takes from the host as docker does: the environment of credential helpers, proxies,
//! certificate authorities, and the place of the compose plugin.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;

use crate::support::{Front, Output, Sandbox, Turn, ciphers, run, wait_for};
use crate::three_running;

const AUTHORITY: &str = include_str!("../../support/tls/authority.pem");

fn program(path: &Path, script: &str) {
    fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
    fs::write(path, format!("#!/bin/sh\n{script}\n")).expect("a program");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("a mode");
}

fn answer(status_and_headers: &str) -> Turn {
    let rest = "Content-Length: 0\r\nConnection: close\r\n\r\n";
    Turn::Answer(format!("HTTP/1.1 {status_and_headers}\r\n{rest}"))
}

/// Pushes a stack whose image comes through `front`, and returns the name of the image.
fn pushed_via(sandbox: &Sandbox, front: &Front) -> String {
    let image = sandbox.fill(&format!("{}/SANDBOX/web:1", front.address));
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", &format!("services:\n  web:\n    image: {image}\n"))], "web");
    image
}

/// Deploys a stack whose registry then redirects renew to `url`, and fails for the engine.
fn redirected_to(sandbox: &Sandbox, url: String) -> Front {
    let deployed = Arc::new(AtomicBool::new(false));
    let is_deployed = Arc::clone(&deployed);
    let front = Front::tcp(&sandbox.registry_address(), move |_, head| {
        match (is_deployed.load(Ordering::SeqCst), head.contains("user-agent: renew")) {
            (false, _) => Turn::Pass,
            (true, true) => answer(&format!("307 Temporary Redirect\r\nLocation: {url}")),
            (true, false) => answer("503 Service Unavailable"),
        }
    });
    pushed_via(sandbox, &front);
    sandbox.plan_then_sync(0);
    deployed.store(true, Ordering::SeqCst);
    front
}

/// Runs docker with the sandbox's configuration of docker.
fn docker(sandbox: &Sandbox, args: &[&str], env: &[(&str, &str)]) -> Output {
    let renew = sandbox.renew_command(&[], env);
    let mut docker = Command::new("docker");
    docker.args(args).env_clear();
    docker.envs(renew.get_envs().filter_map(|(name, value)| Some((name, value?))));
    run(docker)
}

/// Runs renew in mounts of its own, after `script` has changed them.
fn with_mounts<const N: usize>(sandbox: &Sandbox, script: &str, args: [&str; N]) -> Output {
    sandbox.renew_by_shell(&format!("unshare -m sh -ec '{script}; exec \"$@\"' sh \"$@\""), args)
}

#[test]
fn a_credential_helper_gets_the_environment_as_from_docker() {
    let Some(sandbox) = Sandbox::open() else { return };
    let front = Front::tcp(&sandbox.registry_address(), |_, head| {
        // u:hunter2
        match head.contains(&"authorization: basic dTpodW50ZXIy".to_lowercase()) {
            true => Turn::Pass,
            false => answer("401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"r\""),
        }
    });
    let image = pushed_via(&sandbox, &front);
    program(
        &sandbox.root().join("bin/docker-credential-desktop.exe"),
        r#"[ "$AWS_PROFILE" = prod ] || { echo credentials not found in native keychain; exit 1; }
           echo '{"Username":"u","Secret":"hunter2"}'"#,
    );
    sandbox.write("docker/config.json", r#"{"credsStore": "desktop.exe"}"#);
    docker(&sandbox, &["pull", &image], &[]).expect(1);
    sandbox.sync_error(2, &[]).says("pull_denied", &[&image], "docker login");

    let profile = [("AWS_PROFILE", "prod")];
    sandbox.renew_with(["sync"], &profile).expect(0);
    let before = sandbox.ids();
    sandbox.publish("web:1");
    sandbox.renew_with(["sync"], &profile).expect(0);
    sandbox.only_changed(&before, &["web"]);
    docker(&sandbox, &["pull", &image], &profile).expect(0);
}

#[test]
fn no_proxy_or_certificate_setting_stops_healing() {
    let Some(sandbox) = Sandbox::open() else { return };
    // Loopback never goes through a proxy. This name is left to the proxy, and never looked up.
    let _front = redirected_to(&sandbox, "https://registry.invalid/v2/".to_owned());
    let socks = "socks5h://u:hunter2@127.0.0.1:1";
    let plan = sandbox.renew_with(["plan", "--json"], &[("HTTPS_PROXY", socks)]).expect(0);
    let said = format!("{}{}", plan.stdout, plan.stderr);
    assert!(said.contains("SOCKS") && !said.contains("hunter2"), "{plan}");

    // It accepts connections, and closes them.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let proxy = listener.local_addr().expect("an address").to_string();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    sandbox.write("broken.pem", &AUTHORITY.replace('A', "!"));
    let long = format!("http://u:{}@{proxy}", "x".repeat(40_000));
    let secure = format!("https://{proxy}");
    for (proxy, authorities) in [
        (socks, ""),
        ("two words", "missing"),
        ("/", "."),
        ("http://%ff@127.0.0.1:1", "renew.json"),
        (&long, "/dev/zero"),
        (&secure, "broken.pem"),
        (&proxy, ":"),
    ] {
        sandbox.remove_by_force(&sandbox.ids()["web"][0]);
        let env =
            [("HTTPS_PROXY", proxy), ("SSL_CERT_FILE", authorities), ("SSL_CERT_DIR", authorities)];
        sandbox.renew_with(["sync"], &env).expect(0);
        sandbox.runs(&["web"]);
    }
}

/// Serves https with a certificate of [`AUTHORITY`]. Returns its URL, and the first parts of the
/// paths that were requested.
fn private_server() -> (String, Arc<Mutex<BTreeSet<String>>>) {
    let certificate = include_bytes!("../../support/tls/server.der").to_vec();
    let key = PrivatePkcs8KeyDer::from(&include_bytes!("../../support/tls/server.key.der")[..]);
    let config = ServerConfig::builder_with_provider(ciphers())
        .with_safe_default_protocol_versions()
        .and_then(|config| {
            config.with_no_client_auth().with_single_cert(vec![certificate.into()], key.into())
        });
    let config = Arc::new(config.expect("a certificate"));
    let listener = TcpListener::bind("127.0.0.2:0").expect("a port");
    let url = format!("https://{}", listener.local_addr().expect("an address"));
    let asked = Arc::new(Mutex::new(BTreeSet::new()));
    let paths = Arc::clone(&asked);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let connection = ServerConnection::new(Arc::clone(&config)).expect("a connection");
            let mut stream = BufReader::new(StreamOwned::new(connection, stream));
            let mut line = String::new();
            if stream.read_line(&mut line).is_ok() {
                paths
                    .lock()
                    .expect("the paths")
                    .extend(line.split(['/', ' ']).nth(2).map(Into::into));
                let ok = b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
                let _ = stream.get_mut().write_all(ok);
                let _ = stream.read_to_end(&mut Vec::new());
            }
        }
    });
    (url, asked)
}

#[test]
fn every_client_finds_the_authorities_of_the_system() {
    let Some(sandbox) = Sandbox::open() else { return };
    let (url, asked) = private_server();
    let take = || Vec::from_iter(std::mem::take(&mut *asked.lock().expect("the paths"))).join(" ");
    let _front = redirected_to(&sandbox, format!("{url}/registry"));
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"],
        "health": { "peer_urls": [format!("{url}/peer")] },
        "lease": { "url": format!("{url}/lease") },
    }]));
    fs::create_dir(sandbox.root().join("authorities")).expect("a folder");
    sandbox.write("authorities/ours", AUTHORITY);
    let all = "lease peer registry";
    for (setting, wanted) in [
        (":", ""),
        ("export SSL_CERT_FILE=authorities/ours", all),
        ("export SSL_CERT_DIR=/nonexistent:authorities", all),
        ("cp authorities/ours /etc/ssl/ca-bundle.pem", all),
        ("cp authorities/ours /etc/ssl/cert.pem", all),
        ("cp -r authorities /etc/ssl/certs", all),
        ("cp authorities/ours /etc/ssl/cert.pem; export SSL_CERT_FILE=/nonexistent", ""),
        ("cp -r authorities /etc/ssl/certs; export SSL_CERT_DIR=/nonexistent", ""),
    ] {
        let hide =
            "for dir in /etc/ssl /etc/pki; do [ ! -d $dir ] || mount -t tmpfs none $dir; done";
        let script = format!("{hide}; {setting}");
        let plan = with_mounts(&sandbox, &script, ["plan"]);
        let doctor = with_mounts(&sandbox, &script, ["doctor"]);
        assert_eq!(take(), wanted, "{setting}\n{plan}\n{doctor}");
    }

    sandbox.config(
        json!([{ "name": "app", "compose_files": ["compose.yaml"], "schedule": "@every 1s" }]),
    );
    sandbox.amend_config(|config| {
        config["notify"] = json!([{ "url": format!("{url}/notice") }]);
        config["heartbeat"] = json!({ "url": format!("{url}/heartbeat"), "interval": "1s" });
    });
    sandbox.remove_by_force(&sandbox.ids()["web"][0]);
    let renew = sandbox.renew_command(&["run"], &[("SSL_CERT_DIR", "authorities")]);
    let daemon = crate::support::Running::start(renew);
    wait_for("a notice and a heartbeat", 60, || {
        let asked = asked.lock().expect("the paths");
        (asked.contains("notice") && asked.contains("heartbeat")).then_some(())
    });
    daemon.terminate();
    daemon.finish().expect(0);
}

/// Installs a compose plugin that only tells its version, to docker as well.
fn plugin_of_version(folder: &Path, version: &str) {
    let metadata = json!({ "SchemaVersion": "0.1.0", "Vendor": "test" });
    let script = format!(
        "[ \"$1\" = docker-cli-plugin-metadata ] || exec echo {version}\necho '{metadata}'"
    );
    program(&folder.join("docker-compose"), &script);
}

#[test]
fn compose_is_found_where_docker_finds_it() {
    let Some(sandbox) = Sandbox::open() else { return };
    let [own, first, second] =
        ["docker/cli-plugins", "first", "second"].map(|name| sandbox.root().join(name));
    let config = json!({ "cliPluginsExtraDirs": ["/nonexistent", first, second] });
    sandbox.write("docker/config.json", &config.to_string());
    for (folder, version) in [(&own, "2.71.0"), (&second, "2.72.0"), (&first, "2.73.0")] {
        plugin_of_version(folder, version);
        docker(&sandbox, &["compose", "version"], &[]).shows(&[version]);
        sandbox.renew(["doctor"]).shows(&[&format!("docker compose {version}")]);
    }
    // Compose would run the other plugins of any of these folders.
    std::os::unix::fs::chown(&second, Some(33), None).expect("another owner");
    sandbox.renew(["doctor"]).shows(&["belongs to user 33"]);

    sandbox.write("docker/config.json", "{}");
    fs::remove_dir_all(&own).expect("to remove it");
    let script = "for dir in /usr/local/lib /usr/local/libexec /usr/lib /usr/libexec; do \
                  [ ! -d $dir/docker/cli-plugins ] || mount -t tmpfs none $dir/docker/cli-plugins; \
                  done; mount -t tmpfs -o mode=755 none /var/lib; \
                  snap=/var/lib/snapd/snap/docker; mkdir -p $snap/7/usr/libexec/docker; \
                  cp -r first $snap/7/usr/libexec/docker/cli-plugins; ln -s 7 $snap/current";
    with_mounts(&sandbox, script, ["doctor"]).shows(&["docker compose 2.73.0"]);
}

#[test]
fn a_compose_without_a_version_deploys_and_its_upgrade_restarts_nothing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.compose_claims_version("dev");
    sandbox.renew(["doctor"]).shows(&["docker compose dev+"]);
    sandbox.plan_then_sync(0);
    // The next build prints the same files as another model.
    let real = sandbox.real_compose().display();
    let script = format!(
        r#"case "$*" in
           'version --short') echo dev ;;
           *' config --format json') '{real}' "$@" | sed 's/"image":/"stop_signal": "SIGTERM", &/' ;;
           *) exec '{real}' "$@" ;;
           esac"#
    );
    program(&sandbox.root().join("docker/cli-plugins/docker-compose"), &script);
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}
