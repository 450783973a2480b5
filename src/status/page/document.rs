//! The frame of every page, with its style and its script, and the policy that allows only these.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// The content security policy of the pages.
pub fn security_policy() -> String {
    let [style, script] = [STYLE, SCRIPT].map(|it| STANDARD.encode(Sha256::digest(it)));
    format!(
        "default-src 'none'; style-src 'sha256-{style}'; script-src 'sha256-{script}'; \
         connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'"
    )
}

/// A page whose `main` part refreshes itself. Both arguments are HTML.
pub(super) fn refreshing(title: &str, main: &str) -> String {
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<link rel="icon" href="data:,">
<noscript><meta http-equiv="refresh" content="60"></noscript>
<style>{STYLE}</style>
</head>
<body>
<article id="stale" class="bad" role="alert" hidden>
<p><strong>renew does not answer.</strong> This page is out of date.</p>
</article>
<main>{main}</main>
<script>{SCRIPT}</script>
</body>
</html>
"#
    )
}
