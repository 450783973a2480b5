//! The name that compose gives a new container until the one it replaces is removed.

use super::engine::Container;

/// Returns true for the name that a replacement has until the old container is gone: twelve hex
/// digits of the old id, `_`, and the name it will have (docker/compose `recreateContainer`).
pub fn is_temporary(name: &str) -> bool {
    real_name(name).is_some()
}

/// Returns the name that compose would give to the replacement of `old`. Renaming `old` to it frees
/// its real name, and lets the cleanup of leftovers find it.
pub fn temporary_name(old: &Container) -> String {
    let id: String = old.id.as_str().chars().take(12).collect();
    format!("{id}_{}", old.name)
}

/// Returns the name behind the prefix of twelve hex digits, if `name` is a temporary one.
pub fn real_name(name: &str) -> Option<&str> {
    let (prefix, rest) = name.split_once('_')?;
    let is_hex = prefix.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'));
    (prefix.len() == 12 && is_hex && !rest.is_empty()).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::real_name;

    #[test]
    fn temporary_names_are_told_from_real_ones() {
        let cases = [
            ("41912f6b2361_p-s-1", Some("p-s-1")),
            ("41912f6b236_p-s-1", None),
            ("41912F6B2361_p", None),
            ("p-s-1", None),
            ("41912f6b2361_", None),
        ];
        for (name, expected) in cases {
            assert_eq!(real_name(name), expected, "{name}");
        }
    }
}
