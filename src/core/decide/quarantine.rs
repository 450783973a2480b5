//! Decides which targets are not tried again because they failed before. Targets are compared by
//! content, never by commit.
//!
//! A tag that has moved to a broken image must not hold up the other changes of its compose service.
//! New values of existing variables and secrets go straight to the image that works. Any other change
//! may be the fix, so it gets one try with the new image, and then one with the old.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use super::effective_version::{Waiter, Why};
use super::plan::{Desired, DesiredService, EnvRestart, ImageFact, Registry, ServiceKey};
use renew_base::maps::IntoMap;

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

    /// Returns true if both have the same definition and files.
    fn is_like(&self, other: &ServiceTarget) -> bool {
        self.definition == other.definition && self.files == other.files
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
        let same_digest = image
            .announced_digest
            .as_ref()
            .map_or(same_reference, |digest| self.digests.contains(digest));
        match (&self.image_id, &image.local_id, &image.registry) {
            (None, _, _) => same_reference,
            (Some(_), None, _) | (Some(_), Some(_), Registry::Newer) => same_digest,
            (Some(failed), Some(id), _) => failed == id || image.aliases.contains(failed),
        }
    }
}

/// The difference between a release and what git declares, apart from the image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Difference {
    Nothing,
    /// Existing variables and secrets have new values.
    Values,
    Other,
}

/// The progress of the last rollback of a compose service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rollback {
    /// Data is going back, so that nothing else may change.
    Restoring,
    Open,
    Done,
}

/// The release of a compose service that still has its reference, and could keep its image.
#[derive(Debug, Clone)]
pub struct Released {
    pub version: ServiceTarget,
    pub difference: Difference,
    pub rollback: Rollback,
}

/// The failures of a service, beside its target.
pub struct Failures<'a> {
    pub failed: &'a AllFailed,
    pub desired: &'a Desired,
    /// Without them, all that might be quarantined is.
    pub images: Option<&'a BTreeMap<String, ImageFact>>,
    pub released: &'a BTreeMap<ServiceKey, Released>,
    pub now: DateTime<Utc>,
}

/// The part of each compose service that is quarantined, with the reason.
pub type Quarantined = BTreeMap<ServiceKey, (Waiter, Why)>;

impl Failures<'_> {
    /// Finds what waits because it has failed.
    pub fn quarantined(&self) -> Quarantined {
        let mut found = Quarantined::new();
        // Companions come in the second round, because they wait only while their culprit does.
        for _ in 0..2 {
            let culprits = found.clone();
            for key in self.failed.keys() {
                if !matches!(culprits.get(key), Some((Waiter::ComposeService(_), _)))
                    && let Some((waiter, failure)) = self.judge(key, &culprits)
                {
                    found.insert(key.clone(), (waiter, failure.why()));
                }
            }
        }
        found
    }

    fn judge(
        &self,
        key: &ServiceKey,
        culprits: &Quarantined,
    ) -> Option<(Waiter, &QuarantinedTarget)> {
        let declared = self.desired.service(key);
        let whole = |failure| Some((Waiter::ComposeService(key.clone()), failure));
        let holding = || self.failed[key].iter().rev().filter(|it| self.holds(key, it, culprits));
        let exact = holding().find(|failure| {
            failure.target.is(declared, self.images)
                || failure.target.is_kept(key, self.desired, self.images)
        });
        let release = self.released.get(key).filter(|it| it.difference != Difference::Nothing);
        let Some(release) = release else { return whole(exact?) };

        let of_tag = || holding().filter(|failure| self.is_of_moved_tag(key, failure));
        let is_rotation = release.difference == Difference::Values;
        let by_image_alone = of_tag().find(|it| is_rotation && it.target.is_like(&release.version));
        let with_change = of_tag().find(|failure| failure.target.is(declared, None));
        let Some(failure) = by_image_alone.or(with_change) else { return whole(exact?) };

        let on_old_image =
            holding().find(|it| !self.has_new_image(key, it) && it.target.is(declared, None));
        let may_try = match release.rollback {
            Rollback::Restoring => false,
            // The new value may be just what an old version lacks that does not come up.
            _ if by_image_alone.is_some() => true,
            Rollback::Open => false,
            Rollback::Done => failure.with.iter().all(|with| self.lets_go(with, key, culprits)),
        };
        match on_old_image {
            None if may_try => Some((Waiter::ImageOf(key.clone()), failure)),
            _ => whole(on_old_image.unwrap_or(failure)),
        }
    }

    fn holds(&self, key: &ServiceKey, failure: &QuarantinedTarget, culprits: &Quarantined) -> bool {
        failure.until.is_none_or(|until| self.now < until)
            && failure.with.as_ref().is_none_or(|with| {
                culprits.contains_key(with)
                    && (self.has_new_image(key, failure) || !self.lets_go(with, key, culprits))
            })
    }

    /// Returns true if a `companion` may have its change on the image that works: because its `culprit`
    /// does so too, or because it is a rotation beside a mere moved tag.
    fn lets_go(
        &self,
        culprit: &ServiceKey,
        companion: &ServiceKey,
        culprits: &Quarantined,
    ) -> bool {
        match (culprits.get(culprit), self.released.get(culprit), self.released.get(companion)) {
            (Some((Waiter::ImageOf(_), _)), ..) => true,
            (Some((_, Why::Quarantine(_))), Some(culprit), Some(companion)) => {
                culprit.difference == Difference::Nothing
                    && companion.difference == Difference::Values
                    && companion.rollback == Rollback::Done
            }
            _ => false,
        }
    }

    /// Returns true if a failure had the image of a moved tag: its own, or that of its culprit. A
    /// reference that git has changed is a part of the commit instead.
    fn has_new_image(&self, key: &ServiceKey, failure: &QuarantinedTarget) -> bool {
        let id = &failure.target.image_id;
        if let Some(release) = self.released.get(key) {
            return release.version.image_id != *id;
        }
        let mut of_culprit = failure.with.iter().filter_map(|it| self.failed.get(it)).flatten();
        id.is_some() && of_culprit.any(|it| it.target.image_id == *id)
    }

    /// Returns true if a failure is for good, and had the new image that the tag has now.
    fn is_of_moved_tag(&self, key: &ServiceKey, failure: &QuarantinedTarget) -> bool {
        let Some((declared, images)) = self.desired.service(key).zip(self.images) else {
            return false;
        };
        failure.until.is_none()
            && failure.target.image_id.is_some()
            && self.has_new_image(key, failure)
            && images.get(&declared.image).is_some_and(|it| failure.target.has_image(declared, it))
    }
}

impl QuarantinedTarget {
    fn why(&self) -> Why {
        let why = match (&self.with, self.until) {
            (Some(_), _) => Why::Companion,
            (None, Some(_)) => Why::Retry,
            (None, None) => Why::Quarantine,
        };
        why(self.description.clone())
    }
}

/// The compose services that wait because their present target has failed.
pub fn waits(
    failed: &AllFailed,
    desired: &Desired,
    images: Option<&BTreeMap<String, ImageFact>>,
    now: DateTime<Utc>,
) -> BTreeMap<ServiceKey, Why> {
    let failures = Failures { failed, desired, images, released: &BTreeMap::new(), now };
    failures.quarantined().into_iter().map(|(key, (_, why))| (key, why)).into_map()
}

#[cfg(test)]
mod tests;
