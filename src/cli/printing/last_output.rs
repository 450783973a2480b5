//! Formats the last output of failed containers and of their health checks.

use super::untrusted_text::one_line;
use renew_core::state::history::ContainerEvidence;

/// Quotes the output, with `indent` before each line.
pub fn lines(all: &[ContainerEvidence], indent: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut quote = |name: &str, quoted: &[String]| {
        lines.push(format!("{indent}{name}"));
        lines.extend(quoted.iter().map(|line| format!("{indent}  | {}", one_line(line))));
    };
    for evidence in all {
        let name = evidence.subject(all);
        match &evidence.silent {
            Some(why) => quote(&format!("{name} left no output: {why}"), &[]),
            None => quote(&format!("{name} wrote last:"), evidence.output_once()),
        }
        if evidence.output_once().len() < evidence.output.len() {
            quote("  (repeats left out)", &[]);
        }
        if !evidence.health.is_empty() {
            quote(&format!("the health check of {name} said last:"), &evidence.health);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::lines;
    use renew_core::state::history::ContainerEvidence;

    #[test]
    fn output_is_quoted_and_its_absence_is_explained() {
        let evidence = |output: &[&str], health: &[&str], silent: Option<&str>| ContainerEvidence {
            compose_service: "web".to_owned(),
            output: output.iter().map(|line| (*line).to_owned()).collect(),
            health: health.iter().map(|line| (*line).to_owned()).collect(),
            silent: silent.map(str::to_owned),
            ..ContainerEvidence::default()
        };
        for (evidence, expected) in [
            (evidence(&["a", "b"], &[], None), vec![" web wrote last:", "   | a", "   | b"]),
            (
                evidence(&["a", "a"], &[], None),
                vec![" web wrote last:", "   | a", "   (repeats left out)"],
            ),
            (
                evidence(&[], &["no"], Some("it wrote nothing")),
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
