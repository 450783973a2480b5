//! A stack costs the same on a large host as on a small one. That is counted, and not timed.

use std::fs;

use serde_json::json;

use crate::support::{Sandbox, wait_for};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Checkout {
    /// The remote has one more commit, which bumps one stack.
    Behind,
    /// A mounted file of one stack has been edited.
    Edited,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Stacks {
    Down,
    StartedByHand,
}

fn stack(index: usize, tag: u32) -> (String, String) {
    let text = format!(
        "name: SANDBOX-{index}\nservices: {{web: {{image: 'IMAGES/web:{tag}', network_mode: none, \
         stop_grace_period: 0s, healthcheck: {{test: [NONE]}}, volumes: ['./conf:/conf:ro']}}}}"
    );
    (format!("apps/s{index}/compose.yaml"), text)
}

fn push(sandbox: &Sandbox, files: &[(String, String)]) {
    sandbox.commit(&Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text))), "Stacks");
}

/// The runs of `compose config`, of compose and of git in a daemon's first round, for each stack.
fn first_round(n_stacks: usize, stacks: Stacks, checkout: Checkout) -> Option<[f64; 3]> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.publish("web:2");
    sandbox.config(json!([{ "discover": "apps/*", "schedule": "@every 365d" }]));
    sandbox.amend_config(|config| config["run_on_start"] = json!(true));
    let conf = |index| (format!("apps/s{index}/conf"), "first\n".to_owned());
    push(&sandbox, &Vec::from_iter((0..n_stacks).flat_map(|it| [stack(it, 1), conf(it)])));
    sandbox.host_pull();
    for index in (0..n_stacks).filter(|_| stacks == Stacks::StartedByHand) {
        let up = format!("-f apps/s{index}/compose.yaml up -d");
        sandbox.compose_with_plugins(&up, &[]).expect(0);
    }
    match checkout {
        Checkout::Behind => push(&sandbox, &[stack(n_stacks - 1, 2)]),
        Checkout::Edited => {
            fs::write(sandbox.host.join(conf(n_stacks - 1).0), "mine\n").expect("a file")
        }
    }
    sandbox.forget_started();
    let git_calls = sandbox.records_git_calls();
    let daemon = sandbox.start_renew(["run"]);
    wait_for("the first round", 900, || {
        let has_record = |it| sandbox.state().join(format!("history/s{it}.json")).exists();
        (0..n_stacks).all(has_record).then_some(())
    });
    drop(daemon);
    let started = sandbox.started();
    let n_configs = started.iter().filter(|it| it.line.contains(" config")).count();
    let n_git = fs::read_to_string(git_calls).expect("the calls").lines().count();
    Some([n_configs, started.len(), n_git].map(|count| count as f64 / n_stacks as f64))
}

#[track_caller]
fn assert_no_growth(stacks: Stacks, checkout: Checkout) {
    let [Some(small), Some(large)] = [4, 16].map(|n| first_round(n, stacks, checkout)) else {
        return;
    };
    eprintln!("{stacks:?} {checkout:?}: {small:?} with 4 stacks, {large:?} with 16");
    assert!(
        small.iter().zip(large).all(|(small, large)| large <= small * 1.5),
        "{small:?} {large:?}"
    );
    assert!(small[0] >= 1.0 && small[0].max(large[0]) <= 5.0, "{small:?} {large:?}");
}

#[test]
fn a_first_start_behind_the_remote() {
    assert_no_growth(Stacks::Down, Checkout::Behind);
}

#[test]
fn a_first_start_with_an_edit() {
    assert_no_growth(Stacks::Down, Checkout::Edited);
}

#[test]
fn a_takeover_behind_the_remote() {
    assert_no_growth(Stacks::StartedByHand, Checkout::Behind);
}

#[test]
fn a_takeover_with_an_edit() {
    assert_no_growth(Stacks::StartedByHand, Checkout::Edited);
}
