//! The last output of a failed container, stored because the container itself is replaced.

use serde::{Deserialize, Deserializer, Serialize};

use renew_base::secrets::Secrets;

/// Number of lines kept of the output, and of the health check.
pub const LINES_MAX: usize = 20;
/// A longer line is cut.
const LINE_BYTES_MAX: usize = 400;
/// Limit for all containers of a run together: every `renew status` reads the file.
const BYTES_MAX: usize = 12 << 10;

/// The last output of a failed container. All fields are safe to print.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerEvidence {
    /// The compose project.
    pub project: String,
    /// The compose service.
    pub compose_service: String,
    /// The container, by name.
    pub container: String,
    /// The image of that container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The last lines that it wrote.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "safe_lines")]
    pub output: Vec<String>,
    /// The last lines of its health check.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "safe_lines")]
    pub health: Vec<String>,
    /// The reason for missing output.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent: Option<String>,
}

impl ContainerEvidence {
    /// Its compose service, with the image if `all_evidence` has the output of another one too.
    pub fn subject(&self, all_evidence: &[ContainerEvidence]) -> String {
        let is_ambiguous = all_evidence
            .iter()
            .any(|it| it.compose_service == self.compose_service && it.image != self.image);
        match self.image.as_ref().filter(|_| is_ambiguous) {
            Some(image) => format!("{} ({image})", self.compose_service),
            None => self.compose_service.clone(),
        }
    }

    /// The end of its output, which has the lines only once if they all repeat, as after restarts.
    pub fn output_once(&self) -> &[String] {
        let (lines, count) = (&self.output, self.output.len());
        let period = (1..=count / 2).find(|&period| lines[period..] == lines[..count - period]);
        &lines[count - period.unwrap_or(count)..]
    }

    fn bytes(&self) -> usize {
        self.output.iter().chain(&self.health).map(|line| line.len() + 1).sum()
    }
}

/// Reads stored lines. Those of an earlier version may still have what follows the name of a secret.
fn safe_lines<'de, D: Deserializer<'de>>(stored: D) -> Result<Vec<String>, D::Error> {
    let lines = Vec::<String>::deserialize(stored)?;
    Ok(lines.iter().map(|line| Secrets::default().hide_in_output(line)).collect())
}

/// Returns the last non-empty lines of a text, each passed through `shown` and shortened.
pub fn last_lines(text: &str, shown: impl Fn(&str) -> String) -> Vec<String> {
    let filled = text.lines().map(str::trim_end).filter(|line| !line.trim().is_empty());
    let mut lines: Vec<String> = filled.map(|line| cut(&shown(line))).collect();
    lines.drain(..lines.len().saturating_sub(LINES_MAX));
    lines
}

fn cut(line: &str) -> String {
    if line.len() <= LINE_BYTES_MAX {
        return line.to_owned();
    }
    format!("{}…", &line[..line.floor_char_boundary(LINE_BYTES_MAX)])
}

/// Drops the oldest lines until the total fits the limit. Each container keeps its last line.
pub fn bound(all: &mut [ContainerEvidence]) {
    while all.iter().map(ContainerEvidence::bytes).sum::<usize>() > BYTES_MAX {
        let Some(most) = all.iter_mut().max_by_key(|evidence| evidence.bytes()) else { return };
        let longer = match most.output.len() >= most.health.len() {
            true => &mut most.output,
            false => &mut most.health,
        };
        if longer.len() <= 1 {
            return;
        }
        longer.remove(0);
    }
}

#[cfg(test)]
mod tests {
    use super::{BYTES_MAX, ContainerEvidence, LINE_BYTES_MAX, LINES_MAX, bound, last_lines};

    #[test]
    fn the_last_lines_are_kept_within_bounds() {
        let text: String = (0..50).map(|n| format!("line {n}\r\n\n")).collect();
        let lines = last_lines(&text, str::to_owned);
        assert_eq!((lines.len(), lines[0].as_str()), (LINES_MAX, "line 30"));
        let long = last_lines(&"ü".repeat(1000), str::to_owned);
        assert!(long[0].len() <= LINE_BYTES_MAX + '…'.len_utf8() && long[0].ends_with("ü…"));

        let wide = vec!["x".repeat(LINE_BYTES_MAX); LINES_MAX];
        let one = |output: &[String]| ContainerEvidence {
            output: output.to_vec(),
            ..ContainerEvidence::default()
        };
        let mut all = vec![one(&wide), one(&wide), one(&["short".to_owned()])];
        bound(&mut all);
        assert!(all.iter().map(ContainerEvidence::bytes).sum::<usize>() <= BYTES_MAX);
        assert!(all[0].output.len() > 5 && all[1].output.len() > 5, "both keep their end");
        assert_eq!(all[2].output, ["short"]);
        let mut many = vec![one(&wide[..1]); 100];
        bound(&mut many);
        assert!(many.iter().all(|one| one.output.len() == 1), "it ends");
    }

    #[test]
    fn only_output_that_repeats_as_a_whole_is_shortened() {
        for (written, once) in [
            ("", ""),
            ("aaa", "a"),
            ("cabcabc", "abc"),
            ("aba", "aba"),
            ("xaa", "xaa"),
            ("aax", "aax"),
        ] {
            let output = written.chars().map(String::from).collect();
            let evidence = ContainerEvidence { output, ..ContainerEvidence::default() };
            assert_eq!(evidence.output_once().concat(), once);
        }
    }
}
