//! A login in a stack of its own, which a real Traefik asks before each request.

use serde_json::{Value, json};

use super::host::{Host, app, behind, impatient, login, report, with};
use super::rounds::{LOGIN, Network, Rounds, Runner, doomed};

const PASSES: &str = "return 200;";
const MIDDLEWARE: &str = "traefik.http.middlewares.sso.forwardauth.address";

fn guarded(name: &str) -> Value {
    behind(&app(name, 200), name, "sso@docker")
}

/// A host on which `auth` guards these apps.
fn with_login(apps: &[&str]) -> Option<Host> {
    let host = Host::with_traefik(&[&[LOGIN], apps].concat())?;
    host.keeps(LOGIN, &login(PASSES), &Value::Null);
    for name in apps {
        host.keeps(name, &guarded(name), &Value::Null);
    }
    host.await_routes();
    Some(host)
}

#[test]
fn a_login_that_silences_all_its_sites_goes_back() {
    let Some(host) = with_login(&["wiki", "blog"]) else { return };
    host.write(LOGIN, &login("return 404;"), &impatient());
    host.push();
    host.sandbox.renew(["plan"]).shows(&["must answer after the change", "wiki.test"]);
    let message = host.is_undone(LOGIN);
    assert!(message.contains("wiki.test, which this login guards"), "{message}");
    assert_eq!(host.status_of("https://blog.test/"), 200);

    let renamed = login(PASSES).to_string().replace("middlewares.sso.", "middlewares.gate.");
    host.undoes(LOGIN, &serde_json::from_str(&renamed).expect("JSON"), &impatient());

    host.keeps(LOGIN, &login("return 401;"), &Value::Null);
    host.has_told("the reply of wiki.test has changed (before: status 200; now: status 401)");
}

#[test]
fn a_login_that_silences_one_site_stays_and_that_site_is_lost() {
    let Some(host) = with_login(&["wiki", "blog"]) else { return };
    host.keeps("wiki", &with(&guarded("wiki"), "/environment/RELEASE", "2"), &doomed());
    host.await_routes();
    let picky = login("if ($http_x_forwarded_host = wiki.test) { return 404; } return 200;");
    host.write(LOGIN, &picky, &doomed());
    host.push();
    let output = host.sync(2);
    report(&output, LOGIN, "changed");
    let error = report(&output, "wiki", "failed")["error"].to_string();
    assert!(error.contains("site_lost") && error.contains("renew rollback auth"), "{error}");
    host.sandbox.renew(["rollback", LOGIN]).expect(0);
    host.serves("wiki", 200);
    host.sandbox.renew(["sync", "wiki"]).expect(0);
}

#[test]
fn a_login_that_the_proxy_names_is_held_without_the_setting() {
    let Some(host) = Host::with_traefik(&["wiki", LOGIN]) else { return };
    let labels = json!({ "traefik.enable": "true", MIDDLEWARE: "http://auth:8080/verify" });
    let mut proxy = with(&host.traefik(&[]), "/labels", labels);
    proxy["labels"]["traefik.http.services.dummy.loadbalancer.server.port"] = json!("1");
    host.keeps("proxy", &proxy, &Value::Null);
    let unlabelled = |verify| with(&login(verify), "/labels", json!({}));
    host.keeps(LOGIN, &unlabelled(PASSES), &Value::Null);
    host.keeps("wiki", &guarded("wiki"), &Value::Null);
    host.sandbox.amend_config(|config| {
        config["defaults"]["verify"].as_object_mut().expect("settings").remove("sites");
        config["services"][1]["verify"] = json!({ "sites": true });
    });
    host.undoes(LOGIN, &unlabelled("return 500;"), &impatient());
}

#[test]
fn a_bad_login_and_a_good_app_take_turns() {
    for bad in [LOGIN, "wiki"] {
        let Some(mut rounds) = Rounds::open(&[LOGIN, "wiki"], Runner::Sync, Network::ByHand) else {
            return;
        };
        let good = if bad == LOGIN { "wiki" } else { LOGIN };
        [bad, good].into_iter().for_each(|name| rounds.stack(name).tag = 2);
        rounds.stack(bad).settings = doomed();
        rounds.publish_bad(bad);
        rounds.publish_good(good);
        rounds.push();
        let output = rounds.host.sync(2);
        report(&output, bad, "rolled_back");
        report(&output, good, "changed");
        assert_eq!(rounds.dead(), [""; 0]);
    }
}

/// A login that listens only after 45 seconds.
fn slow_login() -> Value {
    let mut slow = login(PASSES);
    let script = slow["entrypoint"][2].as_str().expect("a script");
    slow["entrypoint"][2] = json!(format!("sleep 45; {script}"));
    let test = "wget -q -O /dev/null http://127.0.0.1:8080/";
    with(&slow, "/healthcheck", json!({ "test": test, "interval": "2s", "start_period": "2m" }))
}

#[test]
fn a_slow_login_excuses_an_app_and_not_its_own_site() {
    let Some(host) = with_login(&["wiki"]) else { return };
    let settings = json!({ "verify": { "timeout": "30s", "soak": "20s" } });
    host.write("wiki", &with(&guarded("wiki"), "/environment/RELEASE", "2"), &settings);
    let app = host.begin_change("wiki");
    host.write(LOGIN, &slow_login(), &Value::Null);
    let slow = host.begin_change(LOGIN);
    report(&app.finish(), "wiki", "changed");
    report(&slow.finish(), LOGIN, "changed");

    let own_site_dies = login(PASSES).to_string().replace("/ { return 200;", "/ { return 500;");
    let own_site_dies: Value = serde_json::from_str(&own_site_dies).expect("JSON");
    let message = host.undoes(LOGIN, &behind(&own_site_dies, LOGIN, "sso"), &impatient());
    assert!(message.contains("auth.test answered"), "{message}");
}

#[test]
fn one_commit_may_bring_a_slow_login_and_put_an_app_behind_it() {
    let Some(host) = Host::with_traefik(&["wiki"]) else { return };
    host.sandbox.amend_config(|all| all["services"] = Host::services(&["proxy", "wiki", LOGIN]));
    host.write(LOGIN, &slow_login(), &Value::Null);
    host.write("wiki", &guarded("wiki"), &doomed());
    host.push();
    report(&host.sync(0), "wiki", "changed");
    assert_eq!(host.status_of("https://wiki.test/"), 200);
}
