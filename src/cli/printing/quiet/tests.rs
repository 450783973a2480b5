//! The mails of a timer, with the real ledger.

use chrono::{DateTime, TimeDelta, Utc};

use super::Audience::{Attended, Unattended};
use super::{Audience, SyncOutput, choose_output};
use renew_base::problem::{Cause, Problem};
use renew_core::config::{self, Config};
use renew_core::decide::plan::ServiceKey;
use renew_core::events::{self, Event, Finding, Findings, Role, RunEvent};
use renew_core::state::StateDir;
use renew_core::state::events::reported;
use renew_core::state::record::faults::Fault;
use renew_reconcile::{Outcome, Report, ServiceReport};

struct Host {
    _dir: tempfile::TempDir,
    config: Config,
    state: StateDir,
}

impl Host {
    fn new() -> Host {
        let dir = tempfile::tempdir().unwrap();
        let text = br#"{"state_dir": "s", "services": [{"name": "app", "compose_files": ["c"]}]}"#;
        let config = config::parse(text, &dir.path().join("renew.json")).unwrap().config;
        let state = StateDir::at(&config.state_dir);
        state.prepare().unwrap();
        Host { _dir: dir, config, state }
    }

    /// Publishes the runs of a report, as a daemon does.
    fn publish(&self, report: &Report, minute: i64) {
        for service in &report.services {
            let run = RunEvent {
                service: &service.name,
                result: service.result.unwrap(),
                commit: "",
                problem: service.lasting(),
                unchecked: None,
                change: None,
                details: None,
            };
            events::publish(&self.config, at(minute), None, Event::Run(&run));
        }
    }

    fn sync(&self, report: &Report, names: &[String], by: Audience, minute: i64) -> SyncOutput {
        self.publish(report, minute);
        let ledger = events::own_problems(&self.config);
        let now = at(minute) + TimeDelta::seconds(1);
        choose_output(report, names, Some(self.state.root()), &ledger, by, now)
    }

    fn mails(&self, report: &Report, minute: i64) -> bool {
        self.sync(report, &[], Unattended, minute) != SyncOutput::Nothing
    }
}

fn failing(result: Outcome, cause: Cause, message: &str) -> Report {
    report(result, Some(Problem::engine(cause, message, "look")), "a")
}

fn at(minutes: i64) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes)
}

fn report(result: Outcome, error: Option<Problem>, commit: &str) -> Report {
    let mut service = ServiceReport { error, ..ServiceReport::new("app") };
    service.result = Some(result);
    commit.clone_into(&mut service.baseline.commit);
    Report { services: vec![service], ..Report::default() }
}

#[test]
fn a_problem_is_printed_when_it_begins_changes_and_ends() {
    let bad = |message: &str| Some(Problem::engine(Cause::Exited, message, "look"));
    let waits = |message: &str| {
        let message = format!("not tried again: it failed at 12:05 UTC: {message}");
        Some(Problem::engine(Cause::Quarantined, message, "push another"))
    };
    let busy =
        || Some(Problem::new(renew_base::problem::Trouble::Busy, Cause::Busy, "busy", "wait"));
    let host = Host::new();
    for (minute, report, audience, prints) in [
        (0, report(Outcome::Ok, None, "a"), Unattended, false),
        (3, report(Outcome::RolledBack, bad("web exited"), "b"), Unattended, true),
        (6, report(Outcome::Quarantined, waits("web exited"), "b"), Unattended, false),
        (7, report(Outcome::Quarantined, waits("web exited"), "b"), Attended, true),
        (9, report(Outcome::Skipped, busy(), "b"), Unattended, false),
        (12, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, false),
        (62, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, false),
        (63, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, true),
        (66, report(Outcome::Quarantined, waits("web exited"), "c"), Unattended, false),
        (69, report(Outcome::RolledBack, bad("web exited"), "d"), Unattended, true),
        (72, report(Outcome::Failed, bad("db exited"), "d"), Unattended, true),
        (75, report(Outcome::Ok, None, "e"), Unattended, true),
        (78, report(Outcome::Ok, None, "e"), Unattended, false),
        (81, report(Outcome::Skipped, busy(), "e"), Unattended, true),
        (84, report(Outcome::Ok, None, "e"), Unattended, false),
    ] {
        let output = host.sync(&report, &[], audience, minute);
        assert_eq!(output != SyncOutput::Nothing, prints, "minute {minute}");
    }
    assert!(reported::load(&host.state).is_empty());
}

#[test]
fn a_second_failure_is_printed_once_each_time_it_begins() {
    let second = || SyncOutput::All(vec!["app: web fails too: web exited".to_owned()]);
    let host = Host::new();
    for (minute, failing, audience, expected) in [
        (0, &["db"][..], Unattended, SyncOutput::All(Vec::new())),
        (1, &["db", "web"], Attended, SyncOutput::All(Vec::new())),
        (2, &["db", "web"], Unattended, second()),
        (3, &["db", "web"], Unattended, SyncOutput::Nothing),
        (4, &["db"], Unattended, SyncOutput::Nothing),
        (5, &["db", "web"], Unattended, second()),
        (6, &["web"], Unattended, SyncOutput::Nothing),
    ] {
        let all = failing.iter().enumerate().map(|(index, name)| Finding {
            fault: Fault {
                key: ServiceKey::new("shop", name),
                reason: Cause::Exited.to_string(),
                target: String::new(),
            },
            problem: Problem::engine(Cause::Exited, format!("{name} exited"), "look"),
            role: if index == 0 { Role::Error } else { Role::Beside },
        });
        let failures = Findings { all: all.collect(), ..Findings::default() };
        let mut report = report(Outcome::Failed, Some(failures.all[0].problem.clone()), "a");
        report.services[0].condition.get_or_insert_default().failures = failures;
        assert_eq!(host.sync(&report, &[], audience, minute), expected, "minute {minute}");
    }
}

#[test]
fn a_recovery_is_reported_once_and_not_after_an_attended_run() {
    let (host, well) = (Host::new(), report(Outcome::Ok, None, "a"));
    let bad = failing(Outcome::Failed, Cause::Exited, "web");
    assert!(host.mails(&bad, 0));
    let resolved = vec!["app: resolved, it began 3 min ago: web".to_owned()];
    assert_eq!(host.sync(&well, &[], Unattended, 3), SyncOutput::All(resolved));
    assert!(host.mails(&bad, 6));
    host.sync(&well, &[], Attended, 9);
    assert!(!host.mails(&well, 12));
}

#[test]
fn a_mistyped_name_is_not_resolved_by_another_command_line() {
    let unknown = Problem::setup(Cause::Config, "there is no service `ap`", "");
    let (bad, names) = (Report { problems: vec![unknown], ..Report::default() }, ["ap".into()]);
    let (host, well) = (Host::new(), report(Outcome::Ok, None, "a"));
    for (report, names, prints) in [
        (&bad, &names[..], true),
        (&bad, &names, false),
        (&well, &[], false),
        (&well, &names, true),
    ] {
        let output = host.sync(report, names, Unattended, 3);
        assert_eq!(output != SyncOutput::Nothing, prints, "{names:?}");
    }
}

#[test]
fn the_mail_follows_the_ledger() {
    let host = Host::new();
    let bad = || failing(Outcome::Failed, Cause::Exited, "web exited");
    host.publish(&bad(), 600);
    for (minute, report, mails, why) in [
        (601, bad(), true, "a daemon was first"),
        (602, report(Outcome::Paused, None, "a"), false, "a pause resolves nothing"),
        (603, bad(), false, "nor is its end news"),
        (604, failing(Outcome::Failed, Cause::EngineNotRunning, "no engine"), true, "worse"),
        (605, failing(Outcome::Failed, Cause::EngineNotRunning, "no engine"), false, "known"),
        (606, bad(), true, "the engine is back"),
        (607, failing(Outcome::Quarantined, Cause::Quarantined, "known"), false, "a new name"),
        (590, failing(Outcome::Failed, Cause::Exited, "db exited"), true, "the clock went back"),
        (580, failing(Outcome::Failed, Cause::Exited, "db exited"), false, "and again"),
    ] {
        assert_eq!(host.mails(&report, minute), mails, "{why}");
    }
}

#[test]
fn an_open_problem_of_a_service_does_not_hide_one_that_stops_the_pass() {
    let (host, own) = (Host::new(), failing(Outcome::Failed, Cause::Exited, "web exited"));
    assert!(host.mails(&own, 0));
    for (minute, branch, mails) in [(3, "fix", true), (6, "fix", false), (9, "test", true)] {
        let problem = Problem::setup(Cause::OtherBranch, format!("{branch} is checked out"), "");
        events::publish(&host.config, at(minute), None, Event::PassFailed(&problem));
        let (report, ledger) =
            (report(Outcome::Failed, Some(problem), ""), events::own_problems(&host.config));
        let state = Some(host.state.root());
        let output = choose_output(&report, &[], state, &ledger, Unattended, at(minute));
        assert_eq!(output != SyncOutput::Nothing, mails, "minute {minute}");
    }
    assert_eq!([12, 15].map(|minute| host.mails(&own, minute)), [true, false]);
}

#[test]
fn an_upgrade_repeats_no_mail() {
    let host = Host::new();
    let bad = failing(Outcome::Failed, Cause::Exited, "web exited");
    host.publish(&bad, 0);
    let said = bad.services[0].lasting().unwrap().reported(at(1));
    reported::save(&host.state, [("app".to_owned(), said)].into()).unwrap();
    assert_eq!([4, 61].map(|minute| host.mails(&bad, minute)), [false, true]);
}
