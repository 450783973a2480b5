//! Sums the answers of the services up for the newest commit. It judges only what git declares.

use std::collections::BTreeSet;
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::service::{ComposeAnswer, ServiceAnswers};
use crate::decide::answers::{AgainstGit, CommitResult, Health, WaitsFor};
use crate::state::StateDir;
use crate::state::StoredKey::Known;
use crate::state::compared::{Position, Prospect};
use crate::state::head::{Duty, Head};
use crate::state::running_change::RunningChange;

/// The most services that a message names.
const NAMED_MAX: usize = 3;

/// The question that is asked about a commit.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Scope {
    /// Have the runs deployed and verified it on this host?
    Verified,
    /// Does it also work now?
    Host,
    /// The same for the services that somebody has named, even if they are only observed.
    Named,
}

/// The answer for a commit.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CommitAnswer {
    pub result: CommitResult,
    /// Names what has failed, or else what waits. It has no times, so it changes rarely.
    pub message: String,
    /// True if it cannot become a success without a person, and no run is at work.
    pub needs_person: bool,
}

/// What keeps a compose service from being a success, the gravest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lack {
    Failed,
    /// It has failed, but that may pass.
    Failing,
    Person,
    Run,
    Time,
    Comparison,
}

impl CommitAnswer {
    /// Reads the answer for [`Scope::Verified`]. It needs no configuration, which may be older than the head.
    pub fn read(state: &StateDir, head: &Arc<Head>, now: DateTime<Utc>) -> CommitAnswer {
        let mut services = Vec::new();
        for (name, service) in &head.services {
            let read = ServiceAnswers::read(state, name, Some(Arc::clone(head)), now);
            let Ok((answers, record)) = read else { continue };
            // A service that was taken down is forgotten, but for its copies of data.
            if service.duty != Duty::TakeDown || !record.commit.is_empty() {
                services.push(answers);
            }
        }
        CommitAnswer::of(Some(head), &Vec::from_iter(&services), Scope::Verified)
    }

    /// Judges a `head` by its `services`.
    pub fn of(head: Option<&Head>, services: &[&ServiceAnswers], scope: Scope) -> CommitAnswer {
        let Some(head) = head else { return CommitAnswer::pending("no run has seen a commit yet") };
        if let Some(message) = head.failure().cloned() {
            return CommitAnswer { result: CommitResult::Failure, message, needs_person: true };
        }
        let counted =
            services.iter().filter(|it| scope == Scope::Named || !head.observes(&it.name));
        let counted = Vec::from_iter(counted);

        let mut lacks = Vec::from_iter(counted.iter().filter_map(|it| gravest_lack(it, scope)));
        let read = BTreeSet::from_iter(services.iter().map(|it| &it.name));
        for (name, service) in head.services.iter().filter(|_| scope != Scope::Named) {
            if service.duty == Duty::Deploy && !read.contains(name) {
                lacks.push((Lack::Comparison, format!("the state of {name} is not known")));
            }
        }
        lacks.sort_by_key(|(lack, _)| *lack);

        let result = match lacks.first() {
            None => CommitResult::Success,
            Some((Lack::Failed | Lack::Failing, _)) => CommitResult::Failure,
            Some(_) => CommitResult::Pending,
        };
        let is_stuck = lacks.iter().any(|(lack, _)| matches!(lack, Lack::Failed | Lack::Person));
        let needs_person = is_stuck && !counted.iter().any(|it| it.is_deploying());
        let mut message = match (&counted[..], result) {
            ([], CommitResult::Success) => "this host has nothing to deploy".to_owned(),
            ([one], CommitResult::Success) => format!("{} runs this commit", one.name),
            ([_, _], CommitResult::Success) => "both services run this commit".to_owned(),
            (all, CommitResult::Success) => format!("all {} services run this commit", all.len()),
            _ => list(&Vec::from_iter(lacks.into_iter().map(|(_, words)| words))),
        };
        if result == CommitResult::Success && scope == Scope::Host {
            let observed = Vec::from_iter(counted.iter().flat_map(|it| exceptions(it)));
            message.extend((!observed.is_empty()).then(|| format!("; {}", list(&observed))));
        }
        CommitAnswer { result, message, needs_person }
    }

    /// An answer that may yet become a success by itself.
    pub fn pending(message: impl Into<String>) -> CommitAnswer {
        CommitAnswer { result: CommitResult::Pending, message: message.into(), needs_person: false }
    }
}

/// Names the compose services that differ from git, and do not count because they are only observed.
fn exceptions(service: &ServiceAnswers) -> impl Iterator<Item = String> {
    let observed =
        service.all().into_iter().filter(|it| it.waits_for() == Some(&Known(WaitsFor::Mode)));
    observed.map(|it| {
        format!("{} is only observed, differs and is {}", it.name_in(&service.name), it.health)
    })
}

fn list(clauses: &[String]) -> String {
    let named = &clauses[..clauses.len().min(NAMED_MAX)];
    match clauses.len() - named.len() {
        0 => named.join("; "),
        more => format!("{}; and {more} more", named.join("; ")),
    }
}

fn gravest_lack(service: &ServiceAnswers, scope: Scope) -> Option<(Lack, String)> {
    let lacks = service.all().into_iter().filter_map(|answer| lack_of(service, &answer, scope));
    lacks.min_by_key(|(lack, _)| *lack)
}

fn lack_of(
    service: &ServiceAnswers,
    answer: &ComposeAnswer<'_>,
    scope: Scope,
) -> Option<(Lack, String)> {
    let name = &service.name;
    let deploying = || (Lack::Run, format!("{name} is being deployed"));
    let has_begun = service.change.as_ref().is_some_and(RunningChange::has_begun);
    Some(match answer.position {
        // A failure stays one while it is tried again, or each try would be news.
        Some(Position::Failed(why, Prospect::Retried) | Position::Broken(why)) => {
            (Lack::Failing, format!("{name} fails: {why}"))
        }
        Some(Position::Failed(why, _)) => (Lack::Failed, format!("{name} has failed: {why}")),
        Some(Position::Waits(Known(WaitsFor::Mode))) if scope != Scope::Named => return None,
        // Each run asks them again, which is no news either.
        Some(Position::Waits(Known(what @ (WaitsFor::Tool | WaitsFor::Peers)))) if !has_begun => {
            (Lack::Time, format!("{name} waits for {}", what.words(name)))
        }
        None | Some(Position::Waits(_)) if answer.git == AgainstGit::Deploying => deploying(),
        None => (Lack::Comparison, format!("{name} has not been compared with it yet")),
        Some(Position::Waits(what)) => {
            let needs_person = matches!(what, Known(what) if what.needs_person());
            let words = format!("{name} {}", answer.detail(name)?);
            (if needs_person { Lack::Person } else { Lack::Time }, words)
        }
        Some(Position::Matches | Position::LacksUpdate(_)) => match answer.health {
            _ if scope == Scope::Verified => return None,
            // The new image of a tag may still fail.
            _ if service.is_deploying() => deploying(),
            _ if answer.works => return None,
            Health::Unknown => (Lack::Time, format!("the health of {name} is not known")),
            health => {
                let lack = if health.is_bad() { Lack::Failing } else { Lack::Time };
                (lack, format!("{} is {health}", answer.name_in(name)))
            }
        },
    })
}
