//! "A needs B" as one graph of compose services. Each user names the kinds of edges that it follows.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use super::closure::closure;
use super::plan::{ServiceKey, Ties};
use super::waves::Dependencies;

/// Some compose services.
pub(crate) type Keys = BTreeSet<ServiceKey>;

/// The ways in which one compose service is tied to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Edge {
    /// Compose starts it after the other, because of `depends_on` or of what it uses in its own stack.
    DependsOn,
    /// It uses a namespace of the other, in any stack.
    Joins,
    /// It takes the volumes of the other or restarts with it, in any stack.
    Follows,
    /// It has the other as a host in its settings, under any of its names.
    Names,
    /// Both use the same data, or the same changed image.
    Shares,
    /// They cannot be at different versions: they share a namespace or a changed file, or one took a port
    /// or a name from the other.
    Bound,
}

/// The edges that a compose file states outright.
pub(crate) const DECLARED: &[Edge] = &[Edge::DependsOn, Edge::Joins, Edge::Follows];

/// The edges from each compose service.
#[derive(Debug, Clone, Default)]
pub(crate) struct Graph(BTreeMap<ServiceKey, Vec<(Edge, ServiceKey)>>);

impl Graph {
    /// Begins with the dependencies within each project.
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

    /// Adds what compose services use of their parents.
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

    /// Drops the edges of one kind between whose ends `is_false` holds.
    pub fn drop_where(&mut self, kind: Edge, is_false: impl Fn(&ServiceKey, &ServiceKey) -> bool) {
        for (from, own) in &mut self.0 {
            own.retain(|(edge, to)| *edge != kind || !is_false(from, to));
        }
    }

    /// Returns true if one of the `edges` leads straight from one compose service to the other.
    pub fn leads(&self, from: &ServiceKey, edges: &[Edge], to: &ServiceKey) -> bool {
        self.ends(from, edges).any(|end| end == to)
    }

    /// The same in either direction.
    pub fn connects(&self, one: &ServiceKey, edges: &[Edge], other: &ServiceKey) -> bool {
        self.leads(one, edges, other) || self.leads(other, edges, one)
    }

    /// The compose services to which one of the `edges` leads straight.
    pub fn targets(&self, from: &ServiceKey, edges: &[Edge]) -> Keys {
        self.ends(from, edges).cloned().collect()
    }

    /// Those from which one does.
    pub fn sources(&self, edges: &[Edge], to: &ServiceKey) -> Keys {
        self.0.keys().filter(|from| self.leads(from, edges, to)).cloned().collect()
    }

    /// Those at the other end of one, in either direction.
    pub fn adjacent(&self, key: &ServiceKey, edges: &[Edge]) -> Keys {
        &self.targets(key, edges) | &self.sources(edges, key)
    }

    /// The others that a compose service needs by these `edges`, at any distance.
    pub fn needed_by(&self, key: &ServiceKey, edges: &[Edge]) -> Keys {
        let mut needed = closure([key.clone()], |next| self.targets(next, edges));
        needed.remove(key);
        needed
    }

    /// The others that need it.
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
            assert_eq!(graph.needed_by(&key("web"), edges), keys(needed), "{edges:?}");
            assert_eq!(graph.needing(&key("web"), edges), keys(needing), "{edges:?}");
        }
        assert_eq!(graph.adjacent(&key("pool"), &[DependsOn, Names]), keys("db web"));
    }
}
