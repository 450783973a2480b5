//! The inputs that lie in the engine or in registries.

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde_json::json;

use super::{Needs, Trial};
use crate::support::LABEL;
use crate::support::far_registry::{FarRegistry, stack_of};
use crate::table::timed;

/// Sends `N` requests to the engine, which is much quicker than as many commands.
fn create(trial: &Trial, request: impl Fn(usize) -> (String, String)) {
    let socket = trial.sandbox.engine_socket();
    for (path, body) in (0..trial.size).map(request) {
        let body = trial.sandbox.fill(&body);
        let head = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
        let mut stream = UnixStream::connect(&socket).expect("the engine");
        write!(stream, "POST {} HTTP/1.0\r\n{head}\r\n\r\n{body}", trial.sandbox.fill(&path))
            .expect("a request");
        let answer = std::io::read_to_string(stream).expect("an answer");
        assert!(answer.starts_with("HTTP/1.0 20"), "{answer}");
    }
}

/// A stack with a volume and a site, among things of others.
fn among_others(trial: &Trial) {
    trial.bump("volumes: ['/data'], labels: {traefik.http.routers.SANDBOX.rule: 'Host(`a.test`)'}");
    trial.settled("a settled sync", Needs::Nothing);
    trial.view("status", Needs::Nothing, Some("docker compose ps"));
    trial.view("doctor", Needs::All, Some("docker ps --all"));
}

pub fn foreign_containers(trial: &Trial) {
    create(trial, |n| {
        let labels =
            json!({ LABEL: "SANDBOX", "com.docker.compose.project": format!("SANDBOX-{n}") });
        let body = json!({ "Image": "IMAGES/web:1", "Labels": labels, "HostConfig": { "NetworkMode": "none" } });
        ("/containers/create".to_owned(), body.to_string())
    });
    among_others(trial);
}

pub fn foreign_images(trial: &Trial) {
    let import = |n| {
        format!("/images/create?fromSrc=-&repo=IMAGES/other{n}&changes=LABEL+{LABEL}%3DSANDBOX")
    };
    // Two blocks of zeros are an empty archive.
    create(trial, |n| (import(n), "\0".repeat(1024)));
    among_others(trial);
}

pub fn foreign_volumes(trial: &Trial) {
    create(trial, |_| {
        ("/volumes/create".to_owned(), json!({ "Labels": { LABEL: "SANDBOX" } }).to_string())
    });
    among_others(trial);
}

pub fn snapshot(trial: &Trial) {
    const MOUNT: &str = "volumes: ['./data:/data']";
    trial.sh("mkdir SANDBOX/data; cd SANDBOX/data; head -c ${N}M /dev/urandom | split -a 4 -b 50K");
    trial.sandbox.amend_config(|config| config["defaults"]["snapshot"] = json!(true));
    trial.push(MOUNT);
    trial.sync();
    let script =
        "git pull; docker compose stop; cp -a data ../copy; sync -f ../copy; docker compose up -d";
    trial
        .change("a new tag, with a copy of the data", Needs::All, 1, script, &|| trial.push(MOUNT));
}

pub fn pinned_images(trial: &Trial) {
    let registries = [(); 3].map(|()| FarRegistry::start(Duration::from_millis(150), |_| None));
    trial.sandbox.commit(&[("compose.yaml", &stack_of(&registries, trial.size))], "Many images");
    let (time, output) = timed(|| trial.sandbox.renew(["outdated"]));
    output.expect(0).shows(&[&format!("{0} current, {0} outdated", trial.size / 2)]);
    let in_turn: usize = registries.iter().map(|it| it.log.lines().len()).sum();
    let in_turn = Duration::from_millis(150 * in_turn as u64);
    trial.add("outdated by the clock, against requests in turn", Needs::All, time, Some(in_turn));
}
