//! The page of errors, from the table of causes.

use renew_base::problem::Cause;

use super::source::{items_of, table};

const INTRODUCTION: &str = "# Errors by symptom

Every error has a stable key, its *reason*. Search this page for it, or find your symptom in the
headings. The message itself names the file, port or container concerned, and `--json` always includes
the reason. [Troubleshooting](troubleshooting.md) has steps for the usual symptoms.

After most fixes the next run continues by itself. `renew sync` starts one now. If there is no error at all, see
[nothing happens](troubleshooting.md#nothing-happens). The keys of [refusals](rules/refusals.md#refused-changes), such as
`mount_moved`, and of [lease slots](rules/fleet.md#lease-failures), such as `lease_kept`, are explained with their rules.
";

/// The sections: the name in the table, the heading, and where the user meets such an error.
#[rustfmt::skip]
const SYMPTOMS: &[(&str, &str, &str)] = &[
    ("Failed", "A new version failed or was rolled back",
        "Shown by `renew why NAME`, with the last output of the container."),
    ("Running", "A service stops working",
        "Shown by `renew status` and `renew why NAME`."),
    ("Rollback", "A rollback does not work",
        "Shown by `renew rollback NAME` and `renew status`."),
    ("Blocked", "A change is blocked",
        "Shown by `renew plan`. The old container keeps running."),
    ("Refused", "A change is refused",
        "Shown by `renew status`. See also [refusals that protect data](rules/refusals.md#refused-changes)."),
    ("Image", "An image does not arrive",
        "Shown by `renew status`."),
    ("Resolve", "The compose files do not resolve",
        "Shown by `renew plan`. The current release keeps running."),
    ("Fetch", "Commits do not arrive",
        "Shown by `renew status`; `renew doctor` tests the remote."),
    ("Commit", "A commit is rejected",
        "Shown by `renew plan`. The last accepted commit stays the target."),
    ("Host", "Nothing works on this host",
        "Shown by `renew sync`; `renew doctor` finds most of them too."),
    ("Daemon", "The daemon is stuck or degraded",
        "Shown by `renew status` and `journalctl -u renew`."),
    ("Request", "A request or webhook is rejected",
        "Shown by `curl -i`, or in the forge's list of deliveries."),
    ("Push", "A push or an enrolment fails",
        "Shown by `renew push` and `renew fleet check`. See also [push.md](push.md#when-something-fails)."),
    ("Update", "A self-update fails",
        "Shown by `renew status` or `renew push`. The present version keeps running. See [self-update.md](self-update.md)."),
    ("Warning", "The configuration gets a warning",
        "Shown by `renew validate`. A warning can be [silenced](configuration.md#silencing-a-warning)."),
    ("Doctor", "The host check finds something",
        "Shown by `renew doctor`."),
];

pub fn page() -> String {
    let mut entries = Vec::new();
    for file in ["base/problem/cause/table.rs", "base/problem/cause/host_table.rs"] {
        entries.extend(items_of(file, "causes!").expect("a table"));
    }
    let (mut page, mut unlisted) = (INTRODUCTION.to_owned(), Cause::ALL.to_vec());
    for (symptom, heading, place) in SYMPTOMS {
        let mut rows = Vec::new();
        for entry in &entries {
            let Some((names, fix)) = entry.code.split_once(&format!(" in {symptom}: ")) else {
                continue;
            };
            let keys = Vec::from_iter(names.split('"').skip(1).step_by(2));
            unlisted.retain(|cause| !keys.contains(&cause.key()));
            let fix = serde_json::from_str(fix.trim_end_matches(';')).expect("a fix on one line");
            rows.push(vec![format!("`{}`", keys.join("`, `")), entry.doc.join(" "), fix]);
        }
        rows.sort();
        page +=
            &format!("\n## {heading}\n\n{place}\n\n{}", table(&["reason", "cause", "fix"], rows));
    }
    assert!(unlisted.is_empty(), "these have no known symptom: {unlisted:?}");
    page
}
