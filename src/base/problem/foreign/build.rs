//! The output of `docker compose build`, with BuildKit and with the classic builder.

use super::compose::without_warnings;

/// The most lines that describe a failure.
const LINES_MAX: usize = 12;
/// The most characters of such a line.
const LINE_CHARS_MAX: usize = 300;
/// The line with which BuildKit begins its summary of a failed step.
const SUMMARY: &str = "------\n > ";
/// The start of the classic builder's lines about its own work.
const OWN_WORK: &[&str] = &["--->", "Sending build context", "Removing intermediate", "----"];

/// The last lines of a failed build, without progress and times, which differ in each try.
pub fn last_lines(output: &str) -> Vec<String> {
    let output = without_warnings(output.rsplit_once(SUMMARY).map_or(output, |(_, rest)| rest));
    let mut lines = Vec::new();
    for line in output.split(['\n', '\r']).map(str::trim) {
        let (first, rest) = line.split_once(' ').unwrap_or((line, ""));
        let is_progress = first.strip_prefix('#').is_some_and(|step| step.parse::<u32>().is_ok());
        let is_timed = first.contains('.') && first.parse::<f32>().is_ok();
        let line = if is_timed { rest } else { line };
        if !line.is_empty() && !is_progress && !OWN_WORK.iter().any(|own| line.starts_with(own)) {
            lines.push(line.chars().take(LINE_CHARS_MAX).collect());
        }
    }
    lines.split_off(lines.len().saturating_sub(LINES_MAX))
}

/// The container of the classic builder's last step, which it leaves behind after a failure.
pub fn last_container(output: &str) -> Option<&str> {
    output.lines().rev().find_map(|line| line.trim().strip_prefix("---> Running in "))
}

#[cfg(test)]
mod tests {
    use super::{last_container, last_lines};

    #[test]
    fn a_failure_reads_the_same_in_each_try() {
        let buildkit = "#5 [web 2/3] RUN echo hi\n#5 CACHED\n\n#6 [web 3/3] RUN make\n\
                        #6 0.585 broken\n#6 ERROR: exit code: 3\n------\n > [web 3/3] RUN make:\n\
                        0.585 broken\n------\nfailed to solve: exit code: 3";
        let classic = "Sending build context to Docker daemon  524.4kB\r\nStep 1/2 : FROM a\n \
                       ---> 785f1136ab39\nStep 2/2 : RUN make\n ---> Running in 2295bfafbea2\n\
                       broken\nThe command returned a non-zero code: 3";
        assert_eq!(
            last_lines(buildkit),
            ["[web 3/3] RUN make:", "broken", "failed to solve: exit code: 3"]
        );
        assert_eq!(
            last_lines(classic)[..3],
            ["Step 1/2 : FROM a", "Step 2/2 : RUN make", "broken"]
        );
        assert_eq!([buildkit, classic].map(last_container), [None, Some("2295bfafbea2")]);
        assert_eq!(last_lines(&"line\n".repeat(99)).len(), 12);
    }
}
