//! Keeps a new container off data that another still writes, unless git declares it for both. The engine
//! refuses a second user of a port, but it lets two databases ruin one folder. Changes no container.

use std::collections::BTreeSet;

use crate::config::Service;
use crate::decide::next_command::NextCommand;
use crate::decide::plan::{Action, Gist, Reason, ServiceKey, Step};
use crate::docker::engine::{Container, ContainerId, State};
use crate::problem::{Cause, Problem};
use crate::reconcile::context::Context;
use crate::reconcile::handover::partners::stacks_of;
use crate::reconcile::preflight::claims::writers;
use crate::reconcile::preflight::handover_sequence::{FIX_THE_OTHER, resolution};
use crate::reconcile::preflight::quorum_gate::QUORUM;
use crate::reconcile::preflight::vetoes::Source;
use crate::reconcile::preflight::{Blocked, Claim, keeps};
use crate::reconcile::run::plan::Plan;
use crate::reconcile::run::scope::RunScope;
use crate::stacks::model::storage::data::Data;
use crate::stacks::stack::{Stack, declared};
use crate::state::containers::arrivals::Arrival;
use crate::state::containers::{arrivals, left_running};
use crate::state::runs::compared::{Compared, Position, remove_orphan};
use crate::state::{ServiceLock, StoredKey};
use crate::sys::sha256::sha256;

/// Blocks the `actions` that would bring a second writer, assuming that the containers `leaving` give way.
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

/// Adds a veto of its own for each of those waits that only a person can end. The actions of other
/// services are `foreseen`.
pub fn veto_lasting(
    scope: RunScope<'_>,
    plan: &mut Plan,
    tried: &[Action],
    foreseen: impl Fn(&Service) -> Vec<Action>,
) -> Result<(), Problem> {
    let vetoed = plan.vetoes.services_of(Source::Preflight);
    let is_waiting =
        |key: &ServiceKey| vetoed.get(key).is_some_and(|it| it.cause == Cause::NotReached);
    if scope.cx.previews_partner.get() || !vetoed.keys().any(is_waiting) {
        return Ok(());
    }
    let (actions, mut lasting) = (&plan.remaining(tried), Blocked::new());
    for wait in (Search { scope, plan, actions, leaving: &[] }).waits()? {
        let owner = wait.owner.as_ref().and_then(|name| scope.cx.config.service(name));
        let theirs = match owner {
            Some(owner) if owner.name != scope.service.name => foreseen(owner),
            _ => plan.actions.clone(),
        };
        if is_waiting(&wait.taker) && wait.needs_person(scope.cx, &theirs) {
            let problem = wait.problem(scope, wait.way_out(scope, &theirs));
            lasting.entry(wait.taker).or_insert(problem);
        }
    }
    plan.vetoes.add_services(Source::Writer, lasting);
    Ok(())
}

/// Stores beside whom the `actions` begin to write data.
pub fn note_arrivals(
    scope: RunScope<'_>,
    plan: &Plan,
    actions: &[Action],
    lock: &ServiceLock,
) -> Result<(), Problem> {
    let (cx, mut all) = (scope.cx, Vec::new());
    for key in actions.iter().filter(|action| action.makes()).map(Action::key) {
        let in_git = declared(&plan.target.stacks.list, &key);
        let Some((stack, definition)) = in_git.filter(|_| plan.target.follows_git(&key)) else {
            continue;
        };
        let new = writers::new_to(&key, (stack.model(), definition), &plan.observation);
        let found = writers::of((cx.clients, &cx.state), &new)?;
        for data in new {
            let others = found.iter().filter(|(_, theirs)| theirs.overlaps(&data));
            let mut beside = BTreeSet::from_iter(others.map(|(container, _)| container.key()));
            // In its own service, git says who shares the data. A giver may still be there.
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
    /// The service that has the writer; `None` if that has left the configuration.
    owner: Option<String>,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// Git does not declare the data for the writer.
    Undeclared,
    /// It is not known if git does, since the files of the writer do not resolve.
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

    /// The advice, if these are the `actions` of the writer's service.
    fn way_out(&self, scope: RunScope<'_>, actions: &[Action]) -> String {
        let reason = actions.iter().find(|it| it.belongs_to(&self.writer)).map(|it| it.reason);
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

    /// Returns true if no run will end the wait, given the `actions` of the writer's service.
    fn needs_person(&self, cx: &Context<'_>, actions: &[Action]) -> bool {
        let Some(owner) = self.owner.as_ref().filter(|_| self.kind == Kind::Undeclared) else {
            return true;
        };
        let Some(action) = actions.iter().find(|action| action.belongs_to(&self.writer)) else {
            // Its profile is off, unless its service has no plan at all.
            return !actions.is_empty();
        };
        let needs_consent = |action: &Action| {
            action.reason == Reason::Refused && action.gist != Gist::Obstacle(QUORUM.to_owned())
        };
        match action.reason {
            _ if action.step != Step::Nothing && action.step != Step::Start => false,
            Reason::Refused => needs_consent(action),
            Reason::Blocked | Reason::Paused | Reason::Unverified => false,
            // Its removal may wait for a compose service that needs it.
            Reason::Deferred | Reason::Missing | Reason::Stopped => {
                actions.iter().any(|it| needs_consent(it) || it.reason == Reason::Quarantined)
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

/// Returns true if the last run of a service has left a compose service to a person, as for an approval.
fn has_waited_for_person(cx: &Context<'_>, service: &str, key: &ServiceKey) -> bool {
    let positions = Compared::of(&cx.state, service).unwrap_or_default().positions;
    positions.iter().any(|(own, position)| {
        own == key && matches!(position, Position::Waits(StoredKey::Known(it)) if it.needs_person())
    })
}

/// The search for the waits of some actions.
struct Search<'a> {
    scope: RunScope<'a>,
    plan: &'a Plan,
    actions: &'a [Action],
    /// The containers of other services that give way in this pass.
    leaving: &'a [ContainerId],
}

impl Search<'_> {
    fn waits(&self) -> Result<Vec<Wait>, Problem> {
        let (Plan { target, observation, .. }, mut waits) = (self.plan, Vec::new());
        for taker in self.actions.iter().filter(|action| action.makes()).map(Action::key) {
            let Some((stack, definition)) = declared(&target.effective_stacks().list, &taker)
            else {
                continue;
            };
            let made = (stack.model(), definition);
            let mut data = writers::unmounted(&taker, made, observation);
            if target.follows_git(&taker) {
                let new = writers::new_to(&taker, made, observation);
                data.retain(|place| !new.contains(place));
                waits.extend(self.of_newcomer(&taker, &new)?);
            }
            let (in_git, dropped): (Vec<_>, Vec<_>) =
                data.into_iter().partition(|place| has_data(&target.stacks.list, &taker, place));
            waits.extend(self.of_returner(&taker, &in_git)?);
            waits.extend(self.of_old_release(&taker, &dropped)?);
        }
        Ok(waits)
    }

    /// The waits of a compose service to which git gives this new `data`.
    fn of_newcomer(&self, taker: &ServiceKey, data: &[Data]) -> Result<Vec<Wait>, Problem> {
        let mut waits = Vec::new();
        for (container, data) in self.staying_writers(taker, data)? {
            let writer = container.key();
            let Some(owner) = self.deployer_of(&container)? else { continue };
            if let Some(kind) = self.lack_of_declaration(&writer, &data, owner.as_deref()) {
                waits.push(Wait { taker: taker.clone(), writer, data, owner, kind });
            }
        }
        // A writer that has lost its container is healed from its release in this very run.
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

    /// The waits of a compose service that comes back on `data` which git gives it again, as after a revert.
    fn of_returner(&self, taker: &ServiceKey, data: &[Data]) -> Result<Vec<Wait>, Problem> {
        let undeclared = |wait: Wait| {
            let kind = self.lack_of_declaration(&wait.writer, &wait.data, wait.owner.as_deref())?;
            Some(Wait { kind, ..wait })
        };
        Ok(self.of_old_release(taker, data)?.into_iter().filter_map(undeclared).collect())
    }

    /// The waits of a compose service that comes back on `data` which git no longer gives it.
    fn of_old_release(&self, taker: &ServiceKey, data: &[Data]) -> Result<Vec<Wait>, Problem> {
        let (mut waits, kind) = (Vec::new(), Kind::TakenOver);
        for (container, theirs) in self.staying_writers(taker, data)? {
            let writer = container.key();
            if self.has_taken_over((&writer, &theirs), (taker, data))
                && let Some(owner) = self.deployer_of(&container)?
            {
                waits.push(Wait { taker: taker.clone(), writer, data: theirs, owner, kind });
            }
        }
        // The one that has taken it over may get a lost container back in this very run.
        let Plan { target, observation, .. } = self.plan;
        for writer in self.actions.iter().filter(|action| action.makes()).map(Action::key) {
            let past = observation.record.service(&writer).filter(|_| writer != *taker);
            let is_kept = |theirs: &Data| {
                data.iter().any(|place| place.overlaps(theirs))
                    && has_data(&target.effective_stacks().list, &writer, theirs)
                    && self.has_taken_over((&writer, theirs), (taker, data))
            };
            if let Some(data) = past.into_iter().flat_map(writers::written_in).find(is_kept) {
                let owner = Some(self.scope.name().to_owned());
                waits.push(Wait { taker: taker.clone(), writer, data, owner, kind });
            }
        }
        Ok(waits)
    }

    /// Returns true if a `writer` has come to some `data` later than a `former` one, and not beside it.
    /// That is assumed if the arrivals cannot be read.
    fn has_taken_over(
        &self,
        (writer, data): (&ServiceKey, &Data),
        (former, places): (&ServiceKey, &[Data]),
    ) -> bool {
        let Some(all) = arrivals::load(&self.scope.cx.state) else { return true };
        let arrival = |key: &ServiceKey, data: &Data| {
            all.iter().filter(|it| it.key == *key && it.data_sha256 == hash_of(data)).collect()
        };
        let of_writer: Vec<&Arrival> = arrival(writer, data);
        let shared = places.iter().filter(|place| place.overlaps(data));
        let mut of_former = shared.flat_map(|place| arrival(former, place));
        !of_writer.is_empty()
            && !of_writer.iter().any(|it| it.beside.contains(former))
            && !of_former.any(|it| it.beside.contains(writer))
    }

    /// The other containers that can write some `data`, and that do not let go of it in this pass.
    fn staying_writers(
        &self,
        taker: &ServiceKey,
        data: &[Data],
    ) -> Result<Vec<(Container, Data)>, Problem> {
        let (cx, made) = (self.scope.cx, &self.plan.target.effective_stacks().list);
        let lets_go = |container: &Container, data: &Data| {
            self.actions.iter().filter(|it| it.belongs_to(&container.key())).any(|action| {
                let is_replaced = action.step == Step::Recreate
                    || action.makes() && action.image.running.is_none();
                action.step == Step::Remove && action.containers.contains(&container.id.0)
                    || is_replaced && !has_data(made, &container.key(), data)
            })
        };
        let mut found = writers::of((cx.clients, &cx.state), data)?;
        found.retain(|(it, data)| {
            !it.belongs_to(taker) && !self.leaving.contains(&it.id) && !lets_go(it, data)
        });
        Ok(found)
    }

    /// The service that has deployed a container, or `Some(None)` if that is gone and so are its files. A
    /// container that is not renew's business has none, and neither has a job that has completed.
    fn deployer_of(&self, container: &Container) -> Result<Option<Option<String>>, Problem> {
        let (cx, key) = (self.scope.cx, container.key());
        let is_over = matches!(container.state, State::Exited | State::Created | State::Dead);
        let mut is_left_running = left_running::load(&cx.state).values().any(|left| {
            left.projects.get(&key.project).is_some_and(|names| names.contains(&key.service))
        });
        let others = cx.state.recorded().into_iter().filter(|name| name != self.scope.name());
        for name in [self.scope.name().to_owned()].into_iter().chain(others) {
            let record = match name == self.scope.name() {
                true => self.plan.observation.record.clone(),
                false => cx.state.record(&name)?,
            };
            let past = record.service(&key).or(record.orphan(&key));
            if past.is_some_and(|past| past.completed) && is_over {
                return Ok(None);
            }
            if past.is_some() || record.attempt(&key).is_some() {
                if cx.config.here().any(|service| service.name.as_str() == name) {
                    return Ok(Some(Some(name)));
                }
                is_left_running = true;
            }
        }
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
        // Another service than its owner may be about to take it over, so that one is only asked first.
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
        stack.model().replicas(definition) > 0
            && keeps(stack.model(), definition, &Claim::Data(data.clone()))
    })
}

/// Returns true if the target has a compose file that a container was made from. Its stack has then only
/// left the configuration, and somebody runs it by hand.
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
