//! What every step of a run is given: `RunScope`, with the service and the kind of run, and
//! `LockedRecord`, the state of the service that only the holder of its lock can store.
//!
//! A sync, a preview and a rollback share most of their steps. The scope tells a step which of them
//! it serves, and the types keep a preview from calling a step that changes something.

use std::cell::RefCell;
use std::ops::{Deref, DerefMut};
use std::path::Path;

use chrono::{DateTime, Utc};

use crate::context::Context;
use crate::snapshots::activity::ActivityWatch;
use crate::snapshots::traffic::Traffic;
use RunKind::*;
use renew_base::problem::Problem;
use renew_core::config::Service;
use renew_core::state::runs::compared::Compared;
use renew_core::state::{JobsLock, Record, ServiceLock, StateDir};

/// The service that a run works on, and the kind of run. No step changes it.
#[derive(Clone, Copy)]
pub struct RunScope<'a> {
    /// What all runs of a pass (one fetch, then a run of each service) share: the configuration,
    /// the commit, the state folder and the clients.
    pub cx: &'a Context<'a>,
    /// The service, with the `x-renew` settings of its compose files as far as they are known.
    pub service: &'a Service,
    /// The service as renew.json has it.
    pub configured: &'a Service,
    /// The lock of the service. A preview has none, and so stores nothing.
    pub lock: Option<&'a ServiceLock>,
    /// The kind of run.
    pub kind: RunKind,
    /// The network traffic that the run and its inner runs have seen since each snapshot of data. It
    /// decides whether that may still be restored. A preview takes no snapshot, and has none.
    pub traffic: Option<&'a RefCell<Vec<Traffic>>>,
    /// The same for what the owners and clients of that data have done.
    pub activity: Option<&'a RefCell<Vec<ActivityWatch>>>,
    /// How the compose services compare with git, as this run or one of its inner runs has last
    /// found. It is stored when the run ends.
    pub compared: Option<&'a RefCell<Option<Compared>>>,
    /// The lock of the service's jobs, from the moment at which a change is ready until the run ends.
    pub jobs_lock: Option<&'a RefCell<Option<JobsLock>>>,
    /// True if the update window counts as open, since it was when the run began to wait for its turn.
    pub is_in_window: bool,
}

/// The purpose of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RunKind {
    /// It brings a service in step with git.
    Sync,
    /// It says what a sync would do.
    Plan,
    /// It says what a push would do.
    PushPlan,
    /// It heals the current release while the run that started it builds an image, or waits for its
    /// turn beside a proxy.
    HealDuringBuild,
    /// It rolls back the change of the run that started it, and is never rolled back itself.
    Rollback,
    /// It rolls back while a build is under way.
    RollbackDuringBuild,
}

impl<'a> RunScope<'a> {
    /// The scope of a run that may change the service.
    pub fn sync(cx: &'a Context<'a>, service: &'a Service, lock: &'a ServiceLock) -> Self {
        RunScope { lock: Some(lock), kind: Sync, ..RunScope::preview(cx, service) }
    }

    /// The scope of a run that only plans.
    pub fn preview(cx: &'a Context<'a>, service: &'a Service) -> Self {
        RunScope {
            cx,
            service,
            configured: service,
            lock: None,
            kind: Plan,
            traffic: None,
            activity: None,
            compared: None,
            jobs_lock: None,
            is_in_window: false,
        }
    }

    /// The same run under other settings.
    pub fn with(self, service: &'a Service) -> Self {
        RunScope { service, ..self }
    }

    /// The scope of the run that rolls this one back.
    pub fn for_rollback(self) -> Self {
        RunScope {
            kind: if self.is_beside_build() { RollbackDuringBuild } else { Rollback },
            ..self
        }
    }

    /// The scope of the run that heals while this one builds.
    pub fn beside_build(self) -> Self {
        RunScope {
            kind: if self.is_rollback() { RollbackDuringBuild } else { HealDuringBuild },
            ..self
        }
    }

    /// Returns true if the run rolls back a failed change.
    pub fn is_rollback(self) -> bool {
        matches!(self.kind, Rollback | RollbackDuringBuild)
    }

    /// Returns true if the run takes place while the run that started it builds an image.
    pub fn is_beside_build(self) -> bool {
        matches!(self.kind, HealDuringBuild | RollbackDuringBuild)
    }

    /// Returns true if another run has started this one.
    pub fn is_inner(self) -> bool {
        self.is_rollback() || self.is_beside_build()
    }

    /// Returns true if the run only plans.
    pub fn is_preview(self) -> bool {
        matches!(self.kind, Plan | PushPlan)
    }

    /// The name of the service.
    pub fn name(self) -> &'a str {
        self.service.name.as_str()
    }

    /// The root of the working tree.
    pub fn top(self) -> &'a Path {
        self.cx.git.top()
    }

    /// The wall time.
    pub fn now(self) -> DateTime<Utc> {
        self.cx.clients.clock.now()
    }

    /// Queues another run for the other services that are affected by an image tag or a file that
    /// this run has moved. Only services that have had their run in this pass need another. It lets
    /// them warn that a `docker compose up` by hand would now start another version.
    pub fn rerun_services(self, is_affected: impl Fn(&Record) -> bool) {
        let Context { config, queue, state, .. } = self.cx;
        for other in config.here().map(|other| other.name.as_str()) {
            if other != self.name()
                && queue.has_run(other)
                && state.record(other).is_ok_and(|record| is_affected(&record))
            {
                queue.run_again(self.name(), other);
            }
        }
    }

    /// Reads the record of the service and registers its secrets.
    ///
    /// # Errors
    /// Fails if the record is unusable, or if the engine does not answer: no step works without it.
    pub fn load_record(self) -> Result<Record, Problem> {
        self.cx.clients.engine()?;
        let loaded = self.cx.state.load(self.name())?;
        let record = loaded.record.clone();
        // Remember what was loaded, so that the run can tell later that it has nothing new to
        // store.
        self.cx.loaded.replace(Some(loaded));
        record.keep_secret();
        Ok(record)
    }
}

/// The record of a service whose lock is taken. Every step that changes something asks for one, so
/// a preview cannot call such a step.
pub struct LockedRecord<'a> {
    /// The lock of the service.
    pub lock: &'a ServiceLock,
    state: &'a StateDir,
    record: &'a mut Record,
}

impl<'a> LockedRecord<'a> {
    /// Ties a record to its lock.
    pub fn new(scope: RunScope<'a>, lock: &'a ServiceLock, record: &'a mut Record) -> Self {
        LockedRecord { lock, state: &scope.cx.state, record }
    }

    /// Writes the record to disk.
    pub fn store(&self) -> Result<(), Problem> {
        self.state.store(self.lock, self.record)
    }

    /// Writes `new` to disk if it differs, and takes it as the record once that succeeded.
    pub fn replace(&mut self, new: Record) -> Result<(), Problem> {
        if new != *self.record {
            self.state.store(self.lock, &new)?;
            *self.record = new;
        }
        Ok(())
    }
}

impl Deref for LockedRecord<'_> {
    type Target = Record;

    fn deref(&self) -> &Record {
        self.record
    }
}

impl DerefMut for LockedRecord<'_> {
    fn deref_mut(&mut self) -> &mut Record {
        self.record
    }
}
