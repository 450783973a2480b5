//! What is stored, against what the model answers.

use std::sync::Arc;

use chrono::DateTime;

use super::service::Stored;
use super::{CommitAnswer, Scope, ServiceAnswers, ServiceSight};
use crate::decide::answers::{Health, WaitsFor};
use crate::decide::plan::ServiceKey;
use crate::state::repository::head::{Head, HeadService, ServiceMode, Unnamed};
use crate::state::runs::compared::{Basis, Compared, Position, Prospect, declarations};
use crate::state::runs::running_change::RunningChange;
use crate::state::{Attempt, Pause, Record};
use renew_base::sys::process::child_record::ChildRecord;

/// A healthy `shop` that was compared at an earlier commit, whose files the head has unchanged.
struct Host {
    head: Head,
    record: Record,
    compared: Compared,
    pause: Option<Pause>,
    change: Option<RunningChange>,
    sight: ServiceSight,
    /// What a second service is doing, for which no comparison is stored.
    neighbour: Option<Option<RunningChange>>,
}

fn deployment(head: &Head) -> RunningChange {
    let (steps, detail, until, turn) = Default::default();
    let (by, changing) = (ChildRecord::own(), [web()].into());
    RunningChange { by, tree: head.tree.clone(), changing, steps, detail, until, turn }
}

fn web() -> ServiceKey {
    ServiceKey::new("shop", "web")
}

impl Host {
    fn new() -> Host {
        let (layout, input_sets) = ("layout".to_owned(), ["files".to_owned()]);
        let shop = HeadService { mode: ServiceMode::Deploy, layout: layout.clone() };
        let head = Head {
            commit: "new".to_owned(),
            tree: "new".to_owned(),
            services: [("shop".to_owned(), shop)].into(),
            unchanged: input_sets.clone().into(),
            ..Head::default()
        };
        let compared = Compared {
            tree: "old".to_owned(),
            basis: Some(Basis { layout, input_sets: input_sets.into() }),
            positions: vec![(web(), Position::Matches)],
            ..Compared::default()
        };
        let record = Record::default();
        let sight =
            ServiceSight { health: [(web(), Health::Healthy)].into(), ..ServiceSight::default() };
        Host { head, record, compared, pause: None, change: None, sight, neighbour: None }
    }

    fn shop(&mut self) -> &mut HeadService {
        self.head.services.get_mut("shop").unwrap()
    }

    /// The answer against git, then the results for the forge and for `wait`. A `!` asks for a person.
    fn answers(self) -> String {
        let Host { head, record, compared, pause, change, sight, neighbour } = self;
        let stored = Stored { record: &record, pause, compared: Some(compared), change };
        let mut shop = ServiceAnswers::of("shop", Some(Arc::new(head.clone())), stored);
        shop.sight = Some(sight);
        let blog = neighbour.map(|change| {
            let stored = Stored { record: &record, pause: None, compared: None, change };
            ServiceAnswers::of("blog", shop.head.clone(), stored)
        });
        let all = Vec::from_iter([&shop].into_iter().chain(&blog));
        let [forge, now] =
            [Scope::Verified, Scope::Host].map(|it| CommitAnswer::of(Some(&head), &all, it));
        format!(
            "{} {} {}{}",
            shop.git(),
            forge.result,
            now.result,
            if now.needs_person { "!" } else { "" }
        )
    }
}

enum Event {
    NewFiles,
    NewLayout,
    NewService,
    OtherRelease,
    SameDeclarations,
    SameTree,
    Refusal,
    Observe,
    ObservedBefore,
    Pause,
    Run,
    Kill,
    Consent,
    NoHealing,
    Left(Position),
    Seen(Health),
    /// The obstacle came with the head.
    Brought,
    IdleNeighbour,
    BusyNeighbour,
    Hotfix,
    HotfixSeen,
    Waived,
    Unnamed(&'static str),
}

fn after(events: Vec<Event>) -> String {
    let mut host = Host::new();
    for event in events {
        match event {
            Event::NewFiles => host.head.unchanged.clear(),
            Event::NewLayout => host.shop().layout.clear(),
            Event::NewService => {
                let blog = host.shop().clone();
                host.head.services.insert("blog".to_owned(), blog);
            }
            Event::OtherRelease => host.record.release += 1,
            Event::SameDeclarations => host.compared.declarations = declarations(&host.record),
            Event::SameTree => host.head.tree.clone_from(&host.compared.tree),
            Event::Refusal => host.head.refusal = Some("it is not signed".to_owned()),
            Event::Observe => host.shop().mode = ServiceMode::Observe,
            Event::ObservedBefore => host.compared.is_observed = true,
            Event::Pause => host.pause = Some(Pause::new(DateTime::UNIX_EPOCH, None, None)),
            Event::Run => host.change = Some(deployment(&host.head)),
            Event::Kill => {
                host.record
                    .attempts
                    .insert(web().project, [(web().service, Attempt::default())].into());
            }
            Event::Consent => drop(host.record.accepted.insert("a mount".to_owned())),
            Event::NoHealing => host.compared.may_rest = [web()].into(),
            Event::Left(position) => host.compared.positions[0].1 = position,
            Event::Seen(health) => drop(host.sight.health.insert(web(), health)),
            Event::Brought => {
                host.compared.found_at = vec![(Some(web()), host.head.commit.clone())]
            }
            Event::IdleNeighbour => host.neighbour = Some(None),
            Event::BusyNeighbour => host.neighbour = Some(Some(deployment(&host.head))),
            Event::Hotfix => host.sight.strangers = vec![(web(), "other".to_owned())],
            Event::HotfixSeen => host.compared.strangers = ["other".to_owned()].into(),
            Event::Waived => {
                host.sight.waived = [(web(), ("curl".to_owned(), Health::Unhealthy))].into()
            }
            Event::Unnamed(since) => {
                host.head.unnamed =
                    vec![Unnamed { message: String::new(), since: since.to_owned() }];
            }
        }
    }
    host.answers()
}

#[test]
fn only_what_is_known_to_run_is_a_success() {
    use Event::*;
    let failed = |prospect| Left(Position::Failed("web exited".to_owned(), prospect));
    let waits = |what| Left(Position::waits(what));
    for (events, expected) in [
        (vec![], "matches success success"),
        (vec![NewFiles], "not_compared pending pending"),
        (vec![NewLayout], "not_compared pending pending"),
        (vec![OtherRelease], "not_compared pending pending"),
        (vec![NewFiles, SameTree], "matches success success"),
        (vec![NewService], "matches pending pending"),
        (vec![NewFiles, Refusal], "not_compared failure failure!"),
        (vec![NewFiles, Observe], "not_compared pending pending"),
        (vec![Pause], "matches success success"),
        (vec![NewFiles, Pause], "waiting pending pending!"),
        (vec![NewFiles, Run], "deploying pending pending"),
        (vec![ObservedBefore, waits(WaitsFor::Mode), SameTree], "not_compared pending pending"),
        // A revert of what is being deployed.
        (vec![Run, SameTree], "deploying pending pending"),
        // A moved tag.
        (vec![Run, Seen(Health::Down)], "deploying success pending"),
        (vec![Left(Position::LacksUpdate(String::new()))], "matches success success"),
        (vec![Kill], "waiting pending pending"),
        (vec![waits(WaitsFor::Window)], "waiting pending pending"),
        (vec![waits(WaitsFor::Accept)], "waiting pending pending!"),
        (vec![waits(WaitsFor::Accept), Consent], "waiting pending pending"),
        (vec![failed(Prospect::Final)], "failed failure failure!"),
        (vec![failed(Prospect::Final), Run], "deploying failure failure"),
        (vec![failed(Prospect::Final), NewFiles], "not_compared pending pending"),
        (vec![failed(Prospect::Retried)], "failed failure failure"),
        (vec![failed(Prospect::Blocked)], "failed failure failure"),
        (vec![failed(Prospect::Blocked), SameTree], "failed failure failure!"),
        (vec![Seen(Health::Crashing)], "matches success failure"),
        (vec![Seen(Health::Unknown)], "matches success pending"),
        (vec![Seen(Health::Stopped)], "matches success pending"),
        (vec![Seen(Health::Stopped), NoHealing], "matches success success"),
        (vec![Hotfix], "not_compared pending pending"),
        (vec![Hotfix, Pause], "not_compared pending pending!"),
        (vec![Hotfix, HotfixSeen], "matches success success"),
        (vec![Hotfix, Kill], "waiting pending pending"),
        (vec![Waived], "matches success success"),
        (vec![Waived, Seen(Health::Crashing)], "matches success failure"),
        // Only what the commit has brought ends a wait while something else is on its way.
        (vec![failed(Prospect::Final), IdleNeighbour], "failed failure failure"),
        (vec![failed(Prospect::Final), BusyNeighbour], "failed failure failure"),
        (vec![failed(Prospect::Final), Brought, BusyNeighbour], "failed failure failure!"),
        (vec![waits(WaitsFor::Accept), BusyNeighbour], "waiting pending pending"),
        (vec![waits(WaitsFor::Accept), IdleNeighbour], "waiting pending pending"),
        (vec![waits(WaitsFor::Accept), Brought, BusyNeighbour], "waiting pending pending!"),
        (vec![Unnamed("new"), BusyNeighbour], "matches failure failure!"),
        (vec![Unnamed("old"), BusyNeighbour], "matches failure failure"),
        (vec![Unnamed("old")], "matches failure failure!"),
        // The rollback of a commit, and that of a moved tag.
        (vec![Run, OtherRelease], "deploying pending pending"),
        (vec![Run, OtherRelease, SameDeclarations], "deploying success pending"),
    ] {
        assert_eq!(after(events), expected);
    }
}

#[test]
fn a_success_names_what_is_only_observed() {
    let Host { head, record, mut compared, .. } = Host::new();
    compared.positions = vec![(web(), Position::waits(WaitsFor::Mode))];
    let stored = Stored { record: &record, pause: None, compared: Some(compared), change: None };
    let mut shop = ServiceAnswers::of("shop", Some(Arc::new(head.clone())), stored);
    shop.sight = Some(ServiceSight::default());
    let answer = CommitAnswer::of(Some(&head), &[&shop], Scope::Host);
    assert_eq!(
        answer.message,
        "shop runs this commit; shop/web is only observed, differs and is down"
    );
    let CommitAnswer { message, .. } = CommitAnswer::of(Some(&head), &[&shop; 5], Scope::Host);
    assert!(message.ends_with("is down; and 2 more"), "{message}");
}
