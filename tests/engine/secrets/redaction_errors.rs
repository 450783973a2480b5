//! The full tables of `canary.rs`: every error that can quote a secret, and the output of scripts and peers.

use serde_json::json;

use crate::secrets::canary::{BAD, Fixture, REFUSED, service};
use crate::support::Endpoint;

#[test]
fn errors_of_compose_are_reported_without_the_secret() {
    let Some(mut fixture) = Fixture::open() else { return };
    fixture.run_cases(REFUSED);
    fixture.assert_nothing_leaked();
}

#[test]
fn blocked_and_failed_changes_are_reported_without_the_secret() {
    let Some(mut fixture) = Fixture::open() else { return };
    fixture.run_cases(BAD);
    fixture.assert_nothing_leaked();
}

/// Prints the secrets that it can read, and fails.
const SCRIPT: &str =
    "#!/bin/sh\ncat good/.env good/secret.txt good/web.env; base64 good/secret.txt; exit 3\n";

#[test]
fn scripts_and_peers_are_quoted_without_the_secret() {
    let Some(mut fixture) = Fixture::open() else { return };
    let own = Endpoint::at("127.0.0.1");
    let secret = |url: String| {
        let url = url.replace("http://", "http://me:c4n4ryu@");
        url.replace("/health", "/c4n4ryp/health?token=c4n4ryq")
    };
    let web = |label: &str| {
        format!(
            "services:\n  web:\n    image: IMAGES/web:1\n    network_mode: none\n    \
             environment: {{B: '${{B}}'}}\n    env_file: [web.env]\n    secrets: [f]\n    \
             labels: [{label}]\nsecrets: {{f: {{file: ./secret.txt}}}}\n"
        )
    };
    let names = ["good", "gate"];
    let peer = secret("http://127.0.0.2:9/health".to_owned());
    let health = json!({ "health": {
        "local_url": secret(own.url()), "peer_urls": [peer], "timeout": "1s",
    } });
    let scripts = json!({ "pre_script": "script.sh" });
    fixture.sandbox.config(json!([service("good", &scripts), service("gate", &health)]));
    fixture.sandbox.commit(&[("script.sh", SCRIPT)], "A script");
    names.iter().for_each(|name| fixture.push(name, &web("one")));
    let document = fixture.plan_and_sync();
    assert!(document["exit_code"] == 0, "{document:#}");
    names.iter().for_each(|name| fixture.push(name, &web("two")));
    let document = fixture.plan_and_sync();
    fixture.run_reports(&names);
    assert_eq!(document["services"][0]["error"]["reason"], "pre_script", "{document:#}");
    assert_eq!(document["services"][1]["gate"], "refused", "{document:#}");
    fixture.assert_nothing_leaked();
}
