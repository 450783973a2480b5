//! Returns a record to an earlier release, as a whole or in part. Reads no file.

use crate::decide::plan::ServiceKey;
use crate::state::{OrderStage, Quarantine, Record, Release, ServiceRecord, Standing};

impl Standing {
    /// Saves the fields that a manual rollback overwrites, so that a failed one can be undone.
    pub fn of(record: &Record) -> Box<Standing> {
        let mut standing = Box::<Standing>::default();
        standing.swap(&mut record.clone());
        standing
    }

    /// Exchanges them with those of a record. Every field is named, so that a new one does not compile
    /// until somebody has decided whether it belongs to a rollback.
    pub fn swap(&mut self, record: &mut Record) {
        use std::mem::swap;
        let Record {
            release,
            commit,
            at,
            behind,
            projects,
            attempts,
            quarantine,
            delays,
            probation,
            went_back,
            hold,
            settings,
            images,
            data,
            // These are true of the host, whichever release runs.
            orphans: _,
            stopped_by_hand: _,
            left_down: _,
            look: _,
            local_url_answered: _,
            former_folders: _,
            decrypted_files: _,
            own_volumes: _,
            secrets: _,
            succession: _,
            selection: _,
            extra_networks: _,
            left_networks: _,
            health_baseline: _,
            shared_tags: _,
            consent: _,
            layer_databases: _,
            slow_searches: _,
            disposable_databases: _,
            moves_over: _,
            sites_before: _,
            spared_by_upgrade: _,
            // The end of each run finds these anew.
            paths: _,
            accepted: _,
            approvals: _,
            pending: _,
            depends_on: _,
            provisional: _,
            // No number is used twice, and the order holds the saved fields itself.
            newest_release: _,
            order: _,
        } = record;
        swap(&mut self.release, release);
        swap(&mut self.commit, commit);
        swap(&mut self.at, at);
        swap(&mut self.behind, behind);
        swap(&mut self.projects, projects);
        swap(&mut self.attempts, attempts);
        swap(&mut self.quarantine, quarantine);
        swap(&mut self.delays, delays);
        swap(&mut self.probation, probation);
        swap(&mut self.went_back, went_back);
        swap(&mut self.hold, hold);
        swap(&mut self.settings, settings);
        swap(&mut self.previous_images, &mut images.previous);
        swap(&mut self.due, &mut data.due);
    }
}

impl Record {
    /// The progress of its order.
    pub fn order_stage(&self) -> Option<&OrderStage> {
        self.order.as_ref().map(|order| &order.stage)
    }

    /// Returns true from the stop for a snapshot, a restore or an order until the end of its run.
    pub fn has_open_stop(&self) -> bool {
        let lasts = |key| self.service(key).is_none_or(|past| !past.completed);
        !self.data.due.is_empty()
            || self.data.stopped.iter().any(lasts)
            || self.order_stage().is_some_and(|stage| *stage != OrderStage::Open)
    }

    /// Returns true while a run checks the way back of an order.
    pub fn is_rehearsal(&self) -> bool {
        matches!(self.order_stage(), Some(OrderStage::Rehearsed(_)))
    }

    /// Returns true if nothing may start before the way back has been checked.
    pub fn awaits_way_back(&self) -> bool {
        self.is_rehearsal() || !self.data.due.is_empty()
    }

    /// The record as it was before its order, whose stage is then `stage`.
    pub fn before_order(&self, stage: OrderStage) -> Record {
        let mut record = self.clone();
        let old = record.order.as_mut().map(|order| std::mem::replace(&mut order.stage, stage));
        if let Some(OrderStage::Rehearsed(mut before) | OrderStage::Begun(mut before)) = old {
            before.swap(&mut record);
            crate::state::keep_networks(&mut record.projects, &self.projects);
        }
        record
    }

    /// Quarantines the current version of a compose service, and puts the `earlier` in its place.
    pub fn set_back(
        &mut self,
        key: &ServiceKey,
        earlier: Option<&ServiceRecord>,
        entry: Quarantine,
    ) {
        let has_moved_over = self.has_moved_over(key);
        self.quarantine(key, entry);
        let services = &mut self.projects.entry(key.project.clone()).or_default().services;
        match earlier {
            Some(earlier) => services.insert(key.service.clone(), earlier.clone()),
            None => services.remove(&key.service),
        };
        if has_moved_over {
            self.keep_old_places(key);
        }
    }

    /// Returns true unless the newest containers of a compose service belong to another directory.
    pub fn has_moved_over(&self, key: &ServiceKey) -> bool {
        let newest = self.attempt(key).map(|attempt| &attempt.goal).or(self.service(key));
        newest.is_none_or(|version| version.elsewhere.is_none())
    }

    /// Lets the recorded version of a compose service that has moved over, and now goes back, keep the old place
    /// of those mounts whose new one was vacant. All others get the place that its definition names. So do all
    /// mounts after a move that renew has not seen begin, since data may have been copied for it.
    ///
    /// The consent to the other directory outlasts the rollback, so that the change can go forward again.
    pub fn keep_old_places(&mut self, key: &ServiceKey) {
        let found = self.moves_over.iter().find(|it| it.key == *key).cloned();
        let Some(version) = self.service_mut(key).filter(|it| it.elsewhere.is_some()) else {
            return;
        };
        let (vacant, consents) = found.map(|it| (it.vacant, it.consents)).unwrap_or_default();
        version.binds_elsewhere.retain(|target, _| vacant.contains_key(target));
        self.accepted.extend(consents);
    }

    /// Numbers the record after compose services were set back to `earlier`. If a lasting one has
    /// kept its new version, the mixture is a release of its own.
    pub fn return_to(&mut self, earlier: &Release) {
        let is_whole = self.services().all(|(key, now)| {
            now.completed || earlier.service(&key).is_some_and(|old| old.runs_as(now))
        });
        if is_whole {
            self.release = earlier.id;
            self.settings.released.clone_from(&earlier.settings);
            earlier.commit.clone_into(&mut self.commit);
        } else {
            self.newest_release = self.newest_release.max(self.release) + 1;
            self.release = self.newest_release;
        }
        self.probation = None;
        self.went_back = is_whole;
    }
}
