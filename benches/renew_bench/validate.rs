//! The run time of the process `renew validate` for 1,000 and 10,000 services, with their compose
//! files on disk.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::table::{Table, middle, timed};

const RUNS: usize = 5;
/// For ten times the services.
const GROWTH_BUDGET: f64 = 12.0;
const SCHEDULES: &[&str] = &["*/3 * * * *", "@every 90s", "0 4 * * 1", "@daily", "30 2 29 2 *"];

pub fn measure(table: &mut Table) {
    let (few, many) = (times(1_000), times(10_000));
    let medians = (middle(&few), middle(&many));
    table.row("renew validate, 1,000 services, the whole process", few, None);
    table.row("  10,000 services", many, None);
    table.ratio("  times that of 1,000", medians.1, medians.0, Some(GROWTH_BUDGET));
}

fn times(services: usize) -> Vec<Duration> {
    let dir = tempfile::tempdir().expect("a folder");
    let entries: Vec<String> = (0..services)
        .map(|n| {
            let folder = dir.path().join(format!("s{n}"));
            fs::create_dir(&folder).expect("a folder");
            let text = "services:\n  web:\n    image: web:1\n";
            fs::write(folder.join("compose.yml"), text).expect("a file");
            let schedule = SCHEDULES[n % SCHEDULES.len()];
            format!(
                "{{\"name\": \"s{n}\", \"compose_files\": [\"s{n}/compose.yml\"], \
                 \"schedule\": \"{schedule}\"}}"
            )
        })
        .collect();
    let config = dir.path().join("renew.json");
    fs::write(&config, format!("{{\"services\": [{}]}}", entries.join(",\n"))).expect("a file");
    let run = || {
        let mut renew = Command::new(crate::memory::binary());
        renew.arg("validate").arg("--config").arg(&config).stdout(Stdio::null());
        let (took, status) = timed(|| renew.status().expect("renew"));
        assert!(status.success(), "renew validate ended with {status}");
        took
    };
    run(); // The files are in the page cache from here on.
    (0..RUNS).map(|_| run()).collect()
}
