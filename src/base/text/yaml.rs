//! Reads the plain values of a YAML file, well enough to recognise a stack without compose. Merges
//! nothing, and never fails: compose has the last word.

use std::collections::BTreeMap;

/// The most bytes that aliases may copy, since each can double a document.
const COPIED_BYTES_MAX: usize = 1 << 20;
/// Values below longer paths are of no interest.
const PATH_BYTES_MAX: usize = 256;

/// The scalars of a document, each after the keys that lead to it. Lists add no key.
#[derive(Default)]
pub struct Yaml {
    scalars: Vec<Scalar>,
    /// The number of the line that is being read.
    line: usize,
    /// The position of the first scalar of each anchor.
    anchors: BTreeMap<String, usize>,
    /// The size of what aliases have copied so far.
    copied_bytes: usize,
}

/// One value, which is empty for a key with a collection below it.
pub struct Scalar {
    pub keys: Vec<String>,
    pub value: String,
    /// The number of its line, from 1.
    pub line: usize,
}

impl Yaml {
    /// Reads one document.
    pub fn read(text: &str) -> Yaml {
        let (mut yaml, mut open) = (Yaml::default(), Vec::<(usize, &str)>::new());
        let mut lines = lines(text).map(code_of).zip(1..).peekable();
        while let Some((line, number)) = lines.next() {
            yaml.line = number;
            let mut rest = line.trim_start();
            while let Some(item) = rest.strip_prefix("- ") {
                rest = item.trim_start();
            }
            if rest.is_empty() {
                continue;
            }
            let indent = line.len() - rest.len();
            open.retain(|(outer, _)| *outer < indent);
            let colon = unquoted(rest).find(|(at, _)| ends_key(rest, *at));
            if let Some((at, _)) = colon.filter(|_| !rest.starts_with(['[', '{'])) {
                open.push((indent, scalar(&rest[..at])));
                rest = rest[at + 1..].trim_start();
            }
            rest = yaml.take_properties(rest);
            let path: Vec<&str> = open.iter().map(|(_, key)| *key).collect();
            if rest.starts_with(['|', '>']) {
                let is_inside = |(next, _): &(&str, usize)| {
                    next.is_empty() || next.len() - next.trim_start().len() > indent
                };
                let mut block = Vec::new();
                while let Some((next, _)) = lines.next_if(is_inside) {
                    block.push(next.trim());
                }
                block.retain(|line| !line.is_empty());
                // A text of several lines is no name.
                yaml.add(&path, if let [only] = block[..] { only } else { "" });
            } else if rest.starts_with(['[', '{']) {
                let (mut flow, mut depth) = (rest.to_owned(), nesting(rest));
                while let Some((next, _)) = lines.next_if(|_| depth > 0) {
                    depth += nesting(next);
                    flow.extend([" ", next]);
                }
                yaml.add_flow(path, &flow);
            } else {
                yaml.add_word(&path, rest);
            }
        }
        yaml
    }

    /// The values at exactly this path.
    pub fn values(&self, path: &[&str]) -> Vec<&str> {
        let found = self.scalars.iter().filter(|it| it.keys == path && !it.value.is_empty());
        found.map(|it| it.value.as_str()).collect()
    }

    /// All values, in the order of the text.
    pub fn scalars(&self) -> &[Scalar] {
        &self.scalars
    }

    /// The paths under the `include` of a compose file.
    pub fn included(&self) -> Vec<&str> {
        [self.values(&["include"]), self.values(&["include", "path"])].concat()
    }

    /// Returns true if a compose service has an image, or may inherit one.
    pub fn has_image(&self, service: &str) -> bool {
        self.keys(&["services", service])
            .iter()
            .any(|key| ["image", "build", "extends", "<<"].contains(key))
    }

    /// Returns true for a compose file that can be a stack by itself, unlike an override or other YAML.
    pub fn is_stack(&self) -> bool {
        self.keys(&["services"]).iter().any(|name| *name == "<<" || self.has_image(name))
            || self.included().iter().any(|it| it.ends_with("ml") && !it.contains('*'))
    }

    /// The first value at this path.
    pub fn value(&self, path: &[&str]) -> Option<&str> {
        self.values(path).first().copied()
    }

    /// The keys of the mapping at this path.
    pub fn keys(&self, path: &[&str]) -> Vec<&str> {
        let below = self
            .scalars
            .iter()
            .map(|it| &it.keys)
            .filter(|keys| keys.get(..path.len()).is_some_and(|it| it == path));
        let mut keys: Vec<&str> =
            below.filter_map(|keys| Some(keys.get(path.len())?.as_str())).collect();
        keys.dedup();
        keys
    }

    /// Adds the values of a collection in brackets.
    fn add_flow<'t>(&mut self, mut path: Vec<&'t str>, text: &'t str) {
        let (mut depths, mut from) = (Vec::new(), 0);
        for (at, c) in unquoted(text).filter(|(at, c)| "{[,]}".contains(*c) || ends_key(text, *at))
        {
            let word = self.take_properties(text[from..at].trim());
            from = at + 1;
            match c {
                ':' => path.push(scalar(word)),
                '{' | '[' => {
                    self.add(&path, "");
                    depths.push(path.len());
                }
                _ => {
                    self.add_word(&path, word);
                    if c != ',' {
                        depths.pop();
                    }
                    path.truncate(depths.last().copied().unwrap_or_default());
                }
            }
        }
    }

    /// Notes the anchor at the start of a value, and returns what follows it and the tag.
    fn take_properties<'t>(&mut self, mut text: &'t str) -> &'t str {
        while text.starts_with(['&', '!']) {
            let (property, rest) = text.split_once([' ', '\t']).unwrap_or((text, ""));
            if let Some(name) = property.strip_prefix('&') {
                self.anchors.insert(name.to_owned(), self.scalars.len());
            }
            text = rest.trim_start();
        }
        text
    }

    /// Adds a scalar, or the scalar or mapping that an alias stands for.
    fn add_word(&mut self, path: &[&str], word: &str) {
        let anchor = word.strip_prefix('*').and_then(|name| self.anchors.get(name));
        let Some((first, later)) = anchor.and_then(|at| self.scalars[*at..].split_first()) else {
            return self.add(path, scalar(word));
        };
        let below = later
            .iter()
            .take_while(|it| first.value.is_empty() && it.keys.starts_with(&first.keys));
        let mut copies = Vec::new();
        for Scalar { keys, value, .. } in [first].into_iter().chain(below) {
            if self.copied_bytes > COPIED_BYTES_MAX {
                break;
            }
            self.copied_bytes += PATH_BYTES_MAX + value.len();
            copies.push((keys[first.keys.len()..].to_vec(), value.clone()));
        }
        self.add(path, "");
        for (keys, value) in &copies {
            let keys = path.iter().copied().chain(keys.iter().map(String::as_str));
            self.add(&Vec::from_iter(keys), value);
        }
    }

    fn add(&mut self, path: &[&str], value: &str) {
        if path.iter().take(PATH_BYTES_MAX).map(|key| key.len() + 1).sum::<usize>() < PATH_BYTES_MAX
        {
            let keys = path.iter().map(|key| (*key).to_owned()).collect();
            self.scalars.push(Scalar { keys, value: value.to_owned(), line: self.line });
        }
    }
}

/// Returns true if a text has `services` or `include` at its top, even in a spelling that [`Yaml`] misreads.
pub fn may_be_stack(text: &str) -> bool {
    // This leaves the ASCII of a text in UTF-16.
    let text = text.replace(['\0', '\u{fffd}'], "");
    let code = Vec::from_iter(lines(&text).map(code_of).filter(|line| !line.is_empty()));
    // The settings of other programs have a list there, which compose refuses.
    if code
        .array_windows()
        .any(|[line, next]| *line == "services:" && next.trim_start().starts_with("- "))
    {
        return false;
    }
    code.iter().any(|line| !line.starts_with([' ', '\t']) && line.contains("services"))
        || Yaml::read(&text).keys(&[]).iter().any(|key| ["services", "include", "<<"].contains(key))
}

/// The lines of a YAML file. A carriage return ends one, also without a line feed.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r'))
}

/// The characters outside of quotes, with their offsets. Only a word can begin with a quote.
fn unquoted(text: &str) -> impl Iterator<Item = (usize, char)> {
    let (mut quote, mut before) = (None, ' ');
    let mut has_just_closed = false;
    text.char_indices().filter(move |(_, c)| {
        let was_quoted = quote.is_some();
        quote = match quote {
            // Within single quotes, two stand for one.
            None if has_just_closed && *c == '\'' => Some(*c),
            None => Some(*c).filter(|c| "'\"".contains(*c) && " \t[{,:".contains(before)),
            Some(open) => Some(open).filter(|open| open != c || (*open, before) == ('"', '\\')),
        };
        before = *c;
        has_just_closed = was_quoted && quote.is_none();
        !was_quoted && quote.is_none()
    })
}

/// A line without its comment.
fn code_of(line: &str) -> &str {
    let begins_word = |at: usize| at == 0 || line[..at].ends_with([' ', '\t']);
    let comment = unquoted(line).find(|(at, c)| *c == '#' && begins_word(*at));
    line[..comment.map_or(line.len(), |(at, _)| at)].trim_end()
}

fn ends_key(text: &str, at: usize) -> bool {
    text[at..].strip_prefix(':').is_some_and(|rest| {
        rest.is_empty() || rest.starts_with([' ', '\t']) || text[..at].ends_with('"')
    })
}

/// The number of brackets that a line opens and does not close.
fn nesting(line: &str) -> i64 {
    unquoted(line).map(|(_, c)| i64::from("[{".contains(c)) - i64::from("]}".contains(c))).sum()
}

fn scalar(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}

#[cfg(test)]
mod tests {
    use super::{Yaml, may_be_stack};

    #[test]
    fn aliases_blocks_and_doubled_quotes_hide_no_value() {
        for text in [
            "x-n: &n shop\nx-d: &d\n  image: w\nx-e: 1\nname: *n\nservices:\n  web: *d\n",
            "x: [&n shop, &d {image: w}]\nname: *n\nservices: {web: *d}\n",
            "x-i: &i w\nx-s: &s\n  web: {image: *i}\nname: shop\nservices: *s\n",
            "name: |-\n  shop\nservices:\n  web:\n    image: >- # why\n      w\n\n",
            "x: ['it''s [', '']\nname: shop\nservices:\n  web:\n    image:\n      w\n",
        ] {
            let yaml = Yaml::read(text);
            assert!(yaml.is_stack(), "{text}");
            assert_eq!(yaml.values(&["name"]), ["shop"], "{text}");
            assert_eq!(yaml.values(&["services", "web", "image"]), ["w"], "{text}");
        }
    }

    #[test]
    fn aliases_that_double_each_other_end() {
        let levels = (0..60).map(|n| format!("k{n}: &a{} [*a{n}, *a{n}]\n", n + 1));
        assert!(Yaml::read(&levels.collect::<String>()).scalars().len() < 10_000);
    }

    #[test]
    fn a_stack_that_is_not_recognised_is_suspected() {
        for (text, expected) in [
            ("--- {services: {web: {image: w}}}", true),
            ("? services\n: web: {image: w}", true),
            ("x: &all\n  services: {web: {image: w}}\n<<: *all", true),
            ("include: ['${PART}']", true),
            ("\u{fffd}\u{fffd}s\0e\0r\0v\0i\0c\0e\0s\0:\0", true),
            ("services:\n  - name: a", false),
            ("# services\nhttp:\n  services:\n    web: {}", false),
        ] {
            assert_eq!(may_be_stack(text), expected, "{text}");
        }
    }

    #[test]
    fn every_spelling_of_a_document_has_the_same_values() {
        for text in [
            "name: shop # a: b\ninclude:\n- a.yml\n- path: b.yml\n  env_file: c\nservices:\n\n  \
             web: &web\n    command: |\n      image: no\n\n      it's\n    image: \"r:5/w#1\"\n  db:\n",
            "'name': 'shop'\r\ninclude: [a.yml, {path: [b.yml]}]\r\nservices:\r\n  \
             web: {command: 'a, image: no}', image: r:5/w#1}\r\n  db: {}\r\n",
            "name: shop\rinclude: [a.yml, {path: b.yml}]\rservices:\r  web:\r    image: r:5/w#1\r  db:\r",
            "{\"name\":\"shop\", \"include\": [\"a.yml\", {\"path\": \"b.yml\"}], # [\n\
             \"services\": {\n\"web\": {\"image\": \"r:5/w#1\"},\n\"db\": {}}}",
        ] {
            let yaml = Yaml::read(text);
            assert_eq!(yaml.value(&["name"]), Some("shop"), "{text}");
            assert_eq!(yaml.values(&["include"]), ["a.yml"], "{text}");
            assert_eq!(yaml.values(&["include", "path"]), ["b.yml"], "{text}");
            assert_eq!(yaml.keys(&["services"]), ["web", "db"], "{text}");
            assert_eq!(yaml.values(&["services", "web", "image"]), ["r:5/w#1"], "{text}");
            // No beginning of it may panic.
            text.char_indices().for_each(|(at, _)| drop(Yaml::read(&text[..at])));
        }
    }
}
