//! A webhook for all services of a host: what their runs share, and in which order they go.

use std::fs;
use std::net::SocketAddrV4;

use serde_json::{Value, json};

use crate::support::http::{ask, signature};
use crate::support::{Running, Sandbox, wait_for};

const STACKS: usize = 6;
const LAST: usize = STACKS - 1;
const ALONE: &str = "network_mode: none";

/// A settled host whose daemon runs only when it is asked to.
struct Host {
    _daemon: Running,
    address: SocketAddrV4,
    sandbox: Sandbox,
}

fn push(sandbox: &Sandbox, n: usize, rest: &str) {
    let text = format!("services:\n  web{n}:\n    image: IMAGES/web:1\n    {rest}\n");
    sandbox.commit(&[(&format!("SANDBOX-{n}/compose.yaml"), &text)], "A version");
}

impl Host {
    fn settled(workers: usize) -> Option<Host> {
        let sandbox = Sandbox::open()?;
        sandbox.publish("web:1");
        let service = |n| {
            push(&sandbox, n, ALONE);
            json!({ "name": format!("s{n}"), "compose_files": [format!("{}-{n}/compose.yaml", sandbox.id)] })
        };
        sandbox.config((0..STACKS).map(service).collect());
        sandbox.amend_config(|config| config["workers"] = json!(workers));
        sandbox.renew(["sync"]).expect(0);
        sandbox.records_git_calls();
        let (_daemon, address) = sandbox.start_listening();
        Some(Host { _daemon, address, sandbox })
    }

    /// Sends a webhook. Returns the results of its runs as `NAME RESULT`, in the order of their start.
    fn deliver(&self, body: &str) -> Vec<String> {
        self.results_of(|| self.send(body))
    }

    fn send(&self, body: &str) {
        assert_eq!(ask(self.address, "POST /hook", &signature(body), body).status, 202);
    }

    fn results_of(&self, request: impl FnOnce()) -> Vec<String> {
        let before = self.sandbox.last_runs().expect("a status");
        request();
        wait_for("a run of every service", 300, || {
            self.sandbox
                .last_runs()
                .filter(|now| now.iter().zip(&before).all(|(new, old)| new != old))
        });
        let status = self.sandbox.control("GET /status", "").json();
        let mut services = status["daemon"]["services"].as_array().expect("services").clone();
        let number =
            |it: &Value| it["last"]["run"].as_str()?.rsplit('-').next()?.parse::<u32>().ok();
        services.sort_by_key(number);
        let line = |it: &Value| format!("{} {}", it["name"], it["last"]["result"]).replace('"', "");
        services.iter().map(line).collect()
    }
}

#[test]
fn services_share_one_fetch_and_one_look_that_are_newer_than_the_request() {
    let Some(host) = Host::settled(2) else { return };
    let (sandbox, log) = (&host.sandbox, host.sandbox.root().join("git.log"));
    let count = |verb: &str| fs::read_to_string(&log).expect("a log").matches(verb).count();
    sandbox.commit(&[("README", "Other words")], "Nothing that a stack reads");
    fs::write(&log, "").expect("an empty log");
    host.deliver("1");
    // With `--get-url`, git only reads its configuration.
    assert_eq!(count(" ls-remote ") - count(" ls-remote --get-url "), 1);
    assert_eq!([" fetch ", " ls-tree ", " status "].map(count), [1, 1, 0]);

    // All that the first request has seen is seconds old, and none of it holds any more.
    push(sandbox, LAST, "network_mode: bridge");
    sandbox.docker(["rm", "-f", &sandbox.fill("SANDBOX-3-web3-1")]);
    host.deliver("2");
    assert_eq!(sandbox.container("web5")["HostConfig"]["NetworkMode"], "bridge");
    sandbox.runs(&["web3"]);

    let file = sandbox.host.join(sandbox.fill("SANDBOX-4/compose.yaml"));
    fs::remove_file(&file).expect("a local edit");
    host.deliver("3");
    assert!(file.exists());
}

#[test]
fn at_most_fifteen_git_processes_come_before_the_compose_up_of_a_bump() {
    let Some(host) = Host::settled(2) else { return };
    let sandbox = &host.sandbox;
    sandbox.commit(&[("SANDBOX-5/conf/site.txt", "A mounted file")], "A folder");
    let mut tries = Vec::new();
    // The first bump has more to read, and on a busy machine the head start may run out.
    let is_met = (0..8).any(|version| {
        let rest = format!("{ALONE}\n    hostname: v{version}\n    volumes: ['./conf:/conf:ro']");
        push(sandbox, LAST, &rest);
        let send = || host.send(&version.to_string());
        host.results_of(|| tries.push(sandbox.git_calls_before_up(send)));
        assert_eq!(sandbox.container("web5")["Config"]["Hostname"], format!("v{version}"));
        tries[version].len() <= 15
    });
    assert!(is_met, "{:#?}", tries.last());
}

#[test]
fn an_edit_that_comes_after_the_look_of_another_service_is_saved() {
    let Some(host) = Host::settled(1) else { return };
    let sandbox = &host.sandbox;
    let (wrapper, file) = (sandbox.root().join("bin/git"), sandbox.fill("SANDBOX-5/compose.yaml"));
    let edit = format!(
        "case \"$*\" in *'renew: follow'*) echo '# by hand' >>'{}' ;; esac\nexec ",
        sandbox.host.join(&file).display()
    );
    let script = fs::read_to_string(&wrapper).expect("the wrapper");
    fs::write(&wrapper, script.replacen("exec ", &edit, 1)).expect("a wrapper");
    push(sandbox, LAST, "network_mode: bridge");
    assert_eq!(host.deliver("1")[..2], ["s0 ok", "s5 changed"]);
    assert_eq!(sandbox.container("web5")["HostConfig"]["NetworkMode"], "bridge");
    let saved = ["for-each-ref", "--format=%(refname)", "refs/renew/saved"];
    let saved = format!("{}:{file}", sandbox.git(&sandbox.host, &saved));
    assert!(sandbox.git(&sandbox.host, &["show", &saved]).ends_with("# by hand"));
}

#[test]
fn a_touched_service_goes_first_but_after_one_whose_network_it_lacks() {
    let Some(host) = Host::settled(1) else { return };
    let sandbox = &host.sandbox;
    push(sandbox, 3, "networks: [default]");
    assert_eq!(host.deliver("1")[..3], ["s0 ok", "s3 changed", "s1 ok"]);

    sandbox.docker(["rm", "-f", &sandbox.fill("SANDBOX-3-web3-1")]);
    sandbox.docker(["network", "rm", &sandbox.fill("SANDBOX-3_default")]);
    push(
        sandbox,
        LAST,
        "networks: [it]\nnetworks:\n  it: {name: SANDBOX-3_default, external: true}",
    );
    assert_eq!(host.deliver("2")[1], "s5 changed");
    sandbox.runs(&["web3", "web5"]);
}

#[test]
fn runs_with_orphans_resolve_each_changed_stack_once() {
    let Some(host) = Host::settled(1) else { return };
    let sandbox = &host.sandbox;
    for version in ["2", "3"] {
        for n in 0..3 {
            let text = format!(
                "services: {{app{n}: {{image: 'IMAGES/web:1', {ALONE}, hostname: v{version}}}}}"
            );
            sandbox.commit(&[(&format!("SANDBOX-{n}/compose.yaml"), &text)], "Another name");
        }
        sandbox.forget_started();
        host.deliver(version);
        let started = sandbox.started();
        assert_eq!(
            started.iter().filter(|it| it.line.contains(" config ")).count(),
            3,
            "{started:#?}"
        );
        assert_eq!(sandbox.container("app2")["Config"]["Hostname"], format!("v{version}"));
    }
}
