//! Reads the plain values of a YAML file, well enough to recognise a stack without compose. Follows
//! no alias, and never fails: compose has the last word.

/// Values below longer paths are of no interest.
const PATH_BYTES_MAX: usize = 256;

/// The scalars of a document, each after the keys that lead to it. Lists add no key.
#[derive(Default)]
pub struct Yaml {
    scalars: Vec<Scalar>,
    /// The number of the line that is being read.
    line: usize,
}

/// One value, which is empty for a key with a collection below it.
pub(crate) struct Scalar {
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
            while rest.starts_with(['&', '!']) {
                rest = rest.split_once(' ').map_or("", |(_, value)| value.trim_start());
            }
            let path: Vec<&str> = open.iter().map(|(_, key)| *key).collect();
            if rest.starts_with(['|', '>']) {
                let is_inside = |(next, _): &(&str, usize)| {
                    next.is_empty() || next.len() - next.trim_start().len() > indent
                };
                while lines.next_if(is_inside).is_some() {}
            } else if rest.starts_with(['[', '{']) {
                let (mut flow, mut depth) = (rest.to_owned(), nesting(rest));
                while let Some((next, _)) = lines.next_if(|_| depth > 0) {
                    depth += nesting(next);
                    flow.extend([" ", next]);
                }
                yaml.add_flow(path, &flow);
            } else {
                yaml.add(&path, scalar(rest));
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
    pub(crate) fn scalars(&self) -> &[Scalar] {
        &self.scalars
    }

    /// The paths under the `include` of a compose file.
    pub(crate) fn included(&self) -> Vec<&str> {
        [self.values(&["include"]), self.values(&["include", "path"])].concat()
    }

    /// Returns true if a compose service has an image, or may inherit one.
    pub(crate) fn has_image(&self, service: &str) -> bool {
        self.keys(&["services", service])
            .iter()
            .any(|key| ["image", "build", "extends", "<<"].contains(key))
    }

    /// Returns true for a compose file that can be a stack by itself, unlike an override or other YAML.
    pub(crate) fn is_stack(&self) -> bool {
        self.keys(&["services"]).iter().any(|name| self.has_image(name))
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
            let word = scalar(&text[from..at]);
            from = at + 1;
            match c {
                ':' => path.push(word),
                '{' | '[' => depths.push(path.len()),
                _ => {
                    self.add(&path, word);
                    if c != ',' {
                        depths.pop();
                    }
                    path.truncate(depths.last().copied().unwrap_or_default());
                }
            }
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

/// The lines of a YAML file. A carriage return ends one, also without a line feed.
pub(crate) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.trim_start_matches('\u{feff}').lines().flat_map(|line| line.split('\r'))
}

/// The characters outside of quotes, with their offsets. Only a word can begin with a quote.
fn unquoted(text: &str) -> impl Iterator<Item = (usize, char)> {
    let (mut quote, mut before) = (None, ' ');
    text.char_indices().filter(move |(_, c)| {
        let was_quoted = quote.is_some();
        quote = match quote {
            None => Some(*c).filter(|c| "'\"".contains(*c) && " \t[{,:".contains(before)),
            Some(open) => Some(open).filter(|open| open != c || (*open, before) == ('"', '\\')),
        };
        before = *c;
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
    use super::Yaml;

    #[test]
    fn every_spelling_of_a_document_has_the_same_values() {
        for text in [
            "name: shop # a: b\ninclude:\n- a.yml\n- path: b.yml\n  env_file: c\nservices:\n\n  \
             web: &web\n    command: |\n      image: no\n\n      it's\n    image: \"r:5/w#1\"\n  db:\n",
            "\u{feff}'name': 'shop'\r\ninclude: [a.yml, {path: [b.yml]}]\r\nservices:\r\n  \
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
