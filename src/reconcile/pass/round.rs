//! Lets the passes of a daemon share what they read from git and from the docker engine.
//!
//! The daemon starts a pass for each service whose schedule is due. With fifty services due every
//! minute, fifty passes would ask the remote, compare the working tree and list the containers,
//! nearly always to find nothing to do. So the first pass of such a *round* publishes what it has
//! read, its *poll*. The others reuse it, at a cost that does not depend on the number of services.
//!
//! A shared poll may be some seconds old, so it can only show that there is nothing to do. A pass
//! that uses one starts neither git nor compose. Suppose that `shop` and `wiki` are due together:
//!
//! - The pass of `shop` finds no recent poll. It reads the repository and calls `Round::publish`
//!   before its own run begins, so that nobody waits for a deployment of `shop`.
//! - The pass of `wiki` waits briefly for that poll, and runs on it in `Round::try_run`. If `wiki`
//!   is as git declares it, the pass is over.
//! - If `wiki` needs a change, or needs git or compose to find out, that result is dropped and the
//!   pass starts over with fresher facts.
//!
//! A *requested* pass, such as one for a webhook, accepts only a poll that began after the request,
//! since an older one could lack the announced commit. The services whose files that commit changes
//! are *touched*. They go first, and the other requested passes wait a moment. In that moment a
//! touched pass takes over the comparison of the working tree, and so goes on as if it had fetched
//! the commit itself. Like any pass, it reads each file again before it replaces it.
//!
//! `clients.round` is not the `Round`. It is the part that one pass has in it, and says above all
//! how fresh the facts of that pass are: `Shared` if it runs on the poll of another, `Local` if it
//! reads the repository but reuses an answer of the remote, and `Own` if it asks the remote too.
//! Only with `Own` may it change a container.

use std::collections::BTreeSet;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use chrono::{DateTime, Local, Utc};

use crate::context::Context;
use crate::context::pass_facts::PassFacts;
use crate::report::Report;
use crate::run::Run;
use renew_base::problem::Problem;
use renew_base::sys::threads::mutex::{Turnstile, locked};
use renew_clients::connections::Clients;
use renew_clients::connections::engine_poll::LatestEnginePoll;
use renew_clients::connections::freshness::{Freshness, HeadStart, NoPrograms};
use renew_clients::docker::compose::Compose;
use renew_clients::git::worktree::comparison::Comparison;
use renew_clients::git::{FetchOutcome, Git};
use renew_clients::wait::{Halt, Resumable, WaitReason, Wakeup};
use renew_core::config::{Config, Service};
use renew_core::decide::timing::schedule::Schedule;
use renew_core::decide::timing::scheduler::Trigger;
use renew_core::state::StateDir;
use renew_core::state::repository::commits;
use renew_core::state::repository::head::Head;
use renew_stacks::resolve::reuse;
use renew_stacks::source::fetch::Fetched;
use renew_stacks::source::path_owners::Ownership;
use renew_stacks::source::target::TargetChoice;
use renew_stacks::source::worktree::Worktree;

/// A scheduled service uses a poll whose age is at most its period divided by this number.
const PERIOD_PARTS: u32 = 5;
/// No service uses an older poll.
const AGE_MAX: Duration = Duration::from_secs(30);
/// The longest wait for the poll of another pass. After it a pass waits for the repository
/// lock, which has its own timeout and can be cancelled.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The longest wait at the `turnstile`. A run with nothing to do takes a millisecond, unless it
/// asks a registry.
const TURN_MAX: Duration = Duration::from_millis(10);

/// How long the passes that a webhook has begun leave the workers and the engine to the services
/// that its commit has touched. The scheduler holds back the passes that have not begun.
const GIVE_WAY: Duration = Duration::from_secs(2);

/// Receives the services whose files a fetch has changed.
type OnTouched = Arc<dyn Fn(Vec<String>) + Send + Sync>;

/// The round of the configuration in use.
#[derive(Default)]
pub struct CurrentRound {
    current: Mutex<Option<(Arc<Config>, Arc<Round>)>>,
    on_touched: Option<OnTouched>,
}

impl CurrentRound {
    /// Has every round report the services whose files a fetch has changed.
    pub fn reporting_to(on_touched: OnTouched) -> CurrentRound {
        CurrentRound { on_touched: Some(on_touched), ..CurrentRound::default() }
    }

    /// Returns the round of a configuration; `None` if this host has fewer than two services. Polls
    /// do not outlast a reload, which may name another repository or engine, or other rules.
    pub fn of(&self, config: &Arc<Config>) -> Option<Arc<Round>> {
        let mut current = locked(&self.current);
        current.take_if(|(known, _)| !Arc::ptr_eq(known, config));
        config.here().nth(1)?;
        let begin = || Round { on_touched: self.on_touched.clone(), ..Round::default() };
        let (_, round) = current.get_or_insert_with(|| (Arc::clone(config), Arc::new(begin())));
        Some(Arc::clone(round))
    }
}

/// The latest polls of the passes with one configuration.
#[derive(Default)]
pub struct Round {
    repository: Mutex<Latest>,
    published: Condvar,
    engine: Arc<LatestEnginePoll>,
    /// The engine poll of requested runs. It is separate because they also ask the registries that
    /// scheduled runs leave alone after a timeout.
    requested_engine: Arc<LatestEnginePoll>,
    on_touched: Option<OnTouched>,
    /// Lets the runs on shared polls go one at a time. They only compute, and side by side they
    /// would contend for the one lock of the allocator, which costs a quarter more processor time.
    turnstile: Turnstile,
}

#[derive(Default)]
struct Latest {
    poll: Option<Arc<RepositoryPoll>>,
    /// The monotonic time until which passes wait for a poll that is being taken.
    expected_until: Duration,
}

/// The repository as a pass left it before its runs.
struct RepositoryPoll {
    /// The monotonic time at which the remote answered, or failed to.
    answered: Duration,
    /// The monotonic time at which the reading began. No fact in this poll is older.
    began: Duration,
    /// The monotonic time until which the services that a fetch has touched go first.
    touched_first_until: Duration,
    /// What those services take over until then.
    comparison: Option<Arc<Comparison>>,
    fetch_error: Option<Problem>,
    /// The stored target. A push or a `renew sync` that chooses another one outdates this poll.
    stored_head: Option<(String, String)>,
    git: Git<'static>,
    compose: Compose<'static>,
    choice: TargetChoice,
    /// Which services use which paths of the repository.
    ownership: Ownership,
    directories: Arc<BTreeSet<String>>,
    /// Identifies the cached compose models that are still valid, by their input sets: the paths
    /// that a model depends on, which the target has left unchanged.
    unchanged: Arc<BTreeSet<String>>,
    head: Option<Arc<Head>>,
}

impl RepositoryPoll {
    /// Returns true if a file of the service differs from the target.
    fn touches(&self, service: &str) -> bool {
        let mut changes = self.choice.differences.iter().flat_map(|all| all.iter());
        changes.any(|change| self.ownership.uses(service, &change.path))
    }

    fn head_start(&self) -> Option<HeadStart> {
        let comparison = self.comparison.clone()?;
        Some(HeadStart { comparison, asked: self.began, until: self.touched_first_until })
    }
}

impl Round {
    /// Runs a service with the polls of the round. Returns `None` if the pass has to read the
    /// repository itself. The freshness in `clients.round` then says whether it must also ask the
    /// remote, or may reuse a recent answer.
    pub(super) fn try_run(
        &self,
        clients: &Clients<'_>,
        facts: &PassFacts,
        config: &Config,
        service: &Service,
    ) -> Resumable<Option<Report>> {
        let Some(poll) = self.poll_for(clients, config, service) else { return Ok(None) };
        self.give_way(clients, service)?;
        Ok(self.run_on(&poll, clients, facts, config, service))
    }

    /// Makes a requested pass wait while the services that the last fetch has touched go first,
    /// unless its own service is one of them.
    pub(super) fn give_way(&self, clients: &Clients<'_>, service: &Service) -> Resumable<()> {
        let poll = locked(&self.repository).poll.clone();
        let poll = poll.filter(|_| clients.round.requested_at().is_some());
        match poll.filter(|poll| poll.touched_first_until > clients.clock.monotonic()) {
            Some(poll) if !poll.touches(service.name.as_str()) => {
                Err(Halt::Wait(Wakeup { at: poll.touched_first_until, reason: WaitReason::Lock }))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Makes a requested pass ask the engine itself if the last fetch has touched its service. Such
    /// a service most likely has work, and need not wait for a list of all containers to find that
    /// out.
    pub(super) fn skip_poll_if_touched(&self, clients: &Clients<'_>, service: &Service) {
        let poll = locked(&self.repository).poll.clone();
        let poll = poll.filter(|_| clients.round.requested_at().is_some());
        if poll.is_some_and(|poll| poll.touches(service.name.as_str())) {
            clients.round.expect_change();
        }
    }

    /// Returns the shared poll of the repository, if the service may run on it, and lets the pass
    /// share the polls of the engine. Only scheduled runs, runs at the start of the daemon and
    /// requested runs qualify. A service that is being taken down or has no record yet never does.
    fn poll_for(
        &self,
        clients: &Clients<'_>,
        config: &Config,
        service: &Service,
    ) -> Option<Arc<RepositoryPoll>> {
        let (name, state) = (service.name.as_str(), StateDir::at(&config.state_dir));
        let is_routine =
            [Trigger::Schedule, Trigger::Start].map(Trigger::name).contains(&clients.trigger);
        // Even a pass that does not qualify may take facts that never change from a shared poll.
        clients.round.recall(&self.engine);
        if service.has_left_git() || state.check().is_err() || !state.has_record(name) {
            return None;
        }
        let sharing = &clients.round;
        match sharing.requested_at() {
            Some(_) => sharing.join(&self.requested_engine, Duration::ZERO),
            None if is_routine => {
                sharing.join(&self.engine, age_max(&service.schedule, clients.clock.now()))
            }
            None => return None,
        }
        // From here on, a pass that gets no poll still reuses a recent answer of the remote.
        sharing.freshness.set(Freshness::Local);
        let poll =
            self.recent_poll(clients).filter(|poll| poll.stored_head == commits::head(&state))?;
        // A touched service most likely has work, so a run on the shared poll would be wasted.
        if sharing.requested_at().is_some() && poll.touches(name) {
            sharing.is_touched.set(true);
            sharing.head_start.set(poll.head_start());
            return None;
        }
        Some(poll)
    }

    /// Runs a service on a shared poll. Returns `None` if the run turns out to need fresher facts.
    fn run_on(
        &self,
        poll: &RepositoryPoll,
        clients: &Clients<'_>,
        facts: &PassFacts,
        config: &Config,
        service: &Service,
    ) -> Option<Report> {
        let (name, state) = (service.name.as_str(), StateDir::at(&config.state_dir));
        let sharing = &clients.round;
        sharing.freshness.set(Freshness::Shared);
        let _turn = self.turnstile.enter(TURN_MAX);
        // `no_programs` refuses to start git or compose, and notes that the run needed one of them.
        let git = poll.git.with_exec(&sharing.no_programs);
        let compose = poll.compose.with_exec(&sharing.no_programs);
        let ownership = poll.ownership.narrowed_to(name);
        let worktree = Worktree::read_only(clients, config, &state, &git, &poll.choice, ownership);
        let mut cx = Context::new(worktree, &compose, facts);
        cx.head.clone_from(&poll.head);
        cx.directories.get_or_init(|| Arc::clone(&poll.directories));
        cx.resolver.memory.unchanged.get_or_init(|| Arc::clone(&poll.unchanged));
        let mut report = cx.report(poll.fetch_error.clone());
        // Only a run with work would have to wait, so one turn is enough here.
        report.services.extend(Run::default().take_turn(&cx, service).ok().flatten());
        // If the run has asked for fresher facts, the pass switches to them and drops the report.
        (!sharing.begin_repeat()).then_some(report)
    }

    /// Returns a poll that is recent enough, and waits for one that another pass is taking. If
    /// there is none and nobody is taking one, the caller is expected to: other passes then wait up
    /// to `WAIT_MAX` for its poll.
    fn recent_poll(&self, clients: &Clients<'_>) -> Option<Arc<RepositoryPoll>> {
        let now = clients.clock.monotonic();
        let is_recent = |poll: &Arc<RepositoryPoll>| match clients.round.requested_at() {
            Some(requested_at) => poll.began >= requested_at,
            None => poll.answered >= clients.round.oldest(now),
        };
        let recent = |latest: &Latest| latest.poll.clone().filter(is_recent);
        let latest = locked(&self.repository);
        let patience = latest.expected_until.saturating_sub(now);
        let waited = self.published.wait_timeout_while(latest, patience, |latest| {
            recent(latest).is_none() && !latest.expected_until.is_zero()
        });
        let (mut latest, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let poll = recent(&latest);
        if poll.is_none() && patience.is_zero() {
            latest.expected_until = now + WAIT_MAX;
        }
        poll
    }

    /// Shares the poll of a pass. The caller has held the repository lock since the monotonic time
    /// `locked_at`. That lock keeps an older poll from replacing a newer one.
    pub(super) fn publish(
        &self,
        cx: &Context<'_>,
        compose: &Compose<'_>,
        fetched: &Fetched,
        locked_at: Duration,
    ) {
        // The others get the target with the differences that are left after this pass has moved
        // files.
        let Ok(choice) = cx.worktree.remaining() else { return self.withdraw() };
        let mut poll = RepositoryPoll {
            touched_first_until: Duration::ZERO,
            comparison: None,
            answered: fetched.answered,
            began: fetched.asked.min(locked_at),
            fetch_error: fetched.outcome.clone().err(),
            stored_head: commits::head(&cx.state),
            git: cx.git.with_exec(NoPrograms::unobserved()),
            compose: compose.with_exec(NoPrograms::unobserved()),
            choice,
            ownership: cx.worktree.ownership().clone(),
            directories: cx.directories(),
            unchanged: reuse::unchanged(&cx.resolver, None),
            head: cx.head.clone(),
        };
        // A fetch has brought a new commit. Announce the services that it touches, and let them go
        // first.
        if let (Some(report), Ok(FetchOutcome::Fetched)) = (&self.on_touched, &fetched.outcome) {
            let names = cx.config.here().map(|service| service.name.to_string());
            let touched: Vec<String> = names.filter(|name| poll.touches(name)).collect();
            if !touched.is_empty() {
                poll.touched_first_until = cx.clients.clock.monotonic() + GIVE_WAY;
                poll.comparison = poll.choice.comparison(cx.config, cx.git).map(Arc::new);
            }
            report(touched);
        }
        self.replace(Some(poll));
    }

    /// Wakes the passes that wait for a poll, because the pass that was to take it has to wait
    /// itself.
    pub(super) fn expect_no_poll(&self) {
        locked(&self.repository).expected_until = Duration::ZERO;
        self.published.notify_all();
    }

    /// Discards the shared poll, because a pass has met a problem or a new configuration. Every
    /// pass then reads the repository itself.
    pub(super) fn withdraw(&self) {
        self.replace(None);
    }

    fn replace(&self, poll: Option<RepositoryPoll>) {
        *locked(&self.repository) = Latest { poll: poll.map(Arc::new), ..Latest::default() };
        self.published.notify_all();
    }
}

/// The age up to which a service with this schedule uses the poll of another.
fn age_max(schedule: &Schedule, now: DateTime<Utc>) -> Duration {
    // Ticks need not be evenly spaced, so the shortest gap around now counts as the period.
    let mut period = AGE_MAX * PERIOD_PARTS;
    let mut last = schedule.next_after(now - period, &Local, now);
    for _ in 0..2 {
        let Some(tick) = last else { break };
        last = schedule.next_after(tick, &Local, now);
        period = period.min(last.and_then(|next| (next - tick).to_std().ok()).unwrap_or(period));
    }
    period / PERIOD_PARTS
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, TimeDelta};

    use super::{Schedule, age_max};

    #[test]
    fn a_poll_lasts_a_fifth_of_the_period_and_at_most_30_s() {
        let now = DateTime::UNIX_EPOCH + TimeDelta::days(20_000) + TimeDelta::seconds(61);
        for (schedule, expected_ms) in [
            ("@every 1s", 200),
            ("@every 10s", 2_000),
            ("* * * * *", 12_000),
            ("0,1,15,16,30,31,45,46 * * * *", 12_000),
            ("*/3 * * * *", 30_000),
            ("@yearly", 30_000),
        ] {
            let age = age_max(&Schedule::parse(schedule).unwrap(), now);
            assert_eq!(age.as_millis(), expected_ms, "{schedule}");
        }
    }
}
