//! A writer of the Prometheus text format, version 0.0.4.

use std::fmt::Display;

/// Metrics as text. Samples belong to the family that was begun last.
#[derive(Debug, Default)]
pub struct Exposition {
    /// The text so far.
    pub text: String,
    family: String,
}

impl Exposition {
    /// Begins the family `renew_NAME`: a counter if its name ends in `_total`, else a gauge.
    pub fn family(&mut self, name: &str, help: &str) -> &mut Exposition {
        self.begin(name, if name.ends_with("_total") { "counter" } else { "gauge" }, help)
    }

    /// Begins the summary `renew_NAME`, which has no quantiles.
    pub fn summary(&mut self, name: &str, help: &str) -> &mut Exposition {
        self.begin(name, "summary", help)
    }

    /// Adds a sample.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: impl Display) {
        self.line("", labels, &value);
    }

    /// Adds the two samples of a summary.
    pub fn observations(&mut self, labels: &[(&str, &str)], sum: f64, count: u64) {
        self.line("_sum", labels, &sum);
        self.line("_count", labels, &count);
    }

    fn begin(&mut self, name: &str, kind: &str, help: &str) -> &mut Exposition {
        self.family = format!("renew_{name}");
        self.text += &format!("# HELP {0} {help}\n# TYPE {0} {kind}\n", self.family);
        self
    }

    fn line(&mut self, suffix: &str, labels: &[(&str, &str)], value: &dyn Display) {
        let mut pairs = Vec::new();
        for (name, text) in labels {
            let escaped = text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            pairs.push(format!("{name}=\"{escaped}\""));
        }
        let set = if pairs.is_empty() { String::new() } else { format!("{{{}}}", pairs.join(",")) };
        self.text += &format!("{}{suffix}{set} {value}\n", self.family);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_label_cannot_forge_a_sample() {
        let mut out = super::Exposition::default();
        out.family("a_total", "As.").sample(&[("b", "\\\"} 1\nc")], 2);
        let lines: Vec<&str> = out.text.lines().skip(1).collect();
        assert_eq!(lines, ["# TYPE renew_a_total counter", r#"renew_a_total{b="\\\"} 1\nc"} 2"#]);
    }
}
