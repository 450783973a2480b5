//! A stack whose `web` is built from the repository, beside a `db` that is pulled.

use serde_json::{Value, json};

use crate::support::{Output, Sandbox, text, wait_for};

pub const STACK: &str = "services:
  db: {image: 'IMAGES/db:1', network_mode: none, restart: unless-stopped}
  web: {build: ./web, network_mode: none, restart: unless-stopped}
";

pub const DOCKERFILE: &str = "FROM IMAGES/base:1\nCOPY . /app\n";

/// The value of `DOCKER_BUILDKIT` for each builder.
#[derive(Clone, Copy)]
pub enum Builder {
    Classic,
    BuildKit,
}

impl Builder {
    pub fn variable(self) -> (&'static str, &'static str) {
        let value = match self {
            Builder::Classic => "0",
            Builder::BuildKit => "1",
        };
        ("DOCKER_BUILDKIT", value)
    }
}

/// A sandbox with the stack in its remote, and these settings for its service.
pub fn pushed(settings: Value) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("base:1");
    sandbox.publish("db:1");
    configure(&sandbox, settings);
    let files = [("compose.yaml", STACK), ("web/Dockerfile", DOCKERFILE), ("web/version", "1")];
    sandbox.commit(&files, "A shop");
    Some(sandbox)
}

/// The same, built and started by renew.
pub fn running() -> Option<Sandbox> {
    let sandbox = pushed(json!({ "build": true }))?;
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

pub fn configure(sandbox: &Sandbox, mut settings: Value) {
    settings["name"] = json!("app");
    settings["compose_files"] = json!(["compose.yaml"]);
    settings["verify"] = json!({ "timeout": "20s", "soak": "0s" });
    sandbox.config(json!([settings]));
}

/// Runs a script in the container of a compose service.
#[track_caller]
pub fn inside(sandbox: &Sandbox, service: &str, script: &str) -> String {
    sandbox.docker(["exec", text(&sandbox.container(service), "/Id"), "sh", "-c", script])
}

/// The version that `web` runs.
#[track_caller]
pub fn version(sandbox: &Sandbox) -> String {
    inside(sandbox, "web", "cat /app/version")
}

/// The id of the image with this name.
#[track_caller]
pub fn image_id(sandbox: &Sandbox, name: &str) -> String {
    sandbox.docker(["image", "inspect", "-f", "{{.Id}}", &sandbox.fill(name)])
}

/// The private names that images of the sandbox have.
pub fn private_names(sandbox: &Sandbox) -> Vec<String> {
    names(sandbox, "renew-build:")
}

/// The names with this beginning that images of the sandbox have.
pub fn names(sandbox: &Sandbox, prefix: &str) -> Vec<String> {
    let images = sandbox.labelled("images");
    let names = images.iter().filter_map(|image| image["RepoTags"].as_array()).flatten();
    let names = names.filter_map(Value::as_str).filter(|name| name.starts_with(prefix));
    names.map(str::to_owned).collect()
}

/// The number of builds that renew has started since [`Sandbox::forget_started`].
pub fn n_builds(sandbox: &Sandbox) -> usize {
    sandbox.started().iter().filter(|one| one.line.contains(" build -- ")).count()
}

/// Runs `docker compose up -d --build` in the checkout.
#[track_caller]
pub fn up_with_build(sandbox: &Sandbox, builder: Builder) -> Output {
    // As the manual advises for the containerd store.
    let env = [builder.variable(), ("BUILDX_NO_DEFAULT_ATTESTATIONS", "1")];
    sandbox.compose_with_plugins("up -d --build", &env)
}

pub fn wait_for_builds(sandbox: &Sandbox, count: usize) {
    wait_for("a build", 300, || (n_builds(sandbox) >= count).then_some(()));
}
