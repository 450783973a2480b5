use std::path::Path;

use super::*;

fn at(minutes: i64) -> DateTime<Utc> {
    "2027-01-01T00:00:00Z".parse::<DateTime<Utc>>().unwrap() + TimeDelta::minutes(minutes)
}

fn hourly(name: &str) -> Job {
    Job::new(ServiceKey::new("shop", name), "@every 1h", at(0))
}

fn run(began: i64, ended: i64, failure: Option<&str>) -> JobRun {
    let (began, ended, failure) = (at(began), at(ended), failure.map(str::to_owned));
    JobRun { container: "c".to_owned(), began, ended, exit_code: None, failure, output: None }
}

fn reason(job: &Job, minutes: i64) -> String {
    job.alarm_at(at(minutes)).map(|alarm| alarm.reason).unwrap_or_default()
}

#[test]
fn the_first_format_is_read_for_ever() {
    let golden = include_str!("../../../../tests/golden/jobs-v1.json");
    let jobs = Jobs::parse(golden.as_bytes(), Path::new("golden")).unwrap();
    assert_eq!(jobs.all.len(), 2);
    assert_eq!(String::from_utf8(file::render(&jobs)).unwrap(), golden);
}

#[test]
fn the_mounts_of_a_job_are_part_of_the_first_format() {
    let golden = include_str!("../../../../tests/golden/jobs-v1-mounted.json");
    let jobs = Jobs::parse(golden.as_bytes(), Path::new("golden")).unwrap();
    assert!(jobs.all[0].mounted.as_ref().unwrap().contains("shop_data"));
    assert_eq!(String::from_utf8(file::render(&jobs)).unwrap(), golden);
}

#[test]
fn only_the_run_that_a_person_has_started_has_their_name() {
    let golden = include_str!("../../../../tests/golden/jobs-v1-started-by.json");
    let mut jobs = Jobs::parse(golden.as_bytes(), Path::new("golden")).unwrap();
    assert_eq!(String::from_utf8(file::render(&jobs)).unwrap(), golden);
    for expected in ["the job dump, started by ann, has failed", "the job dump has failed"] {
        jobs.all[0].end(run(1, 2, Some("has failed")));
        assert_eq!(jobs.all[0].alarm_at(at(3)).unwrap().message, expected);
    }
}

#[test]
fn missed_times_make_one_run() {
    let mut job = hourly("dump");
    assert!(!job.is_due(at(59)) && job.is_due(at(60)), "a new job waits for its first time");
    job.begin("c", at(630));
    assert_eq!(job.next(), Some(at(660)));
}

#[test]
fn a_new_schedule_counts_from_now_and_keeps_a_run_that_is_owed() {
    for (minutes, expected) in [(50, 60), (70, 10)] {
        let mut job = hourly("dump");
        job.follow("@every 10m", at(minutes));
        assert_eq!(job.next(), Some(at(expected)), "after {minutes} min");
    }
}

#[test]
fn only_a_clock_that_was_far_ahead_is_forgotten() {
    for (ahead, expected) in [(120, 180), (24 * 60, 60)] {
        let mut job = hourly("dump");
        job.end(run(ahead, ahead, None));
        job.follow("@every 1h", at(0));
        assert_eq!(job.next(), Some(at(expected)), "{ahead} min ahead");
    }
}

#[test]
fn a_job_needs_a_human_until_it_next_succeeds() {
    let mut job = hourly("dump");
    assert_eq!([reason(&job, 119), reason(&job, 120)], ["", "job_missed"]);
    job.begin("c", at(60));
    assert_eq!([reason(&job, 419), reason(&job, 420)], ["", "job_too_long"]);
    job.end(run(60, 400, None));
    assert_eq!(reason(&job, 401), "", "the times during its run are not missed");
    job.end(run(420, 421, Some("exited with code 1")));
    job.begin("c", at(480));
    assert_eq!(reason(&job, 481), "job_failed");
    job.end(run(480, 482, None));
    assert_eq!(
        (reason(&job, 483), job.last_success.unwrap().duration_ms),
        (String::new(), 120_000)
    );
}

#[test]
fn jobs_yield_to_a_change_once_those_have_ended_that_it_found() {
    let mut jobs = Jobs { all: vec![hourly("long"), hourly("short")], ..Jobs::default() };
    jobs.all[0].begin("c", at(60));
    jobs.change_waits_since = Some(at(61));
    jobs.all[1].begin("d", at(62));
    assert!(!jobs.yield_to_change(at(63)));
    jobs.all[0].end(run(60, 300, None));
    assert!(jobs.yield_to_change(at(400)));
    jobs.all[1].end(run(62, 401, None));
    assert!(jobs.yield_to_change(at(410)) && !jobs.yield_to_change(at(411)));
}
