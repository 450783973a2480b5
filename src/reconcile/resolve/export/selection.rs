//! Which files of a large repository compose can come to read: those whose names stand in what is read
//! before. It takes too many rather than too few, and changes nothing.

use std::collections::BTreeSet;
use std::path::Path;

use crate::config::Service;
use crate::sys::fs::read_bounded;

/// What separates the names in a compose file, an env file or a script.
const BETWEEN: &[char] = &[
    ' ', '\t', '\r', '\n', '"', '\'', ',', '[', ']', '{', '}', '(', ')', '/', ':', '=', '$', '&',
    '*', '|', ';', '<', '>', '`',
];

/// What is read though nobody names it.
const UNNAMED: &[&str] = &[".env", ".gitattributes"];

/// No env file is larger.
const ENV_BYTES_MAX: u64 = 1 << 20;

/// Where names are made of variables in more ways than this, any file may be meant.
const AROUND_MAX: usize = 1_000;

/// The names that were met so far.
#[derive(Debug, Default)]
pub struct Wanted {
    words: BTreeSet<String>,
    /// How names begin and end whose middle is a variable.
    around_variables: BTreeSet<(String, String)>,
}

impl Wanted {
    /// What is read first: the files that services name, and what compose reads without being told. `here` is
    /// the folder of the working tree from which services name them.
    #[must_use]
    pub fn by(services: &[Service], here: &Path) -> Wanted {
        let mut wanted = Wanted::default();
        UNNAMED.iter().for_each(|name| wanted.learn(name));
        let mut beside = BTreeSet::new();
        for service in services {
            let scripts = service.pre_script.iter().chain(&service.clean_script);
            for file in service.stacks.iter().flatten().chain(scripts) {
                wanted.learn(&file.to_string_lossy());
                beside.insert(here.join(file).with_file_name(".env"));
            }
            beside.extend(service.env_file.clone());
        }
        // Values of variables may be names of files.
        for path in beside {
            let text = read_bounded(&path, ENV_BYTES_MAX).unwrap_or_default();
            wanted.learn(&String::from_utf8_lossy(&text));
        }
        wanted
    }

    /// Learns the names in a text.
    pub fn learn(&mut self, text: &str) {
        // The default of a variable comes after `:-` and the like.
        let words = text.split(BETWEEN).map(|word| word.trim_start_matches(['-', '?', '+']));
        for word in words.filter(|word| !word.is_empty()) {
            if !self.words.contains(word) {
                self.words.insert(word.to_owned());
            }
        }
        for path in text.split([' ', '\t', '\r', '\n', '"', '\'', ',', '[', ']']) {
            self.learn_variable(path);
        }
    }

    /// `conf/app-${STAGE}.env` may mean every name that begins with `app-` and ends with `.env`.
    fn learn_variable(&mut self, path: &str) {
        let Some((before, _)) = path.split_once('$') else { return };
        let behind = path.rsplit_once('$').map_or("", |(_, last)| last);
        let behind = match behind.split_once('}') {
            Some((_, behind)) => behind,
            None => behind.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_'),
        };
        let name = |part: &str| part.rsplit('/').next().unwrap_or_default().to_owned();
        // A variable that stands for a folder says nothing of the name, which is a word then.
        let around = (name(before), name(behind));
        // `${SECONDS}s` is a number with its unit.
        let is_name = !around.0.is_empty() || around.1.contains('.');
        if !behind.contains('/') && is_name {
            self.around_variables.insert(around);
        }
    }

    /// Whether a file may be meant by what was learned.
    #[must_use]
    pub fn may_mean(&self, path: &str) -> bool {
        let name = path.rsplit('/').next().unwrap_or(path);
        let is_known = |part: &str| part.is_empty() || self.words.contains(part);
        self.around_variables.len() > AROUND_MAX
            || name.split(BETWEEN).all(|part| is_known(part.trim_start_matches(['-', '?', '+'])))
            || self.around_variables.iter().any(|(before, behind)| {
                name.len() >= before.len() + behind.len()
                    && name.starts_with(before.as_str())
                    && name.ends_with(behind.as_str())
            })
    }
}

#[cfg(test)]
mod tests {
    use super::Wanted;

    #[test]
    fn files_that_may_be_read_are_known_by_their_names() {
        let mut wanted = Wanted::default();
        assert!(!wanted.may_mean("a.env"));
        wanted.learn(
            "include: [more/base.yml, {path: 'x y.yml'}]\nenv_file:\n- conf/app-${STAGE:-test}.env\n\
             - ${DIR}/site.env\n- ${FILE:-default.env}\n- $A.cfg\nextends: {file: ../common.yaml}\n",
        );
        wanted.learn("FILE=by-value.conf\n");
        wanted.learn(". \"$(dirname \"$0\")/lib.sh\"\n");
        for path in [
            "deep/more/base.yml",
            "x y.yml",
            "app-prod.env",
            "app-.env",
            "any/site.env",
            "default.env",
            "b.cfg",
            "common.yaml",
            "by-value.conf",
            "lib.sh",
        ] {
            assert!(wanted.may_mean(path), "{path}");
        }
        for path in
            ["base.yaml", "y.yml2", "prod.env", "photo.jpg", "data/0001.json", "site.env.bak"]
        {
            assert!(!wanted.may_mean(path), "{path}");
        }
        let many = (0..=1000).map(|number| format!("- {number}-of-$A\n"));
        wanted.learn(&many.collect::<String>());
        assert!(wanted.may_mean("photo.jpg"), "nobody compares all files with all of these");
    }
}
