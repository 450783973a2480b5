//! The last step of a run: follows up the sites of the service that owe an answer. Changes no container.
//!
//! Suppose that one commit changes Traefik and `shop`, and that the site of `shop` falls silent. Each
//! change excuses the other, so both stay, and the site has a *debt* (`sites::debts`). Once both changes
//! are over it has `verify.timeout` to answer. After that it is *lost*: every run of `shop` asks it once,
//! and fails until it answers.
//!
//! This comes after the release is stored and the report is complete. So a lost site cannot undo a
//! change, keep a lease slot or cause a back-off. The deadline is stored with the debt, so any run may
//! leave the wait to a later one. It does so whenever it would be in the way: of another run of its pass,
//! of healing, or of a person.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use super::failures;
use crate::answers;
use crate::clients::freshness::Freshness;
use crate::clients::tracker::Doing;
use crate::decide::answers::Phase;
use crate::decide::sites::{Pace, Site};
use crate::events::Role;
use crate::problem::{Cause, Problem, SITE_CHANGED, SITE_LOST, SITE_SILENT};
use crate::reconcile::preflight::quorum_gate::ASK_EVERY;
use crate::reconcile::report::{LostSites, Outcome, ServiceReport};
use crate::reconcile::run::applied::Applied;
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::reconcile::run::sites::others::OthersInGit;
use crate::reconcile::run::sites::overtaking::{self, Overtaking};
use crate::reconcile::run::sites::{self, ROUTE_DELAY, debts, is_changing, round};
use crate::reconcile::sites::named::{self, Source, StackSite};
use crate::reconcile::sites::proxies::{Proxies, ask_by};
use crate::state::runs::running_change::RunningChange;
use crate::state::sites::{Debt, DebtStage, KnownSite, KnownSites, LastReply, Loss};
use crate::state::{Record, pause};
use crate::sys::threads::overlap::side_by_side;
use crate::wait::{Halt, Resumable, WaitReason};

/// The progress of the step.
#[derive(Default)]
pub struct SiteReview {
    /// The sites that this run has asked. A lost one is not asked again.
    asked: BTreeSet<String>,
    paces: BTreeMap<String, Pace>,
    /// The sites that the last poll has asked, without meeting their rate limit.
    heard: BTreeSet<String>,
    in_git: OthersInGit,
    overtaking: Overtaking,
}

/// What becomes of a debt whose site has not answered.
#[derive(PartialEq)]
enum Course {
    /// This run waits for it.
    Wait,
    /// A further run does, at the end of this pass.
    WaitLast,
    /// A later run does, since a change that excuses the silence is not over.
    Leave,
    Lose,
}

impl SiteReview {
    /// Brings the `record` to the release that the run may have stored.
    pub fn begin(scope: RunScope<'_>, record: &mut Record, applied: &Applied) -> Box<SiteReview> {
        if !scope.is_inner()
            && (applied.has_worked() || !record.is_release())
            && let Ok(stored) = scope.cx.state.record(scope.name())
        {
            *record = stored;
        }
        Box::default()
    }

    /// Asks the sites that owe an answer, and makes the lost ones the error of the `report`.
    ///
    /// # Errors
    /// Never fails: a problem goes into the report.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        if scope.is_rollback() {
            return Ok(());
        }
        // A run that heals beside another asks nothing, but its report must not pass for a recovery.
        let followed = match scope.is_inner() {
            true => Ok(()),
            false => self.follow_up(scope, plan, record, applied, report),
        };
        let problem = match followed {
            Err(Halt::Failed(problem)) => Some(problem),
            other => other.map(|()| None)?,
        };
        let known = KnownSites::of(&scope.cx.state, scope.name());
        enter_losses(plan, known.as_ref().unwrap_or(&KnownSites::default()), report);
        if let Some(problem) = problem.or(known.err()) {
            fail(report, problem);
        }
        // A loss and its end change no comparison, but `wait` and the forge have to hear of them.
        if !self.asked.is_empty() || report.lost_sites() == LostSites::Dropped {
            answers::announce_change(scope.cx.config);
        }
        Ok(())
    }

    fn follow_up(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &Applied,
        report: &mut ServiceReport,
    ) -> Resumable<()> {
        let (cx, name) = (scope.cx, scope.name());
        let (known, released) = list(scope, plan, record, report)?;
        // A request to a stack whose change has no verdict yet could pass for a customer's.
        if known.debts().next().is_none() || is_changing(record) {
            return Ok(());
        }
        let known = self.ask(scope, &known, &released, report)?;
        let mut awaited = Vec::new();
        for (site, entry, debt) in known.debts() {
            let course = match debt.stage {
                DebtStage::Lost(_) if is_early(scope, entry) => Course::Wait,
                DebtStage::Lost(_) | DebtStage::Dormant => continue,
                // A run on the polls of another can neither wait nor read other stacks.
                DebtStage::Open if cx.clients.round.freshness.get() == Freshness::Shared => {
                    return Err(Halt::Repeat(Freshness::Own));
                }
                DebtStage::Open => self.course(scope, applied, site, debt),
            };
            let reply = entry.last.as_ref().map_or("", |last| &last.words);
            match course {
                Course::Wait => awaited.push(format!("{site} ({reply})")),
                Course::WaitLast => cx.queue.run_last(name),
                Course::Leave if applied.tried.is_empty() || !applied.failed().is_empty() => {}
                Course::Leave => report.warn(not_yet(site, reply)),
                Course::Lose => lose(scope, site, debt)?,
            }
        }
        if awaited.is_empty() || cx.clients.fault.load(Ordering::SeqCst) {
            return Ok(());
        }
        if cx.clients.round.freshness.get() == Freshness::Shared {
            return Err(Halt::Repeat(Freshness::Own));
        }
        // The change is over, so this wait neither outlasts a stop nor excuses other sites.
        cx.clients.stop.end_change();
        if cx.clients.cancel.is_set() {
            return Ok(());
        }
        if let Some(overtaker) = self.overtaking.poll(scope, || Some(overtaking::any_commit(scope)))
        {
            report.notes.push(overtaking::hand_over(scope, &overtaker).into_parts().message);
            return Ok(());
        }
        cx.clients.end_change();
        let detail = sites::listed(awaited.into_iter());
        cx.clients.show(Doing { detail, ..Doing::new(Phase::Verifying, "the sites") });
        Err(Halt::wait(cx.clients.clock, ASK_EVERY, WaitReason::Watch))
    }

    /// Asks the sites with a debt that are due and not at rest, and stores the replies.
    fn ask(
        &mut self,
        scope: RunScope<'_>,
        known: &KnownSites,
        released: &BTreeMap<String, StackSite>,
        report: &mut ServiceReport,
    ) -> Result<KnownSites, Problem> {
        let proxies = Proxies::find(scope.cx.clients, released.values())?;
        let awake = |site: &String| released.get(site).filter(|it| !proxies.is_at_rest(it));
        let monotonic = scope.cx.clients.clock.monotonic();
        let is_due = |site: &String, entry: &KnownSite| match entry.loss() {
            Some(_) => !self.asked.contains(site) && !is_early(scope, entry),
            None => self.paces.get(site).is_none_or(|pace| pace.is_due(monotonic)),
        };
        let due = known.debts().filter(|(site, entry, _)| is_due(site, entry));
        let due =
            Vec::from_iter(due.filter_map(|(site, _, debt)| Some((site, awake(site)?, debt))));
        let (now, timeout) = (scope.now(), scope.service.health.timeout);
        let all_asked = side_by_side(&due, |(_, named, debt)| {
            ask_by(proxies.endpoints_for_debt(named, debt), named, debt.precedent(), timeout)
        });
        let mut replies: Vec<(&String, LastReply)> = Vec::new();
        self.heard.clear();
        for ((site, named, debt), mut asked) in due.into_iter().zip(all_asked) {
            let pace = self.paces.entry(site.clone()).or_default();
            if !matches!(debt.stage, DebtStage::Lost(_)) && asked.mind(pace, monotonic) {
                report.warn(sites::unchecked(&named.site));
            }
            self.asked.insert(site.clone());
            self.heard.extend((!asked.reply.is_rate_limited()).then(|| site.clone()));
            replies.push((site, asked.entry(now)));
        }
        KnownSites::update(&scope.cx.state, scope.name(), |known| {
            for (site, entry) in &mut known.sites {
                let Some(debt) = &mut entry.debt else { continue };
                // A clock that was set back must not put the deadline off.
                debt.since = debt.since.min(scope.now());
                match (&debt.stage, awake(site)) {
                    (DebtStage::Open, None) => debt.stage = DebtStage::Dormant,
                    (DebtStage::Dormant, Some(_)) => {
                        (debt.stage, debt.since) = (DebtStage::Open, now)
                    }
                    (DebtStage::Open | DebtStage::Dormant | DebtStage::Lost(_), _) => {}
                }
                // Of the many silences of one wait, only one that is news is worth a write.
                let reply = replies.iter().find(|(asked, _)| *asked == site).map(|(_, it)| it);
                let is_news = |reply: &&LastReply| {
                    entry.loss().is_some()
                        || entry.is_to_be_asked_anew()
                        || entry.last.as_ref().is_none_or(|last| last.words != reply.words)
                        || reply.answered_on.is_some()
                };
                if let Some(reply) = reply.filter(is_news) {
                    entry.hear(reply);
                }
            }
        })
    }

    /// Decides about an open `debt` whose site is silent.
    fn course(
        &mut self,
        scope: RunScope<'_>,
        applied: &Applied,
        site: &str,
        debt: &Debt,
    ) -> Course {
        let (cx, name) = (scope.cx, scope.name());
        let is_at_work = |party: &String| {
            RunningChange::of(&cx.state, party).is_some_and(|it| !it.changing.is_empty())
        };
        let is_overdue =
            scope.now() >= debt.since + scope.service.verify.timeout && self.heard.contains(site);
        let has_failed = !applied.failed().is_empty();
        let is_excused_in_pass = debt.parties.iter().any(|it| cx.queue.is_pending(it));
        if (is_excused_in_pass || !is_overdue) && !has_failed && cx.queue.has_earlier_runs(name) {
            Course::WaitLast
        } else if debt.parties.iter().any(is_at_work) {
            Course::Leave
        } else if is_overdue {
            Course::Lose
        } else if has_failed || debt.parties.iter().any(|party| self.is_to_change(scope, party)) {
            Course::Leave
        } else {
            Course::Wait
        }
    }

    /// Returns true if the next run of a `party` will begin or finish a change. A paused one has none.
    fn is_to_change(&mut self, scope: RunScope<'_>, party: &str) -> bool {
        let state = &scope.cx.state;
        let Some(other) = scope.cx.config.service(party) else { return false };
        matches!(pause::active(state, party, scope.now()), Ok(None))
            && (state.record(party).is_ok_and(|record| is_changing(&record))
                || !self.in_git.coming_changes(scope, other).is_empty())
    }
}

/// Returns true if a lost site is to be asked anew, but the proxy may not have its new routes yet.
fn is_early(scope: RunScope<'_>, entry: &KnownSite) -> bool {
    let is_recent = |debt: &Debt| (debt.since..debt.since + ROUTE_DELAY).contains(&scope.now());
    entry.is_to_be_asked_anew() && entry.debt.as_ref().is_some_and(is_recent)
}

/// Brings the stored sites in line with the release, and ends the debts of those that git no longer
/// names or checks. Returns them, and the sites of the release by name.
fn list(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    report: &mut ServiceReport,
) -> Result<(KnownSites, BTreeMap<String, StackSite>), Problem> {
    let (state, stacks) = (&scope.cx.state, &plan.target.stacks.list);
    let by_name = |named: StackSite| (named.site.to_string(), named);
    let mut released = BTreeMap::from_iter(named::of_release(record).into_iter().map(by_name));
    let stored = KnownSites::of(state, scope.name())?;
    let mut in_git = BTreeSet::new();
    if stored.debts().next().is_some() && scope.service.host_settings.verifies_sites() {
        let named = named::of_stacks(stacks, &record.settings.latest);
        in_git.extend(named.iter().map(|it| it.site.to_string()));
        // A label with a typo names no site, but its author has not meant to remove one.
        for (site, entry, _) in stored.debts().filter(|it| sites::has_typo(stacks, &it.1.servers)) {
            in_git.insert(site.clone());
            released
                .extend(garbled(site, entry).filter(|_| !released.contains_key(site)).map(by_name));
        }
    }
    // A debt that is not lost yet may come before the first release of its stack.
    let is_owed = |site: &String, entry: &KnownSite| {
        in_git.contains(site) && (released.contains_key(site) || entry.loss().is_none())
    };
    for (site, _, debt) in stored.debts().filter(|(site, ..)| !in_git.contains(*site)) {
        debts::pass_on(scope, site, debt)?;
    }
    if let Some(remarks) = &mut report.remarks
        && stored.losses().any(|(site, entry, _)| !is_owed(site, entry))
    {
        remarks.lost_sites = LostSites::Dropped;
    }
    let known = KnownSites::update(state, scope.name(), |known| {
        for (site, entry) in &mut known.sites {
            // A debt that has come just now is left to the next poll.
            if stored.debts().any(|(seen, ..)| seen == site) && !is_owed(site, entry) {
                entry.debt = None;
            }
        }
        known.sites.retain(|site, entry| released.contains_key(site) || entry.debt.is_some());
        for (site, named) in &released {
            let entry = known.sites.entry(site.clone()).or_default();
            let answered_on = entry.last.as_ref().and_then(|last| last.answered_on);
            if answered_on.is_some() || entry.link.is_empty() {
                entry.link = named.site.link(answered_on);
            }
            entry.servers.clone_from(&named.servers);
        }
    })?;
    // A site that is merely spelt otherwise, as with a scheme, is still there.
    let place = |name: &String| Site::parse(name).map(|it| Site::named(it.host(), it.path()));
    let is_known = |site| known.sites.keys().any(|it| it == site || place(it) == place(site));
    let removed = stored.sites.keys().filter(|site| !is_known(site));
    tell_removals(scope, removed, report);
    Ok((known, released))
}

/// Names the sites that the release no longer has, unless git gives them to another service.
fn tell_removals<'s>(
    scope: RunScope<'_>,
    removed: impl Iterator<Item = &'s String>,
    report: &mut ServiceReport,
) {
    let mut in_git = OthersInGit::default();
    let mut has_heir =
        |site| Site::parse(site).is_ok_and(|it| in_git.heir_of(scope, &it).is_some());
    let is_told = scope.service.host_settings.verifies_sites();
    for site in removed.filter(|site| is_told && !has_heir(site)) {
        let message = format!("the site {site} was removed");
        let advice = "revert the commit if that is a mistake";
        report.warn(Problem::setup(SITE_CHANGED.cause(), message, advice));
    }
}

/// The site of this `name` as it was before its label got a typo.
fn garbled(name: &str, entry: &KnownSite) -> Option<StackSite> {
    let (site, project) = (Site::parse(name).ok()?, entry.servers.first()?.project.clone());
    Some(StackSite { site, project, source: Source::Label, servers: entry.servers.clone() })
}

/// Stores that a site is lost, unless its debt has got more time meanwhile.
fn lose(scope: RunScope<'_>, site: &str, debt: &Debt) -> Result<(), Problem> {
    let services = debt.parties.iter().map(String::as_str).chain([scope.name()]);
    let changes = services.filter_map(|service| round::change_of(scope, service, debt.answered_at));
    let loss =
        Loss { at: scope.now(), commit: scope.cx.target.id.clone(), changes: changes.collect() };
    let stored = KnownSites::update(&scope.cx.state, scope.name(), |known| {
        let present = known.sites.get_mut(site).and_then(|entry| entry.debt.as_mut());
        if let Some(present) = present.filter(|it| it.since == debt.since) {
            present.stage = DebtStage::Lost(loss.clone());
        }
    });
    stored.map(drop)
}

/// The warning for a site whose debt is left to a later run.
fn not_yet(site: &str, reply: &str) -> Problem {
    let message = format!(
        "{site} has no verdict yet ({reply}); its proxy or its login has stopped or is changing, so \
         it is asked again after that"
    );
    Problem::setup(SITE_SILENT.cause(), message, "`renew status` shows what comes of it")
}

/// Adds the lost sites to the failures in a `report`. They are its error, unless it has another.
fn enter_losses(plan: &Plan, known: &KnownSites, report: &mut ServiceReport) {
    let Some(problem) = known.problem() else { return };
    fail(report, problem.clone());
    let role = match report.error.as_ref().map(|error| &error.cause) {
        Some(cause) if *cause == SITE_LOST.cause() => Role::Error,
        // That error names the site itself.
        Some(Cause::LocalUrl | Cause::RollbackFailed) => Role::Dormant,
        Some(_) | None => Role::Beside,
    };
    if role == Role::Beside {
        report.notes.push(problem.to_string());
    }
    let Some(remarks) = &mut report.remarks else { return };
    remarks.lost_sites = LostSites::Present;
    for (site, entry, _) in known.losses() {
        let Some(key) = entry.servers.first() else { continue };
        remarks.failures.all.push(failures::of_site(
            plan,
            key.clone(),
            site,
            problem.clone(),
            role,
        ));
    }
}

/// Makes a `problem` the error of a run that has none.
fn fail(report: &mut ServiceReport, problem: Problem) {
    if report.error.is_none() || report.awaits_other_hosts() {
        (report.error, report.result) = (Some(problem), Some(Outcome::Failed));
    }
}
