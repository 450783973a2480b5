//! The last step of a run: follows up the sites of the service that a change has touched. Changes no container.
//!
//! Suppose that one commit changes Traefik and `shop`, and that the site of `shop` falls silent. Each
//! change is a suspect, so both stay, and the site remains *touched* (`sites::touches`). Once both changes
//! are over it has `verify.timeout` to answer. After that it is *lost*: every run of `shop` asks it once,
//! and fails until it answers.
//!
//! This comes after the release is stored and the report is complete. So a lost site cannot undo a
//! change, keep a lease slot or cause a back-off. The deadline is stored with the touch, so any run may
//! leave the wait to a later one. It does so whenever it would be in the way: of another run of its pass,
//! of healing, or of a person.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use super::failures;
use crate::preflight::quorum_gate::ASK_EVERY;
use crate::report::{LostSites, Outcome, ServiceReport};
use crate::run::applied::Applied;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::sites::others::OthersInGit;
use crate::run::sites::overtaking::{self, Overtaking};
use crate::run::sites::{self, ROUTE_DELAY, touches};
use crate::sites::are_checked;
use crate::sites::asking::ask_known;
use crate::sites::changes::{change_of, is_changing};
use crate::sites::named::{self, Source, StackSite};
use crate::sites::proxies::Proxies;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::overlap::side_by_side;
use renew_clients::connections::freshness::Freshness;
use renew_clients::connections::tracker::Doing;
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::answers;
use renew_core::decide::answers::Phase;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::sites::{Pace, Site};
use renew_core::events::Role;
use renew_core::state::runs::running_change::RunningChange;
use renew_core::state::sites::{self as known_sites, Heard, KnownSite, KnownSites, Loss, Touch};
use renew_core::state::{Record, pause};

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

/// What becomes of a touched site that has not answered.
#[derive(PartialEq)]
enum Course {
    /// This run waits for it.
    Wait,
    /// A further run does, at the end of this pass.
    WaitLast,
    /// A later run does, since a change that may mend it is not over.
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

    /// Asks the touched sites, and makes the lost ones the error of the `report`.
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
        enter_losses(scope, plan, known.as_ref().unwrap_or(&KnownSites::default()), report);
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
        if known.touched().next().is_none() || is_changing(record) {
            return Ok(());
        }
        let known = self.ask(scope, record, &known, &released, report)?;
        let mut awaited = Vec::new();
        for (site, entry, touch) in known.touched() {
            let course = match entry.loss {
                _ if touch.is_dormant => continue,
                Some(_) if is_early(scope, entry) => Course::Wait,
                Some(_) => continue,
                // A run on the polls of another can neither wait nor read other stacks.
                None if cx.clients.round.freshness.get() == Freshness::Shared => {
                    return Err(Halt::Repeat(Freshness::Own));
                }
                None => self.course(scope, applied, site, touch),
            };
            let reply = entry.last.as_ref().map_or("", |last| &last.words);
            match course {
                Course::Wait => awaited.push(format!("{site} ({reply})")),
                Course::WaitLast => cx.queue.run_last(name),
                Course::Leave if applied.tried.is_empty() || !applied.failed().is_empty() => {}
                Course::Leave => report.warn(not_yet(site, reply)),
                Course::Lose => lose(scope, site, entry)?,
            }
        }
        if awaited.is_empty() || cx.clients.fault.load(Ordering::SeqCst) {
            return Ok(());
        }
        if cx.clients.round.freshness.get() == Freshness::Shared {
            return Err(Halt::Repeat(Freshness::Own));
        }
        // The change is over, so this wait neither outlasts a stop nor is a suspect for other sites.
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

    /// Asks the touched sites that are due and not at rest, and stores the replies.
    fn ask(
        &mut self,
        scope: RunScope<'_>,
        record: &Record,
        known: &KnownSites,
        released: &BTreeMap<String, StackSite>,
        report: &mut ServiceReport,
    ) -> Result<KnownSites, Problem> {
        let answered_by =
            known.touched().filter_map(|(_, it, _)| it.answer.as_ref()?.proxy.clone());
        let proxies = Proxies::find(scope.cx.clients, released.values(), answered_by)?;
        let awake = |site: &String| released.get(site).filter(|it| !proxies.is_at_rest(it));
        let monotonic = scope.cx.clients.clock.monotonic();
        let is_due = |site: &String, named: &StackSite, entry: &KnownSite| match entry.loss {
            Some(_) if named::is_stopped(record, named) => false,
            Some(_) if named::is_under_sablier(record, named) && !entry.is_to_be_asked_anew() => {
                false
            }
            Some(_) => !self.asked.contains(site) && !is_early(scope, entry),
            None => self.paces.get(site).is_none_or(|pace| pace.is_due(monotonic)),
        };
        let due = known.touched().filter_map(|(site, entry, _)| Some((site, awake(site)?, entry)));
        let due = Vec::from_iter(due.filter(|(site, named, entry)| is_due(site, named, entry)));
        let (now, timeout) = (scope.now(), scope.service.health.timeout);
        let all_asked = side_by_side(&due, |(_, named, entry)| {
            ask_known(&proxies, named, Some(entry), timeout)
        });
        let mut replies: BTreeMap<&String, Heard> = BTreeMap::new();
        self.heard.clear();
        for ((site, named, entry), mut asked) in due.into_iter().zip(all_asked) {
            let pace = self.paces.entry(site.clone()).or_default();
            if entry.loss.is_none() && asked.mind(pace, monotonic) {
                report.warn(sites::unchecked(&named.site));
            }
            self.asked.insert(site.clone());
            self.heard.extend((!asked.reply.is_rate_limited()).then(|| site.clone()));
            replies.insert(site, asked.heard(now));
        }
        KnownSites::update(&scope.cx.state, scope.name(), |known| {
            for (site, entry) in &mut known.sites {
                entry.bound_times(scope.now());
                let Some(touch) = &mut entry.touch else { continue };
                // A site that wakes gets its time anew.
                if touch.is_dormant && awake(site).is_some() {
                    touch.at = now;
                }
                touch.is_dormant = awake(site).is_none();
                // Of the many silences of one wait, only one that is news is worth a write.
                let is_news = |heard: &&Heard| {
                    entry.loss.is_some()
                        || entry.is_to_be_asked_anew()
                        || entry.last.as_ref().is_none_or(|last| last.words != heard.last.words)
                        || heard.answer.is_some()
                };
                if let Some(heard) = replies.get(site).filter(is_news) {
                    entry.hear(heard);
                }
            }
        })
    }

    /// Decides about a silent site that is not lost yet.
    fn course(
        &mut self,
        scope: RunScope<'_>,
        applied: &Applied,
        site: &str,
        touch: &Touch,
    ) -> Course {
        let (cx, name) = (scope.cx, scope.name());
        let is_at_work = |party: &String| {
            RunningChange::of(&cx.state, party).is_some_and(|it| !it.changing.is_empty())
        };
        let is_overdue =
            scope.now() >= touch.at + scope.service.verify.timeout && self.heard.contains(site);
        let has_failed = !applied.failed().is_empty();
        let may_mend_in_pass = touch.parties.iter().any(|it| cx.queue.is_pending(it));
        if (may_mend_in_pass || !is_overdue) && !has_failed && cx.queue.has_earlier_runs(name) {
            Course::WaitLast
        } else if touch.parties.iter().any(is_at_work) {
            Course::Leave
        } else if is_overdue {
            Course::Lose
        } else if has_failed || touch.parties.iter().any(|party| self.is_to_change(scope, party)) {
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
    let is_recent = |touch: &Touch| (touch.at..touch.at + ROUTE_DELAY).contains(&scope.now());
    entry.is_to_be_asked_anew() && entry.touch.as_ref().is_some_and(is_recent)
}

/// Brings the stored sites in line with the release, and forgets the silent ones that git no longer
/// names or checks. Returns them, and the sites of the release by name.
fn list(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    report: &mut ServiceReport,
) -> Result<(KnownSites, BTreeMap<String, StackSite>), Problem> {
    let (state, stacks) = (&scope.cx.state, &plan.target.stacks.list);
    let (mut released, stored) = (named::by_name(record), KnownSites::of(state, scope.name())?);
    let is_checked = are_checked(scope.service);
    // Git is read only for a site that may have to be forgotten.
    let doubtful = stored.sites.iter().filter(|(site, it)| {
        it.answer.is_some() && (it.is_in_doubt() || !released.contains_key(*site) || !is_checked)
    });
    let (doubtful, mut in_git) = (Vec::from_iter(doubtful), BTreeSet::new());
    if !doubtful.is_empty() && is_checked {
        let named = named::of_stacks(stacks, &record.settings.latest);
        in_git.extend(named.iter().map(|it| it.site.to_string()));
        // A label with a typo names no site, but its author has not meant to remove one.
        for (site, entry) in doubtful
            .iter()
            .filter(|(_, it)| it.touch.is_some() && sites::has_typo(stacks, &it.servers))
        {
            in_git.insert((*site).clone());
            if let Some(named) = garbled(site, entry) {
                released.entry((*site).clone()).or_insert(named);
            }
        }
    }
    // A touch may come before the first release of its stack.
    let is_expected = |site: &String, entry: &KnownSite| match &entry.touch {
        _ if !in_git.contains(site) => false,
        Some(_) => released.contains_key(site) || entry.loss.is_none(),
        None => scope.service.verify.watches_sites || entry.loss.is_none(),
    };
    let dropped = Vec::from_iter(doubtful.into_iter().filter(|(site, it)| !is_expected(site, it)));
    let mut others = OthersInGit::default();
    for (site, entry) in dropped.iter().filter(|(site, _)| is_checked && !in_git.contains(*site)) {
        touches::pass_on(scope, &mut others, site, entry)?;
    }
    let known = KnownSites::update(state, scope.name(), |known| {
        for (site, _) in &dropped {
            known.sites.entry((*site).clone()).and_modify(KnownSite::forget);
        }
        known.sites.retain(|site, entry| released.contains_key(site) || entry.touch.is_some());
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
    tell_removals(scope, &mut others, removed, report);
    if let Some(condition) = &mut report.condition
        && dropped.iter().any(|(_, it)| it.loss.is_some() && it.touch.is_some())
    {
        condition.lost_sites = LostSites::Dropped;
    }
    Ok((known, released))
}

/// Names the sites that the release no longer has, unless git gives them to another service.
fn tell_removals<'s>(
    scope: RunScope<'_>,
    in_git: &mut OthersInGit,
    removed: impl Iterator<Item = &'s String>,
    report: &mut ServiceReport,
) {
    let mut has_heir =
        |site| Site::parse(site).is_ok_and(|it| in_git.heir_of(scope, &it).is_some());
    let is_told = are_checked(scope.service);
    for site in removed.filter(|site| is_told && !has_heir(site)) {
        let message = format!("the site {site} was removed");
        let advice = "revert the commit if that is a mistake";
        report.warn(Problem::setup(Cause::SiteChanged, message, advice));
    }
}

/// The site of this `name` as it was before its label got a typo.
fn garbled(name: &str, entry: &KnownSite) -> Option<StackSite> {
    let (site, project) = (Site::parse(name).ok()?, entry.servers.first()?.project.clone());
    Some(StackSite { site, project, source: Source::Label, servers: entry.servers.clone() })
}

/// Stores that a site is lost, unless it has got more time since it was `seen`.
fn lose(scope: RunScope<'_>, site: &str, seen: &KnownSite) -> Result<(), Problem> {
    let (Some(answer), Some(touch)) = (&seen.answer, &seen.touch) else { return Ok(()) };
    let services = touch.parties.iter().map(String::as_str).chain([scope.name()]);
    let changes = services.filter_map(|service| change_of(&scope.cx.state, service, answer.at));
    let loss =
        Loss { at: scope.now(), commit: scope.cx.target.id.clone(), changes: changes.collect() };
    let stored = KnownSites::update(&scope.cx.state, scope.name(), |known| {
        let is_as_seen =
            |entry: &&mut KnownSite| entry.touch.as_ref().is_some_and(|it| it.at == touch.at);
        if let Some(entry) = known.sites.get_mut(site).filter(is_as_seen) {
            entry.loss = Some(loss.clone());
        }
    });
    stored.map(drop)
}

/// The warning for a site whose verdict is left to a later run.
fn not_yet(site: &str, reply: &str) -> Problem {
    let message = format!(
        "{site} has no verdict yet ({reply}); something on the way to it has stopped or is changing, so \
         it is asked again after that"
    );
    Problem::setup(Cause::SiteSilent, message, "`renew status` shows what comes of it")
}

/// Adds the sites that were lost after a change to the failures in a `report`. They are its error,
/// unless it has another.
fn enter_losses(scope: RunScope<'_>, plan: &Plan, known: &KnownSites, report: &mut ServiceReport) {
    if let Some(condition) = &mut report.condition {
        condition.site_recovered_at =
            known.sites.values().filter_map(|it| Some(it.recovery?.at)).max();
    }
    let lost = || known.losses().filter(|(_, entry, _)| entry.touch.is_some());
    let accept = NextCommand::Accept.command(scope.name());
    let Some(problem) = known_sites::problem(lost(), &accept) else { return };
    fail(report, problem.clone());
    let role = match report.error.as_ref().map(|error| &error.cause) {
        Some(cause) if *cause == Cause::SiteLost => Role::Error,
        // That error names the site itself.
        Some(Cause::LocalUrl | Cause::RollbackFailed) => Role::Dormant,
        Some(_) | None => Role::Beside,
    };
    if role == Role::Beside {
        report.notes.push(problem.to_string());
    }
    let Some(condition) = &mut report.condition else { return };
    condition.lost_sites = LostSites::Present;
    for (site, entry, _) in lost() {
        let Some(key) = entry.servers.first() else { continue };
        condition.failures.all.push(failures::of_site(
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
