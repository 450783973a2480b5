//! Finds the lines at which compose files have `x-renew`, the block with renew's own settings.
//!
//! Messages about a setting name its file and line, and a block without effect is reported: one
//! that is misspelt, not at the top level, or in an included file. The resolved model has no line
//! numbers and lacks the blocks that compose drops, so this searches the text. It reads no disk.

use renew_base::text::yaml::{Incomplete, Scalar, Yaml, lines, words};
use renew_core::config::stack_settings::KEY;
use renew_core::state::record::settings::SettingsPlaces;

/// Searches files, given by name and text. Only the stack's own compose files count, not those that
/// they include or extend. Blocks without effect are listed as `dropped`.
pub fn find(
    files: impl Iterator<Item = (String, String)>,
    is_stack_file: impl Fn(&str) -> bool,
) -> Option<SettingsPlaces> {
    let mut places = SettingsPlaces::default();
    for (file, text) in files {
        let misspelt = (1..).zip(lines(&text)).filter(|(_, line)| is_misspelt(line));
        places.dropped.extend(misspelt.map(|(number, _)| (file.clone(), number)));
        if !text.to_ascii_lowercase().contains(KEY) {
            continue;
        }
        let read = Yaml::read(&text);
        let has_unknown_part = read.is_err();
        let (yaml, mut last_block) = (read.unwrap_or_else(Incomplete::known_part), None);
        // Each scalar comes with the `keys` that lead to it. `x-renew` may be one of those, or an
        // item of `labels`. A block has many scalars, and is noted only at the first.
        for Scalar { keys, value, line, .. } in yaml.scalars() {
            let label = keys.last().is_some_and(|key| key == "labels").then_some(value);
            let Some(depth) = keys.iter().chain(label).position(|key| is_renew_key(key)) else {
                continue;
            };
            let begins_block = last_block.replace(keys.get(..=depth)) != Some(keys.get(..=depth));
            if keys[0] == KEY && is_stack_file(&file) {
                places.blocks.extend(begins_block.then(|| (file.clone(), *line)));
                for length in 1..=keys.len() {
                    places.lines.entry(keys[..length].join(".")).or_insert(*line);
                }
            } else if begins_block {
                places.dropped.insert((file.clone(), *line));
            }
        }
        // The block may be in the unknown part, which compose then has to read.
        if has_unknown_part && last_block.is_none() && is_stack_file(&file) {
            let has_key =
                |line: &str| words(line).iter().any(|it| it.text.trim_end_matches(':') == KEY);
            let found = (1..).zip(lines(&text)).find(|(_, line)| has_key(line));
            places.blocks.extend(found.map(|(number, _)| (file, number)));
        }
    }
    Some(places).filter(|places| *places != SettingsPlaces::default())
}

/// Returns true for `x-renew` in any case, also as the start of a label such as `x-renew.a=b`.
fn is_renew_key(key: &str) -> bool {
    key.split(['.', '=']).next().is_some_and(|first| first.eq_ignore_ascii_case(KEY))
}

/// Returns true for a line with a top-level `x-` key that is one typing error away from `x-renew`.
fn is_misspelt(line: &str) -> bool {
    line.split_once(':').is_some_and(|(key, _)| {
        let key = key.trim_end();
        key.starts_with("x-")
            && key.len() <= KEY.len() + 1
            && strsim::damerau_levenshtein(&key.to_ascii_lowercase(), KEY) == 1
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_top_of_an_own_file_counts() {
        let own = "# x-renew: no\r\n'x-renew':\r\n  verify: {soak: 1s}\nservices:\n  web:\n    x-renew:\n      heal: none\n    \
                   labels: [x-renew.heal=none]\n    command: x-renew\nx-Renew: {a: 1, b: 2}\n";
        let files = [("own", own), ("part", "x-renew:\n  heal: none\n")]
            .map(|(name, text)| (name.to_owned(), text.to_owned()));
        let places = find(files.into_iter(), |name| name == "own").unwrap();
        assert_eq!(
            (places.blocks, places.lines["x-renew.verify.soak"]),
            (vec![("own".to_owned(), 2)], 3)
        );
        assert_eq!(Vec::from_iter(places.dropped.iter().map(|(_, line)| *line)), [6, 8, 10, 1]);
    }

    #[test]
    fn an_error_hides_no_block() {
        let text = "# x-renew: no\n{a: @, x-renew: {heal: none}}".to_owned();
        let places = find([("own".to_owned(), text)].into_iter(), |_| true).unwrap();
        assert_eq!(places.blocks, [("own".to_owned(), 2)]);
    }

    #[test]
    fn a_slip_in_the_name_is_found() {
        let text = "x-renw:\r\n  heal: none\rx-rneew: {}\nx-redis: {}\nx-env:\n  x-renw: 1\n";
        let places = find([("own".to_owned(), text.to_owned())].into_iter(), |_| true).unwrap();
        assert_eq!(Vec::from_iter(places.dropped.iter().map(|(_, line)| *line)), [1, 3]);
    }
}
