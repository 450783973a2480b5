//! The jobs of one service while their lock is held: compares them with their containers, starts and
//! stops them, and stores and announces what has become of them.

use chrono::{DateTime, Utc};

use super::obstacles::{self, Obstacle, Situation};
use crate::apply::job::JobContainers;
use crate::observe::engine_outage::{SETTLING, is_up_since};
use crate::observe::jobs::{ended_run, is_overdue, lost_run};
use crate::observe::last_output::evidence;
use crate::preflight::used_mounts;
use renew_base::problem::Problem;
use renew_base::secrets;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, ContainerId, Inspected, State, log_tail};
use renew_core::config::{Config, Service};
use renew_core::decide::plan::ServiceKey;
use renew_core::events;
use renew_core::state::history::{ContainerEvidence, LINES_MAX};
use renew_core::state::jobs::{Job, JobRun, Jobs, container_name};
use renew_core::state::{JobsLock, Record, StateDir};
use renew_stacks::stack::credentials;
use renew_stacks::stack::secrets::{of_cache, of_released};

pub struct Tending<'a> {
    clients: &'a Clients<'a>,
    service: &'a Service,
    state: StateDir,
    record: &'a Record,
    config: &'a Config,
    lock: &'a JobsLock,
    pub jobs: Jobs,
    /// The content of their file.
    stored: Jobs,
}

impl<'a> Tending<'a> {
    /// Reads the state of the jobs, and brings it in line with the release in a `record`.
    ///
    /// # Errors
    /// Fails if the state cannot be read. Any other method fails if it cannot be written, or if the
    /// engine does not answer.
    pub fn new(
        clients: &'a Clients<'a>,
        config: &'a Config,
        service: &'a Service,
        record: &'a Record,
        lock: &'a JobsLock,
    ) -> Result<Tending<'a>, Problem> {
        let state = StateDir::at(&config.state_dir);
        let stored = Jobs::of(&state, lock.service())?.unwrap_or_default();
        let mut jobs = stored.clone();
        jobs.follow(record, clients.clock.now());
        Ok(Tending { clients, service, state, record, config, lock, jobs, stored })
    }

    /// Judges the runs that have ended, and stops those that exceed their `timeout`.
    pub fn review(&mut self) -> Result<(), Problem> {
        self.containers().end_leftover();
        for index in 0..self.jobs.all.len() {
            self.review_one(index)?;
            let job = &self.jobs.all[index];
            // A killed renew may have got no further than the note of a stop.
            let is_noted = job.running.as_ref().is_some_and(|it| it.stopped.is_some());
            if is_noted || is_overdue(job, self.record, self.now()) {
                self.stop(index, "at its `timeout`")?;
            }
        }
        Ok(())
    }

    /// Stops all jobs that run, for a reason that continues "was stopped". Returns their names.
    pub fn stop_all(&mut self, why: &str) -> Result<Vec<String>, Problem> {
        self.review()?;
        let mut names = Vec::new();
        for index in 0..self.jobs.all.len() {
            let job = &self.jobs.all[index];
            names.extend(job.running.is_some().then(|| job.key.service.clone()));
            self.stop(index, why)?;
        }
        Ok(names)
    }

    /// Starts the jobs that are due, and notes what the others wait for. Returns true if that is a run.
    pub(super) fn start_due(&mut self) -> Result<bool, Problem> {
        let mut wants_run = self.jobs.running().is_none() && self.jobs.yield_to_change(self.now());
        for index in 0..self.jobs.all.len() {
            let job = &self.jobs.all[index];
            let is_due = job.running.is_none() && job.is_due(self.now());
            let obstacle = if is_due { self.start(index, None)? } else { None };
            wants_run |= obstacle.as_ref().is_some_and(Obstacle::needs_run);
            self.jobs.all[index].waits_for = obstacle.map(|it| it.to_string());
        }
        Ok(wants_run)
    }

    /// Notes that the jobs which are due wait for the end of a `problem`.
    pub(super) fn hold_up(&mut self, problem: &Problem) {
        let now = self.now();
        log::debug!("{}: cannot look at its jobs: {problem}", self.service.name);
        for job in self.jobs.all.iter_mut().filter(|it| it.running.is_none() && it.is_due(now)) {
            job.waits_for = Some(format!("an end of this: {}", secrets::hide(&problem.message)));
        }
    }

    /// Starts a job, or says what it waits for. A start that fails is a run that has failed.
    pub(super) fn start(
        &mut self,
        index: usize,
        person: Option<&str>,
    ) -> Result<Option<Obstacle>, Problem> {
        let key = self.jobs.all[index].key.clone();
        let Some(released) = self.record.service(&key) else { return Ok(None) };
        let Tending { clients, service, ref state, record, ref jobs, .. } = *self;
        let situation = Situation { clients, service, state, record, jobs };
        if let Some(obstacle) = obstacles::find(&situation, &key, released)? {
            return Ok(Some(obstacle));
        }
        self.know_secrets(&key);
        log::info!("{}: the job {} starts", self.service.name, key.service);
        let (began, complaint) = (self.now(), self.containers().start(&key, released)?);
        // What compose has done is read from the engine, since its exit code is not reliable.
        let found = self.container_of(&key)?;
        self.jobs.all[index].started_by = person.map(str::to_owned);
        if let Some((container, seen)) = &found
            && seen.state != State::Created
        {
            let job = &mut self.jobs.all[index];
            job.mounted =
                Some(&used_mounts::of_job(job, record) | &used_mounts::names_of(released));
            job.begin(container.id.as_str(), seen.started_at.unwrap_or(began));
            // The engine's clock may be behind.
            job.served_until = job.served_until.max(began);
            return self.store().map(|()| None);
        }
        let cause = complaint.unwrap_or_else(|| "its container is gone".to_owned());
        let container = found.as_ref().map(|(it, _)| it.id.0.clone()).unwrap_or_default();
        let (ended, failure) = (self.now(), Some(format!("did not start: {cause}")));
        self.end(
            index,
            JobRun { container, began, ended, exit_code: None, failure, output: None },
        )?;
        found.map_or(Ok(()), |(container, _)| self.containers().remove(&container)).map(|()| None)
    }

    /// Stores the state, and announces the jobs that need a human or do not any more.
    pub fn finish(mut self) -> Result<(), Problem> {
        let now = self.now();
        self.jobs.follow(self.record, now);
        for index in 0..self.jobs.all.len() {
            let job = &self.jobs.all[index];
            let alarm =
                job.alarm_at(now).filter(|_| job.alarm.is_some() || !self.is_catching_up(job));
            let is_new = alarm.is_some() && job.alarm.is_none();
            // If the engine does not answer, the alarm goes without its details.
            let found = is_new.then(|| self.container_of(&job.key).ok()?).flatten();
            let output = found.and_then(|(container, _)| self.output_of(&container));
            let job = &mut self.jobs.all[index];
            job.alarm = alarm;
            if let Some(running) = job.running.as_mut().filter(|_| is_new) {
                running.output = output;
            }
        }
        self.store()?;
        events::publish_jobs(self.config, now, self.lock.service(), &self.jobs.all);
        Ok(())
    }

    /// Returns true if a job waits while the containers come up after a start of the engine.
    fn is_catching_up(&self, job: &Job) -> bool {
        let now = self.now();
        let has_settled = || is_up_since(self.clients.engine()?, now - SETTLING, now);
        // A job that is due and waits for nothing has not been tried yet.
        job.running.is_none() && (job.waits_for.is_none() || has_settled() == Ok(false))
    }

    /// Compares a job with its container.
    fn review_one(&mut self, index: usize) -> Result<(), Problem> {
        let found = self.container_of(&self.jobs.all[index].key)?;
        let id = found.as_ref().map(|(it, _)| it.id.as_str());
        if let Some(lost) =
            self.jobs.all[index].running.clone().filter(|it| Some(&*it.container) != id)
        {
            self.end(index, lost_run(lost, self.now()))?;
        }
        let Some((container, seen)) = found else { return Ok(()) };
        let (job, now) = (&mut self.jobs.all[index], self.clients.clock.now());
        let is_judged = job.last.as_ref().is_some_and(|it| it.container == container.id.0);
        if seen.state == State::Created || is_judged && !seen.has_process() {
            return self.containers().remove(&container);
        }
        if job.running.is_none() {
            job.begin(container.id.as_str(), seen.started_at.unwrap_or(now));
        }
        let Some(mut run) = ended_run(job, self.record, &seen) else { return Ok(()) };
        run.output = run.failure.as_ref().and_then(|_| self.output_of(&container));
        self.end(index, run)?;
        self.containers().remove(&container)
    }

    /// Stops a job if it runs, and judges it.
    fn stop(&mut self, index: usize, why: &str) -> Result<(), Problem> {
        let job = &mut self.jobs.all[index];
        let (released, Some(running)) = (self.record.service(&job.key), &mut job.running) else {
            return Ok(());
        };
        // A program may exit with 0 when it is stopped, so the reason is stored first.
        running.stopped.get_or_insert_with(|| why.to_owned());
        let id = ContainerId(running.container.clone());
        self.store()?;
        self.containers().stop(&id, released)?;
        self.review_one(index)
    }

    fn end(&mut self, index: usize, run: JobRun) -> Result<(), Problem> {
        let job = &mut self.jobs.all[index];
        let result = run.failure.as_deref().unwrap_or("has succeeded");
        log::info!("{}: the job {} {result}", self.service.name, job.key.service);
        job.end(run);
        self.store()
    }

    fn store(&mut self) -> Result<(), Problem> {
        if self.jobs != self.stored {
            self.jobs.store(&self.state, self.lock)?;
            self.stored = self.jobs.clone();
        }
        Ok(())
    }

    fn container_of(&self, key: &ServiceKey) -> Result<Option<(Container, Inspected)>, Problem> {
        let (engine, name) = (self.clients.engine()?, container_name(key));
        let mut all = engine.all_of(&key.project)?.into_iter();
        let Some(own) =
            all.find(|it| it.name == name && it.belongs_to(key) && !it.is_of_a_service())
        else {
            return Ok(None);
        };
        Ok(engine.inspect(&own.id)?.map(|seen| (own, seen)))
    }

    /// The last output of a container, if it can be read.
    fn output_of(&self, container: &Container) -> Option<ContainerEvidence> {
        self.know_secrets(&container.key());
        secrets::know(credentials::of_host(self.config));
        let log = log_tail(self.clients.engine().ok()?, &container.id, LINES_MAX).ok()??;
        // Its container has the image by id.
        let image = self.record.service(&container.key()).map(|it| secrets::hide(&it.image));
        Some(ContainerEvidence { image, ..evidence(container, &log) })
    }

    /// Registers the secrets that a job or compose may print.
    fn know_secrets(&self, key: &ServiceKey) {
        secrets::know(of_cache(self.config, self.service));
        self.record.service(key).inspect(|job| secrets::know(of_released(self.config, job)));
    }

    fn containers(&self) -> JobContainers<'_> {
        JobContainers { clients: self.clients, state: &self.state, service: self.service }
    }

    fn now(&self) -> DateTime<Utc> {
        self.clients.clock.now()
    }
}
