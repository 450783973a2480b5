//! Having compose make several compose services at once, so that each answers for itself: what compose
//! or the engine refuses for one is nobody else's trouble. Used by `apply` alone.

use std::collections::{BTreeMap, BTreeSet};

use super::{Apply, Work};
use crate::decide::plan::{Action, ServiceKey};
use crate::decide::waves::Condition;
use crate::docker::compose::Existing;
use crate::docker::engine::{Container, State};
use crate::docker::temporary_name::{is_temporary, temporary_name};
use crate::problem::foreign::hints::diagnose;
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::preflight::turns::{Turn, rounds};
use crate::reconcile::preflight::{Claim, claimed};
use crate::reconcile::verify::Verdict;

/// What compose is to make in one go, and how.
type Unit<'n> = Vec<&'n str>;

impl Apply<'_> {
    /// Has compose make these. Returns what it complained of, by name; whether that matters is for the
    /// containers to tell.
    ///
    /// # Errors
    /// When we are asked to stop, or the engine does not answer.
    pub fn make<'n>(
        &self,
        work: &Work<'_>,
        wanted: &BTreeMap<&'n str, (&Action, Existing)>,
    ) -> Result<BTreeMap<&'n str, String>, Problem> {
        let mut complaints = BTreeMap::new();
        for round in rounds(units(work, wanted.keys().copied()), self.turns, work.stack.project()) {
            let mut asked: BTreeMap<Existing, Vec<Unit<'n>>> = BTreeMap::new();
            for unit in round {
                let how = unit.first().and_then(|name| wanted.get(name)).map(|(_, how)| *how);
                asked.entry(how.unwrap_or(Existing::Replace)).or_default().push(unit);
            }
            for (existing, units) in &asked {
                let names = units.concat();
                let made = work.made();
                let said = match names.iter().all(|name| made.contains(name)) {
                    true => self.up(work, &names, &work.scope, *existing),
                    // One that only stands still may turn out to need compose.
                    false => self
                        .scope(work.stack, work.index, &[made, names.clone()].concat())
                        .and_then(|scope| self.up(work, &names, &scope, *existing)),
                };
                match said {
                    // Compose gives all of them up when one is refused.
                    Ok(words) if !words.is_empty() && units.len() > 1 => {
                        log::info!(
                            "compose did not make all of {}, one by one now",
                            names.join(", ")
                        );
                        self.make_each(work, units, wanted, &mut complaints)?;
                    }
                    said => complaints.extend(blame(&names, said)?),
                }
            }
        }
        Ok(complaints)
    }

    /// The same one after the other, without those that are made already.
    fn make_each<'n>(
        &self,
        work: &Work<'_>,
        units: &[Unit<'n>],
        wanted: &BTreeMap<&'n str, (&Action, Existing)>,
        complaints: &mut BTreeMap<&'n str, String>,
    ) -> Result<(), Problem> {
        let there = self.host.engine()?.containers(work.stack.project())?;
        let is_made = |name: &&str| {
            let now: Vec<&Container> = there.iter().filter(|one| is_of(one, name)).collect();
            let started = now.iter().all(|container| container.state != State::Created);
            let Some((action, existing)) = wanted.get(name) else { return true };
            started && self.undone(work, action, *existing, &now).is_none()
        };
        for unit in units.iter().filter(|unit| !unit.iter().all(is_made)) {
            let existing = unit.first().and_then(|name| wanted.get(name)).map(|(_, how)| *how);
            let said = self.scope(work.stack, work.index, unit).and_then(|scope| {
                self.up(work, unit, &scope, existing.unwrap_or(Existing::Replace))
            });
            complaints.extend(blame(unit, said)?);
        }
        Ok(())
    }

    /// Stops who still has a port, a name, an address or data that one of these takes over, and is replaced
    /// itself later in this run: two that swap, or one that others need first. A name is given up by taking
    /// the one that compose gives to what it is about to replace.
    ///
    /// # Errors
    /// When the engine does not do it.
    pub fn make_room(&self, work: &Work<'_>, names: &[&str]) -> Result<(), Problem> {
        let is_made = |key: &ServiceKey| {
            key.project == work.stack.project() && names.contains(&&*key.service)
        };
        let turns = self.turns.iter().filter(|turn| is_made(&turn.taker) && turn.stays.is_none());
        let engine = self.host.engine()?;
        let olds = turns.flat_map(|turn| self.sight.of(&turn.giver).map(move |old| (turn, old)));
        for (Turn { taker, giver, .. }, old) in olds {
            let Some(wanted) = work.stack.model().service(&taker.service) else { continue };
            let own: Vec<&Container> = self.sight.of(taker).collect();
            let claims = claimed(old, own.into_iter(), (work.stack.model(), wanted));
            // It may have been replaced by now.
            let Some(seen) = engine.inspect(&old.id)?.filter(|_| !claims.is_empty()) else {
                continue;
            };
            if seen.state == State::Running || seen.state == State::Restarting {
                log::info!("{} gives up {}", old.name, listed(&claims));
                engine.stop(&old.id, self.grace(giver))?;
            }
            if claims.contains(&Claim::Name(seen.name)) {
                engine.rename(&old.id, &temporary_name(old))?;
            }
        }
        Ok(())
    }
}

fn listed(claims: &[Claim]) -> String {
    claims.iter().map(Claim::to_string).collect::<Vec<_>>().join(", ")
}

/// Who is made in one go with whom: those that share something, and else each alone.
fn units<'n>(work: &Work<'_>, names: impl Iterator<Item = &'n str>) -> Vec<Unit<'n>> {
    let together = |one: &str, other: &str| {
        let how = |from: &str, to: &str| work.depends_on.get(from).and_then(|on| on.get(to));
        [how(one, other), how(other, one)].contains(&Some(&Condition::Together))
    };
    let mut units: Vec<Unit<'n>> = Vec::new();
    for name in names {
        let (joined, mut apart): (Vec<Unit<'n>>, Vec<Unit<'n>>) =
            units.into_iter().partition(|unit| unit.iter().any(|other| together(name, other)));
        let unit: BTreeSet<&str> = joined.into_iter().flatten().chain([name]).collect();
        apart.push(unit.into_iter().collect());
        units = apart;
    }
    units
}

/// What is held against each of those that compose was asked for together.
fn blame<'n>(
    names: &[&'n str],
    said: Result<String, Problem>,
) -> Result<BTreeMap<&'n str, String>, Problem> {
    let words = match said {
        Err(problem) if problem.trouble == Trouble::Interrupted => return Err(problem),
        Err(problem) => problem.into_parts().message,
        Ok(words) => words,
    };
    Ok(names.iter().map(|name| (*name, words.clone())).collect())
}

/// Whether a container is one of this compose service, and no half-made replacement.
pub fn is_of(container: &Container, name: &str) -> bool {
    container.compose_service == name && !is_temporary(&container.name)
}

/// Adds compose's words to what went wrong, unless the engine has said the same, and the way out if they
/// name one. They are all that is known of a container that was never made or started.
pub fn tell(verdicts: &mut BTreeMap<String, Verdict>, complaints: &BTreeMap<&str, String>) {
    for (name, words) in complaints.iter().filter(|(_, words)| !words.is_empty()) {
        let Some(Verdict::Bad(problem)) = verdicts.get_mut(*name) else { continue };
        if problem.message.contains(words) {
            continue;
        }
        problem.message = match problem.cause {
            Cause::NotReplaced | Cause::NotCreated => format!("{name} could not be made: {words}"),
            Cause::NotStarted => format!("{name} was not started: {words}"),
            _ => {
                problem.message = format!("{}; compose said: {words}", problem.message);
                continue;
            }
        };
        match diagnose(words) {
            Some(hint) => (problem.cause, problem.resolution) = hint,
            None => {
                "mend that in the compose file, or on this host"
                    .clone_into(&mut problem.resolution);
            }
        }
    }
}
