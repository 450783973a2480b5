//! Tests of the possible actions, the starts before a pull, and the plan after it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Obstacles, as_a_whole, before_pull, possible, replanned};
use crate::images::UnavailableImages;
use crate::preflight::Blocked;
use crate::preflight::vetoes::{Source, Vetoes};
use renew_base::problem::{Cause, Problem};
use renew_core::decide::plan::{
    Action, Desired, DesiredService, DesiredStack, ImagePair, Lifetime, Mounts, Observed, Policy,
    Reason, Renamed, ServiceKey, Step,
};
use renew_core::decide::waves::{Condition, Dependencies};
use renew_core::state::{ProjectRecord, Record, ServiceRecord};
use renew_stacks::source::unmoved::Unmoved;

pub fn action(name: &str, step: Step) -> Action {
    Action {
        project: "p".into(),
        compose_service: name.into(),
        step,
        pull: false,
        reason: Reason::Image,
        detail: "as planned".into(),
        gist: Default::default(),
        image: ImagePair { declared: Some(name.into()), ..ImagePair::default() },
        containers: Vec::new(),
    }
}

pub fn pulling(name: &str, step: Step) -> Action {
    Action { pull: true, ..action(name, step) }
}

pub fn again(name: &str) -> Action {
    Action { containers: vec!["c".into()], ..action(name, Step::Start) }
}

fn unhealthy(name: &str) -> Action {
    Action { reason: Reason::Unhealthy, ..action(name, Step::Recreate) }
}

pub fn failed(name: &str) -> UnavailableImages {
    UnavailableImages::from([(name.to_owned(), Problem::engine(Cause::PullFailed, "no", ""))])
}

/// Every service mounts a file of its own name.
fn desired(names: &[&str]) -> Desired {
    let service = |name: &str| DesiredService {
        image: name.into(),
        build: false,
        replicas: 1,
        definition: "d".into(),
        files: BTreeMap::from([(name.to_owned(), "2".to_owned())]),
        env: None,
        mounts: Mounts::default(),
        networks: BTreeSet::new(),
        lifetime: Lifetime::Lasting,
        policy: Policy::default(),
        container_name: None,
        ties: Vec::new(),
    };
    let services = names.iter().map(|name| ((*name).to_owned(), service(name))).collect();
    let stack = DesiredStack { project: "p".into(), services, ..DesiredStack::default() };
    Desired { stacks: vec![stack], ..Desired::default() }
}

fn unmoved(names: &[&str]) -> Unmoved {
    Unmoved(names.iter().map(|name| (*name).to_owned()).collect())
}

fn names(actions: &[Action]) -> String {
    actions.iter().map(|a| a.compose_service.clone()).collect::<Vec<_>>().join(" ")
}

#[test]
fn impossible_actions_are_blocked() {
    let desired = desired(&["a", "b"]);
    let problem = Problem::setup(Cause::UnsetVariable, "X", "");
    let files = BTreeMap::from([("b".to_owned(), "1".to_owned())]);
    let past = ServiceRecord { files, ..ServiceRecord::default() };
    let project = ProjectRecord {
        services: BTreeMap::from([("b".to_owned(), past)]),
        ..ProjectRecord::default()
    };
    let projects = BTreeMap::from([("p".to_owned(), project)]);
    let record = Record { projects, ..Record::default() };
    let (none, lost) = (UnavailableImages::new(), failed("a"));
    let blocked = Blocked::from([
        (ServiceKey::new("p", "blocked"), problem.clone()),
        (ServiceKey::new("p", "vanished"), Problem::engine(Cause::MountMissing, "", "")),
    ]);
    let delayed = Blocked::from([(ServiceKey::new("p", "delayed"), problem)]);
    let (free, both) = (unmoved(&[]), unmoved(&["a", "b"]));
    let (recreate, start) = (action("b", Step::Recreate), action("b", Step::Start));
    let cases = [
        (recreate.clone(), &none, &free, true),
        (action("a", Step::Nothing), &none, &free, false),
        (pulling("a", Step::Recreate), &lost, &free, false),
        (action("a", Step::Recreate), &lost, &free, true),
        (again("a"), &lost, &both, true),
        (action("blocked", Step::Recreate), &none, &free, false),
        (again("blocked"), &none, &free, true),
        (again("delayed"), &none, &free, false),
        (action("delayed", Step::Recreate), &none, &free, false),
        (action("delayed", Step::Remove), &none, &free, true),
        (recreate, &none, &both, false),
        (start, &none, &both, true),
        (action("a", Step::Start), &none, &both, false),
        (action("b", Step::Remove), &none, &both, true),
        (action("b", Step::Signal), &none, &free, true),
        (again("vanished"), &none, &free, false),
        (action("b", Step::Signal), &none, &both, false),
        (unhealthy("b"), &none, &both, true),
        (unhealthy("a"), &none, &both, false),
    ];
    for (action, failed, unmoved, expected) in cases {
        let (desired, record, vetoes) = (&desired, &record, &mut Vetoes::default());
        vetoes.add_images(Source::Image, failed.clone());
        vetoes.add_services(Source::Preflight, blocked.clone());
        vetoes.add_services(Source::Delay, delayed.clone());
        let depends_on = BTreeMap::new();
        let obstacles = Obstacles {
            heirs: Vec::new(),
            vetoes,
            unmoved,
            contested: &free,
            desired,
            record,
            depends_on,
            waits: None,
        };
        assert_eq!(obstacles.allow(&action), expected, "{action:?} {unmoved:?}");
    }
}

#[test]
fn nothing_stops_for_a_one_shot_that_cannot_run() {
    let on = |name: &str, how| BTreeMap::from([(name.to_owned(), how)]);
    let waits: Dependencies = [
        ("web".to_owned(), on("job", Condition::Completed)),
        ("mail".to_owned(), on("job", Condition::Started)),
    ]
    .into();
    let recreate = |name: &str| action(name, Step::Recreate);
    let (desired, record, free) = (Desired::default(), Record::default(), unmoved(&[]));
    let blocked =
        Blocked::from([(ServiceKey::new("p", "job"), Problem::engine(Cause::PortTaken, "", ""))]);
    let after = |planned: &[Action], blocked: &Blocked, tried: &[Action]| {
        let (unmoved, vetoes) = (&free, &mut Vetoes::default());
        vetoes.add_services(Source::Preflight, blocked.clone());
        let depends_on = BTreeMap::from([("p".to_owned(), waits.clone())]);
        let (desired, record) = (&desired, &record);
        let obstacles = Obstacles {
            heirs: Vec::new(),
            vetoes,
            unmoved,
            contested: &free,
            desired,
            record,
            depends_on,
            waits: None,
        };
        names(&possible(planned, &obstacles, tried, &Observed::default(), |_| true))
    };
    let all = [recreate("job"), recreate("mail"), recreate("web"), recreate("db")];
    assert_eq!(after(&all, &Blocked::new(), &[]), "job mail web db");
    assert_eq!(after(&all, &blocked, &[]), "mail db");
    assert_eq!(after(&all, &blocked, &[recreate("job")]), "mail web db");
    assert_eq!(after(&[recreate("job"), again("web")], &blocked, &[]), "web");
    assert_eq!(after(&[action("job", Step::Nothing), recreate("web")], &blocked, &[]), "web");
    // An orphan may be the blocked service under its old name.
    let remove = |reason| Action { reason, ..action("old", Step::Remove) };
    let rename = |reason| [action("job", Step::Start), remove(reason)];
    assert_eq!(after(&rename(Reason::Orphan), &blocked, &[]), "");
    assert_eq!(after(&rename(Reason::Orphan), &Blocked::new(), &[]), "job old");
    assert_eq!(after(&rename(Reason::Config), &blocked, &[]), "old");
}

#[test]
fn an_action_without_a_pull_does_not_wait_for_one() {
    let planned =
        [again("a"), action("b", Step::Start), action("c", Step::Start), pulling("d", Step::Start)];
    let on = |name: &str| BTreeMap::from([(name.to_owned(), Condition::Started)]);
    let depends_on: Dependencies =
        [("a".to_owned(), on("d")), ("b".to_owned(), on("d")), ("c".to_owned(), on("x"))].into();
    let depends_on = BTreeMap::from([("p".to_owned(), depends_on)]);
    let desired = desired(&["a", "b", "c", "d"]);
    let early = |unmoved: &Unmoved| names(&before_pull(&planned, &depends_on, unmoved, &desired));
    assert_eq!(early(&unmoved(&[])), "a c");
    assert_eq!(early(&unmoved(&["a", "c"])), "a");
}

#[test]
fn a_plan_is_matched_by_name_after_the_pulls() {
    let planned = [pulling("a", Step::Recreate), pulling("b", Step::Recreate), again("c")];
    let nothing = |name: &str| Action { detail: String::new(), ..action(name, Step::Nothing) };
    let steps = |actions: &[Action]| {
        let one = |a: &Action| format!("{}{}", a.step.name(), if a.pull { "+pull" } else { "" });
        actions.iter().map(one).collect::<Vec<_>>().join(" ")
    };
    // One container more was found, in front of all: an orphan, say.
    let fresh =
        vec![nothing("0"), nothing("a"), action("b", Step::Recreate), nothing("c"), again("d")];
    let result = replanned(&planned, fresh.clone(), &UnavailableImages::new(), &[]);
    assert_eq!(names(&result), "0 a b c d");
    assert_eq!(steps(&result), "none none recreate+pull none start");
    let result = replanned(&planned, fresh, &failed("a"), &[again("c")]);
    assert_eq!(steps(&result), "none recreate+pull recreate+pull start start");
    assert_eq!(names(&replanned(&planned, Vec::new(), &failed("a"), &[])), "", "it is gone");
}

/// `-web` leaves the old project, `+web` is made in the new one, `=web` waits there.
#[test]
fn a_project_with_another_name_moves_as_a_whole() {
    let renamed = Renamed {
        from: "old".into(),
        to: "new".into(),
        services: BTreeSet::from(["db".to_owned(), "web".to_owned()]),
    };
    for (planned, able, expected) in [
        ("-db -web +db +web", "-db -web +db +web", "-db -web +db +web"),
        ("-db -web +db +web", "-db -web +db", ""),
        ("-db -web +db +web", "-db +db +web", ""),
        ("-db -web +db =web", "-db -web +db", ""),
        // An interrupted run has already removed the old project.
        ("+db +web", "+db", "+db"),
        // The current release is restored.
        ("+old:db", "+old:db", "+old:db"),
    ] {
        let actions = |text: &str| -> Vec<Action> {
            let one = |text: &str| {
                let (sign, name) = text.split_at(1);
                let (project, name) = match (sign, name.split_once(':')) {
                    (_, Some((project, name))) => (project, name),
                    ("-", None) => ("old", name),
                    (_, None) => ("new", name),
                };
                let (step, reason) = match sign {
                    "-" => (Step::Remove, Reason::Config),
                    "+" => (Step::Start, Reason::Missing),
                    _ => (Step::Nothing, Reason::NeedsBuild),
                };
                Action { project: project.into(), reason, ..action(name, step) }
            };
            text.split_whitespace().map(one).collect()
        };
        let mut todo = actions(able);
        as_a_whole(&mut todo, &actions(planned), &renamed, |_| false);
        assert_eq!(todo, actions(expected), "{planned}, able: {able}");
    }
}
