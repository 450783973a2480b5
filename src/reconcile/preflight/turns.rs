//! What changes hands within a plan: a port, a name or data that one compose service gives up and another
//! takes. Says who comes first, and who has to wait for whom. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{Claim, Doomed, claimed, keeps, may_get};
use crate::decide::plan::{Action, Reason, ServiceKey, Step};
use crate::decide::waves::{Condition, Dependencies, reachable};
use crate::docker::engine::{Container, State};
use crate::problem::{Cause, Problem};
use crate::reconcile::model::Model;
use crate::reconcile::model::data::writes;
use crate::reconcile::observe::Observation;
use crate::reconcile::stack::{Stack, declared};

/// One compose service takes what another one gives up in the same plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Turn {
    /// Who is to have it.
    pub taker: ServiceKey,
    /// Who has it, and does not want it any more once it is replaced.
    pub giver: ServiceKey,
    /// What it is, in words.
    pub what: String,
    /// Whether the taker has to be made first: the engine might give it to the giver again.
    pub taker_first: bool,
    /// Whether the taker is not made in this run, whatever else can be.
    pub taker_waits: bool,
    /// The way out, where the giver stays as it is in this run, whatever else can be.
    pub stays: Option<&'static str>,
}

impl Turn {
    /// Who is made first, and who then.
    fn in_order(&self) -> (&ServiceKey, &ServiceKey) {
        match self.taker_first {
            true => (&self.taker, &self.giver),
            false => (&self.giver, &self.taker),
        }
    }
}

/// Everything that changes hands. What keeps a taker from being made now is no reason to give up what it is to
/// have: of those only the `target` knows what they want.
#[must_use]
pub fn turns(
    stacks: &[Stack],
    target: &[Stack],
    sight: &Observation,
    actions: &[Action],
) -> Vec<Turn> {
    let mut turns = Vec::new();
    for action in actions {
        let taker = action.key();
        let taker_waits = action.step == Step::Nothing && action.reason.puts_off();
        if !taker_waits && !action.makes() && !action.starts_again() {
            continue;
        }
        let wanted = declared(if taker_waits { target } else { stacks }, &taker);
        let Some((its, wanted)) = wanted else { continue };
        let others = actions.iter().filter(|action| action.step == Step::Recreate).map(Action::key);
        for giver in others.filter(|giver| *giver != taker) {
            let Some((theirs, stays)) = declared(stacks, &giver) else { continue };
            let given = sight.of(&giver).find_map(|container| {
                let own = sight.of(&taker).collect::<Vec<_>>().into_iter();
                let mut claims = claimed(container, own, (its.model(), wanted)).into_iter();
                claims.find(|claim| !keeps(theirs.model(), stays, claim))
            });
            if let Some(claim) = given {
                let taker_first = may_get(theirs.model(), stays, &claim);
                let (taker, what, stays) = (taker.clone(), claim.to_string(), None);
                turns.push(Turn { taker, giver, what, taker_first, taker_waits, stays });
            }
        }
        if !taker_waits {
            turns.extend(still_written(&taker, (its, wanted), target, sight, actions));
        }
    }
    turns
}

/// What a compose service is to write, did not write before, and another one still does, with that one. It may
/// have no container now and yet have shared it before.
pub fn new_data(
    taker: &ServiceKey,
    (its, wanted): (&Stack, &Value),
    sight: &Observation,
) -> Vec<(ServiceKey, Claim)> {
    let past = sight.record.service(taker);
    let wrote = past.map(|past| writes(Model::new(&past.definition), &past.definition["service"]));
    let wrote = wrote.unwrap_or_default();
    let own: Vec<&Container> = sight.of(taker).collect();
    let runs = |one: &&Container| one.state != State::Exited && one.state != State::Created;
    let mut found = Vec::new();
    for other in sight.containers.iter().filter(runs) {
        let owner = other.key();
        let claims = claimed(other, own.iter().copied(), (its.model(), wanted)).into_iter();
        let news = claims.filter(|claim| match claim {
            Claim::Data(data) => !wrote.contains(data),
            _ => false,
        });
        found.extend(news.filter(|_| owner != *taker).map(|claim| (owner.clone(), claim)));
    }
    found
}

/// What one takes over that another one still writes: it is to give that up, and stays as it is in this run.
/// A port would keep the taker from being made; two may well write the same data, and ruin it.
fn still_written(
    taker: &ServiceKey,
    (its, wanted): (&Stack, &Value),
    target: &[Stack],
    sight: &Observation,
    actions: &[Action],
) -> Vec<Turn> {
    let mut turns = Vec::new();
    let stays = |action: &&Action| !matches!(action.step, Step::Recreate | Step::Remove);
    for action in actions.iter().filter(stays) {
        let way_out = match action.reason {
            Reason::Orphan => "remove the container that nobody declares, or set `remove_orphans`",
            reason if reason.puts_off() => "mend what keeps the other one; the next run does both",
            _ => {
                "`docker rm -f` the container that has it: the next run makes it as it is declared"
            }
        };
        let giver = action.key();
        let theirs = declared(target, &giver);
        let keeps = |claim: &Claim| theirs.is_some_and(|(s, one)| keeps(s.model(), one, claim));
        let mut claims = new_data(taker, (its, wanted), sight).into_iter();
        let still = claims.find(|(owner, claim)| *owner == giver && !keeps(claim));
        let still = still.map(|(_, claim)| claim);
        if let Some(claim) = still.filter(|_| giver != *taker && !target.is_empty()) {
            let (taker, what, stays) = (taker.clone(), claim.to_string(), Some(way_out));
            let (taker_first, taker_waits) = (false, false);
            turns.push(Turn { taker, giver, what, taker_first, taker_waits, stays });
        }
    }
    turns
}

/// Who has to wait, because the other half of a hand-over cannot happen now: nothing is given up before
/// its taker can be made, and nothing is taken that is not given up.
#[must_use]
pub fn unready(turns: &[Turn], stuck: &BTreeSet<ServiceKey>) -> Doomed {
    let mut waits = Doomed::new();
    loop {
        let is_stuck = |key: &ServiceKey| stuck.contains(key) || waits.contains_key(key);
        let next = turns.iter().find_map(|turn| {
            let Turn { taker, giver, what, stays, .. } = turn;
            let way_out = stays.unwrap_or("mend what keeps the other one; the next run does both");
            match (is_stuck(taker), is_stuck(giver) || stays.is_some()) {
                (true, false) => {
                    let until = format!("{} can be made, which takes it over", taker.service);
                    Some((giver, format!("{} keeps {what} until {until}", giver.service), way_out))
                }
                (false, true) => {
                    let first = format!("{} has and cannot give up yet", giver.service);
                    Some((
                        taker,
                        format!("{} waits for {what}, which {first}", taker.service),
                        way_out,
                    ))
                }
                (true, true) | (false, false) => None,
            }
        });
        let Some((key, message, way_out)) = next else { return waits };
        waits.insert(key.clone(), Problem::engine(Cause::NotReached, message, way_out));
    }
}

/// The dependencies of one project, with each taker after its giver (or before it). Where that would make a circle (a
/// swap, or a giver that needs its taker) the dependencies have the last word.
#[must_use]
pub fn in_turn(depends_on: &Dependencies, turns: &[Turn], project: &str) -> Dependencies {
    let mut all = depends_on.clone();
    for (first, then) in turns.iter().map(Turn::in_order) {
        let are_here = first.project == project && then.project == project;
        if are_here && !reachable(&first.service, &all).contains(&then.service) {
            let on = all.entry(then.service.clone()).or_default();
            on.entry(first.service.clone()).or_insert(Condition::Together);
        }
    }
    all
}

/// The names of one project in the order in which they can be made: each with all that do not take
/// anything from one that comes later. Those of a circle come together.
#[must_use]
pub fn rounds<'n>(
    units: Vec<Vec<&'n str>>,
    turns: &[Turn],
    project: &str,
) -> Vec<Vec<Vec<&'n str>>> {
    let comes_after = |unit: &[&str], other: &[&str]| {
        turns.iter().map(Turn::in_order).any(|(first, then)| {
            (then.project == project && unit.contains(&&*then.service))
                && (first.project == project && other.contains(&&*first.service))
        })
    };
    let mut left = units;
    let mut rounds = Vec::new();
    while !left.is_empty() {
        let is_free =
            |unit: &Vec<&str>| left.iter().all(|other| other == unit || !comes_after(unit, other));
        let (now, later): (Vec<_>, Vec<_>) = left.iter().cloned().partition(is_free);
        (left, rounds) = match now.is_empty() {
            true => (Vec::new(), [rounds, vec![later]].concat()),
            false => (later, [rounds, vec![now]].concat()),
        };
    }
    rounds
}

/// Everybody whose change makes sense only with that of these: who depends on them, and who gives them
/// something or takes it.
#[must_use]
pub fn bound_to(
    keys: &BTreeSet<ServiceKey>,
    depends_on: &BTreeMap<String, Dependencies>,
    turns: &[Turn],
) -> BTreeSet<ServiceKey> {
    let mut bound = keys.clone();
    loop {
        let dependents = depends_on.iter().flat_map(|(project, all)| {
            let on_bound = |on: &BTreeMap<String, Condition>| {
                on.keys().any(|name| bound.contains(&ServiceKey::new(project, name)))
            };
            let of_project = all.iter().filter(move |(_, on)| on_bound(on));
            of_project.map(move |(name, _)| ServiceKey::new(project, name))
        });
        let partners = turns.iter().flat_map(|turn| {
            let either = bound.contains(&turn.taker) || bound.contains(&turn.giver);
            either.then(|| [turn.taker.clone(), turn.giver.clone()]).into_iter().flatten()
        });
        let more: BTreeSet<ServiceKey> =
            dependents.chain(partners).filter(|k| !bound.contains(k)).collect();
        if more.is_empty() {
            return &bound - keys;
        }
        bound.extend(more);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::{Turn, bound_to, in_turn, rounds, unready};
    use crate::decide::plan::ServiceKey;
    use crate::decide::waves::{Condition, Dependencies};

    /// `a<b` reads: a takes what b gives up.
    fn turns(text: &str) -> Vec<Turn> {
        let one = |pair: &str| {
            let (taker, giver) = pair.split_once('<').unwrap();
            let key = |name: &str| ServiceKey::new("p", name);
            let (what, taker_first) = ("port 80/tcp".to_owned(), false);
            let (taker, giver) = (key(taker), key(giver));
            Turn { taker, giver, what, taker_first, taker_waits: false, stays: None }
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
            let rounds = rounds(units, &turns(taken), "p");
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
            let all = in_turn(&depends(needs), &turns(taken), "p");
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
            let found = unready(&turns(taken), &keys(stuck));
            assert_eq!(names(found.into_keys()), waits, "{taken}, {stuck} is stuck");
        }
    }

    #[test]
    fn what_a_change_makes_no_sense_without() {
        for (needs, taken, of, bound) in [
            ("", "", "a", ""),
            ("web>db mail>web", "", "db", "mail web"),
            ("web>db", "", "web", ""),
            ("web>db", "proxy<web", "db", "proxy web"),
            ("", "a<b c<b", "a", "b c"),
        ] {
            let all = BTreeMap::from([("p".to_owned(), depends(needs))]);
            let found = bound_to(&keys(of), &all, &turns(taken));
            assert_eq!(names(found), bound, "{needs}, {taken}, {of}");
        }
    }
}
