//! The search of shell scripts, for `tests/fuzz`: anybody who can push writes them.

use crate::{Parser, seen, text};
use renew::doctor::jobs::deploys;

pub(crate) const PARSERS: &[Parser] = &[Parser {
    name: "deploy-script",
    sources: &["doctor/jobs.rs", "base/sys/process/shell_text.rs"],
    words: &["docker compose ", " up -d", "git pull", "\\\n", "# "],
    pace_us: 5,
    read: deploy_script,
}];

/// A script that is commented out deploys nothing.
fn deploy_script(input: &[u8]) -> Option<u64> {
    let script = text(input);
    assert!(!deploys(&format!("#{}", script.replace('\n', "\n#"))), "{script:?}");
    seen(&(deploys(&script), script.lines().count()))
}
