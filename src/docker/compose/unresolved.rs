//! Why compose did not resolve files, and what to do about it.

use std::collections::BTreeSet;
use std::path::Path;

use super::options::Scope;
use crate::problem::foreign::compose::{is_remote_refused, missing_env_file};
use crate::problem::{Cause, Problem};
use crate::sys::fs::read_bounded;

/// How addresses begin from which compose takes files (its `remote` package).
const ADDRESSES: [&str; 7] =
    ["oci://", "https://", "http://", "git://", "ssh://", "git@", "github.com/"];

/// No compose file is larger.
const BYTES_MAX: u64 = 1 << 20;

/// Why compose did not resolve files, in its own words; of a file that is no YAML they name
/// the line and not the file.
pub(super) fn why(scope: &Scope, complaint: &str) -> Problem {
    let files: Vec<String> = scope.files.iter().map(|file| file.display().to_string()).collect();
    if is_remote_refused(complaint) {
        let elsewhere = scope.files.iter().flat_map(|file| elsewhere(file));
        let elsewhere = elsewhere.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();
        let what = if elsewhere.is_empty() { "another place" } else { &elsewhere.join(", ") };
        return Problem::setup(
            Cause::RemoteInclude,
            format!("{} takes a part of the stack from {what}", files.join(", ")),
            "copy it into the repository, or bring it as a submodule (repo.submodules): what is \
             deployed has to be in the commit; until then the last good target stays in force",
        );
    }
    let message = format!("compose cannot resolve {}: {complaint}", files.join(", "));
    match missing_env_file(complaint) {
        Some(path) => Problem::setup(
            Cause::ComposeEnvFile,
            message,
            format!(
                "make {path} on this host, push it if it belongs to the repository, or declare it \
                 with `required: false`"
            ),
        ),
        None => Problem::setup(
            Cause::ComposeConfig,
            message,
            "mend the compose file in git; until then the last good target stays in force",
        ),
    }
}

/// The addresses that a compose file names where it could name a file.
fn elsewhere(file: &Path) -> Vec<String> {
    let text = read_bounded(file, BYTES_MAX).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let words = text.split(|c: char| c.is_whitespace() || "'\",[]{}".contains(c));
    let is_address = |word: &&str| ADDRESSES.iter().any(|begin| word.starts_with(begin));
    words.filter(is_address).map(without_user).collect()
}

/// An address without what may be a token in it.
fn without_user(address: &str) -> String {
    let parts =
        address.split_once("://").and_then(|(way, rest)| Some((way, rest.split_once('@')?.1)));
    parts.map_or_else(|| address.to_owned(), |(way, rest)| format!("{way}://{rest}"))
}
