//! Paths: made absolute and normal without reading the disk, and kept inside the repository
//! where they must be.

use std::path::{Path, PathBuf};

use crate::config::value::{ValueError, plain};
use renew_base::sys::disk::path::normal;

/// Longest address of a Unix socket: `sun_path` of unix(7) less its final NUL.
pub const SOCKET_BYTES_MAX: usize = 107;

/// A path of the host: absolute, or relative to `base`.
///
/// # Errors
/// Empty text, control characters, and `~`, which only shells expand.
pub fn on_host(base: &Path, text: &str) -> Result<PathBuf, ValueError> {
    plain(text)?;
    if text == "~" || text.starts_with("~/") {
        return Err(ValueError::new("\"~\" is not expanded", "write the path in full"));
    }
    Ok(normal(&base.join(text)))
}

/// A path inside the repository, relative to `repo.dir` and free of `..`.
///
/// # Errors
/// An absolute path, one that climbs out, or the directory itself.
pub fn in_repository(text: &str) -> Result<PathBuf, ValueError> {
    let clean = file_or_folder(text)?;
    if clean.as_os_str().is_empty() || text.ends_with('/') {
        return Err(format!("{text:?} is a directory, not a file").into());
    }
    Ok(clean)
}

/// The same for a path that may be a folder. It is empty for `repo.dir` itself.
pub fn file_or_folder(text: &str) -> Result<PathBuf, ValueError> {
    plain(text)?;
    let path = Path::new(text);
    if path.is_absolute() {
        let hint = "write the path relative to repo.dir; only files of the repository are deployed";
        return Err(ValueError::new(format!("{text:?} is an absolute path"), hint));
    }
    let clean = normal(path);
    if clean.starts_with("..") {
        let hint = "write a path below repo.dir, or set repo.dir to a directory further up";
        return Err(ValueError::new(format!("{text:?} leaves the repository"), hint));
    }
    if clean.starts_with(".git") || clean.starts_with(".renew") {
        return Err(format!("{text:?} is not a file of the repository").into());
    }
    Ok(clean)
}

/// The name of a file, without a folder.
///
/// # Errors
/// Empty text, control characters, and any path.
pub fn file_name(text: &str) -> Result<String, ValueError> {
    if plain(text)?.contains('/') || [".", ".."].contains(&text) {
        let hint = "write only the name, like \".env.sops\": it counts in every folder";
        return Err(ValueError::new(format!("{text:?} is not the name of a file"), hint));
    }
    Ok(text.to_owned())
}

/// Stands for the folder of a stack.
pub const FOLDER: &str = "{folder}";

/// A file of the repository, or one below [`FOLDER`].
pub fn of_variables(text: &str) -> Result<PathBuf, ValueError> {
    let path = in_repository(text)?;
    let is_own = path.starts_with(FOLDER);
    let rest = path
        .strip_prefix(FOLDER)
        .unwrap_or(&path)
        .to_string_lossy()
        .replace(super::name::NAME, "name");
    if rest.is_empty() || rest.contains(['{', '*']) || text.contains(FOLDER) && !is_own {
        let hint = "write a path like \"shared.env\" or \"{folder}/settings.env\"";
        return Err(ValueError::new(format!("{text:?} is not the path of a file"), hint));
    }
    Ok(path)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{in_repository, on_host};

    #[test]
    fn host_paths_are_relative_to_the_config_file() {
        let base = Path::new("/etc/renew");
        assert_eq!(on_host(base, "web.env").unwrap(), Path::new("/etc/renew/web.env"));
        assert_eq!(on_host(base, "../x").unwrap(), Path::new("/etc/x"));
        assert_eq!(on_host(base, "/x").unwrap(), Path::new("/x"));
        assert!(on_host(base, "").is_err() && on_host(base, "~/x").is_err());
    }

    #[test]
    fn repository_paths_stay_inside() {
        assert_eq!(in_repository("a/../web/compose.yml").unwrap(), Path::new("web/compose.yml"));
        for text in ["/compose.yml", "../compose.yml", "a/../../b", "", ".", "web/", ".git/config"]
        {
            assert!(in_repository(text).is_err(), "{text:?}");
        }
    }
}
