//! "A needs B" as a graph of compose services. Each edge has a kind, and each user of the graph
//! names the kinds that it follows.
//!
//! `web` may list `db` under `depends_on`, or only have `DB_HOST=db` among its variables. The first
//! is a fact. The second is a guess, since `db` could as well be the name of a user. To *name* a
//! compose service is to have one of its host names in a variable or in the command.
//!
//! The product deliberately has several definitions of needing, for two reasons. A wrong answer has
//! different costs: a false edge would distort the order of starts, a missed one could let a client
//! write during a snapshot, and waiting risks no data while a rollback does. The evidence differs
//! too: before a change there are only compose files and the record of the release (the version
//! last deployed and verified), while a running container also shows its sockets and the variables
//! of its image. So three files each fill `Edge::Names` from their own evidence, and the rows
//! marked "no graph" do without this module. Paths are relative to `src`.
//!
//! | where | used for | what counts as needing |
//! |---|---|---|
//! | `stacks/stack/stacks.rs::dependencies`, and the same from cached models in `reconcile/run/rollback/probation.rs` | telling a failing container's dependencies from its dependents; the changes that a running hook holds up | `DependsOn` at any distance: `depends_on`, and namespaces or volumes taken from a container of the same stack |
//! | `reconcile/run/targets.rs::dependencies_of` | blaming a failed dependency instead of its dependents; back-off; waiting for a hook or a backup; the order of restarts | `DECLARED` at any distance, also across the stacks of the service |
//! | `reconcile/run/ties.rs::describe`, read by `decide/rollback.rs` | which changes go back with a failed one | one step, in either direction, of `DependsOn` (direct or not), `Shares` or `Names` (from the new definition); then `Bound` at any distance |
//! | `reconcile/run/ties.rs::for_waiting`, read by `decide/effective_version/ties.rs` | which changes wait together | the same edges at any distance, plus what the release depends on or names, and equal steps of version in a project |
//! | `reconcile/run/ties.rs::may_use_a_database` | whether an update may migrate data | a container with data in the project that is reached by `DependsOn` or is named; or a variable such as `DB_HOST` |
//! | `reconcile/run/verify/at_work.rs::databases` | the databases of a container that may be in the middle of a migration | a neighbour with data that is reached by `DECLARED` or is named |
//! | `reconcile/snapshots/members.rs::ties`, read by `decide/snapshots.rs` | who stops for a snapshot and in which order; who may have written since | `DependsOn`, `Joins` and `Names` (from the old and the new definition, and a proxy's files below `/etc/`), without the names by which a database seems to call its client |
//! | `reconcile/run/verify/own_url.rs::behind_url` | the changes that may be to blame if `health.local_url` is silent | `DECLARED` and `Names` (from git's definitions), at any distance from the publisher of the port |
//! | `reconcile/run/verify/own_url.rs::running_dependents` | who may still use the address of a replaced container | a direct `depends_on`; or a name, unless the replaced one needs the other by `DECLARED` |
//! | `reconcile/preflight/handover_sequence.rs::bound_to` | the changes that make no sense without a failed one | its dependents by `DependsOn`, and `Bound` for both sides of a handover, at any distance |
//! | `decide/waves.rs::reachable` (no graph) | the order of changes in a stack, and other questions within one project | the same as `DependsOn`, at any distance |
//! | `stacks/model/narrow.rs::below` (no graph) | the dependencies that `compose up` would take along | `depends_on` as compose prints it, at any distance |
//! | `reconcile/run/targets/needed.rs` (no graph) | keeping a compose service that git removes | a release that stays in effect depends on it or names it; its own closure goes on through the removals that wait |
//! | `reconcile/verify/undeclared_needs.rs::calls` (no graph) | whether a failing container needs a neighbour that it does not depend on | one step: a name in the inspected container, the network namespace, a socket in a shared mount, or, for a possible database, a name in mounted files |
//! | `reconcile/watch/excuses.rs::needs` (no graph) | excusing an unhealthy container while what it needs is being changed or is stopped | at any distance: the recorded `depends_on`, the network namespace, or a name in the inspected container if both share a network; neither sockets nor mounted files |
//! | `reconcile/jobs/obstacles.rs::needs` (no graph) | what has to work before a job starts | one step: the recorded `depends_on`, or a name in its definition, also of another stack in a shared network |
//! | `reconcile/verify/idleness.rs::working_for` (no graph) | the containers whose work counts as that of a neighbour | observed connections at any distance, and the containers with data in its stack |

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use super::closure::closure;
use super::plan::{ServiceKey, Ties};
use super::waves::Dependencies;

/// A set of compose services.
pub type Keys = BTreeSet<ServiceKey>;

/// The kinds of edge from a compose service A to a compose service B.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edge {
    /// A starts after B, because of `depends_on` or because A uses a namespace or the volumes of B
    /// in its own stack.
    DependsOn,
    /// A uses a namespace of B, in any stack.
    Joins,
    /// A takes the volumes of B or restarts with B, in any stack.
    Follows,
    /// A has one of the host names of B in its settings. This is a guess from text.
    Names,
    /// A and B use the same data, or get the same new image.
    Shares,
    /// A and B cannot be at different versions: they share a namespace or a changed file, or one
    /// took a port, a name, an address or data from the other.
    Bound,
}

/// The edges that a compose file states outright.
pub const DECLARED: &[Edge] = &[Edge::DependsOn, Edge::Joins, Edge::Follows];

/// The outgoing edges of each compose service. The graph may have cycles.
#[derive(Debug, Clone, Default)]
pub struct Graph(BTreeMap<ServiceKey, Vec<(Edge, ServiceKey)>>);

impl Graph {
    /// Makes a graph with the `DependsOn` edges within each compose project.
    pub fn new(by_project: &BTreeMap<String, Dependencies>) -> Graph {
        let mut graph = Graph::default();
        for (project, dependencies) in by_project {
            for (name, needed) in dependencies {
                let needed = needed.keys().map(|other| ServiceKey::new(project, other));
                graph.add(&ServiceKey::new(project, name), Edge::DependsOn, needed);
            }
        }
        graph
    }

    /// Adds the `Joins` and `Follows` edges. A parent is the compose service whose namespace,
    /// volumes or restarts another one shares.
    #[must_use]
    pub fn with_parents(mut self, ties: Ties) -> Graph {
        for (key, parents) in ties {
            for (shared, parent) in parents {
                let edge = if shared.is_namespace() { Edge::Joins } else { Edge::Follows };
                self.add(&key, edge, [parent]);
            }
        }
        self
    }

    pub fn add(&mut self, from: &ServiceKey, edge: Edge, to: impl IntoIterator<Item = ServiceKey>) {
        let own = self.0.entry(from.clone()).or_default();
        own.extend(iter::repeat(edge).zip(to));
    }

    /// Drops each edge of one `kind` for which `is_false(from, to)` returns true.
    pub fn drop_where(&mut self, kind: Edge, is_false: impl Fn(&ServiceKey, &ServiceKey) -> bool) {
        for (from, own) in &mut self.0 {
            own.retain(|(edge, to)| *edge != kind || !is_false(from, to));
        }
    }

    /// Returns true if one of the `edges` leads straight from one compose service to the other.
    pub fn leads(&self, from: &ServiceKey, edges: &[Edge], to: &ServiceKey) -> bool {
        self.ends(from, edges).any(|end| end == to)
    }

    /// Returns true if one of the `edges` directly connects two compose services, in either
    /// direction.
    pub fn connects(&self, one: &ServiceKey, edges: &[Edge], other: &ServiceKey) -> bool {
        self.leads(one, edges, other) || self.leads(other, edges, one)
    }

    /// The compose services that `from` reaches in one step along the `edges`.
    pub fn targets(&self, from: &ServiceKey, edges: &[Edge]) -> Keys {
        self.ends(from, edges).cloned().collect()
    }

    /// The compose services that reach `to` in one step along the `edges`.
    pub fn sources(&self, edges: &[Edge], to: &ServiceKey) -> Keys {
        self.0.keys().filter(|from| self.leads(from, edges, to)).cloned().collect()
    }

    /// The compose services that are one step away from `key`, in either direction.
    pub fn adjacent(&self, key: &ServiceKey, edges: &[Edge]) -> Keys {
        &self.targets(key, edges) | &self.sources(edges, key)
    }

    /// The other compose services that `key` needs by these `edges`, at any distance.
    pub fn dependencies_of(&self, key: &ServiceKey, edges: &[Edge]) -> Keys {
        let mut needed = closure([key.clone()], |next| self.targets(next, edges));
        needed.remove(key);
        needed
    }

    /// The other compose services that need `key` by these `edges`, at any distance.
    pub fn needing(&self, key: &ServiceKey, edges: &[Edge]) -> Keys {
        let mut needing = closure([key.clone()], |next| self.sources(edges, next));
        needing.remove(key);
        needing
    }

    fn ends(&self, from: &ServiceKey, edges: &[Edge]) -> impl Iterator<Item = &ServiceKey> {
        let own = self.0.get(from).into_iter().flatten();
        own.filter(|(edge, _)| edges.contains(edge)).map(|(_, to)| to)
    }
}

#[cfg(test)]
mod tests {
    use super::Edge::{DependsOn, Joins, Names};
    use super::{Graph, Keys, ServiceKey};

    #[test]
    fn only_the_named_edges_are_followed_and_a_circle_ends() {
        let key = |name: &str| ServiceKey::new("p", name);
        let keys = |names: &str| Keys::from_iter(names.split_whitespace().map(key));
        let mut graph = Graph::default();
        for (from, edge, to) in [
            ("web", DependsOn, "pool"),
            ("pool", Names, "db"),
            ("db", Names, "web"),
            ("pool", Joins, "vpn"),
        ] {
            graph.add(&key(from), edge, [key(to)]);
        }
        for (edges, needed, needing) in [
            (&[DependsOn][..], "pool", ""),
            (&[DependsOn, Joins], "pool vpn", ""),
            (&[DependsOn, Names], "db pool", "db pool"),
            (&[Names], "", "db pool"),
        ] {
            assert_eq!(graph.dependencies_of(&key("web"), edges), keys(needed), "{edges:?}");
            assert_eq!(graph.needing(&key("web"), edges), keys(needing), "{edges:?}");
        }
        assert_eq!(graph.adjacent(&key("pool"), &[DependsOn, Names]), keys("db web"));
    }
}
