//! Rarer cases of `verify.sites` behind Traefik: slow apps, other causes of a silence, and kills.

use serde_json::{Value, json};

use super::host::{Host, app, impatient, report, router, with, with_script, wrong_port};
use crate::container::nas::Nas;

#[test]
fn a_wrong_network_and_a_version_that_answers_only_500_are_undone() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let message =
        host.undoes("shop", &app("shop", 500), &json!({ "verify": { "timeout": "15s" } }));
    assert!(message.contains("(status 200)") && message.contains("(status 500)"), "{message}");
    let mut apart =
        with(&app("shop", 200), "/labels/traefik.docker.network", "SANDBOX-shop_default");
    apart["networks"] = json!(["edge", "default"]);
    // Docker's firewall may be off, so nothing listens on that network either.
    let only_on_edge = "a=$$(busybox nslookup -type=a shop.SANDBOX-edge. | busybox awk '/^Address/ {a=$$2} END {print a}'); \
        exec busybox httpd -f -p $$a:8080 -h /etc/nginx";
    apart["entrypoint"] =
        json!(["sh", "-c", format!("echo >/etc/nginx/index.html; {only_on_edge}")]);
    host.undoes("shop", &apart, &impatient());
    assert_eq!(host.status_of("https://shop.test/"), 200);
    let right = with(&apart, "/labels/traefik.docker.network", "SANDBOX-edge");
    assert_eq!(host.keeps("shop", &right, &Value::Null), "[]");
}

#[test]
fn a_site_may_move_from_port_80_to_443() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let no_redirect = host.traefik(&["--entrypoints.http.http.redirections.entrypoint.to"]);
    host.keeps("proxy", &no_redirect, &Value::Null);
    let on = |entrypoint| {
        with(&app("shop", 200), &format!("/labels/{}", router("shop", "entrypoints")), entrypoint)
    };
    host.keeps("shop", &on("http"), &Value::Null);
    host.has_told("shop.test no longer answers by https");
    host.serves("shop", 404);
    host.undoes("shop", &on("nowhere"), &impatient());
    assert_eq!(host.keeps("shop", &on("https"), &Value::Null), "[]");
    assert_eq!(host.status_of("https://shop.test/"), 200);
}

#[test]
fn a_typo_in_a_rule_does_not_pass_for_a_removed_site() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let typo =
        with(&app("shop", 200), &format!("/labels/{}", router("shop", "rule")), "Host(`shop.test)");
    host.undoes("shop", &typo, &impatient());
    assert_eq!(host.status_of("https://shop.test/"), 200);
}

#[test]
fn an_app_may_answer_503_for_40_seconds() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let slow = with_script("shop", "STATUS=503 busybox timeout 40 web; exec web");
    host.write("shop", &slow, &Value::Null);
    let sync = host.begin_change("shop");
    host.serves("shop", 503);
    report(&sync.finish().expect(0), "shop", "changed");
    assert_eq!(host.status_of("https://shop.test/"), 200);
}

#[test]
fn a_crash_ends_the_wait_for_a_site() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let late = with_script("shop", "[ -e /ran ] || { echo >/ran; sleep 15; }; exit 1");
    host.write("shop", &late, &Value::Null);
    host.push();
    assert_eq!(report(&host.sync(2), "shop", "rolled_back")["error"]["reason"], "restarting");
}

#[test]
fn a_proxy_that_watches_its_files_is_asked_before_they_move() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let options =
        ["--providers.file.directory=/routes", "--providers.providersthrottleduration=1ms"];
    let mut proxy = host.traefik(&options);
    proxy["volumes"].as_array_mut().expect("mounts").push(json!("./routes:/routes:ro"));
    // With a second file, git does not remove the folder for a moment.
    host.write_file("proxy/routes/README", "The routes.");
    host.write_file("proxy/routes/all.yaml", "{}");
    host.keeps("proxy", &proxy, &Value::Null);
    let astray = json!({ "http": {
        "routers": { "all": { "rule": "PathPrefix(`/`)", "priority": 999, "service": "none" } },
        "services": { "none": { "loadBalancer": { "servers": [{ "url": "http://127.0.0.1:81" }] } } },
    } });
    host.write_file("proxy/routes/all.yaml", &astray.to_string());
    host.undoes("proxy", &proxy, &impatient());
    assert_eq!(host.status_of("https://shop.test/"), 200);
}

#[test]
fn an_app_may_migrate_beyond_the_timeout() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let data = host.sandbox.root().join("data");
    std::fs::create_dir(&data).expect("a folder");
    let mounts = json!([format!("{}:/data", data.display())]);
    host.keeps("shop", &with(&app("shop", 200), "/volumes", mounts.clone()), &Value::Null);
    let migrating = with_script("shop", "until [ -e /data/done ]; do :; done; exec web");
    host.write("shop", &with(&migrating, "/volumes", mounts), &impatient());
    host.push();
    report(&host.sync(0), "shop", "unverified");
    report(&host.sync(0), "shop", "unverified");
    std::fs::write(data.join("done"), "").expect("a file");
    host.serves("shop", 200);
    host.sync(0);
    host.sandbox.settled();
}

#[test]
fn ten_apps_and_their_proxy_change_in_one_commit() {
    let names = Vec::from_iter((0..10).map(|number| format!("app{number}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let Some(host) = Host::with_traefik(&names) else { return };
    // The proxy and the apps agree on another name for the entrypoint, so neither works alone.
    let change = |entrypoint: &str, settings: &Value| {
        let proxy = host
            .traefik(&[])
            .to_string()
            .replace("entrypoints.https", &format!("entrypoints.{entrypoint}"));
        let proxy = proxy.replace("to=https", &format!("to={entrypoint}"));
        host.write("proxy", &serde_json::from_str(&proxy).expect("JSON"), settings);
        for name in &names {
            let label = format!("/labels/{}", router(name, "entrypoints"));
            host.write(name, &with(&app(name, 200), &label, entrypoint), settings);
        }
        host.push();
    };
    change("secure", &Value::Null);
    host.sync(0);
    names.iter().for_each(|name| host.serves(name, 200));
    // Either side may have its run alone, and long before the other.
    for (entrypoint, first) in [("one", "app0"), ("two", "proxy")] {
        change(entrypoint, &impatient());
        report(&host.sandbox.renew(["sync", "--json", first]).expect(0), first, "changed");
        host.sync(0);
        names.iter().for_each(|name| host.serves(name, 200));
    }
}

#[test]
fn a_proxy_is_kept_while_another_stack_crashes_by_itself() {
    let Some(host) = Host::with_traefik(&["shop", "blog"]) else { return };
    host.keeps("blog", &with_script("blog", "[ ! -e /crash ] || exit 1; exec web"), &Value::Null);
    let settings = json!({ "verify": { "soak": "15s", "timeout": "20s" } });
    host.write("proxy", &host.traefik(&["--log.level=WARN"]), &settings);
    let sync = host.begin_change("proxy");
    host.sandbox.trigger(&host.id("blog"), "echo >/crash; kill 1");
    report(&sync.finish().expect(0), "proxy", "changed");
    assert_ne!(host.status_of("https://blog.test/"), 200);
}

#[test]
fn a_stopped_proxy_proves_nothing_against_an_app() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let settings = json!({ "verify": { "soak": "15s", "timeout": "4s" } });
    host.write("shop", &with(&app("shop", 200), "/environment/RELEASE", "2"), &settings);
    let sync = host.begin_change("shop");
    host.sandbox.docker(["stop", &host.id("proxy")]);
    assert_eq!(report(&sync.finish().expect(2), "shop", "failed")["error"]["reason"], "site_lost");
    assert!(host.sandbox.has_env("shop", "RELEASE=2"), "the change stays");
    host.sandbox.renew(["doctor"]).shows(&["shop.test"]);
}

#[test]
fn a_proxy_is_not_held_to_a_stack_that_is_stopped_or_contained_or_lacks_the_setting() {
    let Some(host) = Host::with_traefik(&["idle", "guest", "quiet", "shop"]) else { return };
    host.write("quiet", &app("quiet", 200), &json!({ "verify": { "sites": false } }));
    host.push();
    host.sync(0);
    host.sandbox.amend_config(|all| all["services"][2]["contained"] = json!({ "allow": [] }));
    host.sandbox.docker(["stop", &host.id("idle")]);
    let only_shop =
        "--providers.docker.constraints=Label(`com.docker.compose.project`,`SANDBOX-shop`)";
    host.write("proxy", &host.traefik(&[only_shop]), &Value::Null);
    host.push();
    let plan = host.sandbox.renew(["plan", "proxy"]).stdout;
    assert!(plan.contains("before it: shop.test\n"), "{plan}");
    report(&host.sandbox.renew(["sync", "--json", "proxy"]).expect(0), "proxy", "changed");
    assert!(host.n_requests("shop") > 0);
}

#[test]
fn the_check_holds_if_the_new_container_starts_first() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let check = json!({ "test": "busybox nc -w 1 127.0.0.1 8080 -e true", "interval": "1s", "start_period": "2m" });
    let version = |status| with(&app("shop", status), "/healthcheck", check.clone());
    let settings =
        json!({ "update_order": "start_first", "drain": "1s", "verify": { "timeout": "20s" } });
    host.keeps("shop", &version(200), &settings);
    host.undoes("shop", &version(500), &settings);
    host.await_routes();
    assert_eq!(host.status_of("https://shop.test/"), 200);
    assert_eq!(host.keeps("shop", &version(201), &settings), "[]");
}

#[test]
fn the_answers_from_before_a_change_outlast_a_kill() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    let lost_socket = host.traefik(&["--providers.docker.endpoint=unix:///wrong.sock"]);
    for (name, bad) in [("shop", wrong_port("shop")), ("proxy", lost_socket)] {
        host.write(name, &bad, &json!({ "verify": { "timeout": "15s" } }));
        host.begin_change(name).kill_alone();
        host.is_undone(name);
        assert_eq!(host.status_of("https://shop.test/"), 200);
    }
}

#[test]
fn a_crash_is_undone_with_its_snapshot_and_without_a_request() {
    let Some(host) = Host::with_traefik(&["shop"]) else { return };
    host.sandbox.publish_program(crate::support::Program::Web, &["web:2"]);
    let data = host.sandbox.root().join("data");
    std::fs::create_dir(&data).expect("a folder");
    let (mounts, settings) =
        (json!([format!("{}:/data", data.display())]), json!({ "snapshot": true }));
    let version = |script| with(&with_script("shop", script), "/volumes", mounts.clone());
    host.keeps("shop", &version("echo >/data/old; exec web"), &settings);
    let crashing = with(&version("echo >/data/new; exit 1"), "/image", "IMAGES/web:2");
    host.write("shop", &crashing, &settings);
    host.push();
    assert_ne!(report(&host.sync(2), "shop", "rolled_back")["error"]["reason"], "local_url");
    assert!(data.join("old").exists() && !data.join("new").exists());
    // The sites are asked before the stop for the snapshot.
    let mut silent = with(&crashing, "/entrypoint", json!(["sleep", "100000"]));
    silent["init"] = json!(true);
    host.undoes("shop", &silent, &json!({ "snapshot": true, "verify": { "timeout": "4s" } }));
    host.serves("shop", 200);
}

#[test]
fn a_proxy_in_the_network_of_the_host_is_found() {
    // Every test can reach this proxy, so its site has a name that no other uses.
    let Some(host) = Host::with_traefik(&["lone"]) else { return };
    let [http, https] = [("http", 80), ("https", 443)]
        .map(|(name, port)| format!("--entrypoints.{name}.address={}:{port}", host.address));
    let mut proxy = with(&host.traefik(&[&http, &https]), "/network_mode", "host");
    proxy
        .as_object_mut()
        .expect("keys")
        .retain(|key, _| !["ports", "networks", "dns"].contains(&&**key));
    assert_eq!(host.keeps("proxy", &proxy, &Value::Null), "[]");
    host.undoes("lone", &wrong_port("lone"), &impatient());
}

#[test]
fn the_check_holds_in_the_container_of_renew() {
    let Some(nas) = Nas::open() else { return };
    nas.install();
    let host = Host::within(&nas.sandbox, &[]);
    host.write("proxy", &host.traefik(&[]), &Value::Null);
    host.write("blog", &app("blog", 200), &Value::Null);
    host.push();
    // The proxy need not be renew's.
    host.sandbox.host_pull();
    host.sandbox.compose(["-f", "proxy/compose.yaml", "up", "-d"]);
    nas.amend(|config| {
        config["services"] = Host::services(&["blog"]);
        config["defaults"]["verify"]["sites"] = json!(true);
    });
    nas.renew("reload").expect(0);
    nas.sync().expect(0);
    host.serves("blog", 200);
    host.write("blog", &app("blog", 500), &impatient());
    host.push();
    nas.sync().expect(2);
    nas.renew("why blog").shows(&["blog.test answered before the change"]);
    assert_eq!(host.status_of("https://blog.test/"), 200);
}
