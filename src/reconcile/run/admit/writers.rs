//! Keeps a new container off data that another container still writes, unless git declares the data
//! for both. Data is a volume, or a host path with the folders above and below it.
//!
//! Suppose that a commit moves `db` to another stack, with the same folder, and that the removal of
//! the old `db` has to wait. The engine refuses a second user of a port, but it lets two databases
//! ruin one folder. So the new `db` (the taker) waits until the old one (the writer) has let go. A
//! stopped writer still counts, because somebody may start it.
//!
//! The admit step asks this for each mount that the taker's present containers lack. The rule
//! depends on how the taker comes to the data:
//!
//! - A newcomer gets the data for the first time. It waits for each writer that renew has deployed
//!   and for which git does not declare the data.
//! - An old release (a version that was deployed before) comes back, by a rollback or by healing,
//!   on data that git no longer gives it. It waits for a writer that has taken the data over since.
//! - A returner gets its former data from git again, as after a revert. It waits for such a writer
//!   only if git does not declare the data for that writer too.
//!
//! Mounts alone do not show if a writer has taken data over or has always shared it. So before a
//! compose service gets new data, `note_arrivals` stores who else writes that data. This module
//! changes no container.
//!
//! An action `makes()` if it creates containers. They come from the effective stacks: those of git
//! (`target.stacks`), with the old release in place of each compose service that has to wait.

use std::collections::BTreeSet;

use crate::context::Context;
use crate::handover::partners::stacks_of;
use crate::preflight::claims::writers;
use crate::preflight::handover_sequence::{FIX_THE_OTHER, resolution};
use crate::preflight::quorum_gate::QUORUM;
use crate::preflight::vetoes::Source;
use crate::preflight::{Blocked, Claim, keeps};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::sha256::sha256;
use renew_clients::docker::engine::{Container, ContainerId, State};
use renew_core::config::Service;
use renew_core::decide::next_command::NextCommand;
use renew_core::decide::plan::{Action, Gist, Reason, ServiceKey, Step};
use renew_core::state::containers::arrivals::Arrival;
use renew_core::state::containers::{arrivals, left_running};
use renew_core::state::runs::compared::{Compared, Position, remove_orphan};
use renew_core::state::{ServiceLock, StoredKey};
use renew_stacks::model::storage::data::Data;
use renew_stacks::stack::{Stack, declared};

/// Blocks the `actions` that would add a second writer. The containers in `leaving` count as gone.
pub fn blocked(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    leaving: &[ContainerId],
) -> Result<Blocked, Problem> {
    let mut blocked = Blocked::new();
    for wait in (Search { scope, plan, actions, leaving }).waits()? {
        let problem = wait.problem(scope, wait.way_out(scope, &plan.actions));
        blocked.entry(wait.taker).or_insert(problem);
    }
    Ok(blocked)
}

/// Adds a `Source::Writer` veto for each wait that only a person can end, as when the writer's
/// change is refused. That veto is shown in preference to the preflight's. It sets the wait apart
/// from one that a later run ends by itself.
pub fn veto_waits_for_person(
    scope: RunScope<'_>,
    plan: &mut Plan,
    tried: &[Action],
    preview_actions: impl Fn(&Service) -> Vec<Action>,
) -> Result<(), Problem> {
    let vetoed = plan.vetoes.services_of(Source::Preflight);
    // `NotReached` marks an action that only waits for something else.
    let is_waiting =
        |key: &ServiceKey| vetoed.get(key).is_some_and(|it| it.cause == Cause::NotReached);
    // If another service is previewing this one, no further preview begins.
    if scope.cx.previews_partner.get() || !vetoed.keys().any(is_waiting) {
        return Ok(());
    }
    let (actions, mut for_person) = (&plan.remaining(tried), Blocked::new());
    for wait in (Search { scope, plan, actions, leaving: &[] }).waits()? {
        let owner = wait.owner.as_ref().and_then(|name| scope.cx.config.service(name));
        let writer_actions = match owner {
            Some(owner) if owner.name != scope.service.name => preview_actions(owner),
            _ => plan.actions.clone(),
        };
        if is_waiting(&wait.taker) && wait.needs_person(scope.cx, &writer_actions) {
            let problem = wait.problem(scope, wait.way_out(scope, &writer_actions));
            for_person.entry(wait.taker).or_insert(problem);
        }
    }
    plan.vetoes.add_services(Source::Writer, for_person);
    Ok(())
}

/// Stores an arrival for each piece of data that the `actions` give to a compose service for the
/// first time. It names the other compose services that share the data at this moment.
pub fn note_arrivals(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    lock: &ServiceLock,
) -> Result<(), Problem> {
    let (cx, mut all) = (scope.cx, Vec::new());
    for key in actions.iter().filter(|action| action.makes()).map(Action::key) {
        // A container that is created from its old release has no arrival.
        let in_git = declared(&plan.target.stacks.list, &key);
        let Some((stack, definition)) = in_git.filter(|_| plan.target.follows_git(&key)) else {
            continue;
        };
        let new = writers::new_to(&key, stack.model(), definition, &plan.observation);
        let found = writers::of(cx.clients, &cx.state, &new)?;
        for data in new {
            let others = found.iter().filter(|(_, theirs)| theirs.overlaps(&data));
            let mut beside = BTreeSet::from_iter(others.map(|(container, _)| container.key()));
            // Within this service, git says who shares the data, and the containers do not: one
            // that is about to give the data up may still be there.
            beside.retain(|other| !plan.actions.iter().any(|it| it.belongs_to(other)));
            let own = plan.target.desired.services().map(|(other, _)| other);
            beside.extend(
                own.filter(|it| *it != key && has_data(&plan.target.stacks.list, it, &data)),
            );
            all.push(Arrival { key: key.clone(), data_sha256: hash_of(&data), beside });
        }
    }
    arrivals::add(&cx.state, lock, all)
}

fn hash_of(data: &Data) -> String {
    sha256(&data.to_string())
}

/// A compose service that has to wait for the writer of some data.
struct Wait {
    taker: ServiceKey,
    writer: ServiceKey,
    /// The data as the writer mounts it.
    data: Data,
    /// The service that has deployed the writer; `None` if that service has left the configuration.
    owner: Option<String>,
    kind: Kind,
}

/// The reason why the taker may not share the data with the writer.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// Git does not declare the data for the writer.
    Undeclared,
    /// The writer's compose files do not resolve, so it is unknown if git declares the data for it.
    Unresolved,
    /// The taker is of an old release, and the writer has taken the data over from it.
    TakenOver,
}

impl Wait {
    fn problem(&self, scope: RunScope<'_>, way_out: String) -> Problem {
        let Wait { taker, writer, data, owner, kind } = self;
        let whose = match owner {
            Some(owner) if owner == scope.name() => String::new(),
            Some(owner) => format!(" of {owner}"),
            None => format!(" of project {}", writer.project),
        };
        let state = match kind {
            Kind::Undeclared => "has and cannot give up yet",
            Kind::Unresolved => "has, and whose files do not resolve",
            Kind::TakenOver => "has taken over",
        };
        let (taker, writer) = (&taker.service, &writer.service);
        let message = format!("{taker} waits for {data}, which {writer}{whose} {state}");
        Problem::engine(Cause::NotReached, message, way_out)
    }

    /// Advises how to end the wait.
    fn way_out(&self, scope: RunScope<'_>, writer_actions: &[Action]) -> String {
        let reason =
            writer_actions.iter().find(|it| it.belongs_to(&self.writer)).map(|it| it.reason);
        let (remove, other) =
            (remove_orphan(&self.writer), self.owner.as_ref().filter(|it| *it != scope.name()));
        match (reason, other) {
            _ if self.kind == Kind::TakenOver => {
                format!(
                    "revert the commit that gave the data to {}; or if {} is to go on without it, see \
                     if {} lifts a refusal",
                    self.writer.service,
                    self.taker.service,
                    NextCommand::Accept.command(scope.name())
                )
            }
            (Some(Reason::Orphan), _) => format!("{}: {remove}", resolution(Reason::Orphan)),
            (_, Some(owner)) => format!("`renew why {owner}` shows what keeps it as it is"),
            (Some(reason), None) => resolution(reason).to_owned(),
            (None, None) if self.owner.is_some() && self.kind == Kind::Unresolved => {
                FIX_THE_OTHER.to_owned()
            }
            (None, None) => format!("remove the container that nobody declares: {remove}"),
        }
    }

    /// Returns true if no run will end the wait.
    fn needs_person(&self, cx: &Context<'_>, writer_actions: &[Action]) -> bool {
        let Some(owner) = self.owner.as_ref().filter(|_| self.kind == Kind::Undeclared) else {
            return true;
        };
        let Some(action) = writer_actions.iter().find(|action| action.belongs_to(&self.writer))
        else {
            // The plan has no action for the writer, so its profile is off and no run will touch
            // it. An empty plan only means that its service could not be planned.
            return !writer_actions.is_empty();
        };
        // A refusal by the quorum gate ends when the peers recover. Any other needs a person.
        let needs_consent = |action: &Action| {
            action.reason == Reason::Refused && action.gist != Gist::Obstacle(QUORUM.to_owned())
        };
        match action.reason {
            // The writer is about to be replaced, removed or signalled.
            _ if action.step != Step::Nothing && action.step != Step::Start => false,
            Reason::Refused => needs_consent(action),
            Reason::Blocked | Reason::Paused | Reason::Unverified => false,
            // The writer's removal may be waiting for another compose service that needs the
            // writer, so it also counts if the change of another one needs a person.
            Reason::Deferred | Reason::Missing | Reason::Stopped => {
                writer_actions
                    .iter()
                    .any(|it| needs_consent(it) || it.reason == Reason::Quarantined)
                    || has_waited_for_person(cx, owner, &self.writer)
            }
            Reason::Orphan
            | Reason::Held
            | Reason::Quarantined
            | Reason::Observed
            | Reason::NeedsBuild
            | Reason::Settled
            | Reason::Adopted
            | Reason::Unknown
            | Reason::Completed
            | Reason::Image
            | Reason::Build
            | Reason::Env
            | Reason::Config
            | Reason::Files
            | Reason::Dependent
            | Reason::Unhealthy
            | Reason::Damaged => action.step == Step::Nothing,
        }
    }
}

/// Returns true if the last run of a service found that a compose service waits for a person, as
/// for an approval.
fn has_waited_for_person(cx: &Context<'_>, service: &str, key: &ServiceKey) -> bool {
    let positions = Compared::of(&cx.state, service).unwrap_or_default().positions;
    positions.iter().any(|(own, position)| {
        own == key && matches!(position, Position::Waits(StoredKey::Known(it)) if it.needs_person())
    })
}

/// The search for the writers that some actions have to wait for.
struct Search<'a> {
    scope: RunScope<'a>,
    plan: &'a Plan,
    actions: &'a [Action],
    /// The containers of other services that give way in this pass.
    leaving: &'a [ContainerId],
}

impl Search<'_> {
    /// Sorts the data that each new container adds into the three cases of the module's head, and
    /// lists the waits of each case.
    fn waits(&self) -> Result<Vec<Wait>, Problem> {
        let (Plan { target, observation, .. }, mut waits) = (self.plan, Vec::new());
        for taker in self.actions.iter().filter(|action| action.makes()).map(Action::key) {
            let Some((stack, definition)) = declared(&target.effective_stacks().list, &taker)
            else {
                continue;
            };
            // Of the data that the taker does not mount yet, it is a newcomer on the part that its
            // release lacks too, provided that it is created from git.
            let mut data = writers::unmounted(&taker, stack.model(), definition, observation);
            if target.follows_git(&taker) {
                let new = writers::new_to(&taker, stack.model(), definition, observation);
                data.retain(|place| !new.contains(place));
                waits.extend(self.of_newcomer(&taker, &new)?);
            }
            // On the rest it is a returner if git declares that data, and else an old release.
            let (in_git, dropped): (Vec<_>, Vec<_>) =
                data.into_iter().partition(|place| has_data(&target.stacks.list, &taker, place));
            waits.extend(self.of_returner(&taker, &in_git)?);
            waits.extend(self.of_old_release(&taker, &dropped)?);
        }
        Ok(waits)
    }

    /// Lists the waits of a `taker` to which git gives this `data` for the first time.
    fn of_newcomer(&self, taker: &ServiceKey, data: &[Data]) -> Result<Vec<Wait>, Problem> {
        let mut waits = Vec::new();
        for (container, data) in self.staying_writers(taker, data)? {
            let writer = container.key();
            let Some(owner) = self.deployer_of(&container)? else { continue };
            if let Some(kind) = self.lack_of_declaration(&writer, &data, owner.as_deref()) {
                waits.push(Wait { taker: taker.clone(), writer, data, owner, kind });
            }
        }
        // The engine does not list a writer that has lost its container, but this very run may heal
        // it from its release, with a mount that git has dropped.
        let target = &self.plan.target;
        for writer in self.actions.iter().filter(|action| action.makes()).map(Action::key) {
            let is_healed = |place: &&Data| {
                has_data(&target.effective_stacks().list, &writer, place)
                    && !has_data(&target.stacks.list, &writer, place)
            };
            if let Some(data) = data.iter().find(is_healed).cloned() {
                let (owner, kind) = (Some(self.scope.name().to_owned()), Kind::Undeclared);
                waits.push(Wait { taker: taker.clone(), writer, data, owner, kind });
            }
        }
        Ok(waits)
    }

    /// Lists the waits of a `taker` that comes back on `data` which git gives it again, as after a
    /// revert. It may join a writer for which git declares the data too.
    fn of_returner(&self, taker: &ServiceKey, data: &[Data]) -> Result<Vec<Wait>, Problem> {
        let undeclared = |wait: Wait| {
            let kind = self.lack_of_declaration(&wait.writer, &wait.data, wait.owner.as_deref())?;
            Some(Wait { kind, ..wait })
        };
        Ok(self.of_old_release(taker, data)?.into_iter().filter_map(undeclared).collect())
    }

    /// Lists the waits of a `taker` that comes back on `data` which git no longer gives it.
    fn of_old_release(&self, taker: &ServiceKey, data: &[Data]) -> Result<Vec<Wait>, Problem> {
        let (mut waits, kind) = (Vec::new(), Kind::TakenOver);
        for (container, theirs) in self.staying_writers(taker, data)? {
            let writer = container.key();
            if self.has_taken_over(&writer, &theirs, taker, data)
                && let Some(owner) = self.deployer_of(&container)?
            {
                waits.push(Wait { taker: taker.clone(), writer, data: theirs, owner, kind });
            }
        }
        // The compose service that has taken the data over may have lost its container, so that the
        // engine does not list it, and get a new one in this very run.
        let Plan { target, observation, .. } = self.plan;
        for writer in self.actions.iter().filter(|action| action.makes()).map(Action::key) {
            let recorded = observation.record.service(&writer).filter(|_| writer != *taker);
            let keeps_taken_data = |theirs: &Data| {
                data.iter().any(|place| place.overlaps(theirs))
                    && has_data(&target.effective_stacks().list, &writer, theirs)
                    && self.has_taken_over(&writer, theirs, taker, data)
            };
            if let Some(data) =
                recorded.into_iter().flat_map(writers::written_in).find(keeps_taken_data)
            {
                let owner = Some(self.scope.name().to_owned());
                waits.push(Wait { taker: taker.clone(), writer, data, owner, kind });
            }
        }
        Ok(waits)
    }

    /// Returns true if the writer has taken the data over from a former writer. That takes a stored
    /// arrival of the writer on the data. If the arrival of either one names the other, they share
    /// the data instead. If the arrivals cannot be read, a takeover is assumed.
    fn has_taken_over(
        &self,
        writer: &ServiceKey,
        data: &Data,
        former: &ServiceKey,
        former_mounts: &[Data],
    ) -> bool {
        let Some(all) = arrivals::load(&self.scope.cx.state) else { return true };
        let arrival = |key: &ServiceKey, data: &Data| {
            all.iter().filter(|it| it.key == *key && it.data_sha256 == hash_of(data)).collect()
        };
        let of_writer: Vec<&Arrival> = arrival(writer, data);
        let shared = former_mounts.iter().filter(|place| place.overlaps(data));
        let mut of_former = shared.flat_map(|place| arrival(former, place));
        !of_writer.is_empty()
            && !of_writer.iter().any(|it| it.beside.contains(former))
            && !of_former.any(|it| it.beside.contains(writer))
    }

    /// Lists the containers of other compose services that can write some of this `data`, and that
    /// do not let go of it in this pass.
    fn staying_writers(
        &self,
        taker: &ServiceKey,
        data: &[Data],
    ) -> Result<Vec<(Container, Data)>, Problem> {
        let (cx, effective) = (self.scope.cx, &self.plan.target.effective_stacks().list);
        // A container lets go if it is removed, or replaced by one without the data.
        let lets_go = |container: &Container, data: &Data| {
            self.actions.iter().filter(|it| it.belongs_to(&container.key())).any(|action| {
                let is_replaced = action.step == Step::Recreate
                    || action.makes() && action.image.running.is_none();
                action.step == Step::Remove && action.containers.contains(&container.id.0)
                    || is_replaced && !has_data(effective, &container.key(), data)
            })
        };
        let mut found = writers::of(cx.clients, &cx.state, data)?;
        found.retain(|(it, data)| {
            !it.belongs_to(taker) && !self.leaving.contains(&it.id) && !lets_go(it, data)
        });
        Ok(found)
    }

    /// Finds the service that has deployed a container.
    ///
    /// - `Some(Some(name))`: a service of this host. A running orphan in this plan counts as its
    ///   own.
    /// - `Some(None)`: the service has left the configuration, and its compose files have left git.
    /// - `None`: the container holds nobody up, because it is not renew's business or is a job that
    ///   has completed.
    fn deployer_of(&self, container: &Container) -> Result<Option<Option<String>>, Problem> {
        let (cx, key) = (self.scope.cx, container.key());
        let is_over = matches!(container.state, State::Exited | State::Created | State::Dead);
        // `left_running` lists the containers that services left behind when they were removed.
        let mut is_left_running = left_running::load(&cx.state).values().any(|left| {
            left.projects.get(&key.project).is_some_and(|names| names.contains(&key.service))
        });
        // Search the records (state files) of all services, this one first. A compose service may
        // be there as deployed, as an orphan, or as an attempt (a change that is not verified).
        let others = cx.state.recorded().into_iter().filter(|name| name != self.scope.name());
        for name in [self.scope.name().to_owned()].into_iter().chain(others) {
            let record = match name == self.scope.name() {
                true => self.plan.observation.record.clone(),
                false => cx.state.record(&name)?,
            };
            let recorded = record.service(&key).or(record.orphan(&key));
            if recorded.is_some_and(|recorded| recorded.completed) && is_over {
                return Ok(None);
            }
            if recorded.is_some() || record.attempt(&key).is_some() {
                if cx.config.here().any(|service| service.name.as_str() == name) {
                    return Ok(Some(Some(name)));
                }
                is_left_running = true;
            }
        }
        // No configured service has a record of it, but this plan may list it as an orphan.
        let mut own = self.plan.actions.iter();
        if !is_over && own.any(|it| it.belongs_to(&key) && it.reason == Reason::Orphan) {
            return Ok(Some(Some(self.scope.name().to_owned())));
        }
        Ok((is_left_running && !has_file_in_git(cx, container)?).then_some(None))
    }

    /// Says why some `data` does not count as declared for its `writer`; `None` if it does.
    fn lack_of_declaration(
        &self,
        writer: &ServiceKey,
        data: &Data,
        owner: Option<&str>,
    ) -> Option<Kind> {
        let (cx, mut kind) = (self.scope.cx, Kind::Undeclared);
        if has_data(&self.plan.target.stacks.list, writer, data) {
            return None;
        }
        // A declaration by any service counts, since the writer may be about to move to another
        // service. Its present owner is only asked first.
        let mut others =
            Vec::from_iter(cx.config.here().filter(|it| it.name != self.scope.service.name));
        others.sort_by_key(|other| Some(other.name.as_str()) != owner);
        for other in others {
            match &*stacks_of(cx, other) {
                Ok(stacks) if has_data(stacks, writer, data) => return None,
                Err(_) if Some(other.name.as_str()) == owner => kind = Kind::Unresolved,
                Ok(_) | Err(_) => {}
            }
        }
        Some(kind)
    }
}

/// Returns true if some `stacks` give a compose service containers that write this `data`.
fn has_data(stacks: &[Stack], key: &ServiceKey, data: &Data) -> bool {
    declared(stacks, key).is_some_and(|(stack, definition)| {
        definition.replicas() > 0 && keeps(stack.model(), definition, &Claim::Data(data.clone()))
    })
}

/// Returns true if the commit being deployed has a compose file that a container was made from. The
/// container's stack has then only left the configuration, and somebody runs it by hand.
fn has_file_in_git(cx: &Context<'_>, container: &Container) -> Result<bool, Problem> {
    let files = container.compose_files();
    let inside = files.iter().filter_map(|file| file.strip_prefix(cx.git.top()).ok()?.to_str());
    for path in BTreeSet::from_iter(inside) {
        if cx.git.content_at(&cx.target.id, path)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}
