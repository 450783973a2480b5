//! Sums the answers of the services up for the newest commit. It judges only what git declares.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::service::{ComposeAnswer, ServiceAnswers};
use crate::decide::answers::{AgainstGit, CommitResult, Health, WaitsFor};
use crate::decide::next_command::{NextCommand, start_advice};
use crate::state::StateDir;
use crate::state::StoredKey::Known;
use crate::state::repository::head::{Head, ServiceMode, Unnamed};
use crate::state::runs::compared::{Position, Prospect};
use crate::state::runs::running_change::RunningChange;
use renew_base::text::list::join_first;

const IS_OLDER: &str = "that is older than this commit, and a revert ends it";

/// The question that is asked about a commit.
#[derive(Clone, Copy, PartialEq)]
pub enum Scope {
    /// Have the runs deployed and verified it on this host?
    Verified,
    /// Does it also work now?
    Host,
    /// The same for the services that somebody has named, even if they are only observed.
    Named,
}

/// The answer for a commit.
#[derive(Debug, Clone, PartialEq)]
pub struct CommitAnswer {
    pub result: CommitResult,
    /// Names what has failed, or else what waits, and then the `caveats`. It has no times, so it changes rarely.
    pub message: String,
    /// What is not as git says, and does not change the result.
    pub caveats: Vec<String>,
    /// True if it cannot become a success without a person, and no run has news for it.
    pub needs_person: bool,
}

/// The answers for [`Scope::Verified`].
pub(super) struct Verified {
    pub host: CommitAnswer,
    /// That of each service by itself.
    pub services: BTreeMap<String, CommitAnswer>,
    /// The services that the commit changes, or that fail or wait.
    pub concerned: BTreeSet<String>,
}

/// What keeps a compose service from being a success, the gravest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lack {
    Failed,
    /// It has failed, but that may pass.
    Failing,
    Person,
    /// This and the next were there before the commit.
    OlderFailure,
    OlderWait,
    Run,
    Time,
    Comparison,
}

type Lacks = Vec<(Lack, String)>;

impl Verified {
    /// Needs no configuration, which may be older than the head.
    pub fn read(state: &StateDir, head: &Arc<Head>, now: DateTime<Utc>) -> Verified {
        let mut services = Vec::new();
        for (name, service) in &head.services {
            let read = ServiceAnswers::read(state, name, Some(Arc::clone(head)), now);
            let Ok((answers, record)) = read else { continue };
            // A service that was taken down is forgotten, but for its copies of data.
            if service.mode != ServiceMode::TakeDown || !record.commit.is_empty() {
                services.push(answers);
            }
        }
        let host = CommitAnswer::of(Some(head), &Vec::from_iter(&services), Scope::Verified);
        services.retain(|it| !head.observes(&it.name));
        let alone = |it: &ServiceAnswers| CommitAnswer::sum(&[it], Lacks::new(), Scope::Verified);
        let concerned = services.iter().filter(|it| it.is_concerned());
        Verified {
            host,
            services: services.iter().map(|it| (it.name.clone(), alone(it))).collect(),
            concerned: concerned.map(|it| it.name.clone()).collect(),
        }
    }
}

impl CommitAnswer {
    /// Judges a `head` by its `services`.
    pub fn of(head: Option<&Head>, services: &[&ServiceAnswers], scope: Scope) -> CommitAnswer {
        let Some(head) = head else { return CommitAnswer::pending("no run has seen a commit yet") };
        if let Some(message) = head.failure() {
            let result = CommitResult::Failure;
            return CommitAnswer { result, needs_person: true, ..CommitAnswer::pending(message) };
        }
        let mut counted = services.to_vec();
        counted.retain(|it| {
            scope == Scope::Named || !head.observes(&it.name) || has_new_difference(it)
        });
        let of_head =
            if scope == Scope::Named { Lacks::new() } else { lacks_beside(head, services) };
        let mut answer = CommitAnswer::sum(&counted, of_head, scope);
        answer.caveats = caveats(services, scope);
        answer.message.extend(answer.caveats.iter().map(|caveat| format!("; {caveat}")));
        answer
    }

    /// Adds what the `services` lack to other `lacks`.
    ///
    /// What this commit has brought ends a wait at once. What is older ends it only when nothing is on its way,
    /// since the fate of this commit's own changes is still news.
    fn sum(services: &[&ServiceAnswers], mut lacks: Lacks, scope: Scope) -> CommitAnswer {
        use Lack::{Comparison, Failed, Failing, OlderFailure, OlderWait, Person};
        let has = |lacks: &Lacks, kinds: &[Lack]| lacks.iter().any(|(it, _)| kinds.contains(it));
        let mut is_stuck = has(&lacks, &[Failed]);
        let mut is_on_its_way = has(&lacks, &[Comparison]);
        for service in services {
            let mut own = lacks_of(service, scope);
            is_stuck |= has(&own, &[Failed, Person]) && !service.is_deploying();
            is_on_its_way |= has(&own, &[Comparison]) || service.is_deploying();
            let gravest = own.first().map(|(lack, _)| *lack);
            own.retain(|(lack, _)| Some(*lack) == gravest || *lack <= OlderFailure);
            lacks.extend(own);
        }
        lacks.sort_by_key(|(lack, _)| *lack);
        let needs_person = is_stuck || has(&lacks, &[OlderFailure, OlderWait]) && !is_on_its_way;
        let result = match lacks[..] {
            [] => CommitResult::Success,
            _ if has(&lacks, &[Failed, Failing, OlderFailure]) => CommitResult::Failure,
            _ => CommitResult::Pending,
        };
        let message = match (services, result) {
            ([], CommitResult::Success) => "this host has nothing to deploy".to_owned(),
            ([one], CommitResult::Success) if one.all().iter().all(|it| it.key.is_none()) => {
                format!("{} has no containers, as this commit declares", one.name)
            }
            ([one], CommitResult::Success) => format!("{} runs this commit", one.name),
            ([_, _], CommitResult::Success) => "both services run this commit".to_owned(),
            (all, CommitResult::Success) => format!("all {} services run this commit", all.len()),
            _ => list(&Vec::from_iter(lacks.into_iter().map(|(_, words)| words))),
        };
        CommitAnswer { result, needs_person, ..CommitAnswer::pending(message) }
    }

    /// An answer that may yet become a success by itself.
    pub fn pending(message: impl Into<String>) -> CommitAnswer {
        let (result, message) = (CommitResult::Pending, message.into());
        CommitAnswer { result, message, caveats: Vec::new(), needs_person: false }
    }
}

/// Returns true if the commit changes a compose service that is only observed, or may do so.
fn has_new_difference(service: &ServiceAnswers) -> bool {
    let all = service.all();
    let differs = |it: &ComposeAnswer<'_>| {
        it.waits_for() == Some(&Known(WaitsFor::Mode)) && !service.is_older(it.key)
    };
    all.iter().any(|it| it.position.is_none() || differs(it))
}

/// What a `head` lacks that none of the `services` can tell.
fn lacks_beside(head: &Head, services: &[&ServiceAnswers]) -> Lacks {
    let mut lacks = Lacks::new();
    for Unnamed { message, since } in &head.unnamed {
        lacks.push(match *since == head.commit {
            true => (Lack::Failed, message.clone()),
            false => (Lack::OlderFailure, format!("{message} ({IS_OLDER})")),
        });
    }
    let read = BTreeSet::from_iter(services.iter().map(|it| &it.name));
    for (name, service) in &head.services {
        if service.mode == ServiceMode::Deploy && !read.contains(name) {
            lacks.push((Lack::Comparison, format!("the state of {name} is not known")));
        }
    }
    lacks
}

/// Names the overrides, the written files, the checks that have never passed, and what differs from git and is
/// only observed.
pub(super) fn caveats(services: &[&ServiceAnswers], scope: Scope) -> Vec<String> {
    let (mut caveats, mut observed) = (Vec::new(), Vec::new());
    for service in services {
        for file in &service.overrides {
            caveats.push(format!("{} is overridden by {file}, which is not in git", service.name));
        }
        caveats.extend(written_files(service));
        for answer in service.all() {
            let name = || answer.name_in(&service.name);
            caveats.extend(answer.waived_check.map(|check| {
                format!(
                    "the health check of {} ({check}) has never passed: mend its \
                     `healthcheck` in git, or set `disable: true` there",
                    name()
                )
            }));
            if answer.waits_for() == Some(&Known(WaitsFor::Mode)) && service.is_older(answer.key) {
                observed.extend(match scope {
                    Scope::Verified => Some(format!("{} is only observed, and differs", name())),
                    Scope::Host => Some(format!(
                        "{} is only observed, differs and is {}",
                        name(),
                        answer.health
                    )),
                    Scope::Named => None,
                });
            }
        }
    }
    caveats.extend((!observed.is_empty()).then(|| list(&observed)));
    caveats
}

/// Names the tracked files of a service that keep this host's content, with both ways out. Under `git_wins`
/// there is nothing to do.
fn written_files(service: &ServiceAnswers) -> Option<String> {
    let files = Vec::from_iter(service.written_files.difference(&service.git_wins_files).cloned());
    let (was, it) = match files.len() {
        0 => return None,
        1 => ("was", "it"),
        _ => ("were", "them"),
    };
    Some(format!(
        "{} keeps {}, which {was} written on this host: take {it} out of git; or to drop what was \
         written, restore {it} (`git restore` in renew's clone) and restart what mounts {it}",
        service.name,
        join_first(&files, ", ")
    ))
}

fn list(clauses: &[String]) -> String {
    join_first(clauses, "; ")
}

/// One lack of each kind, the gravest first.
fn lacks_of(service: &ServiceAnswers, scope: Scope) -> Lacks {
    let all = service.all();
    let mut lacks = Lacks::from_iter(all.iter().filter_map(|it| lack_of(service, it, scope)));
    lacks.sort_by_key(|(lack, _)| *lack);
    lacks.dedup_by_key(|(lack, _)| *lack);
    lacks
}

pub(super) fn lack_of(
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
        Some(Position::Failed(why, _)) if service.is_older(answer.key) => {
            (Lack::OlderFailure, format!("{name} has failed ({IS_OLDER}): {why}"))
        }
        Some(Position::Failed(why, _)) => (Lack::Failed, format!("{name} has failed: {why}")),
        Some(Position::Waits(Known(WaitsFor::Mode)))
            if scope != Scope::Named && service.is_older(answer.key) =>
        {
            return None;
        }
        // Each run asks them again, which is no news either.
        Some(Position::Waits(Known(what @ (WaitsFor::Tool | WaitsFor::Peers)))) if !has_begun => {
            (Lack::Time, format!("{name} waits for {}", what.words(name)))
        }
        None | Some(Position::Waits(_)) if answer.git == AgainstGit::Deploying => deploying(),
        None if answer.is_unseen => (Lack::Comparison, format!("{name} {}", answer.detail(name)?)),
        None => (Lack::Comparison, format!("{name} has not been compared with it yet")),
        Some(Position::Waits(what)) => {
            let lack = match matches!(what, Known(what) if what.needs_person()) {
                true if service.is_older(answer.key) => Lack::OlderWait,
                true => Lack::Person,
                false => Lack::Time,
            };
            match what {
                Known(WaitsFor::Accept) => (lack, refusal(service, answer)),
                _ => (lack, format!("{name} {}", answer.detail(name)?)),
            }
        }
        Some(Position::Matches | Position::LacksUpdate(_)) => match answer.health {
            _ if scope == Scope::Verified => return None,
            // The new image of a tag may still fail.
            _ if service.is_deploying() => deploying(),
            _ if answer.works => return None,
            _ if answer.is_stopped => {
                let advice = start_advice(name);
                (Lack::Time, format!("{} is stopped on purpose: {advice}", answer.name_in(name)))
            }
            Health::Unknown => (Lack::Time, format!("the health of {name} is not known")),
            health => {
                let lack = if health.is_bad() { Lack::Failing } else { Lack::Time };
                let words = || format!("{} is {health}", answer.name_in(name));
                (lack, answer.dead_site.cloned().unwrap_or_else(words))
            }
        },
    })
}

/// A consent may do harm, so it is never offered without the cause.
fn refusal(service: &ServiceAnswers, answer: &ComposeAnswer<'_>) -> String {
    let (name, accept) = (&service.name, NextCommand::Accept.command(&service.name));
    let cause = service.refusal_of(answer.key).map_or("it is not as git declares", String::as_str);
    format!("{} is refused: {cause}; read `renew why {name}` before {accept}", answer.name_in(name))
}
