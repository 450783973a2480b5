//! What the pages with a login read of a request, for `tests/fuzz`.

use std::io;

use crate::{Parser, seen};
use renew::control::http::read_head;
use renew::web::request::{Form, Route, SessionCookie};
use renew_core::config::PublicUrl;

pub(crate) const PARSERS: &[Parser] = &[
    Parser {
        name: "web-request",
        sources: &["web/request.rs"],
        words: &[
            "/services/",
            "/output",
            "/login",
            "Cookie: ",
            "__Host-renew=",
            "; ",
            "&next=",
            "%0d%0a",
            "%2F",
            "//",
        ],
        pace_us: 5,
        read: request,
    },
    Parser {
        name: "web-url",
        sources: &["core/config/sections/web.rs"],
        words: &["https://", "http://", ":443", ":080", "[::1]", "{host}", "@", "/"],
        pace_us: 5,
        read: url,
    },
];

/// Checks that no request can make the login lead to another site, or put anything into a header.
fn request(input: &[u8]) -> Option<u64> {
    let head = read_head(&mut &*input).ok()?;
    let form = Form::parse(&head.whole_body(&mut io::empty(), 4096).unwrap_or_default());
    let routes = [head.path.as_str(), form.get("next")].map(Route::parse);
    for route in routes.iter().flatten() {
        let path = route.path();
        assert!(
            path.bytes().all(|it| it.is_ascii_alphanumeric() || b"/._-".contains(&it)),
            "{path}"
        );
        assert!(path.starts_with('/') && !path.contains("//") && !path.contains("/."), "{path}");
        assert_eq!(Route::parse(&path).as_ref(), Some(route));
    }
    let tokens = Vec::from_iter(SessionCookie::of("https://renew.example").tokens(&head));
    assert!(tokens.iter().all(|it| !it.contains(';')), "{tokens:?}");
    seen(&(routes, tokens, form.get("name"), form.get("password")))
}

/// Checks that an address is a bare origin, whose spelling is final.
fn url(input: &[u8]) -> Option<u64> {
    let url = PublicUrl::parse(std::str::from_utf8(input).ok()?).ok()?;
    let origin = url.origin();
    assert!(
        origin.matches('/').count() == 2 && !origin.contains(['@', '?', '#', '"', ' ', '{']),
        "{origin}"
    );
    assert_eq!(PublicUrl::parse(&origin).expect("an origin").origin(), origin);
    seen(&url)
}
