//! What a container that went bad was last heard to say, as lines for a person.

use super::untrusted_text::one_line;
use crate::state::history::Evidence;

/// The lines, each with this indent.
pub fn lines(all: &[Evidence], indent: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut quote = |who: &str, what: &[String]| {
        lines.push(format!("{indent}{who}"));
        lines.extend(what.iter().map(|line| format!("{indent}  | {}", one_line(line))));
    };
    for one in all {
        let who = &one.compose_service;
        match &one.silent {
            Some(why) => quote(&format!("{who} left no output: {why}"), &[]),
            None => quote(&format!("{who} wrote last:"), &one.output),
        }
        if !one.health.is_empty() {
            quote(&format!("the health check of {who} said last:"), &one.health);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::lines;
    use crate::state::history::Evidence;

    #[test]
    fn what_was_said_is_quoted_and_silence_is_explained() {
        let one = |output: &[&str], health: &[&str], silent: Option<&str>| Evidence {
            compose_service: "web".to_owned(),
            output: output.iter().map(|line| (*line).to_owned()).collect(),
            health: health.iter().map(|line| (*line).to_owned()).collect(),
            silent: silent.map(str::to_owned),
            ..Evidence::default()
        };
        for (evidence, expected) in [
            (one(&["a", "b"], &[], None), vec![" web wrote last:", "   | a", "   | b"]),
            (
                one(&[], &["no"], Some("it wrote nothing")),
                vec![
                    " web left no output: it wrote nothing",
                    " the health check of web said last:",
                    "   | no",
                ],
            ),
        ] {
            assert_eq!(lines(&[evidence], " "), expected);
        }
    }
}
