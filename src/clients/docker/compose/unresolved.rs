//! Problems for compose files that `docker compose config` rejects.

use std::collections::BTreeSet;
use std::path::Path;

use super::options::Scope;
use renew_base::problem::foreign::compose::{
    beside_required, in_plain_words, is_about_env_line, is_about_locked_file, is_beyond_schema,
    is_remote_refused, lacks_required, missing_env_file, missing_file, required_variables,
    unset_variable, without_warnings,
};
use renew_base::problem::{Cause, Problem, SET_VARIABLES};
use renew_base::sys::disk::fs::text_or_empty;

/// Prefixes of the URLs from which compose loads files (its `remote` package).
const ADDRESSES: [&str; 7] =
    ["oci://", "https://", "http://", "git://", "ssh://", "git@", "github.com/"];

/// The largest compose file that is searched for URLs and variables.
const BYTES_MAX: u64 = 1 << 20;

/// Builds the problem from compose's error. It adds the file names, which YAML errors lack.
pub fn problem(scope: &Scope, output: &str) -> Problem {
    let complaint = &without_warnings(output);
    if lacks_required(complaint) {
        return of_required(scope, output, &required_variables(complaint));
    }
    let files = listed_files(scope);
    if is_remote_refused(complaint) {
        let urls: BTreeSet<String> = scope.files.iter().flat_map(|file| urls_in(file)).collect();
        let urls = Vec::from_iter(urls);
        let what = if urls.is_empty() { "another place" } else { &urls.join(", ") };
        return Problem::setup(
            Cause::RemoteInclude,
            format!("{files} takes a part of the stack from {what}"),
            "copy it into the repository, or bring it as a submodule (repo.submodules): what is \
             deployed has to be in the commit; until then the running version stays",
        );
    }
    let message = format!("compose cannot resolve {files}: {}", in_plain_words(complaint));
    // A name that no compose file has may be a part of a password.
    let text = text_of_files(scope);
    let mut unset: BTreeSet<&str> = output.lines().filter_map(unset_variable).collect();
    unset.retain(|name| {
        let forms = [format!("${{{name}}}"), format!("${name}:")];
        forms.iter().any(|form| text.contains(form))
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
        None if is_about_locked_file(complaint) => Problem::setup(
            Cause::ComposeConfig,
            message,
            "run `git-crypt unlock` in the clone; until then the running version stays",
        ),
        None if is_about_env_line(complaint) => Problem::setup(
            Cause::ComposeConfig,
            message,
            "correct the stack's `.env` or env_file; until then the running version stays",
        ),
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

/// Builds the problem of required variables. Each of the `names` stands in it once, however often compose's
/// `output` has it. The other errors stay as they are.
pub(super) fn of_required(scope: &Scope, output: &str, names: &BTreeSet<String>) -> Problem {
    let mut errors = Vec::new();
    let mut resolution = SET_VARIABLES.to_owned();
    if !names.is_empty() {
        let text = text_of_files(scope);
        let names = Vec::from_iter(names.iter().map(|name| with_hint(name, &text))).join(", ");
        errors.push(format!("nothing sets {names}; a required variable needs a value"));
    }
    let others = beside_required(output);
    if !others.is_empty() {
        if !lacks_required(&others) {
            resolution += "; for the other error, fix the compose file in git";
        }
        errors.push(others);
    }
    let message = format!("compose cannot resolve {}: {}", listed_files(scope), errors.join("; "));
    Problem::setup(Cause::ComposeConfig, message, resolution)
}

/// Adds what the author has written in `${NAME:?HINT}`, unless that repeats the name. It comes from the
/// `text`, since compose 2 quotes any one of the uses.
fn with_hint(name: &str, text: &str) -> String {
    for rest in text.split(&format!("${{{name}")).skip(1) {
        let Some(rest) = rest.trim_start_matches(':').strip_prefix('?') else { continue };
        let hint = rest.split('}').next().unwrap_or_default().trim();
        if !hint.is_empty() && !hint.contains(name) && !hint.contains(['$', '\n']) {
            return format!("{name} ({hint})");
        }
    }
    name.to_owned()
}

fn listed_files(scope: &Scope) -> String {
    Vec::from_iter(scope.files.iter().map(|file| file.to_string_lossy())).join(", ")
}

fn text_of_files(scope: &Scope) -> String {
    scope.files.iter().map(|file| text_or_empty(file, BYTES_MAX)).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_required_variable_hides_no_other_error() {
        let required =
            "error while interpolating services.a.user: required variable WHO is missing a value";
        let other = "invalid interpolation format for services.a.image.";
        let found = problem(&Scope::default(), &format!("{required}\n{other}\n{required}: no"));
        assert_eq!(found.message.matches("WHO").count(), 1, "{found}");
        assert!(found.message.ends_with(other), "{found}");
        assert!(
            found.resolution.contains("`.env`") && found.resolution.contains("in git"),
            "{found}"
        );
    }

    #[test]
    fn an_env_file_that_requires_a_variable_is_named() {
        let output = "failed to read /a/db.env: required variable WHO is missing a value";
        let found = problem(&Scope::default(), output);
        assert!(found.message.ends_with(output), "{found}");
        assert_eq!(found.resolution, SET_VARIABLES);
    }
}
