//! A new stack asks the engine who holds its ports and data, and does not list the whole host.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::{Value, json};

use super::writers::finds_the_writers_of_a_folder;
use crate::support::{Front, Sandbox, Turn, free_address, wait_for};

const STACKS: usize = 5;

/// Pushes stacks that each have a port, and write a folder below `data`.
fn host() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let mut services = Vec::new();
    for n in 0..STACKS {
        let (path, data) = (format!("SANDBOX-{n}/compose.yaml"), sandbox.root().join("data"));
        fs::create_dir_all(data.join(n.to_string())).expect("a folder");
        let web = json!({
            "image": "IMAGES/web:1", "network_mode": "bridge",
            "ports": [format!("{}:80", free_address())],
            "volumes": [format!("{}/{n}:/data", data.display())],
        });
        sandbox.commit(&[(&path, &json!({ "services": { "web": web } }).to_string())], "A stack");
        services.push(json!({ "name": format!("s{n}"), "compose_files": [path] }));
    }
    sandbox.config(Value::Array(services));
    Some(sandbox)
}

#[test]
fn the_lists_of_the_host_in_a_first_start_do_not_grow_with_its_stacks() {
    let Some(sandbox) = host() else { return };
    let socket = sandbox.root().join("engine.sock");
    let engine = Front::unix(&socket, sandbox.engine_socket().as_ref(), |_, _| Turn::Pass);
    sandbox.amend_config(|config| {
        config["docker"] = json!({ "host": format!("unix://{}", socket.display()) });
        config["run_on_start"] = true.into();
        config["heal_on_events"] = false.into();
        config["defaults"]["schedule"] = "@yearly".into();
    });
    let daemon = sandbox.start_renew(["run"]);
    let has_run = |n| sandbox.state().join(format!("history/s{n}.json")).exists();
    wait_for("a run of every service", 240, || (0..STACKS).all(has_run).then_some(()));
    daemon.terminate();
    daemon.finish().expect(0);
    assert_eq!(sandbox.containers().len(), STACKS);
    let mut lists = engine.asked();
    lists.retain(|line| {
        ["containers/json", "containers/json?all=1", "com.docker.compose.project%22%5d"]
            .iter()
            .any(|whole| line.to_lowercase().trim_end_matches("%7d").ends_with(whole))
    });
    assert!((1..STACKS).contains(&lists.len()), "{lists:#?}");
}

#[test]
fn a_twin_that_writes_the_same_folder_through_a_link_is_found() {
    let Some(sandbox) = host() else { return };
    let link = sandbox.root().join("link");
    symlink(sandbox.root().join("data/3"), &link).expect("a link");
    let web = json!({ "image": "IMAGES/web:1", "volumes": [format!("{}:/data", link.display())] });
    let twin = json!({ "name": "SANDBOX-twin", "services": { "web": web } });
    sandbox.write("twin.yaml", &sandbox.fill(&twin.to_string()));
    sandbox.renew_by_shell("docker compose -f twin.yaml up -d", []).expect(0);
    let run = sandbox.renew(["sync", "--json"]).expect(2).json();
    assert_eq!(run["services"][3]["error"]["reason"], "runs_already", "{run}");
    assert_eq!(sandbox.containers().len(), STACKS, "the twin, and all stacks but one");
}

/// Stands in for podman 5, which other tests run: it calls itself so, and finds no path of the host.
#[test]
fn an_engine_whose_filter_finds_no_path_hides_no_writer() {
    let Some(sandbox) = Sandbox::open() else { return };
    let info = sandbox.docker(["info", "--format", "{{json .}}"]);
    let mut info: Value = serde_json::from_str(&info).expect("JSON");
    info["BuildahVersion"] = "1.39.3".into();
    let answer = |body: &str| {
        let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nConnection: close";
        Turn::Answer(format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
    };
    let socket = sandbox.root().join("engine.sock");
    let engine =
        Front::unix(&socket, sandbox.engine_socket().as_ref(), move |line, _| match line {
            _ if line.ends_with("/info") => answer(&info.to_string()),
            _ if line.contains("%22volume%22") && line.contains("%2F") => answer("[]"),
            _ => Turn::Pass,
        });
    finds_the_writers_of_a_folder(&sandbox, &engine.address);
}
