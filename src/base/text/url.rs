//! Splits a URL at the ends of its authority (RFC 3986, section 3.2). Checks nothing: each
//! caller has its own rules for schemes, hosts and ports.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The parts of `scheme://user@place/tail`.
#[derive(Clone, Copy)]
pub struct UrlParts<'a> {
    pub scheme: &'a str,
    /// The text before the last `@` of the authority. It may hold a password.
    pub user: Option<&'a str>,
    /// The host with its port, if it has one.
    pub place: &'a str,
    /// Path, query and fragment.
    pub tail: &'a str,
}

impl<'a> UrlParts<'a> {
    /// Splits a URL. Returns `None` if it has no `://`.
    pub fn split(url: &'a str) -> Option<UrlParts<'a>> {
        let (scheme, rest) = url.split_once("://")?;
        Some(UrlParts::after_scheme(scheme, rest))
    }

    /// Splits the text that follows `scheme://`.
    pub fn after_scheme(scheme: &'a str, rest: &'a str) -> UrlParts<'a> {
        let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        match authority.rsplit_once('@') {
            Some((user, place)) => UrlParts { scheme, user: Some(user), place, tail },
            None => UrlParts { scheme, user: None, place: authority, tail },
        }
    }
}

/// The `Authorization` header for the `user:password` of a URL (RFC 7617), as curl sends it.
pub fn basic_authorization(user: &str) -> String {
    let mut plain = unescape(user);
    plain.extend((!user.contains(':')).then_some(b':'));
    format!("Basic {}", STANDARD.encode(plain))
}

/// Decodes percent-encoding. Invalid escapes stay as they are.
fn unescape(text: &str) -> Vec<u8> {
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let code = after.get(..2).and_then(|digits| std::str::from_utf8(digits).ok());
        let code = code.filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        match code.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) if *first == b'%' => {
                plain.push(byte);
                rest = &after[2..];
            }
            _ => {
                plain.push(*first);
                rest = after;
            }
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::UrlParts;

    #[test]
    fn the_place_follows_the_last_at_sign_of_the_authority() {
        for (url, expected) in [
            ("https://host", Some(("https", None, "host", ""))),
            ("http://a:b@c@[::1]:80/x@y", Some(("http", Some("a:b@c"), "[::1]:80", "/x@y"))),
            ("http://host?a@b", Some(("http", None, "host", "?a@b"))),
            ("http://host#@other/", Some(("http", None, "host", "#@other/"))),
            ("git@host:path", None),
        ] {
            let parts = UrlParts::split(url).map(|it| (it.scheme, it.user, it.place, it.tail));
            assert_eq!(parts, expected, "{url}");
        }
    }
}
