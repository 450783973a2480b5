//! Recognises the compose files of a repository that are not meant to run: templates, archives,
//! and the parts that an `include` has switched off.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::tree::{Tree, folder_of, name_of, words_of};
use renew_base::sys::disk::path::normal;

/// The names of folders whose stacks do not run.
struct Kind {
    /// What such a folder is.
    noun: &'static str,
    /// Its whole name.
    names: &'static [&'static str],
    /// The last word of its name. `archive` is none: `mail-archive` is an application.
    endings: &'static [&'static str],
    /// The first word of its name.
    beginnings: &'static [&'static str],
}

const KINDS: [Kind; 3] = [
    Kind {
        noun: "a template",
        names: &["example", "examples", "sample", "samples", "skel", "skeleton", "boilerplate"],
        endings: &["template", "templates", "example", "sample", "tmpl"],
        beginnings: &["template"],
    },
    Kind {
        noun: "an archive",
        names: &["archive", "archives", "graveyard", "trash"],
        endings: &[
            "old",
            "bak",
            "archived",
            "deprecated",
            "disabled",
            "inactive",
            "obsolete",
            "retired",
            "unused",
            "decommissioned",
        ],
        beginnings: &["old", "archived", "deprecated", "disabled"],
    },
    Kind {
        noun: "a test",
        names: &["test", "tests", "testdata", "fixtures", "e2e"],
        endings: &[],
        beginnings: &[],
    },
];

/// The folders in which package managers keep libraries.
const VENDORED: &[&str] = &[
    "vendor",
    "vendored",
    "node_modules",
    "bower_components",
    "site-packages",
    "third_party",
    "third-party",
];

/// The reason why the path of a folder shows that its stack does not run.
pub fn by_name(folder: &Path) -> Option<String> {
    folder.ancestors().find_map(|part| {
        let (name, mut words) = (name_of(part), words_of(part));
        // A number only sorts the folder.
        words.retain(|word| word.parse::<u32>().is_err());
        let (first, last) = (words.first()?.as_str(), words.last()?.as_str());
        let kind = KINDS.iter().find(|kind| {
            words.len() == 1 && kind.names.contains(&first)
                || kind.endings.contains(&last)
                || kind.beginnings.contains(&first)
        });
        let noun =
            kind.map(|kind| kind.noun).or(VENDORED.contains(&name).then_some("the code of others"));
        let by_kind = noun.map(|noun| format!("{name} looks like {noun}"));
        by_kind.or_else(|| name.starts_with('_').then(|| format!("{name} begins with `_`")))
    })
}

/// Finds the `files` that another one has switched off, each with that one: they are commented out
/// of its `include`, or lie beside the parts that it includes from below its folder.
pub fn switched_off<'t>(tree: &Tree, files: &[&'t PathBuf]) -> BTreeMap<&'t PathBuf, &'t PathBuf> {
    let mut off = BTreeMap::new();
    for whole in files {
        let (home, text) = (folder_of(whole), tree.text(whole));
        let commented: Vec<PathBuf> =
            text.lines().filter_map(|it| commented_part(home, it)).collect();
        let parts = tree.included_by(whole);
        let folders = parts.iter().map(|part| folder_of(part));
        let folders: Vec<&Path> =
            folders.filter(|it| it.starts_with(home) && *it != home).collect();
        for file in files.iter().filter(|file| *file != whole && !parts.contains(file)) {
            let own = folder_of(file);
            let is_beside = own != home && folders.iter().any(|it| it.parent() == own.parent());
            if is_beside || commented.contains(file) {
                off.insert(*file, *whole);
            }
        }
    }
    off
}

/// The path in a line such as `# - parts/chat/compose.yaml`, in a file of the folder `home`.
fn commented_part(home: &Path, line: &str) -> Option<PathBuf> {
    let comment = line.trim_start().strip_prefix('#')?.trim_start_matches(['#', ' ', '\t']);
    let item = comment.strip_prefix("- ")?.trim_start().trim_start_matches("path:");
    Some(normal(&home.join(item.split_whitespace().next()?.trim_matches(['"', '\'']))))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_names_that_say_so_switch_a_folder_off() {
        for folder in [
            "archive/x",
            "apps/_draft",
            "Templates/a/b",
            "apps/wiki.old",
            "apps/00-template",
            "old-stacks/db",
            "x/examples",
            "apps/wiki_disabled",
            "tests/smoke",
        ] {
            assert!(super::by_name(folder.as_ref()).is_some(), "{folder}");
        }
        for folder in [
            "",
            "attic/db",
            "apps/archivebox",
            "mail-archive",
            "example.org/web",
            "backups",
            "speed-test",
            "gold",
            "2048",
        ] {
            assert_eq!(super::by_name(folder.as_ref()), None, "{folder}");
        }
    }
}
