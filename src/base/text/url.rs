//! Splits a URL at the ends of its authority (RFC 3986, section 3.2). Checks nothing: each
//! caller has its own rules for schemes, hosts and ports.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;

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
    let mut plain = Vec::from_iter(percent_decode_str(user));
    plain.extend((!user.contains(':')).then_some(b':'));
    format!("Basic {}", STANDARD.encode(plain))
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
