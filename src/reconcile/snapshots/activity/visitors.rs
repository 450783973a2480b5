//! Finds the containers that start after a snapshot and can write its data, although they are none of its
//! owners and clients. An example is the job of another stack. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::snapshots::users::Users;
use renew_base::problem::Problem;
use renew_clients::docker::engine::{Container, ContainerId, Engine, Maker, RunEvent, RunStep};

/// The other containers of the host, as far as they have had events.
#[derive(Default)]
pub struct Visitors {
    places: Vec<PathBuf>,
    /// The names of the networks of the owners and clients.
    pub networks: BTreeSet<String>,
    /// The containers that may be removed as soon as they end, each with whether it can write the data.
    can_write: BTreeMap<ContainerId, bool>,
    /// The ids of containers of other compose services that have started. They last, so one request for
    /// many of them does.
    unchecked: BTreeSet<String>,
}

impl Visitors {
    /// Begins to look for writers of the data in `places`.
    pub fn of(places: &BTreeSet<PathBuf>) -> Visitors {
        Visitors { places: places.iter().cloned().collect(), ..Visitors::default() }
    }

    /// Returns true if an event is the start of a writer. One that is gone before renew has seen it counts.
    ///
    /// # Errors
    /// Fails, as each method does, if the engine does not answer.
    pub fn is_writer(&mut self, engine: &Engine, event: &RunEvent) -> Result<bool, Problem> {
        let (id, has_started) = (&event.container, matches!(event.step, RunStep::Started));
        if matches!(event.maker, Maker::Service(_)) {
            self.unchecked.extend(has_started.then(|| id.0.clone()));
            return Ok(false);
        }
        if !self.can_write.contains_key(id) {
            let listed = engine.with_ids(&[id.0.clone()].into())?;
            let can_write = match listed.iter().find(|it| it.id == *id) {
                Some(found) => self.mounts_data(engine, found)? || self.can_call(found),
                None => true,
            };
            self.can_write.insert(id.clone(), can_write);
        }
        Ok(has_started && self.can_write.get(id) == Some(&true))
    }

    /// Names the writers among the containers of other compose services that have started since the last
    /// call. Their calls over the network are judged with those of all neighbours.
    pub fn lasting_writers(&mut self, engine: &Engine) -> Result<Vec<String>, Problem> {
        let (ids, mut names) = (std::mem::take(&mut self.unchecked), Vec::new());
        for container in engine.with_ids(&ids)? {
            if ids.contains(&container.id.0) && self.mounts_data(engine, &container)? {
                names.push(container.name);
            }
        }
        Ok(names)
    }

    fn mounts_data(&self, engine: &Engine, container: &Container) -> Result<bool, Problem> {
        let places: Vec<&Path> = self.places.iter().map(AsRef::as_ref).collect();
        Users::writes(engine, container, &places)
    }

    fn can_call(&self, container: &Container) -> bool {
        let mut networks = container.networks.iter().filter(|it| it.name != "none");
        !container.is_renew() && networks.any(|it| self.networks.contains(&it.name))
    }
}
