//! Credentials in URLs: `user:password@`, a token in place of the user, and query values. An ssh
//! account such as `git@` stays readable.

use std::ops::Range;

use super::reading::cover;
use super::setting;

/// Hides the credentials in URLs, and nothing else.
pub fn hide_credentials(text: &str) -> String {
    cover(text, places(text))
}

/// Returns the byte ranges of the credentials in all URLs of a text.
pub(super) fn places(text: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    // The end of the last URL. A nested URL ends there too, and its query is already searched.
    let mut read_to = 0;
    for (at, separator) in text.match_indices("://") {
        let start = at + separator.len();
        let rest = &text[start..];
        // A quote may be a part of a password.
        let wide = rest.find(|c: char| c.is_whitespace() || "/?#".contains(c));
        // A URL in a JSON string does not continue in the next string.
        let wide = wide.unwrap_or(rest.len());
        let wide = rest[..wide].find(r#"",""#).unwrap_or(wide);
        let host = rest[..wide].rfind('@').unwrap_or(0);
        let is_within = start + host <= read_to;
        if !is_within {
            read_to = rest[host..].find(ends_url).map_or(text.len(), |end| start + host + end);
        }
        let address = &text[start..read_to];
        let (authority, tail) =
            address.split_at(address.find(['/', '?', '#']).unwrap_or(address.len()));
        let scheme = text[..at].rsplit(|c: char| !c.is_ascii_alphanumeric()).next();
        if let Some((user, _)) = authority.rsplit_once('@')
            && !is_account(scheme.unwrap_or_default(), user)
        {
            places.push(start..start + user.len());
        }
        if is_within {
            continue;
        }
        let mut next = start + authority.len();
        for (index, pair) in tail.split(['?', '#', '&']).enumerate() {
            let (name, value) = pair.split_once('=').unwrap_or(("", pair));
            // The first part is the path. A value without letters or digits is already masked.
            let has_content = index > 0 && value.contains(char::is_alphanumeric);
            if has_content && !setting::is_setting(name, value) {
                let end = next + pair.len();
                places.push(end - value.len()..end);
            }
            next += pair.len() + 1;
        }
    }
    places
}

fn ends_url(c: char) -> bool {
    c.is_whitespace() || "'\"`<>".contains(c)
}

/// Returns true if the user part is only an account name. Over HTTP it may be a token.
fn is_account(scheme: &str, user: &str) -> bool {
    let is_web = ["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web));
    user == "git" || !is_web && !user.contains(':')
}

/// Returns the credentials in all URLs of a text, and each password on its own as well.
pub(super) fn secrets_in(text: &str) -> impl Iterator<Item = &str> {
    places(text).into_iter().flat_map(move |place| {
        let found = &text[place];
        [Some(found), found.split_once(':').map(|(_, password)| password)].into_iter().flatten()
    })
}
