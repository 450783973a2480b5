//! The route on which a commit arrives by `renew push`, and the fault hits the daemon.

use std::fs;

use rustix::process::Signal;

use super::super::point::Point;
use super::super::traps::FaultedRun;
use super::World;
use crate::support::{Running, text};

impl World {
    /// Pushes the author's commit to a daemon, with the fault of `point`. The operator then asks the
    /// restarted daemon for the run, and pushes again only if the host does not know it.
    pub(super) fn run_push_route(&self, point: Point) -> Result<FaultedRun, String> {
        let sandbox = &self.sandbox;
        let config = fs::read_to_string(sandbox.root().join("renew.json")).expect("a file");
        let daemon = sandbox.start_enrolled().may_end_by(&[Signal::KILL]);
        let push = sandbox.operator("ann", "push web1 --json --timeout 1s", &[]);
        let faulted = self.traps.push_with_fault(&daemon, push, point);
        stop(daemon);

        let daemon = sandbox.start_listener(&[]);
        let first = faulted.output.json();
        let mut last =
            sandbox.as_operator(&format!("push result web1 {} --json", text(&first, "/run")));
        if last.json()["hosts"][0]["error"]["reason"] == "not_found" {
            let target = &sandbox.renew(["status", "--json"]).json()["pushed"]["commit"];
            if *target == first["commit"] {
                return Err(format!("the host took the push, and denies its run:\n{last}"));
            }
            last = sandbox.as_operator("push web1 --json");
        }
        stop(daemon);
        sandbox.write("renew.json", &config);
        let answer = &last.json()["hosts"][0]["answer"];
        // After a kill between record and history the result is `ok`. A fault that hit a child of the
        // daemon is a failed run, which the next one repairs.
        match (answer["result"].as_str(), &answer["services"][0]["release"]["commit"]) {
            (Some("changed" | "ok"), release) if *release == first["commit"] => Ok(faulted),
            (Some("failed"), _) => Ok(faulted),
            _ => Err(format!("the operator gets no true result:\n{}\n{last}", faulted.output)),
        }
    }
}

fn stop(mut daemon: Running) {
    daemon.terminate();
    daemon.wait();
}
