//! The answers of the engine and the registries that the runs of a round share. Each question is
//! asked once, by the first run that has it. No run changes anything because of these answers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::lookup_failure::LookupFailure;
use crate::docker::digest::Digest;
use crate::docker::engine::containers::HostContainers;
use crate::docker::engine::{Container, Engine, Image, Info};
use crate::docker::mounted_folders::MountedFolders;
use crate::docker::reference::{Named, Reference};
use renew_base::problem::Problem;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::Clock;

/// The newest poll of one engine.
#[derive(Default)]
pub struct LatestEnginePoll(Mutex<Option<Arc<EnginePoll>>>);

impl LatestEnginePoll {
    /// Returns the poll, or begins a new one if it began before the monotonic time `oldest` or a
    /// request has failed.
    pub fn since(&self, oldest: Duration, clock: &dyn Clock) -> Arc<EnginePoll> {
        let mut latest = locked(&self.0);
        let began = clock.monotonic();
        latest.take_if(|poll| poll.began < oldest || poll.failed.load(Ordering::SeqCst));
        let begin = || EnginePoll { began, began_at: clock.now(), ..EnginePoll::default() };
        Arc::clone(latest.get_or_insert_with(|| Arc::new(begin())))
    }
}

/// Answers by question. A run that has the same question as another waits for that answer.
type Answers<Q, A> = Mutex<BTreeMap<Q, Arc<OnceLock<A>>>>;

/// One poll of the engine and the registries.
#[derive(Default)]
pub struct EnginePoll {
    /// The wall time at which it began. No answer is older.
    pub began_at: DateTime<Utc>,
    /// The engine's description of itself.
    pub info: OnceLock<Option<Info>>,
    began: Duration,
    failed: AtomicBool,
    engine: OnceLock<Result<Engine, Problem>>,
    containers: OnceLock<Result<HostContainers, Problem>>,
    mounted_folders: OnceLock<MountedFolders>,
    images: Answers<Reference, Result<Option<Image>, Problem>>,
    digests: Answers<(Named, Option<String>), Result<Digest, LookupFailure>>,
}

impl EnginePoll {
    /// Returns the connection to the engine.
    ///
    /// # Errors
    /// Returns the error of `connect`.
    pub fn engine(
        &self,
        connect: impl FnOnce() -> Result<Engine, Problem>,
    ) -> Result<Engine, Problem> {
        self.checked(self.engine.get_or_init(connect)).cloned()
    }

    /// Returns the containers of a project, from one list of all projects.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn containers(&self, engine: &Engine, project: &str) -> Result<Vec<Container>, Problem> {
        let sorted = self.all_containers(engine)?;
        let first = sorted.partition_point(|container| container.project.as_str() < project);
        Ok(sorted[first..].iter().take_while(|next| next.project == project).cloned().collect())
    }

    /// Returns that list, sorted by project.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn all_containers(&self, engine: &Engine) -> Result<&[Container], Problem> {
        Ok(&self.host_containers(engine)?.of_services)
    }

    /// Returns that list together with the containers that belong to no compose service.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn host_containers(&self, engine: &Engine) -> Result<&HostContainers, Problem> {
        self.checked(self.containers.get_or_init(|| Ok(engine.host_containers()?)))
    }

    /// Returns the folders that all those containers mount, and the `jobs`, which have none between their runs.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn mounted_folders(
        &self,
        engine: &Engine,
        docker_host: &str,
        jobs: &BTreeMap<String, Vec<PathBuf>>,
    ) -> Result<&MountedFolders, Problem> {
        let HostContainers { of_services, others } = self.host_containers(engine)?;
        Ok(self.mounted_folders.get_or_init(|| {
            let mut mounted = MountedFolders::of(of_services.iter().chain(others), docker_host);
            jobs.iter().for_each(|(job, sources)| mounted.add(job, sources));
            mounted
        }))
    }

    /// Returns the local image that a reference names.
    ///
    /// # Errors
    /// Fails if the engine does not answer.
    pub fn image(&self, engine: &Engine, reference: &Reference) -> Result<Option<Image>, Problem> {
        let answer = Arc::clone(locked(&self.images).entry(reference.clone()).or_default());
        self.checked(answer.get_or_init(|| Ok(engine.image(reference)?))).cloned()
    }

    /// Returns the registry's digest of a tag.
    ///
    /// # Errors
    /// Returns the error of `ask`.
    pub fn digest(
        &self,
        image: &Named,
        local_id: Option<&str>,
        ask: impl FnOnce() -> Result<Digest, LookupFailure>,
    ) -> Result<Digest, LookupFailure> {
        let question = (image.clone(), local_id.map(str::to_owned));
        let answer = Arc::clone(locked(&self.digests).entry(question).or_default());
        answer.get_or_init(ask).clone()
    }

    /// Ends the poll after a failure, so that only the runs which waited for the answer share
    /// it.
    fn checked<'a, T>(&self, answer: &'a Result<T, Problem>) -> Result<&'a T, Problem> {
        self.failed.fetch_or(answer.is_err(), Ordering::SeqCst);
        answer.as_ref().map_err(Problem::clone)
    }
}
