//! The parser of health addresses, for `tests/fuzz`: they stand in renew.json, passwords included.

use ureq::http::Uri;

use crate::{Parser, seen, text};
use renew_clients::health::HealthUrl;

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "health-address",
    sources: &["clients/health/target.rs", "base/text/url.rs"],
    words: &["http://", "https://", "user:secret@", "%40", "?token="],
    pace_us: 5,
    read: health_address,
}];

/// What is asked is the host that is told, and neither password nor query is shown. The address is
/// one that was checked.
fn health_address(input: &[u8]) -> Option<u64> {
    let text = text(input);
    let is_checked = text.starts_with("http://") || text.starts_with("https://");
    let target = HealthUrl::new(&text);
    let uri: Uri = target.url().parse().ok().filter(|_| is_checked)?;
    let host = uri.host().unwrap_or_default().to_ascii_lowercase();
    let host = host.trim_start_matches('[').trim_end_matches(']').trim_end_matches('.');
    // Whoever checked the address let no other brackets pass.
    if host.contains(['[', ']']) {
        return None;
    }
    assert_eq!(host, target.host(), "{target} is read in two ways");
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    assert!(!authority.contains('@'), "{target} has a password in its address");
    let shown = target.to_string();
    let (_, query) = text.split_once('?').unwrap_or_default();
    assert!(query.len() < 4 || !shown.ends_with(query), "{shown} shows a query");
    seen(&(shown, target.authorization().map(str::len)))
}
