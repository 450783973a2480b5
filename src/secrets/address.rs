//! Credentials in addresses: `user:password@`, a token in the place of a user, and what a query has. Whoever is
//! only an account of ssh, `git@` above all, stays readable.

use std::ops::Range;

use super::cover::cover;
use super::setting;

/// A text with the credentials hidden that are in addresses, and nothing else.
#[must_use]
pub fn hide_credentials(text: &str) -> String {
    cover(text, places(text))
}

/// Where credentials stand in the addresses of a text.
pub(super) fn places(text: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    // Where the last address ended. One within it ends there too, and its query was read with that one.
    let mut read_to = 0;
    for (at, separator) in text.match_indices("://") {
        let start = at + separator.len();
        let rest = &text[start..];
        let ends = |c: char| c.is_whitespace() || "'\"`<>".contains(c);
        // A quote may be a part of a password.
        let wide = rest.find(|c: char| c.is_whitespace() || "/?#".contains(c));
        // Nor does a text of JSON go on in the next one.
        let wide = wide.unwrap_or(rest.len());
        let wide = rest[..wide].find(r#"",""#).unwrap_or(wide);
        let host = rest[..wide].rfind('@').unwrap_or(0);
        let is_within = start + host <= read_to;
        if !is_within {
            read_to = rest[host..].find(ends).map_or(text.len(), |end| start + host + end);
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
            // The first is the path, and a value without letters is left out already.
            let says_something = index > 0 && value.contains(char::is_alphanumeric);
            if says_something && !setting::is_setting(name, value) {
                let end = next + pair.len();
                places.push(end - value.len()..end);
            }
            next += pair.len() + 1;
        }
    }
    places
}

/// Whether a user in an address says who asks, and not by what right: over http a token may stand there alone.
fn is_account(scheme: &str, user: &str) -> bool {
    let is_web = ["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web));
    user == "git" || !is_web && !user.contains(':')
}

/// What is secret in the addresses of a text; of `user:password` the second for itself, too.
pub(super) fn secrets_in(text: &str) -> impl Iterator<Item = &str> {
    places(text).into_iter().flat_map(move |place| {
        let found = &text[place];
        [Some(found), found.split_once(':').map(|(_, password)| password)].into_iter().flatten()
    })
}
