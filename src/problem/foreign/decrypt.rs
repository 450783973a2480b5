//! The messages of the programs that decrypt env files.

/// The phrases of age (two) and sops for a key that is missing or does not fit.
const NO_KEY: &[&str] =
    &["no identity matched", "age: error: reading \"", "Failed to get the data key"];

/// Returns true if the error output says that no key can decrypt the file.
#[must_use]
pub fn lacks_key(output: &str) -> bool {
    NO_KEY.iter().any(|phrase| output.contains(phrase))
}

/// Returns true for a value as sops stores it.
#[must_use]
pub fn is_encrypted(value: &str) -> bool {
    value.starts_with("ENC[AES256_GCM,")
}
