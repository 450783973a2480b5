//! The reading of YAML without compose, for `tests/fuzz`: anybody who can push writes the files.

use crate::{Parser, seen};
use renew_base::text::decode::yaml_text;
use renew_base::text::yaml::{Incomplete, Yaml, lines, seems_stack};

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "plain-yaml",
    sources: &["base/text/yaml.rs", "base/text/yaml/tree.rs"],
    words: &[
        "name: ",
        "include:\n",
        "  - ",
        "[",
        "{",
        "|\n",
        "&a ",
        "*a",
        "<<: ",
        "!reset ",
        "---\n",
        " # ",
        "\"",
        "'",
    ],
    pace_us: 30,
    read: plain_yaml,
}];

/// A name has one line, and each value has a line of the text.
fn plain_yaml(input: &[u8]) -> Option<u64> {
    let text = yaml_text(input);
    let yaml = Yaml::read(&text).unwrap_or_else(Incomplete::known_part);
    let last_line = lines(&text).count() + 1;
    assert!(yaml.scalars().iter().all(|it| (1..=last_line).contains(&it.line)));
    let values = [yaml.values(&["name"]), yaml.values(&["include"])].concat();
    assert!(values.iter().all(|value| !value.contains('\n')), "{values:?}");
    seen(&(values, seems_stack(&text)))
}
