//! Problems for content that renew cannot check out: submodules without `repo.submodules`, large
//! file storage, failing filters, and paths outside a sparse checkout. Runs no git.

use renew_base::problem::{Cause, Problem};

/// A path of the target whose content renew cannot check out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unsupported {
    /// The path of a submodule: its folder stays as it is.
    Submodule(String),
    /// The path of a file in large file storage, of which only the pointer is available.
    LargeFile(String),
    /// The path of a file whose filter fails.
    Filter(String),
    /// A path that a sparse checkout leaves out.
    LeftOut(String),
}

impl Unsupported {
    /// Builds the problem to report.
    pub fn problem(&self) -> Problem {
        match self {
            Unsupported::Submodule(path) => Problem::setup(
                Cause::UnsupportedSubmodule,
                format!(
                    "{path} is a submodule, which renew does not fetch, and the service uses it"
                ),
                "set repo.submodules to true in renew.json to fetch it; the last \
                 target without it stays in use",
            ),
            Unsupported::LargeFile(path) => Problem::setup(
                Cause::UnsupportedLfs,
                format!("{path} is kept in git LFS: renew would write a pointer, not its content"),
                "install git-lfs and run `git lfs install` as the owner of the working tree, which brings \
                 what containers mount; what compose itself reads, or lies in a submodule, has to leave \
                 LFS (`git lfs migrate export`); the last target without it stays in use",
            ),
            Unsupported::Filter(path) => Problem::setup(
                Cause::UnsupportedFilter,
                format!("{path} is checked out through a filter of git, which fails"),
                format!(
                    "see what `git cat-file --filters HEAD:{path}` says as the owner of the working \
                     tree: a program or a key may be missing; until then the last good target stays"
                ),
            ),
            Unsupported::LeftOut(path) => Problem::setup(
                Cause::OutsideSparse,
                format!("the service uses {path}, which the sparse checkout leaves out"),
                "add its folder with `git sparse-checkout add`, as the owner of the working tree; \
                 until then the last good target stays in use",
            ),
        }
    }
}

/// A pointer is smaller than this (git-lfs, `docs/spec.md`).
pub const POINTER_BYTES_MAX: u64 = 1023;

/// Returns true if `content` is a pointer to large file storage (git-lfs, `docs/spec.md`: the
/// version comes first).
pub fn is_pointer(content: &[u8]) -> bool {
    content.starts_with(b"version https://git-lfs.github.com/spec/v1\n")
}

#[cfg(test)]
mod tests {
    use super::is_pointer;

    #[test]
    fn pointers_are_told_from_content() {
        let cases = [
            ("version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n", true),
            ("version https://git-lfs.github.com/spec/v12\n", false),
            ("# version https://git-lfs.github.com/spec/v1\n", false),
            ("version: 1\n", false),
            ("", false),
        ];
        for (text, expected) in cases {
            assert_eq!(is_pointer(text.as_bytes()), expected, "{text}");
        }
    }
}
