//! The part of a run that gives something to another service of the configuration, or takes it: who comes
//! first, and what is kept until the other one can be made.

use std::time::Duration;

use super::progress::Deeds;
use super::{Purpose, Run};
use crate::decide::plan::{Action, Step};
use crate::problem::{Problem, Trouble};
use crate::reconcile::handover::exchange::{Exchange, Outlook};
use crate::reconcile::handover::partners;
use crate::reconcile::observe::Observation;
use crate::reconcile::preflight::Doomed;

/// How long is waited for another run of a service with which something changes hands.
pub(super) const PARTNER_PATIENCE: Duration = Duration::from_secs(60);

/// The same where something is to be given to it. Shorter, since the lock of the giver is held meanwhile.
const TAKER_PATIENCE: Duration = Duration::from_secs(20);

impl Run<'_> {
    /// Finds out what cannot be made, and what changes hands with other services.
    ///
    /// # Errors
    /// When the engine does not answer; and when this run is put off behind another one.
    pub(super) fn settle_with_others(
        &self,
        left: &[Action],
        deeds: &mut Deeds,
    ) -> Result<(), Problem> {
        let (own, lineup) = (self.service.name.as_str(), &self.cx.lineup);
        let exchange = self.exchange(left, &deeds.sight)?;
        // Who takes something is next, and who has to fetch an image for that does it first.
        let first = exchange.givers(own).into_iter().chain(exchange.fetchers(own));
        let first: Vec<String> = first.filter(|other| !lineup.has_run(other)).collect();
        // What was done already is told by the report of this run.
        if !first.is_empty() && deeds.tried.is_empty() && !lineup.is_impatient(own) {
            log::debug!("{own} comes after {first:?}: something changes hands between them");
            first.iter().for_each(|other| lineup.call(own, other));
            lineup.put_off(own);
            // Nobody is told: it has its turn in this very pass.
            return Err(Problem::interrupted());
        }
        deeds.doomed = self.doomed(&deeds.sight, left)?;
        deeds.doomed.extend(exchange.kept(own));
        for taker in exchange.takers(own) {
            match self.other_run_of(&taker) {
                Some(busy) => deeds.doomed.extend(exchange.kept_from(own, &taker, &busy)),
                None => lineup.call(own, &taker),
            }
        }
        Ok(())
    }

    /// The same for a plan, which takes it that images can be fetched and that everybody has a turn.
    ///
    /// # Errors
    /// When the engine does not answer.
    pub(super) fn doomed_beside_others(
        &self,
        sight: &Observation,
        actions: &[Action],
    ) -> Result<Doomed, Problem> {
        let own = self.service.name.as_str();
        if self.cx.supposes.get() {
            return self.doomed_with(sight, actions, &partners::of_others(self.cx, own)?);
        }
        let exchange = self.exchange(actions, sight)?;
        let mut doomed = self.doomed_with(sight, actions, &exchange.given_to(own))?;
        doomed.extend(exchange.kept(own));
        Ok(doomed)
    }

    /// What changes hands with others, if these actions are carried out.
    fn exchange(&self, actions: &[Action], sight: &Observation) -> Result<Exchange, Problem> {
        let own = self.service.name.as_str();
        let changes = actions.iter().any(|action| action.makes() || action.step == Step::Remove);
        if !changes || self.purpose == Purpose::Undo || !partners::has_others(self.cx, own) {
            return Ok(Exchange::default());
        }
        let outlook = Outlook { actions: actions.to_vec(), made: self.effective().0.list.clone() };
        let outlook_of = |other: &_| super::preview::outlook(self.cx, other);
        partners::exchange(self.cx, own, outlook, &self.stacks.list, outlook_of, |given| {
            self.doomed_with(sight, actions, given)
        })
    }

    /// That another run is at a service, and goes on for longer than we wait.
    fn other_run_of(&self, other: &str) -> Option<Problem> {
        let waits = (self.cx.clients.clock, &self.cx.clients.cancel);
        let busy = self.cx.state.lock_within(other, TAKER_PATIENCE, waits).err();
        busy.filter(|busy| busy.trouble == Trouble::Busy)
    }
}
