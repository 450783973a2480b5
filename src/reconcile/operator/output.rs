//! Reads the last output of the containers of a service, for its page.
//!
//! A page follows the output by asking again. So nothing stays open between two requests, and the
//! secrets are forgotten with each answer. They come from what runs have stored and from the containers
//! themselves: no stack is resolved, and no command of the owner runs.

use std::collections::BTreeSet;

use crate::observe::last_output::{TAIL_BYTES_MAX, end_of, know_variables, printable, with_output};
use renew_base::problem::Problem;
use renew_base::secrets::{self, SecretScope};
use renew_base::text::sanitize::uncoloured;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{Container, Engine, log_tail};
use renew_core::config::{Config, Service};
use renew_core::state::history::ContainerEvidence;
use renew_core::state::jobs::Jobs;
use renew_core::state::{Record, ServiceRecord, StateDir};
use renew_stacks::stack::credentials;
use renew_stacks::stack::secrets::{of_cache, of_released};

/// The most lines and bytes of one container. A phone may fetch them every two seconds.
const LINES_MAX: usize = 100;
const BYTES_MAX: usize = 32 << 10;

/// Returns the last output of each container and of each job that runs, with secrets hidden.
///
/// # Errors
/// Fails if the engine does not answer, or the state cannot be read.
pub fn last_output(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<Vec<ContainerEvidence>, Problem> {
    let _secrets = SecretScope::open();
    read(clients, config, service).map_err(Problem::without_secrets)
}

fn read(
    clients: &Clients<'_>,
    config: &Config,
    service: &Service,
) -> Result<Vec<ContainerEvidence>, Problem> {
    let (state, name) = (StateDir::at(&config.state_dir), service.name.as_str());
    let (engine, record) = (clients.engine()?, state.record(name)?);
    record.keep_secret();
    secrets::know(of_cache(config, service));
    secrets::know(credentials::of_host(config));
    let mut logs = Vec::new();
    for container in containers(engine, &record, &Jobs::of(&state, name)?.unwrap_or_default())? {
        versions(&record, &container).for_each(|it| secrets::know(of_released(config, it)));
        if let Some(mut log) = log_tail(engine, &container.id, LINES_MAX)? {
            know_variables(&log);
            log.output = uncoloured(end_of(&log.output, TAIL_BYTES_MAX));
            logs.push((container, log));
        }
    }
    // One container may print the password of another, so all are known before any is hidden.
    let known = secrets::copy_of_known();
    let mut all = Vec::new();
    for (container, log) in &logs {
        let text = known.hide_in_output(&log.output);
        all.push(with_output(
            container,
            log,
            end_of(&text, BYTES_MAX).lines().map(printable).collect(),
        ));
    }
    Ok(all)
}

/// The containers of a record. Another service may share its project, and the output of a `compose run`
/// by hand may be that of root's shell: neither belongs to it.
fn containers(engine: &Engine, record: &Record, jobs: &Jobs) -> Result<Vec<Container>, Problem> {
    let projects =
        record.projects.keys().chain(record.attempts.keys()).chain(record.orphans.keys());
    let of_jobs = Vec::from_iter(jobs.all.iter().filter_map(|job| job.running.as_ref()));
    let mut all = Vec::new();
    for project in BTreeSet::from_iter(projects) {
        all.extend(engine.all_of(project)?);
    }
    all.retain(|it| {
        let is_job = of_jobs.iter().any(|run| run.container == it.id.0);
        is_job || it.is_of_a_service() && versions(record, it).next().is_some()
    });
    Ok(all)
}

/// The versions of its compose service that a container may have.
fn versions<'r>(
    record: &'r Record,
    container: &Container,
) -> impl Iterator<Item = &'r ServiceRecord> + use<'r> {
    let key = container.key();
    [record.service(&key), record.attempt(&key).map(|it| &it.goal), record.orphan(&key)]
        .into_iter()
        .flatten()
}
