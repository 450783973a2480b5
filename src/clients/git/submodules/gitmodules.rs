//! Reads the submodules that a `.gitmodules` declares. Changes nothing.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::git::handle::Git;
use crate::git::objects::names::is_plain;
use renew_base::problem::Problem;

/// Far above the size of any hand-written `.gitmodules` or configuration.
pub(super) const BYTES_MAX: u64 = 1 << 20;

/// Returns the configured URL of the remote, which is the base of relative submodule URLs.
pub(in crate::git) fn base_url(git: &Git<'_>) -> Result<String, Problem> {
    let Some(options) = &git.submodules else { return Ok(String::new()) };
    let remote = if options.inside.is_empty() { &options.remote } else { "origin" };
    let key = format!("remote.{remote}.url");
    Ok(git.run(&["config", "--get", &key])?.text().trim_end().to_owned())
}

/// Reads the name and URL of each submodule, by path, from a `.gitmodules` blob.
pub(in crate::git) fn read(
    git: &Git<'_>,
    file: &str,
) -> Result<BTreeMap<String, (String, String)>, Problem> {
    let keys = r"^submodule\..*\.(path|url)$";
    let output = git.run(&["config", "--blob", file, "-z", "--get-regexp", keys])?;
    Ok(parse_declared(&output.text()))
}

/// The paths that `.gitmodules` in the working tree names.
fn declared_paths(git: &Git<'_>) -> Vec<OsString> {
    let text = git.files().read(&git.top.join(".gitmodules"), BYTES_MAX).unwrap_or_default();
    paths_in(&String::from_utf8_lossy(&text))
}

/// The declared paths, if the handle follows submodules.
pub(in crate::git) fn followed_paths(git: &Git<'_>) -> Vec<OsString> {
    if git.submodules.is_some() { declared_paths(git) } else { Vec::new() }
}

/// The declared paths that contain a `.git` of any origin. Git would read it, and fail if a
/// container has corrupted it.
pub(in crate::git) fn populated_paths(git: &Git<'_>) -> Vec<OsString> {
    let mut paths = declared_paths(git);
    paths.retain(|path| git.top.join(path).join(".git").symlink_metadata().is_ok());
    paths
}

/// Returns the path of a submodule's store in its parent's git directory; `None` for an invalid
/// name.
pub fn place_of(name: &str) -> Option<PathBuf> {
    let is_name = !name.is_empty() && !name.starts_with('-') && is_plain(Path::new(name));
    is_name.then(|| Path::new("modules").join(name))
}

/// Records of `submodule.NAME.path\nVALUE\0` and the same for `url`; a name may have dots.
pub fn parse_declared(text: &str) -> BTreeMap<String, (String, String)> {
    let (mut paths, mut urls) = (Vec::new(), BTreeMap::new());
    for (key, value) in text.split('\0').filter_map(|record| record.split_once('\n')) {
        match key.strip_prefix("submodule.").and_then(|rest| rest.rsplit_once('.')) {
            Some((name, "path")) => paths.push((name, value)),
            Some((name, _)) => {
                urls.insert(name, value);
            }
            None => {}
        }
    }
    let mut described = BTreeMap::new();
    for (name, path) in paths {
        let Some(&url) = urls.get(name) else { continue };
        described.insert(path.trim_end_matches('/').to_owned(), (name.to_owned(), url.to_owned()));
    }
    described
}

/// The paths that a `.gitmodules` names, whatever else is in it.
pub fn paths_in(text: &str) -> Vec<OsString> {
    let values = text.lines().filter_map(|line| value_of(line, "path"));
    let paths = values.map(|value| OsString::from(value.trim_end_matches('/')));
    paths.filter(|path| !path.is_empty() && is_plain(Path::new(path))).collect()
}

/// Returns the unquoted value of a configuration line that sets `key`.
pub(super) fn value_of<'t>(line: &'t str, key: &str) -> Option<&'t str> {
    Some(line.trim().strip_prefix(key)?.trim_start().strip_prefix('=')?.trim().trim_matches('"'))
}

#[cfg(test)]
mod tests {
    use super::parse_declared;

    #[test]
    fn descriptions_are_read() {
        let text = "submodule.a.b.path\nlib/x\0submodule.a.b.url\n../x.git\0\
                    submodule.half.path\nhalf\0submodule.slash.url\nhttps://h/y\0\
                    submodule.slash.path\nsub/\0other.thing\nz\0";
        let read = parse_declared(text);
        let pair = |name: &str, url: &str| (name.to_owned(), url.to_owned());
        assert_eq!(read.len(), 2, "{read:?}");
        assert_eq!(read["lib/x"], pair("a.b", "../x.git"));
        assert_eq!(read["sub"], pair("slash", "https://h/y"));
    }
}
