//! Finds the passwords, tokens and keys in the value of a variable.
//!
//! Within one stack renew hides every value that is not plainly harmless. This rule is stricter, since
//! what it finds is hidden in the output of all stacks, and outlasts a rollback. A database name such as
//! `shop_prod` is none of these.

use std::ops::Range;

use super::named::{self, range_of};
use super::setting::{is_setting, names_secret};

/// Last words in the name of a variable that says where or by whom a secret is used, as in `AUTH_URL`.
const DESCRIPTIONS: &str = "AUDIENCE DATABASE DIR DOMAIN EMAIL ENDPOINT FILE HEADER HOST ISSUER NAME \
                            PATH PREFIX REALM SCOPE SCOPES URI URL USER USERNAME";
/// Substrings of a name under which even an ordinary word is a secret.
const CERTAIN_PARTS: &[&str] = &["PASSW", "SECRET"];
/// The beginnings of the tokens of Stripe, OpenAI, GitHub, GitLab and Slack.
const TOKEN_PREFIXES: &str = "sk_ rk_ whsec_ sk- ghp_ gho_ ghs_ github_pat_ glpat- xoxb- xoxp-";
/// A shorter word is no token, unless its name says so.
const TOKEN_CHARS_MIN: usize = 12;
/// The same for a word without a digit, which may be an identifier in camel case.
const LETTER_TOKEN_CHARS_MIN: usize = 24;
/// A token changes at least so often between digits, capitals and small letters. `k8s-prod` does so twice.
const CHANGES_MIN: usize = 3;

/// Returns the byte ranges of the passwords, tokens and keys in a value, in order and without overlaps.
/// The `name` may be empty, as for a command line or the text of a file.
pub fn credentials_in(name: &str, value: &str) -> Vec<Range<usize>> {
    let trimmed = value.trim();
    if is_setting(name, value) {
        return Vec::new();
    }
    let name = name.to_ascii_uppercase();
    let last_word = name.rsplit(|c: char| !c.is_ascii_alphabetic()).find(|word| !word.is_empty());
    let last_word = last_word.unwrap_or_default();
    let is_description = DESCRIPTIONS.split(' ').any(|word| word == last_word);
    let is_plain = is_setting("", value);
    let is_path = is_plain && trimmed.starts_with('/');
    let is_certain =
        names_secret(last_word) || CERTAIN_PARTS.iter().any(|part| name.contains(part));
    // Most variables with `AUTH` in the middle of their name are settings of a login.
    let is_likely = !is_plain && names_secret(&name.replace("AUTH", ""));
    let is_named = names_secret(&name) && !is_description && (is_certain || is_likely);
    if is_named && !is_path && !is_url(trimmed) {
        return Vec::from([range_of(trimmed, value)]);
    }
    let mut places = named::places(value);
    // A shell fills in `$PASSWORD` later.
    places.retain(|place| !place.is_empty() && !value[place.clone()].starts_with('$'));
    for url in value.split_whitespace().filter(|word| is_url(word)) {
        places.extend(tokens_in(url).map(|token| range_of(token, value)));
    }
    if places.is_empty() && !is_description && !is_url(trimmed) && is_token(trimmed) {
        places.push(range_of(trimmed, value));
    }
    merged(places)
}

fn is_url(word: &str) -> bool {
    let scheme = word.split_once("://").map(|(scheme, _)| scheme);
    scheme.is_some_and(|it| it.chars().all(|c| c.is_ascii_alphanumeric() || "+:".contains(c)))
}

/// The tokens in the login, the path and the query of a URL, as in that of a webhook.
fn tokens_in(url: &str) -> impl Iterator<Item = &str> {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let (authority, tail) = rest.split_once(['/', '?']).unwrap_or((rest, ""));
    let login = authority.rsplit_once('@').map(|(login, _)| login);
    login.into_iter().chain(tail.split(['/', '?', '&', '=', '#'])).filter(|part| is_token(part))
}

/// Returns true for a word that a program has generated.
fn is_token(word: &str) -> bool {
    if word.len() < TOKEN_CHARS_MIN || word.starts_with('/') || word.contains(char::is_whitespace) {
        return false;
    }
    let has_digit = word.contains(|c: char| c.is_ascii_digit());
    let n_changes = word.as_bytes().windows(2).filter(|pair| is_change(pair[0], pair[1])).count();
    TOKEN_PREFIXES.split(' ').any(|prefix| word.starts_with(prefix))
        || n_changes >= CHANGES_MIN && (has_digit || word.len() >= LETTER_TOKEN_CHARS_MIN)
}

/// Returns true for two adjacent characters that no single word has.
fn is_change(first: u8, second: u8) -> bool {
    first.is_ascii_digit() && second.is_ascii_alphabetic()
        || first.is_ascii_alphabetic() && second.is_ascii_digit()
        || first.is_ascii_lowercase() && second.is_ascii_uppercase()
}

fn merged(mut places: Vec<Range<usize>>) -> Vec<Range<usize>> {
    places.sort_by_key(|place| place.start);
    let mut merged: Vec<Range<usize>> = Vec::new();
    for place in places {
        match merged.last_mut() {
            Some(last) if place.start <= last.end => last.end = last.end.max(place.end),
            _ => merged.push(place),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::credentials_in;

    #[test]
    fn passwords_tokens_and_keys_are_told_from_other_values() {
        for (name, value, expected) in [
            ("DB_PASSWORD", "sesame", "sesame"),
            ("DB_PASSWORD_2", " open sesame\n", "open sesame"),
            ("API_KEY", "1234", "1234"),
            ("AWS_ACCESS_KEY_ID", "AKIA-12AB", "AKIA-12AB"),
            ("STRIPE", "sk_live_canary", "sk_live_canary"),
            ("X", "9f8e7d6c5b4a3210", "9f8e7d6c5b4a3210"),
            ("DATABASE_URL", "postgres://shop:sesame@db/shop?sslmode=verify-full", "shop:sesame"),
            ("DSN", "ada:sesame@tcp(db:3306)/shop", "ada:sesame"),
            ("HOOK", "https://example.org/services/T0a1B2c3D4e5F6", "T0a1B2c3D4e5F6"),
            ("SENTRY_URL", "https://9f8e7d6c5b4a3210@example.org/7", "9f8e7d6c5b4a3210"),
            ("", "redis-server --requirepass sesame --port 6379", "sesame"),
            ("", "mysqladmin ping -p$$MYSQL_ROOT_PASSWORD", ""),
            ("DB_NAME", "shop_prod", ""),
            ("DB_NAME", "shop_2a4b6c_prod", ""),
            ("BUCKET", "k8s-backups-2024", ""),
            ("PORT", "5432", ""),
            ("TITLE", "My little shop", ""),
            ("FEATURE", "newCheckoutFlowBeta", ""),
            ("AUTH_URL", "https://auth.example.org/login", ""),
            ("AUTH_USER", "shop_admin", ""),
            ("AUTH_DB", "shop_prod", ""),
            ("AUTH_BACKEND", "ldap", ""),
            ("SSL_KEY", "/etc/ssl/shop.key", ""),
            ("GIT_COMMIT", "9f8e7d6c5b4a3210", ""),
            ("PASSWORD", "", ""),
        ] {
            let found = credentials_in(name, value).into_iter().map(|place| &value[place]);
            assert_eq!(Vec::from_iter(found).join("|"), expected, "{name}={value}");
        }
    }
}
