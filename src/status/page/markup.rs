//! Turns text into HTML. Every text of the page passes through [`as_text`].

use crate::status::time::localize;
use renew_base::secrets::hide;
use renew_base::text::sanitize::{one_line, short_id};
use renew_core::config::{Config, hints};
use renew_core::decide::verdict::symptom::Symptom;
use renew_core::decide::version::is_releases;

/// Words the failure of a container that is gone by now. Its details, such as an exit code, are stored
/// only in its `message`, so that is kept, with another tense.
pub(super) fn in_the_past(message: &str) -> String {
    Symptom::ALL.iter().fold(message.to_owned(), |text, symptom| {
        text.replace(&format!(" {symptom}"), &format!(" {}", symptom.in_the_past()))
    })
}

/// The short id of a commit, as a link if it has a `page`.
pub(super) fn commit(id: &str, page: Option<String>) -> String {
    let code = format!("<code>{}</code>", escape(short_id(id)));
    match page {
        Some(page) => anchor(&page, &code),
        None => code,
    }
}

/// A link to release notes.
pub(super) fn link(releases: Option<&str>) -> String {
    releases.map(|it| format!(" {}", anchor(it, "releases"))).unwrap_or_default()
}

/// A link to an `address`, around some `html`.
pub(super) fn anchor(address: &str, html: &str) -> String {
    format!("<a href=\"{}\" rel=\"noreferrer\">{html}</a>", escape(address))
}

/// A term with its descriptions, which are HTML already; nothing if there are none.
pub(super) fn term(name: &str, descriptions: impl IntoIterator<Item = String>) -> String {
    let list: String = descriptions.into_iter().map(|html| format!("<dd>{html}</dd>")).collect();
    if list.is_empty() { list } else { format!("<dt>{name}</dt>{list}\n") }
}

/// Like [`with_code`], and completes the commands so that they work in any directory.
pub(super) fn with_commands(config: &Config, text: &str) -> String {
    with_code(&hints::with_path(text, &config.path))
}

/// Makes a link of each address of release notes that stands in brackets in some HTML.
pub(super) fn with_links(html: &str) -> String {
    let linked = |part: &str| match part.split_once(')') {
        Some((address, rest)) if is_releases(address) => {
            format!("{}){rest}", link(Some(address)).trim_start())
        }
        _ => part.to_owned(),
    };
    html.split('(').map(linked).collect::<Vec<_>>().join("(")
}

/// Escapes a message, and marks the commands between its backticks.
pub(super) fn with_code(text: &str) -> String {
    let (escaped, mut html) = (escape(&localize(text)), String::new());
    let mut rest = escaped.as_str();
    while let Some((before, tail)) = rest.split_once('`')
        && let Some((code, after)) = tail.split_once('`')
    {
        html += &format!("{before}<code>{code}</code>");
        rest = after;
    }
    html + rest
}

/// Makes a text safe as element content and inside double quotes, and hides secrets.
pub(super) fn escape(text: &str) -> String {
    as_text(&one_line(&hide(text)))
}

/// The same for a text that has neither secrets nor control characters.
pub(super) fn as_text(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_release_notes_become_links() {
        let html = super::with_links(
            "a (https://github.com/a/b/releases) (https://example.org/a/b/releases)",
        );
        let link = r#"<a href="https://github.com/a/b/releases" rel="noreferrer">releases</a>"#;
        assert_eq!(html, format!("a ({link}) (https://example.org/a/b/releases)"));
    }

    #[test]
    fn only_pairs_of_backticks_become_markup() {
        assert_eq!(
            super::with_code("<b a=\"&\"> `x <y>` and ` more"),
            "&lt;b a=&quot;&amp;&quot;&gt; <code>x &lt;y&gt;</code> and ` more"
        );
    }
}
