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
    /// Those that have started, and may be writers.
    pub unjudged: Vec<Visitor>,
    /// The containers that may be removed as soon as they end, as they were listed at their first event.
    short_lived: BTreeMap<ContainerId, Option<Container>>,
    /// The ids of containers of other compose services that have started. They last, so one request for
    /// many of them does.
    unlisted: BTreeSet<String>,
}

/// A container that has started.
pub struct Visitor {
    pub name: String,
    kind: Kind,
}

enum Kind {
    /// It was gone before renew could list it.
    Unknown,
    ShortLived(Container),
    /// It is of another compose service. Its calls over the network are judged with those of all neighbours.
    Lasting(Container),
}

impl Visitors {
    /// Begins to look for writers of the data in `places`.
    pub fn of(places: &BTreeSet<PathBuf>) -> Visitors {
        Visitors { places: places.iter().cloned().collect(), ..Visitors::default() }
    }

    /// Notes the creation or the start of a container, with one request at most.
    ///
    /// # Errors
    /// Fails, as each method does, if the engine does not answer.
    pub fn note(&mut self, engine: &Engine, event: &RunEvent) -> Result<(), Problem> {
        let (id, has_started) = (&event.container, matches!(event.step, RunStep::Started));
        if matches!(event.maker, Maker::Service(_)) {
            self.unlisted.extend(has_started.then(|| id.0.clone()));
            return Ok(());
        }
        if !self.short_lived.contains_key(id) {
            let listed = engine.with_ids(&[id.0.clone()].into())?;
            self.short_lived.insert(id.clone(), listed.into_iter().find(|it| it.id == *id));
        }
        if has_started {
            let kind = self.short_lived[id].clone().map_or(Kind::Unknown, Kind::ShortLived);
            self.unjudged.push(Visitor { name: event.name.clone(), kind });
        }
        Ok(())
    }

    /// Lists the containers of other compose services that have started since the last call.
    pub fn list_lasting(&mut self, engine: &Engine) -> Result<(), Problem> {
        let ids = std::mem::take(&mut self.unlisted);
        for container in engine.with_ids(&ids)?.into_iter().filter(|it| ids.contains(&it.id.0)) {
            let name = container.name.clone();
            self.unjudged.push(Visitor { name, kind: Kind::Lasting(container) });
        }
        Ok(())
    }

    /// Returns true if a visitor can write the data, or may have been able to.
    pub fn can_write(&self, engine: &Engine, visitor: &Visitor) -> Result<bool, Problem> {
        match &visitor.kind {
            Kind::Unknown => Ok(true),
            Kind::ShortLived(it) => Ok(self.can_call(it) || self.mounts_data(engine, it)?),
            Kind::Lasting(it) => self.mounts_data(engine, it),
        }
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
