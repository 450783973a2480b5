//! Lexical operations on paths. Never reads the file system.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

/// No path is longer (`PATH_MAX` of limits.h).
pub const PATH_BYTES_MAX: usize = 4096;
/// The number of links that the kernel follows for one path (path_resolution(7)).
pub const LINKS_MAX: usize = 40;

/// Removes `.` and resolves `..` without following links. An absolute path cannot climb above `/`.
pub fn normal(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => match clean.components().next_back() {
                Some(Component::Normal(_)) => {
                    clean.pop();
                }
                Some(Component::RootDir) => {}
                _ => clean.push(".."),
            },
            other => clean.push(other),
        }
    }
    clean
}

/// Returns true for the name of a YAML file.
pub fn is_yaml(path: impl AsRef<Path>) -> bool {
    let path = path.as_ref().as_os_str().as_encoded_bytes();
    path.ends_with(b".yml") || path.ends_with(b".yaml")
}

/// Follows an absolute path as the kernel does, and returns its end. `target_of` sees every entry on
/// the way, and returns its target if it is a link. Entries need not exist.
///
/// Returns `None` if the end cannot be told: an entry is too long to look at, or is a link such as
/// `/proc/self/cwd`, which leads elsewhere for each process.
pub fn follow_links(
    path: &Path,
    mut target_of: impl FnMut(&Path) -> Option<PathBuf>,
) -> Option<PathBuf> {
    let (mut here, mut links) = (PathBuf::from("/"), 0);
    let mut ahead: Vec<OsString> = path.iter().rev().map(OsString::from).collect();
    while let Some(part) = ahead.pop() {
        if part == ".." {
            here.pop();
        } else if part != "." {
            here.push(part);
            if here.as_os_str().len() >= PATH_BYTES_MAX {
                return None;
            }
            let Some(target) = target_of(&here).filter(|_| links < LINKS_MAX) else { continue };
            if here.starts_with("/proc") && target.is_absolute() {
                return None;
            }
            links += 1;
            here.pop();
            ahead.extend(target.iter().rev().map(OsString::from));
        }
    }
    Some(here)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{follow_links, normal};

    #[test]
    fn links_are_followed_as_the_kernel_does() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        std::fs::create_dir_all(top.join("a/b")).unwrap();
        let absolute = top.join("near/..");
        let links = [("near", "./a/b".as_ref()), ("a/far", &*absolute), ("loop", "loop".as_ref())];
        for (link, target) in links {
            std::os::unix::fs::symlink(target, top.join(link)).unwrap();
        }
        let end = |path: &str| follow_links(&top.join(path), |entry| entry.read_link().ok());
        for path in ["a/./b/", "near", "near/..", "a/far/far/b/../..", "near/../../near"] {
            assert_eq!(end(path), top.join(path).canonicalize().ok(), "{path}");
        }
        assert_eq!(end("loop"), Some(top.join("loop")));
        assert!(end("/proc/self/mounts").is_some());
        for path in ["/proc/self/cwd", "/dev/fd/../root/etc", &"a/".repeat(2_048)] {
            assert_eq!(end(path), None, "{path}");
        }
    }

    #[test]
    fn normal_paths() {
        for (path, expected) in
            [("/a/./b/../c", "/a/c"), ("/../a", "/a"), ("a/../../b", "../b"), ("./a//b/", "a/b")]
        {
            assert_eq!(normal(Path::new(path)), Path::new(expected), "{path}");
        }
    }
}
