//! Searches a container's own layer for the databases that it has written there. The container need not run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use super::engine::{Container, Engine, EngineError, FileStart, Written, written_paths};
use renew_base::sys::time::clock::Clock;
use renew_core::decide::plan::{Database, DatabaseFormat};

/// The time limit for one container. The engine walks all files of its image, too.
pub const SEARCH_LIMIT: Duration = Duration::from_secs(10);

/// The files that mark the data folder of a server, as seen from that folder.
const MARKS: &[(DatabaseFormat, &str)] = &[
    (DatabaseFormat::PostgreSql, "/global/pg_control"),
    (DatabaseFormat::MySql, "/ibdata1"),
    (DatabaseFormat::MySql, "/aria_log_control"),
];
const SQLITE_ENDINGS: &[&str] = &[".db", ".db3", ".sqlite", ".sqlite3"];
/// The ending of the write-ahead log of SQLite, which has rows that the database itself still lacks.
const SQLITE_LOG: &str = "-wal";
/// The endings of the journal beside a database of SQLite, which may have any name.
const SQLITE_JOURNALS: &[&str] = &[SQLITE_LOG, "-journal"];
/// The beginning of such a database (sqlite.org/fileformat.html).
const SQLITE_HEADER: &[u8] = b"SQLite format 3\0";
/// What lies here is meant to be lost.
const SCRATCH: &[&str] = &[
    "/tmp",
    "/var/tmp",
    "/run",
    "/var/cache",
    "/var/lib/rpm",
    "/usr/lib/sysimage",
    "/var/lib/dnf",
];

/// The result of a search.
#[derive(Debug, Clone, Default)]
pub struct Search {
    pub found: BTreeSet<Database>,
    /// The reason why there may be more.
    pub failure: Option<String>,
    /// The monotonic time at which it began.
    pub began: Duration,
    pub took: Duration,
}

/// Searches one container, for at most the time `limit`.
pub fn search(
    engine: &Engine,
    clock: &dyn Clock,
    container: &Container,
    limit: Duration,
) -> Search {
    let mut search = Search { began: clock.monotonic(), ..Search::default() };
    let end = search.began + limit;
    match written_paths(engine, &container.id, limit) {
        Ok(written) => Layer { engine, clock, container, end, written }.examine(&mut search),
        Err(error) => search.failure = Some(error.to_string()),
    }
    Search { took: clock.monotonic().saturating_sub(search.began), ..search }
}

/// The files that a container has written.
struct Layer<'a> {
    engine: &'a Engine,
    clock: &'a dyn Clock,
    container: &'a Container,
    /// The monotonic time at which the search gives up.
    end: Duration,
    written: BTreeMap<String, Written>,
}

impl Layer<'_> {
    /// Looks at each candidate while there is time. One that cannot be read does not hide the others.
    fn examine(&self, search: &mut Search) {
        for (file, database) in self.candidates() {
            if self.clock.monotonic() >= self.end {
                search.failure = Some(format!("no time was left for {database}"));
                return;
            }
            match self.has_own_data(&file, database.format) {
                Ok(true) => drop(search.found.insert(database)),
                Ok(false) => {}
                Err(error) => search.failure = Some(error.to_string()),
            }
        }
    }

    /// The databases that the names suggest, each by the file that tells more.
    fn candidates(&self) -> BTreeMap<String, Database> {
        let mut all = BTreeMap::new();
        for path in self.written.keys() {
            for &(format, mark) in MARKS {
                if let Some(folder) = path.strip_suffix(mark) {
                    let folder = if folder.is_empty() { "/" } else { folder };
                    all.insert(path.clone(), Database { format, path: folder.to_owned() });
                }
            }
            let named = SQLITE_ENDINGS.iter().any(|it| path.ends_with(it)).then_some(path.as_str());
            if let Some(file) =
                named.or(SQLITE_JOURNALS.iter().find_map(|it| path.strip_suffix(it)))
            {
                let database = Database { format: DatabaseFormat::Sqlite, path: file.to_owned() };
                all.insert(file.to_owned(), database);
            }
        }
        // The engine lists the mount point of a single file as written.
        let is_mounted =
            |path: &Path| self.container.mounts.iter().any(|it| path.starts_with(&it.destination));
        all.retain(|file, _| !is_scratch(Path::new(file)) && !is_mounted(Path::new(file)));
        all
    }

    /// Returns true if the file at `path` belongs to a database that is not just as its image has it.
    fn has_own_data(&self, path: &str, format: DatabaseFormat) -> Result<bool, EngineError> {
        let Some(file) = self.read(path)? else { return Ok(false) };
        if format == DatabaseFormat::Sqlite && !file.content.starts_with(SQLITE_HEADER) {
            return Ok(false);
        }
        // A file of the image is listed for a mere `chown` too, and gets a log by being read.
        let is_older = self.container.created.is_some_and(|created| file.modified < created);
        if !is_older || self.written.get(path) == Some(&Written::Added) {
            return Ok(true);
        }
        let log = format!("{path}{SQLITE_LOG}");
        Ok(self.written.contains_key(&log)
            && self.read(&log)?.is_some_and(|it| !it.content.is_empty()))
    }

    fn read(&self, path: &str) -> Result<Option<FileStart>, EngineError> {
        let left = self.end.saturating_sub(self.clock.monotonic());
        FileStart::read(self.engine, &self.container.id, path, left)
    }
}

fn is_scratch(path: &Path) -> bool {
    SCRATCH.iter().any(|it| path.starts_with(it)) || path.iter().any(|part| part == ".cache")
}
