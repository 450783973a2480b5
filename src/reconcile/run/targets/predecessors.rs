//! Finds the versions that a compose service replaces. Changes nothing.
//!
//! Usually that is its own entry in the record (the state file of the service). But a commit may
//! rename `db` to `postgres`, rename the folder, or bring back a stack that was removed. The new
//! name has no record, and yet it opens the old data. Approvals compare it with its predecessors,
//! so that a rename cannot bring in a major version unasked.

use crate::run::scope::RunScope;
use crate::run::ties::claims;
use renew_core::config::discover::name_of;
use renew_core::decide::plan::ServiceKey;
use renew_core::decide::version::name_and_tag;
use renew_core::state::containers::departed;
use renew_core::state::containers::departed::Departed;
use renew_core::state::{Record, ServiceRecord};
use renew_stacks::model::Model;
use renew_stacks::model::storage::data::{Data, writes};
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stacks, declared};

/// A compose service, in the version that has last run.
#[derive(Clone)]
pub struct Predecessor {
    pub key: ServiceKey,
    pub version: ServiceRecord,
}

/// A compose service without a record.
struct Newcomer<'a> {
    key: &'a ServiceKey,
    image: String,
    definition: ServiceView<'a>,
    /// The volumes and host paths that it can write.
    data: Vec<Data>,
    /// The present name of its service, and that of the folder which it was moved from.
    service_names: Vec<String>,
}

/// Lists the predecessors of a compose service. If it has a record, that is the only one. For a new
/// one, the records of all services are searched, and then the list of removed compose services.
pub fn find(
    scope: RunScope<'_>,
    stacks: &Stacks,
    record: &Record,
    key: &ServiceKey,
) -> Vec<Predecessor> {
    if let Some(recorded) = record.service(key) {
        return vec![Predecessor { key: key.clone(), version: recorded.clone() }];
    }
    let Some((stack, definition)) = declared(&stacks.list, key) else { return Vec::new() };
    let moved = scope.service.discovered.iter().flat_map(|stack| &stack.moved);
    let new = Newcomer {
        key,
        image: stack.model().image(&key.service, definition),
        definition,
        data: writes(stack.model(), definition),
        service_names: moved
            .map(|from| name_of(&from.folder))
            .chain([scope.name().to_owned()])
            .collect(),
    };

    // Search the compose services on record, in other services and in this one.
    let mut found = Vec::new();
    let state = &scope.cx.state;
    let others = state.recorded().into_iter().filter(|name| name != scope.name());
    let others = others.filter_map(|name| Some((state.record(&name).ok()?, name)));
    for (record, service) in others.chain([(record.clone(), scope.name().to_owned())]) {
        // The whole service is no longer configured, or is being taken down.
        let is_gone = scope.cx.config.service(&service).is_none_or(|owner| owner.has_left_git());
        for (key, recorded) in record.services() {
            let has_left = is_gone || service == scope.name() && !stacks.declares_in(&key);
            // One that stays counts only if the newcomer opens its data with an image of the same
            // name. Another program beside it, such as a backup tool, is no version of it.
            if has_left && new.succeeds(&service, &key, recorded)
                || new.opens_data_of(recorded) && new.is_like(recorded)
            {
                found.push(Predecessor { key, version: recorded.clone() });
            }
        }
    }
    if found.is_empty() {
        let Some(departed) = departed::load(state) else {
            // The list of removed compose services cannot be read, so any version may have written
            // the data.
            let version = ServiceRecord { image: "unknown".to_owned(), ..ServiceRecord::default() };
            let unknown = Predecessor { key: key.clone(), version };
            return Vec::from_iter((!new.data.is_empty()).then_some(unknown));
        };
        for Departed { service, key, last } in departed {
            if new.succeeds(&service, &key, &last) {
                found.push(Predecessor { key, version: last });
            }
        }
    }
    // A database is compared with the old database, and not with a tool that shared its volume.
    if found.iter().any(|old| new.is_like(&old.version)) {
        found.retain(|old| new.is_like(&old.version));
    }
    found
}

/// Lists the old and the new name of each compose service that git renames within its project.
/// Neither the removal of the old name nor the start of the new one may happen while the other
/// waits.
pub fn renames(
    scope: RunScope<'_>,
    stacks: &Stacks,
    record: &Record,
) -> Vec<(ServiceKey, ServiceKey)> {
    let mut pairs = Vec::new();
    for (old, _) in record.services().filter(|(key, _)| !stacks.declares_in(key)) {
        let of_project = stacks.list.iter().filter(|stack| stack.project() == old.project);
        for (name, _) in of_project.flat_map(|stack| stack.model().services()) {
            let new = ServiceKey::new(&old.project, name);
            if find(scope, stacks, record, &new).iter().any(|found| found.key == old) {
                pairs.push((old.clone(), new));
            }
        }
    }
    pairs
}

/// The data that a recorded compose service could write.
pub fn data_of(recorded: &ServiceRecord) -> Vec<Data> {
    writes(Model::new(&recorded.definition), ServiceView::recorded(recorded))
}

impl Newcomer<'_> {
    /// Returns true if the newcomer succeeds a compose service that has left a `service`. It does
    /// if it opens the same data. Within its own service, it is enough to have the same name, an
    /// image of the same name, or a common claim, such as a published port.
    fn succeeds(&self, service: &str, key: &ServiceKey, recorded: &ServiceRecord) -> bool {
        let takes_place = key.service == self.key.service
            || self.is_like(recorded)
            || !claims(self.definition).is_disjoint(&claims(ServiceView::recorded(recorded)));
        self.opens_data_of(recorded)
            || takes_place && self.service_names.iter().any(|name| name == service)
    }

    /// Returns true if the newcomer can write data that `recorded` could write.
    fn opens_data_of(&self, recorded: &ServiceRecord) -> bool {
        data_of(recorded).iter().any(|theirs| self.data.iter().any(|own| own.overlaps(theirs)))
    }

    /// Returns true if both images have the same name, whatever their registries and tags.
    fn is_like(&self, recorded: &ServiceRecord) -> bool {
        name_and_tag(&self.image).0 == name_and_tag(&recorded.image).0
    }
}
