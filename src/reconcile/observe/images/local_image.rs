//! Small questions about the images that this host has: which id a reference names, whether an
//! image is still there, and whether it suits a platform. Observing, pulling and building share
//! them, since a tag may move and a prune may remove an image at any time. Changes nothing.

use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ImageId, Platform};
use renew_clients::docker::reference::Reference;
use renew_core::decide::version::Claims;
use renew_core::state::{Images, ServiceRecord};
use renew_stacks::model::views::ServiceView;

/// Parses the `image` of a compose service.
///
/// # Errors
/// `image_reference`.
pub fn parse(reference: &str) -> Result<Reference, Problem> {
    Reference::parse(reference).map_err(|cause| {
        Problem::setup(
            Cause::ImageReference,
            format!("`image: {reference}` names no image: {cause}"),
            "correct it in the compose file, or set the variable that is missing in it",
        )
    })
}

/// The id of the image that a reference names now.
///
/// # Errors
/// Fails if the reference is not valid, or the engine does not answer.
pub fn local_id(clients: &Clients<'_>, reference: &str) -> Result<Option<ImageId>, Problem> {
    Ok(clients.engine()?.image(&parse(reference)?)?.map(|image| image.id))
}

/// Returns true if a local image is made for the `platform` of a compose service. Without a
/// `platform` any image will do, unless the compose service had one in the `past`: then the image
/// must be made for the engine's own platform.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn suits(
    clients: &Clients<'_>,
    id: &str,
    platform: Option<&str>,
    past: Option<&ServiceRecord>,
) -> Result<bool, Problem> {
    let wanted = match platform {
        Some(text) => Platform::parse(text),
        None => past.and_then(platform_of).and_then(|_| Some(clients.info()?.platform.clone())),
    };
    let Some(wanted) = wanted else { return Ok(true) };
    Ok(clients.engine()?.platforms(&ImageId(id.to_owned()))?.iter().any(|it| wanted.accepts(it)))
}

/// Returns true if this host has the image with this id or digest.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn is_here(clients: &Clients<'_>, id: &str) -> Result<bool, Problem> {
    let Ok(id) = Reference::parse(id) else { return Ok(false) };
    Ok(clients.observed_image(&id)?.is_some())
}

/// An unchanging name for the image of a release: its id, or its digest if the image is gone and
/// has to be pulled again.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn fixed_name(
    clients: &Clients<'_>,
    images: &Images,
    past: &ServiceRecord,
) -> Result<String, Problem> {
    let is_lost = !is_here(clients, &past.image_id)?;
    Ok(images.pullable(past).filter(|_| is_lost).unwrap_or(&past.image_id).clone())
}

/// The `platform:` of a recorded compose service.
pub fn platform_of(past: &ServiceRecord) -> Option<&str> {
    ServiceView::recorded(past).platform()
}

/// What the image with this id says of its version; nothing if it cannot be inspected.
pub fn claims_of(clients: &Clients<'_>, reference: &str, id: &str) -> Claims {
    let image = clients.known_image(id).ok().flatten();
    image.map(|it| Claims::read(reference, &it.labels, &it.versions)).unwrap_or_default()
}
