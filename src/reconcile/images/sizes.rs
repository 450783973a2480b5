//! Finds out how much a pull would download, for the check of the free disk space and for
//! `renew plan`.
//!
//! The size is in the manifest of the image, and Docker Hub counts each download of a manifest
//! against its limit of pulls. So a sync keeps every manifest in the state directory and downloads
//! it only once, and the size of the present image can serve as an estimate.

use super::pull_job::PullJob;
use crate::context::Context;
use renew_clients::connections::NEIGHBOURS_MAX;
use renew_clients::docker::engine::Platform;
use renew_clients::docker::reference::{Named, Reference};
use renew_clients::docker::registry::{ImageManifest, RegistryError};
use renew_core::state::images::manifests;

/// The sizes of one image.
pub(super) struct Sizes<'a> {
    cx: &'a Context<'a>,
    reference: &'a str,
    /// The image by its digest.
    image: Named,
    platform: Platform,
}

impl<'a> Sizes<'a> {
    /// Finds the digest of a job, which does not count as a pull. `None` if the registry does not
    /// tell.
    pub fn of(cx: &'a Context<'a>, job: &'a PullJob) -> Option<Sizes<'a>> {
        let name = job.name().ok()?;
        let image = match name.digest() {
            Some(_) => name,
            None => name.at(&cx.clients.registry().digest(&name).ok()?),
        };
        let platform = job.platform.as_deref().and_then(Platform::parse);
        let platform = platform.or_else(|| Some(cx.clients.info()?.platform.clone()))?;
        Some(Sizes { cx, reference: &job.reference, image, platform })
    }

    /// The size of the whole image, if that takes no download.
    pub fn known(&self) -> Option<u64> {
        Some(self.kept(&self.image)?.bytes_beside(&[]))
    }

    /// The size on disk of the image that has the tag now, as an estimate for the new one. If the
    /// host lacks the tag, the largest image of the same repository stands in, but only for Docker
    /// Hub. Another tag may be a quite different variant, so that guess is made only where asking
    /// is known to count as a pull.
    pub fn of_predecessor(&self) -> Option<u64> {
        let engine = self.cx.clients.engine().ok()?;
        match engine.image(&Reference::parse(self.reference).ok()?).ok()? {
            Some(image) => Some(image.size),
            None if self.image.registry() == "docker.io" => engine.largest_of(&self.image).ok()?,
            None => None,
        }
    }

    /// The size of the whole image. The clients remember it for the report of the pass.
    pub fn whole(&self) -> Option<u64> {
        let size = self.manifest(&self.image).map(|manifest| manifest.bytes_beside(&[]));
        let bytes = size.as_ref().ok().copied();
        self.cx.clients.sizes.borrow_mut().insert(self.reference.to_owned(), size);
        bytes
    }

    /// The size without the layers of local images of the same repository.
    pub fn missing(&self) -> Option<u64> {
        let here = self.cx.clients.engine().ok()?.digests_of(&self.image).ok()?;
        let here = here.iter().take(NEIGHBOURS_MAX).filter_map(|local| self.manifest(local).ok());
        Some(self.manifest(&self.image).ok()?.bytes_beside(&here.collect::<Vec<_>>()))
    }

    fn manifest(&self, image: &Named) -> Result<ImageManifest, RegistryError> {
        if let Some(kept) = self.kept(image) {
            return Ok(kept);
        }
        let manifest = self.cx.clients.registry().image(image, &self.platform)?;
        // Only a sync stores the manifest, because `renew plan` writes nothing.
        if self.cx.worktree.repository.is_some() {
            manifests::keep(&self.cx.state, &self.key(image), &manifest);
        }
        Ok(manifest)
    }

    /// The manifest of an image, if the state directory has it.
    fn kept(&self, image: &Named) -> Option<ImageManifest> {
        manifests::find(&self.cx.state, &self.key(image))
    }

    fn key(&self, image: &Named) -> String {
        let Platform { os, architecture, variant } = &self.platform;
        format!("{} {os}/{architecture}/{}", image.target(), variant.as_deref().unwrap_or_default())
    }
}
