//! The planner's view of images that are built from the repository.

use std::collections::BTreeMap;

use super::action::{Action, Reason, Step};
use super::decision::Decision;
use super::gist::Gist;
use super::key::ServiceKey;
use super::policy::Builder;
use super::types::{BuildFact, Desired, DesiredService, ImageFact, Observed};

impl ImageFact {
    /// The build of the image, if renew builds it for this compose service.
    pub fn build_for(&self, service: &DesiredService) -> Option<&BuildFact> {
        self.build.as_ref().filter(|_| service.policy.builder == Builder::Renew)
    }

    /// Returns true if renew has to build the image for this compose service.
    pub fn awaits_build(&self, service: &DesiredService) -> bool {
        self.build_for(service).is_some_and(|build| build.is_due)
    }
}

/// Recreates containers whose image was built from other sources. One is stale if it does not run
/// the image that is ready.
pub(super) fn drift(build: &BuildFact, has_stale_container: bool) -> Option<Decision> {
    let detail = match build.changes.join(", ") {
        changes if changes.is_empty() && !build.is_due => return None,
        changes if changes.is_empty() => "no image was built from this commit".to_owned(),
        changes => format!("new sources: {changes}"),
    };
    let decision = Decision::new(Step::Recreate, Reason::Build, detail).pulling(build.is_due);
    let gist = if build.only_bases_changed { Gist::NewBase } else { Gist::Other };
    (build.is_due || has_stale_container).then(|| decision.of_kind(gist))
}

/// Says in the `actions` of a report how a person builds an image that is missing or older than its
/// sources. Returns the words for those compose services whose action keeps another reason.
///
/// The planner does not know of this, so that such a compose service is still healed and changed.
pub fn mark_unbuilt(
    actions: &mut [Action],
    desired: &Desired,
    observed: &Observed,
) -> BTreeMap<ServiceKey, String> {
    let mut besides = BTreeMap::new();
    for action in actions {
        let Some(declared) = desired.service(&action.key()) else { continue };
        let (service, name) = (&desired.service, &action.compose_service);
        let remedy =
            format!("run `renew compose {service} -- build {name}`, or set \"build\": true");
        if action.reason == Reason::NeedsBuild {
            action.detail = format!("{}: {remedy}", action.detail);
            continue;
        }
        let build = observed.images.get(&declared.image).and_then(|image| image.build.as_ref());
        let Some(build) = build.filter(|build| build.is_due) else { continue };
        if !declared.build || !declared.is_run() || declared.policy.builder == Builder::Renew {
            continue;
        }
        let advice = format!("its image is older than {}: {remedy}", build.changes.join(", "));
        let is_idle = action.reason.is_in_sync() || action.reason == Reason::Completed;
        if action.step == Step::Nothing && is_idle {
            (action.reason, action.detail) = (Reason::NeedsBuild, advice);
        } else {
            action.detail = format!("{}; {}: {advice}", action.detail, Reason::NeedsBuild);
            besides.insert(action.key(), advice);
        }
    }
    besides
}
