//! The place from which each setting of a stack comes.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::{Block, allowed};
use crate::config::fields::CommitMay;
use crate::config::json::{self, Node, Value};
use crate::config::read::Reader;
use crate::config::unknown_keys::{Shape, is_foreign, join};

/// A place that may have a setting, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Defaults,
    DiscoverEntry,
    Stack,
    WrittenEntry,
}

/// A value that some place gives.
#[derive(Debug, Clone)]
pub struct Setting {
    /// The key path.
    pub key: String,
    /// The value for people.
    pub value: String,
    pub origin: Origin,
    /// True if the stricter of the host's and the stack's value holds.
    pub is_limit: bool,
}

/// What renew.json says of the settings that a stack may have too.
#[derive(Clone, Default)]
pub struct HostSettings {
    /// `stack_settings`.
    pub reads_stacks: bool,
    pub values: Arc<[Setting]>,
    /// The names under `per_service` in the service's own entry. Those of `defaults` and of a `discover`
    /// entry are for whichever stack has them.
    pub own_names: Vec<String>,
}

/// Shows what has an effect, without the spelling of the values.
impl fmt::Debug for HostSettings {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effective = (self.reads_stacks, self.written(None));
        out.debug_tuple("HostSettings").field(&effective).finish()
    }
}

impl HostSettings {
    pub(in crate::config) fn read(reader: &mut Reader) -> HostSettings {
        let own = if reader.find("discover").is_some() {
            Origin::DiscoverEntry
        } else {
            Origin::WrittenEntry
        };
        let mut values = BTreeMap::new();
        for (key, shape) in &allowed().keys {
            for found in reader.find_both(key).into_iter().rev() {
                let origin =
                    if found.path.starts_with(reader.path()) { own } else { Origin::Defaults };
                values.extend(
                    settings_in(found.node, shape, key, origin)
                        .into_iter()
                        .map(|it| (it.key.clone(), it)),
                );
            }
        }
        let reads_stacks =
            reader.flag("stack_settings").unwrap_or(reader.find("contained").is_none());
        let mut own_names = Vec::new();
        for found in reader.find_both("per_service") {
            if own == Origin::WrittenEntry && found.path.starts_with(reader.path()) {
                own_names.extend(found.node.members().iter().map(|member| member.key.to_string()));
            }
        }
        own_names.retain(|name| !is_foreign(name));
        let values = values.into_values().collect();
        HostSettings { reads_stacks, values, own_names }
    }

    /// The keys in which a written entry overrules the stack: for all of it, or for one compose service.
    pub fn written(&self, compose_service: Option<&str>) -> Vec<String> {
        let keys = self
            .values
            .iter()
            .filter(|it| it.origin == Origin::WrittenEntry && !it.is_limit)
            .map(|it| it.key.as_str());
        let Some(name) = compose_service else { return keys.map(str::to_owned).collect() };
        let lead = join("per_service", name) + ".";
        // The list of data and the switch of a compose service only share their name.
        keys.filter(|key| *key != "snapshot")
            .map(|key| key.trim_start_matches(&lead).to_owned())
            .collect()
    }
}

impl Setting {
    /// Returns true if this value takes the place of another.
    pub fn overrules(&self, other: &Setting) -> bool {
        let is_wider = other.key.starts_with("per_service.")
            && self.key != "snapshot"
            && other.key.ends_with(&format!(".{}", self.key))
            && [self.origin, other.origin].contains(&Origin::Stack);
        self.origin > other.origin && !self.is_limit && (self.key == other.key || is_wider)
    }
}

impl Block {
    /// Lists its values.
    pub fn values(&self) -> Vec<Setting> {
        let text = self.settings.to_string();
        json::parse(&text)
            .map(|root| settings_in(&root, allowed(), "", Origin::Stack))
            .unwrap_or_default()
    }
}

fn settings_in(node: &Node, shape: &Shape, key: &str, origin: Origin) -> Vec<Setting> {
    if let Some(field) = shape.field.filter(|_| !matches!(node.value, Value::Null)) {
        let is_limit = field.commit_may == CommitMay::Tighten;
        return vec![Setting { key: key.to_owned(), value: shown(node), origin, is_limit }];
    }
    let known =
        node.members().iter().filter_map(|member| Some((member, shape.below(&member.key)?)));
    known
        .flat_map(|(member, shape)| {
            settings_in(&member.node, shape, &join(key, &member.key), origin)
        })
        .collect()
}

fn shown(node: &Node) -> String {
    match &node.value {
        Value::Bool(flag) => flag.to_string(),
        Value::Number(number) => (*number).to_owned(),
        Value::Text(text) => text.to_string(),
        Value::List(items) => {
            format!("[{}]", items.iter().map(shown).collect::<Vec<_>>().join(", "))
        }
        Value::Null | Value::Object(_) => node.noun().to_owned(),
    }
}
