//! Plans the snapshot of a change: which new images need one, which containers stop for it, and
//! what keeps it from being taken. Changes no container.
//!
//! Suppose that `snapshot` lists the volume of `db`, and that `web` gets a new image, which may
//! migrate the database. `db` is the owner of that data, since it mounts it writable, and `web` is
//! a client of `db`. Data, owners and clients that are connected by such ties form a group, which
//! stops and is copied at one moment. An unchanged client such as `backup` may be held, which means
//! kept down until the change is judged, so that a restore loses none of its writes. A live snapshot
//! has the same groups, but nothing stops for it and nothing is held.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::TimeDelta;

use super::since_snapshot::in_demand;
use crate::preflight::Blocked;
use crate::preflight::vetoes::{Extent, Source};
use crate::run::plan::Plan;
use crate::run::scope::RunScope;
use crate::snapshots::data_scan::{DataScan, DataScanner, Listed, Origin, are_all_empty};
use crate::snapshots::obstacles::Probe;
use crate::snapshots::outside::Outside;
use crate::snapshots::{candidates, impossible};
use renew_base::maps::IntoMap;
use renew_base::problem::Problem;
use renew_clients::docker::engine::Container;
use renew_core::decide::effective_version::{Waiter, Why};
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Action, Gist, ImagePair, Reason, ServiceKey, Step};
use renew_core::decide::snapshots::writers::OutsideTie;
use renew_core::decide::snapshots::{DataGroup, DataTies, Method, Parts, Role, SnapshotFor};
use renew_core::state::Record;

/// The time after which a job that keeps a change waiting needs a human.
const JOB_PATIENCE: TimeDelta = TimeDelta::hours(1);
/// The detail of a start that only ends the stop for a snapshot.
pub const FOR_SNAPSHOT: &str = "stops for the snapshot, and starts again";

/// A snapshot that can be taken.
pub struct SnapshotPlan {
    pub method: Method,
    /// The data to copy, and the data that is left out.
    pub scan: DataScan,
    /// Which compose services own which data, and which are their clients.
    pub ties: DataTies,
    /// The folders of the data (`places`), with their owners and clients (`members`).
    pub group: DataGroup,
    /// The compose services that the run removes, or gives another image.
    pub changed: Keys,
    /// The containers that stop for it, in that order.
    pub stopping: Vec<Container>,
    /// The compose services that stay down until the change is judged.
    pub held: Keys,
    /// The ties to something outside the snapshot, such as a database of another stack. Each is
    /// listed under one data path of its group.
    pub outside_ties: BTreeMap<PathBuf, OutsideTie>,
}

/// Returns the scanner that finds the data of a service and checks whether it can be copied.
pub fn scanner<'a>(scope: RunScope<'a>, plan: &'a Plan, method: Method) -> DataScanner<'a> {
    let RunScope { cx, service, .. } = scope;
    // `snapshot: true` means all data that can be copied. A folder that cannot must be left out
    // now, since a failed copy would block the change. So a real run tests every folder beforehand.
    let is_final =
        method == Method::Stopped && service.snapshots_all_data(method) && !scope.is_preview();
    let probe = if is_final { Probe::Everywhere } else { Probe::InDoubt };
    let (stacks, desired) = (&plan.target.stacks, &plan.target.desired);
    DataScanner { cx, service, stacks, desired, method, probe }
}

/// Returns the data that is copied by a `method`, and the ties of compose services to it. Both
/// are found once in a run.
pub fn data<'p>(
    scope: RunScope<'_>,
    plan: &'p Plan,
    method: Method,
) -> Result<&'p (Listed, DataTies), Problem> {
    let found = plan.snapshot.survey(method).data.get_or_init(|| {
        let Plan { target, observation, .. } = plan;
        // A stack without data asks the engine nothing.
        if method == Method::Live
            && candidates::among(scope.cx, &target.stacks.list, &observation.containers)?.is_empty()
        {
            return Ok(Default::default());
        }
        let (mut listed, ignored) = (scanner(scope, plan, method).listed()?, ignored(plan, method));
        listed.retain(|_, wanted| !wanted.declaring.is_subset(&ignored));
        let ties = plan.members(scope)?.ties(&listed.keys().cloned().collect())?;
        Ok((listed, ties))
    });
    found.as_ref().map_err(Problem::clone)
}

/// The compose services whose data is no concern of a snapshot. For a live one, that is each Redis and
/// Valkey that keeps its image: it has its data in memory, and goes on with that after a rollback.
pub fn ignored(plan: &Plan, method: Method) -> Keys {
    let mut caches = candidates::caches(&plan.target.stacks.list);
    let changes = |key: &ServiceKey| {
        plan.actions.iter().any(|it| it.belongs_to(key) && it.makes() && changes_image(plan, it))
    };
    caches.retain(|key| method == Method::Live && !changes(key));
    caches
}

/// Names the data that compose services can write, and that a snapshot lacks.
///
/// # Errors
/// Fails if the engine or git does not answer.
pub fn uncopied(
    scope: RunScope<'_>,
    plan: &Plan,
    SnapshotPlan { method, scan, .. }: &SnapshotPlan,
) -> Result<BTreeMap<String, Keys>, Problem> {
    let (mut found, ignored) =
        (scanner(scope, plan, *method).uncopied(&scan.parts)?, ignored(plan, *method));
    found.retain(|_, users| !users.is_subset(&ignored));
    Ok(found)
}

/// Returns the compose services to which `actions` give an image that calls for a snapshot. If the
/// listed data cannot be found, every new image counts.
pub fn due(scope: RunScope<'_>, plan: &Plan, actions: &[Action], method: Method) -> Keys {
    // `start_first` is meant to avoid downtime, so a new image of a mere client stops no database.
    let snapshot_for = if scope.service.starts_first() {
        SnapshotFor::Owners
    } else {
        SnapshotFor::OwnersAndClients
    };
    let mut due = new_images(scope, plan, actions, method);
    due.retain(|key| {
        data(scope, plan, method)
            .ok()
            .is_none_or(|(_, ties)| ties.needs_snapshot(key, snapshot_for))
    });
    due
}

/// Returns the compose services to which `actions` give another image, if this run takes snapshots.
/// Left out are those that the configuration exempts, and those whose data an earlier run has
/// already copied for this change.
pub fn new_images(scope: RunScope<'_>, plan: &Plan, actions: &[Action], method: Method) -> Keys {
    let is_wanted = plan.snapshot.is_possible && scope.service.takes_snapshots(method);
    let wanted = actions.iter().filter(|action| {
        is_wanted
            && action.makes()
            && !plan.snapshot.already_copied.contains(&action.key())
            && !scope.service.for_compose_service(&action.compose_service).is_exempt_from_snapshots
    });
    wanted.filter(|action| changes_image(plan, action)).map(Action::key).collect()
}

/// Returns true if an action gives its compose service another image than the release has. That
/// includes a compose service that is new.
fn changes_image(plan: &Plan, action: &Action) -> bool {
    let (key, observation) = (action.key(), &plan.observation);
    // A compose service whose change has to wait stays on the version of its release. The image of a
    // job does not start in this run.
    let Some(declared) = plan
        .target
        .desired
        .service(&key)
        .filter(|it| plan.target.follows_git(&key) && !it.is_job())
    else {
        return false;
    };
    let image = observation.observed.image_of(&key, &declared.image).unwrap_or_default();
    // The reason of the action may not show the new image. So also ask if an earlier run has begun
    // to change it, and compare with the release: by id, or by reference if it is not pulled yet.
    matches!(action.reason, Reason::Image | Reason::Build)
        || plan.snapshot.begun_image_changes.contains(&key)
        || observation.record.service(&key).is_none_or(|recorded| match &image.local_id {
            Some(id) => *id != recorded.image_id && !image.aliases.contains(&recorded.image_id),
            None => declared.image != recorded.image,
        })
}

/// Returns the compose services whose containers `actions` create, replace, signal or remove.
fn acted_on(actions: &[Action]) -> Keys {
    let acting = actions.iter().filter(|it| it.step != Step::Nothing && !it.starts_again());
    acting.map(Action::key).collect()
}

/// Scans the data that the `due` compose services are tied to, once in a run.
fn scan(scope: RunScope<'_>, plan: &Plan, due: &Keys, method: Method) -> Result<DataScan, Problem> {
    let ((listed, ties), own) = (data(scope, plan, method)?, plan.members(scope)?.keys);
    let places = ties.group_of(due).places;
    let mut listed = listed.clone();
    listed.retain(|place, _| places.contains(place));
    // A refused change may be one that moves the folder of `db`. The folder that git names then
    // does not have its data, so copying it would be useless.
    for owner in plan.actions.iter().filter(|action| action.reason == Reason::Refused) {
        let why = format!("the change of {} is refused ({})", owner.compose_service, owner.detail);
        let obstacle = impossible(why, "resolve that first");
        for (place, wanted) in &mut listed {
            if !ties.owners(&[place.clone()].into()).contains(&owner.key()) {
                continue;
            }
            // Data that a person has listed must be copied. Other data is only left out.
            if wanted.origin == Origin::Named {
                return Err(obstacle);
            }
            wanted.origin = Origin::Unfit(obstacle.clone());
        }
    }
    let earlier = &plan.observation.record.data;
    let mut scans = plan.snapshot.survey(method).scans.borrow_mut();
    scans
        .entry(places)
        .or_insert_with(|| scanner(scope, plan, method).scan(&listed, earlier, &own))
        .clone()
}

/// Returns the group around the data that is really copied. No container stops for data that the
/// scan has left out.
fn copied_group(ties: &DataTies, scan: &DataScan) -> DataGroup {
    let places: BTreeSet<PathBuf> = scan.parts.iter().map(|part| part.place.clone()).collect();
    ties.group_of(&ties.owners(&places))
}

/// Finds a tie from a group to something that would not be restored with it, such as a database of
/// another stack. This matters only without a list: data that a person has listed by name
/// may be restored alone.
pub fn outside_tie(
    scope: RunScope<'_>,
    plan: &Plan,
    group: &DataGroup,
    method: Method,
) -> Result<Option<OutsideTie>, Problem> {
    if !scope.service.snapshots_all_data(method) {
        return Ok(None);
    }
    let (listed, ties) = data(scope, plan, method)?;
    let is_named = |place| listed.get(place).is_some_and(|it| it.origin == Origin::Named);
    if group.places.iter().all(is_named) {
        return Ok(None);
    }
    // A group that was made from the record has only the data that was copied, so it is widened to
    // all data of its members.
    let group = &ties.group_of(&group.members);
    let all_members = &plan.members(scope)?;
    Outside { cx: scope.cx, all_members, listed, ties, group, method }.tie()
}

impl SnapshotPlan {
    /// Plans the snapshot for `actions`; `None` if they need none, or there is no data yet.
    ///
    /// # Errors
    /// Fails with the obstacle to it.
    pub fn of(
        scope: RunScope<'_>,
        plan: &Plan,
        actions: &[Action],
        method: Method,
    ) -> Result<Option<SnapshotPlan>, Problem> {
        let due = due(scope, plan, actions, method);
        if due.is_empty() {
            return Ok(None);
        }
        let (listed, ties) = data(scope, plan, method)?;
        // A scan lists the containers of the whole host, which a new stack has no need of.
        if method == Method::Live && plan.snapshot.is_first_start && are_all_empty(listed) {
            return Ok(None);
        }
        let scan = scan(scope, plan, &due, method)?;
        let group =
            if scan.left_out.is_empty() { ties.group_of(&due) } else { copied_group(ties, &scan) };
        // There is nothing to copy: no data exists, or a first start finds only empty folders.
        if scan.parts.iter().all(|part| plan.snapshot.is_first_start && part.is_empty()) {
            return Ok(None);
        }
        let changing = actions.iter().filter(|action| {
            action.step == Step::Remove || action.makes() && changes_image(plan, action)
        });
        let changed = changing.map(Action::key).collect();
        // The data may fall into several independent groups. Look once in each for a tie to the
        // outside.
        let (mut outside_ties, mut unchecked) = (BTreeMap::new(), group.places.clone());
        while let Some(place) = unchecked.pop_first() {
            let tied = ties.group_of(&ties.owners(&[place.clone()].into()));
            outside_ties.extend(outside_tie(scope, plan, &tied, method)?.map(|tie| (place, tie)));
            unchecked = &unchecked - &tied.places;
        }
        let (ties, stopping, held) = (ties.clone(), Vec::new(), Keys::new());
        let mut snapshot =
            SnapshotPlan { method, scan, ties, group, changed, stopping, held, outside_ties };
        if method == Method::Stopped {
            snapshot.stopping = snapshot.to_stop(scope, plan)?;
            snapshot.held = snapshot.to_hold(scope, plan, actions)?;
        }
        Ok(Some(snapshot))
    }

    /// Chooses the containers that stop. That needs enough healthy peer hosts, so the gate is asked
    /// about their restarts.
    fn to_stop(&self, scope: RunScope<'_>, plan: &Plan) -> Result<Vec<Container>, Problem> {
        let (stopping, mut stops) =
            (plan.to_stop(scope, &self.ties, &self.group.members), Vec::new());
        restarts(&mut stops, &stopping);
        plan.gate(scope).check(&mut stops, &plan.observation)?;
        let refused = stops.into_iter().find(|action| action.reason == Reason::Refused);
        refused.map_or(Ok(stopping), |refused| {
            Err(impossible(refused.detail, "check the other hosts; the next run asks again"))
        })
    }

    /// Chooses the clients that stay down until the change is judged, so that their writes cannot
    /// rule out an automatic restore.
    fn to_hold(
        &self,
        scope: RunScope<'_>,
        plan: &Plan,
        actions: &[Action],
    ) -> Result<Keys, Problem> {
        let SnapshotPlan { ties, group, .. } = self;
        let mut running: Keys = plan.observation.containers.iter().map(Container::key).collect();
        running.retain(|key| plan.is_running(key));
        let (acted_on, changed) = (acted_on(actions), self.changed.clone());
        // First find the candidates. Then exclude those that a running container seems to need
        // although no compose file says so.
        let mut parts = Parts { acted_on, changed, running, in_demand: Keys::new() };
        parts.in_demand = in_demand(scope, plan, ties, group, &ties.held(group, &parts))?;
        // A client that has crashed is held too, or healing would start it during the change.
        let starting = actions.iter().filter(|it| it.starts_again()).map(Action::key);
        let returning: Keys = self.stopping.iter().map(Container::key).chain(starting).collect();
        let mut held = &ties.held(group, &parts) & &returning;
        // Holding a client is pointless if its data would not be restored automatically anyway.
        held.retain(|key| !self.is_partial(&ties.group_of(&[key.clone()].into())));
        Ok(held)
    }

    /// Returns true if renew has left out some data of a group, or the group is tied
    /// to something outside. renew then restores none of its data by itself.
    pub fn is_partial(&self, group: &DataGroup) -> bool {
        group
            .places
            .iter()
            .any(|place| self.scan.lacks(place) || self.outside_ties.contains_key(place))
    }

    /// Shows in the plan that compose services which have nothing else to do stop for the snapshot
    /// and start again.
    pub fn add_restarts_to(&self, plan: &mut Plan) {
        let mut starts = Vec::new();
        restarts(&mut starts, &self.stopping);
        for action in plan
            .actions
            .iter_mut()
            .filter(|it| matches!(it.reason, Reason::Settled | Reason::Unknown))
        {
            if let Some(start) = starts.iter().find(|start| start.key() == action.key()) {
                *action = Action { image: action.image.clone(), ..start.clone() };
            }
        }
        plan.snapshot.stopping = starts.iter().map(Action::key).collect();
    }

    /// Says what is copied and who stops.
    pub fn describe(&self) -> String {
        let names: Vec<&str> = self.stopping.iter().map(|it| it.name.as_str()).collect();
        let names = if names.is_empty() { "nothing".to_owned() } else { names.join(", ") };
        format!("{}; {names} will stop for it", self.scan)
    }
}

/// The names of some compose services, for a message.
pub fn names<'k>(keys: impl IntoIterator<Item = &'k ServiceKey>) -> String {
    keys.into_iter().map(|key| key.service.as_str()).collect::<Vec<_>>().join(", ")
}

/// Returns the compose services whose change needs a snapshot that cannot be taken, each with the
/// obstacle. A first start is never blocked.
pub fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[Action]) -> Blocked {
    let obstacle = SnapshotPlan::of(scope, plan, actions, Method::Stopped)
        .err()
        .filter(|_| !plan.snapshot.is_first_start);
    due(scope, plan, actions, Method::Stopped)
        .into_iter()
        .filter_map(|key| Some((key, obstacle.clone()?)))
        .into_map()
}

/// Finds a job, such as a migration, that is running on the data of which `actions` need a
/// snapshot. Stopping the job would make it begin anew.
pub fn running_job(scope: RunScope<'_>, plan: &Plan, actions: &[Action]) -> Option<Container> {
    let due = Some(due(scope, plan, actions, Method::Stopped)).filter(|due| !due.is_empty())?;
    let (_, ties) = data(scope, plan, Method::Stopped).ok()?;
    // Finds a job that the snapshot would stop, and that the change does not touch anyway.
    let find_in = |group: DataGroup| {
        let mut stopping = plan.to_stop(scope, ties, &group.members).into_iter();
        stopping.find(|it| {
            ties.has_role(&it.key(), Role::Job) && !acted_on(actions).contains(&it.key())
        })
    };
    let job = find_in(ties.group_of(&due))?;
    // The data is scanned only once there is such a job. If the scan leaves data out, fewer
    // containers stop, and the job may not be among them.
    match scan(scope, plan, &due, Method::Stopped) {
        Ok(scan) if !scan.left_out.is_empty() => find_in(copied_group(ties, &scan)),
        _ => Some(job),
    }
}

/// Defers the changes of a plan while a job runs on their data. After an hour that is an error.
pub fn await_job(
    scope: RunScope<'_>,
    plan: &mut Plan,
    record: &Record,
    tried: &[Action],
) -> Result<(), Problem> {
    let Some(Container { id, name, .. }) = running_job(scope, plan, &plan.actions) else {
        return Ok(());
    };
    plan.wait(scope, record, tried, [Waiter::All], &Why::Job(name.clone()))?;
    let started = scope.cx.clients.engine()?.inspect(&id)?.and_then(|seen| seen.started_at);
    if started.is_some_and(|at| scope.now() - at > JOB_PATIENCE) {
        let why = format!("the job {name} has been running on the data for over an hour");
        let resolution = format!("wait for it, or end it with `docker stop {name}`");
        plan.vetoes.add(Source::Job, Extent::LeftOut, impossible(why, resolution));
    }
    Ok(())
}

/// Extends `actions` so that each `stopped` container is started again, unless an action already
/// replaces or removes it.
pub fn restarts(actions: &mut Vec<Action>, stopped: &[Container]) {
    for container in stopped {
        let (key, id) = (container.key(), container.id.0.clone());
        // A container reads its changed files when it starts again, so it needs no signal.
        actions.retain(|action| !action.belongs_to(&key) || action.step != Step::Signal);
        let mut own = actions.iter_mut().filter(|action| action.belongs_to(&key));
        // A removal of other replicas does not deal with this container.
        match own.find(|action| action.step != Step::Remove || action.containers.contains(&id)) {
            // Other containers of the compose service are started already, so this one joins them.
            Some(action) if action.starts_again() && !action.containers.contains(&id) => {
                action.containers.push(id)
            }
            Some(_) => {}
            None => actions.push(Action {
                project: key.project,
                compose_service: key.service,
                step: Step::Start,
                pull: false,
                reason: Reason::Dependent,
                detail: FOR_SNAPSHOT.to_owned(),
                gist: Gist::AfterSnapshot,
                image: ImagePair {
                    running: Some(container.image_id.0.clone()),
                    ..ImagePair::default()
                },
                containers: vec![id],
            }),
        }
    }
}

/// The warning of a first start that goes ahead in spite of an `obstacle` to its snapshot.
pub fn without_snapshot(obstacle: Problem) -> Problem {
    let message = format!("the first start goes ahead, although {}", obstacle.message);
    obstacle.with_message(message)
}
