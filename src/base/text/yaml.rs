//! Reads the values of a YAML file, well enough to recognise a stack without compose. Compose has
//! the last word, so the content of a text that cannot be read here is unknown, and never empty.

mod plain;
#[cfg(test)]
mod tests;
mod tree;
mod walk;

use std::collections::BTreeSet;

pub use plain::{Word, lines, words};
use tree::Tree;
use walk::Walk;
pub use walk::{Scalar, Shape};

/// The keys by which a compose service has an image, or may inherit one.
const IMAGE_KEYS: [&str; 3] = ["image", "build", "extends"];

/// The scalars of a text, each after the keys that lead to it. Lists add no key.
#[derive(Debug)]
pub struct Yaml {
    scalars: Vec<Scalar>,
}

/// The result for a text that has an error or exceeds a bound.
#[derive(Debug)]
pub struct Incomplete<T = Yaml>(T);

impl<T> Incomplete<T> {
    /// The part that could be read. It shows what the text has, but not what it lacks.
    pub fn known_part(self) -> T {
        self.0
    }
}

impl Yaml {
    /// Reads a text whose documents are laid over each other, as compose does.
    ///
    /// # Errors
    /// Fails if a part of the text is unknown.
    pub fn read(text: &str) -> Result<Yaml, Incomplete> {
        let tree = Tree::parse(text);
        let (mut walk, mut documents) = (Walk::new(&tree), Vec::new());
        // The last document comes first, since its tags take values out of the earlier ones.
        for top in tree.documents.iter().rev() {
            documents.push(walk.document(*top));
            walk.apply_tags();
        }
        let yaml = Yaml { scalars: documents.into_iter().rev().flatten().collect() };
        if walk.is_whole { Ok(yaml) } else { Err(Incomplete(yaml)) }
    }

    /// Reads each document of a text by itself.
    ///
    /// # Errors
    /// Fails if a part of the text is unknown.
    pub fn read_each(text: &str) -> Result<Vec<Yaml>, Incomplete<Vec<Yaml>>> {
        let tree = Tree::parse(text);
        let mut walk = Walk::new(&tree);
        let all = tree.documents.iter().map(|top| Yaml { scalars: walk.document(*top) }).collect();
        if walk.is_whole { Ok(all) } else { Err(Incomplete(all)) }
    }

    /// The values at exactly this path. A text of several lines is no name, and is left out.
    pub fn values(&self, path: &[&str]) -> Vec<&str> {
        let found = self.scalars.iter().filter(|it| it.keys == path);
        let values = found.map(|it| it.value.trim_matches('\n'));
        values.filter(|it| !it.is_empty() && !it.contains('\n')).collect()
    }

    /// The last value at this path, since a later document wins.
    pub fn value(&self, path: &[&str]) -> Option<&str> {
        self.values(path).pop()
    }

    /// The keys of the mapping at this path.
    pub fn keys(&self, path: &[&str]) -> Vec<&str> {
        let paths = self.scalars.iter().map(|it| &it.keys);
        let below = paths.filter(|keys| keys.get(..path.len()).is_some_and(|it| it == path));
        let mut seen = BTreeSet::new();
        let keys = below.filter_map(|keys| Some(keys.get(path.len())?.as_str()));
        keys.filter(|key| seen.insert(*key)).collect()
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
        self.services_with_image().any(|name| name == service)
    }

    fn is_stack(&self) -> bool {
        self.services_with_image().next().is_some()
            || self.included().iter().any(|it| it.ends_with("ml") && !it.contains('*'))
    }

    fn services_with_image(&self) -> impl Iterator<Item = &str> {
        self.scalars.iter().filter_map(|it| {
            let [section, name, key] = &it.keys[..] else { return None };
            (section == "services" && IMAGE_KEYS.contains(&key.as_str())).then_some(name.as_str())
        })
    }
}

/// Returns true if a text has `services` or `include` at its top, or seems to have `services` in a
/// part that cannot be read.
pub fn may_be_stack(text: &str) -> bool {
    let read = Yaml::read(text);
    let is_unindented = |line: &&str| !line.starts_with([' ', '\t', '#']);
    let seems_to =
        read.is_err() && lines(text).filter(is_unindented).any(|line| line.contains("services"));
    let yaml = read.unwrap_or_else(Incomplete::known_part);
    // The settings of other programs have a list there, which compose refuses.
    !yaml.scalars.iter().any(|it| it.keys == ["services"] && it.shape == Shape::List)
        && (seems_to || yaml.keys(&[]).iter().any(|key| ["services", "include"].contains(key)))
}

/// Returns true for a compose file that can be a stack by itself, unlike an override or other YAML.
/// If a part of it is unknown, a sign of an image is enough, so that compose gets to judge it.
pub fn seems_stack(text: &str) -> bool {
    match Yaml::read(text) {
        Ok(yaml) => yaml.is_stack(),
        Err(Incomplete(known)) => {
            let gives_image = |word: Word<'_>| word.key.is_some_and(|it| IMAGE_KEYS.contains(&it));
            known.is_stack() || may_be_stack(text) && words(text).into_iter().any(gives_image)
        }
    }
}
