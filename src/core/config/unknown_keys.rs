//! The field table as a tree of keys, and the check of a document against it: unknown keys,
//! duplicate keys, and values where objects belong.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::sync::LazyLock;

use super::diagnostic::Sink;
use super::field_type::FieldType;
use super::fields::{ConfigField, FIELDS};
use super::json::{Member, Node, Value};
use super::value::ValueError;
use renew_base::text::suggest::nearest;

/// The allowed content at one position of the document.
#[derive(Debug, Default, Clone)]
pub struct Shape {
    /// The field, if a value stands here.
    pub field: Option<&'static ConfigField>,
    /// The known keys, if an object stands here.
    pub keys: BTreeMap<&'static str, Shape>,
    /// The shape under any key, if every key is allowed.
    pub any_key: Option<Box<Shape>>,
    /// The shape of each item, if this is a list of objects.
    pub items: Option<Box<Shape>>,
}

/// The fields of a service that cannot have a default.
pub const OWN_ONLY: &[&str] = &["name", "compose_files", "discover"];

/// The whole document.
pub fn document() -> &'static Shape {
    static SHAPE: LazyLock<Shape> = LazyLock::new(|| {
        let mut root = Shape::default();
        for field in FIELDS.iter() {
            root.insert(field);
        }
        let mut defaults = of_service(|_| true);
        defaults.keys.retain(|key, _| !OWN_ONLY.contains(key));
        root.keys.insert("defaults", defaults);
        root
    });
    &SHAPE
}

/// The fields of a service that pass a test.
pub(super) fn of_service(is_wanted: fn(&ConfigField) -> bool) -> Shape {
    let mut root = Shape::default();
    FIELDS.iter().filter(|field| is_wanted(field)).for_each(|field| root.insert(field));
    root.keys.remove("services").and_then(|list| list.items).map(|shape| *shape).unwrap_or_default()
}

/// Returns true for a key that is accepted everywhere and ignored.
pub fn is_foreign(key: &str) -> bool {
    key == "$schema" || key.starts_with("x-")
}

impl Shape {
    fn insert(&mut self, field: &'static ConfigField) {
        let mut at = self;
        for part in field.path.split('.') {
            let (key, is_list) = match part.strip_suffix("[]") {
                Some(key) => (key, true),
                None => (part, false),
            };
            at = match key {
                "*" => at.any_key.get_or_insert_default(),
                _ => at.keys.entry(key).or_default(),
            };
            if is_list {
                at = at.items.get_or_insert_default();
            }
        }
        at.field = Some(field);
    }

    fn is_object(&self) -> bool {
        !self.keys.is_empty() || self.any_key.is_some()
    }

    pub(super) fn below(&self, key: &str) -> Option<&Shape> {
        self.keys.get(key).or(self.any_key.as_deref())
    }
}

/// Checks a document against the table, and gives it the form that readers expect: a key with `null`
/// is absent, and one text is a list of one. Also removes the keys that renew ignores: each key
/// lookup is a linear search, repeated for every service.
pub fn check(root: &mut Node, sink: &mut Sink) {
    walk(document(), root, "", sink);
}

/// The same for a part of a document.
pub(super) fn walk(shape: &Shape, node: &mut Node, path: &str, sink: &mut Sink) {
    if let Some(field) = shape.field {
        let is_list = matches!(
            field.kind,
            FieldType::List(_) | FieldType::ListOrBool | FieldType::ComposeFiles
        );
        if is_list && node.text().is_some() {
            let value = std::mem::replace(&mut node.value, Value::Null);
            node.value = Value::List(vec![Node { offset: node.offset, value }]);
        }
    }
    let (offset, noun) = (node.offset, node.noun());
    match (&mut node.value, &shape.items) {
        (Value::Object(members), _) if shape.is_object() => {
            walk_members(shape, members, path, sink);
        }
        _ if shape.is_object() => {
            sink.error(offset, path, format!("expected an object, found {noun}"));
        }
        (Value::List(items), Some(shape)) => {
            for (index, item) in items.iter_mut().enumerate() {
                walk(shape, item, &format!("{path}[{index}]"), sink);
            }
        }
        _ => {}
    }
}

fn walk_members<'a>(shape: &Shape, members: &mut Vec<Member<'a>>, path: &str, sink: &mut Sink) {
    let mut seen: HashSet<Cow<'a, str>> = HashSet::new();
    members.retain_mut(|member| {
        if sink.is_full() {
            return false;
        }
        let below = join(path, &member.key);
        if !seen.insert(member.key.clone()) {
            let problem = ValueError::new("is set twice", "keep one of the two");
            sink.error(member.offset, below, problem);
            return false;
        }
        // A header such as `x-api-key` is no key of the user's own.
        let any = shape.any_key.as_ref().and_then(|any| any.field);
        let is_header = any.is_some_and(|field| matches!(field.kind, FieldType::Header));
        if is_foreign(&member.key) && !is_header {
            return false;
        }
        let known = shape.below(&member.key);
        match known {
            Some(_) if matches!(member.node.value, Value::Null) => return false,
            Some(shape) => walk(shape, &mut member.node, &below, sink),
            None => sink.error(member.offset, below, unknown_key(shape, path, &member.key)),
        }
        known.is_some()
    });
}

/// Length at which a key is cut in messages, since a path may be repeated a thousand times.
const KEY_CHARS_MAX: usize = 100;

/// A key as it is shown.
fn shown(key: &str) -> Cow<'_, str> {
    match key.char_indices().nth(KEY_CHARS_MAX) {
        Some((end, _)) => Cow::Owned(format!("{}…", &key[..end])),
        None => Cow::Borrowed(key),
    }
}

/// The key path of `key` inside `path`; a key that would read ambiguously is quoted.
pub fn join(path: &str, key: &str) -> String {
    let key = &*shown(key);
    let plain = !key.is_empty() && !key.contains(['.', '[', ']', '"']);
    let shown = match plain && !key.chars().any(char::is_control) {
        true => key.to_owned(),
        false => format!("{key:?}"),
    };
    if path.is_empty() { shown } else { format!("{path}.{shown}") }
}

fn unknown_key(shape: &Shape, path: &str, key: &str) -> ValueError {
    let message = format!("unknown key {:?}", shown(key));
    if path == "defaults" && OWN_ONLY.contains(&key) {
        return ValueError::new(
            message,
            format!("{key:?} belongs to each service, not to defaults"),
        );
    }
    if let Some(near) = nearest(key, shape.keys.keys().copied()) {
        return ValueError::new(message, format!("did you mean {near:?}?"));
    }
    // A `schedule` is far more often that of a service than that of `outdated`.
    let mut usual = FIELDS.iter().filter(|field| field.path != "outdated.schedule");
    let elsewhere = usual.find(|field| field.path.split(['.', '[']).any(|p| p == key));
    match elsewhere {
        Some(field) if field.path == key => {
            ValueError::new(message, "it belongs at the top of the file")
        }
        Some(field) => ValueError::new(message, format!("there is a field {}", field.path)),
        None => ValueError::new(message, "keys of your own start with \"x-\""),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::config::parse;

    #[test]
    fn a_key_of_the_top_level_in_a_section_is_sent_there() {
        let text = br#"{ "defaults": { "run_on_start": true }, "services": [] }"#;
        let errors = parse(text, Path::new("/renew.json")).map(drop).unwrap_err();
        let said = format!("{errors:?}");
        assert!(said.contains("it belongs at the top of the file"), "{said}");
    }
}
