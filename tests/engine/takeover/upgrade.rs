//! Upgrading renew on a host with running stacks restarts nothing. `RENEW_FORMER=/path/to/renew` lets a real
//! former version write the state; otherwise the test rewrites it as former versions left it.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use serde_json::Value;

use crate::support::{Sandbox, image};

const STACK: &str = "\
services:
  web:
    image: IMAGES/web:1
    volumes: ['./run.sh:/run.sh:ro', './current:/conf:ro', './current/site:/site:ro', './lib:/lib0']
    environment: {LEVEL: '${LEVEL}', HERE: '${PWD}/here'}
    depends_on: [db]
  db:
    image: IMAGES/web:1
    secrets: [password]
    configs: [level]
secrets: {password: {environment: PASSWORD}}
configs: {level: {environment: LEVEL}}
";

/// Removes from a record or cache file what former versions did not write.
fn to_former_format(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for unknown in ["whole_2", "behind", "x-value"] {
                fields.remove(unknown);
            }
            for part in ["files", "sources"] {
                if let Some(files) = fields.get_mut(part).and_then(Value::as_object_mut) {
                    files.retain(|path, _| !path.starts_with("releases"));
                    for content in files.values_mut() {
                        *content = content.as_str().expect("a text").trim_end_matches("+x").into();
                    }
                }
            }
            fields.values_mut().for_each(to_former_format);
            if let Some(definition) = fields.get("definition").filter(|one| one.is_object()) {
                let digest = image::digest(definition.to_string().as_bytes());
                fields["definition_sha256"] = digest.trim_start_matches("sha256:").into();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(to_former_format),
        _ => {}
    }
}

#[test]
fn an_upgrade_restarts_nothing() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let author = sandbox.root().join("author");
    symlink("releases/one", author.join("current")).expect("a link");
    fs::write(author.join("run.sh"), "#!/bin/sh\n").expect("a script");
    fs::set_permissions(author.join("run.sh"), fs::Permissions::from_mode(0o755)).expect("a mode");
    let files = [
        ("compose.yaml", STACK),
        (".env", "LEVEL=1\nPASSWORD='s3c$r'\n"),
        ("releases/one/site", "one"),
        ("lib/a", "a"),
    ];
    sandbox.commit(&files, "A site");
    if let Some(former) = std::env::var_os("RENEW_FORMER") {
        sandbox.host_pull();
        sandbox.compose(["up", "-d"]);
        let script = format!("shift; exec {} \"$@\"", former.to_string_lossy());
        sandbox.renew_by_shell(&script, ["sync"]).expect(0);
    } else {
        sandbox.renew(["sync"]).expect(0);
        let mut record = sandbox.record();
        to_former_format(&mut record);
        sandbox.store_record(&record);
        // The cache of a former version is not reused.
        fs::remove_dir_all(sandbox.state().join("cache")).expect("a cache");
    }
    let is_whole = || {
        let record = sandbox.record();
        let services = record["projects"][&sandbox.id]["services"].as_object().expect("services");
        services.values().all(|one| one["whole_2"] == true)
    };
    // A real former version may be recent enough to write all of it.
    assert!(!is_whole() || std::env::var_os("RENEW_FORMER").is_some());
    let before = sandbox.ids();
    sandbox.plan_then_sync(0).assert_actions("db none settled\n web none settled");
    sandbox.only_changed(&before, &[]);
    assert!(is_whole(), "{:#}", sandbox.record());
    sandbox.settled();
    // From now on, changes to the newly recorded fields are drift too.
    fs::set_permissions(author.join("run.sh"), fs::Permissions::from_mode(0o644)).expect("a mode");
    sandbox.commit(&[(".env", "LEVEL=1\nPASSWORD=0ther\n")], "Another password, and no program");
    sandbox.plan_then_sync(0).assert_actions("db recreate config\n web recreate files");
    sandbox.settled();
}
