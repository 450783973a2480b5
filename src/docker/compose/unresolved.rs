//! Problems for compose files that `docker compose config` rejects.

use std::collections::BTreeSet;
use std::path::Path;

use super::options::Scope;
use crate::problem::foreign::compose::{
    is_beyond_schema, is_remote_refused, missing_env_file, missing_file, unset_variable,
    without_warnings,
};
use crate::problem::{Cause, Problem};
use crate::sys::fs::text_or_empty;

/// Prefixes of the URLs from which compose loads files (its `remote` package).
const ADDRESSES: [&str; 7] =
    ["oci://", "https://", "http://", "git://", "ssh://", "git@", "github.com/"];

/// The largest compose file that is searched for URLs.
const BYTES_MAX: u64 = 1 << 20;

/// Builds the problem from compose's error. It adds the file names, which YAML errors lack.
pub(super) fn problem(scope: &Scope, output: &str) -> Problem {
    let complaint = &without_warnings(output);
    let files: Vec<String> = scope.files.iter().map(|file| file.display().to_string()).collect();
    if is_remote_refused(complaint) {
        let urls: BTreeSet<String> = scope.files.iter().flat_map(|file| urls_in(file)).collect();
        let urls = Vec::from_iter(urls);
        let what = if urls.is_empty() { "another place" } else { &urls.join(", ") };
        return Problem::setup(
            Cause::RemoteInclude,
            format!("{} takes a part of the stack from {what}", files.join(", ")),
            "copy it into the repository, or bring it as a submodule (repo.submodules): what is \
             deployed has to be in the commit; until then the running version stays",
        );
    }
    let message = format!("compose cannot resolve {}: {complaint}", files.join(", "));
    // A name that no compose file has may be a part of a password.
    let texts: Vec<String> =
        scope.files.iter().map(|file| text_or_empty(file, BYTES_MAX)).collect();
    let mut unset: BTreeSet<&str> = output.lines().filter_map(unset_variable).collect();
    unset.retain(|name| {
        let forms = [format!("${{{name}}}"), format!("${name}:")];
        texts.iter().any(|text| forms.iter().any(|form| text.contains(form)))
    });
    if let (None, Some(path)) = (missing_env_file(complaint), missing_file(complaint)) {
        let resolution =
            format!("make {path} on this host, or push it if it belongs to the repository");
        return Problem::setup(
            Cause::ComposeConfig,
            format!("{message}; that file is missing on this host"),
            resolution,
        );
    }
    match missing_env_file(complaint) {
        Some(path) => Problem::setup(Cause::ComposeEnvFile, message, how_to_provide(path)),
        None if !unset.is_empty() => Problem::setup(
            Cause::ComposeConfig,
            format!("{message}; nothing sets {}", Vec::from_iter(unset).join(", ")),
            "set that in `.env` or env_file, or fix the compose file in git; until then the running \
             version stays",
        ),
        None if is_beyond_schema(complaint) => Problem::setup(
            Cause::ComposeConfig,
            message,
            "fix the compose file in git, or install a newer compose if that is valid for it; until then \
             the running version stays",
        ),
        None => Problem::setup(
            Cause::ComposeConfig,
            message,
            "fix the compose file in git; until then the running version stays",
        ),
    }
}

/// The resolution for an env file that is missing.
fn how_to_provide(path: &str) -> String {
    let encrypted = match path.ends_with("/.env") {
        true => "; if git has it encrypted, as in `.env.sops`, name that file in encrypted_env",
        false => "",
    };
    format!(
        "make {path} on this host, push it if it belongs to the repository, or declare it with \
         `required: false`{encrypted}"
    )
}

/// Returns the words of a compose file that look like the URL of a remote file.
fn urls_in(file: &Path) -> Vec<String> {
    let text = text_or_empty(file, BYTES_MAX);
    let words = text.split(|c: char| c.is_whitespace() || "'\",[]{}".contains(c));
    words
        .filter(|word| ADDRESSES.iter().any(|prefix| word.starts_with(prefix)))
        .map(without_user)
        .collect()
}

/// Removes the user part of a URL, which may be a token.
fn without_user(address: &str) -> String {
    let parts = address
        .split_once("://")
        .and_then(|(scheme, rest)| Some((scheme, rest.split_once('@')?.1)));
    parts.map_or_else(|| address.to_owned(), |(scheme, rest)| format!("{scheme}://{rest}"))
}
