//! The pages with a login: that of one service, and the output of its containers.

use std::net::TcpStream;

use serde_json::json;

use super::{Needs, Trial};
use crate::support::http::ask_once;
use crate::support::{free_address, wait_for};

pub fn measure(trial: &Trial, of_page: Needs, of_output: Needs) {
    let (sandbox, address) = (&trial.sandbox, free_address());
    let origin = format!("http://{address}");
    sandbox.amend_config(|config| {
        config["run_on_start"] = json!(false);
        config["web"] = json!({ "url": origin, "listen": address });
    });
    let granted = sandbox.renew(["access", "grant", "ann", "--act"]).expect(0).stdout;
    let mut words = granted.split_whitespace().skip_while(|word| *word != "Password:");
    let form = format!("name=ann&password={}", words.nth(1).expect("a password"));
    let (daemon, _) = sandbox.start_listening();
    trial.daemon.set(Some(daemon.pid()));
    wait_for("the pages", 60, || TcpStream::connect(address).ok());
    let head = ask_once(address, "POST /login", &format!("Origin: {origin}\r\n"), &form).head;
    let cookie = head.split("Set-").nth(1).and_then(|it| it.split(';').next()).expect("a cookie");
    let cost = |line| {
        trial.mean_cost(&|| {
            assert_eq!(ask_once(address, line, &format!("{cookie}\r\n"), "").status, 200)
        })
    };
    let by_hand = |script| Some(trial.mean_cost(&|| trial.type_in_clone(script)));
    trial.add("the page of app", of_page, cost("GET /services/app"), by_hand("docker compose ps"));
    let logs = by_hand("docker compose logs --tail 100");
    trial.add("the output of app", of_output, cost("GET /services/app/output"), logs);
    trial.daemon.set(None);
    daemon.terminate();
    daemon.finish().expect(0);
}
