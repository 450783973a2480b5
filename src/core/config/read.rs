//! Typed access to the document, one call per field. The field table gives type, bounds and
//! default. Errors go to the sink, and reading continues.

use std::borrow::Cow;
use std::collections::HashSet;
use std::time::Duration;

use super::field_type::{DefaultValue, FieldType};
use super::json::{Node, Value};
use super::unknown_keys::join;
use crate::config::diagnostic::Sink;
use crate::config::fields;
use crate::config::value::{ValueError, duration, number, plain, size};

/// Reads the fields of one object of the document.
#[derive(Debug)]
pub struct Reader<'a, 's> {
    own: &'a Node<'a>,
    shown: String,
    defaults: Option<&'a Node<'a>>,
    field_table_prefix: &'static str,
    /// The keys that count as absent.
    ignored: Vec<String>,
    /// The collector of errors and warnings.
    pub sink: &'s mut Sink,
}

/// A value that is in the document.
#[derive(Debug, Clone)]
pub struct Found<'a> {
    /// The value.
    pub node: &'a Node<'a>,
    /// Its key path.
    pub path: String,
}

impl<'a> Found<'a> {
    /// The items of a list. One text that stands for a list keeps the path of the list.
    pub fn items(&self) -> impl Iterator<Item = Found<'a>> {
        let is_one_text = self.is_one_text();
        self.node.items().iter().enumerate().map(move |(index, node)| {
            let index = if is_one_text { String::new() } else { format!("[{index}]") };
            Found { node, path: format!("{}{index}", self.path) }
        })
    }

    /// Returns true for a list that was written as one text, without brackets.
    fn is_one_text(&self) -> bool {
        self.node.items().first().is_some_and(|item| item.offset == self.node.offset)
    }
}

impl<'a, 's> Reader<'a, 's> {
    /// Reads the top of the document.
    pub fn of_document(root: &'a Node<'a>, sink: &'s mut Sink) -> Reader<'a, 's> {
        Reader {
            own: root,
            shown: String::new(),
            defaults: None,
            field_table_prefix: "",
            ignored: Vec::new(),
            sink,
        }
    }

    /// Reads one entry of a list, with `defaults` behind it.
    pub fn of_entry(
        entry: Found<'a>,
        defaults: Option<&'a Node<'a>>,
        field_table_prefix: &'static str,
        sink: &'s mut Sink,
    ) -> Reader<'a, 's> {
        Reader {
            own: entry.node,
            shown: entry.path,
            defaults,
            field_table_prefix,
            ignored: Vec::new(),
            sink,
        }
    }

    /// Lets some keys count as absent.
    pub fn ignoring(self, ignored: Vec<String>) -> Self {
        Reader { ignored, ..self }
    }

    /// The key path of the object itself.
    pub fn path(&self) -> &str {
        &self.shown
    }

    /// The byte offset of the object itself.
    pub fn offset(&self) -> usize {
        self.own.offset
    }

    /// The value of a key: the object's own, else that of `defaults`.
    pub fn find(&self, key: &str) -> Option<Found<'a>> {
        let own = dig(self.own, &self.shown, key);
        let found = own.or_else(|| self.defaults.and_then(|node| dig(node, "defaults", key)));
        found.filter(|_| self.ignored.iter().all(|it| it != key))
    }

    /// The objects a key may hold, the object's own first, each with its path: for maps that merge.
    pub fn find_both(&self, key: &str) -> Vec<Found<'a>> {
        let own = dig(self.own, &self.shown, key);
        let other = self.defaults.and_then(|node| dig(node, "defaults", key));
        own.into_iter().chain(other).collect()
    }

    /// A text that may be left out.
    pub fn optional<T>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, ValueError>,
    ) -> Option<T> {
        let found = self.find(key)?;
        self.parse(key, &found, parse)
    }

    /// A text with a default in the table.
    pub fn text<T: Default>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, ValueError>,
    ) -> T {
        let default_value = self.default_value(key);
        self.optional(key, &parse).or_else(|| parse(default_value).ok()).unwrap_or_default()
    }

    /// A duration with its bounds and default in the table.
    pub fn duration(&mut self, key: &str) -> Duration {
        let least = match self.kind(key) {
            FieldType::Duration(least) => least,
            _ => Duration::ZERO,
        };
        self.text(key, |text| {
            let found = duration::parse(text)?;
            match found < least {
                true => Err(format!("must be at least {}", duration::show(least)).into()),
                false => Ok(found),
            }
        })
    }

    /// A size in bytes: text with a unit, or a plain number.
    pub fn size(&mut self, key: &str) -> u64 {
        let default_value = self.default_value(key);
        let bytes = self.find(key).and_then(|found| match &found.node.value {
            Value::Number(number) => number::whole(number).or_else(|| self.mismatch(key, &found)),
            _ => self.parse(key, &found, size::parse),
        });
        bytes.or_else(|| size::parse(default_value).ok()).unwrap_or_default()
    }

    /// `true` or `false`, if the key is present.
    pub fn flag(&mut self, key: &str) -> Option<bool> {
        let found = self.find(key)?;
        let flag = match &found.node.value {
            Value::Bool(flag) => Some(*flag),
            Value::Text(text) => text.trim().to_ascii_lowercase().parse().ok(),
            _ => None,
        };
        flag.or_else(|| self.mismatch(key, &found))
    }

    /// `true` or `false` with its default in the table.
    pub fn flag_or_default(&mut self, key: &str) -> bool {
        let default_value = self.default_value(key) == "true";
        self.flag(key).unwrap_or(default_value)
    }

    /// A whole number within the bounds of the table, if the key is present.
    pub fn count(&mut self, key: &str) -> Option<u64> {
        let found = self.find(key)?;
        let number = match &found.node.value {
            Value::Number(number) => *number,
            Value::Text(text) if number::whole(text).is_some() => text.trim(),
            _ => return self.mismatch(key, &found),
        };
        let (min, max) = match self.kind(key) {
            FieldType::Count(min, max) => (min, max),
            _ => (0, u64::MAX),
        };
        let within = number::whole(number).filter(|count| (min..=max).contains(count));
        self.check(
            &found,
            within.ok_or_else(|| {
                format!("{number} is not a whole number from {min} to {max}").into()
            }),
        )
    }

    /// A whole number with its default in the table.
    pub fn count_or_default(&mut self, key: &str) -> u64 {
        let default_value = self.default_value(key).parse().unwrap_or_default();
        self.count(key).unwrap_or(default_value)
    }

    /// A list of texts, if the key is present. Items that do not parse are reported and left out.
    pub fn list<T>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, ValueError>,
    ) -> Option<Vec<T>> {
        let found = self.find(key)?;
        let Value::List(items) = &found.node.value else { return self.mismatch(key, &found) };
        let is_command_line = key.ends_with("command") && found.is_one_text();
        let mut values = Vec::with_capacity(items.len());
        for item in found.items() {
            let result = match item.node.text() {
                Some(text) if is_command_line && text.contains(char::is_whitespace) => {
                    Err(ValueError::new(
                        "is one text with spaces: a program with arguments, or one path?",
                        "no shell splits it: write a list, like [\"program\", \"argument\"]",
                    ))
                }
                Some(text) => parse(text),
                None => Err(format!("expected text, found {}", item.node.noun()).into()),
            };
            values.extend(self.check(&item, result));
        }
        Some(values)
    }

    /// A list of texts without duplicates.
    pub fn set<T>(
        &mut self,
        key: &str,
        parse: impl Fn(&str) -> Result<T, ValueError>,
    ) -> Option<Vec<T>> {
        let found = self.find(key)?;
        let mut seen = HashSet::new();
        for item in found.items() {
            if item.node.text().is_some_and(|text| !seen.insert(text)) {
                self.check::<()>(&item, Err("is listed twice".into()));
            }
        }
        self.list(key, parse)
    }

    /// The entries of a list of objects. Other entries were reported by `unknown_keys`.
    pub fn objects(&mut self, key: &str) -> Vec<Found<'a>> {
        let Some(found) = self.find(key) else { return Vec::new() };
        if !matches!(found.node.value, Value::List(_)) {
            return self.mismatch(key, &found).unwrap_or_default();
        }
        found.items().filter(|item| matches!(item.node.value, Value::Object(_))).collect()
    }

    /// Reports a key that must be there and is not.
    pub fn missing(&mut self, key: &str) {
        let (offset, path) = (self.offset(), join(&self.shown, key));
        self.sink.error(offset, path, "is required");
    }

    /// Reads a program and its arguments.
    pub fn command(&mut self, key: &str) -> Option<Vec<String>> {
        let words = self.list(key, |text| plain(text).map(str::to_owned))?;
        let found = self.find(key)?;
        let Some(program) = found.items().next() else {
            let problem = ValueError::new("is empty", "name a program and its arguments");
            return self.check(&found, Err(problem));
        };
        // A path may have a space.
        let parts = program.node.text().and_then(|text| text.split_once(' '));
        if parts.is_some_and(|(first, rest)| !first.contains('/') || rest.starts_with(['-', '/'])) {
            let hint = "no shell splits it: give each word its own string, like [\"sops\", \"-d\"]";
            let problem = ValueError::new("is taken as the name of one program", hint);
            self.sink.warning(program.node.offset, program.path, problem);
        }
        Some(words)
    }

    /// Returns the parsed value, or reports the error at its position in the text.
    pub fn check<T>(&mut self, found: &Found, result: Result<T, ValueError>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(problem) => {
                let inner = match (&found.node.value, problem.within) {
                    (Value::Text(Cow::Borrowed(_)), Some(within)) => within + 1,
                    _ => 0,
                };
                let problem = ValueError { within: None, ..problem };
                self.sink.error(found.node.offset + inner, found.path.clone(), problem);
                None
            }
        }
    }

    fn parse<T>(
        &mut self,
        key: &str,
        found: &Found,
        parse: impl Fn(&str) -> Result<T, ValueError>,
    ) -> Option<T> {
        let result = match &found.node.value {
            Value::Text(text) => parse(text),
            // A port, or a duration of zero. Any other duration is told that it lacks a unit.
            Value::Number(number)
                if matches!(self.kind(key), FieldType::Address | FieldType::Duration(_)) =>
            {
                parse(number)
                    .map_err(|error| ValueError { message: self.expected(key, found), ..error })
            }
            _ => return self.mismatch(key, found),
        };
        self.check(found, result)
    }

    fn mismatch<T>(&mut self, key: &str, found: &Found) -> Option<T> {
        self.check(found, Err(self.expected(key, found).into()))
    }

    fn expected(&self, key: &str, found: &Found) -> String {
        format!("expected {}, found {}", self.kind(key).noun(), found.node.noun())
    }

    fn kind(&self, key: &str) -> FieldType {
        let path = format!("{}{key}", self.field_table_prefix);
        fields::find(&path).map_or(FieldType::Text, |field| field.kind)
    }

    /// The default of a field as the table writes it; empty if there is none.
    pub fn default_value(&self, key: &str) -> &'static str {
        let path = format!("{}{key}", self.field_table_prefix);
        match fields::find(&path).map(|field| field.default_value) {
            Some(DefaultValue::Is(text)) => text,
            _ => "",
        }
    }
}

/// Follows a dotted key through objects.
fn dig<'a>(node: &'a Node<'a>, path: &str, key: &str) -> Option<Found<'a>> {
    let mut at = node;
    for part in key.split('.') {
        at = at.get(part)?;
    }
    let dot = if path.is_empty() { "" } else { "." };
    Some(Found { node: at, path: format!("{path}{dot}{key}") })
}
