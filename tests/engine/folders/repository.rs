//! A repository with a stack in each folder of `apps`, and an entry that discovers them.

use std::process::Command;

use serde_json::{Value, json};

use crate::support::{Sandbox, run};

/// A sandbox whose only entry has `discover` and these `settings`.
pub fn discovering(settings: &Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    // A plan shows a pull for each stack, and a sync pulls a shared image once.
    sandbox.docker(["pull", "-q", &sandbox.fill("IMAGES/web:1")]);
    sandbox.config(json!([entry(settings)]));
    Some(sandbox)
}

/// The entry with these `settings`.
pub fn entry(settings: &Value) -> Value {
    let mut entry = json!({ "discover": "apps/*", "compose_project_name": "SANDBOX-{name}" });
    for (key, value) in settings.as_object().expect("an object") {
        entry[key] = value.clone();
    }
    entry
}

/// A compose file with one compose service, followed by `more` text.
pub fn stack(name: &str, more: &str) -> String {
    format!("services:\n  {name}:\n    image: IMAGES/web:1\n{more}")
}

/// A sandbox in which renew has started the stack `wiki`.
pub fn with_wiki(settings: &Value) -> Option<Sandbox> {
    let sandbox = discovering(settings)?;
    sandbox.push_stacks(&[("wiki", "")]);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// An override that sets `LEVEL` in that stack.
pub fn level(value: u8) -> String {
    format!("services:\n  wiki:\n    environment: [LEVEL={value}]\n")
}

impl Sandbox {
    /// Pushes stacks in one commit. Folder and compose service have the same name.
    pub fn push_stacks(&self, stacks: &[(&str, &str)]) {
        let files = stacks
            .iter()
            .map(|(name, more)| (format!("apps/{name}/compose.yaml"), stack(name, more)));
        let files: Vec<(String, String)> = files.collect();
        let files: Vec<(&str, &str)> = files.iter().map(|(a, b)| (&**a, &**b)).collect();
        self.commit(&files, "Add stacks");
    }

    /// Runs a git command that changes the author's files, and pushes the result.
    pub fn push_after(&self, command: &str) {
        self.git(&self.root().join("author"), &command.split(' ').collect::<Vec<_>>());
        self.commit(&[], command);
    }

    /// Writes a file in `apps/wiki` of the host's working tree.
    pub fn write_beside_wiki(&self, name: &str, text: &str) {
        std::fs::write(self.host.join("apps/wiki").join(name), self.fill(text)).expect("a file");
    }

    /// Runs compose in that folder as a person does, who names no files.
    pub fn wiki_by_hand(&self, command: &str) -> String {
        let mut compose = Command::new(self.real_compose());
        compose.current_dir(self.host.join("apps/wiki"));
        compose.env("DOCKER_HOST", format!("unix://{}", self.engine_socket()));
        compose.args(["-p", &self.fill("SANDBOX-wiki")]).args(command.split(' '));
        run(compose).expect(0).stdout
    }

    /// Fails unless `status`, `validate` and `doctor` all say this.
    #[track_caller]
    pub fn all_warn(&self, words: &str) {
        for command in ["status", "validate", "doctor"] {
            self.renew([command, "--json"]).shows(&[words]);
        }
    }

    /// The files that `validate` gives the first stack.
    pub fn validated_files(&self) -> Value {
        self.renew(["validate", "--json"]).expect(0).json()["services"][0]["stacks"][0].clone()
    }

    /// The warnings of `renew status`, as text.
    pub fn status_warnings(&self) -> String {
        self.renew(["status", "--json"]).expect(0).json()["warnings"].to_string()
    }

    /// Runs a shell command in the container of a compose service.
    pub fn shell_in(&self, name: &str, script: &str) -> String {
        let container = self.container(name);
        self.docker(["exec", container["Id"].as_str().expect("an id"), "/bin/sh", "-c", script])
    }

    /// The numbers of the sandbox's networks and volumes.
    pub fn count_networks_and_volumes(&self) -> (usize, usize) {
        let all = self.networks_and_volumes();
        let n_volumes = all.iter().filter(|(kind, _)| *kind == "volume").count();
        (all.len() - n_volumes, n_volumes)
    }
}

/// A named volume, for the end of a [`stack`].
pub const VOLUME: &str = "    volumes: [\"data:/data\"]\nvolumes:\n  data:\n";
/// Joins a network that another stack creates.
pub const JOINS: &str =
    "    networks: [shared]\nnetworks:\n  shared: {external: true, name: SANDBOX-shared}\n";
/// Creates that network.
pub const CREATES: &str = "    networks: [shared]\nnetworks:\n  shared: {name: SANDBOX-shared}\n";
