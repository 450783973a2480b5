//! Checks `tiers.txt` against the tests that there are.

use std::collections::BTreeSet;
use std::process::Command;

use crate::support::{needs, project, run};

const DECLARATION: &str = include_str!("tiers.txt");
const TIERS: [&str; 7] = ["features", "always", "rest", "unproven", "chaos", "soak", "released"];

/// Returns true if make has asked for this long tier, and otherwise reports the test as left out. A
/// filter that matches it by chance must not cost hours.
pub fn is_asked_for(tier: &str) -> bool {
    let asked = std::env::var("RENEW_TIERS").unwrap_or_default();
    let is_asked = asked.split(' ').any(|it| it == tier);
    if !is_asked {
        needs::left_out(&format!("it runs only in `make {tier}`"));
    }
    is_asked
}

#[test]
fn every_entry_names_tests_that_no_other_entry_names() {
    let (all, mut named) = (listed(&TIERS.join(" "), &[]), BTreeSet::new());
    for line in DECLARATION.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(heading) = line.strip_prefix('[') {
            assert!(TIERS.contains(&heading.trim_end_matches(']')), "{line} is no tier");
            continue;
        }
        let entry = line.strip_suffix(" root").unwrap_or(line);
        let module = format!("{entry}::");
        let own = Vec::from_iter(all.iter().filter(|it| *it == entry || it.starts_with(&module)));
        assert!(!own.is_empty(), "tiers.txt has {line}, and there is no such test");
        for test in own {
            assert!(named.insert(test), "tiers.txt has two entries for {test}");
        }
    }
}

#[test]
fn every_test_is_in_one_tier_and_filters_select_within_it() {
    let mut in_tiers = TIERS.map(|tier| listed(tier, &[])).concat();
    let mut all = names(Command::new(std::env::current_exe().expect("these tests")));
    in_tiers.sort();
    all.sort();
    assert_eq!(in_tiers, all);

    let own = "tiers::every_test_is_in_one_tier_and_filters_select_within_it";
    assert_eq!(
        listed("always", &["tiers::every_", "--skip", "entry", "--test-threads", "1"]),
        [own]
    );
    assert_eq!(listed("features rest", &["tiers::every_"]), [""; 0]);
    assert!(listed("rest", &["chaos::matrix"]).is_empty() && listed("chaos", &[]).len() == 1);
}

/// The tests that `scripts/in-tiers` selects.
fn listed(tiers: &str, arguments: &[&str]) -> Vec<String> {
    let mut script = Command::new(project().join("scripts/in-tiers"));
    script.env("RENEW_TIERS", tiers).arg(std::env::current_exe().expect("these tests"));
    script.args(arguments);
    names(script)
}

fn names(mut tests: Command) -> Vec<String> {
    tests.arg("--list");
    let list = run(tests).expect(0).stdout;
    list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect()
}
