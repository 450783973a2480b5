//! Reads from PostgreSQL's files what a restore has to respect: the volumes over which a database is
//! spread, and its unlogged tables. Changes nothing.
//!
//! The layout is that of the chapter "Database File Layout" in PostgreSQL's manual.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::candidates::name_of;
use super::places::folder_of;
use renew_base::problem::Problem;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::folders;
use renew_base::sys::disk::path::normal;
use renew_clients::docker::engine::{Container, ContainerMount, Engine};
use renew_core::state::DataCopy;
use renew_stacks::model::storage::data::written;

/// The most entries of a folder that are searched. No live snapshot has more.
const ENTRIES_MAX: usize = 100_000;

/// The entries of a data directory that people link to another volume, or mount one at.
const MOVABLE: [&str; 4] = ["base", "pg_wal", "pg_xlog", "pg_tblspc"];

/// One volume or folder of a database.
pub struct Volume {
    /// Its folder on the host.
    pub folder: PathBuf,
    /// Its name for people.
    name: String,
}

/// Returns true if `folder` has a file that marks an unlogged table, or cannot be searched. PostgreSQL
/// empties such a table when it recovers from a crash, which is how it starts on a live snapshot.
pub fn has_unlogged_tables(folder: &Path) -> bool {
    let found = folders::search(folder, ENTRIES_MAX, is_init_fork);
    !found.paths.is_empty() || !found.is_complete
}

/// Returns true if restoring one of these `copies` empties unlogged tables. Data that was set aside has
/// seen an orderly stop, and keeps them.
pub fn loses_unlogged_tables<'c>(copies: impl IntoIterator<Item = &'c DataCopy>) -> bool {
    let mut live = copies.into_iter().filter(|copy| copy.is_live && copy.is_snapshot());
    live.any(|copy| has_unlogged_tables(&copy.path))
}

/// The words to append to the offer of a command that restores these `copies`.
pub fn caveat<'c>(copies: impl IntoIterator<Item = &'c DataCopy>) -> &'static str {
    if loses_unlogged_tables(copies) { ", and empties PostgreSQL's unlogged tables" } else { "" }
}

/// Returns true for a path like `base/5/16384_init`.
fn is_init_fork(path: &Path) -> bool {
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    let mut names = path.iter().rev().map(|name| name.to_str().unwrap_or_default());
    names.next().and_then(|name| name.strip_suffix("_init")).is_some_and(is_number)
        && names.next().is_some_and(is_number)
}

/// Checks that a restore of `places` takes all volumes of each database in the `containers`, or none.
/// Returns the reason against it.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn split_by(
    engine: &Engine,
    containers: &[Container],
    places: &[&Path],
) -> Result<Option<String>, Problem> {
    let is_restored =
        |volume: &&Volume| places.iter().any(|place| volume.folder.starts_with(place));
    for container in containers {
        for volumes in spread_databases(engine, container)? {
            let missing = volumes.iter().find(|volume| !is_restored(volume));
            if let (Some(restored), Some(missing)) = (volumes.iter().find(is_restored), missing) {
                return Ok(Some(format!(
                    "{} and {} hold one PostgreSQL database, and the copy lacks the second",
                    restored.name, missing.name
                )));
            }
        }
    }
    Ok(None)
}

/// Lists the volumes of each database that a container keeps in more than one.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn spread_databases(
    engine: &Engine,
    container: &Container,
) -> Result<Vec<Vec<Volume>>, Problem> {
    let mut mounts = Vec::new();
    for mount in &container.mounts {
        if let Some(data) = written(mount) {
            let name = name_of(&data, &[container.key()].into());
            mounts.push((mount, folder_of(engine, &data)?, name));
        }
    }
    let mut databases = Vec::new();
    if mounts.len() < 2 {
        return Ok(databases);
    }
    for (mount, folder, _) in mounts.iter().filter(|(_, folder, _)| folder.is_absolute()) {
        let is_control_file = |path: &Path| path.ends_with("global/pg_control");
        for control_file in folders::search(folder, ENTRIES_MAX, is_control_file).paths {
            let Some(on_host) = control_file.ancestors().nth(2) else { continue };
            let Ok(below_mount) = on_host.strip_prefix(folder) else { continue };
            let inside = Path::new(&mount.destination).join(below_mount);
            let paths = paths_in_container(on_host, &inside);
            let used =
                BTreeSet::from_iter(paths.iter().filter_map(|path| mount_of(container, path)));
            let mut volumes = Vec::new();
            for (_, folder, name) in
                mounts.iter().filter(|(it, ..)| used.contains(&*it.destination))
            {
                volumes.push(Volume { folder: folder.clone(), name: name.clone() });
            }
            if volumes.len() > 1 {
                databases.push(volumes);
            }
        }
    }
    Ok(databases)
}

/// The paths at which a server finds the parts of the data directory that it has at `inside`.
fn paths_in_container(on_host: &Path, inside: &Path) -> Vec<PathBuf> {
    let mut entries = Vec::from(MOVABLE.map(|name| on_host.join(name)));
    entries.extend(Files::OWN.list(&on_host.join("pg_tblspc")).unwrap_or_default());
    let mut paths = vec![inside.to_path_buf()];
    for entry in entries {
        let Ok(name) = entry.strip_prefix(on_host) else { continue };
        let path = inside.join(name);
        paths.push(match entry.read_link() {
            Ok(target) => normal(&path.with_file_name("").join(target)),
            Err(_) => path,
        });
    }
    paths
}

/// The destination of the innermost mount that has a `path` of the container.
fn mount_of<'c>(container: &'c Container, path: &Path) -> Option<&'c str> {
    let has_path = |mount: &&ContainerMount| path.starts_with(&mount.destination);
    let around = container.mounts.iter().filter(has_path);
    around.map(|mount| mount.destination.as_str()).max_by_key(|destination| destination.len())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::{Path, is_init_fork, paths_in_container};

    #[test]
    fn only_a_numbered_file_in_a_numbered_folder_marks_an_unlogged_table() {
        for (path, expected) in [
            ("/db/base/5/16384_init", true),
            ("/space/PG_17_202406281/16401/16402_init", true),
            ("/db/base/5/16384_fsm", false),
            ("/db/base/5/pg_internal.init", false),
            ("/app/migrations/0001_init", false),
            ("/app/2024/cloud_init", false),
        ] {
            assert_eq!(is_init_fork(Path::new(path)), expected, "{path}");
        }
    }

    #[test]
    fn links_to_the_log_and_to_tablespaces_are_read_as_the_container_does() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("pg_tblspc")).unwrap();
        symlink("../../wal/log", dir.path().join("pg_wal")).unwrap();
        symlink("/fast", dir.path().join("pg_tblspc/16400")).unwrap();
        let paths = paths_in_container(dir.path(), Path::new("/data/db"));
        for expected in ["/data/db", "/data/db/base", "/wal/log", "/fast"] {
            assert!(paths.contains(&expected.into()), "{expected}: {paths:?}");
        }
    }
}
