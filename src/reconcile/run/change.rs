//! The part of a run that changes something: first what is begun is written down, then networks that
//! are to be made anew go, then actions are carried out.

use std::{mem, thread};

use super::{Deeds, Purpose, Run};
use crate::decide::plan::{Action, Sequence, ServiceKey};
use crate::problem::Problem;
use crate::reconcile::apply::Apply;
use crate::reconcile::apply::from_worktree::Tree;
use crate::reconcile::images::retain::{Holders, hold, outgoing};
use crate::reconcile::record::attempt::begin;
use crate::reconcile::report::ServiceReport;
use crate::reconcile::source::unmoved::Unmoved;
use crate::state::{ServiceLock, releases};

impl Run<'_> {
    /// Carries actions out, and looks at the result. What is begun is written down first: where that
    /// cannot be, nothing is made, and only what stands still is started.
    ///
    /// # Errors
    /// When we are asked to stop, or the engine does not answer any more.
    pub(super) fn change(
        &mut self,
        lock: &ServiceLock,
        mut todo: Vec<Action>,
        held: &Unmoved,
        deeds: &mut Deeds,
        report: &mut ServiceReport,
    ) -> Result<(), Problem> {
        let sight = &deeds.sight;
        let (stacks, desired) = self.effective();
        let mut begun = begin(&self.record, &todo, stacks, desired, sight, held);
        let holders = match self.purpose {
            Purpose::Follow => {
                let changes = todo.iter().filter(|action| self.changes(action, deeds));
                outgoing(&self.record, changes, sight)
            }
            Purpose::Undo => Holders::new(),
        };
        begun.images.retained.extend(holders.clone());
        if begun != self.record {
            match self.cx.state.store(lock, &begun) {
                Ok(()) => self.record = begun,
                Err(problem) => {
                    todo.retain(Action::starts_again);
                    report.error.get_or_insert(problem);
                }
            }
        }
        if let Err(problem) = self.keep_release(lock, &todo, deeds) {
            todo.retain(Action::starts_again);
            report.error.get_or_insert(problem);
        }
        if todo.is_empty() && deeds.sight.unproven.is_empty() {
            return Ok(());
        }
        // Secrets may have come with the files that moved.
        let top = self.cx.git.top();
        self.effective().0.keep_secret(top, top);
        if !self.host.stop.may_change() {
            return Err(Problem::interrupted());
        }
        if self.purpose == Purpose::Follow {
            self.hear_the_leaving(&todo, deeds);
        }
        let engine = self.host.engine()?;
        // What holds an image is made while compose starts: both take a while, and neither needs the
        // other. Until compose has removed a container, that container holds its image.
        let (left, unheld) = thread::scope(|threads| {
            let hold = || hold(engine, &holders);
            let holding = thread::Builder::new().spawn_scoped(threads, hold);
            // Where there can be no other thread, it comes first.
            let unheld = holding.is_err().then(hold);
            let left = self.apply_all(lock, &mut todo, held, deeds, report);
            let joined = holding.ok().and_then(|holding| holding.join().ok());
            (left, unheld.or(joined).unwrap_or_else(|| holders.keys().cloned().collect()))
        });
        self.record.images.retained.retain(|id, _| !unheld.contains(id));
        let left = left?;
        let (put_off, tried): (Vec<Action>, Vec<Action>) =
            todo.into_iter().partition(|action| left.contains(&action.key()));
        deeds.tried.extend(tried);
        deeds.put_off.extend(put_off);
        deeds.sight = self.look()?;
        Ok(())
    }

    /// Carries actions out, and says which of them were left for another run.
    fn apply_all(
        &mut self,
        lock: &ServiceLock,
        todo: &mut Vec<Action>,
        held: &Unmoved,
        deeds: &mut Deeds,
        report: &mut ServiceReport,
    ) -> Result<Vec<ServiceKey>, Problem> {
        self.release_networks(lock, todo, deeds, report);
        let mut verdicts = mem::take(&mut deeds.verdicts);
        let mut apply = self.apply(deeds);
        if apply.tree == Tree::Mixed && held.0.is_empty() && self.in_force.is_none() {
            apply.tree = Tree::Follows;
        }
        if todo.iter().any(|action| self.restores(&action.key())) {
            apply.sequence = Sequence::Backward;
        }
        let left = apply.run(todo, &mut verdicts);
        deeds.verdicts = verdicts;
        left
    }

    /// Keeps what is in force for the day that it is gone back to, before it is replaced. A change that
    /// is not known to be good is none to go back to.
    fn keep_release(
        &self,
        lock: &ServiceLock,
        todo: &[Action],
        deeds: &Deeds,
    ) -> Result<(), Problem> {
        let now = self.host.clock.now();
        let probation = self.record.probation.as_ref().filter(|one| now < one.until);
        let unknown = probation.is_some_and(|one| one.unverified);
        let changes = todo.iter().any(|action| self.changes(action, deeds));
        if self.record.projects.is_empty() || unknown || !changes {
            return Ok(());
        }
        // The one before stays until it is known whether the change is good: else only what is in
        // force were left to go back to.
        releases::add(&self.cx.state, lock, &self.record, self.n_earlier() + 1)
    }

    /// How many releases are kept beside the one in force: at least one.
    pub(super) fn n_earlier(&self) -> usize {
        self.service.keep_releases.saturating_sub(1).max(1)
    }

    fn apply<'r>(&'r self, deeds: &'r Deeds) -> Apply<'r> {
        let (stacks, desired) = self.effective();
        Apply {
            host: self.host,
            service: self.service,
            stacks,
            desired,
            sight: &deeds.sight,
            state: &self.cx.state,
            git: self.cx.git,
            top: self.cx.git.top().to_path_buf(),
            sequence: Sequence::Forward,
            tree: if self.cx.trusts_tree() { Tree::Mixed } else { Tree::Barred },
            turns: &deeds.turns,
        }
    }

    /// Lets go of networks that are to be made anew, and of what is recorded of them. Where they
    /// cannot go, nothing of the project is made.
    fn release_networks(
        &mut self,
        lock: &ServiceLock,
        todo: &mut Vec<Action>,
        deeds: &mut Deeds,
        report: &mut ServiceReport,
    ) {
        let released = self.apply(deeds).release(todo);
        let stored = released.and_then(|gone| {
            if gone.is_empty() {
                return Ok(());
            }
            for (project, name) in gone {
                for record in [&mut self.record, &mut deeds.sight.record] {
                    record.projects.get_mut(&project).map(|past| past.topology.remove(&name));
                }
            }
            self.cx.state.store(lock, &self.record)
        });
        if let Err(problem) = stored {
            todo.retain(|action| !action.makes());
            report.error.get_or_insert(problem);
        }
    }
}
