//! The settings that `per_service` may override for one compose service. Each needs an
//! `overridable` row in the field table, a field here or in [`Policy`], and a line in [`read`].

use std::collections::BTreeMap;
use std::time::Duration;

use crate::config::read::{Found, Reader};
use crate::config::unknown_keys;
use crate::config::value::choice::{
    Approval, EnvRestart, FilesAction, Heal, ImageCheck, Mode, OnFailure, Reason, UpdateOrder,
};
use crate::config::value::{duration, name};
use crate::decide::plan::{Builder, Policy, RecreateOn};
use crate::decide::snapshots::Method;

/// The settings that apply to one compose service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EffectivePolicy {
    /// The choice between applying and only reporting changes.
    pub mode: Mode,
    /// The source for the digest behind a tag.
    pub image_check: ImageCheck,
    /// The changes that wait for a person.
    pub approval: Approval,
    /// The reaction to a failed change; `None` for `auto`.
    pub on_failure: Option<OnFailure>,
    /// The order in which its replicas are replaced.
    pub update_order: UpdateOrder,
    /// The farewell of an old container that has served beside its successor.
    pub drain: Drain,
    /// The right of two versions to write the same data.
    pub data: DataSharing,
    /// True if its new image takes no snapshot, and its failure takes no data back.
    pub is_exempt_from_snapshots: bool,
    /// The way in which all its data is copied, as far as possible; `None` under a list or `false`.
    pub copies_all_data: Option<Method>,
    /// `build`; `None` if it is unwritten.
    pub builder: Option<Builder>,
    /// The settings that the planner reads. A run fills in the fields that are not configured.
    pub planner: Policy,
}

/// The steps between the verification of a new container and the stop of the old one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drain {
    /// `drain_command`; empty for none.
    pub command: Vec<String>,
    /// `drain`.
    pub time: Duration,
}

impl Default for Drain {
    fn default() -> Drain {
        Drain { command: Vec::new(), time: Duration::from_secs(5) }
    }
}

/// `share_data`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum DataSharing {
    /// One version at a time writes.
    #[default]
    Exclusive,
    /// Two versions may write at once.
    Shared,
}

/// Reads the settings of one object. Missing ones come from `base`.
pub fn read(reader: &mut Reader, base: EffectivePolicy) -> EffectivePolicy {
    let planner = Policy {
        recreate_on: recreate_on(reader).unwrap_or(base.planner.recreate_on),
        files: reader.optional("files_action", FilesAction::parse).unwrap_or(base.planner.files),
        heal: reader.optional("heal", Heal::parse).unwrap_or(base.planner.heal),
        env_restart: reader
            .optional("env_restart", EnvRestart::parse)
            .unwrap_or(base.planner.env_restart),
        image_min_age: reader
            .optional("image_min_age", duration::parse)
            .unwrap_or(base.planner.image_min_age),
        ..base.planner
    };
    EffectivePolicy {
        mode: reader.optional("mode", Mode::parse).unwrap_or(base.mode),
        image_check: reader.optional("image_check", ImageCheck::parse).unwrap_or(base.image_check),
        on_failure: reader
            .optional("on_failure", OnFailure::parse)
            .or(base.on_failure)
            .filter(|choice| *choice != OnFailure::Auto),
        update_order: reader
            .optional("update_order", UpdateOrder::parse)
            .unwrap_or(base.update_order),
        drain: Drain {
            command: reader.command("drain_command").unwrap_or(base.drain.command),
            time: reader.optional("drain", duration::parse).unwrap_or(base.drain.time),
        },
        approval: reader.optional("approval", Approval::parse).unwrap_or(base.approval),
        builder: match reader.flag("build") {
            Some(true) => Some(Builder::Renew),
            Some(false) => Some(Builder::Operator),
            None => base.builder,
        },
        data: base.data,
        is_exempt_from_snapshots: base.is_exempt_from_snapshots,
        copies_all_data: base.copies_all_data,
        planner,
    }
}

/// Reads `per_service` over the policy of the `service`: first the entries of `defaults`, then the
/// service's own.
pub fn read_per_service(
    reader: &mut Reader,
    service: &EffectivePolicy,
) -> BTreeMap<String, EffectivePolicy> {
    let mut all = BTreeMap::new();
    for map in reader.find_both("per_service").into_iter().rev() {
        for member in map.node.members() {
            if unknown_keys::is_foreign(&member.key) {
                continue;
            }
            let entry =
                Found { node: &member.node, path: unknown_keys::join(&map.path, &member.key) };
            let name = reader.check(&entry, name::compose_service(&member.key));
            let mut inner = Reader::of_entry(entry, None, "services[].per_service.*.", reader.sink);
            let policy = read_for_one(&mut inner, all.get(&*member.key).unwrap_or(service).clone());
            if let Some(name) = name {
                all.insert(name, policy);
            }
        }
    }
    all
}

/// Reads one entry of `per_service`.
pub(in crate::config) fn read_for_one(
    reader: &mut Reader,
    base: EffectivePolicy,
) -> EffectivePolicy {
    let mut policy = read(reader, base);
    policy.data = match reader.flag("share_data") {
        Some(true) => DataSharing::Shared,
        Some(false) => DataSharing::Exclusive,
        None => policy.data,
    };
    if let Some(takes_snapshots) = reader.flag("snapshot") {
        policy.is_exempt_from_snapshots = !takes_snapshots;
    }
    policy
}

fn recreate_on(reader: &mut Reader) -> Option<RecreateOn> {
    let reasons = reader.set("recreate_on", Reason::parse)?;
    Some(RecreateOn {
        image: reasons.contains(&Reason::Image),
        config: reasons.contains(&Reason::Config),
        files: reasons.contains(&Reason::Files),
        unhealthy: reasons.contains(&Reason::Unhealthy),
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::{Value, json};

    use super::{EffectivePolicy, Heal, Method, OnFailure, RecreateOn};
    use crate::config::field_type::DefaultValue;
    use crate::config::{Service, fields, parse};

    fn service(mut entry: Value) -> Service {
        entry["name"] = json!("a");
        entry["compose_files"] = json!(["c.yml"]);
        let text = json!({"services": [entry]}).to_string();
        parse(text.as_bytes(), Path::new("/renew.json")).unwrap().config.services.remove(0)
    }

    #[test]
    fn the_defaults_are_those_of_the_field_table() {
        let mut entry = json!({});
        for field in fields::FIELDS.iter() {
            if let Some(key) = field.path.strip_prefix("services[].per_service.*.")
                && let Some(of_service) = fields::find(&format!("services[].{key}"))
                && let DefaultValue::Is(text) = of_service.default_value
            {
                entry[key] = field.kind.default_json(text);
            }
        }
        // A live snapshot is what an unwritten `snapshot` means, so no value in the table can say it.
        let copies_all_data = Some(Method::Live);
        assert_eq!(
            service(entry).policy,
            EffectivePolicy { copies_all_data, ..Default::default() }
        );
    }

    #[test]
    fn auto_overrides_an_inherited_reaction() {
        let db = json!({"on_failure": "auto"});
        let service = service(json!({"on_failure": "rollback", "per_service": {"db": db}}));
        let found = ["db", "web"].map(|name| service.for_compose_service(name).on_failure);
        assert_eq!(found, [None, Some(OnFailure::Rollback)]);
    }

    #[test]
    fn an_override_replaces_the_reasons_and_inherits_the_rest() {
        let db = json!({"recreate_on": ["image", "unhealthy"]});
        let service = service(json!({"heal": "none", "per_service": {"db": db}}));
        let planner = &service.for_compose_service("db").planner;
        let reasons = RecreateOn { image: true, config: false, files: false, unhealthy: true };
        assert_eq!((planner.recreate_on, planner.heal), (reasons, Heal::Nothing));
    }
}
