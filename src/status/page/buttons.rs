//! The buttons of a page with a login. Each opens to say what will happen, and only a second press does it.

use super::markup::{as_text, escape, with_code};
use renew_base::sys::sha256::sha256;
use renew_core::config::PublicUrl;
use renew_core::state::AsShown;
use renew_core::state::access::Person;

/// Somebody who has logged in, with what this person can do now.
pub struct Visit<'a> {
    pub person: &'a Person,
    pub buttons: Vec<&'a Button>,
}

/// An order that a page offers.
#[derive(Debug)]
pub struct Button {
    pub service: String,
    /// Tells it from the other buttons of its service.
    pub key: String,
    pub label: String,
    /// What will happen, in paragraphs.
    pub effect: Vec<String>,
    pub weight: Weight,
    /// The spellings of its command. It stands beside each piece of advice that has one.
    pub commands: Vec<String>,
    pub seen: AsShown,
}

/// How much a press changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weight {
    Plain,
    /// It lets a change go ahead.
    Change,
    /// It overrules a guard, or leaves git.
    Grave,
}

impl Visit<'_> {
    /// The buttons for the commands in some `advice`.
    pub(super) fn beside(&self, advice: &str) -> String {
        let is_named =
            |it: &&Button| it.commands.iter().any(|it| advice.contains(&format!("`{it}`")));
        group(self.buttons.iter().copied().filter(is_named), advice)
    }

    /// All buttons.
    pub(super) fn all(&self) -> String {
        group(self.buttons.iter().copied(), "")
    }
}

/// A refresh keeps a button open by its id. So that has all which the button says and is bound to: one
/// that has come to mean something else closes under the finger.
fn group<'b>(buttons: impl Iterator<Item = &'b Button>, place: &str) -> String {
    let mut html = String::new();
    for button in buttons {
        let id = sha256(&format!(
            "{place} {} {} {}",
            button.key,
            button.seen.as_str(),
            button.effect.join(" ")
        ));
        let [label, key] = [escape(&button.label), as_text(&button.key)];
        let effect =
            String::from_iter(button.effect.iter().map(|it| format!("<p>{}</p>", with_code(it))));
        let class = match button.weight {
            Weight::Plain => "idle",
            Weight::Change => "busy",
            Weight::Grave => "bad",
        };
        html += &format!(
            "<details class=\"order {class}\" id=\"order-{id:.12}\"><summary>{label}</summary>\
             <form method=\"post\" action=\"{}\">{effect}\
             <input type=\"hidden\" name=\"order\" value=\"{key}\">\
             <input type=\"hidden\" name=\"seen\" value=\"{}\">\
             <button>Confirm: {label}</button></form></details>",
            PublicUrl::path_of(Some(&button.service)),
            button.seen.as_str(),
        );
    }
    if html.is_empty() { html } else { format!("<div class=\"orders\">{html}</div>") }
}
