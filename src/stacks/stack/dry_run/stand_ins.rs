//! Makes up values (*stand-ins*) for variables that only a host has, so that
//! `renew validate --compose` can check the rest of a stack. Pure.
//!
//! A value must fit its place: `${PORT}` needs a number, and `${TIMEOUT}` a duration. If compose
//! rejects a stand-in, the next form is tried. The values are unusual, such as 61001, so that they
//! can be recognised in an error.

use std::collections::{BTreeMap, BTreeSet};

use super::sources::{Sources, own_keys};
use crate::resolve::unset_uses::forms::guesses;
use crate::resolve::unset_variables::references;
use renew_base::problem::foreign::compose::{
    mentions, required_variables, unset_variable, wants_switch,
};
use renew_base::text::dotenv::value_of;
use renew_base::text::yaml::Scalar;

/// The keys that take only certain words (compose-spec.json), each with a valid word.
#[rustfmt::skip] // A table.
const WORDS: &[(&str, &str)] = &[
    ("pull_policy", "always"), ("condition", "service_started"), ("protocol", "tcp"),
    ("networks", "default"), ("cgroup", "host"), ("type", "bind"), ("order", "stop-first"),
    ("selinux", "z"), ("test", "CMD"), ("scale", "1"), ("replicas", "1"),
    ("oom_score_adj", "1"), ("extra_hosts", "host:127.0.0.1"),
];

/// The keys of lists whose items compose either accepts or repeats in its error. So an error that
/// names only such a key is no reason to suspect a stand-in in the list.
const LISTS: &[&str] = &["ports", "volumes", "environment", "labels", "command"];

/// The stand-ins of one stack, by the name of their variable.
#[derive(Default)]
pub(super) struct StandIns(BTreeMap<String, StandIn>);

/// The value that is made up for one variable.
struct StandIn {
    value: String,
    /// The values to try if compose rejects this one, taken from the end. `None` if the place of
    /// the variable demands this very value, such as `tcp` for a `protocol`.
    alternatives: Option<Vec<String>>,
}

impl StandIns {
    /// Adds a stand-in for each variable that compose's `output` reports as unset. Returns false if
    /// there is no new variable.
    pub fn add_missing(&mut self, output: &str, sources: &Sources) -> bool {
        let required = required_variables(output);
        let mut names = BTreeSet::from_iter(output.lines().filter_map(unset_variable));
        names.extend(required.iter().map(String::as_str));
        // Find required variables (`${NAME:?}`) in the texts too. Compose names them only one at a
        // time, and a name in an error about an env file may be part of a password.
        for (_, text) in &sources.texts {
            names.extend(references(text).filter(|name| {
                // Take a variable that this text requires and that no env file sets.
                [":?", "?"].iter().any(|mark| text.contains(&format!("${{{name}{mark}")))
                    && sources.texts.iter().all(|(_, env)| value_of(env, name).is_none())
            }));
        }
        // Keep only the new names. Compose sets `COMPOSE_PROJECT_NAME` itself.
        names.retain(|it| !["", "COMPOSE_PROJECT_NAME"].contains(it) && !self.0.contains_key(*it));
        // A variable's position in `all` goes into its value, which keeps the values apart. So the
        // variables that have a stand-in already come first, and are skipped in the loop.
        let known = Vec::from_iter(self.0.keys().cloned());
        let all = Vec::from_iter(known.iter().map(String::as_str).chain(names.iter().copied()));
        // Guess from the places of each variable whether it is a path, a number or an address.
        let guessed = guesses(&all, &sources.texts).into_iter().next().unwrap_or_default();
        for (index, name) in all.iter().enumerate().skip(known.len()) {
            let guess = guessed.iter().find(|(it, _)| it == name).map(|(_, it)| it.clone());
            let stand_in = match uses(name, sources).find_map(|it| word_for(name, it, sources)) {
                Some(word) => StandIn { value: word.to_owned(), alternatives: None },
                None => StandIn::of_any_form(index, guess),
            };
            self.0.insert((*name).to_owned(), stand_in);
        }
        !names.is_empty()
    }

    /// Lists the variables whose stand-in may have caused an error of compose: those whose value
    /// occurs in it. If there are none, lists those that are used under keys which the error names,
    /// such as `web` and `stop_grace_period`.
    pub fn suspects(&self, error: &str, sources: &Sources) -> Vec<String> {
        let mut names = Vec::from_iter(self.quoted_in(error).cloned());
        if names.is_empty() {
            let is_item = |it: &Scalar| own_keys(it).last().is_none_or(|key| LISTS.contains(&key));
            let is_named =
                |it: &Scalar| !is_item(it) && own_keys(it).all(|key| mentions(error, key));
            names.extend(self.0.keys().filter(|it| uses(it, sources).any(is_named)).cloned());
        }
        names
    }

    /// Gives the `suspects` of an error their next values. Returns false if none has another.
    pub fn replace(&mut self, suspects: &[String], error: &str) -> bool {
        let mut has_changed = false;
        for (_, stand_in) in self.0.iter_mut().filter(|(name, _)| suspects.contains(name)) {
            // If compose asks for a boolean, only `true` or `false` can help.
            if stand_in.alternatives.is_some() && wants_switch(error, &stand_in.value) {
                *stand_in = StandIn { value: "true".to_owned(), alternatives: None };
                has_changed = true;
            } else if let Some(next) = stand_in.alternatives.as_mut().and_then(Vec::pop) {
                stand_in.value = next;
                has_changed = true;
            }
        }
        has_changed
    }

    /// Returns true if a text has a value that is made up.
    pub fn occur_in(&self, text: &str) -> bool {
        self.quoted_in(text).next().is_some()
    }

    /// Lists the variables whose stand-in occurs in a text. Fixed words such as `tcp` do not count,
    /// since a real value may have them too.
    fn quoted_in(&self, text: &str) -> impl Iterator<Item = &String> {
        let made_up = self.0.iter().filter(|(_, it)| it.alternatives.is_some());
        made_up
            .filter(move |(_, it)| text.contains(it.value.trim_start_matches('/')))
            .map(|(name, _)| name)
    }

    /// The names of the variables that compose files use. Any other name comes from an env file,
    /// and may be the part of a password that follows a `$`.
    pub fn public_names(&self, sources: &Sources) -> Vec<&str> {
        self.0.keys().map(String::as_str).filter(|it| uses(it, sources).next().is_some()).collect()
    }

    /// The text of an env file that sets all stand-ins.
    pub fn env_text(&self) -> String {
        self.0.iter().map(|(name, it)| format!("{name}={}\n", it.value)).collect()
    }
}

impl StandIn {
    /// A stand-in that tries the `guess` first, and then a port, a path, a duration, an address and
    /// a small number.
    fn of_any_form(index: usize, guess: Option<String>) -> StandIn {
        let (number, host) = (61_001 + index, 100 + index % 100);
        let forms = format!("{number} /{number} {number}s 127.62.0.{host} 73");
        let alternatives = Some(forms.rsplit(' ').map(str::to_owned).collect());
        StandIn { value: guess.unwrap_or_else(|| number.to_string()), alternatives }
    }
}

/// Lists the values of the compose files that use the variable `name`.
fn uses<'s>(name: &str, sources: &'s Sources) -> impl Iterator<Item = &'s Scalar> {
    let scalars = sources.scalars().map(|(_, it)| it);
    scalars.filter(move |it| references(&it.value).any(|used| used == name))
}

/// The value that a variable needs in this place, if an arbitrary value will not do there.
fn word_for<'s>(name: &str, place: &Scalar, sources: &'s Sources) -> Option<&'s str> {
    let key = place.keys.last()?;
    // For `NET` in `network_mode: service:${NET}`, the text before the name is `service:${`.
    let before = &place.value[..place.value.find(name)?];
    let is_alone = references(&place.value).count() == 1;
    match (key.as_str(), before.trim_end_matches(['$', '{'])) {
        // The protocol of a port, as in `53:53/${PROTOCOL}`.
        ("ports", port) if port.ends_with('/') => Some("tcp"),
        // The name of a compose service.
        ("depends_on", "") | ("network_mode", "service:") => {
            sources.documents.iter().find_map(|(_, yaml)| {
                // Pick a compose service that depends on no other, so that no cycle arises.
                yaml.keys(&["services"]).into_iter().find(|service| {
                    let ties = ["depends_on", "network_mode", "links", "profiles", "extends"];
                    !yaml.keys(&["services", service]).iter().any(|it| ties.contains(it))
                })
            })
        }
        // The variable is the whole value of a key, which may be one of `WORDS`.
        (key, "") if is_alone && (place.value.ends_with('}') || place.value.ends_with(name)) => {
            WORDS.iter().find(|(it, _)| *it == key).map(|(_, word)| *word)
        }
        _ => None,
    }
}
