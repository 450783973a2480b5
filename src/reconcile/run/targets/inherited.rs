//! Describes the changes that a run only has to verify, because a person has made them by hand or
//! an earlier run has left them without a verdict. Their containers exist, so the planner has no
//! action for them. This module makes one up, so that the history and the notice can say what
//! changed. Changes nothing.

use super::{Target, started_by_hand};
use crate::observe::Observation;
use renew_core::decide::plan::{Action, BACK, Gist, ImagePair, Reason, ServiceKey, Step};
use renew_core::state::{Record, ServiceRecord};

/// Makes up an action for each change that has its containers but is not verified yet.
pub fn actions(target: &Target, record: &Record, observation: &Observation) -> Vec<Action> {
    let mut actions = Vec::new();
    // `record` still has the old version, whereas `observation.record` already shows the new one.
    for key in &observation.unverified {
        let attempt = record.attempt(key).filter(|attempt| !attempt.ended);
        let Some((attempt, new)) = attempt.zip(observation.record.service(key)) else { continue };
        let mut action = between(key, record.service(key), new);
        if attempt.by_hand {
            let detail = started_by_hand::describe(target, record, &action);
            action.explain(Gist::StartedByHand, detail.to_owned());
        } else if target.restores(key) {
            // The unverified change was a rollback.
            action.explain(Gist::WentBack, BACK.to_owned());
        } else if attempt.before.is_empty() {
            // There was no container before the change, so nothing was recreated.
            (action.step, action.reason) = (Step::Start, Reason::Missing);
        }
        actions.push(action);
    }
    actions
}

/// The action that has led from an `old` version to a `new` one. Its reason is the first difference
/// found: the image, the secret env file, the mounted files alone, or else the configuration.
fn between(key: &ServiceKey, old: Option<&ServiceRecord>, new: &ServiceRecord) -> Action {
    let (step, reason) = match old {
        None => (Step::Start, Reason::Missing),
        Some(old) if old.image_id != new.image_id => (Step::Recreate, Reason::Image),
        Some(old) if old.env_sha256 != new.env_sha256 => (Step::Recreate, Reason::Env),
        Some(old) if old.definition_sha256 == new.definition_sha256 && old.files != new.files => {
            (Step::Recreate, Reason::Files)
        }
        Some(_) => (Step::Recreate, Reason::Config),
    };
    Action {
        project: key.project.clone(),
        compose_service: key.service.clone(),
        step,
        pull: false,
        reason,
        detail: "begun by an earlier run".to_owned(),
        gist: Gist::Other,
        image: ImagePair {
            running: old.map(|old| old.image_id.clone()),
            declared: Some(new.image.clone()),
            ..ImagePair::default()
        },
        containers: Vec::new(),
    }
}
