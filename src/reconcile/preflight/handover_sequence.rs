//! Finds and orders the handovers within the plan of one service. Changes nothing.
//!
//! In a handover, one compose service (the giver) releases a port, a name, an address or data, and
//! another (the taker) gets it, as when a commit moves port 80 from `web` to `proxy`. `web` then
//! has to be replaced before `proxy` starts, whatever `depends_on` says, and must keep the port if
//! `proxy` cannot be created. Handovers between different services are in `reconcile::handover`.

use std::collections::{BTreeMap, BTreeSet};

use super::claims::writers::written_in;
use super::{Blocked, Claim, claimed, keeps, may_get};
use crate::observe::Observation;
use renew_base::problem::{Cause, Problem};
use renew_clients::docker::engine::{Container, State};
use renew_core::decide::closure::closure;
use renew_core::decide::needs::{Edge, Graph};
use renew_core::decide::plan::{Action, Reason, ServiceKey, Step};
use renew_core::decide::waves::{Condition, Dependencies, reachable};
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::{Stack, declared};

/// The resolution of a handover whose other half is blocked.
pub const FIX_THE_OTHER: &str = "fix what blocks the other service; the next run changes both";

/// A handover of a resource between two compose services of the same plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InnerHandover {
    /// The compose service that needs the resource.
    pub taker: ServiceKey,
    /// The compose service that has the resource, and no longer needs it once it is replaced.
    pub giver: ServiceKey,
    /// Worded for a message.
    pub resource: String,
    /// True if the taker is created first, because the engine might reassign the resource to the
    /// giver.
    pub taker_first: bool,
    /// True if the plan puts the taker off until a later run.
    pub taker_waits: bool,
}

impl InnerHandover {
    /// Returns the two compose services in the order of their creation.
    fn in_order(&self) -> (&ServiceKey, &ServiceKey) {
        match self.taker_first {
            true => (&self.taker, &self.giver),
            false => (&self.giver, &self.taker),
        }
    }
}

/// Lists the handovers of a plan whose containers are created from `stacks`. A taker whose change
/// is put off is included, so that its giver waits too. Its new definition is only in
/// `stacks_in_git`.
pub fn inner_handovers(
    stacks: &[Stack],
    stacks_in_git: &[Stack],
    observation: &Observation,
    actions: &[Action],
) -> Vec<InnerHandover> {
    let mut handovers = Vec::new();
    for action in actions {
        let taker = action.key();
        // A taker is a compose service that is created or started, or whose change is put off
        // (refused, deferred or quarantined, say).
        let taker_waits = action.step == Step::Nothing && action.reason.puts_off();
        if !taker_waits && !action.makes() && !action.starts_again() {
            continue;
        }
        let wanted = declared(if taker_waits { stacks_in_git } else { stacks }, &taker);
        let Some((stack, wanted)) = wanted else { continue };
        let own: Vec<&Container> = observation.holders_of(&taker).collect();
        // A giver is another one that is replaced. Its container has a resource that the taker
        // wants, and its new definition does not ask for it any more.
        let others = actions.iter().filter(|action| action.step == Step::Recreate).map(Action::key);
        for giver in others.filter(|giver| *giver != taker) {
            let Some((giver_stack, definition)) = declared(stacks, &giver) else { continue };
            let given = observation
                .containers_of(&giver)
                .flat_map(|container| claimed(container, &own, stack.model(), wanted))
                .find(|claim| !keeps(giver_stack.model(), definition, claim));
            if let Some(claim) = given {
                let taker_first = may_get(giver_stack.model(), definition, &claim);
                let (taker, resource) = (taker.clone(), claim.to_string());
                handovers.push(InnerHandover { taker, giver, resource, taker_first, taker_waits });
            }
        }
    }
    handovers
}

/// Lists the data that `taker` will write for the first time while another compose service writes
/// it, each with that writer. Data that the taker has in its current release is not new: a taker
/// that has lost its container may have shared it all along.
pub fn new_data(
    taker: &ServiceKey,
    stack: &Stack,
    wanted: ServiceView<'_>,
    observation: &Observation,
) -> Vec<(ServiceKey, Claim)> {
    let wrote = observation.record.service(taker).map(written_in).unwrap_or_default();
    let own: Vec<&Container> = observation.holders_of(taker).collect();
    let mut found = Vec::new();
    for other in &observation.containers {
        if matches!(other.state, State::Exited | State::Created) || other.belongs_to(taker) {
            continue;
        }
        for claim in claimed(other, &own, stack.model(), wanted) {
            if matches!(&claim, Claim::Data(data) if !wrote.iter().any(|it| it.overlaps(data))) {
                found.push((other.key(), claim));
            }
        }
    }
    found
}

/// Returns the advice for a handover whose giver keeps its containers for this reason.
pub fn resolution(reason: Reason) -> &'static str {
    match reason {
        Reason::Orphan => "remove the container that nobody declares",
        Reason::Blocked
        | Reason::Unverified
        | Reason::Deferred
        | Reason::Held
        | Reason::NeedsBuild
        | Reason::Paused
        | Reason::Quarantined
        | Reason::Refused => FIX_THE_OTHER,
        Reason::Image
        | Reason::Build
        | Reason::Env
        | Reason::Config
        | Reason::Files
        | Reason::Dependent
        | Reason::Missing
        | Reason::Stopped
        | Reason::Unhealthy
        | Reason::Damaged
        | Reason::Settled
        | Reason::Adopted
        | Reason::Unknown
        | Reason::Completed
        | Reason::Observed => {
            "`docker rm -f` the container that has it: the next run recreates it as declared"
        }
    }
}

/// Blocks the other half of each handover that is `stuck`. A giver keeps the resource until its
/// taker can be created, and a taker waits until the resource is given up.
pub fn unready(handovers: &[InnerHandover], stuck: &BTreeSet<ServiceKey>) -> Blocked {
    let mut waits = Blocked::new();
    // Each newly blocked compose service may be half of a further handover, hence the loop.
    loop {
        let is_stuck = |key: &ServiceKey| stuck.contains(key) || waits.contains_key(key);
        let next = handovers.iter().find_map(|handover| {
            let InnerHandover { taker, giver, resource, .. } = handover;
            match (is_stuck(taker), is_stuck(giver)) {
                (true, false) => {
                    let until = format!("{} can be created and take it over", taker.service);
                    let message = format!("{} keeps {resource} until {until}", giver.service);
                    Some((giver, message))
                }
                (false, true) => {
                    let first = format!("{} has and cannot give up yet", giver.service);
                    let message = format!("{} waits for {resource}, which {first}", taker.service);
                    Some((taker, message))
                }
                (true, true) | (false, false) => None,
            }
        });
        let Some((key, message)) = next else { return waits };
        waits.insert(key.clone(), Problem::engine(Cause::NotReached, message, FIX_THE_OTHER));
    }
}

/// Adds the order of the handovers to the dependencies of one project. Skips a handover that would
/// form a cycle, such as a swap or a giver that depends on its taker.
pub fn with_handover_order(
    depends_on: &Dependencies,
    handovers: &[InnerHandover],
    project: &str,
) -> Dependencies {
    let mut all = depends_on.clone();
    for (first, then) in handovers.iter().map(InnerHandover::in_order) {
        let are_here = first.project == project && then.project == project;
        if are_here && !reachable(&first.service, &all).contains(&then.service) {
            let on = all.entry(then.service.clone()).or_default();
            on.entry(first.service.clone()).or_insert(Condition::Together);
        }
    }
    all
}

/// Splits the `units` of one project (groups of compose services that change together) into rounds
/// that follow the order of the handovers. The units of a cycle share the last round.
pub fn rounds<'n>(
    units: Vec<Vec<&'n str>>,
    handovers: &[InnerHandover],
    project: &str,
) -> Vec<Vec<Vec<&'n str>>> {
    let comes_after = |unit: &[&str], other: &[&str]| {
        handovers.iter().map(InnerHandover::in_order).any(|(first, then)| {
            (then.project == project && unit.contains(&&*then.service))
                && (first.project == project && other.contains(&&*first.service))
        })
    };
    let mut unplaced = units;
    let mut rounds = Vec::new();
    while !unplaced.is_empty() {
        let (now, later): (Vec<_>, Vec<_>) = unplaced.iter().cloned().partition(|unit| {
            unplaced.iter().all(|other| other == unit || !comes_after(unit, other))
        });
        if now.is_empty() {
            rounds.push(later);
            break;
        }
        rounds.push(now);
        unplaced = later;
    }
    rounds
}

/// Lists the other compose services whose change makes sense only with that of `keys`: their
/// dependents and handover partners, transitively.
pub fn bound_to(
    keys: &BTreeSet<ServiceKey>,
    depends_on: &BTreeMap<String, Dependencies>,
    handovers: &[InnerHandover],
) -> BTreeSet<ServiceKey> {
    let mut graph = Graph::new(depends_on);
    for handover in handovers {
        graph.add(&handover.taker, Edge::Bound, [handover.giver.clone()]);
    }
    let bound = closure(keys.clone(), |key| {
        &graph.sources(&[Edge::DependsOn], key) | &graph.adjacent(key, &[Edge::Bound])
    });
    &bound - keys
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::{InnerHandover, bound_to, rounds, unready, with_handover_order};
    use renew_core::decide::plan::ServiceKey;
    use renew_core::decide::waves::{Condition, Dependencies};

    /// `a<b` reads: a takes what b gives up.
    fn handovers(text: &str) -> Vec<InnerHandover> {
        let one = |pair: &str| {
            let (taker, giver) = pair.split_once('<').unwrap();
            let key = |name: &str| ServiceKey::new("p", name);
            let (resource, taker_first) = ("port 80/tcp".to_owned(), false);
            let (taker, giver) = (key(taker), key(giver));
            InnerHandover { taker, giver, resource, taker_first, taker_waits: false }
        };
        text.split_whitespace().map(one).collect()
    }

    /// `a>b` reads: a depends on b.
    fn depends(text: &str) -> Dependencies {
        let mut all = Dependencies::new();
        for pair in text.split_whitespace() {
            let (name, on) = pair.split_once('>').unwrap();
            all.entry(name.into()).or_default().insert(on.into(), Condition::Started);
        }
        all
    }

    fn names(keys: impl IntoIterator<Item = ServiceKey>) -> String {
        keys.into_iter().map(|key| key.service).collect::<Vec<_>>().join(" ")
    }

    fn keys(text: &str) -> BTreeSet<ServiceKey> {
        text.split_whitespace().map(|name| ServiceKey::new("p", name)).collect()
    }

    #[test]
    fn a_giver_comes_first_and_a_swap_comes_together() {
        for (made, taken, expected) in [
            ("a b c", "", "a b c"),
            ("a b c", "a<b", "b c | a"),
            ("a b c", "a<b b<c", "c | b | a"),
            ("a b c", "a<b b<a", "c | a b"),
            ("a b", "a<b b<a", "a b"),
            ("a b c", "a<b b<c c<a", "a b c"),
            ("a b+c", "c<a", "a | b+c"),
        ] {
            let units = made.split_whitespace().map(|unit| unit.split('+').collect()).collect();
            let rounds = rounds(units, &handovers(taken), "p");
            let round = |units: &Vec<Vec<&str>>| {
                units.iter().map(|unit| unit.join("+")).collect::<Vec<_>>().join(" ")
            };
            let found = rounds.iter().map(round).collect::<Vec<_>>().join(" | ");
            assert_eq!(found, expected, "{made}, {taken}");
        }
    }

    #[test]
    fn dependencies_have_the_last_word() {
        let after = |needs: &str, taken: &str, name: &str| {
            let all = with_handover_order(&depends(needs), &handovers(taken), "p");
            all.get(name).map(|on| on.keys().cloned().collect::<Vec<_>>().join(" "))
        };
        assert_eq!(after("", "a<b", "a").as_deref(), Some("b"));
        assert_eq!(after("b>a", "a<b", "a"), None, "the giver needs its taker");
        assert_eq!(after("b>c c>a", "a<b", "a"), None, "also through others");
        assert_eq!(after("a>b", "a<b", "a").as_deref(), Some("b"));
        assert_eq!(after("", "a<b b<a", "b"), None, "a swap is no order");
    }

    #[test]
    fn both_halves_happen_or_none() {
        for (taken, stuck, waits) in [
            ("", "a", ""),
            ("a<b", "a", "b"),
            ("a<b", "b", "a"),
            ("a<b", "c", ""),
            ("a<b b<c", "a", "b c"),
            ("a<b b<c", "c", "a b"),
            ("a<b b<a", "b", "a"),
        ] {
            let found = unready(&handovers(taken), &keys(stuck));
            assert_eq!(names(found.into_keys()), waits, "{taken}, {stuck} is stuck");
        }
    }

    #[test]
    fn a_change_is_bound_to_its_handover_partners() {
        for (needs, taken, of, bound) in [
            ("", "", "a", ""),
            ("web>db mail>web", "", "db", "mail web"),
            ("web>db", "", "web", ""),
            ("web>db", "proxy<web", "db", "proxy web"),
            ("", "a<b c<b", "a", "b c"),
        ] {
            let all = BTreeMap::from([("p".to_owned(), depends(needs))]);
            let found = bound_to(&keys(of), &all, &handovers(taken));
            assert_eq!(names(found), bound, "{needs}, {taken}, {of}");
        }
    }
}
