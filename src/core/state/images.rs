//! The images that renew pulled, and those of earlier releases. Pruning decides by these two lists;
//! this module removes nothing.

pub(super) mod builds;
pub mod engine_folder;
pub mod manifests;
pub mod rationed_digests;
pub(super) mod seen_tags;
pub mod silent_registries;
pub(super) mod unchecked_images;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};

use super::record::projects::{Projects, ServiceRecord};
use super::storage::file::is_zero;
use crate::decide::plan::ServiceKey;
use crate::decide::timing::backoff::STALE;
use builds::BuiltImage;
use seen_tags::SeenTag;

/// The image bookkeeping of one service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Images {
    /// Images that renew pulled or built, by id, with the references that it gave them. No other
    /// image is ever removed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pulled: BTreeMap<String, BTreeSet<String>>,
    /// The ids of the images that ran before, by compose project and service, the newest first.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub previous: BTreeMap<String, BTreeMap<String, Vec<String>>>,
    /// Containers, never started, that keep images from being pruned: their names by image id.
    /// Written before they are made.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", rename = "held")]
    pub retained: BTreeMap<String, String>,
    /// The last pull of each reference whose next pull has to wait.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fetched: BTreeMap<String, LastPull>,
    /// The built images of each reference, the newest last.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub built: BTreeMap<String, Vec<BuiltImage>>,
    /// The private names that builds may have left. Written before a build begins.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub private: BTreeSet<String>,
    /// The ids of pulled images that the engine cannot tell from built ones.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub from_registry: BTreeSet<String>,
    /// The ids of built or loaded images that the engine cannot tell from pulled ones.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub made_here: BTreeSet<String>,
    /// The tags that `image_min_age` applies to, by reference.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, SeenTag>,
    /// The ids of the images of releases that are kept for the sake of their snapshots.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub for_snapshots: BTreeSet<String>,
    /// The newest image that renew has pulled for each tag that moved, by reference.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pulled_tags: BTreeMap<String, PulledTag>,
}

/// A pulled image, and where renew has put its local tag. If the tag names any other image, somebody
/// else has moved it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PulledTag {
    /// The id of the pulled image.
    pub id: String,
    /// The id of the image that has the tag while the pulled one waits.
    pub left_on: String,
    /// True if renew has moved the tag to the pulled image. Written before it does.
    pub is_moved: bool,
}

impl PulledTag {
    /// Returns true if the pulled image waits behind the `tagged` one.
    pub fn waits_behind(&self, tagged: &str) -> bool {
        self.left_on == tagged && self.id != tagged
    }

    /// Returns true if the `tagged` image has the tag by renew's will.
    pub fn explains(&self, tagged: &str) -> bool {
        self.left_on == tagged || self.is_moved && self.id == tagged
    }
}

/// A pull that delays the next one: `pull_policy` sets a period, or the pull did not bring the
/// digest that the registry announced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastPull {
    /// Time of the pull.
    pub at: DateTime<Utc>,
    /// The id of the local image after the pull.
    pub id: String,
    /// The digest that the registry announced and did not deliver.
    #[serde(rename = "withheld", default, skip_serializing_if = "Option::is_none")]
    pub undelivered: Option<String>,
    /// Number of consecutive pulls that did not deliver it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub times: u32,
}

impl LastPull {
    /// Returns true if `period` has passed since the pull, or the clock stepped back before it.
    fn is_past(&self, period: TimeDelta, now: DateTime<Utc>) -> bool {
        !(TimeDelta::zero()..period).contains(&(now - self.at))
    }
}

impl Images {
    /// Returns true if an image that is pulled once every `period` may be pulled again.
    pub fn is_due(&self, image: &str, period: Duration, now: DateTime<Utc>) -> bool {
        let period = TimeDelta::from_std(period).unwrap_or(TimeDelta::MAX);
        self.fetched.get(image).is_none_or(|last| last.is_past(period, now))
    }

    /// Returns true during the back-off after the registry announced one digest and delivered
    /// another image, as a lagging cache does.
    pub fn is_undelivered(
        &self,
        image: &str,
        announced_digest: &str,
        local_id: &str,
        now: DateTime<Utc>,
    ) -> bool {
        self.fetched.get(image).is_some_and(|last| {
            let same = last.id == local_id && last.undelivered.as_deref() == Some(announced_digest);
            same && !last.is_past(STALE.after(last.times), now)
        })
    }

    /// Records a pull that left the image `id`.
    pub fn record_pull(
        &mut self,
        image: &str,
        id: &str,
        undelivered_digest: Option<String>,
        now: DateTime<Utc>,
    ) {
        let last = self
            .fetched
            .get(image)
            .filter(|last| last.id == id && last.undelivered == undelivered_digest);
        let before = last.map_or(0, |last| last.times);
        let times = undelivered_digest.as_ref().map_or(0, |_| before.saturating_add(1));
        let fetched =
            LastPull { at: now, id: id.to_owned(), undelivered: undelivered_digest, times };
        self.fetched.insert(image.to_owned(), fetched);
    }

    /// Returns true if no image is recorded.
    pub fn is_empty(&self) -> bool {
        *self == Images::default()
    }

    /// The sources of an image that was built for a reference.
    pub fn build_of(&self, reference: &str, id: &str) -> Option<&BuiltImage> {
        self.built.get(reference)?.iter().find(|built| built.id == id)
    }

    /// Returns true if an image came from a `build:` section.
    pub fn is_built(&self, id: &str) -> bool {
        self.built.values().flatten().any(|built| built.id == id)
    }

    /// Returns true if renew has pulled an image, or has seen it in a registry.
    pub fn is_pulled(&self, id: &str) -> bool {
        self.from_registry.contains(id) || self.pulled.contains_key(id) && !self.is_built(id)
    }

    /// The name under which a registry has the image of a compose service. The containerd store also
    /// lists one for an image that was made here: its id.
    pub fn pullable<'p>(&self, past: &'p ServiceRecord) -> Option<&'p String> {
        let id = past.image_id.as_str();
        let is_local = (self.is_built(id) || self.made_here.contains(id)) && !self.is_pulled(id);
        past.image_digests.iter().find(|digest| !is_local || !digest.ends_with(id))
    }

    /// Records the newest build of a reference, in place of an earlier one with the same result.
    pub fn record_build(&mut self, reference: &str, image: BuiltImage) {
        let all = self.built.entry(reference.to_owned()).or_default();
        all.retain(|earlier| earlier.id != image.id);
        all.push(image);
    }

    /// Records the images that no longer run, at most `n_kept` per compose service. A service that
    /// left the stack is forgotten with the next change. Returns true if any image was replaced.
    pub fn supersede(&mut self, before: &Projects, after: &Projects, n_kept: usize) -> bool {
        let (before, after) = (image_ids(before), image_ids(after));
        let mut changed = false;
        for (key, &old) in &before {
            let now = after.get(key).copied().unwrap_or_default();
            if old == now {
                continue;
            }
            let services = self.previous.entry(key.project.clone()).or_default();
            let list = services.entry(key.service.clone()).or_default();
            list.retain(|id| id != old && id != now);
            list.insert(0, old.to_owned());
            changed = true;
        }
        if changed {
            for (project, services) in &mut self.previous {
                services.retain(|name, list| {
                    let key = ServiceKey::new(project, name);
                    list.truncate(n_kept);
                    !list.is_empty() && (before.contains_key(&key) || after.contains_key(&key))
                });
            }
            self.previous.retain(|_, services| !services.is_empty());
        }
        changed
    }

    /// The images that ran before and are kept.
    pub fn kept(&self) -> impl Iterator<Item = &str> {
        self.previous
            .values()
            .flat_map(BTreeMap::values)
            .flatten()
            .chain(&self.for_snapshots)
            .map(String::as_str)
    }
}

/// Returns the image id of each compose service that has one, and of each image that it mounts.
fn image_ids(projects: &Projects) -> BTreeMap<ServiceKey, &str> {
    let mut ids = BTreeMap::new();
    for (project, record) in projects {
        for (name, past) in record.services.iter().filter(|(_, past)| !past.image_id.is_empty()) {
            ids.insert(ServiceKey::new(project, name), past.image_id.as_str());
            for (source, id) in past.mounted_images() {
                ids.insert(ServiceKey::new(project, &format!("{name} {source}")), id);
            }
        }
    }
    ids
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chrono::{DateTime, TimeDelta};

    use super::{Images, Projects};
    use crate::state::{ProjectRecord, ServiceRecord};

    /// `web=a db=b` in one project.
    fn projects(text: &str) -> Projects {
        let mut project = ProjectRecord::default();
        for (name, id) in text.split_whitespace().filter_map(|pair| pair.split_once('=')) {
            let service = ServiceRecord { image_id: id.to_owned(), ..ServiceRecord::default() };
            project.services.insert(name.to_owned(), service);
        }
        [("shop".to_owned(), project)].into()
    }

    /// The same of what is kept: `web=a,b`.
    fn shown(images: &Images) -> String {
        let services = images.previous.get("shop").cloned().unwrap_or_default();
        let pairs = services.iter().map(|(name, ids)| format!("{name}={}", ids.join(",")));
        pairs.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn an_undelivered_image_is_retried_after_a_delay_or_for_a_new_digest() {
        let at = |minutes| DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes);
        let mut images = Images::default();
        let undelivered = |images: &Images, announced, local_id, now| {
            images.is_undelivered("w:1", announced, local_id, at(now))
        };
        assert!(!undelivered(&images, "w@2", "i1", 0));
        images.record_pull("w:1", "i1", Some("w@2".to_owned()), at(0));
        assert!(undelivered(&images, "w@2", "i1", 0) && undelivered(&images, "w@2", "i1", 9));
        assert!(!undelivered(&images, "w@3", "i1", 1), "the tag has moved on");
        assert!(!undelivered(&images, "w@2", "i2", 1), "somebody has pulled");
        assert!(!undelivered(&images, "w@2", "i1", 10) && !undelivered(&images, "w@2", "i1", -1));
        images.record_pull("w:1", "i1", Some("w@2".to_owned()), at(10));
        assert!(undelivered(&images, "w@2", "i1", 29) && !undelivered(&images, "w@2", "i1", 30));
        images.record_pull("w:1", "i2", None, at(30));
        assert!(!undelivered(&images, "w@2", "i2", 30), "it came");
        let day = Duration::from_secs(24 * 3600);
        assert!(!images.is_due("w:1", day, at(31)) && images.is_due("w:1", day, at(30 + 24 * 60)));
        assert!(images.is_due("other:1", day, at(31)), "nobody knows when it was");
    }

    #[test]
    fn earlier_images_are_remembered_up_to_the_kept_number() {
        for (n_kept, steps) in [
            (
                1,
                vec![
                    ("web=1 db=1", ""),
                    ("web=2 db=1", "web=1"),
                    ("web=2 db=1", "web=1"),
                    ("web=3 db=2", "db=1 web=2"),
                    // Put back: the running image is not also what was before.
                    ("web=2 db=2", "db=1 web=3"),
                    // One that leaves the stack is kept until something else changes.
                    ("web=2", "db=2 web=3"),
                    ("web=2", "db=2 web=3"),
                    ("web=4", "web=2"),
                    // Without containers there is no image; it was the last one all the same.
                    ("web=", "web=4"),
                    ("web=4", "web=4"),
                    ("web=5", "web=4"),
                ],
            ),
            (
                2,
                vec![("web=1", ""), ("web=2", "web=1"), ("web=3", "web=2,1"), ("web=4", "web=3,2")],
            ),
            (0, vec![("web=1", ""), ("web=2", ""), ("web=3", "")]),
        ] {
            let mut images = Images::default();
            let mut before = Projects::default();
            for (after, expected) in steps {
                let after = projects(after);
                let was = shown(&images);
                let changed = images.supersede(&before, &after, n_kept);
                assert_eq!(shown(&images), expected, "{n_kept} {after:?}");
                assert!(changed || was == expected, "no news, and yet another list");
                before = after;
            }
        }
    }
}
