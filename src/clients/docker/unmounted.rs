//! Searches a container's own layer for the databases that it has written there. The container need not run.
//!
//! The search reads the layer's upper directory where renew can, so the size of the image costs nothing.
//! Otherwise it asks the engine, which then walks all files of the image too.

mod formats;
mod layer;
mod scratch;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::Duration;

use super::engine::{Container, Engine, overlay_of};
use formats::{Candidate, SQLITE_LOG};
use layer::{Deadline, EngineLayer, Layer, UpperLayer};
use renew_base::sys;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::Clock;
use renew_core::decide::plan::{Database, DatabaseFormat};
use scratch::Scratch;

/// The time limit for one container. The engine needs up to 85 µs for each file of the image.
pub const SEARCH_LIMIT: Duration = Duration::from_mins(10);

/// The result of a search.
#[derive(Debug, Clone, Default)]
pub struct Search {
    pub found: BTreeSet<Database>,
    /// The reason why there may be more.
    pub failure: Option<String>,
    pub took: Duration,
}

/// Searches one container, for at most the time `limit`.
pub fn search(
    engine: &Engine,
    clock: &dyn Clock,
    container: &Container,
    limit: Duration,
    cancel: &Cancel,
) -> Search {
    let (engine, began) = (&engine.cancelled_by(cancel), clock.monotonic());
    let deadline = Deadline { clock, cancel, end: began + limit };
    let mut found = BTreeSet::new();
    let result = upper_layer(engine, container, deadline)
        .and_then(|mut layer| examine(&mut layer, container, &mut found))
        .or_else(|why| {
            log::debug!("{}: the engine is asked for the written files: {why}", container.name);
            let mut layer = EngineLayer::list(engine, &container.id, deadline)?;
            examine(&mut layer, container, &mut found)
        });
    let failure = result.err().map(|why| why.to_string());
    Search { found, failure, took: clock.monotonic().saturating_sub(began) }
}

fn upper_layer<'a>(
    engine: &Engine,
    container: &Container,
    deadline: Deadline<'a>,
) -> io::Result<UpperLayer<'a>> {
    deadline.time_left()?;
    let overlay = overlay_of(engine, &container.id).map_err(layer::io_error)?;
    match overlay.filter(|overlay| sys::container::sees(&overlay.upper)) {
        Some(overlay) => UpperLayer::list(overlay.open()?, deadline),
        None => Err(io::Error::other("renew sees no upper directory")),
    }
}

/// Adds the databases of a `layer` to those `found`. A file that cannot be read does not hide the others.
fn examine(
    layer: &mut dyn Layer,
    container: &Container,
    found: &mut BTreeSet<Database>,
) -> io::Result<()> {
    let mut result = Ok(());
    for (file, candidate) in candidates(layer, container) {
        match database_at(layer, container, &file, candidate) {
            Ok(database) => found.extend(database),
            Err(why) => result = result.and(Err(why)),
        }
    }
    result
}

/// The files that may show a database which is worth keeping.
fn candidates(layer: &dyn Layer, container: &Container) -> BTreeMap<String, Candidate> {
    let (paths, mut all) = (layer.paths(), BTreeMap::new());
    all.extend(layer.paged_files().into_iter().map(|file| (file.to_owned(), Candidate::File)));
    all.extend(paths.iter().filter_map(|path| formats::suggested_by(path)));
    let scratch = Scratch::among(&paths);
    // The engine lists the mount point of a single file as written.
    let is_mounted =
        |path: &Path| container.mounts.iter().any(|mount| path.starts_with(&mount.destination));
    all.retain(|file, _| !scratch.contains(Path::new(file)) && !is_mounted(Path::new(file)));
    all
}

/// The database that a `file` belongs to, unless that is just as the image has it.
fn database_at(
    layer: &mut dyn Layer,
    container: &Container,
    file: &str,
    candidate: Candidate,
) -> io::Result<Option<Database>> {
    let Some(start) = layer.read(file)? else { return Ok(None) };
    let database = match candidate {
        Candidate::Server(database) => database,
        Candidate::File => match formats::of_header(&start.content) {
            Some(format) => Database { format, path: file.to_owned() },
            None => return Ok(None),
        },
    };
    // A file of the image counts as written after a mere `chown` too, and SQLite makes a log to read one.
    let is_older = container.created.is_some_and(|created| start.modified < created);
    let has_own_data = !is_older
        || !layer.is_of_image(file, start.modified)
        || database.format == DatabaseFormat::Sqlite && has_written_log(layer, file)?;
    Ok(has_own_data.then_some(database))
}

/// Returns true if the container has written rows to the log of an SQLite `file`.
fn has_written_log(layer: &mut dyn Layer, file: &str) -> io::Result<bool> {
    let log = format!("{file}{SQLITE_LOG}");
    Ok(layer.paths().contains(&log.as_str())
        && layer.read(&log)?.is_some_and(|start| !start.content.is_empty()))
}
