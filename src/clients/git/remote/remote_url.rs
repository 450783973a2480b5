//! Parses and checks the URL of a remote. Never accepts a password in `repo.url`.

use crate::git::redact;
use renew_base::problem::{Cause, Problem};
use renew_base::text::url::UrlParts;

/// No forge issues a shorter token.
const TOKEN_CHARS_MIN: usize = 20;

/// What a user without a password in an http URL is taken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BareUser {
    /// A name, because the token comes from `repo.token_file`.
    Name,
    /// A token, unless it reads like a name.
    MayBeToken,
}

impl BareUser {
    /// The meaning for a server that has this token, or none.
    pub(in crate::git) fn beside<T>(token: Option<T>) -> BareUser {
        token.map_or(BareUser::MayBeToken, |_| BareUser::Name)
    }
}

/// The transport by which git reaches a remote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Transport {
    /// Http or https, with protocol and host as git passes them to credential helpers.
    Http {
        /// `http` or `https`.
        protocol: &'static str,
        /// `host` or `host:port`.
        host: String,
    },
    /// Over ssh, from a path, or by git's own protocol.
    Other,
}

/// Reads the address of a remote as git does (git-clone(1), "Git URLs").
pub fn transport_of(url: &str) -> Transport {
    let lower = url.to_ascii_lowercase();
    let protocol = match (lower.starts_with("https://"), lower.starts_with("http://")) {
        (true, _) => "https",
        (false, true) => "http",
        (false, false) => return Transport::Other,
    };
    let rest = &url[protocol.len() + 3..];
    Transport::Http { protocol, host: UrlParts::after_scheme(protocol, rest).place.to_owned() }
}

/// Returns the part of a URL before the `@` of its host: `user` or `user:password`.
pub(super) fn user_of(url: &str) -> Option<&str> {
    let (_, rest) = url.split_once("://")?;
    let authority = rest.split(|c: char| c.is_whitespace() || "/?#".contains(c)).next()?;
    authority.rsplit_once('@').map(|(user, _)| user)
}

/// Returns true if a text contains an http URL with a password, or with a user that may be a token.
pub(super) fn has_login(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    text.match_indices("http").any(|(at, _)| {
        let url = &text[at..];
        matches!(transport_of(url), Transport::Http { .. })
            && user_of(url).is_some_and(|user| !is_account(user))
    })
}

/// Returns true if a user may appear in a message: it is too short for a token, or reads like a name.
pub(super) fn may_be_shown(user: &str) -> bool {
    let unescaped = user.to_ascii_lowercase().replace("%2b", "+").replace("%40", "@");
    !user.contains(':') && user.len() < TOKEN_CHARS_MIN || is_account(&unescaped)
}

/// Distinguishes an account name from a token: its parts are short, with digits only at their end.
fn is_account(user: &str) -> bool {
    !user.contains(':')
        && user.split(|c: char| !c.is_alphanumeric()).all(|part| {
            let letters = part.trim_end_matches(|c: char| c.is_ascii_digit());
            letters.chars().all(char::is_alphabetic) && part.len() < TOKEN_CHARS_MIN
        })
}

/// Returns true if the host of a URL is this machine.
pub(super) fn is_loopback(host: &str) -> bool {
    if let Some(rest) = host.strip_prefix('[') {
        return rest.split(']').next() == Some("::1");
    }
    let name = host.split(':').next().unwrap_or_default();
    let address: Result<std::net::Ipv4Addr, _> = name.parse();
    name.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// Refuses an address that git would take for an option or a program, or that carries a password.
pub fn check_url(url: &str, bare: BareUser) -> Result<(), Problem> {
    let bad = |why: &str, resolution: &str| {
        let message = format!("repo.url {} {why}", redact(url));
        Err(Problem::setup(Cause::RepoUrl, message, resolution))
    };
    if url.is_empty() || url.starts_with('-') || url.chars().any(char::is_control) {
        return bad("is not the address of a repository", "correct repo.url");
    }
    // `ext::sh -c …` runs a program (gitremote-helpers(7)); an IPv6 address has its colons in [].
    let scheme = url.split(['/', '[', '@']).next().unwrap_or_default();
    if scheme.contains("::") {
        return bad("names a program as its transport", "use https, ssh or a path");
    }
    let has_password = user_of(url).is_some_and(|user| user.contains(':'));
    if has_password || bare == BareUser::MayBeToken && has_login(url) {
        return bad(
            "has a password or a token in it, which git would write to .git/config",
            "put it in a file that only you can read, and name that in repo.token_file; the \
             address may then name any user, without a password",
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{BareUser, Transport, check_url, is_loopback, transport_of};

    #[test]
    fn the_transport_is_read_from_the_url() {
        let http = |protocol, host: &str| Transport::Http { protocol, host: host.to_owned() };
        let cases = [
            ("https://git.example/x.git", http("https", "git.example")),
            ("HTTPS://git.example:8443/x", http("https", "git.example:8443")),
            ("https://me@git.example", http("https", "git.example")),
            ("https://a@b@git.example/c@d", http("https", "git.example")),
            ("http://127.0.0.1:80?x", http("http", "127.0.0.1:80")),
            ("ssh://git@git.example/x", Transport::Other),
            ("git@git.example:x.git", Transport::Other),
            ("/srv/git/x.git", Transport::Other),
        ];
        for (url, expected) in cases {
            assert_eq!(transport_of(url), expected, "{url}");
        }
    }

    #[test]
    fn loopback_is_this_machine_only() {
        let cases = [
            ("127.0.0.1", true),
            ("127.9.9.9:80", true),
            ("localhost:1", true),
            ("[::1]:1", true),
            ("[::2]", false),
            ("127.0.0.1.example.org", false),
            ("localhost.example.org", false),
            ("10.0.0.1", false),
            ("", false),
        ];
        for (host, expected) in cases {
            assert_eq!(is_loopback(host), expected, "{host}");
        }
    }

    #[test]
    fn odd_addresses_are_refused() {
        let fine = [
            "https://me@git.example/x.git",
            "git@git.example:x.git",
            "ssh://git@[::1]:22/x",
            "[::1]:x.git",
            "/srv/a b.git",
            "../x",
        ];
        for url in fine {
            assert_eq!(check_url(url, BareUser::MayBeToken), Ok(()), "{url}");
        }
        for url in [
            "",
            "-x",
            "--upload-pack=x",
            "ext::sh -c id",
            "a\nb",
            "https://me:hunter2@h/x",
            "https://hunter2hunter2@h/x",
        ] {
            let problem = check_url(url, BareUser::MayBeToken).unwrap_err();
            assert_eq!(problem.cause.key(), "repo_url");
            assert!(!problem.to_string().contains("hunter2"), "{problem}");
            let beside_a_token = check_url(url, BareUser::Name);
            assert_eq!(beside_a_token.is_ok(), url == "https://hunter2hunter2@h/x", "{url}");
        }
    }
}
