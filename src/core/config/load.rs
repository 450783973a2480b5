//! From a path to a configuration: finding the file, refusing one that others can write, and
//! falling back on the last good copy. Nothing here writes.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use crate::config::folders::parse_in_tree;
use crate::config::value::ValueError;
use crate::config::{Diagnostic, FILE_BYTES_MAX, Loaded, last_good};
use renew_base::sys::disk::path::normal;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::{Owners, ReadError};
use renew_base::sys::env;

/// The name that is searched.
pub const FILE_NAME: &str = "renew.json";
/// The path that the packages use.
pub const SYSTEM_FILE: &str = "/etc/renew/renew.json";

/// The failure to load a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadError {
    /// Everything that is wrong, at least one entry.
    pub errors: Vec<Diagnostic>,
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        for (index, error) in self.errors.iter().enumerate() {
            let newline = if index == 0 { "" } else { "\n" };
            write!(f, "{newline}{error}")?;
        }
        Ok(())
    }
}

impl std::error::Error for LoadError {}

/// The result of loading a configuration with the last good copy as a fallback.
#[derive(Debug, Clone)]
pub enum LoadResult {
    /// The file loads.
    Good(Loaded),
    /// The file does not load; this is the copy that last did.
    LastGood {
        /// The copy.
        loaded: Loaded,
        /// The errors in the file.
        errors: Vec<Diagnostic>,
    },
    /// The file does not load and there is no copy.
    Bad(Vec<Diagnostic>),
}

/// A configuration file, with the owners that root accepts for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigFile {
    /// Its path.
    pub path: PathBuf,
    /// True if the command line named it, so it need not exist.
    pub is_named: bool,
    owners: Owners,
}

impl ConfigFile {
    /// A file named on the command line. It may belong to the user who typed `sudo`, who vouches
    /// for it.
    pub fn named(path: impl Into<PathBuf>) -> ConfigFile {
        ConfigFile {
            path: path.into(),
            is_named: true,
            owners: env::sudo_user().map_or(Owners::Root, Owners::RootAnd),
        }
    }

    /// The file that a search from `dir` looks for first, whether or not it exists.
    pub fn in_folder(dir: &Path) -> ConfigFile {
        ConfigFile { path: dir.join(FILE_NAME), is_named: false, owners: Owners::Root }
    }

    /// Checks that a file at this path would be trusted.
    ///
    /// # Errors
    /// Fails if renew runs as root, and another user could replace the file.
    pub fn check_place(&self) -> Result<(), trust::Distrust> {
        trust::check_before_making(&self.path).or_else(|_| trust::check(&self.path, self.owners))
    }

    /// Searches for renew.json from a directory upwards, then in `/etc/renew`. Nobody vouches for
    /// that file, so root reads it only if root owns it.
    pub fn find(start_dir: &Path) -> Option<ConfigFile> {
        let upwards = start_dir.ancestors().map(|dir| dir.join(FILE_NAME));
        let path = upwards.chain([PathBuf::from(SYSTEM_FILE)]).find(|path| path.is_file())?;
        Some(ConfigFile { path, is_named: false, owners: Owners::Root })
    }
}

/// The packaged unit that reads the configuration at `path`, if there is one.
pub fn unit_of(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?.strip_suffix(".json")?;
    let unit = if name == "renew" { name.to_owned() } else { format!("renew@{name}") };
    (path.parent() == Path::new(SYSTEM_FILE).parent()).then_some(unit)
}

/// Loads a configuration file.
///
/// # Errors
/// A file that cannot be read, that others can write (as root), or that is not valid.
pub fn load(file: &ConfigFile) -> Result<Loaded, LoadError> {
    let loaded = read(file).and_then(|text| parse_in_tree(&text, &file.path));
    loaded.map(with_known_folders).map_err(|errors| LoadError { errors })
}

fn with_known_folders(loaded: Loaded) -> Loaded {
    Loaded { config: loaded.config.with_known_folders(), ..loaded }
}

/// Loads a configuration file, or the copy that last loaded from the same path. Never writes: the
/// caller stores a good configuration with [`last_good::store`].
pub fn load_or_last_good(file: &ConfigFile) -> LoadResult {
    let (path, text) = (&file.path, read(file));
    let errors =
        match text.as_deref().map_err(Clone::clone).and_then(|text| parse_in_tree(text, path)) {
            Ok(loaded) => return LoadResult::Good(with_known_folders(loaded)),
            Err(errors) => errors,
        };
    match stored(path, &text.unwrap_or_default()) {
        Some(loaded) => LoadResult::LastGood { loaded: with_known_folders(loaded), errors },
        None => LoadResult::Bad(errors),
    }
}

/// Reads the text of a configuration file, trusted and bounded.
fn read(file: &ConfigFile) -> Result<Vec<u8>, Vec<Diagnostic>> {
    trust::read(&file.path, file.owners, FILE_BYTES_MAX).map_err(|error| {
        let problem = match error {
            ReadError::Distrusted(distrust) => {
                let elsewhere = "copy it to /etc/renew, or run renew as the user who owns it";
                ValueError::new(distrust.why, distrust.fix.as_deref().unwrap_or(elsewhere))
            }
            ReadError::Io(cause) => unreadable(&file.path, &cause),
        };
        vec![Diagnostic::of_file(&file.path, problem)]
    })
}

fn unreadable(path: &Path, cause: &io::Error) -> ValueError {
    match cause.kind() {
        io::ErrorKind::NotFound => {
            ValueError::new("does not exist", "name the configuration file with --config")
        }
        io::ErrorKind::PermissionDenied => ValueError::new(
            "cannot be read: permission denied",
            "run renew as root or as its owner",
        ),
        _ if path.is_dir() => {
            let hint = format!("name the file in it, like {}", path.join(FILE_NAME).display());
            ValueError::new("is a directory", hint)
        }
        _ => format!("cannot be read: {cause}").into(),
    }
}

fn stored(config_path: &Path, text: &[u8]) -> Option<Loaded> {
    let absolute = normal(&std::path::absolute(config_path).ok()?);
    let dirs = last_good::likely_state_dirs(text, &absolute);
    dirs.iter().find_map(|dir| {
        let copy = last_good::load(dir).filter(|copy| copy.path == absolute)?;
        let loaded = parse_in_tree(copy.text.as_bytes(), &copy.path).ok()?;
        // A copy that was carried to another state directory is not this one's.
        (loaded.config.state_dir == *dir).then_some(loaded)
    })
}
