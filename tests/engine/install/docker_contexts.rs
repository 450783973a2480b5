//! renew chooses its engine as the docker command does: by `DOCKER_HOST`, `DOCKER_CONTEXT` or the current
//! context.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;

use crate::support::Sandbox;
use crate::three_pushed;

/// Makes a docker context, as `docker context create` does.
fn context(sandbox: &Sandbox, name: &str, host: &str) {
    let config = format!("DOCKER_CONFIG={}", sandbox.root().join("docker").display());
    let docker = ["env", &config, "docker", "context", "create", name, "--docker"];
    let made = std::process::Command::new(docker[0])
        .args(&docker[1..])
        .arg(format!("host={host}"))
        .output()
        .expect("docker");
    assert!(made.status.success(), "{made:?}");
}

#[test]
fn the_engine_is_chosen_as_the_docker_command_chooses_it() {
    let Some(sandbox) = three_pushed() else { return };
    let [here, gone] = ["here.sock", "gone.sock"].map(|name| sandbox.root().join(name));
    symlink(sandbox.engine_socket(), &here).expect("a link");
    let [here, gone] = [&here, &gone].map(|socket| format!("unix://{}", socket.display()));
    for (name, host) in [("here", &*here), ("gone", &*gone), ("far", "ssh://ann@far.example")] {
        context(&sandbox, name, host);
    }
    let choose = |name: &str| {
        let config = json!({ "currentContext": name }).to_string();
        fs::write(sandbox.root().join("docker/config.json"), config).expect("a file");
    };
    // `scripts/matrix` sets `DOCKER_HOST`, which would override every context.
    let is_default = std::env::var_os("DOCKER_HOST").is_none();
    let unset = if is_default { vec![] } else { vec![("DOCKER_HOST", "")] };
    // The current context, the environment, and the words expected in the error.
    for (chosen, env, words) in [
        ("gone", vec![], vec!["gone.sock", "context gone"]),
        ("far", vec![], vec!["ssh://ann@far.example", "context far", "docker.host"]),
        ("none", vec![], vec!["context none", "docker context ls"]),
        ("here", vec![("DOCKER_CONTEXT", "far")], vec!["context far"]),
        ("here", vec![("DOCKER_CONTEXT", "here"), ("DOCKER_HOST", &*gone)], vec!["DOCKER_HOST"]),
        ("far", vec![("DOCKER_HOST", "")], vec!["context far"]),
    ] {
        choose(chosen);
        let run = sandbox.renew_with(["sync"], &[&unset[..], &env].concat());
        assert_ne!(run.code, 0, "{chosen} {env:?}: {run}");
        let said = run.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        for words in words {
            assert!(said.contains(words), "{chosen} {env:?}: {words}: {run}");
        }
        assert!(sandbox.ids().is_empty(), "{chosen} {env:?}: {run}");
    }
    let mut reaching = vec![
        ("here", vec![]),
        ("far", vec![("DOCKER_CONTEXT", "here")]),
        ("far", vec![("DOCKER_HOST", &*here)]),
    ];
    if is_default {
        reaching.extend([("far", vec![("DOCKER_CONTEXT", "default")]), ("", vec![])]);
    }
    for (chosen, env) in reaching {
        choose(chosen);
        sandbox.forget_reported();
        sandbox.renew_with(["sync"], &[&unset[..], &env].concat()).expect(0);
        sandbox.runs(&["cache", "db", "web"]);
    }
}
