//! Decides which targets are not tried again because they failed before. Targets are compared by
//! content, never by commit.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use super::plan::{Desired, DesiredService, EnvRestart, ImageFact, Registry, ServiceKey, Wait};

/// The target of one compose service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceTarget {
    /// As [`DesiredService::definition`].
    pub definition: String,
    /// As [`DesiredService::files`].
    pub files: BTreeMap<String, String>,
    /// As [`DesiredService::env`].
    pub env: Option<String>,
    /// As [`DesiredService::image`]; empty if it is unknown.
    pub image: String,
    /// The id of the image, if that was known.
    pub image_id: Option<String>,
    /// The registries' digests of it.
    pub digests: BTreeSet<String>,
    /// True if the failed change was the removal of the compose service.
    pub absent: bool,
}

/// A target that failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuarantinedTarget {
    /// The content of the target.
    pub target: ServiceTarget,
    /// The failed compose service with which this good target was rolled back. Both are released
    /// together.
    pub with: Option<ServiceKey>,
    /// The time of the next try, if the cause may pass.
    pub until: Option<DateTime<Utc>>,
    /// A description of the failure, for the plan.
    pub description: String,
}

/// The failed targets of each compose service, oldest first.
pub type AllFailed = BTreeMap<ServiceKey, Vec<QuarantinedTarget>>;

impl ServiceTarget {
    /// Returns true if git declares this target now. Without `images` the image is not compared.
    pub fn is(
        &self,
        declared: Option<&DesiredService>,
        images: Option<&BTreeMap<String, ImageFact>>,
    ) -> bool {
        let Some(declared) = declared else { return self.absent };
        let same = self.definition == declared.definition
            && self.files == declared.files
            && (self.env == declared.env || declared.policy.env_restart == EnvRestart::Changed);
        let image = images.map(|images| images.get(&declared.image).cloned().unwrap_or_default());
        !self.absent && same && image.is_none_or(|image| self.has_image(declared, &image))
    }

    /// Returns true if git declares this target, and the compose service keeps its image.
    fn is_kept(
        &self,
        key: &ServiceKey,
        desired: &Desired,
        images: Option<&BTreeMap<String, ImageFact>>,
    ) -> bool {
        let Some((declared, images)) = desired.service(key).zip(images) else { return false };
        let image = images.get(&declared.image).filter(|image| image.kept.contains_key(key));
        image.is_some_and(|image| self.has_image(declared, &image.seen_by(key)))
            && self.is(Some(declared), None)
    }

    /// Returns true if the image that would run is the failed one. The registry's image counts if
    /// it is newer. Where an image is unknown its reference decides: another one has to be pulled,
    /// so that the run learns what it names, or why it cannot be had. A built image goes by its key,
    /// since each build of the same sources may give another id.
    fn has_image(&self, declared: &DesiredService, image: &ImageFact) -> bool {
        if let Some(build) = image.build_for(declared) {
            return build.image_id.is_some() && build.image_id == self.image_id;
        }
        let same_reference = self.image.is_empty() || self.image == declared.image;
        let same_digest =
            image.meant.as_ref().map_or(same_reference, |digest| self.digests.contains(digest));
        match (&self.image_id, &image.local_id, &image.registry) {
            (None, _, _) => same_reference,
            (Some(_), None, _) | (Some(_), Some(_), Registry::Newer) => same_digest,
            (Some(failed), Some(id), _) => failed == id || image.aliases.contains(failed),
        }
    }
}

/// The compose services that wait because their present target has failed.
pub fn waits(
    failed: &AllFailed,
    desired: &Desired,
    images: Option<&BTreeMap<String, ImageFact>>,
    now: DateTime<Utc>,
) -> BTreeMap<ServiceKey, Wait> {
    let mut waits = BTreeMap::new();
    // Companions come second, because they wait only while the failed compose service does.
    for companions in [false, true] {
        let mut found = Vec::new();
        for (key, all) in failed {
            let newest = all.iter().rfind(|failure| {
                failure.with.is_some() == companions
                    && failure.until.is_none_or(|until| now < until)
                    && (failure.target.is(desired.service(key), images)
                        || failure.target.is_kept(key, desired, images))
                    && failure.with.as_ref().is_none_or(|key| waits.contains_key(key))
            });
            if let Some(failure) = newest {
                let description = failure.description.clone();
                let wait = match (&failure.with, failure.until) {
                    (Some(_), _) => Wait::Companion(description),
                    (None, Some(_)) => Wait::Retry(description),
                    (None, None) => Wait::Quarantine(description),
                };
                found.push((key.clone(), wait));
            }
        }
        for (key, wait) in found {
            waits.entry(key).or_insert(wait);
        }
    }
    waits
}

#[cfg(test)]
mod tests;
