//! The messages of the programs that decrypt env files.

/// The phrases of age (two) and sops for a key that is missing or does not fit.
const NO_KEY: &[&str] =
    &["no identity matched", "age: error: reading \"", "Failed to get the data key"];

/// Returns true if the error output says that no key can decrypt the file.
pub fn lacks_key(output: &str) -> bool {
    NO_KEY.iter().any(|phrase| output.contains(phrase))
}

/// Returns true if the error output of sops says that the file lacks the format that it expected.
pub fn expects_other_format(output: &str) -> bool {
    ["unmarshal", "sops metadata not found", "no binary data found"]
        .iter()
        .any(|phrase| output.contains(phrase))
}

/// The beginning of a value as sops stores it.
const CIPHERTEXT: &str = "ENC[AES256_GCM,";

/// Returns true for a value as sops stores it.
pub fn is_encrypted(value: &str) -> bool {
    value.starts_with(CIPHERTEXT)
}

/// Finds the encrypted values in a text, each without its beginning. One may be cut short.
pub fn ciphertexts(text: &str) -> impl Iterator<Item = &str> {
    text.split(CIPHERTEXT).skip(1).filter_map(|rest| rest.split([']', ' ', '\n', '"']).next())
}

/// Returns true for a whole file of sops, which has its own metadata and can be decrypted.
pub fn is_document(text: &str) -> bool {
    text.contains("sops") && text.contains("lastmodified")
}

/// The form in which sops stores an env file. The ending of the file's name has chosen it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SopsFormat {
    /// An env file with encrypted values.
    Dotenv,
    /// YAML, or JSON around the whole content.
    Document,
}

/// The format of a file that has the marks of sops: ciphertext, and metadata at its top level.
pub fn sops_format(text: &str) -> Option<SopsFormat> {
    ciphertexts(text).next()?;
    if text.lines().any(is_metadata) {
        return Some(SopsFormat::Dotenv);
    }
    let is_json = text.starts_with('{') && text.contains("\"sops\":");
    (is_json || text.lines().any(|line| line.starts_with("sops:"))).then_some(SopsFormat::Document)
}

/// Returns true for the name of a variable in which sops keeps the metadata of an env file.
pub fn is_metadata(name: &str) -> bool {
    name.starts_with("sops_")
}

/// Returns true if a text has the checksum of a whole file of sops. Each format has that near its end.
pub fn has_mac(text: &str) -> bool {
    text.lines().any(|line| line.split_once(CIPHERTEXT).is_some_and(|(key, _)| key.contains("mac")))
}

/// The ending of a name under which sops reads a text, if that is a whole file of sops.
pub fn extension_if_sops(text: &str) -> Option<&'static str> {
    match sops_format(text) {
        _ if !has_mac(text) => None,
        Some(SopsFormat::Dotenv) => Some("env"),
        Some(SopsFormat::Document) => Some(if text.starts_with('{') { "json" } else { "yaml" }),
        None => text.lines().any(|line| line == "[sops]").then_some("ini"),
    }
}

/// The word that follows the first byte of a file which git-crypt has encrypted.
pub(super) const GIT_CRYPT: &str = "GITCRYPT";

/// Returns true for such a file.
pub fn is_locked(text: &str) -> bool {
    text.strip_prefix('\0').is_some_and(|rest| rest.starts_with(GIT_CRYPT))
}

/// The beginning of a file of ansible-vault.
const VAULT: &str = "$ANSIBLE_VAULT";

/// Returns true for such a file.
pub fn is_vault(text: &str) -> bool {
    text.starts_with(VAULT)
}

/// Returns true for a file that age, git-crypt, gpg, transcrypt or ansible-vault has encrypted as a whole.
pub fn is_opaque(text: &str) -> bool {
    let marks = ["age-encryption.org/", "-----BEGIN AGE", "-----BEGIN PGP", "U2FsdGVk", VAULT];
    is_locked(text) || marks.iter().any(|mark| text.starts_with(mark))
}

#[cfg(test)]
mod tests {
    use super::SopsFormat::{Document, Dotenv};
    use super::sops_format;

    #[test]
    fn only_a_whole_file_of_sops_has_its_marks() {
        for (text, expected) in [
            ("A=SECRET\nsops_mac=SECRET\n", Some(Dotenv)),
            ("A_unencrypted=1\r\nsops_mac=SECRET\r\n", Some(Dotenv)),
            ("A: SECRET\nsops:\n    mac: SECRET\n", Some(Document)),
            ("{\n\t\"data\": \"SECRET\",\n\t\"sops\": {}\n}", Some(Document)),
            ("A=SECRET\n", None),
            ("sops_version=3.9.0\n", None),
            ("configs:\n  a:\n    content: |\n      A=SECRET\n      sops_mac=SECRET\n", None),
        ] {
            let text = text.replace("SECRET", "ENC[AES256_GCM,data:eA==,type:str]");
            assert_eq!(sops_format(&text), expected, "{text}");
        }
    }
}
