//! Each kind of condition, from a host that is well and one change to it.

use std::sync::Arc;

use chrono::{DateTime, TimeDelta};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::Kind::{self, *};
use super::Urgency::{self, CanWait, Decision, Intended, Shown, Unknown, Urgent, Warning};
use super::kinds::{Finder, TABLE};
use super::{ConditionWords, Conditions, HostStatus};
use crate::status::{Live, ServiceStatus};
use renew_base::problem::{Cause, Problem};
use renew_core::answers::{Incident, IncidentKind, ServiceSight};
use renew_core::decide::answers::{Health, WaitsFor};
use renew_core::decide::plan::ServiceKey;
use renew_core::state::history::{ProblemSince, Sighting};
use renew_core::state::repository::head::Head;
use renew_core::state::runs::compared::Position;
use renew_core::state::{Pause, Record, jobs};

const RELEASED: &str = include_str!("../../../tests/golden/service-record-v1.json");
const ORDERED: &str = include_str!("../../../tests/golden/service-record-v1-order.json");
const WATCHED: &str = include_str!("../../../tests/golden/events-summary-v1-watched.json");
const SITES: &str = include_str!("../../../tests/golden/sites-v1.json");
const LONG_AGO: &str = "1970-01-01T00:00:00Z";

/// A host with the service `shop`, whose `web` runs as git declares.
struct Host {
    status: HostStatus,
    stored_problems: Vec<(Kind, ConditionWords)>,
    engine_error: Option<Problem>,
}

/// A change to that host, and the conditions that follow.
type Case = (fn(&mut Host), &'static [(Kind, Urgency)]);

#[rustfmt::skip] // A table.
const CASES: &[Case] = &[
    (|_| {}, &[]),
    (|it| it.status.problems.push(problem(Cause::StateNewer)), &[(Unreadable, Unknown)]),
    (|it| it.daemon().config.rejected_since = Some(DateTime::UNIX_EPOCH), &[(Daemon, Urgent)]),
    (|it| it.shop().overdue = Some(ProblemSince::new(&problem(Cause::Busy), DateTime::UNIX_EPOCH)),
        &[(Overdue, Urgent)]),
    (|it| it.shop().record.hold = of(json!({ "release": 1, "since": LONG_AGO })),
        &[(Held, Urgent)]),
    (|it| it.shop().record.order = record(ORDERED).order, &[(Ordered, Urgent)]),
    (|it| it.pause(None), &[(Paused, Urgent)]),
    (|it| it.pause(Some(LONG_AGO)), &[(PausedForATime, Intended)]),
    (|it| it.ends("failed", "exited"), &[(Failed, Urgent)]),
    (|it| { it.ends("failed", "exited"); it.pause(None) }, &[(Paused, Urgent)]),
    (Host::roll_back, &[(Quarantined, CanWait)]),
    (|it| { it.lose_site(); it.ends("failed", "site_lost") }, &[(Failed, Urgent)]),
    (|it| { it.lose_site(); it.roll_back() }, &[(Quarantined, CanWait), (LostSite, Urgent)]),
    (|it| { it.lose_site(); it.pause(Some(LONG_AGO)) }, &[(PausedForATime, Intended), (LostSite, Urgent)]),
    (|it| { it.roll_back(); it.sees(Health::Unhealthy, IncidentKind::Unhealthy) },
        &[(Quarantined, Urgent), (BadHealth, Shown)]),
    (|it| { it.roll_back(); it.sees(Health::Stopped, IncidentKind::Stopped) },
        &[(Quarantined, Urgent), (Stopped, Warning)]),
    (|it| { it.roll_back(); it.read(NotRunning) }, &[(NotRunning, Urgent), (Quarantined, Urgent)]),
    (|it| { it.roll_back(); it.engine_error = Some(problem(Cause::Engine)) },
        &[(Quarantined, Urgent), (SilentEngine, Warning)]),
    (|it| it.last(json!({ "result": "refused", "gate": "refused" })), &[(Gate, Urgent)]),
    (|it| it.last(json!({ "result": "refused" })), &[(Refused, Urgent)]),
    (|it| {
        it.last(json!({ "result": "refused" }));
        it.shop().record.accepted.insert("a danger".to_owned());
        it.shop().answers.positions.insert(web(), Some(Position::waits(WaitsFor::NextRun)));
    }, &[(Accepted, Urgent)]),
    (|it| it.shop().record.approvals.request = of(json!({ "id": "1", "changes": ["web"] })),
        &[(Approval, Decision)]),
    (|it| it.last(json!({ "waits": [
        { "project": "shop", "compose_service": "web", "reason": "needs_build", "detail": "" },
    ] })), &[(Build, Shown)]),
    (|it| it.shop().history.unasked.push(of(json!({
        "image": "web", "why": "no token", "resolution": "", "since": LONG_AGO,
    }))), &[(Unasked, Urgent)]),
    (|it| it.shop().record.projects.values_mut().flat_map(|it| it.services.values_mut())
        .for_each(|it| it.unlike = of(json!({ "how": "by hand", "declared_sha256": "" }))), &[(MadeOtherwise, Urgent)]),
    (|it| it.shop().history.exposures.push("it mounts .git".to_owned()), &[(Remark, Warning)]),
    (|it| it.leaves_down(Value::Null), &[(RerunFailed, Warning)]),
    (|it| { it.daemon(); it.leaves_down(json!("docker-volume-backup")) }, &[]),
    (|it| { it.daemon(); it.leaves_down(json!("docker-volume-backup")); it.shop().history.last = None },
        &[(BackupOverdue, Urgent)]),
    (|it| it.shop().jobs = vec![jobs::Job::new(ServiceKey::new("shop", "dump"), "@daily", DateTime::UNIX_EPOCH - TimeDelta::days(3))],
        &[(Job, Urgent)]),
    (|it| it.shop().answers.left_networks = ["lan".to_owned()].into(), &[(Leftover, Warning)]),
    (|it| it.sees(Health::Down, IncidentKind::Gone), &[(Down, Urgent), (BadHealth, Shown)]),
    (|it| { it.sees(Health::Down, IncidentKind::Gone); it.status.timer = Some("cron".to_owned()) },
        &[(Stopped, Warning), (BadHealth, Shown)]),
    (|it| { it.sees(Health::Down, IncidentKind::Gone); it.daemon(); }, &[(BadHealth, Shown)]),
    (|it| it.stops_for(59), &[(StoppedOnPurpose, Warning)]),
    (|it| it.stops_for(60), &[(StopOverdue, Urgent)]),
    (|it| { it.stops_for(60); it.pause(Some(LONG_AGO)) }, &[(PausedForATime, Intended), (StoppedOnPurpose, Warning)]),
    (Host::hang, &[(StaysUnhealthy, Urgent), (BadHealth, Shown)]),
    (|it| { it.hang(); it.pause(Some(LONG_AGO)) }, &[(PausedForATime, Intended), (BadHealth, Shown)]),
    (|it| { it.hang(); it.shop().answers.sight = None }, &[(StaysUnhealthy, Urgent), (UnknownHealth, Shown)]),
    (|it| { it.hang(); it.shop().answers.sight = Host::well().shop().answers.sight.take() },
        &[(WasUnhealthy, Warning)]),
    (|it| it.engine_error = Some(problem(Cause::EngineNotRunning)), &[(NoEngine, Urgent)]),
    (|it| { it.engine_error = Some(problem(Cause::EngineNotRunning)); it.daemon(); }, &[]),
    (|it| {
        it.engine_error = Some(problem(Cause::EngineNotRunning));
        it.stored_problems.push((Pass, problem(Cause::EngineNotRunning).into()));
    }, &[(Pass, Urgent)]),
    (|it| {
        it.shop().answers.head = Some(Arc::new(Head::default()));
        it.shop().answers.positions.insert(web(), Some(Position::waits(WaitsFor::Recreate)));
    }, &[(StuckCommit, Shown)]),
];

/// The kinds that are read as they are.
#[rustfmt::skip] // A table.
const STORED: &[(Urgency, &[Kind])] = &[
    (Urgent, &[NotRunning, TimeZone, Disk, DiskLow, Pass, SelfUpdate, KeptSlot, Removed, SilentDaemon]),
    (Warning, &[Risk, Delivery, Download, OpenSlot, SharedTag, Unmanaged]),
];

#[test]
fn each_change_gives_its_conditions() {
    for (index, (change, expected)) in CASES.iter().enumerate() {
        let mut host = Host::well();
        change(&mut host);
        let conditions = host.conditions();
        let found = Vec::from_iter(conditions.0.iter().map(|it| (it.kind, it.urgency)));
        assert_eq!(found, *expected, "case {index}");
        for condition in &conditions.0 {
            let command = condition.next_command.map(|way| format!("`renew {way} shop"));
            assert!(command.is_none_or(|it| condition.resolution.contains(&it)), "{condition:?}");
        }
    }
    for (urgency, kinds) in STORED {
        for kind in *kinds {
            let mut host = Host::well();
            host.read(*kind);
            assert_eq!(host.conditions().with(*urgency).count(), 1, "{kind:?}");
        }
    }
}

#[test]
fn each_kind_has_a_case() {
    for row in TABLE {
        let has_case = match row.finder {
            Finder::Stored => STORED.iter().any(|(_, kinds)| kinds.contains(&row.kind)),
            _ => CASES.iter().flat_map(|(_, found)| *found).any(|(kind, _)| *kind == row.kind),
        };
        assert!(has_case, "{:?}", row.kind);
    }
}

#[test]
fn an_approval_raises_no_alarm_and_yet_not_all_is_clear() {
    let mut host = Host::well();
    assert!(host.conditions().is_all_clear());
    host.shop().record.approvals.request = of(json!({ "id": "1", "changes": ["web"] }));
    let conditions = host.conditions();
    assert!(conditions.needs_human().next().is_none() && !conditions.is_all_clear());
}

#[test]
fn a_way_on_is_left_out_only_beside_the_condition_that_gives_it() {
    let mut host = Host::well();
    let text = "waits for `renew accept shop`, `renew accept shop2` and `renew retry shop`";
    assert_eq!(host.conditions().beside(text), text);
    host.last(json!({ "result": "refused" }));
    assert_eq!(host.conditions().beside(text), text.replace("`renew accept shop`", "consent"));
}

impl Host {
    fn well() -> Host {
        let mut shop = ServiceStatus::default();
        shop.name = "shop".to_owned();
        let Record { projects, commit, release, .. } = record(RELEASED);
        (shop.record.projects, shop.record.commit, shop.record.release) =
            (projects, commit, release);
        shop.record.projects.retain(|name, _| *name == web().project);
        for project in shop.record.projects.values_mut() {
            project.services.retain(|name, _| *name == web().service);
        }
        shop.answers.positions.insert(web(), Some(Position::Matches));
        let health = [(web(), Health::Healthy)].into();
        shop.answers.sight = Some(ServiceSight { health, ..ServiceSight::default() });
        let at = DateTime::UNIX_EPOCH + TimeDelta::days(1);
        let status = HostStatus { services: vec![shop], at, ..HostStatus::default() };
        let mut host = Host { status, stored_problems: Vec::new(), engine_error: None };
        host.last(json!({}));
        host
    }

    fn conditions(&self) -> Conditions {
        Conditions::of(&self.status, &self.stored_problems, self.engine_error.as_ref())
    }

    fn shop(&mut self) -> &mut ServiceStatus {
        &mut self.status.services[0]
    }

    fn stops_for(&mut self, minutes: i64) {
        self.sees(Health::Stopped, IncidentKind::Gone);
        let since = self.status.at - TimeDelta::minutes(minutes);
        let stop = of(json!({ "key": web(), "containers": [], "since": since }));
        self.shop().answers.sight.get_or_insert_default().stops.push(stop);
    }

    fn daemon(&mut self) -> &mut Live {
        self.status.live.get_or_insert_default()
    }

    fn read(&mut self, kind: Kind) {
        self.stored_problems.push((kind, ConditionWords::new(None, "key", "", "")));
    }

    /// Sets the last run: a good one, but for these `keys`.
    fn last(&mut self, keys: Value) {
        let mut last = json!({ "result": "ok", "gate": "unasked", "since": LONG_AGO });
        last.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
        self.shop().history.last = of(last);
    }

    fn ends(&mut self, result: &str, reason: &str) {
        let error = json!({ "reason": reason, "message": "", "resolution": "`renew retry shop`" });
        self.last(json!({ "result": result, "error": error }));
    }

    fn lose_site(&mut self) {
        self.shop().answers.sites = serde_json::from_str(SITES).unwrap();
    }

    fn roll_back(&mut self) {
        self.ends("rolled_back", "exited");
        self.shop().record.quarantine.entry(web().project).or_default();
        self.shop().history.seen = Some(Sighting { release_runs: true, ..Sighting::default() });
    }

    fn pause(&mut self, until: Option<&str>) {
        let mut pause = Pause::default();
        pause.until = of(json!(until));
        self.shop().paused = Some(pause);
    }

    fn sees(&mut self, health: Health, what: IncidentKind) {
        let sight = self.shop().answers.sight.get_or_insert_default();
        sight.health.insert(web(), health);
        sight.incidents.push((web(), Incident { compose_service: web().service, what, at: None }));
    }

    fn hang(&mut self) {
        self.sees(Health::Unhealthy, IncidentKind::Unhealthy);
        let summary: Value = serde_json::from_str(WATCHED).unwrap();
        self.shop().unhealthy = of(summary["open"][0].clone());
        self.shop().unhealthy.as_mut().unwrap().well_since = None;
    }

    fn leaves_down(&mut self, tool: Value) {
        let entry = json!({ "compose_service": "job", "stopped_by": tool, "exit_code": 1, "since": LONG_AGO });
        self.shop().record.left_down.push(of(entry));
    }
}

fn web() -> ServiceKey {
    ServiceKey::new("shop", "web")
}

fn problem(cause: Cause) -> Problem {
    Problem::engine(cause, "", "")
}

fn of<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn record(text: &str) -> Record {
    serde_json::from_str(text).unwrap()
}
