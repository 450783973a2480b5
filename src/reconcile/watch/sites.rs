//! Asks the sites between changes, and publishes those that are lost. Changes no container.
//!
//! Suppose that Traefik loses its socket at night. The first site that is due misses, and so all others
//! are asked at once. A minute later they miss again, and are lost together, with one notice. A site that
//! a change has touched is left to the run of its service (`run::finish::lost_sites`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::excuses::is_of_containers;
use crate::observe::health::examination::as_listed;
use crate::report::Report;
use crate::sites::are_checked;
use crate::sites::asking::ask_known;
use crate::sites::changes::is_changing;
use crate::sites::named::{self, StackSite};
use crate::sites::proxies::Proxies;
use renew_base::problem::Problem;
use renew_base::secrets::SecretScope;
use renew_base::sys::threads::overlap::side_by_side;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::State;
use renew_core::answers;
use renew_core::config::{Config, Service};
use renew_core::decide::needs::Keys;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::outcome::Outcome;
use renew_core::events::{self, LastingProblem, OpenProblem, SiteGroup};
use renew_core::state::runs::running_change::RunningChange;
use renew_core::state::sites::{self, ASK_AGAIN, Heard, KnownSite, KnownSites, Loss};
use renew_core::state::{Record, StateDir, pause};

/// One round of requests.
struct Poll<'a> {
    clients: &'a Clients<'a>,
    config: &'a Config,
    state: StateDir,
    now: DateTime<Utc>,
    /// The replies so far, by service and site.
    heard: BTreeMap<&'a str, BTreeMap<String, Heard>>,
    /// The lost sites whose container is known to be unwell, and so has a notice of its own.
    told_otherwise: BTreeSet<String>,
}

/// A site that may be asked.
struct Askable<'a> {
    service: &'a str,
    named: StackSite,
    entry: KnownSite,
    timeout: Duration,
}

/// Asks the sites of the host that are due. Returns the time until the next look, which costs nothing
/// if none is due then. A run may have left a miss meanwhile, so that is a minute at most.
pub fn watch_sites(clients: &Clients<'_>, config: &Config) -> Duration {
    let mut poll = Poll::new(clients, config);
    let now = poll.now;
    poll.run(config.here(), |_, entry| entry.due_at(now) <= now);
    let (now, all) = (clients.clock.now(), config.here().map(|it| poll.known(it.name.as_str())));
    let due = all.flat_map(|known| known.sites.into_values()).map(|entry| entry.due_at(now));
    let next = due.filter(|at| *at > now).fold(now + ASK_AGAIN, DateTime::min);
    (next - now).to_std().unwrap_or_default()
}

/// After a pass, asks those sites of its services that are due or lost, and all of a service that
/// was healed. The run of a change has asked its sites itself.
pub(super) fn after(clients: &Clients<'_>, config: &Config, report: &Report) {
    let mut poll = Poll::new(clients, config);
    let has_healed = |name: &str| {
        report
            .services
            .iter()
            .any(|run| run.name == name && run.tried.iter().any(|it| !it.follows()))
    };
    let services = report.services.iter().filter_map(|run| config.service(&run.name));
    for service in services.clone().filter(|it| has_healed(it.name.as_str())) {
        poll.count_anew(service.name.as_str());
    }
    let now = poll.now;
    poll.run(services, |service, entry| {
        entry.due_at(now) <= now || entry.loss.is_some() || has_healed(service)
    });
}

/// Returns true if an `open` problem says that one of these compose services of a `service` has failed.
fn has_failed(open: &OpenProblem, service: &str, keys: &Keys) -> bool {
    open.concern.service() == Some(service)
        && is_of_containers(open)
        && keys.iter().any(|key| open.compose_services.contains(&key.service))
}

impl<'a> Poll<'a> {
    fn new(clients: &'a Clients<'a>, config: &'a Config) -> Poll<'a> {
        let (state, now) = (StateDir::at(&config.state_dir), clients.clock.now());
        Poll {
            clients,
            config,
            state,
            now,
            heard: BTreeMap::new(),
            told_otherwise: BTreeSet::new(),
        }
    }

    /// Asks the sites of these `services` that `is_due` selects, and publishes what has become of all.
    fn run(
        &mut self,
        services: impl Iterator<Item = &'a Service>,
        is_due: impl Fn(&str, &KnownSite) -> bool,
    ) {
        let asked = self.ask(services, is_due).and_then(|has_new_miss| {
            if has_new_miss {
                // The others may have died with it.
                self.ask(self.config.here(), |_, entry| entry.loss.is_none())?;
            }
            self.store()
        });
        match asked {
            Ok(()) => self.publish(),
            Err(problem) => log::debug!("cannot ask the sites: {problem}"),
        }
    }

    /// An unreadable file is the error of its service's run.
    fn known(&self, service: &str) -> KnownSites {
        KnownSites::of(&self.state, service).unwrap_or_default()
    }

    /// Lets no earlier miss count, since the containers of a `service` have been stopped or started.
    fn count_anew(&self, service: &str) {
        let stored = KnownSites::update(&self.state, service, |known| {
            known
                .sites
                .values_mut()
                .filter(|it| it.loss.is_none())
                .for_each(|it| it.missed_at = None);
        });
        if let Err(problem) = stored {
            log::debug!("{service}: {problem}");
        }
    }

    /// Asks the selected sites, unless that has been done. Returns true if one has missed that was not lost.
    fn ask(
        &mut self,
        services: impl Iterator<Item = &'a Service>,
        is_due: impl Fn(&str, &KnownSite) -> bool,
    ) -> Result<bool, Problem> {
        let (mut sites, mut records) = (Vec::new(), BTreeMap::new());
        for service in services {
            let (name, mut known) = (service.name.as_str(), self.known(service.name.as_str()));
            let is_asked =
                |site: &String| self.heard.get(name).is_some_and(|it| it.contains_key(site));
            known
                .sites
                .retain(|site, it| it.touch.is_none() && is_due(name, it) && !is_asked(site));
            if !known.sites.is_empty()
                && let Ok(record) = self.state.record(name)
            {
                sites.extend(self.askable(service, &record, known));
                records.insert(name, record);
            }
        }
        let proxy_of = |it: &Askable<'_>| it.entry.answer.as_ref()?.proxy.clone();
        if sites.is_empty() || self.clients.cancel.is_set() {
            return Ok(false);
        }
        let changing = Keys::from_iter(
            RunningChange::all(&self.state).into_iter().flat_map(|(_, it)| it.changing),
        );
        let proxies = Proxies::find(
            self.clients,
            sites.iter().map(|it| &it.named),
            sites.iter().filter_map(proxy_of),
        )?;
        sites.retain(|it| {
            !proxies.is_at_rest(&it.named) && !proxy_of(it).is_some_and(|it| changing.contains(&it))
        });
        let replies =
            side_by_side(&sites, |it| ask_known(&proxies, &it.named, Some(&it.entry), it.timeout));
        let mut has_new_miss = false;
        for (Askable { service, named, entry, .. }, asked) in sites.into_iter().zip(replies) {
            let (site, heard) = (named.site.to_string(), asked.heard(self.now));
            let is_miss = heard.answer.is_none() && !heard.is_rate_limited;
            has_new_miss |= is_miss && entry.answer.is_some() && entry.loss.is_none();
            let mut servers = proxies.servers_of(&named);
            if servers.any(|it| {
                it.state == State::Restarting || as_listed(&records[service], it).is_bad()
            }) {
                self.told_otherwise.insert(site.clone());
            }
            self.heard.entry(service).or_default().insert(site, heard);
        }
        Ok(has_new_miss)
    }

    /// Selects among the `known` sites of a service those that may be asked now.
    fn askable(
        &self,
        service: &'a Service,
        record: &Record,
        known: KnownSites,
    ) -> Vec<Askable<'a>> {
        let (name, settings) =
            (service.name.as_str(), service.with_settings(&record.settings.latest));
        if !are_checked(&settings) || !settings.verify.watches_sites {
            return Vec::new();
        }
        // A request to a change that has no verdict yet could pass for a customer's.
        let is_busy = is_changing(record)
            || RunningChange::of(&self.state, name).is_some_and(|it| !it.changing.is_empty())
            || !matches!(pause::active(&self.state, name, self.now), Ok(None));
        if is_busy || !record.stops().is_empty() {
            self.count_anew(name);
        }
        let mut released = named::by_name(record);
        released.retain(|_, it| {
            !is_busy && !named::is_stopped(record, it) && !named::is_under_sablier(record, it)
        });
        let timeout = settings.health.timeout;
        let askable = |(site, entry)| {
            Some(Askable { service: name, named: released.remove(&site)?, entry, timeout })
        };
        known.sites.into_iter().filter_map(askable).collect()
    }

    /// Enters the replies, and the losses that follow from them.
    fn store(&self) -> Result<(), Problem> {
        for (service, replies) in &self.heard {
            let before = self.known(service);
            let after = KnownSites::update(&self.state, service, |known| {
                for (site, entry) in &mut known.sites {
                    let Some(heard) = replies.get(site) else { continue };
                    entry.bound_times(self.clients.clock.now());
                    entry.hear(heard);
                    if entry.last.as_ref() == Some(&heard.last)
                        && !heard.is_rate_limited
                        && entry.is_lost_by_miss(self.now)
                    {
                        entry.loss = Some(Loss { at: self.now, ..Loss::default() });
                    }
                }
            })?;
            if before.losses().map(|(site, ..)| site).ne(after.losses().map(|(site, ..)| site)) {
                answers::announce_change(self.config);
            }
        }
        Ok(())
    }

    /// Publishes the groups of lost sites that this poll has heard, and those that were announced.
    fn publish(&self) {
        let open = events::own_problems(self.config);
        let mut times =
            BTreeSet::from_iter(open.iter().filter_map(|it| it.concern.sites_lost_at()));
        for (service, replies) in &self.heard {
            let known = self.known(service);
            let lost = known.losses().filter(|(site, entry, _)| {
                entry.is_lost_by_itself()
                    && replies.contains_key(*site)
                    && !self.told_otherwise.contains(*site)
                    && !open.iter().any(|it| has_failed(it, service, &entry.servers))
            });
            times.extend(lost.map(|(.., loss)| loss.at));
        }
        let names = self.config.here().map(|it| it.name.as_str()).filter(|_| !times.is_empty());
        let all = Vec::from_iter(names.map(|name| (name, self.known(name))));
        for lost_at in &times {
            events::publish_sites(
                self.config,
                self.clients.clock.now(),
                *lost_at,
                &self.group(&all, *lost_at),
            );
        }
    }

    /// The state of the sites that were `lost_at` one time.
    fn group(&self, all: &[(&str, KnownSites)], lost_at: DateTime<Utc>) -> SiteGroup {
        let _secrets = SecretScope::open();
        let is_member = |(.., loss): &(&String, &KnownSite, &Loss)| loss.at == lost_at;
        let owners = all.iter().filter(|(_, known)| known.losses().any(|it| is_member(&it)));
        let owners = Vec::from_iter(owners.map(|(name, _)| *name));
        owners
            .iter()
            .filter_map(|name| self.state.record(name).ok())
            .for_each(|it| it.keep_secret());
        let lost = all.iter().flat_map(|(_, known)| known.losses()).filter(is_member);
        let recoveries =
            all.iter().flat_map(|(_, known)| known.sites.values()).filter_map(|it| it.recovery);
        let problem = sites::problem(lost, &NextCommand::Accept.command(&owners.join(" ")));
        SiteGroup {
            lost: problem.map(|it| LastingProblem::of(&it, Outcome::Failed)),
            service: owners.first().filter(|_| owners.len() == 1).map(|it| (*it).to_owned()),
            answered_at: recoveries.filter(|it| it.lost_at == lost_at).map(|it| it.at).max(),
        }
    }
}
