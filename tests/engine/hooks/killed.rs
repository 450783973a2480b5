//! The kill matrix for a change with a `pre_start` hook. Only every eighth point is run, and all with
//! `STRIDE=1 make current TESTS=hooks::killed`.

use serde_json::json;

use super::stack::{PRE_START, commit, pre_start, ran, running};
use crate::chaos::{Point, Traps};
use crate::faults::killed_in_remedy::at_each_point;
use crate::support::{Sandbox, text};

/// Kills the run that deploys a new image with the hook `word`. Two runs later the service has to
/// have the `expected` result, and these hooks have run. Returns false if the run has no such point.
fn survives(point: Point, word: &str, expected: (&str, &str)) -> bool {
    let Some(sandbox) = running(json!({}), &[]) else { return false };
    let traps = Traps::install(&sandbox, None);
    sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
    sandbox.write("out/bad", "");
    // After a moved tag, a failed hook would get a second try with the old image.
    sandbox.publish("web:2");
    sandbox.commit(&[(".env", "TAG=2")], "Another tag");
    commit(&sandbox, &[&pre_start(&[word])]);
    let killed = traps.sync_with_fault(&sandbox, point);
    let [first, second] = [(); 2].map(|()| sandbox.renew(["sync", "--json"]));
    let log = format!("{point}\n{}\n{first}\n{second}", killed.output);
    assert_eq!((text(&second.json(), "/services/0/result"), &*ran(&sandbox)), expected, "{log}");
    sandbox.runs(&["db", "web"]);
    killed.reached
}

#[test]
fn a_hook_runs_once_after_any_kill() {
    let Some(()) = Sandbox::with_compose(PRE_START).map(drop) else { return };
    at_each_point(&|point| survives(point, "new", ("ok", "new")));
}

#[test]
fn a_failed_hook_runs_once_and_is_rolled_back_after_any_kill() {
    let Some(()) = Sandbox::with_compose(PRE_START).map(drop) else { return };
    at_each_point(&|point| survives(point, "bad", ("quarantined", "bad old")));
}
