//! The reading of YAML without compose, for `tests/fuzz`: anybody who can push writes the files.

use crate::{Parser, seen, text};
use renew_base::text::yaml::Yaml;

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "plain-yaml",
    sources: &["base/text/yaml.rs"],
    words: &["name: ", "include:\n", "  - ", "[", "{", "|\n", "&a ", " # ", "\"", "'"],
    pace_us: 30,
    read: plain_yaml,
}];

/// Every value is part of one line.
fn plain_yaml(input: &[u8]) -> Option<u64> {
    let yaml = Yaml::read(&text(input));
    let values = [yaml.values(&["name"]), yaml.values(&["include"])].concat();
    assert!(values.iter().all(|value| !value.contains('\n')), "{values:?}");
    seen(&values)
}
