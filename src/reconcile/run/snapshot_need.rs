//! Decides which changes need a snapshot, and what keeps one from being taken. Changes nothing.

use std::collections::BTreeSet;

use super::plan::Plan;
use super::scope::RunScope;
use crate::decide::plan::{Action, FOR_SNAPSHOT, ImagePair, Reason, ServiceKey, Step};
use crate::docker::engine::Container;
use crate::problem::Problem;
use crate::reconcile::data::survey::{Survey, Surveyor};
use crate::reconcile::data::{impossible, places};
use crate::reconcile::preflight::Blocked;
use crate::state::CopyStage;

/// The compose services to which `actions` give another image, if that calls for a snapshot.
pub(super) fn due(plan: &Plan, actions: &[Action]) -> BTreeSet<ServiceKey> {
    let wanted = actions.iter().filter(|action| plan.snapshot.is_wanted && action.makes());
    wanted.filter(|action| changes_image(plan, action)).map(Action::key).collect()
}

fn changes_image(plan: &Plan, action: &Action) -> bool {
    let (key, observation) = (action.key(), &plan.observation);
    let Some(declared) =
        plan.target.desired.service(&key).filter(|_| plan.target.follows_git(&key))
    else {
        return false;
    };
    let image = observation.observed.image_of(&key, &declared.image).unwrap_or_default();
    matches!(action.reason, Reason::Image | Reason::Build)
        || plan.snapshot.begun.contains(&key)
        || observation.record.service(&key).is_none_or(|past| match &image.local_id {
            Some(id) => *id != past.image_id && !image.aliases.contains(&past.image_id),
            None => declared.image != past.image,
        })
}

/// Surveys the data, once in a run.
///
/// # Errors
/// Fails with the obstacle to a snapshot.
pub(super) fn survey<'p>(scope: RunScope<'_>, plan: &'p Plan) -> Result<&'p Survey, Problem> {
    let Plan { target, observation, .. } = plan;
    let survey = plan.snapshot.survey.get_or_init(|| {
        let surveyor = Surveyor {
            cx: scope.cx,
            service: scope.service,
            stacks: &target.stacks,
            desired: &target.desired,
        };
        let leaves = |key: &ServiceKey| {
            plan.actions.iter().any(|it| it.belongs_to(key) && it.step == Step::Remove)
        };
        let survey =
            surveyor.survey(|key| target.effective().service(key).is_some() || leaves(key))?;
        let mut stops = Vec::new();
        restarts(&mut stops, &survey.running);
        plan.gate(scope).check(&mut stops, observation)?;
        match stops.into_iter().find(|action| action.reason == Reason::Refused) {
            Some(refused) => {
                Err(impossible(refused.detail, "check the other hosts; the next run asks again"))
            }
            None => Ok(survey),
        }
    });
    survey.as_ref().map_err(Problem::clone)
}

/// Blocks the changes among `actions` that need a snapshot, if none can be taken.
pub(super) fn blocked(scope: RunScope<'_>, plan: &Plan, actions: &[Action]) -> Blocked {
    let due = due(plan, actions).into_iter();
    due.filter_map(|key| Some((key, survey(scope, plan).err()?))).collect()
}

/// Makes `actions` start the `stopped` containers again, unless they replace or remove them.
pub(super) fn restarts(actions: &mut Vec<Action>, stopped: &[Container]) {
    for container in stopped {
        let (key, id) = (container.key(), container.id.0.clone());
        // A start delivers changed files too.
        actions.retain(|action| !action.belongs_to(&key) || action.step != Step::Signal);
        let mut own = actions.iter_mut().filter(|action| action.belongs_to(&key));
        match own.find(|action| action.step != Step::Remove || action.containers.contains(&id)) {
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
                image: ImagePair {
                    running: Some(container.image_id.0.clone()),
                    ..ImagePair::default()
                },
                containers: vec![id],
            }),
        }
    }
}

/// The notes of a preview: the snapshot that is due, a restore that is, and entries that name nothing.
pub(super) fn notes(scope: RunScope<'_>, plan: &Plan) -> Vec<String> {
    let restoring = plan.observation.record.data.at(CopyStage::Restoring);
    let mut notes: Vec<String> =
        restoring.map(|copy| format!("{} goes back to its snapshot first", copy.of)).collect();
    if due(plan, &plan.actions).is_empty() {
        let unknown =
            places::find(&scope.service.snapshot.data, &plan.target.stacks.list, scope.cx.git)
                .err();
        notes.extend(unknown.map(|problem| problem.to_string()));
    } else if let Some(survey) = survey(scope, plan).ok().filter(|survey| !survey.parts.is_empty())
    {
        notes.push(format!("a snapshot is taken first: {survey}"));
    }
    notes
}
