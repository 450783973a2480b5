//! Finds the files from which compose took values that sops has encrypted.
//!
//! Compose accepts `PASSWORD=ENC[...]` in an env file like any other value, so a container would
//! get the ciphertext as its password. After a stack is resolved, each ciphertext in its model is
//! traced back to a file, so that the error can name the file that needs decrypting.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::model::{Model, values};
use renew_base::problem::foreign::decrypt::ciphertexts;
use renew_base::problem::{Cause, Problem};

/// Maps each compose service that would get ciphertext to the files among `texts` which have that
/// ciphertext. The set is empty if the origin is unknown.
pub fn by_service(
    model: Model<'_>,
    texts: &[(PathBuf, String)],
) -> BTreeMap<String, BTreeSet<String>> {
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (name, _) in model.services() {
        for (_, value) in values::encrypted(&values::of_service(model, name)) {
            found.entry(name.clone()).or_default().extend(origins(value, texts));
        }
    }
    found
}

/// The files among `texts` that have a ciphertext which `text` quotes.
pub fn origins(text: &str, texts: &[(PathBuf, String)]) -> BTreeSet<String> {
    let mut files = BTreeSet::new();
    for quoted in ciphertexts(text) {
        let having =
            texts.iter().filter(|(_, all)| ciphertexts(all).any(|it| it.starts_with(quoted)));
        files.extend(having.map(|(path, _)| path.display().to_string()));
    }
    files
}

/// The problem of a `subject` that would get the ciphertext of `files`.
pub fn encrypted_values(subject: &str, files: &BTreeSet<String>) -> Problem {
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    let origin = if files.is_empty() { "its definition".to_owned() } else { files.join(", ") };
    Problem::setup(
        Cause::EncryptedValue,
        format!("{subject} would get values that are still encrypted with sops, from {origin}"),
        "set decrypt_command, such as [\"sops\", \"-d\"], which opens the whole env files of sops in \
         git, and encrypted_env if one stands for `.env`; a file outside git needs env_command",
    )
}
