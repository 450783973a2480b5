//! `scripts/tally` counts no test as passed that was left out.

use std::process::Command;

#[test]
fn the_last_lines_say_what_passed_what_failed_and_what_was_left_out() {
    let harness = r#"ran() { echo "test $1 ... $2"; }
        lacks() { echo "$1: it needs $2" >>"$RENEW_LEFT_OUT"; }"#;
    let table = [
        ("ran a ok; ran 'b - should panic' ok", 0, "2 passed, 0 failed, 0 left out"),
        (
            "lacks m::a root; lacks m::a root; ran m::a ok; ran b ok",
            0,
            "Left out, because it needs root: m::a 1 passed, 0 failed, 1 left out",
        ),
        ("ran a ignored", 0, "as ignored: a 0 passed, 0 failed, 1 left out"),
        ("lacks a age; ran a FAILED; exit 101", 101, "Failed: a 0 passed, 1 failed, 0 left out"),
        ("ran a ok; exit 2", 2, "exit code 2: see above 1 passed, 1 failed, 0 left out"),
        ("lacks thread root; ran a ok", 1, "it needs root 1 passed, 1 failed, 0 left out"),
    ];
    for (script, code, last_words) in table {
        let mut tally = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/tally"));
        tally.args(["sh", "-c", &format!("{harness}; {script}")]).env_remove("RENEW_LEFT_OUT");
        let output = tally.output().expect("bash");
        let text = String::from_utf8_lossy(&output.stdout);
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.ends_with(last_words), "{script}: {output:?}");
        assert_eq!(output.status.code(), Some(code), "{script}");
    }
}
