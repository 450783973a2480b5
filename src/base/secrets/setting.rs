//! The rule that separates harmless settings from secrets, as described in docs/rules/settings.md.
//! It uses only the name and the value of a variable.

/// Values that are harmless under any name.
const SWITCHES: &[&str] =
    &["", "0", "1", "true", "false", "yes", "no", "on", "off", "null", "none"];
/// Substrings, word endings and whole words that mark a variable's name as secret.
const SECRET_PARTS: &[&str] = &["PASSW", "PASSPHRASE", "SECRET", "TOKEN", "CREDENTIAL", "PRIVATE"];
const SECRET_ENDS: &[&str] = &["PASS", "PWD", "KEY", "AUTH", "SALT", "CERT", "CRED"];
const SECRET_WORDS: &[&str] = &["PIN", "PW", "PSK", "OTP", "SEED"];
/// Words with such an ending that mean something else.
const HARMLESS_WORDS: &[&str] = &["BYPASS", "COMPASS", "VALKEY"];

/// Words in the name of a variable that holds the path of a secret.
const PLACES: &[&str] = &["FILE", "DIR", "PATH", "SOCK"];
/// Words in the name of a variable that holds a part of a path, or of the name of a network or volume.
const LOCATIONS: &[&str] =
    &["DIR", "DISK", "FOLDER", "MOUNT", "NET", "NETWORK", "PATH", "POOL", "SHARE", "VOLUME"];
/// Words in the name of a variable that identifies a build. Its value may contain commit ids.
const BUILDS: &[&str] =
    &["IMAGE", "TAG", "VERSION", "COMMIT", "REVISION", "RELEASE", "BUILD", "SHA", "DIGEST"];
/// The variables with which nginx-proxy and its companion are told the public names of sites.
const OF_SITES: &[&str] = &["VIRTUAL_HOST", "LETSENCRYPT_HOST"];
/// Last words in the name of a variable that configures the handling of a secret.
const OPTIONS: &[&str] = &[
    "ALGORITHM",
    "COUNT",
    "ENABLED",
    "EXPIRY",
    "LENGTH",
    "LIFETIME",
    "METHOD",
    "MODE",
    "PORT",
    "PROVIDER",
    "SIZE",
    "TIMEOUT",
    "TTL",
    "TYPE",
];
/// Units that may follow a number.
const UNITS: &[&str] = &["ms", "s", "m", "h", "d", "k", "g", "b", "kb", "mb", "gb"];
/// The longest ordinary word, and below it the longest ordinary number.
const LETTERS_MAX: usize = 12;
const DIGITS_MAX: usize = 5;
/// The longest word in a host name or a path, where words are often run together.
const JOINED_LETTERS_MAX: usize = 24;
/// The shortest abbreviation of a commit id in git.
const COMMIT_DIGITS_MIN: usize = 7;

/// Returns true for a boolean or empty value.
pub(super) fn is_switch(value: &str) -> bool {
    SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch))
}

/// Returns true if the value of a variable is not a secret.
pub(super) fn is_setting(name: &str, value: &str) -> bool {
    let (name, value) = (name.to_ascii_uppercase(), value.trim());
    let words: Vec<&str> = name.split(|c: char| !c.is_ascii_alphabetic()).collect();
    let is_place = value.starts_with('/') && has_any(&words, PLACES);
    is_switch(value)
        || OF_SITES.contains(&name.as_str()) && is_list_of_names(value)
        || (!names_secret(&name) || is_place) && is_plain(value, has_any(&words, BUILDS))
}

/// Returns true if a variable holds a path or a part of one, however odd that looks.
pub(super) fn is_location(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let words: Vec<&str> = name.split(|c: char| !c.is_ascii_alphabetic()).collect();
    value.starts_with('/') || has_any(&words, LOCATIONS)
}

fn has_any(words: &[&str], list: &[&str]) -> bool {
    words.iter().any(|word| list.contains(word))
}

/// Returns true if the name of a variable or an option says that its value is secret.
pub fn names_secret(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let words: Vec<&str> = name.split(|c: char| !c.is_ascii_alphabetic()).collect();
    let ends_so = |word: &&str| {
        !HARMLESS_WORDS.contains(word) && SECRET_ENDS.iter().any(|end| word.ends_with(end))
    };
    !words.last().is_some_and(|last| OPTIONS.contains(last))
        && (has_any(&words, SECRET_WORDS)
            || SECRET_PARTS.iter().any(|part| name.contains(part))
            || words.iter().any(ends_so))
}

/// Returns true for a word, a number, or several of them joined to a path, a host or a version.
fn is_plain(value: &str, is_build: bool) -> bool {
    if value.chars().all(|c| c.is_ascii_alphanumeric()) {
        let number = value.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let unit = value[number.len()..].to_ascii_lowercase();
        let is_measure = is_number(number) && UNITS.contains(&unit.as_str());
        return is_word(value) || is_measure || is_build && is_commit(value);
    }
    if !value.chars().all(|c| c.is_ascii_alphanumeric() || "/._-:@+".contains(c)) {
        return false;
    }
    if is_build {
        return words(value)
            .all(|word| is_segment(word) || is_commit(word) || is_build_marker(word));
    }
    !value.contains('@') && value.contains(['/', '.']) && words(value).all(is_segment)
}

/// Returns true for host names that are joined by commas.
fn is_list_of_names(value: &str) -> bool {
    value.chars().all(|c| c.is_ascii_alphanumeric() || ".,-_* ".contains(c))
}

/// Returns true for an ordinary part of a path or a host name.
fn is_segment(word: &str) -> bool {
    is_word(word) || is_numbered(word) || is_long_word(word)
}

/// Returns true if the value has only words, each of which may end in a small number.
pub(super) fn is_worded(value: &str) -> bool {
    words(value).all(|word| is_word(word) || is_numbered(word))
}

/// Returns true if a fragment has only words, numbers and public names, and so reveals nothing.
pub(super) fn is_ordinary(piece: &str, is_name: impl Fn(&str) -> bool) -> bool {
    words(piece).all(|word| is_word(word) || is_name(word))
}

fn words(value: &str) -> impl Iterator<Item = &str> {
    value.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

fn is_word(text: &str) -> bool {
    text.len() <= LETTERS_MAX && text.bytes().all(|b| b.is_ascii_alphabetic()) || is_number(text)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.len() <= DIGITS_MAX && text.bytes().all(|b| b.is_ascii_digit())
}

/// As in `disk1` and `v2`.
fn is_numbered(text: &str) -> bool {
    let letters = text.trim_end_matches(|c: char| c.is_ascii_digit());
    !letters.is_empty() && text.len() - letters.len() <= 2 && is_word(letters)
}

/// Several words in one, as in `homeassistant`.
fn is_long_word(text: &str) -> bool {
    text.len() <= JOINED_LETTERS_MAX && text.bytes().all(|byte| byte.is_ascii_lowercase())
}

/// Returns true for a build marker such as `ls210`, `sha256` or `2024T10Z`.
fn is_build_marker(text: &str) -> bool {
    let letters = text.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_time = text.bytes().all(|byte| byte.is_ascii_digit() || b"TZ".contains(&byte));
    is_time
        || (1..=4).contains(&letters.len()) && text.len() - letters.len() <= 4 && is_word(letters)
}

/// The id of a commit, or a date.
fn is_commit(text: &str) -> bool {
    text.len() >= COMMIT_DIGITS_MIN
        && text.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
}

/// Returns true for a value that a secret manager or another deploy tool was to replace. Programs have
/// templates of their own, so brackets count only under the name of a secret.
pub fn is_reference(name: &str, value: &str) -> bool {
    let has_scheme = |scheme: &str| {
        let mut places = value.match_indices(scheme);
        places.any(|(at, _)| !value[..at].ends_with(char::is_alphanumeric))
    };
    let is_between = |open, close| value.trim().starts_with(open) && value.trim().ends_with(close);
    has_scheme("op://")
        || has_scheme("ref+") && value.contains("://")
        || names_secret(name) && (is_between("{{", "}}") || is_between("[[", "]]"))
}

#[cfg(test)]
mod tests {
    use super::is_setting;

    #[test]
    fn references_are_told_from_values() {
        for (name, value, expected) in [
            ("DB_USER", "op://vault/db/user", true),
            ("URL", "postgres://u:{{ op://vault/db/password }}@db", true),
            ("A", "ref+vault://secret/db#/password", true),
            ("DB_PASSWORD", "[[DB_PASSWORD]]", true),
            ("API_TOKEN", "{{ token }} ", true),
            ("NOTICE_TEMPLATE", "{{range .}}{{end}}", false),
            ("CALLBACK", "shop://done", false),
            ("DB_PASSWORD", "ref+Zm9v", false),
        ] {
            assert_eq!(super::is_reference(name, value), expected, "{value}");
        }
    }

    #[test]
    fn settings_are_shown_and_secrets_are_hidden() {
        for (name, value, may) in [
            ("LEVEL", "debug", true),
            ("PORT", "8080", true),
            ("TIMEOUT", "30s", true),
            ("AUTH_ENABLED", "true", true),
            ("DATA", "/srv/disk1/my-media", true),
            ("HOST", "db1.example.org:5432", true),
            ("TZ", "Europe/Berlin", true),
            ("LANG", "en_US.UTF-8", true),
            ("WEB_IMAGE", "registry.example.org/shop/web:main-3f2a91c", true),
            ("TAG", "v1.25.3-alpine", true),
            ("TAG", "1.40.0-ls210", true),
            ("TAG", "RELEASE.2024-05-10T01-41-38Z", true),
            ("WEB_IMAGE", "ghcr.io/a/web:1@sha256:3f2a91c03f2a91c0", true),
            ("DOMAIN", "mycompanyname.example.org", true),
            ("VIRTUAL_HOST", "n8n.example.org, s3.example.org", true),
            ("VIRTUAL_HOST", "ada:hunter2@example.org", false),
            ("CONFIG_DIR", "/srv/homeassistant", true),
            ("PASSWORD_MIN_LENGTH", "12", true),
            ("AUTH_PORT", "8080", true),
            ("TAG", "hunter2hunter2", false),
            ("IMAGE", "registry.example.org/hunter2hunter2/web", false),
            ("DB_PASSWORD", "secret", false),
            ("DB_PASSWORD_FILE", "/run/secrets/db", true),
            ("dbPassword", "secret", false),
            ("api_key", "1234", false),
            ("PIN", "123", false),
            ("DB_PW", "sesame", false),
            ("SHIPPING", "slow", true),
            ("KEYCLOAK_HOST", "sso.example.org", true),
            ("DSN", "postgres://u:p@db", false),
            ("X", "hunter2", false),
            ("X", "correcthorsebattery", false),
            ("X", "correct-horse-battery", false),
            ("X", "two words", false),
            ("X", "123456", false),
            ("X", "/no/hunter2hunter2", false),
            ("", "-----BEGIN PRIVATE KEY-----", false),
        ] {
            assert_eq!(is_setting(name, value), may, "{name}={value}");
        }
    }
}
