//! Checks after a change that the service's own URL, `health.local_url`, still answers, and then that
//! its sites do. Both have one `verify.timeout` together, and fail a change in the same way.
//!
//! The commonest cause of silence is not the new version but an outdated address. Suppose that the
//! URL leads to an nginx `proxy` in front of `api`, and that the new `api` container has got
//! another IP address, while nginx keeps the old one. So after some seconds of silence such
//! dependents are restarted once. Only if the URL stays silent does the change count as failed.
//!
//! The same cures a client that keeps one connection to its database for life. If the address of that
//! database has stayed, the one restart waits until the database is ready, and spares a proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::sites::SiteCheck;
use crate::apply::launch::Launcher;
use crate::apply::restart;
use crate::observe::health::waived_checks::hide_waived_check;
use crate::preflight::quorum_gate::{ASK_EVERY, OwnUrl};
use crate::report::STEP_LOG;
use crate::run::applied::Applied;
use crate::run::behind::{behind, host_names};
use crate::run::comparison::Comparison;
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::run::sites::overtaking::{self, Overtaker, Overtaking};
use crate::sites::are_checked;
use crate::verify::neighbours::Neighbours;
use crate::verify::readiness::DatabaseWatch;
use crate::verify::{Verdict, poll_again};
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{Container, ContainerId, State};
use renew_clients::health::HealthUrl;
use renew_clients::wait::Resumable;
use renew_core::config::value::choice::UpdateOrder;
use renew_core::decide::answers::Phase;
use renew_core::decide::needs::DECLARED;
use renew_core::decide::plan::{Changes, ServiceKey, Step};
use renew_core::decide::proxy_programs;
use renew_core::decide::snapshots::databases;
use renew_core::state::Record;
use renew_stacks::stack::declared;

/// The silence after which dependents are restarted. Most find a new address sooner by themselves.
const RESTART_AFTER: Duration = Duration::from_secs(5);
/// The time that it takes at least to find a database idle, after that silence.
const DATABASE_TIME: Duration = Duration::from_secs(15);

/// The wait for `health.local_url` and the sites.
pub struct UrlCheck {
    /// The changed compose services, which are suspected if the URL stays silent.
    changed: BTreeSet<ServiceKey>,
    /// The dependents that are still to be restarted if the URL stays silent.
    stale_dependents: BTreeMap<ContainerId, StaleDependent>,
    database_watch: DatabaseWatch,
    /// This time is monotonic.
    asking_since: Duration,
    verify_timeout: Duration,
    sites: SiteCheck,
    overtaking: Overtaking,
}

/// A container that has run since before another that it needs was replaced.
struct StaleDependent {
    container: Container,
    last_replacement_at: Option<DateTime<Utc>>,
    databases_at_same_address: BTreeSet<ServiceKey>,
    may_have_old_address: bool,
}

impl UrlCheck {
    /// Prepares to ask, unless nothing has changed or a changed compose service is not good.
    pub fn new(scope: RunScope<'_>, plan: &Plan, record: &Record, applied: &Applied) -> UrlCheck {
        let changed = changes_to_check(scope, plan, record, applied);
        UrlCheck {
            stale_dependents: stale_dependents(plan, applied, &changed),
            database_watch: DatabaseWatch::default(),
            asking_since: scope.cx.clients.clock.monotonic(),
            verify_timeout: scope.service.verify.timeout,
            sites: SiteCheck::new(scope, plan, record, applied, &changed),
            overtaking: Overtaking::default(),
            changed,
        }
    }

    /// Waits for the URL and the sites to answer. The silence of one that did not answer before the
    /// change proves nothing. Returns the sites that have failed the change.
    ///
    /// # Errors
    /// Fails if renew is asked to stop, or TLS cannot be set up.
    pub fn advance(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Resumable<SiteCheck> {
        while !self.changed.is_empty() {
            // At most two rounds: a short wait before the dependents are restarted, and then the
            // full one.
            let has_nothing_to_restart = self.stale_dependents.is_empty();
            let timeout = if has_nothing_to_restart {
                self.verify_timeout
            } else {
                self.verify_timeout.min(RESTART_AFTER)
            };
            let url = plan.gate(scope).own_url(self.asking_since, timeout)?;
            if !matches!(url, OwnUrl::Silent(_)) {
                self.await_sites(scope, plan, applied, timeout)?;
            }
            let blamed = match url {
                OwnUrl::Silent(message) if has_nothing_to_restart => {
                    self.sites = SiteCheck::default();
                    let suspects = behind_url(scope, plan, &self.changed).into_iter();
                    suspects.map(|key| (key, message.clone())).collect()
                }
                OwnUrl::Answers | OwnUrl::Unknown if self.sites.is_done() => break,
                OwnUrl::Answers | OwnUrl::Unknown if has_nothing_to_restart => {
                    self.sites.conclude(scope, plan, applied, timeout)?
                }
                OwnUrl::Answers | OwnUrl::Unknown => {
                    // A worker that depends on `web` has no part in the answer of its site.
                    let needed = self.sites.needed(plan);
                    self.stale_dependents.retain(|_, it| needed.contains(&it.container.key()));
                    self.restart_stale(scope, plan, applied)?;
                    continue;
                }
                OwnUrl::Silent(_) => {
                    self.restart_stale(scope, plan, applied)?;
                    continue;
                }
            };
            for (key, message) in blamed {
                let verdict = self.judge_silence(scope, plan, applied, message)?;
                applied.verdicts.insert(key, verdict);
            }
            break;
        }
        self.changed.clear();
        Ok(std::mem::take(&mut self.sites))
    }

    /// Returns true if a site that has to answer was asked, and is still waited for.
    pub fn has_silent_site(&self) -> bool {
        self.sites.has_silent_site()
    }

    /// Returns what ends the wait for a silent site, if that has come.
    pub fn overtaker(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        record: &Record,
        applied: &Applied,
    ) -> Option<Overtaker> {
        // A person who has ordered a release gets its verdict.
        if !self.has_silent_site() || record.order.is_some() {
            return None;
        }
        let fix = || overtaking::fix_of(scope, plan, record, applied, &self.sites.suspects(plan));
        self.overtaking.poll(scope, fix)
    }

    /// Asks the sites until none is left, or the timeout is over.
    fn await_sites(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
        timeout: Duration,
    ) -> Resumable<()> {
        let clients = scope.cx.clients;
        let now = clients.clock.monotonic();
        if !self.sites.is_early(now) {
            self.sites.poll(scope, plan, applied)?;
            if self.sites.is_overdue(self.asking_since + timeout) {
                return Ok(());
            }
        }
        let (detail, left) = (self.sites.describe(), timeout.checked_sub(now - self.asking_since));
        clients.show(Doing { detail, left, ..Doing::new(Phase::Verifying, "the sites") });
        Err(poll_again(clients, ASK_EVERY))
    }

    /// Returns the verdict for a URL that has stayed silent. It is bad, unless somebody has stopped
    /// a related container on purpose, which would explain the silence too.
    fn judge_silence(
        &self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &Applied,
        message: String,
    ) -> Result<Verdict, Problem> {
        let clients = scope.cx.clients;
        for key in &self.changed {
            let setting = applied.initial_state.setting(
                key,
                self.verify_timeout,
                &scope.cx.state,
                &scope.cx.facts,
            );
            if let Some(container) = plan.observation.containers_of(key).next()
                && let Some(inspected) = clients.engine()?.inspect(&container.id)?
                && let Some(neighbour) = Neighbours::of(clients, &inspected, &setting)?.stopped()
            {
                return Ok(Verdict::Undecided(format!("{neighbour} was stopped on purpose")));
            }
        }
        Ok(Verdict::Bad(Problem::engine(
            Cause::LocalUrl,
            message,
            "look at the logs of the service",
        )))
    }

    /// Waits until the databases are ready whose clients are to be restarted. Gives up the restart of
    /// those clients if that takes too long.
    fn await_databases(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &Applied,
    ) -> Resumable<()> {
        let clients = scope.cx.clients;
        let mut databases = BTreeSet::new();
        for dependent in self.stale_dependents.values() {
            if !dependent.may_have_old_address {
                databases.extend(&dependent.databases_at_same_address);
            }
        }
        let mut containers = Vec::new();
        for container in databases.iter().flat_map(|key| plan.observation.containers_of(key)) {
            let inspected = clients.engine()?.inspect(&container.id).map_err(Problem::from)?;
            let Some(mut database) = inspected else { continue };
            hide_waived_check(&applied.initial_state.checks, &container.key(), &mut database);
            containers.push(database);
        }
        if containers.is_empty()
            || self.database_watch.poll(clients, &scope.cx.facts, &containers)?
        {
            return Ok(());
        }
        if clients.clock.monotonic() - self.asking_since < self.verify_timeout.max(DATABASE_TIME) {
            return Err(poll_again(clients, ASK_EVERY));
        }
        self.stale_dependents.retain(|_, it| it.may_have_old_address);
        Ok(())
    }

    /// Restarts the stale dependents, except those that renew only observes. The wait for the URL then
    /// begins anew.
    fn restart_stale(
        &mut self,
        scope: RunScope<'_>,
        plan: &Plan,
        applied: &mut Applied,
    ) -> Resumable<()> {
        self.await_databases(scope, plan, applied)?;
        if self.stale_dependents.is_empty() {
            return Ok(());
        }
        let launcher = Launcher {
            clients: scope.cx.clients,
            service: scope.service,
            stacks: &plan.target.stacks,
            observation: &plan.observation,
            state: &scope.cx.state,
        };
        for dependent in std::mem::take(&mut self.stale_dependents).into_values() {
            let StaleDependent { container, last_replacement_at, .. } = dependent;
            let (key, name) = (container.key(), &container.compose_service);
            let Some((stack, _)) = declared(&plan.target.stacks.list, &key) else { continue };
            let desired = plan.target.desired.service(&key);
            if desired.is_some_and(|it| it.policy.changes == Changes::Observed) {
                continue;
            }
            let grace = stack.model().longest_stop(&[name]);
            match restart::dependent(&launcher, &container, last_replacement_at, grace) {
                Ok(true) => {
                    log::info!(target: STEP_LOG, "{}: restart {name} (local_url or a site is silent)", scope.name());
                    applied.restarted_dependents.insert(key);
                }
                Ok(false) => {}
                Err(problem) => log::warn!("{}: cannot restart {name}: {problem}", scope.name()),
            }
        }
        self.asking_since = scope.cx.clients.clock.monotonic();
        Ok(())
    }
}

/// The compose services after whose change the URL and the sites are to be asked, if any.
fn changes_to_check(
    scope: RunScope<'_>,
    plan: &Plan,
    record: &Record,
    applied: &Applied,
) -> BTreeSet<ServiceKey> {
    let has_sites = are_checked(scope.service) || record.sites_before.is_some();
    let has_url_or_sites = scope.service.health.local_url.is_some() || has_sites;
    // A service that is being taken down is not expected to answer.
    if !has_url_or_sites || scope.service.has_left_git() {
        return BTreeSet::new();
    }
    // A change is whatever has created containers, deployed a part of the target or undone a failed
    // change, also in an earlier run that did not verify it.
    let comparison = Comparison::new(plan, record);
    let mut changed = plan.observation.unverified.clone();
    for action in &applied.tried {
        if action.makes() || comparison.is_change(action) || plan.undoes(action) {
            changed.insert(action.key());
        }
    }
    changed.retain(|key| !plan.observation.is_completed(key));
    // If a change is not good, a silent URL adds nothing.
    for key in &changed {
        let is_removed = applied.action(key).is_some_and(|it| it.step == Step::Remove);
        if !applied.is_good(key) && !is_removed {
            return BTreeSet::new();
        }
    }
    changed
}

/// Finds the containers that may still call an old address of a `changed` compose service, or hold
/// a connection to a replaced database.
fn stale_dependents(
    plan: &Plan,
    applied: &Applied,
    changed: &BTreeSet<ServiceKey>,
) -> BTreeMap<ContainerId, StaleDependent> {
    let (containers, mut stale) = (&plan.observation.containers, BTreeMap::new());
    for key in changed {
        // After a rollback the dependents may still have the address of the failed container.
        let may_have_moved =
            plan.target.restores(key) || has_lost_address(applied, key, containers) != Some(false);
        let image = plan.target.effective().service(key).map_or("", |it| &it.image);
        if !may_have_moved && !databases::is_server(&key.service, image) {
            continue;
        }
        let replaced_at = plan.observation.containers_of(key).filter_map(|it| it.created).max();
        for dependent in running_dependents(plan, applied, key, containers) {
            if !may_have_moved && seems_proxy(plan, dependent) {
                continue;
            }
            let entry = stale.entry(dependent.id.clone()).or_insert_with(|| StaleDependent {
                container: dependent.clone(),
                last_replacement_at: replaced_at,
                databases_at_same_address: BTreeSet::new(),
                may_have_old_address: false,
            });
            entry.last_replacement_at = entry.last_replacement_at.max(replaced_at);
            if may_have_moved {
                entry.may_have_old_address = true;
            } else {
                entry.databases_at_same_address.insert(key.clone());
            }
        }
    }
    stale
}

/// Selects the `changed` compose services that publish the port of the URL, or that its publisher
/// needs. If none of them is known to stand behind the URL, all are selected.
fn behind_url(
    scope: RunScope<'_>,
    plan: &Plan,
    changed: &BTreeSet<ServiceKey>,
) -> BTreeSet<ServiceKey> {
    let url = scope.service.health.local_url.as_ref();
    let port = url.and_then(|url| HealthUrl::new(url.as_str()).port());
    let mut publishers = Vec::new();
    for container in &plan.observation.containers {
        if container.ports.iter().any(|published| Some(published.number) == port) {
            publishers.push(container.key());
        }
    }
    let behind = behind(plan, publishers);
    if behind.is_disjoint(changed) { changed.clone() } else { &behind & changed }
}

/// Returns a note for each dependent that kept running while a container that it needs was replaced
/// and got another address.
pub fn notes(scope: RunScope<'_>, plan: &Plan, applied: &Applied) -> Result<Vec<String>, Problem> {
    let mut notes = Vec::new();
    let mut replaced: Vec<&ServiceKey> = applied.old_addresses.keys().collect();
    replaced.retain(|key| {
        !running_dependents(plan, applied, key, &plan.observation.containers).is_empty()
    });
    if replaced.is_empty() {
        return Ok(notes);
    }
    // A rollback may have replaced them once more.
    let mut containers = Vec::new();
    for project in BTreeSet::from_iter(plan.observation.containers.iter().map(|it| &it.project)) {
        containers.extend(scope.cx.clients.engine()?.containers_with_outgoing(project)?);
    }
    for key in replaced {
        let has_moved = has_lost_address(applied, key, &containers) == Some(true);
        let dependents = running_dependents(plan, applied, key, &containers);
        for dependent in BTreeSet::from_iter(dependents.into_iter().map(Container::key)) {
            let (name, dependent_name) = (&key.service, &dependent.service);
            let starts_first =
                scope.service.for_compose_service(name).update_order == UpdateOrder::StartFirst;
            let effect = match applied.restarted_dependents.contains(&dependent) {
                true => "was restarted, because local_url or a site was silent",
                // Under `start_first`, a URL that answers shows that the new address was found.
                false if starts_first && plan.gate(scope).answered().is_some() => continue,
                false if has_moved => "runs on and may keep the old one",
                false => continue,
            };
            let advice = match starts_first {
                true => "It has to look the name up again; health.local_url shows that it does"
                    .to_owned(),
                false => format!(
                    "With `depends_on: {{{name}: {{condition: service_started, restart: true}}}}` \
                     it follows {name} at once"
                ),
            };
            let cause = if has_moved { "got another address" } else { "was replaced" };
            notes.push(format!("{name} {cause}; {dependent_name} {effect}. {advice}"));
        }
    }
    Ok(notes)
}

/// Returns true if the name, the image or the program of a container speaks of a proxy.
fn seems_proxy(plan: &Plan, container: &Container) -> bool {
    let Some((_, definition)) = declared(&plan.target.stacks.list, &container.key()) else {
        return false;
    };

    let name = container.compose_service.as_str();
    let texts = definition.image().into_iter().chain(definition.programs()).chain([name]);
    name.contains("proxy") || !proxy_programs::mentioned_in(texts).is_empty()
}

/// Returns true if an address of a compose service is gone; `None` if the old ones are unknown.
fn has_lost_address(applied: &Applied, key: &ServiceKey, containers: &[Container]) -> Option<bool> {
    let old_addresses = applied.old_addresses.get(key)?;
    let own = containers.iter().filter(|container| container.belongs_to(key));
    let new_addresses = own.flat_map(Container::addresses).collect();
    Some(!old_addresses.is_subset(&new_addresses))
}

/// Returns the containers that depend on a replaced compose service or name it as a host, and have
/// been running since before the replacement.
fn running_dependents<'c>(
    plan: &Plan,
    applied: &Applied,
    key: &ServiceKey,
    containers: &'c [Container],
) -> Vec<&'c Container> {
    // The compose service counts as replaced if this run has created its containers, or has no
    // action for it, since an earlier run has then made the change.
    if applied.action(key).is_some_and(|action| !action.makes()) {
        return Vec::new();
    }
    let Some(replacement) = containers.iter().find(|it| it.belongs_to(key)) else {
        return Vec::new();
    };
    let hosts = host_names(&plan.target.stacks, replacement);
    let dependencies = plan.target.graph().dependencies_of(key, DECLARED);
    let mut dependents = Vec::new();
    for other in containers.iter().filter(|it| !it.belongs_to(key)) {
        let Some((_, definition)) = declared(&plan.target.stacks.list, &other.key()) else {
            continue;
        };
        let runs_since_before = other.state == State::Running
            && applied.ran_before.contains(&other.id)
            && other.created <= replacement.created;
        let depends_on_it =
            other.project == key.project && definition.dependencies().any(|it| *it == key.service);
        // The definition of a database may have the name of its client as a user name. That is no
        // host name, so what the replaced compose service needs itself is left out.
        let names_it_as_host =
            hosts.are_in_definition(definition) && !dependencies.contains(&other.key());
        if runs_since_before && (depends_on_it || names_it_as_host) {
            dependents.push(other);
        }
    }
    dependents
}
