//! Puts the deployed definitions back into the stacks of a new commit, for healing.
//!
//! Suppose that a commit changes `web`, the change waits for its window, and the container of `web`
//! is removed. Recreating it from git would deploy the change early. So for each compose service
//! that waits, the definition in the record (the service's state file) replaces git's. The result
//! is the *fallback*, from which compose creates the container as it was.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};

use super::{Stack, Stacks};
use crate::model::storage::binds::{binds_of, target_of};
use crate::model::storage::mounts::{clean, set_source};
use crate::model::values::below;
use crate::model::variables::plain;
use crate::model::{NOT_DEFINITION, SECTIONS};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::host_path::is_gone;
use renew_core::decide::effective_version::WaitList;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::waves::Condition;
use renew_core::state::{ProjectRecord, Record, ServiceRecord};

impl Stacks {
    /// Returns a copy in which the compose services that wait have their recorded definitions,
    /// where these differ from git's. A waiting one that is also `pinned` always gets its own,
    /// because its tag may name another image than the deployed one.
    pub fn with_recorded(
        &self,
        record: &Record,
        waits: &WaitList,
        pinned: &BTreeMap<ServiceKey, String>,
    ) -> Stacks {
        let mut list = self.list.clone();
        // The hashes of the recorded definitions have to be adjusted to the installed compose.
        let memory = self.memory(record);
        // A project may have several stacks, and each compose service is put into only one.
        let mut placed: BTreeSet<ServiceKey> = BTreeSet::new();
        for stack in &mut list {
            let project = stack.project().to_owned();
            let (Some(recorded), Some(remembered)) =
                (record.projects.get(&project), memory.projects.get(&project))
            else {
                continue;
            };
            for (name, past) in &recorded.services {
                let key = ServiceKey::new(&project, name);
                let (Some(remembered), Some(wait)) =
                    (remembered.services.get(name), waits.of(&key))
                else {
                    continue;
                };
                let declared = stack.model().service(name).is_some();
                // A compose service that git has dropped joins the first stack of its project.
                let removed = !self.declares_in(&key);
                // Skip it if no definition is recorded, or if git has it in another stack.
                if !past.definition["service"].is_object() || !(declared || removed) {
                    continue;
                }
                // Git's definition will do only if it would make the same container.
                let differs = !declared
                    // The container is being rolled back, and not only kept running.
                    || wait.restores()
                    || pinned.contains_key(&key)
                    // The containers mount other data than git would give them, or were made in
                    // another directory before renew took them over.
                    || !past.mounted_otherwise.is_empty()
                    || past.elsewhere.is_some()
                    // Git's values are still encrypted, but containers that renew took over may
                    // have had the plain values.
                    || stack.resolved.encrypted.contains_key(name)
                    || differs(stack, name, past, &remembered.definition, &past.image);
                if differs && placed.insert(key) {
                    // Note two things about git's definition before it is overwritten.
                    let git_volumes = stack.model().service(name).map(|it| it.0["volumes"].clone());
                    let is_built = stack.resolved.model["services"][name]["build"].is_object();
                    overlay(&mut stack.resolved.model, name, past, &past.image);
                    if is_built && record.images.pullable(past).is_none() {
                        // A registry may have a stranger's image under the name of one that was
                        // built here.
                        stack.resolved.model["services"][name]["pull_policy"] = json!("never");
                    }
                    if past.elsewhere.is_some() {
                        let service = &mut stack.resolved.model["services"][name];
                        mount_as_before(service, past, &git_volumes.unwrap_or_default());
                        give_files_as_before(service, past);
                    }
                    mount_otherwise(&mut stack.resolved.model, name, past);
                    if let Some(depends_on) =
                        self.leaving.as_ref().and_then(|it| it.depends_on.get(name))
                    {
                        depend_as_before(
                            &mut stack.resolved.model["services"][name],
                            depends_on,
                            recorded,
                        );
                    }
                    stack.kept_at_release.insert(name.clone());
                    if !declared {
                        stack.resolved.services.insert(name.clone());
                    }
                }
            }
        }
        let Stacks { env, resolve_error, renamed, .. } = self;
        let (env, resolve_error, renamed) = (env.clone(), resolve_error.clone(), renamed.clone());
        // The limits on access to the host must let the service use its recorded resources.
        let contained = self.contained.as_ref().map(|contained| contained.healing(&list));
        Stacks {
            list,
            env,
            resolve_error,
            renamed,
            contained,
            leaving: self.leaving.clone(),
            settings: None,
        }
    }
}

/// Returns true if a compose service is declared differently from its record. `recorded_hash` must
/// be adjusted to the installed compose.
fn differs(
    stack: &Stack,
    name: &str,
    past: &ServiceRecord,
    recorded_hash: &str,
    image: &str,
) -> bool {
    let model = stack.model();
    let Some(value) = model.service(name) else { return false };
    model.image(name, value) != image
        || value.replicas() != past.replicas
        || model.definition_hash(value) != recorded_hash
}

/// Writes a recorded compose service into a model, with the top-level entries that it refers to.
pub fn overlay(model: &mut Value, name: &str, past: &ServiceRecord, image: &str) {
    let mut whole = model["services"][name].as_object().cloned().unwrap_or_default();
    let recorded = past.definition["service"].as_object().cloned().unwrap_or_default();
    // Of git's keys, keep those that a recorded definition never has, such as `depends_on`. Drop
    // `build` and `pull_policy`: the image exists, so compose must not build or pull another.
    whole.retain(|key, _| {
        NOT_DEFINITION.contains(&key.as_str()) && !["build", "pull_policy"].contains(&key.as_str())
    });
    whole.extend(recorded);
    // A policy that forbids pulling also applies to the recorded image.
    if let Some(policy @ ("never" | "build")) = model["services"][name]["pull_policy"].as_str() {
        whole.insert("pull_policy".to_owned(), json!(policy));
    }
    whole.insert("image".to_owned(), json!(image));
    whole.insert("scale".to_owned(), json!(past.replicas));
    model["services"][name] = Value::Object(whole);
    // Restore the networks, volumes and other top-level entries that the definition refers to.
    for section in SECTIONS {
        for (other, definition) in past.definition[section].as_object().into_iter().flatten() {
            model[section][other] = definition.clone();
        }
    }
}

/// Gives a compose `service` the host paths that its containers mounted, if they were made in
/// another directory before renew took them over. Where such a path is gone, the source in git's
/// `declared` volumes takes its place.
fn mount_as_before(service: &mut Value, past: &ServiceRecord, declared: &Value) {
    for volume in service.get_mut("volumes").and_then(Value::as_array_mut).into_iter().flatten() {
        let target = clean(&plain(volume["target"].as_str().unwrap_or_default()));
        // `binds_elsewhere` has the old host path for each path in the container.
        let had = past.binds_elsewhere.get(&target).filter(|_| volume["type"] == "bind");
        let Some(had) = had else { continue };
        let mut now = declared.as_array().into_iter().flatten();
        if !is_gone(Path::new(had)) {
            volume["source"] = had.replace('$', "$$").into();
        } else if let Some(now) = now.find(|now| now["target"] == volume["target"]) {
            volume.clone_from(now);
        }
    }
}

/// Does the same as `mount_as_before` for the untracked files of secrets and configs. Each is
/// turned into the read-only bind that compose would make of it. The top-level entry cannot be
/// changed, because other compose services may share it.
fn give_files_as_before(service: &mut Value, past: &ServiceRecord) {
    let declared = binds_of(&past.definition);
    let mut binds = Vec::new();
    for section in ["secrets", "configs"] {
        let Some(usages) = service.get_mut(section).and_then(Value::as_array_mut) else { continue };
        usages.retain(|usage| {
            let target = target_of(section, usage);
            let Some((declared_path, old_source)) =
                declared.get(&target).zip(past.binds_elsewhere.get(&target))
            else {
                return true;
            };
            let (declared_path, old_path) = (Path::new(declared_path), Path::new(old_source));
            // Leave the entry alone if its file comes from git, if both paths are the same file, or
            // if the old file is gone.
            if past.files.keys().any(|file| declared_path.ends_with(file))
                || real(declared_path) == old_path
                || is_gone(old_path)
            {
                return true;
            }
            let [source, target] = [old_source, &target].map(|path| path.replace('$', "$$"));
            binds.push(
                json!({ "type": "bind", "source": source, "target": target, "read_only": true }),
            );
            false
        });
    }
    if !binds.is_empty() {
        binds.extend(service["volumes"].as_array().cloned().unwrap_or_default());
        service["volumes"] = binds.into();
    }
}

/// Gives a compose service the binds and volumes that its containers had in place of the declared
/// ones.
fn mount_otherwise(model: &mut Value, name: &str, past: &ServiceRecord) {
    for (target, source) in &past.mounted_otherwise {
        set_source(model, &below("/services", name), target, source);
    }
}

/// Restores `depends_on` for a compose `service` of a stack that has left git. A recorded
/// definition lacks that key, so its value comes from the last resolved model.
fn depend_as_before(
    service: &mut Value,
    depends_on: &BTreeMap<String, Condition>,
    project: &ProjectRecord,
) {
    // Keep only the dependencies that are in the record, without one-shot jobs that have finished.
    for (other, condition) in depends_on
        .iter()
        .filter(|(name, _)| project.services.get(*name).is_some_and(|it| !it.completed))
    {
        let condition =
            if *condition == Condition::Healthy { "service_healthy" } else { "service_started" };
        service["depends_on"][other] = json!({ "condition": condition });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::overlay;
    use crate::model::Model;
    use crate::model::views::ServiceView;
    use renew_core::state::ServiceRecord;

    #[test]
    fn a_recorded_service_takes_the_place_of_the_declared_one() {
        let was = json!({
            "name": "p",
            "services": { "web": {
                "image": "web:1",
                "command": ["old"],
                "deploy": { "resources": { "limits": { "cpus": 1 } } },
                "networks": { "default": null },
                "secrets": [{ "source": "key" }],
            } },
            "networks": { "default": { "name": "p_default" } },
            "secrets": { "key": { "file": "/srv/old.key" } },
        });
        let mut now = json!({
            "name": "p",
            "services": {
                "web": {
                    "image": "web:2",
                    "command": ["new"],
                    "depends_on": { "db": { "condition": "service_started" } },
                    "deploy": { "replicas": 3 },
                    "environment": { "LEVEL": "2" },
                },
                "db": { "image": "db:1" },
            },
            "networks": { "default": { "name": "p_default" }, "front": { "name": "p_front" } },
        });
        let before = Model::new(&was);
        let definition = before.definition(ServiceView::new(&was["services"]["web"]));
        let image = "web:1".to_owned();
        let record = ServiceRecord {
            image,
            definition: definition.clone(),
            replicas: 2,
            ..ServiceRecord::default()
        };
        overlay(&mut now, "web", &record, "web:1");
        let model = Model::new(&now);
        let web = &now["services"]["web"];
        assert_eq!(model.definition(ServiceView::new(web)), definition, "it means what it meant");
        assert_eq!(
            (model.image("web", ServiceView::new(web)).as_str(), ServiceView::new(web).replicas()),
            ("web:1", 2)
        );
        assert!(web["depends_on"]["db"].is_object(), "the order is that of the target");
        assert_eq!(now["services"]["db"], json!({ "image": "db:1" }), "others are as declared");
        assert!(now["networks"]["front"].is_object());
    }
}
