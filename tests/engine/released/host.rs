//! A host on which a released binary has been at work. Its state is in the default folder.
//!
//! | service | what has happened to it |
//! |---|---|
//! | `shop` | It has data in a volume and a folder. Its third version has failed, and is quarantined. |
//! | `wiki` | It was rolled back by hand, and is held. |
//! | `blog` | It is paused, and its container is stopped. |
//! | `notes` | It has a database of SQLite in the layer of its container. |
//! | `site` | It has links, a script, variables, a secret and a job that has ended. |

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

use serde_json::{Value, json};

use super::release::Release;
use crate::support::{Program, Sandbox, text};

pub const SERVICES: [&str; 5] = ["shop", "wiki", "blog", "notes", "site"];

/// Each version leaves a file of its name in the data. Version `bad` exits then.
const SHOP: &str = r#"services:
  shop:
    image: IMAGES/app:TAG
    network_mode: none
    volumes: [data:/data, ./files:/files]
    command:
      - sh
      - -c
      - |
        read -r image _ </VERSION; version=$${image#*:}
        : >/data/$$version; : >/files/$$version
        [ $$version != bad ] || { echo "cannot start"; exit 1; }
        : >/ready; trap 'exit 0' TERM; sleep 100000 & wait
    healthcheck: { test: "[ -e /ready ]", interval: 3s, start_period: 10m }
volumes:
  data: {}
"#;

const SITE: &str = "\
services:
  web:
    image: IMAGES/app:1
    restart: unless-stopped
    volumes: ['./run.sh:/run.sh:ro', './current:/conf:ro', './current/site:/site:ro', './lib:/lib0']
    environment: {LEVEL: '${LEVEL}', HERE: '${PWD}/here'}
    depends_on: {db: {condition: service_started}, job: {condition: service_completed_successfully}}
  db:
    image: IMAGES/app:1
    secrets: [password]
    configs: [level]
  job: {image: 'IMAGES/app:1', command: ['true'], network_mode: none}
secrets: {password: {environment: PASSWORD}}
configs: {level: {environment: LEVEL}}
";

/// Lets a `release` do all that the table above says. `of_shop` has further settings of `shop`.
pub fn deployed_by(release: Release, of_shop: &Value) -> Sandbox {
    let sandbox = Sandbox::open().expect("an engine");
    let renew = |args: &[&str], code| release.run(&sandbox, args, &[]).expect(code);
    configure(&sandbox, of_shop);
    for tag in ["1", "2", "3", "bad"] {
        sandbox.publish(&format!("app:{tag}"));
    }
    sandbox.publish_program(Program::NotesOnSqlite, &["notes:1", "notes:2"]);
    commit_site(&sandbox);
    for (name, image) in [("shop", "1"), ("wiki", "app:1"), ("blog", "app:1"), ("notes", "notes:1")]
    {
        push(&sandbox, name, image);
    }
    // The first release could take over a secret from a variable, but not deploy one.
    if release.commit == "e45d35a" {
        sandbox.host_pull();
        sandbox.compose(["-f", &sandbox.fill(&compose_file("site")), "up", "-d"]);
    }
    renew(&["sync"], 0);
    exec(&sandbox, "shop", "echo 17 >/data/order; echo 18 >/files/invoice");
    exec(&sandbox, "notes", "sqlite3 /notes.db 'create table notes as select 19'");

    push(&sandbox, "shop", "2");
    push(&sandbox, "wiki", "app:2");
    renew(&["sync"], 0);
    renew(&["rollback", "wiki"], 0);
    renew(&["pause", "blog", "--reason", "moving the database"], 0);
    sandbox.docker(["stop", &sandbox.ids()["blog"][0]]);
    push(&sandbox, "shop", "bad");
    renew(&["sync"], 2);
    assert!(sandbox.version("shop").starts_with("app:2 "), "the failed version is rolled back");
    sandbox
}

/// Names the stacks and nothing else, except that no test waits for a soak.
fn configure(sandbox: &Sandbox, of_shop: &Value) {
    let service = |name| json!({ "name": name, "compose_files": [compose_file(name)] });
    let mut services = SERVICES.map(service);
    for (key, value) in of_shop.as_object().into_iter().flatten() {
        services[0][key] = value.clone();
    }
    let config = json!({
        "repo": { "dir": "SANDBOX" },
        "defaults": { "verify": { "soak": "0s" } },
        "services": services,
    });
    sandbox.write("renew.json", &sandbox.fill(&format!("{config:#}\n")));
}

fn compose_file(service: &str) -> String {
    format!("SANDBOX-{service}/compose.yaml")
}

fn commit_site(sandbox: &Sandbox) {
    let folder = sandbox.root().join(sandbox.fill("author/SANDBOX-site"));
    fs::create_dir(&folder).expect("a folder");
    symlink("releases/one", folder.join("current")).expect("a link");
    fs::write(folder.join("run.sh"), "#!/bin/sh\n").expect("a script");
    set_mode_of_script(sandbox, 0o755);
    let files = [
        ("SANDBOX-site/compose.yaml", SITE),
        ("SANDBOX-site/.env", "LEVEL=1\nPASSWORD='s3c$r'\n"),
        ("SANDBOX-site/releases/one/site", "one"),
        ("SANDBOX-site/lib/a", "a"),
    ];
    sandbox.commit(&files, "A site");
}

/// Changes the script of `site`, for the next commit.
pub fn set_mode_of_script(sandbox: &Sandbox, mode: u32) {
    let script = sandbox.root().join(sandbox.fill("author/SANDBOX-site/run.sh"));
    fs::set_permissions(script, fs::Permissions::from_mode(mode)).expect("a mode");
}

/// Commits a service with this `image`, which for `shop` is only the tag.
pub fn push(sandbox: &Sandbox, service: &str, image: &str) {
    let stack = match service {
        "shop" => SHOP.replace("TAG", image),
        _ => format!(
            "services:\n  {service}:\n    image: IMAGES/{image}\n    network_mode: none\n    \
             restart: unless-stopped\n"
        ),
    };
    sandbox.commit(&[(&compose_file(service), &stack)], &format!("Give {service} {image}"));
}

/// The way to the state that is the same in all versions.
pub fn state(sandbox: &Sandbox) -> PathBuf {
    sandbox.host.join(".renew")
}

/// The state and the start time of each container by its id, which show a replacement and a restart.
pub fn lives(sandbox: &Sandbox) -> BTreeMap<String, String> {
    let mut lives = BTreeMap::new();
    for one in sandbox.containers() {
        let life = ["/Name", "/State/Status", "/State/StartedAt"].map(|at| text(&one, at));
        lives.insert(text(&one, "/Id").to_owned(), life.join(" "));
    }
    lives
}

/// Fails unless the volume, the folder and the layer have what their users wrote.
#[track_caller]
pub fn assert_has_its_data(sandbox: &Sandbox) {
    assert_eq!(exec(sandbox, "shop", "cat /data/order /files/invoice"), "17\n18");
    assert_eq!(exec(sandbox, "notes", "sqlite3 /notes.db 'select * from notes'"), "19");
}

#[track_caller]
fn exec(sandbox: &Sandbox, compose_service: &str, script: &str) -> String {
    sandbox.docker(["exec", &sandbox.ids()[compose_service][0], "sh", "-c", script])
}
