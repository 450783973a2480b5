//! Finds out if a failing container needs a neighbour that `depends_on` does not name.
//!
//! If `web` has `DB_HOST=db` in its environment, it needs `db` all the same. That matters when
//! `web` crashes after a change: a needed neighbour excuses the crashes until it is healthy, while
//! any other may count as ready once it listens or is idle. Changes nothing.
//!
//! The failing container needs:
//!
//! - a neighbour that its environment or command names, by any name or alias;
//! - the neighbour whose network namespace it has joined;
//! - a server that holds data, such as `db`, if a file that the container mounts names that server;
//! - a neighbour with which it shares a mount, if that mount holds or held the neighbour's socket,
//!   or the neighbour has it writable below `/run`.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::Path;

use crate::observe::listeners::{provider_of, socket_mounts, without_var};
use crate::observe::mounted_text::mounted_text;
use renew_clients::docker::engine::{Container, Inspected};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::StateDir;
use renew_core::state::containers::health_baseline::Endpoints;
use renew_stacks::model::network::hosts::HostNames;
use renew_stacks::model::storage::data::{mounted, written_by};

/// A failing container as a possible client of its neighbours. It lives for one poll, and reads
/// records and mounted files at most once.
pub(super) struct Caller<'a> {
    failing: &'a Inspected,
    state: &'a StateDir,
    /// The ports and Unix sockets of all compose services, as the records of all services have
    /// them.
    known: OnceCell<BTreeMap<ServiceKey, Endpoints>>,
    mounted_files_text: OnceCell<String>,
}

impl<'a> Caller<'a> {
    pub fn new(failing: &'a Inspected, state: &'a StateDir) -> Caller<'a> {
        Caller { failing, state, known: OnceCell::new(), mounted_files_text: OnceCell::new() }
    }

    /// The endpoints that the compose service of an `other` container had before its last change.
    pub fn known(&self, other: &Container) -> Option<&Endpoints> {
        let read = || {
            let mut known = BTreeMap::new();
            for name in self.state.recorded() {
                known
                    .extend(self.state.record(&name).unwrap_or_default().health_baseline.endpoints);
            }
            known
        };
        self.known.get_or_init(read).get(&other.key())
    }

    /// Returns true if the failing container names the `other` as a host, is in its network
    /// namespace, or can reach one of its Unix sockets.
    pub fn calls(&self, other: &Container, other_inspected: &Inspected) -> bool {
        // Many stacks on one network have an `app`, and each means its own. So the names that the
        // failing container has itself do not count.
        let hosts = HostNames::of(other_inspected).without(&HostNames::of(self.failing));
        // Mounted files are searched only for the name of a possible database. The name of a worker
        // is a common word, which a long file may contain by chance.
        let never_listened = || self.known(other).is_some_and(|it| it.ports.is_empty());
        let may_be_database = || !written_by(other).is_empty() && !never_listened();
        hosts.are_in_container(self.failing)
            || provider_of(self.failing) == Some(other_inspected.id.as_str())
            || self.reaches_socket(other, other_inspected)
            || may_be_database() && hosts.are_in(self.mounted_files_text())
    }

    /// Returns true if both mount a folder in which the `other` has or had a socket. A writable
    /// folder below `/run` counts too, since it is meant for one.
    fn reaches_socket(&self, other: &Container, other_inspected: &Inspected) -> bool {
        let own = Vec::from_iter(self.failing.mounts.iter().filter_map(mounted));
        let shared = other_inspected.mounts.iter().filter(|mount| {
            mounted(mount).is_some_and(|data| own.iter().any(|it| it.overlaps(&data)))
        });
        shared.into_iter().any(|mount| {
            mount.writable && without_var(Path::new(&mount.destination)).starts_with("/run")
                || socket_mounts(other_inspected).contains(&mount)
                || self.known(other).is_some_and(|it| it.sockets.contains(&mount.destination))
        })
    }

    fn mounted_files_text(&self) -> &str {
        let binds = self.failing.mounts.iter().filter(|mount| mount.kind == "bind");
        self.mounted_files_text.get_or_init(|| mounted_text(binds))
    }
}
