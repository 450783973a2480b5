//! Finds keys that the compose files have, and that some versions of compose leave out of the model.

use crate::model::Model;
use renew_base::text::yaml::Yaml;

/// Returns true if one of the `texts` of compose files has a key, or may have it in an unknown part.
pub(super) fn names_key(texts: &[String], key: &str) -> bool {
    let has_key = |yaml: Yaml| yaml.scalars().iter().any(|it| it.keys.iter().any(|it| it == key));
    texts.iter().any(|text| Yaml::read(text).map_or_else(|_| text.contains(key), has_key))
}

/// Returns true if the `texts` of the compose files have `label_file`, but the model does not.
pub(super) fn hides_label_files(texts: &[String], model: Model<'_>) -> bool {
    names_key(texts, "label_file")
        && model.services().all(|(_, service)| service.0["label_file"].is_null())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_key_counts_and_a_mention_does_not() {
        for (text, expected) in [
            ("web: {image: 'a#b', label_file: a}", true),
            ("web: {image: @, label_file: a}", true),
            ("web: {command: label_file} # label_file: a", false),
        ] {
            assert_eq!(super::names_key(&[text.to_owned()], "label_file"), expected, "{text}");
        }
    }
}
