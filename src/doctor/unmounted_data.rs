//! Warns of databases that a container has written outside every mount. Its next update would delete them.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use super::finding::{DEADLINE, Finding, Host};
use crate::docker::engine::{Container, ContainerFile, Engine, EngineError, written_paths};
use crate::problem::{DATA_IN_CONTAINER, Problem};
use crate::state::StateDir;
use crate::sys::disk::fs::real;
use crate::text::sanitize::one_line;

const CHECK: &str = "data";
/// The time limit for one container, so that a large one leaves time for the others.
const CONTAINER_LIMIT: Duration = Duration::from_secs(5);
/// The most files of one container that are named, or read to see what they are.
const FILES_MAX: usize = 5;

/// The files that mark the data folder of a server, as seen from that folder.
const MARKS: &[(&str, &str)] =
    &[("PostgreSQL", "/global/pg_control"), ("MySQL", "/ibdata1"), ("MySQL", "/aria_log_control")];
const SQLITE_ENDINGS: &[&str] = &[".db", ".db3", ".sqlite", ".sqlite3"];
/// The endings of the journal beside a database of SQLite, which may have any name.
const SQLITE_JOURNALS: &[&str] = &["-wal", "-journal"];
/// The beginning of such a database (sqlite.org/fileformat.html).
const SQLITE_HEADER: &[u8] = b"SQLite format 3\0";
/// What lies here is meant to be lost.
const SCRATCH: &[&str] =
    &["/tmp", "/var/tmp", "/run", "/var/cache", "/var/lib/rpm", "/var/lib/dnf"];

/// One warning for each container with such data, and one for those that could not be searched.
pub(super) fn check(Host { config, clients }: Host<'_>) -> Vec<Finding> {
    // The check of the engine reports one that does not answer.
    let Ok(engine) = clients.engine() else { return Vec::new() };
    let containers = engine.running_containers().unwrap_or_default();
    let (state, end) = (StateDir::at(&config.state_dir), clients.clock.monotonic() + DEADLINE);
    let (mut findings, mut unsearched) = (Vec::new(), Vec::new());
    for service in config.here() {
        let record = state.record(service.name.as_str()).unwrap_or_default();
        // Before the first sync nothing is recorded, and the warning matters most.
        let files = service.stacks.iter().filter_map(|files| files.first());
        let folders =
            Vec::from_iter(files.filter_map(|it| Some(real(config.repo.dir.join(it).parent()?))));
        let is_own = |it: &&Container| match record.is_release() {
            true => record.service(&it.key()).is_some(),
            false => it.working_dir.iter().any(|dir| folders.contains(&real(Path::new(dir)))),
        };
        for container in containers.iter().filter(is_own) {
            let limit = end.saturating_sub(clients.clock.monotonic()).min(CONTAINER_LIMIT);
            match (!limit.is_zero()).then(|| databases(engine, container, limit)) {
                Some(Ok(found)) if found.is_empty() => {}
                Some(Ok(found)) => {
                    findings.push(warning(container, &found).about(service.name.as_str()))
                }
                Some(Err(_)) | None => unsearched.push(container.name.as_str()),
            }
        }
    }
    if !unsearched.is_empty() {
        let message = format!(
            "the engine did not list in time what these have written: {}",
            unsearched.join(", ")
        );
        let resolution = "`docker diff NAME` shows the files that an update would delete";
        findings.push(Finding::warn(
            CHECK,
            Problem::setup(DATA_IN_CONTAINER.cause(), message, resolution),
        ));
    }
    findings
}

/// Describes each database among the written files, as in "SQLite in /app/data/app.db".
fn databases(
    engine: &Engine,
    container: &Container,
    limit: Duration,
) -> Result<BTreeSet<String>, EngineError> {
    let mut paths = written_paths(engine, &container.id, limit)?;
    paths.retain(|path| !is_scratch(Path::new(path)));
    // The engine lists the mount point of a single file as written.
    paths.retain(|path| {
        !container.mounts.iter().any(|it| Path::new(path).starts_with(&it.destination))
    });
    let mut found = BTreeSet::new();
    for (program, mark) in MARKS {
        let folders = paths.iter().filter_map(|path| path.strip_suffix(mark));
        found.extend(folders.map(|folder| format!("{program} in {folder}")));
    }
    let engine = engine.with_read_limit(limit);
    for path in sqlite_candidates(&paths).into_iter().take(FILES_MAX) {
        // One that is too large to be read is surely worth a warning.
        let file = ContainerFile::read(&engine, &container.id, path);
        if file.map_or(true, |it| it.is_some_and(|it| it.content.starts_with(SQLITE_HEADER))) {
            found.insert(format!("SQLite in {path}"));
        }
    }
    Ok(found)
}

fn is_scratch(path: &Path) -> bool {
    SCRATCH.iter().any(|it| path.starts_with(it)) || path.iter().any(|part| part == ".cache")
}

fn sqlite_candidates(paths: &[String]) -> BTreeSet<&str> {
    let named = paths.iter().filter(|path| SQLITE_ENDINGS.iter().any(|it| path.ends_with(it)));
    let journaled =
        paths.iter().filter_map(|path| SQLITE_JOURNALS.iter().find_map(|it| path.strip_suffix(it)));
    named.map(String::as_str).chain(journaled).collect()
}

fn warning(container: &Container, found: &BTreeSet<String>) -> Finding {
    let found = Vec::from_iter(found.iter().take(FILES_MAX).map(|it| one_line(it))).join(", ");
    let message = format!(
        "{} keeps data outside every mount, and its next update deletes that: {found}",
        container.compose_service
    );
    let resolution = format!(
        "pause the service and stop the container; copy the folder out with `docker cp -a {}:FOLDER .`, and \
         mount the copy in its place",
        container.name
    );
    Finding::warn(CHECK, Problem::setup(DATA_IN_CONTAINER.cause(), message, resolution))
}
