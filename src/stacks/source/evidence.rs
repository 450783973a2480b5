//! Asks the engine whether an untracked override or `COMPOSE_FILE` may count for a discovered
//! stack.
//!
//! Such a file counts only if the stack's newest containers were made with it, as by a manual
//! `docker compose up -d`. It never counts if a container can write it, because that container
//! could then change the stack. The engine is asked at most once, and only if a discovered folder
//! has a file that git lacks.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};

use renew_base::problem::Problem;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::follow_links;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Engine};
use renew_core::config::Config;
use renew_core::config::discover::{Evidence, name_of};
use renew_core::state::StateDir;

/// Answers the questions of `Evidence` from the containers of the host.
pub(super) struct EngineEvidence<'a> {
    clients: &'a Clients<'a>,
    config: &'a Config,
    answers: OnceCell<Result<Answers, Problem>>,
}

struct Answers {
    containers: Vec<Container>,
    /// The names of the containers, by the real path of each writable mount.
    writers_by_path: BTreeMap<PathBuf, BTreeSet<String>>,
}

impl<'a> EngineEvidence<'a> {
    pub fn new(clients: &'a Clients<'a>, config: &'a Config) -> Self {
        EngineEvidence { clients, config, answers: OnceCell::new() }
    }

    /// Checks that runs may rely on the choices made from these answers. If there is no engine at
    /// all they may, since runs change nothing without it.
    ///
    /// # Errors
    /// Fails if the engine is there, and has failed a request.
    pub fn check(&self) -> Result<(), Problem> {
        match self.answers.get() {
            Some(Err(problem)) => Err(problem.clone()),
            Some(Ok(_)) | None => Ok(()),
        }
    }

    /// Asks the engine on the first call. Returns `None` if there is no engine or it has failed.
    fn answers(&self) -> Option<&Answers> {
        let engine = self.clients.engine().ok()?;
        self.answers.get_or_init(|| ask(engine)).as_ref().ok()
    }

    /// The compose projects of the stack in a folder. Empty if neither the configuration nor the
    /// service's record names one.
    fn projects(&self, folder: &str) -> Vec<String> {
        if let Some(project) = self.config.project_for(folder) {
            return vec![project];
        }
        let name = self
            .config
            .listing(folder)
            .next()
            .map_or_else(|| name_of(folder), |it| it.name.to_string());
        let record = StateDir::at(&self.config.state_dir).record(&name);
        record.unwrap_or_default().projects.into_keys().collect()
    }
}

impl Evidence for EngineEvidence<'_> {
    /// Returns the time at which the newest containers of the stack in `folder` were created, if
    /// `accepts_files` passes the list of compose files that they were made with.
    fn made_at(
        &self,
        folder: &str,
        project_dir: &Path,
        accepts_files: &dyn Fn(&[PathBuf]) -> bool,
    ) -> Option<DateTime<Utc>> {
        let projects = self.projects(folder);
        let project_dir = real(project_dir);
        // Find the stack's containers, without those of `compose run` and of hooks.
        let mut own = Vec::from_iter(&self.answers()?.containers);
        own.retain(|it| it.is_of_a_service());
        own.retain(|it| projects.is_empty() || projects.contains(&it.project));
        own.retain(|it| it.working_dir.iter().any(|dir| real(Path::new(dir)) == project_dir));
        // Compose labels only the containers that it creates, so only the newest show the files of
        // its last call.
        let newest = own.iter().filter_map(|it| it.created).max()?;
        for container in own.iter().filter(|it| it.created == Some(newest)) {
            if accepts_files(&Vec::from_iter(
                container.compose_files().iter().map(|file| real(file)),
            )) {
                return Some(newest);
            }
        }
        None
    }

    /// Returns the names of the containers that can write `file`, or `None` if the engine cannot
    /// tell.
    fn writers(&self, file: &Path) -> Option<BTreeSet<String>> {
        let writers_by_path = &self.answers()?.writers_by_path;
        // Whoever can write a folder on the way can replace a link in it.
        let mut writers = writers_by_path.get(Path::new("/")).cloned().unwrap_or_default();
        let end = follow_links(file, |step| {
            writers.extend(writers_by_path.get(step).into_iter().flatten().cloned());
            step.read_link().ok()
        });
        // A chain of links that cannot be followed to its end may lead into any mount.
        if end.is_none() {
            writers.extend(writers_by_path.values().flatten().cloned());
        }
        Some(writers)
    }
}

/// Lists all containers of the host, and the host paths that they can write.
fn ask(engine: &Engine) -> Result<Answers, Problem> {
    let containers = engine.every_container()?;
    let bound = engine.bound_paths()?;
    let mut writers_by_path: BTreeMap<PathBuf, BTreeSet<String>> = BTreeMap::new();
    // renew's own container does not count: with the engine's socket it controls the host anyway.
    for container in containers.iter().filter(|it| !it.is_renew()) {
        for mount in &container.mounts {
            // A named volume may be bound to a folder of the host. Then that folder is what is
            // written.
            let source = bound.get(&mount.name).map_or(Path::new(&mount.source), PathBuf::as_path);
            if mount.writable && source.is_absolute() {
                writers_by_path.entry(real(source)).or_default().insert(container.name.clone());
            }
        }
    }
    Ok(Answers { containers, writers_by_path })
}
