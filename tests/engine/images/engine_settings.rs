//! Registries that `docker pull` reaches by a setting or an ability of the engine, and that renew
//! has to follow all the same.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

use super::registries::{BASIC, Trust, address_off_loopback, answer, docker_config};
use crate::support::{Front, Registry, Sandbox, Turn, binary, certificates, needs, text};

/// Deploys `web:1` from below `place`, moves the tag, and checks that renew ends with the image
/// that `docker pull` gets.
#[track_caller]
fn is_followed(sandbox: &Sandbox, place: &str) {
    let image = sandbox.fill(&format!("{place}/SANDBOX/web:1"));
    let config = sandbox.root().join("docker").display().to_string();
    let pull = || sandbox.docker(["--config", &config, "pull", &image]);
    sandbox.publish("web:1");
    pull();
    sandbox.docker(["rmi", &image]);
    let stack = format!("services:\n  web: {{image: '{image}', network_mode: none}}\n");
    sandbox.commit(&[("compose.yaml", &stack)], "web");
    sandbox.plan_then_sync(0);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    pull();
    let by_hand = sandbox.docker(["image", "inspect", "--format", "{{.Id}}", &image]);
    assert_eq!(text(&sandbox.container("web"), "/Image"), by_hand);
    sandbox.settled();
}

/// What `doctor` says of the only registry, which has to be fine.
#[track_caller]
fn by_doctor(sandbox: &Sandbox) -> String {
    let document = sandbox.renew(["doctor", "--json"]).json();
    let mut checks = document["checks"].as_array().expect("checks").iter();
    let check = checks.find(|check| check["name"] == "registry").expect("a registry");
    assert_eq!(check["status"], "ok", "{check}");
    text(check, "/message").to_owned()
}

#[track_caller]
fn is_followed_through_the_engine(sandbox: &Sandbox, registry: &str) {
    is_followed(sandbox, registry);
    assert_eq!(by_doctor(sandbox), format!("{registry} answers through the engine"));
}

/// Gives the sandbox an engine with this `daemon.json` and these variables. It shares with renew an
/// `/etc/docker` in `etc`, and an `/etc/hosts` by which two more names mean this host.
fn on_a_host_with(mut sandbox: Sandbox, config: &Value, variables: &str) -> Sandbox {
    let root = sandbox.root().display().to_string();
    fs::create_dir_all(sandbox.root().join("etc")).expect("a folder");
    sandbox.write("hosts", "127.0.0.1 localhost registry.example registry-1.docker.io\n");
    let mounts =
        format!("mount --bind {root}/etc /etc/docker; mount --bind {root}/hosts /etc/hosts");
    let proxies = "HTTP_PROXY HTTPS_PROXY NO_PROXY http_proxy https_proxy no_proxy";
    let prelude = format!("{mounts}; unset {proxies}; set -a; {variables}\nset +a");
    sandbox.on_an_engine_after(&prelude, 48, config);
    // The disk of this engine is smaller than the default `disk_floor`.
    sandbox.amend_config(|config| config["disk_floor"] = json!("0"));
    let (binary, wrapper) = (binary().display(), sandbox.root().join("renew"));
    let script = format!(
        "#!/bin/sh\nexec unshare --mount sh -ec '{mounts}; exec \"$@\"' sh {binary} \"$@\"\n"
    );
    fs::write(&wrapper, script).expect("a file");
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).expect("its mode");
    sandbox.with_binary(wrapper)
}

/// Serves the sandbox's images over TLS, at an address for which docker insists on a certificate.
/// `prepare` may replace the files of [`certificates`]. Also returns their folder.
fn secured(sandbox: &Sandbox, more: &str, prepare: impl Fn(&Path, &str)) -> (Registry, PathBuf) {
    let (address, dir) = (address_off_loopback(sandbox), sandbox.root().join("secured"));
    fs::create_dir(&dir).expect("a folder");
    let store = sandbox.root().join("registry/store");
    fs::create_dir_all(&store).expect("a folder");
    symlink(store, dir.join("store")).expect("a link");
    certificates(&dir, &address);
    prepare(&dir, &address);
    let tls = format!("  tls: {{certificate: DIR/cert.pem, key: DIR/key.pem{more}}}\n");
    (Registry::with(&dir, &address, tls.replace("DIR", &dir.display().to_string())), dir)
}

/// Copies files from `dir` to the registry's folder in the `certs.d` of [`on_a_host_with`].
fn install(sandbox: &Sandbox, registry: &Registry, dir: &Path, files: &[(&str, &str)]) {
    let folder = sandbox.root().join("etc/certs.d").join(registry.address());
    fs::create_dir_all(&folder).expect("a folder");
    for (from, to) in files {
        fs::copy(dir.join(from), folder.join(to)).expect("a copy");
    }
}

/// Answers with a redirect to the same path, with `before` and `after` around it.
fn redirect(line: &str, before: &str, after: &str) -> Turn {
    let path = line.split_once(' ').unwrap_or_default().1;
    answer("307 Temporary Redirect", &format!("Location: {before}{path}{after}\r\n"), "")
}

/// A registry that answers only the engine.
fn closed_to_renew(sandbox: &Sandbox) -> Front {
    Front::tcp(&sandbox.registry_address(), |_, head| match head.contains("user-agent: renew") {
        true => answer("403 Forbidden", "", ""),
        false => Turn::Pass,
    })
}

/// A registry whose token server has another name, and gives a token to requests with `wanted`.
fn with_foreign_token_server(sandbox: &Sandbox, wanted: &str) -> Front {
    let wanted = wanted.to_lowercase();
    let server = Front::tcp("127.0.0.1:1", move |_, head| match head.contains(&wanted) {
        true => answer("200 OK", "", r#"{"token":"t0ken"}"#),
        false => answer("401 Unauthorized", "", "{}"),
    });
    let realm = server.address.replace("127.0.0.1", "http://localhost");
    let challenge = format!("WWW-Authenticate: Bearer realm=\"{realm}/token\",service=\"s\"\r\n");
    Front::tcp(&sandbox.registry_address(), move |_, head| {
        match head.contains("authorization: bearer t0ken") {
            true => Turn::Pass,
            false => answer("401 Unauthorized", &challenge, "{}"),
        }
    })
}

#[test]
fn a_self_signed_certificate() {
    let Some(sandbox) = Sandbox::open() else { return };
    let (registry, dir) = secured(&sandbox, "", |dir, address| {
        // As the manual of the registry has it.
        let mut openssl = std::process::Command::new("openssl");
        openssl.current_dir(dir).args(["req", "-x509", "-newkey", "rsa:2048", "-nodes"]);
        openssl.args(["-keyout", "key.pem", "-out", "cert.pem", "-subj", "/CN=r", "-addext"]);
        openssl.arg(format!("subjectAltName=IP:{address}"));
        crate::support::run(openssl).expect(0);
    });
    install(&sandbox, &registry, &dir, &[("cert.pem", "ca.crt")]);
    let sandbox = on_a_host_with(sandbox, &json!({}), "");
    is_followed_through_the_engine(&sandbox, &registry.address());
}

#[test]
fn a_client_certificate() {
    let Some(sandbox) = Sandbox::open() else { return };
    let (registry, dir) = secured(&sandbox, ", clientcas: [DIR/ca.crt]", |_, _| {});
    let files = [("ca.crt", "ca.crt"), ("cert.pem", "client.cert"), ("key.pem", "client.key")];
    install(&sandbox, &registry, &dir, &files);
    let sandbox = on_a_host_with(sandbox, &json!({}), "");
    is_followed_through_the_engine(&sandbox, &registry.address());
}

#[test]
fn the_proxy_of_the_engine() {
    let Some(sandbox) = Sandbox::open() else { return };
    let proxy = Front::tcp(&sandbox.registry_address(), |_, _| Turn::Pass);
    let variables = format!("HTTP_PROXY=http://{0} HTTPS_PROXY=http://{0}", proxy.address);
    let sandbox = on_a_host_with(sandbox, &json!({}), &variables);
    // Nobody listens at this port.
    is_followed_through_the_engine(&sandbox, "registry.example:1");
}

#[test]
fn a_name_whose_address_is_in_an_insecure_block() {
    let Some(sandbox) = Sandbox::open() else { return };
    let sandbox = on_a_host_with(sandbox, &json!({}), "");
    let registry = sandbox.registry_address().replace("127.0.0.1", "registry.example");
    is_followed_through_the_engine(&sandbox, &registry);
}

#[test]
fn a_registry_that_needs_four_seconds() {
    let Some(sandbox) = Sandbox::open() else { return };
    let front = Front::tcp(&sandbox.registry_address(), |line, _| {
        if line.ends_with("/manifests/1") {
            std::thread::sleep(Duration::from_secs(4));
        }
        Turn::Pass
    });
    is_followed_through_the_engine(&sandbox, &front.address);
}

#[test]
fn a_token_server_under_another_name() {
    let Some(sandbox) = Sandbox::open() else { return };
    let front = with_foreign_token_server(&sandbox, &format!("authorization: basic {BASIC}"));
    docker_config(&sandbox, &json!({ "auths": { &front.address: { "auth": BASIC } } }));
    is_followed_through_the_engine(&sandbox, &front.address);
}

#[test]
fn a_relative_redirect_needs_no_engine() {
    let Some(sandbox) = Sandbox::open() else { return };
    let front = Front::tcp(&sandbox.registry_address(), |line, _| {
        match line.contains("/manifests/") && !line.ends_with("?moved") {
            true => redirect(line, "", "?moved"),
            false => Turn::Pass,
        }
    });
    is_followed(&sandbox, &front.address);
    assert_eq!(by_doctor(&sandbox), format!("{} answers", front.address));
}

#[test]
fn a_redirect_to_a_registry_that_wants_a_token() {
    let Some(sandbox) = Sandbox::open() else { return };
    let target = format!("http://{}", with_foreign_token_server(&sandbox, "").address);
    let vanity = Front::tcp("127.0.0.1:1", move |line, _| redirect(line, &target, ""));
    is_followed_through_the_engine(&sandbox, &vanity.address);
}

#[test]
fn a_denial_that_the_engine_does_not_get_is_not_predicted() {
    let Some(sandbox) = Sandbox::open() else { return };
    let front = closed_to_renew(&sandbox);
    is_followed_through_the_engine(&sandbox, &front.address);
    // The engine's word counts for a tag that is gone.
    let tags =
        sandbox.fill("registry/store/docker/registry/v2/repositories/SANDBOX/web/_manifests");
    fs::remove_dir_all(sandbox.root().join(tags).join("tags/1")).expect("a tag");
    let output = sandbox.renew(["sync"]).expect(0);
    assert!(output.stderr.contains("is not in its registry"), "{output}");
}

#[test]
fn a_lookup_that_counts_as_a_pull_is_rationed_across_syncs() {
    let Some(sandbox) = Sandbox::open() else { return };
    let mirror = closed_to_renew(&sandbox);
    let config = json!({ "registry-mirrors": [format!("http://{}", mirror.address)] });
    let sandbox = on_a_host_with(sandbox, &config, "");
    let downloads = || {
        let is_download = |line: &&String| line.starts_with("GET") && line.contains("/manifests/");
        mirror.asked().iter().filter(is_download).count()
    };
    sandbox.publish("web:1");
    let stack = "services:\n  web: {image: 'SANDBOX/web:1', network_mode: none}\n";
    sandbox.commit(&[("compose.yaml", stack)], "web");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let so_far = downloads();
    sandbox.publish("web:1");
    sandbox.writes_nothing(|| sandbox.settled());
    sandbox.plan_then_sync(0).assert_actions("web none settled");
    assert!(by_doctor(&sandbox).contains("every 6 hours"));
    assert_eq!(downloads(), so_far, "{:?}", mirror.asked());

    sandbox.renew(["sync", "--now"]).expect(0);
    assert_eq!(sandbox.version("web"), "web:1 push 2");
    sandbox.settled();

    // The kept digest is not taken for news after a pull by hand.
    sandbox.publish("web:1");
    sandbox.docker(["pull", &sandbox.fill("SANDBOX/web:1")]);
    let plan = sandbox.renew(["plan", "--json"]).expect(0).json();
    assert_eq!(plan["services"][0]["actions"][0]["pull"], false, "{plan}");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    sandbox.settled();
}

#[test]
fn the_servers_of_a_hosts_toml() {
    let Some(sandbox) = Sandbox::open() else { return };
    if !sandbox.docker(["info", "--format", "{{.DriverStatus}}"]).contains("snapshotter") {
        return needs::left_out("only an engine with the containerd store reads hosts.toml");
    }
    let (tls, dir) = secured(&sandbox, "", |_, _| {});
    let (tls, plain) = (tls.address(), sandbox.registry_address());
    let stale = Front::tcp(&plain, |line, _| {
        let digest = format!("Docker-Content-Digest: sha256:{}\r\n", "a".repeat(64));
        if line.contains("/manifests/1") { answer("200 OK", &digest, "") } else { Turn::Pass }
    });
    let files = [
        format!("server = \"http://{plain}\"\n"),
        format!("[host.\"https://{tls}\"]\nca = \"{}/ca.crt\"\n", dir.display()),
        format!(
            "[host.\"http://{}\"]\ncapabilities = [\"pull\"]\n\
             [host.\"{tls}\"]\ncapabilities = [\"pull\", \"resolve\"]\nskip_verify = true\n",
            stale.address
        ),
    ];
    for file in files {
        // Nobody listens there.
        let registry = crate::support::free_address().to_string();
        sandbox.write("hosts.toml", &file);
        let _installed = Trust::of(&registry, &sandbox.root().join("hosts.toml"));
        is_followed(&sandbox, &registry);
        assert_eq!(by_doctor(&sandbox), format!("{registry} answers"));
    }
}
