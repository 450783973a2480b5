//! The `up` of compose: who is made, what becomes of what exists, and what is known of everybody else.

use super::Compose;
use super::options::{DependencyScales, Existing, Up};
use crate::problem::Problem;
use crate::problem::foreign::compose::touches_only;
use crate::sys::exec::{Done, Job};

impl Compose<'_> {
    /// `up -d --no-deps`: nothing is known or done of what the named services depend on.
    ///
    /// # Errors
    /// When compose cannot be run or is ended at the deadline. What it did is for the caller to
    /// look at: the engine may have done part of it either way.
    pub fn up(&self, up: &Up<'_>) -> Result<Done, Problem> {
        let job = self.scoped(up.scope, up.deadline).args(["up", "--detach", "--no-deps"]);
        self.run_up(job, up)
    }

    /// `up --no-start`, which makes the containers of the named services, and starts nothing. It knows
    /// of what they depend on, as an `up` by hand does: up to 2.26 that is a part of the hash by which
    /// compose tells whether a container is as declared, and it is always in the labels. Of those
    /// below, each keeps as many containers as it has.
    ///
    /// # Errors
    /// As [`Compose::up`].
    pub fn create(&self, up: &Up<'_>, below: &DependencyScales) -> Result<Done, Problem> {
        let job = self.scoped(up.scope, up.deadline);
        self.run_up(job.args(["up", "--no-start"]).args(scales(below)), up)
    }

    /// Whether [`Compose::create`] would leave everybody else as they are, by its own foresight. `own` are
    /// the names of the containers that the named services have, `others` of those that they depend on.
    ///
    /// # Errors
    /// As [`Compose::up`].
    pub fn leaves_others_alone(
        &self,
        up: &Up<'_>,
        below: &DependencyScales,
        own: &[&str],
        others: &[&str],
    ) -> Result<bool, Problem> {
        let job = self.scoped(up.scope, up.deadline);
        let job = job.args(["--dry-run", "up", "--no-start"]).args(scales(below));
        let done = self.run_up(job, up)?;
        // It may fail in the end, since it does not put secrets into what it did not make (2.26). Then it has to
        // have named all others; 2.40 says nothing of those that stand still.
        let must_name = if done.ok() { &[] } else { others };
        Ok(touches_only(&done.complaint(), own, must_name))
    }

    fn run_up(&self, job: Job, up: &Up<'_>) -> Result<Done, Problem> {
        let mut job = job.args(["--no-build", "--pull", "never", "--quiet-pull"]);
        job = match up.existing {
            Existing::Compare => job,
            Existing::Replace => job.arg("--force-recreate"),
            Existing::Keep => job.arg("--no-recreate"),
        };
        job = job.args(up.services);
        job.record = Some(up.record.to_path_buf());
        self.exec.run(&job).map_err(|error| self.trouble(&error))
    }
}

fn scales(below: &DependencyScales) -> Vec<String> {
    below.iter().flat_map(|(name, n)| ["--scale".to_owned(), format!("{name}={n}")]).collect()
}
