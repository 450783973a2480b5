//! Runs the compose plugin directly, to resolve files and apply models. Its exit code and messages
//! never count as a verdict on containers.

mod bounds;
mod build;
mod options;
mod plugin;
mod required;
mod temp_file;
mod unresolved;
mod up;

pub use options::Launch;
pub use options::{DependencyScales, Existing, Scope, Up};
pub use plugin::INSTALL;
pub use required::{required_in_copy, with_all_required};
pub use temp_file::TempFile;
pub use unresolved::problem as rejection;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use renew_base::key_text::KeyText;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem, foreign};
use renew_base::sys;
use renew_base::sys::disk::fs::Stamp;
use renew_base::sys::exec::{Done, Exec, ExecError, Exit, Job};
use renew_base::sys::sha256::sha256;

/// The beginning of the version of a compose that was built without one.
pub const UNVERSIONED: &str = "dev";

/// A compose file with one bind mount that sets `create_host_path: false`.
const NO_HOST_PATH: &[u8] = br#"{"services": {"one": {"image": "one", "volumes": [
    {"type": "bind", "source": "/one", "target": "/one", "bind": {"create_host_path": false}}
]}}}"#;

/// The compose plugin of this host, and the environment it always runs in.
#[derive(Clone)]
pub struct Compose<'a> {
    exec: &'a dyn Exec,
    program: PathBuf,
    stamp: Stamp,
    host: String,
    config_dir: PathBuf,
}

impl<'a> Compose<'a> {
    /// Finds the plugin. Starts no process.
    ///
    /// # Errors
    /// Fails if this host has no compose v2 plugin, or a user other than root could have written
    /// the plugin or docker's configuration.
    pub fn find(host: &str, config_dir: &Path, exec: &'a dyn Exec) -> Result<Compose<'a>, Problem> {
        let program = plugin::find(config_dir)?;
        let stamp = Stamp::of(&program);
        let (host, config_dir) = (host.to_owned(), config_dir.to_path_buf());
        Ok(Compose { exec, program, stamp, host, config_dir })
    }

    /// Returns the same plugin with another way to start processes.
    #[must_use]
    pub fn with_exec<'e>(&self, exec: &'e dyn Exec) -> Compose<'e> {
        let Compose { exec: _, program, stamp, host, config_dir } = self.clone();
        Compose { exec, program, stamp, host, config_dir }
    }

    /// Returns a cache key for the output of this plugin: executable, engine and configuration.
    pub fn identity(&self) -> String {
        format!("{} {} {}", self.executable(), self.host, self.config_dir.key_text())
    }

    /// Returns the path and file stamp of the executable, which identify its version.
    pub fn executable(&self) -> String {
        format!("{} {}", self.program.key_text(), self.stamp.key_text())
    }

    /// The version, such as `2.26.1`, or `dev+1f0c93ab` for a build without one.
    ///
    /// # Errors
    /// Fails if it cannot be run, or is not version 2 or later.
    pub fn version(&self) -> Result<String, Problem> {
        let job = self.job(Duration::from_secs(20)).args(["version", "--short"]);
        let done = self.run(&job)?;
        let output = done.text();
        let version = output.trim().trim_start_matches('v').to_owned();
        let major = version.split('.').next().and_then(|major| major.parse::<u32>().ok());
        let program = self.program.display();
        let message = match major {
            Some(2..) => return Ok(version),
            Some(_) => {
                let line = version.lines().next().unwrap_or_default();
                format!("{program} is docker compose {line}: version 2 or later is needed")
            }
            // The file stands in for the version. Otherwise an upgrade of compose would look like a
            // change of every stack.
            None if version == UNVERSIONED => {
                return Ok(format!("{version}+{:.8}", sha256(&self.executable())));
            }
            None => format!("{program} is not docker compose: it does not report its version"),
        };
        Err(Problem::engine(Cause::ComposeTooOld, message, INSTALL))
    }

    /// `config --format json`: the resolved model, secrets included, and compose's warnings.
    ///
    /// # Errors
    /// Fails if compose cannot resolve the files; the message is compose's own, and may hold values
    /// of env files: see `secrets`.
    pub fn config(&self, scope: &Scope, deadline: Duration) -> Result<(Vec<u8>, String), Problem> {
        self.config_of(scope, &BTreeSet::new(), deadline)
    }

    /// The same, narrowed to these compose `services` and what they depend on. Their profiles count as on.
    pub fn config_of(
        &self,
        scope: &Scope,
        services: &BTreeSet<String>,
        deadline: Duration,
    ) -> Result<(Vec<u8>, String), Problem> {
        let job = self.scoped(scope, deadline).args(["config", "--format", "json"]);
        let done = match self.run_config(&naming(job, services), scope) {
            Err(problem) if foreign::compose::cannot_print_ssh_key(&problem.message) => {
                self.config_with_ssh_keys(scope, services, deadline)?
            }
            done => done?,
        };
        let warnings = done.complaint();
        Ok((done.stdout, warnings))
    }

    /// Like [`Compose::config`], but a rejection is no failure: it has no model, and all of compose's words.
    pub fn attempt(
        &self,
        scope: &Scope,
        deadline: Duration,
    ) -> Result<(Option<Vec<u8>>, String), Problem> {
        let mut done =
            self.run_bounded(&self.scoped(scope, deadline).args(["config", "--format", "json"]))?;
        if foreign::compose::cannot_print_ssh_key(&done.complaint()) {
            done = self.config_with_ssh_keys(scope, &BTreeSet::new(), deadline)?;
        }
        let output = done.complaint();
        Ok((done.ok().then_some(done.stdout), output))
    }

    /// The model without interpolation, as JSON.
    pub fn as_written(&self, scope: &Scope, deadline: Duration) -> Result<Vec<u8>, Problem> {
        let job = self.scoped(scope, deadline);
        let job = job.args(["config", "--no-interpolate", "--format", "json"]);
        Ok(self.run_config(&job, scope)?.stdout)
    }

    /// Returns true if this compose omits `create_host_path: false` from a model, so that a missing
    /// key means false.
    ///
    /// # Errors
    /// As [`Compose::config`].
    pub fn leaves_out_no_host_path(&self) -> Result<bool, Problem> {
        Ok(!self.read(NO_HOST_PATH, &[])?.to_string().contains("create_host_path"))
    }

    /// A top-level section of the model that compose prints in YAML, but not in JSON.
    pub fn section(&self, scope: &Scope, name: &str, deadline: Duration) -> Result<Value, Problem> {
        let yaml = self.run_config(&self.scoped(scope, deadline).arg("config"), scope)?.text();
        let rest = yaml.lines().skip_while(|line| line.strip_suffix(':') != Some(name)).skip(1);
        let block: Vec<&str> =
            rest.take_while(|line| line.is_empty() || line.starts_with(' ')).collect();
        // Without interpolation compose prints the file as it is, and so converts it.
        let file = format!("services: {{}}\n{name}:\n{}\n", block.join("\n"));
        Ok(self.read(file.as_bytes(), &["--no-interpolate"])?[name].clone())
    }

    /// The model of the text of one compose file, with these further `options` of `config`.
    pub fn read(&self, file: &[u8], options: &[&str]) -> Result<Value, Problem> {
        let mut job = self.job(Duration::from_secs(20));
        // Ignore any project or `.env` in the current folder.
        job = job.args(["-p", "asked", "--env-file", "/dev/null", "-f", "-"]);
        job = job.args(["config", "--format", "json"]).args(options);
        job.stdin = Some(file.to_vec());
        Ok(serde_json::from_slice(&self.run_config(&job, &Scope::default())?.stdout)
            .unwrap_or_default())
    }

    /// The names of all compose services, those of inactive profiles included.
    ///
    /// # Errors
    /// As [`Compose::config`].
    pub fn all_services(
        &self,
        scope: &Scope,
        deadline: Duration,
    ) -> Result<BTreeSet<String>, Problem> {
        let everything = Scope { profiles: vec!["*".to_owned()], ..scope.clone() };
        let job = self.scoped(&everything, deadline).args(["config", "--services"]);
        let done = self.run_config(&job, scope)?;
        Ok(done.text().lines().map(str::to_owned).collect())
    }

    /// The hashes that compose would label containers with, by compose service.
    ///
    /// # Errors
    /// As [`Compose::config`].
    pub fn hashes(
        &self,
        scope: &Scope,
        deadline: Duration,
    ) -> Result<BTreeMap<String, String>, Problem> {
        let job = self.scoped(scope, deadline).args(["config", "--hash", "*"]);
        let text = self.run_config(&job, scope)?.text();
        let pairs = text.lines().filter_map(|line| line.split_once(' '));
        Ok(pairs.map(|(name, hash)| (name.to_owned(), hash.trim().to_owned())).into_map())
    }

    /// The ids of the containers that a command of compose would act on.
    pub fn container_ids(
        &self,
        scope: &Scope,
        deadline: Duration,
    ) -> Result<BTreeSet<String>, Problem> {
        let job = self.scoped(scope, deadline).args(["ps", "--all", "--quiet"]);
        Ok(accepted(self.run(&job)?, scope)?.text().lines().map(str::to_owned).collect())
    }

    fn run_config(&self, job: &Job, scope: &Scope) -> Result<Done, Problem> {
        accepted(self.run_bounded(job)?, scope)
    }

    /// Runs a `job` that only reads files, within the `bounds` for that.
    fn run_bounded(&self, job: &Job) -> Result<Done, Problem> {
        let result =
            self.exec.run(&Job { data_bytes_max: Some(bounds::DATA_BYTES), ..job.clone() });
        bounds::exceeded(&result).map_or_else(|| self.finish(result), Err)
    }

    fn run(&self, job: &Job) -> Result<Done, Problem> {
        self.finish(self.exec.run(job))
    }

    /// Whatever compose has printed before a kill says nothing.
    fn finish(&self, result: Result<Done, ExecError>) -> Result<Done, Problem> {
        let mut done = result.map_err(|error| self.exec_problem(&error))?;
        done.stderr = foreign::compose::without_env_text(&done.complaint()).into_bytes();
        match done.exit {
            Exit::Code(_) if !done.exit.is_kill() => Ok(done),
            exit => Err(Problem::killed("compose", exit)),
        }
    }

    fn exec_problem(&self, error: &ExecError) -> Problem {
        let program = self.program.display();
        match error {
            ExecError::Cancelled => Problem::interrupted(),
            ExecError::NotFound(_) => {
                let message = format!("{program} cannot be run: it, or its interpreter, is gone");
                Problem::engine(Cause::ComposeMissing, message, INSTALL)
            }
            ExecError::Deadline(..) => Problem::engine(
                Cause::ComposeTimeout,
                format!("compose: {error}"),
                "look at the engine, or raise timeouts.up",
            ),
            ExecError::Io(..) | ExecError::TooMuchOutput(_) => Problem::engine(
                Cause::ComposeFailed,
                format!("{program}: {error}"),
                format!("see what `{program} version` says"),
            ),
        }
    }

    fn scoped(&self, scope: &Scope, deadline: Duration) -> Job {
        let mut job = self.for_terminal(scope);
        job.args.splice(..0, ["--ansi", "never", "--progress", "plain"].map(Into::into));
        // Compose accepts `--host` only before its own options. `DOCKER_HOST` has to stay as it
        // is, because a compose file may use that variable.
        if let Some(host) = scope.one_replica_host.as_ref().or(scope.view_host.as_ref()) {
            job.args.splice(..0, ["--host".into(), host.into()]);
        }
        Job { deadline, ..job }
    }

    /// A call of compose with its usual output, for [`sys::exec::attached`]. It lacks the command.
    pub fn for_terminal(&self, scope: &Scope) -> Job {
        let mut job = self.job(Duration::ZERO).args(scope.args());
        job.cwd = Some(scope.directory.clone());
        for (name, value) in &scope.variables {
            job = job.env(name, value);
        }
        if let Some(home) = &scope.home {
            job = job.env("HOME", home);
        }
        job.env("PWD", scope.pwd.as_ref().unwrap_or(&scope.directory))
    }

    /// A compose process with the fixed environment: what the operator's shell or the unit exports
    /// must not change what runs.
    fn job(&self, deadline: Duration) -> Job {
        Job::new(&self.program, deadline)
            .env("PATH", sys::env::search_path())
            .env("HOME", home())
            .env("LANG", "C.UTF-8")
            .env("DOCKER_HOST", &self.host)
            .env("COMPOSE_EXPERIMENTAL_GIT_REMOTE", "false")
            .env("COMPOSE_EXPERIMENTAL_OCI_REMOTE", "false")
            .env("DOCKER_CONFIG", &self.config_dir)
            // An `.env` could turn this on, but only the plan may remove containers.
            .env("COMPOSE_REMOVE_ORPHANS", "false")
    }
}

/// Ends the arguments of a `job` with the names of compose `services`, if there are any.
fn naming(job: Job, services: &BTreeSet<String>) -> Job {
    if services.is_empty() { job } else { job.arg("--").args(services) }
}

fn accepted(done: Done, scope: &Scope) -> Result<Done, Problem> {
    if done.ok() { Ok(done) } else { Err(unresolved::problem(scope, &done.complaint())) }
}

/// The folder that `~` and `$HOME` mean in a compose file.
pub fn home() -> PathBuf {
    sys::env::var("HOME").map_or_else(|| "/root".into(), PathBuf::from)
}
