//! Refuses a stack whose containers would use renew's own temporary or state folders, since renew's
//! cleanup would delete the containers' data. This module follows links on disk, and changes
//! nothing.

use std::path::Path;

use serde_json::Value;

use crate::model::Model;
use crate::model::variables::plain;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::temp::is_in_temp_dir;
use renew_core::state::StateDir;

/// Refuses a model in which one of the named services uses a path that renew writes and removes.
///
/// # Errors
/// Fails with `private_path`, naming the first such path.
pub fn refuse_private<'n>(
    model: Model<'_>,
    names: impl IntoIterator<Item = &'n str>,
    state: &StateDir,
) -> Result<(), Problem> {
    for name in names {
        let Some(service) = model.service(name) else { continue };
        if let Some(path) = private(&model.definition(service), state) {
            let message = format!("{name} would use {path}, which renew writes and removes");
            let resolution = "name a folder that is not renew's in the compose file";
            return Err(Problem::setup(Cause::PrivatePath, message, resolution));
        }
    }
    Ok(())
}

/// Finds the first of renew's paths in a definition: a temporary folder in any string, or a mount
/// source in a state folder.
fn private(definition: &Value, state: &StateDir) -> Option<String> {
    match definition {
        Value::String(text) => is_in_temp_dir(text).then(|| text.clone()),
        Value::Array(items) => items.iter().find_map(|item| private(item, state)),
        Value::Object(fields) => {
            for key in ["source", "file", "device"] {
                if let Some(path) = definition[key].as_str().map(plain)
                    && path.starts_with('/')
                    && state.keeps(Path::new(&path))
                {
                    return Some(path);
                }
            }
            fields.values().find_map(|field| private(field, state))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::json;

    use super::refuse_private;
    use crate::model::Model;
    use renew_core::state::StateDir;

    #[test]
    fn a_link_does_not_hide_our_folders() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("state/tmp")).unwrap();
        std::os::unix::fs::symlink("state/tmp", dir.path().join("data")).unwrap();
        let bind = json!({ "type": "bind", "source": dir.path().join("data/db"), "target": "/x" });
        let model = json!({ "services": { "a": { "volumes": [bind] } } });
        let state = StateDir::at(&dir.path().join("state"));
        assert!(refuse_private(Model::new(&model), ["a"], &state).is_err());
    }

    #[test]
    fn nothing_of_ours_is_mounted() {
        let state = StateDir::at(Path::new("/srv/.renew"));
        for (source, refused) in [
            ("/srv/.renew/tmp/renew~31-0/outside/data", true),
            ("/tmp/renew~31-0/data", true),
            ("/srv/.renew/models", true),
            ("/srv/.renew/cache/head", true),
            // A person may want to look at it, or talk to the daemon.
            ("/srv/.renew", false),
            ("/srv/.renew/renew.sock", false),
            ("/srv/data~31-0", false),
            ("/srv/renew~1", true),
            ("/srv/renew~old", false),
            ("/srv/models", false),
        ] {
            let bind = json!({ "type": "bind", "source": source, "target": "/x" });
            let device = json!({ "driver_opts": { "type": "none", "device": source } });
            let volume = json!({ "type": "volume", "source": "v", "target": "/x" });
            for model in [
                json!({ "services": { "a": { "volumes": [bind] } } }),
                json!({ "services": { "a": { "secrets": [{ "source": "s" }] } },
                        "secrets": { "s": { "file": source } } }),
                json!({ "services": { "a": { "volumes": [volume] } }, "volumes": { "v": device } }),
            ] {
                let found = refuse_private(Model::new(&model), ["a", "gone"], &state);
                assert_eq!(found.is_err(), refused, "{source} in {model}");
            }
        }
        let command = json!({ "services": { "a": { "command": ["ls", "x /t/renew~3-1/y"] } } });
        assert!(refuse_private(Model::new(&command), ["a"], &state).is_err());
        assert!(refuse_private(Model::new(&command), [], &state).is_ok(), "others are not asked");
    }
}
