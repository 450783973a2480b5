//! The messages of the programs that decrypt env files.

/// The phrases of age (two) and sops for a key that is missing or does not fit.
const NO_KEY: &[&str] =
    &["no identity matched", "age: error: reading \"", "Failed to get the data key"];

/// Returns true if the error output says that no key can decrypt the file.
pub fn lacks_key(output: &str) -> bool {
    NO_KEY.iter().any(|phrase| output.contains(phrase))
}

/// The beginning of a value as sops stores it.
const CIPHERTEXT: &str = "ENC[AES256_GCM,";

/// Returns true for a value as sops stores it.
pub fn is_encrypted(value: &str) -> bool {
    value.starts_with(CIPHERTEXT)
}

/// Finds the encrypted values in a text, each without its beginning. One may be cut short.
pub(crate) fn ciphertexts(text: &str) -> impl Iterator<Item = &str> {
    text.split(CIPHERTEXT).skip(1).filter_map(|rest| rest.split([']', ' ', '\n', '"']).next())
}

/// Returns true for a whole file of sops, which has its own metadata and can be decrypted.
pub(crate) fn is_document(text: &str) -> bool {
    text.contains("sops") && text.contains("lastmodified")
}

/// Returns true for the name of a variable in which sops keeps the metadata of an env file.
pub(crate) fn is_metadata(name: &str) -> bool {
    name.starts_with("sops_")
}
