//! A database that a container has written outside every mount. Plain values.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::key::ServiceKey;
use renew_base::text::sanitize::one_line;

/// The databases in the own layer of one container that is to be replaced or removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnmountedData {
    /// The compose service of the container.
    pub key: ServiceKey,
    /// The name of the container.
    pub container: String,
    pub container_id: String,
    pub databases: BTreeSet<Database>,
    /// The reason why its search has not finished, so that there may be more.
    pub unfinished: Option<String>,
}

impl UnmountedData {
    /// Returns true if the container has to stay, given the `accepted` fingerprints.
    pub fn is_refused(&self, accepted: &BTreeSet<String>) -> bool {
        let of_search = failed_search_fingerprint(&self.key, &self.container_id);
        self.unfinished.is_some() && !accepted.contains(&of_search)
            || self.databases.iter().any(|it| !accepted.contains(&it.fingerprint(&self.key)))
    }
}

/// Identifies the removal of one container without a finished search, for `renew accept`.
pub fn failed_search_fingerprint(key: &ServiceKey, container_id: &str) -> String {
    format!("search_failed {}/{} {container_id}", key.project, key.service)
}

/// A database in a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Database {
    pub format: DatabaseFormat,
    /// Its one file, or the data folder of a server.
    pub path: String,
}

/// The formats that renew recognises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DatabaseFormat {
    Bolt,
    H2,
    Lmdb,
    MongoDb,
    MySql,
    PostgreSql,
    Sqlite,
}

impl Database {
    /// The public word of its refusal, with which its fingerprint begins.
    pub const REFUSAL: &str = "data_in_container";

    /// Identifies its loss for `renew accept`, in any container of a compose service.
    pub fn fingerprint(&self, ServiceKey { project, service }: &ServiceKey) -> String {
        format!("{} {project}/{service} {}", Database::REFUSAL, self.path)
    }

    /// Turns such a fingerprint into the consent that it leaves, which is for the same name in any folder.
    /// Returns `None` for the fingerprint of another refusal.
    pub fn lasting_consent(fingerprint: &str) -> Option<String> {
        let (key, path) = fingerprint.strip_prefix(Database::REFUSAL)?.split_once(" /")?;
        Some(format!("{}{key} */{}", Database::REFUSAL, path.rsplit('/').next()?))
    }

    /// The folder that has all its files, since SQLite keeps recent rows in a journal beside its own.
    pub fn folder(&self) -> &str {
        match self.format {
            DatabaseFormat::MongoDb | DatabaseFormat::MySql | DatabaseFormat::PostgreSql => {
                &self.path
            }
            DatabaseFormat::Bolt
            | DatabaseFormat::H2
            | DatabaseFormat::Lmdb
            | DatabaseFormat::Sqlite => {
                Path::new(&self.path).parent().and_then(Path::to_str).unwrap_or("/")
            }
        }
    }
}

/// As in "SQLite in /app/data/app.db".
impl fmt::Display for Database {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = match self.format {
            DatabaseFormat::Bolt => "Bolt",
            DatabaseFormat::H2 => "H2",
            DatabaseFormat::Lmdb => "LMDB",
            DatabaseFormat::MongoDb => "MongoDB",
            DatabaseFormat::MySql => "MySQL",
            DatabaseFormat::PostgreSql => "PostgreSQL",
            DatabaseFormat::Sqlite => "SQLite",
        };
        write!(out, "{program} in {}", one_line(&self.path))
    }
}
