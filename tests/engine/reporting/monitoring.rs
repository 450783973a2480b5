//! Metrics under the real promtool and Prometheus, the shipped rules and dashboard, and the heartbeat.

use std::collections::BTreeSet;
use std::net::{SocketAddrV4, TcpStream};
use std::process::Command;

use serde_json::{Value, json};

use crate::support::http::{ask, sample};
use crate::support::{Endpoint, Running, Sandbox, free_address, run, wait_for};

const ALERTS: &str = include_str!("../../../docs/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../../../docs/monitoring/dashboard.json");
const PAGE: &str = include_str!("../../../docs/reference/metrics.md");

/// The metric families that a text names.
fn families(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let names = words.filter(|word| word.starts_with("renew_"));
    names.map(|name| name.trim_end_matches("_sum").trim_end_matches("_count")).collect()
}

#[track_caller]
fn lint(sandbox: &Sandbox, metrics: &str) {
    sandbox.write("renew.prom", metrics);
    let mut shell = Command::new("sh");
    shell.args(["-c", "promtool check metrics < renew.prom"]).current_dir(sandbox.root());
    assert_eq!(run(shell).expect(0).stderr.trim(), "");
}

/// Starts a Prometheus that scrapes `target` and evaluates the shipped rules.
fn prometheus(sandbox: &Sandbox, target: SocketAddrV4) -> (Running, SocketAddrV4) {
    let config = json!({
        "global": { "scrape_interval": "1s", "evaluation_interval": "1s" },
        "rule_files": ["alerts.yml"],
        "scrape_configs": [{ "job_name": "renew", "static_configs": [{ "targets": [target] }] }],
    });
    sandbox.write("alerts.yml", ALERTS);
    sandbox.write("prometheus.yml", &config.to_string());
    let (address, mut command) = (free_address(), Command::new("prometheus"));
    command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=tsdb"]);
    command.arg(format!("--web.listen-address={address}")).current_dir(sandbox.root());
    let server = Running::start(command);
    wait_for("Prometheus", 300, || {
        TcpStream::connect(address)
            .ok()
            .filter(|_| ask(address, "GET /-/ready", "", "").status == 200)
    });
    (server, address)
}

fn query(prometheus: SocketAddrV4, expression: &str) -> Vec<Value> {
    let escaped: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let answer = ask(prometheus, &format!("GET /api/v1/query?query={escaped}"), "", "");
    answer.json()["data"]["result"].as_array().unwrap_or_else(|| panic!("{answer:?}")).clone()
}

fn wait_for_alerts(prometheus: SocketAddrV4, expected: &[&str]) {
    wait_for(&format!("exactly {expected:?}"), 120, || {
        let alerts = query(prometheus, "ALERTS");
        let names = alerts.iter().filter_map(|alert| alert["metric"]["alertname"].as_str());
        names.collect::<BTreeSet<_>>().iter().eq(expected).then_some(())
    });
}

#[test]
fn prometheus_scrapes_failures_and_the_shipped_rules_and_panels_show_them() {
    let Some(sandbox) = Sandbox::open() else { return };
    lint(&sandbox, &sandbox.renew(["metrics"]).expect(0).stdout);
    assert!(!sandbox.state().exists(), "it only reads");
    sandbox.publish("web:1");
    let good = "services:\n  web:\n    image: IMAGES/web:1\n";
    sandbox.commit(&[("compose.yaml", good)], "Good");
    sandbox.renew(["sync"]).expect(0);
    sandbox.commit(&[("compose.yaml", &format!("{good}    command: [/missing]\n"))], "Bad");
    sandbox.renew(["sync"]).expect(2);
    sandbox.renew(["sync"]).expect(2);
    let stored = sandbox.renew(["metrics"]).expect(0).stdout;
    lint(&sandbox, &stored);
    let of_app = |name| sample(&stored, &format!("renew_{name}{{service=\"app\"}}"));
    assert_eq!(["changes_total", "rollbacks_total", "quarantined"].map(of_app), [1.0; 3]);
    let allowed =
        of_app("service_overdue_timestamp_seconds") - of_app("service_last_run_timestamp_seconds");
    assert!((360.0..=540.0).contains(&allowed), "three ticks, three minutes apart: {allowed}");
    assert_eq!(sample(&stored, "renew_up"), 0.0);

    // The metrics of newer tags exist only after a check.
    sandbox.amend_config(|config| config["outdated"] = json!({ "schedule": "@every 2s" }));
    let (daemon, address) = sandbox.start_listening();
    let served = wait_for("a check for newer tags", 300, || {
        Some(ask(address, "GET /metrics", "", "").body).filter(|it| it.contains("renew_outdated"))
    });
    lint(&sandbox, &served);
    assert_eq!(families(PAGE), families(&served));
    for shipped in [ALERTS, DASHBOARD].map(families) {
        assert!(shipped.len() > 5 && shipped.is_subset(&families(&served)), "{shipped:?}");
    }
    let (_server, prometheus) = prometheus(&sandbox, address);
    wait_for_alerts(prometheus, &["RenewQuarantined"]);
    let dashboard: Value = serde_json::from_str(DASHBOARD).expect("JSON");
    for panel in dashboard["panels"].as_array().expect("panels") {
        for target in panel["targets"].as_array().expect("targets") {
            let expression = target["expr"].as_str().expect("a query").replace("$instance", ".*");
            wait_for(&expression, 60, || query(prometheus, &expression).pop());
        }
    }

    sandbox.remote_down();
    sandbox.control("POST /services/app/sync", "");
    sandbox.amend_config(|config| config["workers"] = json!("many"));
    wait_for_alerts(prometheus, &["RenewConfigRejected", "RenewFetchFailing", "RenewQuarantined"]);
    daemon.terminate();
    wait_for_alerts(prometheus, &["RenewDown"]);
    assert_eq!(sample(&sandbox.renew(["metrics"]).expect(0).stdout, "renew_config_ok"), 0.0);
}

#[test]
fn a_failing_heartbeat_is_reported_once_and_without_its_token() {
    let Some(sandbox) = Sandbox::open() else { return };
    let (daemon, _) = sandbox.start_listening();
    let receiver = Endpoint::at("127.0.0.1");
    receiver.says(500);
    let url = receiver.url() + "/5f1c0e7a-token";
    sandbox.amend_config(|config| config["heartbeat"] = json!({ "url": url, "interval": "1s" }));
    wait_for("four failures", 120, || {
        (sandbox.metric("renew_heartbeat_failures_total") >= 4.0).then_some(())
    });
    receiver.says(200);
    let events = wait_for("the recovery", 120, || {
        Some(sandbox.control("GET /events", "").body).filter(|text| text.contains("\"recovered\""))
    });
    assert_eq!(events.matches(r#""event":"failed""#).count(), 1, "{events}");
    let status = sandbox.control("GET /status", "").body;
    daemon.terminate();
    let all = daemon.finish().expect(0).stderr + &events + &status;
    assert!(all.contains("fails: status 500") && !all.contains("5f1c0e7a"), "{all}");
}

#[test]
fn a_long_run_does_not_hide_a_fetch_that_failed_meanwhile() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.config(json!([
        { "name": "slow", "compose_files": ["slow.yaml"] },
        { "name": "other", "compose_files": ["other.yaml"], "mode": "observe" },
    ]));
    sandbox.publish("web:1");
    let stack = |name| format!("services:\n  {name}:\n    image: IMAGES/web:1\n");
    sandbox.commit(&[("slow.yaml", &stack("web")), ("other.yaml", &stack("db"))], "Two stacks");
    let gate = Endpoint::at("127.0.0.1");
    gate.says(503);
    sandbox.amend_config(|config| {
        config["services"][0]["health"] = json!({ "local_url": gate.url() });
        config["services"][0]["verify"] = json!({ "timeout": "10m" });
    });
    let slow = sandbox.start_renew(["sync", "slow"]);
    wait_for("the fetch", 300, || sandbox.host.join("slow.yaml").exists().then_some(()));
    sandbox.remote_down();
    sandbox.renew(["sync", "other"]).expect(1);
    gate.says(200);
    slow.finish().expect(0);
    assert_eq!(sample(&sandbox.renew(["metrics"]).expect(0).stdout, "renew_fetch_ok"), 0.0);
}

#[test]
fn a_quarantine_does_not_hide_runs_that_fail() {
    let mut tests = Vec::new();
    for (state, alerts) in [("quarantined", 0), ("rolled_back", 0), ("failed", 1)] {
        let series = ["failing{service='a'}", &format!("state{{service='a',state='{state}'}}")];
        let mut input = series.map(|name| format!("renew_service_{name}")).to_vec();
        input.push("renew_quarantined{service='a'}".to_owned());
        let input = input.iter().map(|series| json!({ "series": series, "values": "1x20" }));
        let expr = "count(ALERTS{alertname='RenewServiceFailing'}) or vector(0)";
        let samples = json!([{ "labels": "{}", "value": alerts }]);
        tests.push(json!({
            "interval": "1m", "input_series": Vec::from_iter(input),
            "promql_expr_test": [{ "expr": expr, "eval_time": "20m", "exp_samples": samples }],
        }));
    }
    test_rules(&tests);
}

#[test]
fn an_outage_fires_an_alert_and_a_check_that_has_never_passed_does_not() {
    let web = "service='a',project='a',compose_service='web'";
    let mut tests = Vec::new();
    for (health, git, further, alert) in [
        ("unhealthy", "matches", "up", None),
        (
            "unhealthy",
            "matches",
            "needs_human{service='a',reason='stays_unhealthy'}",
            Some("Unhealthy"),
        ),
        ("crashing", "matches", "up", Some("ContainerDown")),
        ("down", "matches", "up", Some("ContainerDown")),
        ("down", "waiting", "up", None),
        ("down", "matches", "service_state{service='a',state='paused'}", None),
        ("down", "matches", "service_failing{service='a'}", Some("ServiceFailing")),
        ("stopped", "matches", "up", None),
    ] {
        let input = [
            format!("renew_compose_service_health{{{web},health='{health}'}}"),
            format!("renew_compose_service_git{{{web},git='{git}'}}"),
            format!("renew_{further}"),
        ];
        let input = input.map(|series| json!({ "series": series, "values": "1x20" }));
        let firing = alert
            .map(|name| json!({ "labels": format!("{{alertname='Renew{name}'}}"), "value": 1 }));
        let expr = "count by (alertname) (ALERTS{alertstate='firing'})";
        tests.push(json!({
            "interval": "1m", "input_series": input,
            "promql_expr_test": [{ "expr": expr, "eval_time": "20m", "exp_samples": Vec::from_iter(firing) }],
        }));
    }
    test_rules(&tests);
}

fn test_rules(tests: &[Value]) {
    let dir = tempfile::tempdir().expect("a folder");
    let file = json!({ "rule_files": ["alerts.yml"], "tests": tests }).to_string();
    for (name, text) in [("alerts.yml", ALERTS), ("tests.yml", &file)] {
        std::fs::write(dir.path().join(name), text).expect("a file");
    }
    let mut promtool = Command::new("promtool");
    promtool.args(["test", "rules", "tests.yml"]).current_dir(dir.path());
    run(promtool).expect(0);
}
