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
    pub databases: BTreeSet<Database>,
}

/// A database in a container.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Database {
    pub format: DatabaseFormat,
    /// The file of SQLite, or the data folder of a server.
    pub path: String,
}

/// The formats that renew recognises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DatabaseFormat {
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

    /// Returns true for such a fingerprint.
    pub fn is_named_by(fingerprint: &str) -> bool {
        fingerprint.starts_with(Database::REFUSAL)
    }

    /// The folder that has all its files, since SQLite keeps recent rows in a journal beside its own.
    pub fn folder(&self) -> &str {
        match self.format {
            DatabaseFormat::MySql | DatabaseFormat::PostgreSql => &self.path,
            DatabaseFormat::Sqlite => {
                Path::new(&self.path).parent().and_then(Path::to_str).unwrap_or("/")
            }
        }
    }
}

/// As in "SQLite in /app/data/app.db".
impl fmt::Display for Database {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = match self.format {
            DatabaseFormat::MySql => "MySQL",
            DatabaseFormat::PostgreSql => "PostgreSQL",
            DatabaseFormat::Sqlite => "SQLite",
        };
        write!(out, "{program} in {}", one_line(&self.path))
    }
}
