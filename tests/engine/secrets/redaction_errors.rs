//! The rest of the tables of `canary.rs`: every error that a secret can cause, and everybody who can repeat one.

use serde_json::json;

use crate::secrets::canary::{BAD, REFUSED, Stage, service};
use crate::support::Endpoint;

#[test]
fn what_compose_refuses_is_told_without_the_secret() {
    let Some(mut stage) = Stage::open() else { return };
    stage.play_cases(REFUSED);
    stage.assert_nothing_leaked();
}

#[test]
fn what_cannot_be_had_or_does_not_live_is_told_without_the_secret() {
    let Some(mut stage) = Stage::open() else { return };
    stage.play_cases(BAD);
    stage.assert_nothing_leaked();
}

/// Prints what it can read, and objects.
const SCRIPT: &str =
    "#!/bin/sh\ncat good/.env good/secret.txt good/web.env; base64 good/secret.txt; exit 3\n";

#[test]
fn scripts_and_peers_are_quoted_without_the_secret() {
    let Some(mut stage) = Stage::open() else { return };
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
    stage.sandbox.config(json!([service("good", &scripts), service("gate", &health)]));
    stage.sandbox.commit(&[("script.sh", SCRIPT)], "A script");
    names.iter().for_each(|name| stage.push(name, &web("one")));
    let document = stage.play();
    assert!(document["exit_code"] == 0, "{document:#}");
    names.iter().for_each(|name| stage.push(name, &web("two")));
    let document = stage.play();
    stage.ask(&names);
    assert_eq!(document["services"][0]["error"]["reason"], "pre_script", "{document:#}");
    assert_eq!(document["services"][1]["gate"], "refused", "{document:#}");
    stage.assert_nothing_leaked();
}
