//! Finds the named volumes that a container has used and that no longer exist, as after docker was
//! installed anew. Changes nothing.
//!
//! Compose would create such a volume again, and a database would take writes on no data. So nothing that
//! mounts it starts until a volume of that name exists, or `renew accept` has allowed an empty one.

use std::collections::BTreeSet;

use super::lookup::{Candidate, Preflight};
use super::used_mounts;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Engine, State};
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Refusal, RefusalKind};
use renew_core::state::{Record, StateDir};

/// Judges the volumes of one service.
pub struct VanishedVolumes<'a> {
    pub engine: &'a Engine,
    pub state: &'a StateDir,
    pub service: &'a str,
    pub record: &'a Record,
}

impl VanishedVolumes<'_> {
    /// Selects those of the `mounted` volumes that have vanished, accepted or not.
    ///
    /// # Errors
    /// Fails if the engine does not answer, or the state cannot be read.
    pub fn among(&self, mounted: &BTreeSet<String>) -> Result<Vec<String>, Problem> {
        let mut vanished = Vec::new();
        if mounted.is_empty() {
            return Ok(vanished);
        }
        let used = used_mounts::volumes(self.state, self.service, self.record)?;
        for name in mounted.intersection(&used) {
            if !self.engine.has_volume(name)? {
                vanished.push(name.clone());
            }
        }
        Ok(vanished)
    }

    /// Like [`VanishedVolumes::among`], without those that may begin empty.
    pub fn in_the_way(&self, mounted: &BTreeSet<String>) -> Result<Vec<String>, Problem> {
        let mut vanished = self.among(mounted)?;
        vanished.retain(|name| !self.record.accepted.contains(&fingerprint(name)));
        Ok(vanished)
    }
}

/// Reports the vanished volumes of a compose service whose containers are to be created or started.
///
/// # Errors
/// Fails if the engine does not answer, or the state cannot be read.
pub(super) fn check(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    // A deployment gives a job no container. Its start has the same check.
    let Some((cx, service)) = preflight.in_pass.filter(|_| !candidate.declared.is_job()) else {
        return Ok(None);
    };
    let mut mounted = candidate.model().volumes_created_empty(candidate.declared);
    // The volumes of a running container exist, which saves most changes the requests.
    let running = preflight.observation.containers.iter().filter(|it| it.state == State::Running);
    for mount in running.flat_map(|container| &container.mounts) {
        mounted.remove(&mount.name);
    }
    let (engine, record) = (preflight.clients.engine()?, &preflight.observation.record);
    let volumes = VanishedVolumes { engine, state: &cx.state, service, record };
    let vanished = volumes.in_the_way(&mounted)?;
    if vanished.is_empty() {
        return Ok(None);
    }
    let (name, vanished) = (candidate.name(), vanished.join(" and volume "));
    Ok(Some(Problem::engine(
        Cause::MountMissing,
        format!("{name} mounts volume {vanished}, which has vanished from this host"),
        format!(
            "restore the volume from a backup: renew then goes on by itself; if it was deleted on \
             purpose, {} allows a start on an empty one",
            NextCommand::Accept.command(service)
        ),
    )))
}

/// A vanished `volume` of a `project` as `renew accept` lists it.
pub fn refusal(project: &str, volume: &str) -> Refusal {
    Refusal {
        kind: RefusalKind::VolumeVanished,
        project: project.to_owned(),
        services: BTreeSet::new(),
        topology: None,
        description: format!("volume {volume} has vanished, and begins empty"),
        way_out: String::new(),
        fingerprint: fingerprint(volume),
    }
}

fn fingerprint(volume: &str) -> String {
    format!("{} volume {volume}", RefusalKind::VolumeVanished.name())
}
