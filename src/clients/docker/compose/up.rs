//! The forms of `docker compose up`, `start`, `restart` and `run` that renew runs. None of them pulls or builds.

use std::path::Path;
use std::time::Duration;

use super::Compose;
use super::options::{DependencyScales, Existing, Launch, Scope, Up};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_base::problem::foreign::compose::{recreated, touches_only};
use renew_base::sys::exec::{Done, Job};

impl Compose<'_> {
    /// Runs `up -d --no-deps`, which ignores the dependencies of the named services.
    ///
    /// # Errors
    /// Fails if compose cannot be run or misses the deadline. The engine may have done part of the
    /// work either way, so the caller must observe the containers.
    pub fn up(&self, up: &Up<'_>) -> Result<Done, Problem> {
        let job = self.scoped(up.scope, up.deadline).args(["up", "--detach", "--no-deps"]);
        self.run_up(job, up)
    }

    /// Like [`Compose::up`], but starts no container.
    pub fn create_alone(&self, up: &Up<'_>) -> Result<Done, Problem> {
        let job = self.scoped(up.scope, up.deadline).args(["up", "--no-start", "--no-deps"]);
        self.run_up(job, up)
    }

    /// Runs `up --no-start`, which creates containers without starting them. Like a manual `up`, it
    /// includes dependencies: they always go into the labels, and up to compose 2.26 into the
    /// configuration hash. Each dependency keeps its number of containers.
    ///
    /// # Errors
    /// As [`Compose::up`].
    pub fn create(&self, up: &Up<'_>, dependencies: &DependencyScales) -> Result<Done, Problem> {
        let job = self.scoped(up.scope, up.deadline);
        self.run_up(job.args(["up", "--no-start"]).args(scales(dependencies)), up)
    }

    /// Returns true if a dry run shows that [`Compose::create`] would touch no other container.
    /// `is_own_container` must also recognise the names of containers that do not exist yet.
    ///
    /// # Errors
    /// As [`Compose::up`].
    pub fn leaves_others_alone(
        &self,
        up: &Up<'_>,
        dependencies: &DependencyScales,
        is_own_container: impl Fn(&str) -> bool,
        dependency_containers: &[&str],
    ) -> Result<bool, Problem> {
        let job = self.scoped(up.scope, up.deadline);
        let job = job.args(["--dry-run", "up", "--no-start"]).args(scales(dependencies));
        let done = self.run_up(job, up)?;
        // A dry run of 2.26 can fail at its end, when it copies secrets into a container that it
        // did not create. It must then have named all others. 2.40 does not mention stopped
        // containers.
        let must_name = if done.ok() { &[] } else { dependency_containers };
        Ok(touches_only(&done.complaint(), is_own_container, must_name))
    }

    /// Names the containers that a plain `up` would recreate; `None` if a dry run cannot tell.
    pub fn would_recreate(&self, scope: &Scope, deadline: Duration) -> Option<Vec<String>> {
        let args = ["--dry-run", "up", "--no-start", "--no-build", "--pull", "never"];
        let done = self.run(&self.scoped(scope, deadline).args(args)).ok()?;
        let names = recreated(&done.complaint());
        (done.ok() || !names.is_empty()).then_some(names)
    }

    /// Launches the containers of all services of `model`, which takes the place of the files of
    /// `scope`. The child process is recorded in `record`.
    ///
    /// # Errors
    /// As [`Compose::up`].
    pub fn launch(
        &self,
        launch: Launch,
        scope: Scope,
        model: String,
        deadline: Duration,
        record: &Path,
    ) -> Result<Done, Problem> {
        let scope = reading_input(scope);
        let job = match launch {
            Launch::Start => self.scoped(&scope, deadline).arg("start"),
            Launch::Up => self.scoped(&scope, deadline).args([
                "up",
                "--detach",
                "--no-recreate",
                "--pull",
                "never",
            ]),
            Launch::Restart(grace) => self.scoped(&scope, deadline + grace).arg("restart"),
        };
        self.run_on(job, model, record)
    }

    /// Runs `run --detach` for the one `service` of a `model`, in a container of this `name`.
    ///
    /// # Errors
    /// As [`Compose::up`].
    pub fn run_once(
        &self,
        [service, name]: [&str; 2],
        scope: Scope,
        model: String,
        deadline: Duration,
        record: &Path,
    ) -> Result<Done, Problem> {
        let job = self.scoped(&reading_input(scope), deadline);
        let job = job.args(["run", "--detach", "--no-deps", "-T", "--interactive=false"]);
        self.run_on(job.args(["--name", name, "--", service]), model, record)
    }

    fn run_on(&self, mut job: Job, model: String, record: &Path) -> Result<Done, Problem> {
        // The model lacks the other services, and `up` would advise removing their containers.
        job = job.env("COMPOSE_IGNORE_ORPHANS", "true");
        job.stdin = Some(model.into_bytes());
        job.record = Some(record.to_path_buf());
        self.run(&job)
    }

    fn run_up(&self, job: Job, up: &Up<'_>) -> Result<Done, Problem> {
        let mut job = job.args(["--no-build", "--pull", "never", "--quiet-pull"]);
        job = match up.existing {
            Existing::Compare => job,
            Existing::Replace => job.arg("--force-recreate"),
            Existing::Keep => job.arg("--no-recreate"),
        };
        if up.scope.one_replica_host.is_some() {
            job = job
                .args(scales(&up.services.iter().map(|name| ((*name).to_owned(), 1)).into_map()));
        }
        job = job.args(up.services);
        job.record = Some(up.record.to_path_buf());
        self.run(&job)
    }
}

/// Lets compose read its one file from its input. An empty env file keeps it from reading a `.env`.
fn reading_input(scope: Scope) -> Scope {
    Scope { files: vec!["-".into()], env_files: vec!["/dev/null".into()], ..scope }
}

fn scales(dependencies: &DependencyScales) -> Vec<String> {
    dependencies
        .iter()
        .flat_map(|(name, n)| ["--scale".to_owned(), format!("{name}={n}")])
        .collect()
}
