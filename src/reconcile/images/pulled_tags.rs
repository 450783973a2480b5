//! Keeps the local tag of a pulled image on the image that is meant to run now, since
//! `docker compose up -d` by hand starts whatever has that tag.
//!
//! When `db:latest` has moved in its registry, the new image is pulled under a private name
//! (`renew-waiting:…`), and the record (the service's state file) gets a [`PulledTag`]. From then
//! on renew plans as if `db:latest` named the new image. The tag itself moves only when containers
//! are made from it, and comes back in a rollback. Each move is stored first, so after a kill the
//! image that has the tag shows whether the move took place.
//!
//! In that entry, `id` is the new image, and `left_on` is the old one, which has the tag while the
//! new one waits. `is_moved` says that renew has moved the tag to the new image, or was about to.
//! The entry `explains` the image that has the tag if renew has left or put the tag there.
//! Otherwise somebody else has moved it.

use super::pull_job::waiting_name;
use super::tags::{tag, untag};
use crate::context::Context;
use crate::observe::Observation;
use crate::observe::images::local_image::{is_here, local_id};
use renew_base::problem::Problem;
use renew_clients::connections::Clients;
use renew_clients::docker::reference::listed;
use renew_core::state::{Images, PulledTag, Record, ServiceLock};

/// Enters the result of a pull under the private name into the record.
pub fn note_private_pull(
    clients: &Clients<'_>,
    images: &mut Images,
    reference: &str,
) -> Result<(), Problem> {
    let Some(tagged) = local_id(clients, reference)? else { return Ok(()) };
    let id = local_id(clients, &waiting_name(reference))?.unwrap_or(tagged.clone());
    // The pull has brought nothing new, so no image has to wait.
    if id == tagged {
        drop_private_name(clients, reference, id.as_str());
    }
    let pulled = PulledTag { id: id.0, left_on: tagged.0, is_moved: false };
    images.pulled_tags.insert(reference.to_owned(), pulled);
    Ok(())
}

/// Enters the pull of a tag that the host lacked, and that so got its name at once. An entry is
/// needed only if the pull has brought another image than the current release has.
pub fn note_public_pull(
    clients: &Clients<'_>,
    record: &mut Record,
    reference: &str,
) -> Result<(), Problem> {
    let released = record.image_pairs().find(|pair| pair.0 == reference);
    if let Some(left_on) = released.map(|(_, id)| id.to_owned())
        && let Some(id) = local_id(clients, reference)?.filter(|id| id.0 != left_on)
    {
        let pulled = PulledTag { id: id.0, left_on, is_moved: true };
        record.images.pulled_tags.insert(reference.to_owned(), pulled);
    }
    Ok(())
}

/// Moves a tag to the image that waits for it, unless somebody else has moved it meanwhile.
pub fn move_forward(
    cx: &Context<'_>,
    lock: &ServiceLock,
    record: &mut Record,
    reference: &str,
) -> Result<(), Problem> {
    let Some(pulled) = record.images.pulled_tags.get_mut(reference) else { return Ok(()) };
    if local_id(cx.clients, reference)?.is_some_and(|tagged| tagged.0 != pulled.left_on) {
        return Ok(());
    }
    pulled.is_moved = true;
    let id = pulled.id.clone();
    cx.state.store(lock, record)?;
    tag(cx.clients, &id, reference)?;
    drop_private_name(cx.clients, reference, &id);
    Ok(())
}

/// Moves a tag to the `planned` image again, if the rollback of another service has moved it back
/// since the plan was made.
pub fn regain(
    cx: &Context<'_>,
    lock: &ServiceLock,
    record: &mut Record,
    reference: &str,
    planned: &str,
) -> Result<(), Problem> {
    if local_id(cx.clients, &waiting_name(reference))?.is_none_or(|waiting| waiting.0 != planned) {
        return Ok(());
    }
    note_private_pull(cx.clients, &mut record.images, reference)?;
    move_forward(cx, lock, record, reference)
}

/// Returns true if a rollback may take a tag away from the `tagged` image: renew has put it there,
/// and no other service needs it there. Tags belong to the whole host, so the records of all
/// services count.
pub fn may_go_back(
    cx: &Context<'_>,
    service: &str,
    record: &Record,
    reference: &str,
    tagged: &str,
) -> bool {
    let mut is_own = has_put(record, reference, tagged);
    for other in cx.config.here().filter(|other| other.name.as_str() != service) {
        let Ok(theirs) = cx.state.record(other.name.as_str()) else { return false };
        if needs(&theirs, reference, tagged) || has_stopped_for(&theirs, reference, tagged) {
            return false;
        }
        is_own |= has_put(&theirs, reference, tagged);
    }
    is_own
}

/// Returns true if the service of this `record` has left or put the tag on the `tagged` image.
fn has_put(record: &Record, reference: &str, tagged: &str) -> bool {
    record.images.pulled_tags.get(reference).is_some_and(|pulled| pulled.explains(tagged))
}

/// Returns true if a service runs the `tagged` image, or is just creating containers from its tag.
fn needs(record: &Record, reference: &str, tagged: &str) -> bool {
    let name = listed(reference);
    // An attempt is a change that has begun and is not verified yet. One without an image id counts
    // for whatever image has the tag.
    let mut attempts = record.attempts.values().flat_map(|all| all.values());
    record.image_pairs().any(|(image, id)| id == tagged && listed(image) == name)
        || attempts.any(|attempt| {
            listed(&attempt.goal.image) == name && ["", tagged].contains(&&*attempt.goal.image_id)
        })
}

/// Returns true if a compose service that uses the tag is down for a snapshot. Its plan counts on
/// the `tagged` image, but `needs` cannot see that, because the attempt is stored only after the
/// snapshot.
fn has_stopped_for(record: &Record, reference: &str, tagged: &str) -> bool {
    record.data.stopped.iter().any(|key| {
        // A one-shot that has completed does not count.
        let past = record.service(key).filter(|past| !past.completed);
        // Nor does a compose service that has the `tagged` image in quarantine, since it will not
        // get that image. An entry `holds` unless its version is deployed again because the old one
        // failed.
        let failure = record.last_quarantine(key).filter(|entry| entry.holds());
        past.is_some_and(|past| listed(&past.image) == listed(reference))
            && record.attempt(key).is_none()
            && failure.is_none_or(|entry| entry.target.image_id != tagged)
    })
}

/// Gives a tag back to the image that is to run. The newer image waits under its private name
/// again.
pub fn move_back(
    cx: &Context<'_>,
    lock: &ServiceLock,
    record: &mut Record,
    reference: &str,
    effective_image_id: &str,
) -> Result<(), Problem> {
    if let Some(tagged) = local_id(cx.clients, reference)? {
        // After `renew rollback`, a still newer image may be waiting already.
        let id = match record.images.pulled_tags.get(reference) {
            Some(pulled) if pulled.waits_behind(&tagged.0) && is_here(cx.clients, &pulled.id)? => {
                pulled.id.clone()
            }
            Some(_) | None => tagged.0,
        };
        tag(cx.clients, &id, &waiting_name(reference))?;
        let pulled = PulledTag { id, left_on: effective_image_id.to_owned(), is_moved: true };
        record.images.pulled_tags.insert(reference.to_owned(), pulled);
        cx.state.store(lock, record)?;
    }
    tag(cx.clients, effective_image_id, reference)
}

/// Brings the pulled tags up to date after a run. An image loses its private name once it has the
/// tag, or is no longer the image to deploy.
pub fn tidy(clients: &Clients<'_>, old: &Record, new: &mut Record, after: &Observation) {
    let has_other_images = !new.image_pairs().eq(old.image_pairs());
    new.images.pulled_tags.retain(|reference, pulled| {
        let fact = after.observed.images.get(reference);
        // The pulled image is still the one to deploy if renew resolves the reference to it.
        let to_deploy = fact.filter(|fact| fact.local_id.as_ref() == Some(&pulled.id));
        // It does not have the tag, so it goes on waiting under its private name.
        if to_deploy.is_some_and(|fact| fact.is_untagged) {
            pulled.is_moved = false;
            return true;
        }
        // The entry stays if renew has moved the tag itself, so that a later rollback can give the
        // tag back.
        let stays = to_deploy.is_some() && pulled.explains(&pulled.id);
        if !stays || has_other_images {
            drop_private_name(clients, reference, &pulled.id);
        }
        stays
    });
}

/// Removes the private names of a service that renew gives up.
pub fn forget(clients: &Clients<'_>, images: &Images) {
    for (reference, pulled) in &images.pulled_tags {
        drop_private_name(clients, reference, &pulled.id);
    }
}

/// Removes the private name of a reference, unless another service has pulled a newer image under
/// it. A failure is only logged, since the next pull moves the name to its own image.
fn drop_private_name(clients: &Clients<'_>, reference: &str, id: &str) {
    let name = waiting_name(reference);
    if matches!(local_id(clients, &name), Ok(Some(named)) if named.0 == id)
        && let Err(problem) = untag(clients, &name)
    {
        log::debug!("{problem}");
    }
}
