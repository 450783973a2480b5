//! A host so busy that its engine learns late of an exit.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::fixtures::{THREE, three_running};
use crate::support::http::Answer;
use crate::support::{Front, Turn, needs};

/// The time for which an inspection is repeated. It is longer than verification and soak together.
const LAG: Duration = Duration::from_secs(10);

#[test]
fn an_exit_that_the_engine_reports_late_passes_no_soak() {
    let Some(sandbox) = three_running() else { return };
    let pid = sandbox.container("web")["State"]["Pid"].clone();
    let cgroup = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    if !cgroup.contains(&sandbox.ids()["web"][0]) {
        return needs::left_out("the engine's processes cannot be seen from here");
    }
    let (socket, old) = (sandbox.engine_socket(), sandbox.ids());
    let repeated = Arc::new(Mutex::new(None));
    let (engine, first) = (socket.clone(), Arc::clone(&repeated));
    let front =
        Front::unix(&sandbox.root().join("slow.sock"), socket.as_ref(), move |line, head| {
            let is_new = !old.values().flatten().any(|id| line.contains(id.as_str()));
            let is_inspection = line.ends_with("/json")
                && line.contains("/containers/")
                && !line.ends_with("/containers/json");
            if !(is_new && is_inspection && head.contains("agent: renew")) {
                return Turn::Pass;
            }
            let stream = std::os::unix::net::UnixStream::connect(&engine).expect("the engine");
            let request = format!("{line} HTTP/1.0\r\n\r\n");
            let (now, mut first) =
                (Answer::exchange(stream, &request).body, first.lock().expect("a look"));
            if first.is_none() && now.contains(r#""Running":true"#) {
                *first = Some((Instant::now(), now));
            }
            match first.as_ref().filter(|(at, _)| at.elapsed() < LAG) {
                Some((_, body)) => Turn::Answer(format!(
                    "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                )),
                None => Turn::Pass,
            }
        });
    sandbox.amend_config(|config| {
        config["docker"] = json!({ "host": format!("unix://{}", front.address) });
        config["defaults"]["verify"]["soak"] = json!("6s");
    });
    let exits = format!("{THREE}    command: [sh, -c, 'sleep 4; exit 1']\n");
    sandbox.commit(&[("compose.yaml", &exits)], "A web that exits");
    sandbox.renew(["sync", "--json"]).expect(2).shows(&["rolled_back"]);
    assert!(repeated.lock().expect("a look").is_some(), "no inspection was repeated");
}
