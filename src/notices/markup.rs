//! Keeps text from commits and containers from being read as markup. A chat must find no mention
//! and no masked link in it, also after a relay such as Apprise or Alertmanager.

use renew_core::config::NotifyKind;

/// A zero width space: it ends a token for a parser, and shows nothing.
const BREAK: char = '\u{200b}';

/// The way in which a receiver reads text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Markup {
    /// A program, which gets the exact text.
    None,
    /// Plain text, in which a client or a relay may still find mentions and links.
    Plain,
    /// Markdown.
    Markdown,
    /// Markdown in which `&`, `<` and `>` are written as entities.
    Slack,
}

impl Markup {
    pub fn of(kind: NotifyKind) -> Markup {
        match kind {
            NotifyKind::Json => Markup::None,
            NotifyKind::Slack => Markup::Slack,
            NotifyKind::Discord => Markup::Markdown,
            NotifyKind::Ntfy
            | NotifyKind::Gotify
            | NotifyKind::Telegram
            | NotifyKind::Matrix
            | NotifyKind::Teams
            | NotifyKind::Apprise
            | NotifyKind::Alertmanager
            | NotifyKind::Pagerduty
            | NotifyKind::Github
            | NotifyKind::Gitea
            | NotifyKind::Gitlab => Markup::Plain,
        }
    }

    /// Makes a quotation a code span where there is Markdown, so that `__init__` keeps its look.
    pub fn quote(self, text: &str) -> String {
        match self {
            Markup::Markdown | Markup::Slack if !text.is_empty() => {
                format!("`{}`", text.replace('`', "'"))
            }
            _ => text.to_owned(),
        }
    }

    /// Breaks `@name`, `[label](address)` and `<tag>`. It does not rely on code spans, which an odd
    /// backtick or a cut can end.
    pub fn disarm(self, text: &str) -> String {
        if self == Markup::None {
            return text.to_owned();
        }
        let mut safe = String::with_capacity(text.len());
        for (at, c) in text.char_indices() {
            let rest = &text[at + c.len_utf8()..];
            match c {
                '&' if self == Markup::Slack => safe.push_str("&amp;"),
                '<' if self == Markup::Slack => safe.push_str("&lt;"),
                '>' if self == Markup::Slack => safe.push_str("&gt;"),
                // The digest of an image has to survive a copy.
                '@' if !rest.starts_with("sha256:") => safe.extend([c, BREAK]),
                ']' if rest.trim_start().starts_with(['(', '[', ':']) => safe.extend([c, BREAK]),
                '<' => safe.extend([c, BREAK]),
                _ => safe.push(c),
            }
        }
        safe
    }
}
