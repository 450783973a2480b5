//! The frame of every page, with its style and its script, and the policy that allows only these.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

/// Those for whom a page is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Whoever reaches `listen.address`.
    Anybody,
    /// Those who have logged in on `web.listen`, or are about to.
    LoggedIn,
}

impl Readers {
    fn style(self) -> &'static str {
        match self {
            Readers::Anybody => include_str!("page.css"),
            Readers::LoggedIn => concat!(include_str!("page.css"), include_str!("visit.css")),
        }
    }

    fn script(self) -> &'static str {
        match self {
            Readers::Anybody => include_str!("page.js"),
            Readers::LoggedIn => concat!(include_str!("page.js"), include_str!("visit.js")),
        }
    }
}

/// The content security policy of the pages for these readers.
pub fn security_policy(readers: Readers) -> String {
    let [style, script] =
        [readers.style(), readers.script()].map(|it| STANDARD.encode(Sha256::digest(it)));
    let forms = if readers == Readers::LoggedIn { "self" } else { "none" };
    format!(
        "default-src 'none'; style-src 'sha256-{style}'; script-src 'sha256-{script}'; \
         connect-src 'self'; img-src data:; base-uri 'none'; form-action '{forms}'; \
         frame-ancestors 'none'"
    )
}

/// A page whose `main` part refreshes itself, while the part `below` stays. All arguments are HTML.
pub(super) fn refreshing(readers: Readers, title: &str, main: &str, below: &str) -> String {
    let body = format!(
        r#"<article id="stale" class="bad" role="alert" hidden>
<p><strong>renew does not answer.</strong> This page is out of date.</p>
</article>
<main>{main}</main>
{below}<script>{}</script>"#,
        readers.script()
    );
    frame(
        readers,
        title,
        "<noscript><meta http-equiv=\"refresh\" content=\"60\"></noscript>\n",
        &body,
    )
}

/// A page without a script.
pub(super) fn still(title: &str, main: &str) -> String {
    frame(Readers::LoggedIn, title, "", &format!("<main>{main}</main>"))
}

fn frame(readers: Readers, title: &str, head: &str, body: &str) -> String {
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{title}</title>
<link rel="icon" href="data:,">
{head}<style>{}</style>
</head>
<body>
{body}
</body>
</html>
"#,
        readers.style()
    )
}
