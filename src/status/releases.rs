//! The releases that `renew rollback --to` can return to, without their definitions.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use renew_core::decide::plan::ServiceKey;
use renew_core::state::{History, Record, StateDir, releases};

/// A kept release other than the current one.
#[derive(Debug, Serialize, Deserialize)]
pub struct KeptRelease {
    /// Its number.
    pub id: u64,
    /// Time at which it first ran.
    pub at: Option<DateTime<Utc>>,
    /// The commit it came with.
    pub commit: String,
    /// Its images that differ from those of the current release.
    pub other_images: Vec<KeptImage>,
    /// The time of the snapshot that `--with-data` would restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<DateTime<Utc>>,
}

/// An image of a kept release.
#[derive(Debug, Serialize, Deserialize)]
pub struct KeptImage {
    /// The compose service that ran it.
    pub compose_service: String,
    /// Its reference, if the history still has it.
    pub declared: Option<String>,
    /// Its id.
    pub image_id: String,
}

impl KeptRelease {
    /// Lists the releases of a service, the oldest first.
    pub fn list(
        state: &StateDir,
        name: &str,
        record: &Record,
        history: &History,
    ) -> Vec<KeptRelease> {
        let mut kept = Vec::new();
        for release in releases::load(state, name) {
            let copies = record.data.going_back(record, &release);
            let snapshot = copies.iter().find(|copy| !copy.is_gone()).map(|copy| copy.taken);
            let mut other_images = Vec::new();
            for (project, past) in release.projects {
                for (compose_service, known) in past.services {
                    let (key, image_id) =
                        (ServiceKey::new(&project, &compose_service), known.image_id);
                    if record.service(&key).is_none_or(|now| now.image_id != image_id) {
                        let declared = reference(history, &key, &image_id);
                        other_images.push(KeptImage { compose_service, declared, image_id });
                    }
                }
            }
            let at = history.released.get(&release.id).copied().or(release.at);
            kept.push(KeptRelease {
                id: release.id,
                at,
                commit: release.commit,
                other_images,
                snapshot,
            });
        }
        kept.retain(|release| release.id != record.release);
        kept.sort_by_key(|release| release.id);
        kept
    }
}

/// Finds the reference under which an image ran. The one in the release may contain a secret that
/// has been rotated since; the history has it hidden.
fn reference(history: &History, key: &ServiceKey, image_id: &str) -> Option<String> {
    let actions = history.actions_on(&key.project, &key.service);
    let mut images = actions.iter().rev().map(|(_, done)| &done.image);
    images.find_map(|image| match Some(image_id) {
        id if image.running.as_deref() == id => image.before.clone(),
        id if image.now.as_deref() == id => image.declared.clone(),
        _ => None,
    })
}
