//! Records where containers that somebody else has made came from, and what they mount.
//!
//! Suppose that `db` was started by hand in `/opt/old/shop` before renew took it over. Its
//! `./data` then lies there, and a container that renew creates from its own working tree would
//! mount another, empty folder. So the entry of `db` in the record notes that directory
//! (`elsewhere`) and the real sources of the mounts, which a rollback has to know.

use std::collections::BTreeSet;

use crate::observe::Observation;
use crate::observe::elsewhere::without_links;
use renew_base::maps::IntoMap;
use renew_core::decide::plan::{
    ContainerState, Definition, DesiredService, MountSource, ServiceKey,
};
use renew_core::state::ServiceRecord;
use renew_stacks::model::Model;
use renew_stacks::model::storage::data::is_anonymous;
use renew_stacks::model::storage::decrypted;
use renew_stacks::model::storage::mounts::clean;
use renew_stacks::model::views::ServiceView;

/// Notes in the entry of a compose service (`record`) the directory from which its containers were
/// started, and their bind mounts. Both are cleared if that is one of renew's own `directories`.
/// Only a container with the recorded definition (`Known`) counts; without one the entry stays as
/// it is.
pub fn note(
    record: &mut ServiceRecord,
    key: &ServiceKey,
    observation: &Observation,
    directories: &BTreeSet<String>,
) {
    let mut present = observation.facts_of(key).filter(|it| it.state != ContainerState::Absent);
    let Some(fact) = present.find(|fact| fact.definition == Definition::Known) else { return };
    // The container of a change that is not verified yet says nothing about the release.
    if record.elsewhere.is_some()
        && observation.unverified.contains(key)
        && !record.containers.contains(&fact.id)
    {
        return;
    }
    record.elsewhere = fact.working_dir.clone().filter(|dir| !directories.contains(dir));
    let container = observation.containers_of(key).find(|container| container.id.0 == fact.id);
    let mounts = container.filter(|_| record.elsewhere.is_some()).into_iter();
    let binds = mounts.flat_map(|container| &container.mounts).filter(|it| it.kind == "bind");
    record.binds_elsewhere =
        binds.map(|bind| (clean(&bind.destination), without_links(&bind.source))).into_map();
}

/// Notes in `mounted_otherwise` the binds and named volumes that a container has, and that a new
/// one made from the entry or from git would not get. For example, `~/data` may have meant the home
/// of the person who started this container.
pub fn note_mounts(
    record: &mut ServiceRecord,
    key: &ServiceKey,
    observation: &Observation,
    effective_version: &DesiredService,
) {
    let mut containers = observation.containers_of(key);
    let Some(container) = containers.find(|it| record.containers.contains(&it.id.0)) else {
        return;
    };
    // The mounts that the recorded definition asks for, by their path in the container.
    let service = ServiceView::of(&record.definition);
    let recorded_mounts = Model::new(&record.definition).mounts(service).declared;
    let opened = decrypted::of_definition(&record.definition);
    // `unlike` marks containers that renew has taken over and that no known commit declares.
    let is_unlike = record.unlike.is_some();
    let noted_before = std::mem::take(&mut record.mounted_otherwise);
    for mount in &container.mounts {
        // The binds of a container from another directory are recorded by `note` instead.
        let source = match mount.kind.as_str() {
            "bind" if record.elsewhere.is_none() => &mount.source,
            "volume" if !is_anonymous(&mount.name) => &mount.name,
            _ => continue,
        };
        let target = clean(&mount.destination);
        // Returns true if this mount differs from the one that a definition wants at its path.
        let is_other = |wanted: Option<&MountSource>| match wanted {
            Some(MountSource::Bind(path)) => {
                path != source && without_links(path) != without_links(source)
            }
            Some(MountSource::Volume(name)) => name != source,
            // Neither a bind nor a named volume is declared here. That matters if a container of
            // unknown origin can write to the mount, and `volumes_from` does not explain it.
            Some(_) | None => is_unlike && mount.writable && !service.has_volumes_from(),
        };
        // While a compose service is healed from its release, its effective version has the mounts
        // of that release and not git's. So a difference that was noted before stays.
        let differs = is_other(recorded_mounts.get(&target))
            || is_unlike
                && (is_other(effective_version.mounts.declared.get(&target))
                    || noted_before.contains_key(&target));
        // Mounting a decrypted (`opened`) secret file in place of the encrypted one, or the other
        // way round, is no difference.
        if differs && !opened.iter().any(|(encrypted, plain)| [encrypted, plain].contains(&source))
        {
            let source = if mount.kind == "bind" { without_links(source) } else { source.clone() };
            record.mounted_otherwise.insert(target, source);
        }
    }
}

/// Rewords how a compose service differs from git (`unlike.how`), after it has got new containers.
/// If the definition of the original containers was never known, the new ones were made from git's
/// definition with the old mounts. So only those mounts still differ.
pub fn note_healed(record: &mut ServiceRecord) {
    let mounts = Vec::from_iter(record.mounted_otherwise.keys().cloned()).join(", ");
    let is_from_git = !record.is_known() && !mounts.is_empty();
    if let Some(unlike) = record.unlike.as_mut().filter(|_| is_from_git) {
        unlike.how = format!("with another mount at {mounts}");
    }
}
