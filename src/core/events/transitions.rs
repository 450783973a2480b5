//! Turns an event into lines: a problem gets one when it begins, changes or ends. Uses no file and
//! no clock.

mod asides;
mod deferral;
mod endings;
pub(super) mod watched;
mod wording;

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};

use super::condition::{LastingProblem, rejection};
use super::event::{Event, RunEvent};
use super::line::{Audience, EventLine, EventName};
use super::title::{self, Deed, Ending};
use crate::config::Config;
use crate::decide::outcome::Outcome;
use crate::state::StoredKey::Known;
use crate::state::events::event_summary::{Concern, OpenProblem};
use crate::state::events::reported::ReportedProblem;
use crate::state::history::{HistoryEntry, UncheckedImage};
use deferral::deferral;
use renew_base::problem::{Cause, Owner, Problem};
use renew_base::secrets::hide;

/// Time for which the repository or a registry may be unusable before that counts as stale. Most
/// outages are shorter.
const STALE_AFTER: TimeDelta = TimeDelta::hours(1);

/// The standing of a line in the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Novelty {
    /// It is written.
    New,
    /// It repeats an open problem. It is not written, and its `seq` is 0.
    Repeated,
}

/// The circumstances of an event.
#[derive(Clone, Copy)]
pub(super) struct Occasion<'a> {
    pub config: &'a Config,
    pub host: &'a str,
    pub now: DateTime<Utc>,
    pub run: Option<&'a str>,
}

/// The lines of one event, and the problems that are open after it.
pub(super) struct News<'a> {
    at: Occasion<'a>,
    pub open: Vec<OpenProblem>,
    pub lines: Vec<EventLine>,
    pub repeated: Vec<EventLine>,
}

impl<'a> News<'a> {
    /// Begins with the problems that are `open`.
    pub fn new(open: &[OpenProblem], at: Occasion<'a>) -> News<'a> {
        News { at, open: open.to_vec(), lines: Vec::new(), repeated: Vec::new() }
    }

    /// Compares an event with the problems that were open before it.
    pub fn event(&mut self, event: Event<'_>) {
        match event {
            Event::Run(run) if lacks_engine(run) => self.set(Concern::Engine, run.problem.as_ref()),
            Event::Run(run) => self.run(run),
            Event::Pass(problems) => {
                let before = self.open.clone();
                self.close_absent(problems);
                self.pass(problems);
                self.quieten_first_miss(&before);
            }
            Event::PassFailed(problem) => self.pass(std::slice::from_ref(problem)),
            Event::StillUnreachable(problem) => self.still_unreachable(problem),
            Event::Config(errors) => self.set(Concern::Config, rejection(errors).as_ref()),
            Event::RunEnded { service, result } => {
                let message = format!("the requested run has ended: {result}");
                self.add(EventName::RunEnded, Some(service), &message).result = Some(Known(result));
            }
            Event::Operator { action, service, uid, detail } => {
                let colon = if detail.is_empty() { "" } else { ": " };
                let message = format!("{action}, asked by uid {uid}{colon}{detail}");
                let line = self.add(EventName::Operator, service, &message);
                (line.reason, line.uid) = (action.to_owned(), Some(uid));
            }
            Event::NamedOperator { action, service, name, detail } => {
                let colon = if detail.is_empty() { "" } else { ": " };
                let message = format!("{action}, asked by {name}{colon}{detail}");
                self.add(EventName::Operator, service, &message).reason = action.to_owned();
            }
            Event::GivenBack(service) => {
                for OpenProblem { concern, .. } in self.open.clone() {
                    if concern.service() == Some(service) {
                        self.close(&concern, Ending::GivenBack);
                    }
                }
            }
            Event::Note { reason, service, message } => {
                // People hear of this warning with the changes that wait.
                let is_warning = Cause::from_key(reason) == Cause::StartsByHand;
                let name = if is_warning { EventName::Deferred } else { EventName::Note };
                let line = self.add(name, service, message);
                line.reason = reason.to_owned();
                line.title = is_warning.then(|| title::STARTS_BY_HAND.to_owned());
            }
            Event::Announcement { reason, message } => {
                self.add(EventName::Changed, None, message).reason = reason.to_owned();
            }
            Event::RollbackFailed { service, problem } => {
                let line = self.add(EventName::Failed, Some(service), &hide(&problem.message));
                (line.reason, line.resolution) =
                    (problem.cause.key().to_owned(), hide(&problem.resolution));
                line.title = Some("could not be rolled back".to_owned());
            }
            Event::Component { name, problem } => {
                let found = problem.map(|problem| LastingProblem::of(problem, Outcome::Failed));
                self.set(Concern::Component(name.to_owned()), found.as_ref());
            }
            Event::Delivery { receiver, failure } => self.delivery(receiver, failure),
        }
        self.lines.iter_mut().chain(&mut self.repeated).for_each(wording::polish);
    }

    fn run(&mut self, run: &RunEvent<'_>) {
        let failed = matches!(run.result, Outcome::Failed | Outcome::RolledBack);
        let deed = run.details.and_then(|it| it.deed.as_ref()).filter(|_| !failed);
        if let Some(change) = run.change.filter(|_| !failed) {
            self.changed(run, run.result, change, deed);
        }
        // A container that is still starting does not prove a recovery.
        let undecided =
            matches!(run.result, Outcome::Paused | Outcome::Skipped | Outcome::Unverified);
        let concern = Concern::Service(run.service.to_owned());
        if run.problem.is_some() {
            self.set(concern, run.problem.as_ref());
        } else if !undecided {
            let open = self.open.iter().find(|open| open.concern == concern);
            self.recover(&concern, endings::ending(open, run, deed));
        }
        if let Some(request) = run.details.and_then(|it| it.approval.as_ref()) {
            let message =
                format!("change {} needs approval: {}", request.id, request.changes.join("; "));
            let advice = request.advice(run.service);
            let asked = LastingProblem::new(
                EventName::Deferred,
                Cause::NeedsApproval.key(),
                &message,
                &advice,
            );
            // Its words get better once the image is pulled, and it is still one request.
            let is_known = self.open.iter().any(|it| {
                it.concern.service() == Some(run.service)
                    && it.problem.target.as_ref() == Some(&request.id)
            });
            if !is_known {
                self.set(
                    Concern::Pending(run.service.to_owned()),
                    Some(&LastingProblem { request_id: Some(request.id.clone()), ..asked }),
                );
            }
        } else if run.problem.is_none() && !undecided {
            self.set(Concern::Pending(run.service.to_owned()), deferral(run).as_ref());
        }
        if let Some(change) = run.change {
            self.attach(run, change);
        }
        if let Some((line, output)) =
            self.lines.first_mut().zip(run.details.and_then(|it| it.output.as_ref()))
        {
            line.change = Some(output.clone());
        }
        if let Some(details) = run.details {
            self.add_asides(run.service, details);
        }
        self.lines.iter_mut().for_each(|line| wording::add_circumstances(line, run));
        // Only a run that has observed the containers gets as far as the tags.
        if run.unchecked.is_some() || run.details.is_some_and(|it| it.remarks.is_some()) {
            self.set(Concern::Engine, None);
        }
        if let Some(unchecked) = run.unchecked {
            let stale = stale_tags(unchecked, self.at.now);
            self.set(Concern::Tags(run.service.to_owned()), stale.as_ref());
        }
    }

    /// Gives the `change` of a run to its first line, and makes one if there is none.
    fn attach(&mut self, run: &RunEvent<'_>, change: &HistoryEntry) {
        let lost = run.problem.as_ref().filter(|it| Cause::from_key(&it.reason) == Cause::SiteLost);
        match lost {
            _ if !self.lines.is_empty() => {}
            // A site that is known to be lost has not failed this change, so that gets its notice.
            Some(lost) => {
                let deed = run.details.and_then(|it| it.deed.as_ref());
                self.changed(run, Outcome::Changed, change, deed);
                self.lines[0].msg += &format!("; as before, {}", lost.message);
            }
            None => {
                let message = title::of_change(run.result, change);
                self.add(EventName::Attempted, Some(run.service), &message);
            }
        }
        self.lines[0].change = Some(change.clone());
    }

    fn changed(
        &mut self,
        run: &RunEvent<'_>,
        result: Outcome,
        change: &HistoryEntry,
        deed: Option<&Deed>,
    ) {
        let message = deed.and_then(Deed::message);
        let mut message = message.unwrap_or_else(|| title::of_change(result, change));
        for gap in run.details.iter().flat_map(|details| &details.unverified) {
            message = format!("{message}; {gap}");
        }
        let line = self.add(EventName::Changed, Some(run.service), &message);
        // Nothing is known to work before the verdict.
        let caveat = if result == Outcome::Unverified { ", not verified yet" } else { "" };
        line.title = deed.map(|it| hide(&it.title(run.service)) + caveat);
        line.resolution = deed.and_then(|it| it.advice(run.service)).unwrap_or_default();
    }

    /// Ends the problem of a service. A change says so too, since people get no second notice.
    fn recover(&mut self, concern: &Concern, ending: Ending) {
        let ended = self.open.iter().find(|open| open.concern == *concern);
        if let Some((changed, ended)) = self.lines.first_mut().zip(ended) {
            changed.msg += &format!("; that ends {}", title::of_open(ended));
        }
        self.close(concern, ending);
    }

    /// Gives each lost notice a line, and keeps the last one open for the status. Its end has no
    /// line, which would be one more notice.
    fn delivery(&mut self, receiver: usize, failure: Option<&str>) {
        let (concern, name) = (Concern::Receiver(receiver), EventName::NoticeFailed);
        let known = self.open.extract_if(.., |open| open.concern == concern).next();
        let Some(why) = failure else { return };
        let message = format!("notify[{receiver}]: {why}");
        self.add(name, None, &message);
        let since = known.map_or(self.at.now, |known| known.problem.since);
        let problem = LastingProblem::new(name, name.name(), &message, "").reported(since);
        self.keep_open(concern, Vec::new(), problem, &self.line(name, None, &message));
    }

    /// Closes the problems that a complete pass no longer has, and those of removed services.
    fn close_absent(&mut self, problems: &[Problem]) {
        for OpenProblem { concern, .. } in self.open.clone() {
            match &concern {
                Concern::Pass(reason) => {
                    let cause = Cause::from_key(reason);
                    if !problems.iter().any(|problem| problem.cause == cause) {
                        self.close(&concern, Ending::Recovered);
                    }
                }
                Concern::Service(_) | Concern::Pending(_) | Concern::Tags(_) => {
                    if !self.at.config.here().any(|it| Some(it.name.as_str()) == concern.service())
                    {
                        self.close(&concern, Ending::NotConfigured);
                    }
                }
                Concern::Engine
                | Concern::Receiver(_)
                | Concern::Config
                | Concern::Stale
                | Concern::Component(_) => {}
            }
        }
    }

    fn pass(&mut self, problems: &[Problem]) {
        for (index, problem) in problems.iter().enumerate() {
            // Two messages under one concern would replace each other in every pass.
            if !problems[..index].iter().any(|earlier| earlier.cause == problem.cause) {
                let found = LastingProblem::of(problem, Outcome::Failed);
                self.set(Concern::Pass(found.reason.clone()), Some(&found));
            }
        }
        let of_repository = self.open.iter().filter(|open| blocks_repository(open));
        match of_repository.map(|open| open.problem.since).min() {
            None => self.set(Concern::Stale, None),
            Some(since) if self.at.now - since < STALE_AFTER => {}
            Some(_) => {
                let message =
                    "this host has not been able to follow the repository for over an hour";
                let stale =
                    LastingProblem::new(EventName::Stale, "stale", message, "see `renew status`");
                self.set(Concern::Stale, Some(&stale));
            }
        }
    }

    /// Keeps a remote that has only just become unreachable from people. On a mobile link that is
    /// common, and mostly over by the next poll.
    fn quieten_first_miss(&mut self, before: &[OpenProblem]) {
        let is_known =
            |concern: &Concern| before.iter().any(|it| it.concern == *concern && !it.quiet);
        for cause in [Cause::GitFetch, Cause::GitTimeout] {
            let concern = Concern::Pass(cause.key().to_owned());
            let open = self.open.iter_mut().find(|it| it.concern == concern && !is_known(&concern));
            let Some(open) = open else { continue };
            open.quiet = true;
            for line in self.lines.iter_mut().filter(|line| Cause::from_key(&line.reason) == cause)
            {
                line.audience = Audience::Programs;
            }
        }
    }

    /// Repeats a quiet problem in a line for people.
    fn still_unreachable(&mut self, problem: &Problem) {
        let found = LastingProblem::of(problem, Outcome::Failed);
        let mut line = self.line(found.name, None, &found.message);
        let Some(open) = self.open.iter_mut().find(|open| open.quiet) else { return };
        open.quiet = false;
        (line.reason, line.resolution) = (found.reason, found.resolution);
        line.since = Some(open.problem.since);
        self.repeated.push(EventLine { audience: Audience::People, ..line });
    }

    /// Takes note of the present state of a concern.
    fn set(&mut self, concern: Concern, found: Option<&LastingProblem>) {
        let Some(found) = found else { return self.close(&concern, Ending::Recovered) };
        if found.is_inconclusive() {
            return;
        }
        let index = self.open.iter().position(|open| open.concern == concern);
        let known = index.map(|index| &self.open[index]);
        let comparison =
            found.compare(known.map(|it| &it.problem), known.and_then(|it| it.faults.as_ref()));
        let faults = matches!(concern, Concern::Service(_)).then(|| comparison.faults.clone());
        let updated = found.with_news(&comparison);
        let mut line = self.line(updated.name, concern.service(), &updated.message);
        line.reason = updated.reason;
        line.resolution = updated.resolution;
        let mut problem =
            ReportedProblem { message: updated.message, ..found.reported(self.at.now) };
        let mut topics: Vec<String> = line.topics().iter().map(|on| on.word().to_owned()).collect();
        if let Some(index) = index {
            let known = &mut self.open[index];
            problem.since = known.problem.since;
            topics.retain(|topic| !known.topics.contains(topic));
            // The same words are news if no rollback follows this time. Faults show that themselves.
            let was_undone = [EventName::RolledBack, EventName::Quarantined]
                .iter()
                .any(|it| known.event.as_deref() == Some(it.name()));
            let has_faults = known.faults.is_some() && comparison.faults.include_error;
            let is_worse = was_undone && found.name == EventName::Failed && !has_faults;
            if topics.is_empty() && !is_worse && comparison.is_known() {
                // The words must not stay with a compose service that has recovered.
                if known.faults.as_ref().is_some_and(|it| !it.all.is_subset(&comparison.faults.all))
                {
                    known.problem.message = problem.message;
                    known.compose_services.clone_from(&found.compose_services);
                }
                known.faults = faults;
                return self.repeated.push(EventLine { since: Some(problem.since), ..line });
            }
            line.same_failure = found.name == EventName::Quarantined && comparison.is_known();
            let known = self.open.remove(index);
            topics.extend_from_slice(&known.topics);
            if found.name != EventName::Deferred {
                (line.closes, line.opened_as) = (Some(known.problem.reason), known.topics);
                line.instance = known.instance;
            }
        }
        line.since = Some(problem.since);
        let open = self.keep_open(concern, topics, problem, &line);
        open.compose_services.clone_from(&found.compose_services);
        open.faults = faults;
        self.lines.push(line);
    }

    fn keep_open(
        &mut self,
        concern: Concern,
        topics: Vec<String>,
        problem: ReportedProblem,
        line: &EventLine,
    ) -> &mut OpenProblem {
        let config = Some(self.at.config.path.clone());
        let (instance, event) = (line.instance.clone(), Some(line.event.to_string()));
        let index = self.open.len();
        self.open.push(OpenProblem {
            concern,
            topics,
            problem,
            config,
            instance,
            event,
            quiet: false,
            compose_services: BTreeSet::new(),
            faults: None,
            well_since: None,
        });
        &mut self.open[index]
    }

    fn close(&mut self, concern: &Concern, ending: Ending) {
        let Some(index) = self.open.iter().position(|open| open.concern == *concern) else {
            return;
        };
        let ended = title::of_open(&self.open[index]);
        let OpenProblem { topics, problem, instance, quiet, .. } = self.open.remove(index);
        // The end of a wait is the change itself, which has its own line.
        if matches!(concern, Concern::Pending(_)) {
            return;
        }
        let quoted = problem.message.lines().next().unwrap_or_default();
        let message = match (concern, ending.title()) {
            // The title names the service. The old error and its advice would read as news.
            (Concern::Service(_), title) => {
                format!("{}: {ended} has ended", title.unwrap_or("recovered"))
            }
            (Concern::Component(name), Some(_)) if concern.is_of_disk() => {
                format!("the {name} has room again")
            }
            (_, Some(title)) => format!("{title}; its last problem: {quoted}"),
            (_, None) => format!("recovered from: {quoted}"),
        };
        let line = self.add(EventName::Recovered, concern.service(), &message);
        line.title = ending.title().map(str::to_owned);
        (line.since, line.closes, line.opened_as) =
            (Some(problem.since), Some(problem.reason), topics);
        line.instance = instance;
        line.audience = if quiet { Audience::Programs } else { Audience::All };
    }

    fn add(&mut self, name: EventName, service: Option<&str>, message: &str) -> &mut EventLine {
        let index = self.lines.len();
        self.lines.push(self.line(name, service, message));
        &mut self.lines[index]
    }

    fn line(&self, name: EventName, service: Option<&str>, message: &str) -> EventLine {
        let Occasion { config, host, now, run } = self.at;
        EventLine {
            run: run.map(str::to_owned),
            service: service.map(str::to_owned),
            url: config.page_of(service),
            ..EventLine::new(name, message, config, host, now)
        }
    }
}

/// Returns true if the run did nothing because the engine is unusable. All services share that
/// problem, and it says nothing about their own.
fn lacks_engine(run: &RunEvent<'_>) -> bool {
    run.change.is_none() && run.problem.as_ref().is_some_and(LastingProblem::is_of_engine)
}

/// Describes tags that have gone unchecked for long, as after the expiry of a registry's token.
fn stale_tags(unchecked: &[UncheckedImage], now: DateTime<Utc>) -> Option<LastingProblem> {
    let oldest = unchecked.iter().min_by_key(|image| image.since)?;
    let message = format!("{} has not been checked for updates for over an hour", oldest.image);
    let advice = format!("{}; `renew status` shows the error", oldest.resolution);
    (now - oldest.since >= STALE_AFTER).then(|| {
        LastingProblem::new(EventName::Stale, Cause::ImageUnknown.key(), &message, &advice)
    })
}

fn blocks_repository(open: &OpenProblem) -> bool {
    let Concern::Pass(reason) = &open.concern else { return false };
    matches!(Cause::from_key(reason).owner(), Owner::Repository | Owner::Commit)
}
