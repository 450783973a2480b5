//! Checks that the image of a new container is present and can run on this host.

use super::lookup::{Candidate, Preflight};
use crate::observe::Observation;
use crate::observe::images::local_image::parse;
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_clients::docker::engine::Platform;

/// Reports an invalid image name, or a missing image that will not be pulled.
pub(super) fn check_presence(
    observation: &Observation,
    candidate: &Candidate<'_>,
) -> Option<Problem> {
    let image = candidate.action.image.declared.as_deref()?;
    if let Err(problem) = parse(image) {
        return Some(problem);
    }
    if observation.observed.images.get(image)?.local_id.is_some() || candidate.action.pull {
        return None;
    }
    let policy = candidate.declared.pull_policy();
    let why = policy.map(|policy| format!(", and its pull_policy is {policy}"));
    let (name, why) = (candidate.name(), why.unwrap_or_default());
    Some(Problem::engine(
        Cause::ImageNotFound,
        format!("{name} needs the image {image}, which is not on this host{why}"),
        format!("`docker pull {image}`, or build it"),
    ))
}

/// Reports an image for another processor. Its container would exit at once, after the old one
/// has been removed.
pub(super) fn check_platform(
    preflight: &Preflight<'_>,
    candidate: &Candidate<'_>,
) -> Result<Option<Problem>, Problem> {
    let image = candidate.action.image.declared.as_deref().unwrap_or_default();
    let fact = preflight.observation.observed.images.get(image);
    // An explicit platform is trusted. So is an image that has run: a compose service is pinned if
    // it keeps its present image although the tag has moved.
    if candidate.stack.platform_of(candidate.declared).is_some()
        || fact.is_some_and(|fact| fact.pinned_for(&candidate.key).is_some())
    {
        return Ok(None);
    }
    let id = fact.and_then(|fact| fact.local_id.as_deref()).unwrap_or(image);
    let Some(info) = preflight.clients.info() else { return Ok(None) };
    let Some(local) = preflight.clients.known_image(id)? else { return Ok(None) };
    let Some(made_for) = local.architecture.filter(|made| !runs(&info.platform, made)) else {
        return Ok(None);
    };
    let Platform { os, architecture, .. } = &info.platform;
    Ok(Some(Problem::engine(
        Cause::ImagePlatform,
        format!(
            "{image} is made for the processor {made_for}, and this host is {os}/{architecture}"
        ),
        format!("push the image for {os}/{architecture} too, or set `platform:` if it is emulated"),
    )))
}

/// Returns true if a platform runs programs for a processor: its own, the smaller one of its
/// family, or one that it emulates (Linux `binfmt_misc`).
pub(super) fn runs(platform: &Platform, made_for: &str) -> bool {
    made_for.is_empty() || platform.runs(made_for) || sys::env::emulates(made_for)
}
