//! Searches command lines and the scripts that they name. Runs none of them.

use std::path::PathBuf;

use crate::sys::disk::fs::text_or_empty;

/// Larger files are programs, not scripts.
const SCRIPT_BYTES_MAX: u64 = 256 << 10;

/// A command, followed by the text of the scripts that it names.
pub fn with_scripts(command: &str) -> String {
    let (mut text, mut folder) = (command.to_owned(), PathBuf::from("/"));
    for word in words(command) {
        let path = folder.join(word);
        if path.is_dir() {
            folder = path;
            continue;
        }
        let script = text_or_empty(&path, SCRIPT_BYTES_MAX);
        if script.starts_with("#!") || word.ends_with(".sh") {
            text = format!("{text}\n{script}");
        }
    }
    text
}

/// Returns true if one of `verbs` follows a word that ends in `program`.
pub fn calls(line: &str, program: &str, verbs: &[&str]) -> bool {
    words(line).skip_while(|word| !word.ends_with(program)).any(|word| verbs.contains(&word))
}

/// Splits shell text into words, roughly: it is searched, never run.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c.is_whitespace() || "\"'=;&|(){}".contains(c))
        .filter(|word| !word.is_empty())
}

/// The lines that are neither empty nor comments.
pub fn code(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}
