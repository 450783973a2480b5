//! Judges each of the last heads by its own changes, for its status in the forge.
//!
//! Suppose that `blog` has failed, one commit changes `shop`, which waits for its window, and the next
//! edits the README. The last is a success at once, and the one before it once `shop` has run. A pass notes
//! which services a commit changes. Within those, a run notes since which commit each compose service
//! lacks what git declares.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, Utc};

use super::commit::{CommitAnswer, Lack, Scope, Verified, caveats, lack_of};
use super::evidence::{Evidence, RunEnd};
use crate::decide::answers::CommitResult;
use crate::state::StateDir;
use crate::state::repository::head::Head;
use crate::state::repository::seen::{Part, SeenCommit, Sequel};
use renew_base::text::list::join_first;

/// The state of a commit on this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitState {
    Success,
    Pending,
    Failure,
    /// A later commit has replaced a change of it that never ran.
    Overtaken,
}

/// What one status says.
#[derive(Debug, Clone, PartialEq)]
pub struct Verdict {
    pub state: CommitState,
    /// The services that decide the state: those that fail, or else wait, or else have been changed.
    pub services: BTreeSet<String>,
    /// What keeps it from being a success; `None` if the `services` say it all.
    reason: Option<String>,
    /// What is not as git says, and does not change the state.
    notes: Vec<String>,
}

/// The verdicts on the head and on the commits before it.
pub struct Verdicts {
    pub head: Arc<Head>,
    /// Those services of the head whose state can be read.
    evidence: BTreeMap<String, Evidence>,
    /// Stands in if the changes of the head are not known, as for the first one.
    whole_host: Option<Verified>,
    caveats: Vec<String>,
}

/// What keeps a part from being a success, the gravest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Flaw {
    Failed,
    /// It has failed, but that may pass.
    Failing,
    Replaced,
    Waits,
    Unknown,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Finding {
    flaw: Flaw,
    service: Option<String>,
    words: String,
}

impl Verdict {
    /// It has no times, so it changes rarely.
    pub fn text(&self) -> String {
        let reason = self.reason.clone().unwrap_or_else(|| {
            format!("deployed to {}", join_first(&Vec::from_iter(self.services.clone()), ", "))
        });
        self.notes.iter().fold(reason, |text, note| format!("{text}; {note}"))
    }

    fn of_answer(answer: &CommitAnswer, services: BTreeSet<String>) -> Verdict {
        let state = match answer.result {
            CommitResult::Success => CommitState::Success,
            CommitResult::Pending => CommitState::Pending,
            CommitResult::Failure => CommitState::Failure,
        };
        Verdict { state, services, reason: Some(answer.message.clone()), notes: Vec::new() }
    }

    /// Sums up the `findings` on the `changed` services.
    fn sum(mut findings: Vec<Finding>, changed: BTreeSet<String>) -> Verdict {
        findings.sort();
        let Some(state) = findings.first().map(|it| it.flaw.state()) else {
            let reason = changed.is_empty().then(|| "deployed".to_owned());
            let state = CommitState::Success;
            return Verdict { state, services: changed, reason, notes: Vec::new() };
        };
        findings.retain(|it| it.flaw.state() == state);
        let services = findings.iter().filter_map(|it| it.service.clone()).collect();
        let mut words = Vec::from_iter(findings.into_iter().map(|it| it.words));
        words.dedup();
        Verdict { state, services, reason: Some(join_first(&words, "; ")), notes: Vec::new() }
    }
}

impl Flaw {
    fn of(lack: Lack) -> Flaw {
        match lack {
            Lack::Failed | Lack::OlderFailure => Flaw::Failed,
            Lack::Failing => Flaw::Failing,
            Lack::Person | Lack::OlderWait | Lack::Run | Lack::Time => Flaw::Waits,
            Lack::Comparison => Flaw::Unknown,
        }
    }

    fn state(self) -> CommitState {
        match self {
            Flaw::Failed | Flaw::Failing => CommitState::Failure,
            Flaw::Replaced => CommitState::Overtaken,
            Flaw::Waits | Flaw::Unknown => CommitState::Pending,
        }
    }

    fn in_service(self, service: &str, words: impl Into<String>) -> Finding {
        Finding { flaw: self, service: Some(service.to_owned()), words: words.into() }
    }
}

impl Verdicts {
    /// Needs no configuration, which may be older than the head.
    pub fn read(state: &StateDir, head: Head, now: DateTime<Utc>) -> Verdicts {
        let head = Arc::new(head);
        let mut evidence = BTreeMap::new();
        for name in head.services.keys() {
            let read = Evidence::read(state, name, &head, now);
            evidence.extend(read.ok().map(|it| (name.clone(), it)));
        }
        let whole_host = head.seen.is_empty().then(|| Verified::read(state, &head, now));
        Verdicts { whole_host, ..Verdicts::new(head, evidence) }
    }

    pub(super) fn new(head: Arc<Head>, mut evidence: BTreeMap<String, Evidence>) -> Verdicts {
        let all = Vec::from_iter(evidence.values().map(|it| &it.answers));
        let caveats = caveats(&all, Scope::Verified);
        // What is older is decided for each commit here, and not once for the head.
        evidence.values_mut().for_each(|it| it.answers.older_obstacles.clear());
        Verdicts { head, evidence, whole_host: None, caveats }
    }

    /// The verdict on a `commit`; `None` if it is too old, or has left the branch.
    pub fn of_commit(&self, commit: &str) -> Option<Verdict> {
        if let Some(whole) = self.whole_host.as_ref().filter(|_| commit == self.head.commit) {
            return Some(Verdict::of_answer(&whole.host, whole.concerned.clone()));
        }
        let span = self.span(commit)?;
        let mut findings = self.of_refusal(&span[0]);
        let failure = span[0].failure.clone();
        findings.extend(failure.map(|words| Finding { flaw: Flaw::Failed, service: None, words }));
        let mut changed = BTreeSet::new();
        for (name, part) in span[0].parts.iter().flatten() {
            findings.extend(self.findings(span, name, part));
            changed.extend(self.is_changed(name, part).then(|| name.clone()));
        }
        let mut verdict = Verdict::sum(findings, changed);
        if commit == self.head.commit && verdict.state != CommitState::Failure {
            if verdict.state == CommitState::Success && verdict.services.is_empty() {
                verdict.reason = Some("nothing to deploy".to_owned());
            }
            verdict.notes.extend(self.older_failures(&verdict));
            verdict.notes.extend(self.caveats.iter().cloned());
        }
        Some(verdict)
    }

    /// The same for its part in one `service`.
    pub fn of_service(&self, commit: &str, service: &str) -> Option<Verdict> {
        let services = BTreeSet::from([service.to_owned()]);
        if let Some(whole) = self.whole_host.as_ref().filter(|_| commit == self.head.commit) {
            // One that was taken down has no answer of its own any more.
            let answer = whole.services.get(service).unwrap_or(&whole.host);
            return Some(Verdict::of_answer(answer, services));
        }
        let span = self.span(commit)?;
        // An earlier commit lacks the parts that have run. The head lacks only those that it never had.
        let has_part =
            |it: &&BTreeMap<_, _>| commit != self.head.commit || it.contains_key(service);
        let Some(parts) = span[0].parts.as_ref().filter(has_part) else {
            return self.of_commit(commit);
        };
        let findings = parts.get(service).map(|part| self.findings(span, service, part));
        Some(Verdict::sum(findings.unwrap_or_default(), services))
    }

    /// Returns true if no run can change the verdict on an earlier `commit`, or on its part in one `service`.
    pub fn is_decided(&self, commit: &str, service: Option<&str>) -> bool {
        self.span(commit).and_then(|span| span[0].parts.as_ref()).is_some_and(|parts| {
            parts.iter().all(|(name, it)| it.is_decided() || service.is_some_and(|own| own != name))
        })
    }

    /// The services that the head is seen to change, or in which its part fails or waits.
    pub fn concerned(&self) -> BTreeSet<String> {
        if let Some(whole) = &self.whole_host {
            return whole.concerned.clone();
        }
        let Some(span) = self.span(&self.head.commit) else { return BTreeSet::new() };
        let parts = span[0].parts.iter().flatten().filter(|(name, part)| {
            self.evidence.get(*name).is_some_and(|it| it.answers.is_changed)
                || self.findings(span, name, part).iter().any(|it| it.flaw != Flaw::Unknown)
        });
        parts.map(|(name, _)| name.clone()).filter(|name| !self.head.observes(name)).collect()
    }

    /// The commits to remember beside a new head, without the parts that have run. A part that its
    /// probation may still undo stays.
    pub fn remembered(&self) -> Vec<SeenCommit> {
        if let Some(whole) = &self.whole_host {
            return vec![self.first_head(whole)];
        }
        let mut all = self.head.seen.clone();
        for (index, seen) in all.iter_mut().enumerate() {
            let Some(parts) = &mut seen.parts else { continue };
            parts.retain(|name, part| {
                *part == Part::Changes
                    && self.evidence.get(name).is_some_and(|it| it.is_on_probation)
                    || !self.findings(&self.head.seen[index..], name, part).is_empty()
            });
        }
        all
    }

    /// What becomes of the `part` of a `commit` in a `service`, once the commit `by` changes that too; `None`
    /// if it has run.
    pub fn after(
        &self,
        commit: &str,
        service: &str,
        part: &Part,
        by: &str,
        sequel: Sequel,
    ) -> Option<Part> {
        let gravest = match self.span(commit) {
            Some(span) => self.findings(span, service, part).into_iter().min()?,
            None => Flaw::Waits.in_service(service, ""),
        };
        let is_deploying = self.evidence.get(service).is_some_and(|it| it.answers.is_deploying());
        Some(match (gravest.flaw, sequel) {
            (Flaw::Failed, _) => Part::Failed(gravest.words),
            (Flaw::Replaced, _) => Part::Replaced,
            _ if matches!(part, Part::Outrun { .. }) => part.clone(),
            (_, Sequel::Keeps) => {
                Part::Extended { by: part.successor().map_or(by, String::as_str).to_owned() }
            }
            (_, Sequel::Replaces) if is_deploying => Part::Outrun { by: by.to_owned() },
            (Flaw::Failing, Sequel::Replaces) => Part::Failed(gravest.words),
            (Flaw::Waits | Flaw::Unknown, Sequel::Replaces) => Part::Replaced,
        })
    }

    /// A head whose changes are not known answers for all that fails or waits.
    fn first_head(&self, whole: &Verified) -> SeenCommit {
        let mut parts = BTreeMap::new();
        for name in self.head.services.keys() {
            let part = match whole.services.get(name).map(|it| (it.result, &it.message)) {
                Some((CommitResult::Success, _)) => continue,
                None if whole.host.result == CommitResult::Success => continue,
                Some((CommitResult::Failure, message)) => Part::Failed(message.clone()),
                Some((CommitResult::Pending, _)) | None => Part::Changes,
            };
            parts.insert(name.clone(), part);
        }
        let Head { commit, tree, unnamed, .. } = &*self.head;
        SeenCommit {
            commit: commit.clone(),
            tree: tree.clone(),
            failure: self.head.failure().or(unnamed.first().map(|it| &it.message)).cloned(),
            parts: Some(parts),
            ..SeenCommit::default()
        }
    }

    /// A `commit`, and the heads after it.
    fn span(&self, commit: &str) -> Option<&[SeenCommit]> {
        let index = self.head.seen.iter().position(|it| it.commit == commit)?;
        Some(&self.head.seen[index..])
    }

    fn is_changed(&self, service: &str, part: &Part) -> bool {
        let own = self.evidence.get(service);
        // A comment in a stack that has failed deploys nothing.
        *part != Part::MayChange && own.is_none_or(|it| !it.has_failed)
            || own.is_some_and(|it| it.answers.is_changed)
    }

    fn of_refusal(&self, seen: &SeenCommit) -> Vec<Finding> {
        let why = self.head.refusal.as_deref().unwrap_or("its files are not known");
        let words = format!("this host stays on an older commit: {why}");
        let waits = Finding { flaw: Flaw::Waits, service: None, words };
        Vec::from_iter(seen.parts.is_none().then_some(waits))
    }

    /// What the `part` of the first commit of a `span` lacks in the service of this `name`.
    fn findings(&self, span: &[SeenCommit], name: &str, part: &Part) -> Vec<Finding> {
        let replaced = || Flaw::Replaced.in_service(name, "overtaken by a later commit");
        // These heads have had its version of the service, and no later change.
        let is_successor = |it: &SeenCommit| part.successor().is_some_and(|by| it.stands_for(by));
        let alone = &span[..span.iter().position(is_successor).unwrap_or(span.len())];
        let mut findings = match (part, self.evidence.get(name)) {
            (Part::Failed(why), _) => return vec![Flaw::Failed.in_service(name, why)],
            (Part::Replaced, _) => return vec![replaced()],
            (_, None) if self.head.services.contains_key(name) => vec![unknown(name, name)],
            (Part::Outrun { .. }, None) => return vec![replaced()],
            // It has been taken down.
            (_, None) => Vec::new(),
            (Part::Changes, Some(own)) => {
                lacks(own, span, alone, part, self.unrun_before(span, name))
            }
            (Part::MayChange, Some(own)) => lacks(own, span, alone, part, &[]),
            (Part::Extended { .. }, Some(own)) => match own.last_end(alone) {
                Some(RunEnd::Released) => Vec::new(),
                Some(RunEnd::RolledBack(why)) => vec![failed(name, why)],
                Some(RunEnd::Failed(_)) | None => lacks(own, span, alone, part, &[]),
            },
            (Part::Outrun { .. }, Some(own)) => match own.last_end(alone) {
                _ if own.is_deploying_one_of(alone) => {
                    vec![Flaw::Waits.in_service(name, format!("{name} is being deployed"))]
                }
                Some(RunEnd::Released) => Vec::new(),
                Some(RunEnd::RolledBack(why) | RunEnd::Failed(why)) => vec![failed(name, why)],
                None => return vec![replaced()],
            },
        };
        findings.extend(self.of_sites(span, name));
        findings
    }

    /// The heads before a `span`, from one on whose change of a service never ran; none if the last change
    /// did run. That one may have been the revert of a failure, which the span has then brought back.
    fn unrun_before(&self, span: &[SeenCommit], service: &str) -> &[SeenCommit] {
        let earlier = &self.head.seen[..self.head.seen.len() - span.len()];
        let mut parts = earlier.iter().enumerate().rev();
        match parts.find_map(|(index, it)| Some((index, it.parts.as_ref()?.get(service)?))) {
            Some((index, Part::Replaced)) => &earlier[index..],
            _ => &[],
        }
    }

    /// The sites of any service that a change of the service of this `name` has lost, or may still lose.
    fn of_sites(&self, span: &[SeenCommit], name: &str) -> Vec<Finding> {
        let mut findings = Vec::new();
        if self.evidence.len() < self.head.services.len() {
            let unread = self.head.services.keys().filter(|it| !self.evidence.contains_key(*it));
            findings.extend(unread.map(|other| unknown(name, other)));
        }
        let doubts = self.evidence.values().flat_map(|it| &it.sites);
        for site in doubts.filter(|site| site.parties.contains(name)) {
            let flaw = match &site.lost_at {
                None => Flaw::Waits,
                Some(commit) if !has(span, commit) => continue,
                Some(_) => Flaw::Failed,
            };
            findings.push(flaw.in_service(name, &site.words));
        }
        findings
    }

    /// Names what has failed apart from the head, whose `verdict` is no failure.
    fn older_failures(&self, verdict: &Verdict) -> Option<String> {
        let is_open =
            |name| verdict.state == CommitState::Pending && verdict.services.contains(name);
        let failed = self.evidence.iter().filter(|(name, it)| it.has_failed && !is_open(*name));
        let mut names = Vec::from_iter(failed.map(|(name, _)| name.clone()));
        names.extend(self.head.config_error.iter().map(|_| "the configuration".to_owned()));
        names.extend(self.head.unnamed.first().map(|_| "a refused folder".to_owned()));
        (!names.is_empty()).then(|| format!("older failure in {}", join_first(&names, ", ")))
    }
}

/// What a service lacks now, as far as the first commit of a `span` answers for it. The service has had no
/// later change in the heads that are `alone`. A lack from before the `unrun` heads counts too.
fn lacks(
    own: &Evidence,
    span: &[SeenCommit],
    alone: &[SeenCommit],
    part: &Part,
    unrun: &[SeenCommit],
) -> Vec<Finding> {
    let (name, mut findings) = (&own.answers.name, Vec::new());
    if own.is_taken_down {
        return findings;
    }
    for answer in own.answers.all() {
        let Some((lack, words)) = lack_of(&own.answers, &answer, Scope::Verified) else { continue };
        let since = match answer.key.and_then(|key| own.lacks_since.get(key)) {
            // While the service fails as a whole, no change of its files has run.
            None if *part == Part::MayChange => own.fails_since.as_ref(),
            since => since,
        };
        if since.is_some_and(|it| !has(span, it) && (unrun.is_empty() || has(unrun, it))) {
            continue;
        }
        let is_shared = part.successor().is_some() && since.is_none_or(|it| !has(alone, it));
        findings.push(match Flaw::of(lack) {
            Flaw::Failed | Flaw::Failing if is_shared => {
                Flaw::Waits.in_service(name, format!("{name} fails with a later commit"))
            }
            flaw => flaw.in_service(name, words),
        });
    }
    findings
}

fn has(commits: &[SeenCommit], commit: &str) -> bool {
    commits.iter().any(|it| it.stands_for(commit))
}

fn failed(service: &str, why: &str) -> Finding {
    Flaw::Failed.in_service(service, format!("{service} has failed: {why}"))
}

fn unknown(service: &str, unread: &str) -> Finding {
    Flaw::Unknown.in_service(service, format!("the state of {unread} is not known"))
}

#[cfg(test)]
mod tests;
