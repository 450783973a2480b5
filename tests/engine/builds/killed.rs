//! The kill matrix for a run that builds. Each point gets a host of its own, so only every eighth is
//! run; `make chaos` runs all with `STRIDE=1`.

use super::shop::{self, DOCKERFILE, image_id, private_names, version};
use crate::chaos::{Point, Traps};
use crate::faults::killed_in_remedy::at_each_point;
use crate::support::text;

/// Kills the run that deploys version 2 with this Dockerfile. Two runs later the host has to be at
/// the `expected` result and version. Returns false if the run has no such point.
fn survives(point: Point, dockerfile: &str, expected: (&str, &str)) -> bool {
    let Some(sandbox) = shop::running() else { return false };
    let traps = Traps::install(&sandbox, None);
    sandbox.amend_config(|config| config["docker"] = serde_json::json!({ "host": traps.engine() }));
    let db = sandbox.ids().remove("db");
    sandbox.commit(&[("web/Dockerfile", dockerfile), ("web/version", "2")], "New code");
    let killed = traps.sync_with_fault(&sandbox, point);
    assert!(killed.reached || point.nth > 1, "{point}: nothing was killed\n{}", killed.output);
    let [first, second] = [(); 2].map(|()| sandbox.renew(["sync", "--json"]));
    let log = format!("{point}\n{}\n{first}\n{second}", killed.output);

    let report = second.json();
    assert_eq!(
        (text(&report, "/services/0/result"), version(&sandbox).as_str()),
        expected,
        "{log}"
    );
    assert_eq!(sandbox.ids().remove("db"), db, "{log}");
    let runs = text(&sandbox.container("web"), "/Image").to_owned();
    assert_eq!(image_id(&sandbox, "SANDBOX-web"), runs, "{log}");
    assert_eq!((sandbox.containers().len(), private_names(&sandbox)), (2, Vec::new()), "{log}");
    for folder in ["tmp", "running"] {
        let left = std::fs::read_dir(sandbox.state().join(folder)).expect("a folder");
        assert_eq!(left.count(), 0, "{folder}: {log}");
    }
    killed.reached
}

#[test]
fn a_build_is_deployed_after_any_kill() {
    at_each_point(&|point| survives(point, DOCKERFILE, ("ok", "2")));
}

#[test]
fn a_bad_build_is_rolled_back_after_any_kill() {
    at_each_point(&|point| {
        survives(point, &format!("{DOCKERFILE}CMD exit 3\n"), ("quarantined", "1"))
    });
}
