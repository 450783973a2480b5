//! The outages that fail no run: a hang, a crash loop without a deployment, and a disk that fills up.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::sick_host::{SickHost, TOKEN, stack};
use crate::change::asking::{events, push, running, web};
use crate::fixtures::shell;
use crate::support::{Front, Sandbox, Turn, needs, run, text, wait_for};

fn listen(sandbox: &Sandbox) {
    let receiver = json!({ "kind": "gotify", "command": ["tee", "-a", "notices"] });
    sandbox.amend_config(|config| config["notify"] = json!([receiver]));
}

/// Waits for so many notices, and returns each as its title and its text.
fn notices(sandbox: &Sandbox, count: usize) -> Vec<String> {
    wait_for("the notices", 300, || {
        let file = fs::read_to_string(sandbox.root().join("notices")).unwrap_or_default();
        let all = serde_json::Deserializer::from_str(&file).into_iter::<Value>().flatten();
        let all = all.map(|it| format!("{}\n{}", text(&it, "/title"), text(&it, "/message")));
        Some(Vec::from_iter(all)).filter(|all| all.len() >= count)
    })
}

#[test]
fn a_stopped_orphan_excuses_no_hang() {
    let Some(host) = SickHost::open() else { return };
    host.sandbox.amend_config(|config| config["defaults"]["remove_orphans"] = true.into());
    let mut shop = stack("shop", 1);
    shop["networks"] = json!({ "default": {} });
    shop["services"]["redis"] = json!({
        "image": "IMAGES/web:1", "restart": "always", "stop_grace_period": "0s", "volumes": ["/data"],
    });
    shop["services"]["web"].as_object_mut().expect("a map").remove("network_mode");
    shop["services"]["web"]["environment"] = json!({ "CACHE_URL": "redis://valkey:6379" });
    host.push("shop", &shop);
    host.sandbox.renew(["sync"]).expect(0);
    shop["services"].as_object_mut().expect("a map").remove("redis");
    host.push("shop", &shop);
    host.sandbox.renew(["sync"]).expect(0);
    host.sandbox.docker(["stop", &host.name("shop-redis")]);
    host.set("shop-web", "unhealthy");
    host.sync_later().expect(0);
    assert_eq!(host.told(), ["shop failed"]);
}

#[test]
fn a_hang_is_told_once_with_the_words_of_its_check() {
    let Some(host) = SickHost::open() else { return };
    let sandbox = &host.sandbox;
    listen(sandbox);
    host.set("shop-web", "unhealthy");
    host.set("shop-worker", "unhealthy");
    assert_eq!(sandbox.renew(["sync"]).expect(0).stdout, "", "it has only just begun");
    assert_eq!(host.check("shop"), 0);

    host.sync_later().expect(0).shows(&["shop: web, worker were healthy"]);
    let told = notices(sandbox, 1).remove(0);
    assert!(told.contains("shop is unhealthy") && told.contains("no answer for ***"), "{told}");
    assert!(!told.contains(TOKEN) && !told.contains("ommit"), "{told}");
    assert_eq!((host.check("shop"), host.check("wiki")), (2, 0));
    sandbox.renew(["why", "shop"]).shows(&["no answer for ***"]);
    sandbox
        .renew(["metrics"])
        .shows(&[r#"needs_human{service="shop",reason="stays_unhealthy"} 1"#]);
    sandbox.writes_nothing(|| assert_eq!(host.sync_later().stdout, "", "one mail is enough"));

    // A check that flaps is one problem.
    for health in ["healthy", "unhealthy", "healthy"] {
        host.set("shop-web", health);
        host.set("shop-worker", health);
        host.sync_later().expect(0);
        assert_eq!(host.check("shop"), if health == "healthy" { 0 } else { 2 });
    }
    assert_eq!(host.told(), ["shop failed"]);
    host.push("wiki", &stack("wiki", 2));
    let mail = sandbox.renew(["sync"]).expect(0);
    assert!(mail.stdout.contains("is not now") && !mail.stdout.contains("keep failing"), "{mail}");
    host.age_recoveries();
    sandbox.renew(["sync"]).expect(0).shows(&["shop: resolved"]);
    assert!(notices(sandbox, 3)[2].contains("shop recovered"));
}

#[test]
fn only_the_stop_of_what_it_needs_excuses_a_container() {
    let Some(host) = SickHost::open() else { return };
    let (sandbox, mut shop, mut wiki) = (&host.sandbox, stack("shop", 1), stack("wiki", 1));
    sandbox.docker(["network", "create", &sandbox.fill("SANDBOX-shared")]);
    for (file, part, alias) in [(&mut shop, "db", "ledger"), (&mut wiki, "web", "pages")] {
        file["networks"] = json!({ "shared": { "name": "SANDBOX-shared", "external": true } });
        let service = file["services"][part].as_object_mut().expect("an object");
        service.remove("network_mode");
        service.insert("networks".to_owned(), json!({ "shared": { "aliases": [alias] } }));
    }
    host.push("shop", &shop);
    for (name, told) in [("ledger", &[][..]), ("db", &["wiki failed"])] {
        wiki["services"]["web"]["environment"] = json!({ "DB_HOST": name });
        host.push("wiki", &wiki);
        sandbox.renew(["sync"]).expect(0);
        sandbox.docker(["stop", &host.name("shop-db")]);
        host.set("wiki-web", "unhealthy");
        host.sync_later().expect(0);
        assert_eq!(host.told(), told, "its database is called {name}");
        host.set("wiki-web", "healthy");
    }
}

#[test]
fn a_check_that_has_never_passed_raises_no_alarm() {
    let Some(host) = SickHost::open() else { return };
    let sandbox = &host.sandbox;
    shell(sandbox, "touch flags/shop-web; rm -r state; docker rm -f SANDBOX-shop-web-1");
    sandbox.compose(["-f", "shop/compose.yaml", "up", "-d"]);
    host.set("shop-web", "unhealthy");
    sandbox.renew(["sync"]).expect(0);
    host.sync_later().expect(0);
    assert_eq!((host.told().len(), host.check("shop")), (0, 0));
    let status = sandbox.renew(["status", "--json"]).json();
    assert_eq!(status["services"][0]["health"], "unhealthy");
    let words = ["has never passed", "(test ! -e /flags/shop-web", "`disable: true`"];
    sandbox.renew(["wait", "--timeout", "0s"]).expect(0).shows(&words);
}

#[test]
fn a_crash_loop_comes_with_its_output_and_without_a_commit() {
    let lives = "while [ -e /flags/up ]; do sleep 0.2; done; echo the books are damaged; exit 3";
    let more = format!(
        "    restart: always\n    volumes: [../flags:/flags]\n    command: [sh, -c, '{lives}']\n    \
         healthcheck: {{test: [NONE]}}\n"
    );
    let Some(sandbox) = running(json!({ "verify": { "probation": "0s" } }), &web("1", "")) else {
        return;
    };
    shell(&sandbox, "mkdir flags; touch flags/up");
    push(&sandbox, &web("1", &more));
    sandbox.renew(["sync"]).expect(0);
    listen(&sandbox);
    shell(&sandbox, "rm flags/up");
    // renew excuses a crash loop in the first two minutes of an engine.
    wait_for("a sync to see the loop", 300, || (sandbox.renew(["sync"]).code == 2).then_some(()));
    let told = notices(&sandbox, 1).remove(0);
    assert!(told.contains("Last output of web: the books are damaged"), "{told}");
    assert!(!told.contains("ommit") && events(&sandbox, "failed")[0]["commit"].is_null(), "{told}");
    sandbox.renew(["why", "app"]).shows(&["| the books are damaged"]);
}

#[test]
fn a_low_disk_is_told_once_and_ends_with_a_margin() {
    let Some(sandbox) = needs::root().then(|| running(json!({}), &web("1", ""))).flatten() else {
        return;
    };
    sandbox.amend_config(|config| config["disk_floor"] = json!("20MiB"));
    let script = r#"mv state old; mkdir state; mount -t tmpfs -o size=64m,mode=700 tmpfs state
        cp -a old/. state
        for used in 30 50 55 42 30 50; do
            fallocate -l ${used}m state/new; mv state/new state/filler
            echo "$used: $("$@" sync; echo "sync $?"; "$@" status --check >/dev/null; echo "check $?")" | tr '\n' ' '
            echo; rm state/filler
        done
        grep -c '"event":"disk_low"' state/events.jsonl"#;
    sandbox.write("fill.sh", script);
    let shown = sandbox.renew_by_shell(r#"exec unshare --mount sh fill.sh "$@""#, []).expect(0);
    let lines = Vec::from_iter(shown.stdout.lines().map(str::trim));
    assert!(
        lines[1].contains("less than disk_floor") && lines[1].ends_with("sync 0 check 2"),
        "{shown}"
    );
    assert!(lines[4].contains("resolved") && lines[4].ends_with("sync 0 check 0"), "{shown}");
    let silent = [lines[0], lines[2], lines[3], lines[6]];
    assert_eq!(silent, ["30: sync 0 check 0", "55: sync 0 check 2", "42: sync 0 check 2", "2"]);
}

#[test]
fn a_container_that_the_list_of_a_full_disk_calls_exited_has_its_real_health() {
    let Some(host) = needs::programs(&["curl"]).then(SickHost::open).flatten() else { return };
    let (sandbox, engine) = (&host.sandbox, host.sandbox.engine_socket());
    let (socket, behind) = (sandbox.root().join("stale.sock"), engine.clone());
    Front::unix(&socket, Path::new(&engine), move |line, _| {
        let Some(path) = line.split(' ').nth(1).filter(|it| it.contains("/containers/json")) else {
            return Turn::Pass;
        };
        let mut curl = Command::new("curl");
        curl.args(["-sg", "--unix-socket", &behind, &format!("http://engine{path}")]);
        let mut list = run(curl).expect(0).json();
        for it in list.as_array_mut().expect("a list") {
            (it["State"], it["Status"]) = (json!("exited"), json!("Exited (137) 5 minutes ago"));
        }
        let body = list.to_string();
        Turn::Answer(format!("HTTP/1.0 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
    });
    host.set("shop-worker", "unhealthy");
    let stale = format!("unix://{}", socket.display());
    let status = sandbox.renew_with(["status", "--json"], &[("DOCKER_HOST", &stale)]).json();
    let parts = status["services"][0]["compose_services"].as_array().expect("a list").iter();
    let health = Vec::from_iter(parts.map(|it| text(it, "/health")));
    assert_eq!(health, ["running", "healthy", "unhealthy"], "db, web and worker: {status}");
}
