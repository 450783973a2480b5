//! Errors, warnings and progress lines of docker compose.

use std::collections::BTreeSet;

use super::decrypt::GIT_CRYPT;

const REQUIRED: &str = "required variable ";
const WARNING: &str = "level=warning";
const UNSET: &str = "variable is not set";
/// What compose says of an unknown key since 5.6.
const FALSE_SCHEMA: &str = "false schema";

/// Returns true if compose was not allowed to fetch a remote file, or took its URL for a path.
pub fn is_remote_refused(output: &str) -> bool {
    ["remote resource is disabled", "/https:/", "/http:/"]
        .iter()
        .any(|phrase| output.contains(phrase))
}

/// Returns true if a key or a value is not one that this version of compose knows.
pub fn is_beyond_schema(output: &str) -> bool {
    [
        "dditional propert",
        FALSE_SCHEMA,
        "must be one of the following",
        "unsupported env_file format",
    ]
    .iter()
    .any(|phrase| output.contains(phrase))
}

/// Explains the words of an error that tell nobody anything.
pub fn in_plain_words(error: &str) -> String {
    error.replace(FALSE_SCHEMA, &format!("is an unknown key ({FALSE_SCHEMA})"))
}

/// Returns the path in `env file PATH not found` or `Couldn't find env file: PATH`.
pub fn missing_env_file(output: &str) -> Option<&str> {
    match rest_of_line(output, "env file ").and_then(|rest| rest.split_once(" not found")) {
        Some((path, _)) => Some(path),
        None => rest_of_line(output, "ouldn't find env file: ").map(str::trim),
    }
}

/// Returns true if an error is about the file at `path`. Compose names a file that it cannot parse.
pub fn blames_file(output: &str, path: &str) -> bool {
    output.contains(path)
}

fn rest_of_line<'o>(output: &'o str, phrase: &str) -> Option<&'o str> {
    output.lines().find_map(|line| Some(line.split_once(phrase)?.1))
}

/// Returns the name in `The "NAME" variable is not set`.
pub fn unset_variable(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("The ")?;
    let (name, _) = rest.split_once(" variable")?;
    line.contains(UNSET).then_some(name.trim_matches(['"', '\\']))
}

/// Returns true if a `${NAME:?}` has no value, in a compose file or in an env file.
pub fn lacks_required(output: &str) -> bool {
    output.contains(REQUIRED)
}

/// Returns the names in the lines `error while interpolating KEY: required variable NAME is missing a value`.
/// An error in an env file has no such key, and its name may be a part of a password.
pub fn required_variables(output: &str) -> BTreeSet<String> {
    output.lines().filter_map(required_variable).map(str::to_owned).collect()
}

fn required_variable(line: &str) -> Option<&str> {
    let (_, rest) = line.split_once("error while interpolating ")?;
    let (_, rest) = rest.split_once(REQUIRED)?;
    let (name, _) = rest.split_once(" is missing a value")?;
    name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_').then_some(name)
}

/// The errors other than those of [`required_variables`].
pub fn beside_required(output: &str) -> String {
    let others = output.lines().filter(|line| required_variable(line).is_none());
    without_warnings(&Vec::from_iter(others).join("\n")).trim().to_owned()
}

/// Removes warnings. They explain no failure, and may name a part of a password as a variable.
pub fn without_warnings(output: &str) -> String {
    output.lines().filter(|line| !line.contains(WARNING)).collect::<Vec<_>>().join("\n")
}

/// The words after which compose quotes from an env file (compose-go `dotenv`, docker/cli `kvfile`).
const BEFORE_ENV_TEXT: [&str; 6] = [
    " in variable name",
    "unterminated quoted value",
    "Invalid template",
    "invalid utf8 bytes",
    "no variable name on line",
    ": variable '",
];

/// The zero bytes of UTF-16 in such a quotation, or its byte order mark in a list of bytes.
const SIGNS_OF_UTF16: [&str; 4] = ["\\x00", "\0", "[255 254 ", "[254 255 "];

/// What renew says in place of such a quotation.
pub const IS_UTF16: &str = "; an env file is in UTF-16, and has to be saved as UTF-8";

/// The same for a file that begins with the mark of git-crypt.
pub const IS_LOCKED: &str = "; an env file is encrypted, since git-crypt has locked it";

/// Returns true if an error is about such a file.
pub fn is_about_locked_file(error: &str) -> bool {
    error.contains(IS_LOCKED)
}

/// Cuts each error where it begins to quote from an env file. A search for the values would miss those
/// that compose spells in its own way.
pub fn without_env_text(output: &str) -> String {
    let mut lines = Vec::new();
    for line in output.lines() {
        let ends = BEFORE_ENV_TEXT.iter().filter_map(|words| Some(line.find(words)? + words.len()));
        lines.push(match ends.min().map(|end| line.split_at(end)) {
            Some((error, text)) if text.contains(GIT_CRYPT) => format!("{error} ***{IS_LOCKED}"),
            Some((error, text)) if SIGNS_OF_UTF16.iter().any(|sign| text.contains(sign)) => {
                format!("{error} ***{IS_UTF16}")
            }
            Some((error, _)) => format!("{error} ***"),
            None => line.to_owned(),
        });
    }
    lines.join("\n")
}

/// Returns true if Go's runtime has ended compose, as it does when it gets no memory. Only then does the dump
/// of its threads show the runtime's own functions. The line with the cause comes first, and may be cut off.
pub fn was_aborted(output: &str) -> bool {
    output.contains("\nruntime.goexit(")
}

/// Returns true if an error is about a line of an env file.
pub fn is_about_env_line(error: &str) -> bool {
    BEFORE_ENV_TEXT.iter().any(|words| error.contains(words))
}

/// Joins the last five lines of a failed `compose up`, without progress lines.
pub fn error_summary(output: &str) -> String {
    let mut lines = Vec::new();
    for line in output.lines().map(str::trim) {
        let is_progress = line.starts_with("Container ")
            || line.starts_with("Network ")
            || line.starts_with("Volume ")
                && ["Creating", "Created"].iter().any(|it| line.ends_with(it));
        // The name of an unset variable may be a part of a password.
        let names_variable = line.contains(WARNING) && line.contains(UNSET);
        // Compose 5 tells of a container that it cannot create twice, first after `service:web:1`.
        let error = match line.split_once("Error response from daemon: ") {
            Some((lead, error)) if lead.is_empty() || lead.starts_with("service:") => error,
            _ => line,
        };
        if !error.is_empty() && !is_progress && !names_variable && !lines.contains(&error) {
            lines.push(error);
        }
    }
    lines[lines.len().saturating_sub(5)..].join("; ")
}

/// Returns true if a dry run (`DRY-RUN MODE - Container shop-db-1 Running`) mentions all `others`
/// and changes only its own containers. A new network or volume is no change; an unknown verb is.
pub fn touches_only(dry_run: &str, is_own: impl Fn(&str) -> bool, others: &[&str]) -> bool {
    for line in dry_run.lines() {
        let event: Vec<&str> = line
            .split_whitespace()
            .skip_while(|word| !matches!(*word, "Container" | "Network" | "Volume"))
            .collect();
        match event.as_slice() {
            [] | ["Container", _, "Running" | "Created" | "Exited"] => {}
            ["Network" | "Volume", _, "Creating" | "Created"] => {}
            ["Container", name, ..] if is_own(name) => {}
            _ => return false,
        }
    }
    others.iter().all(|name| dry_run.split_whitespace().any(|word| word == *name))
}

/// Returns the names in the lines `Container shop-db-1 Recreate` of a dry run.
pub fn recreated(dry_run: &str) -> Vec<String> {
    let lines = dry_run.lines().filter_map(|line| line.trim_end().strip_suffix(" Recreate"));
    lines.filter_map(|line| Some(line.split_whitespace().last()?.to_owned())).collect()
}

/// Returns true if compose has failed to print a key of `build.ssh` as JSON (compose-go `types/ssh.go`).
pub fn cannot_print_ssh_key(output: &str) -> bool {
    output.contains("MarshalJSON") && output.contains("SSHKey")
}

/// The words of the system for a file that is missing.
pub const NO_SUCH_FILE: &str = ": no such file or directory";

/// Returns the path in `open PATH: no such file or directory`, or after `stat`.
pub fn missing_file(output: &str) -> Option<&str> {
    let (before, _) = output.split_once(NO_SUCH_FILE)?;
    let at = ["open /", "stat /"].iter().filter_map(|call| before.rfind(call)).max()?;
    Some(&before[at + "open ".len()..])
}

/// The kinds of errors of `compose config`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A file is no YAML mapping.
    Syntax,
    /// A key is unknown, or has the wrong kind of value.
    Shape,
    /// Something is used and not declared.
    Incomplete,
    /// Two compose services have one container name.
    SameName,
    /// Compose has not come to read the files.
    Unread,
    /// Any other error.
    Value,
}

#[rustfmt::skip] // A table.
const FAULTS: &[(Fault, &[&str])] = &[
    (Fault::Unread, &[": permission denied"]),
    (Fault::Syntax, &[" yaml: ", "go-yaml ", "op-level object must be", "empty compose file"]),
    (Fault::Shape, &[
        "dditional propert", "must be a list", "must be a array", "must be a mapping",
        "unexpected type", "invalid interpolation format", "on-string key",
        "too many colons", FALSE_SCHEMA,
    ]),
    (Fault::Incomplete, &[" undefined ", "has neither an image", "no such service"]),
    (Fault::SameName, &["is already in use by"]),
];

impl Fault {
    /// Tells the kind of an error.
    pub fn of(output: &str) -> Fault {
        if is_remote_refused(output) {
            return Fault::Unread;
        }
        let output = format!(" {output}");
        let known = FAULTS.iter().find(|(_, phrases)| phrases.iter().any(|it| output.contains(it)));
        known.map_or(Fault::Value, |(fault, _)| *fault)
    }

    /// Returns true if the value of a variable can cause it.
    pub fn may_lie_in_value(self) -> bool {
        match self {
            Fault::Incomplete | Fault::SameName | Fault::Value => true,
            Fault::Syntax | Fault::Shape | Fault::Unread => false,
        }
    }
}

/// Returns the number in `line 3` or `at L3.C5`, as the parsers of YAML and env files write it.
pub fn line_number(output: &str) -> Option<usize> {
    let found = output.rsplit_once("-L").or(output.rsplit_once(" at L"));
    // A key that stands twice is "already defined at line 2".
    let (own, _) = output.split_once(" at line ").unwrap_or((output, ""));
    let mut rests =
        found.into_iter().chain(own.rsplit_once(" line ")).chain(output.rsplit_once(" line "));
    rests.find_map(|(_, rest)| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok())
}

/// Returns true if an error has `word` as a whole, and not within a path.
pub fn mentions(output: &str, word: &str) -> bool {
    let goes_on = |c: char| c.is_alphanumeric() || "_-/".contains(c);
    !word.is_empty()
        && output.match_indices(word).any(|(at, _)| {
            !output[..at].ends_with(goes_on) && !output[at + word.len()..].starts_with(goes_on)
        })
}

/// Returns true if an error names a key, also as in `undefined volume` and `depends on`.
pub fn names_key(output: &str, key: &str) -> bool {
    let output = output.trim_end().trim_end_matches(": invalid compose project");
    let undefined = format!("undefined {}", key.trim_end_matches('s'));
    [key, &undefined, &key.replace('_', " ")].iter().any(|it| mentions(output, it))
}

/// The end of an error, where compose quotes a value or the name of a file that it cannot use.
pub fn last_word(output: &str) -> &str {
    let end = missing_file(output).unwrap_or(output.trim_end());
    end.rsplit([' ', '/']).next().unwrap_or_default().trim_matches(['"', '\''])
}

/// Returns true if an error says that `value` should be `true` or `false`.
pub fn wants_switch(output: &str, value: &str) -> bool {
    output.contains(&format!("invalid boolean: {value}"))
}
