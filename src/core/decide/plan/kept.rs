//! Compose services that keep their present image although its tag has moved. The planner sees no
//! drift in that, so they are still healed and get their other changes.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::key::ServiceKey;
use super::types::{ImageFact, KeptImage, KeptUntil, Observed, Registry};

impl ImageFact {
    /// Returns true if the local image is the one with this id.
    pub fn is(&self, id: &str) -> bool {
        self.local_id.as_deref() == Some(id) || self.aliases.contains(id)
    }

    /// The facts as they hold for one compose service.
    pub fn seen_by(&self, key: &ServiceKey) -> Cow<'_, ImageFact> {
        let Some(kept) = self.kept.get(key) else { return Cow::Borrowed(self) };
        let mut seen = self.clone();
        if seen.registry == Registry::Newer && kept.until != KeptUntil::Pulled {
            seen.registry = Registry::NotAsked;
        }
        if let Some(id) = self.pinned_for(key) {
            (seen.local_id, seen.volumes) = (Some(id.to_owned()), None);
            (seen.aliases, seen.digests) = (BTreeSet::new(), BTreeSet::new());
        }
        Cow::Owned(seen)
    }

    /// The id of the image that a compose service is created from, if the tag names another.
    pub fn pinned_for(&self, key: &ServiceKey) -> Option<&str> {
        let id = &self.kept.get(key)?.id;
        (self.local_id.as_ref() != Some(id)).then_some(id)
    }

    /// Has a compose service keep an image, which then replaces no other.
    pub fn keep(&mut self, key: ServiceKey, kept: KeptImage) {
        if self.local_id.as_ref() != Some(&kept.id) {
            self.replaced_volumes.remove(&key);
        }
        self.kept.insert(key, kept);
    }
}

impl Observed {
    /// The image that a `reference` stands for in one compose service.
    pub fn image_of(&self, key: &ServiceKey, reference: &str) -> Option<Cow<'_, ImageFact>> {
        Some(self.images.get(reference)?.seen_by(key))
    }
}
