//! Supplies the facts for `verify.ports`. Changes nothing.
//!
//! If the release (the last verified version) of `web` listened on port 80, a new `web` *owes* that
//! port: it is not good just because its process runs. `Ports::owed` finds the owed ports before a
//! change, while the old container can still be seen. `Ports::remember` enters the present ports
//! into the record at the end of a run, for the next change. *Routes* are the ports that the
//! compose file names.
//!
//! The ports of a release are noted after its verification and in the runs of its probation. Right
//! before the next change they are read again from the running container, and that reading counts.
//! But if the container then listens on none of its routes, it has stopped serving, and the earlier
//! note holds. A release without a note has the ports of that last reading. Each reading keeps which
//! ports were open at the end of the verification: none, for a container that renew has adopted.

use std::collections::BTreeMap;

use super::scope::RunScope;
use super::targets::Target;
use crate::observe::{Observation, listeners};
use crate::verify::ports::{OwedPorts, Version};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container::{self, Namespace};
use renew_base::sys::net::ports::InnerPorts;
use renew_clients::docker::engine::State;
use renew_core::decide::plan::{Action, DesiredService, ServiceKey, Step};
use renew_core::state::{Listened, Record, ServiceRecord, releases};
use renew_stacks::model::edit;
use renew_stacks::model::network::rerouting::Rerouting;
use renew_stacks::model::network::routes::Routes;
use renew_stacks::model::views::ServiceView;
use renew_stacks::stack::declared;

/// What the ports of a service are judged from: the state to reach, and the existing containers.
pub struct Ports<'a> {
    pub scope: RunScope<'a>,
    pub target: &'a Target,
    pub observation: &'a Observation,
}

/// A remark on a version that has passed without showing all ports of the old one.
pub enum Finding {
    /// A note that renew cannot see its ports.
    Unseen(String),
    /// A warning that it was excused from a port which its compose file still names.
    Closed(Problem),
}

impl Ports<'_> {
    /// Finds the ports on which each compose service has to listen, if `actions` start or recreate
    /// it, or if an earlier change of it is not verified yet (`unverified`).
    pub fn owed(
        &self,
        record: &Record,
        actions: &[Action],
    ) -> Result<BTreeMap<ServiceKey, OwedPorts>, Problem> {
        let starts = actions.iter().filter(|it| matches!(it.step, Step::Start | Step::Recreate));
        let mut all = BTreeMap::new();
        for key in starts.map(Action::key).chain(self.observation.unverified.iter().cloned()) {
            let Some(routes) = self.routes(&key) else { continue };
            let release = record.service(&key);
            // The ports of the old version. If neither its container nor the release shows them,
            // use those that an earlier run has noted when it began the change (its *attempt*).
            let before = self.listened(&key, release)?.or_else(|| {
                let own = record.attempt(&key)?.ports.clone();
                (!own.is_empty()).then(|| Listened { own, ..Listened::default() })
            });
            // Only new containers can have another version, and not if they are those of a rollback
            // (`restores`).
            let is_made = self.observation.unverified.contains(&key)
                || actions.iter().any(|action| action.belongs_to(&key) && action.makes());
            let version = match release.filter(|_| is_made && !self.target.restores(&key)) {
                Some(release) => self.version(&key, release, before.as_ref())?,
                None => Version::Same,
            };
            let mut owed = OwedPorts { before, routes, version, ..OwedPorts::default() };
            if let Version::New { .. } = owed.version
                && let Some(release) = release
                && let Some((_, new)) = declared(&self.target.effective_stacks().list, &key)
            {
                owed.rerouting = Rerouting::between(ServiceView::recorded(release), new);
                owed.is_only_relabelled = self.is_only_relabelled(record, &key.project);
            }
            all.insert(key, owed);
        }
        Ok(all)
    }

    /// Enters the ports on which the containers listen into the `new` record. A program may open
    /// some long after its start. So each run during the probation (the minutes after a change)
    /// looks again, until all ports that the compose file names have been seen. Returns the
    /// findings on `owed` ports.
    pub fn remember(
        &self,
        new: &mut Record,
        owed: &BTreeMap<ServiceKey, OwedPorts>,
    ) -> Result<Vec<Finding>, Problem> {
        let probation = self.scope.service.verify.probation;
        let age = new.at.and_then(|at| (self.scope.now() - at).to_std().ok());
        let is_recent = age.is_some_and(|age| age < probation);
        let mut findings = Vec::new();
        for (key, _) in self.target.effective().services() {
            let Some(routes) = self.routes(&key).filter(|routes| !routes.is_empty()) else {
                continue;
            };
            let Some(release) = new.service_mut(&key) else { continue };
            let known = release.listened.as_ref().map(Listened::all);
            // Recorded ports are final once the probation is over, or once they include all named
            // ports.
            let may_grow = |ports: &InnerPorts| ports.is_empty() || !routes.named.is_subset(ports);
            if known.as_ref().is_some_and(|ports| !is_recent || !may_grow(ports)) {
                continue;
            }
            let seen = self.listened(&key, Some(release))?;
            // A new sight replaces the recorded one only if it adds a named port, or the first
            // port.
            let gains = |now: &Listened, old: &InnerPorts| {
                let mut added = &now.all() - old;
                added.retain(|port| routes.named.contains(port) || old.is_empty());
                !added.is_empty()
            };
            match (&known, &seen) {
                // This run has verified the version.
                (None, _) if owed.contains_key(&key) => {
                    release.listened = seen.map(|seen| Listened { verified: None, ..seen });
                }
                (None, _) => release.listened = seen,
                (Some(old), Some(now)) if gains(now, old) => release.listened = seen,
                (Some(_), _) => {}
            }
            // The findings are only for a version that has become the release, and runs.
            if let Some(owed) = owed.get(&key).filter(|_| self.runs(&key, release)) {
                findings.extend(finding(&key.service, owed, release.listened.as_ref()));
            }
        }
        Ok(findings)
    }

    /// The routes of the version that is to run; `None` if its ports are not checked.
    fn routes(&self, key: &ServiceKey) -> Option<Routes> {
        let wanted = self.target.effective().service(key)?;
        // A one-shot, such as a migration, that has completed listens on nothing.
        if !self.scope.service.verify.ports.is_on()
            || wanted.lifetime.may_end() && self.observation.is_completed(key)
        {
            return None;
        }
        let (stack, service) = declared(&self.target.effective_stacks().list, key)?;
        Some(Routes::of(stack.model(), service))
    }

    /// Returns true if the containers of a compose service run, and are those of its `release`.
    fn runs(&self, key: &ServiceKey, release: &ServiceRecord) -> bool {
        self.observation.observed.is_running(key)
            && self.observation.ids_of(key).is_subset(&release.containers)
    }

    /// The ports on which a release listens. They are read from its running container if possible,
    /// and else taken from the record.
    fn listened(
        &self,
        key: &ServiceKey,
        release: Option<&ServiceRecord>,
    ) -> Result<Option<Listened>, Problem> {
        let clients = self.scope.cx.clients;
        let recorded = release.and_then(|release| release.listened.clone());
        // A container shows the ports of the release if it belongs to the release. If the record
        // has no ports, any container will do, except one that is not verified yet or is being
        // rolled back.
        let is_witness = release.is_some_and(|release| self.runs(key, release))
            || recorded.is_none()
                && !self.observation.unverified.contains(key)
                && !self.target.restores(key);
        // If renew runs in a container without the host's PID namespace, it cannot see sockets.
        // Every run would then inspect the container in vain.
        let can_see = !container::lacks(Namespace::Pid);
        let mut containers = self.observation.containers_of(key).filter(|_| is_witness && can_see);
        let Some(container) = containers.find(|it| it.state == State::Running) else {
            return Ok(recorded);
        };
        let Some(container) = clients.engine()?.inspect(&container.id)? else {
            return Ok(recorded);
        };
        let Some(sight) = listeners::poll(clients, &container)? else { return Ok(recorded) };
        let recorded = recorded.unwrap_or_default();
        let mut now = sight.listened;
        let routed = self.routes(key).unwrap_or_default().ports(&container.exposed_ports);
        // The container listens on none of the ports that get traffic, so it has stopped serving.
        // Keep the recorded ones, or the next version would not have to open them either. (`own`
        // leaves out the ports that may be those of another container in the same network
        // namespace.)
        if now.own.is_disjoint(&routed) {
            now.own.extend(&recorded.own & &routed);
        }
        Ok(Some(now.verified_with(recorded.at_verification())))
    }

    /// Returns true if no compose service of a project is to differ from the release in more than
    /// its labels.
    fn is_only_relabelled(&self, record: &Record, project: &str) -> bool {
        let (stacks, desired) = (self.target.effective_stacks(), self.target.effective());

        desired.services().filter(|(key, _)| key.project == project).all(|(key, wanted)| {
            let Some((recorded, (stack, new))) =
                record.service(&key).zip(declared(&stacks.list, &key))
            else {
                return false;
            };
            (wanted.replicas == 0 || recorded.image_id == self.image_id(&key, wanted))
                && recorded.files == wanted.files
                && edit::without_labels(recorded.definition.clone())
                    == edit::without_labels(stack.model().definition(new))
        })
    }

    /// The id of the image that a compose service is to have; empty if that is not on this host.
    fn image_id(&self, key: &ServiceKey, wanted: &DesiredService) -> String {
        let image = self.observation.observed.image_of(key, &wanted.image);
        image.and_then(|image| image.local_id.clone()).unwrap_or_default()
    }

    /// Says whether the version that is to run is the `release` itself, an earlier release, or a
    /// new one. That decides which of the ports on which the release has `listened` may be missing.
    fn version(
        &self,
        key: &ServiceKey,
        release: &ServiceRecord,
        listened: Option<&Listened>,
    ) -> Result<Version, Problem> {
        let Some(wanted) = self.target.effective().service(key) else { return Ok(Version::Same) };
        let image_id = self.image_id(key, wanted);
        let is_wanted = |recorded: &&ServiceRecord| {
            recorded.image_id == image_id
                && recorded.definition_sha256 == wanted.definition
                && recorded.files == wanted.files
        };
        if is_wanted(&release) {
            return Ok(Version::Same);
        }
        // After a `git revert`, say, the version is that of an archived release. It need not open
        // ports that it did not have then.
        let kept = releases::load(&self.scope.cx.state, self.scope.name());
        let earlier = kept.iter().filter_map(|release| release.service(key)).rfind(is_wanted);
        if let Some(had) = earlier.and_then(|recorded| recorded.listened.as_ref()) {
            return Ok(Version::Earlier(had.all()));
        }
        // A new version may give up the ports that its image no longer lists under `EXPOSE`.
        let mut retired = listened.map(Listened::all).unwrap_or_default();
        let inspect = |id: &str| self.scope.cx.clients.known_image(id);
        let images = inspect(&release.image_id)?.zip(inspect(&image_id)?);
        let dropped = images.map(|(old, new)| &old.exposed_ports - &new.exposed_ports);
        let dropped = dropped.unwrap_or_default();
        retired.retain(|(number, protocol)| {
            dropped.contains(&format!("{number}/{}", protocol.name()))
        });
        Ok(Version::New { retired })
    }
}

/// Compares the ports on which the compose service `name` is `listening` with those that it `owed`.
fn finding(name: &str, owed: &OwedPorts, listening: Option<&Listened>) -> Option<Finding> {
    let Some(listening) = listening else {
        let note = format!("verify.ports cannot see {name}, so its ports were not checked");
        return Some(Finding::Unseen(note));
    };
    let before = owed.before.as_ref()?;
    let given_up = match &owed.version {
        Version::Same => return None,
        Version::Earlier(had) => &before.own - had,
        Version::New { retired } => retired.clone(),
    };
    let mut closed = &before.all() - &listening.all();
    closed.retain(|port| owed.routes.named.contains(port));
    let message = if let Some((number, _)) = (&closed & &given_up).first() {
        format!(
            "this version of {name} has given up port {number}, which its compose file still names"
        )
    } else {
        let (number, _) = *(&closed & &before.late()).first()?;
        format!(
            "{name} is healthy and does not listen on port {number}, which the old version may have \
             opened on demand"
        )
    };
    let advice = "if the port should be open, push a fix or roll back";
    Some(Finding::Closed(Problem::setup(Cause::PortClosed, message, advice)))
}
