//! The fixed inputs of a run, and the record that only the holder of the lock can store.

use std::ops::{Deref, DerefMut};
use std::path::Path;

use chrono::{DateTime, Utc};

use crate::config::Service;
use crate::problem::Problem;
use crate::reconcile::context::Context;
use crate::state::{Record, ServiceLock, StateDir};

/// The service that a run works on, and the kind of run. No step changes it.
#[derive(Clone, Copy)]
pub struct RunScope<'a> {
    /// The context of the pass.
    pub cx: &'a Context<'a>,
    /// The service.
    pub service: &'a Service,
    /// The lock of the service. A preview has none, and so stores nothing.
    pub lock: Option<&'a ServiceLock>,
    /// True if the run rolls back the change of the run that started it. Such a run asks neither
    /// the gate nor a script, ignores back-offs, and is never rolled back itself.
    pub is_rollback: bool,
    /// True if the run heals the current release while the run that started it builds an image.
    pub is_beside_build: bool,
}

impl<'a> RunScope<'a> {
    /// The scope of a run that may change the service.
    pub fn sync(cx: &'a Context<'a>, service: &'a Service, lock: &'a ServiceLock) -> Self {
        RunScope { cx, service, lock: Some(lock), is_rollback: false, is_beside_build: false }
    }

    /// The scope of a run that only plans.
    pub fn preview(cx: &'a Context<'a>, service: &'a Service) -> Self {
        RunScope { cx, service, lock: None, is_rollback: false, is_beside_build: false }
    }

    /// The scope of the run that rolls this one back.
    pub fn for_rollback(self) -> Self {
        RunScope { is_rollback: true, ..self }
    }

    /// The scope of the run that heals while this one builds.
    pub fn beside_build(self) -> Self {
        RunScope { is_beside_build: true, ..self }
    }

    /// Returns true if another run has started this one.
    pub fn is_inner(self) -> bool {
        self.is_rollback || self.is_beside_build
    }

    /// Returns true if the run only plans.
    pub fn is_preview(self) -> bool {
        self.lock.is_none()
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

    /// Reads the record of the service and registers its secrets.
    ///
    /// # Errors
    /// Fails if the record is unusable, or if the engine does not answer: no step works without it.
    pub fn load_record(self) -> Result<Record, Problem> {
        self.cx.clients.engine()?;
        let record = self.cx.state.record(self.name())?;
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
    ///
    /// # Errors
    /// Fails if the state directory cannot be written.
    pub fn store(&self) -> Result<(), Problem> {
        self.state.store(self.lock, self.record)
    }

    /// Writes `new` to disk if it differs, and takes it as the record once that succeeded.
    ///
    /// # Errors
    /// Fails if the state directory cannot be written.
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
