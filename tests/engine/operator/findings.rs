//! Reads the findings of `renew doctor`.

use serde_json::Value;

use crate::support::{Output, text};

/// The findings of `doctor --json` as `STATUS NAME REASON`. Checks their form and the exit code.
#[track_caller]
pub fn findings(output: &Output) -> Vec<String> {
    let (document, mut all) = (output.json(), Vec::new());
    for check in document["checks"].as_array().expect("checks") {
        let words = ["/status", "/name", "/reason"].map(|key| text(check, key));
        for key in ["/reason", "/resolution"] {
            assert_eq!(text(check, key).is_empty(), words[0] == "ok", "{check}");
        }
        all.push(words.join(" ").trim().to_owned());
    }
    let fails = all.iter().any(|line| line.starts_with("fail"));
    assert_eq!((output.code, &document["ok"]), (fails.into(), &Value::Bool(!fails)), "{output}");
    all
}

/// Asserts that `doctor --json` has found all of `expected`, separated by commas.
#[track_caller]
pub fn finds(output: &Output, expected: &str) {
    for line in expected.split(", ") {
        assert!(findings(output).iter().any(|found| found == line), "no `{line}` in {output}");
    }
}
