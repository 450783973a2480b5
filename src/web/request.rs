//! Reads what a browser has sent: the path, a form and the cookie. Anybody may have sent it.

use crate::control::http::RequestHead;
use percent_encoding::percent_decode_str;
use renew_core::config::{PublicUrl, ServiceName};
use renew_core::state::access::SESSION_LIFETIME;

/// A path of the pages. Its parts are checked, so it may go into a header or a link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    Host,
    Login,
    Logout,
    Service(String),
    /// The output of the containers of this service.
    Output(String),
}

impl Route {
    /// Returns `None` for any other path.
    pub fn parse(path: &str) -> Option<Route> {
        let parts = Vec::from_iter(path.strip_prefix('/')?.trim_end_matches('/').split('/'));
        let service = |name| ServiceName::parse(name).ok().map(|name| name.to_string());
        match parts[..] {
            [""] => Some(Route::Host),
            ["login"] => Some(Route::Login),
            ["logout"] => Some(Route::Logout),
            ["services", name] => service(name).map(Route::Service),
            ["services", name, "output"] => service(name).map(Route::Output),
            _ => None,
        }
    }

    pub fn path(&self) -> String {
        match self {
            Route::Host => PublicUrl::path_of(None),
            Route::Login => "/login".to_owned(),
            Route::Logout => "/logout".to_owned(),
            Route::Service(name) => PublicUrl::path_of(Some(name)),
            Route::Output(name) => PublicUrl::path_of(Some(name)) + "/output",
        }
    }
}

/// The fields of a form. It has no `Debug` form, since one of them may be a password.
pub struct Form(Vec<(String, String)>);

impl Form {
    /// Reads `application/x-www-form-urlencoded`.
    pub fn parse(body: &[u8]) -> Form {
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let body = String::from_utf8_lossy(body).replace('+', " ");
        let pairs = body.split('&').filter_map(|pair| pair.split_once('='));
        Form(pairs.map(|(name, value)| (decode(name), decode(value))).collect())
    }

    /// The first value of a field; empty if there is none.
    pub fn get(&self, field: &str) -> &str {
        self.0.iter().find(|(name, _)| name == field).map_or("", |(_, value)| value)
    }
}

/// The cookie with the token of a session.
pub struct SessionCookie {
    name: String,
    attributes: &'static str,
}

impl SessionCookie {
    /// The cookie of an origin. A sibling subdomain cannot set one with the prefix `__Host-`. `Lax` lets
    /// it go with a link that is tapped in another app. The ports of a host share their cookies, so
    /// the name has the port.
    pub fn of(origin: &str) -> SessionCookie {
        let port = origin.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        let port = port.map(|port| format!("-{port}")).unwrap_or_default();
        let (prefix, attributes) = match origin.starts_with("https:") {
            true => ("__Host-", "Path=/; HttpOnly; SameSite=Lax; Secure"),
            false => ("", "Path=/; HttpOnly; SameSite=Lax"),
        };
        SessionCookie { name: format!("{prefix}renew{port}"), attributes }
    }

    /// Its values in a request. Under plain http a neighbour may have added one.
    pub fn tokens<'h>(&self, head: &'h RequestHead) -> impl Iterator<Item = &'h str> {
        let cookies = head.headers("cookie").into_iter().flat_map(|field| field.split(';'));
        cookies.filter_map(|cookie| cookie.trim().strip_prefix(&self.name)?.strip_prefix('='))
    }

    /// The value of `Set-Cookie` that begins a session.
    pub fn with(&self, token: &str) -> String {
        let seconds = SESSION_LIFETIME.num_seconds();
        format!("{}={token}; Max-Age={seconds}; {}", self.name, self.attributes)
    }

    /// The value that ends it.
    pub fn removal(&self) -> String {
        format!("{}=; Max-Age=0; {}", self.name, self.attributes)
    }
}

#[cfg(test)]
mod tests {
    use super::{Form, Route, SessionCookie};
    use crate::control::http::read_head;

    #[test]
    fn a_login_returns_only_to_a_page_of_its_own() {
        assert_eq!(Route::parse("/services/a.b/").unwrap().path(), "/services/a.b");
        for path in [
            "",
            "//evil.example",
            "/\\evil.example",
            "https://evil.example/",
            "/services/..",
            "/services/a\r\nSet-Cookie: x",
            "/services/",
            "/services/a/b",
            "/metrics",
        ] {
            assert_eq!(Route::parse(path), None, "{path}");
        }
    }

    #[test]
    fn a_form_is_decoded() {
        let form = Form::parse(b"x&name=J%C3%BCrgen%2Bb+&name=2&password=a%26b=c");
        assert_eq!(
            [form.get("name"), form.get("password"), form.get("x")],
            ["Jürgen+b ", "a&b=c", ""]
        );
    }

    #[test]
    fn only_the_cookie_of_the_origin_counts() {
        let text = "GET / HTTP/1.1\r\nCookie: renew=a; __Host-renew=b;renew-9001=c\r\nCookie: renew=d\r\n\r\n";
        let head = read_head(&mut text.as_bytes()).unwrap();
        for (origin, tokens) in [
            ("https://a", "b"),
            ("http://[::1]", "ad"),
            ("http://a:9001", "c"),
            ("https://a:1", ""),
        ] {
            assert_eq!(
                String::from_iter(SessionCookie::of(origin).tokens(&head)),
                tokens,
                "{origin}"
            );
        }
    }
}
