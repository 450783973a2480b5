//! Gives the images of a service's kept releases a second tag (`renew-kept:…`) if the engine uses
//! the containerd image store.
//!
//! That store drops an image when a build takes its only tag, even if containers use it. After
//! `docker compose build` by hand, a rollback would find the old image gone. The tags are checked
//! before a change and updated after it.
//!
//! Nothing is stored: the tags of a service are known by their prefix.

use std::collections::{BTreeMap, BTreeSet};

use super::tags::{tag, untag};
use crate::observe::Observation;
use crate::observe::images::local_image::{is_here, parse};
use crate::observe::images::origin::looks_made_here;
use renew_base::problem::Problem;
use renew_base::sys::sha256::sha256;
use renew_clients::connections::Clients;
use renew_clients::docker::engine::{ImageId, SECOND_TAGS};
use renew_core::config::{Config, Mode, Service};
use renew_core::state::Record;

/// The second tags of one service.
pub struct SecondTags<'c> {
    clients: &'c Clients<'c>,
    prefix: String,
}

impl<'c> SecondTags<'c> {
    /// Derives the prefix of a service's tags. Makes no request to the engine.
    pub fn of(clients: &'c Clients<'c>, config: &Config, service: &str) -> SecondTags<'c> {
        let owner = sha256(&format!("{} {service}", config.state_name().display()));
        SecondTags { clients, prefix: format!("{SECOND_TAGS}:{owner:.8}-") }
    }

    /// Returns true if an observed image of the release lacks its tag, as after `docker image prune
    /// -a`.
    pub fn are_incomplete(&self, record: &Record, observation: &Observation) -> bool {
        observation.observed.images.values().any(|image| {
            let id = image.local_id.as_deref().unwrap_or_default();
            !image.containerd_tags.is_empty()
                && !image.containerd_tags.contains(&self.name(id))
                && record.needed_images().any(|needed| needed == id)
        })
    }

    /// Returns true if every image of the current release is known to have its second tag, so that
    /// `update` can be skipped. It looks only at images that a change inspects anyway, and returns
    /// false without looking for a large stack.
    pub fn cover_release(&self, record: &Record) -> bool {
        const ASKED_MAX: usize = 2;
        let ids: BTreeSet<&str> = record.image_pairs().map(|(_, id)| id).collect();
        let has_tag = |id: &&str| {
            let image = self.clients.known_image(id).ok().flatten();
            image.is_some_and(|image| image.repo_tags.contains(&self.name(id)))
        };
        self.clients.info().is_some_and(|info| info.containerd_store())
            && ids.len() <= ASKED_MAX
            && ids.iter().all(has_tag)
    }

    /// Tags the images that the `record` needs, and no others. The next run repeats what fails.
    /// Does nothing unless the service or one of its compose services has `mode: "apply"`.
    pub fn update(&self, service: &Service, record: &mut Record) {
        let acts = |name: &str| service.for_compose_service(name).mode == Mode::Apply;
        if (service.policy.mode == Mode::Apply || service.per_service.keys().any(|name| acts(name)))
            && let Err(problem) = self.try_update(record)
        {
            log::warn!("{}: cannot keep its images for a rollback: {problem}", service.name);
        }
    }

    /// Removes the tags of a service that renew gives up.
    pub fn remove_all(&self) {
        if let Err(problem) = self.try_update(&mut Record::default()) {
            log::debug!("{problem}");
        }
    }

    fn try_update(&self, record: &mut Record) -> Result<(), Problem> {
        if !self.clients.info().is_some_and(|info| info.containerd_store()) {
            return Ok(());
        }
        // Each needed tag is taken off this list, so the tags that remain are the ones to remove.
        let mut unclaimed = self.list()?;
        let needed = record.needed_images().filter(|id| !id.is_empty()).map(str::to_owned);
        for id in needed.collect::<BTreeSet<String>>() {
            if unclaimed.remove(&self.name(&id)).is_none_or(|tagged| tagged.0 != id) {
                self.add(&id, record)?;
            }
        }
        for (name, id) in &unclaimed {
            if let Err(problem) = self.remove(name, id) {
                log::debug!("{name} stays: {problem}");
            }
        }
        Ok(())
    }

    /// Tags an image unless it is gone. Also records whether the image was made on this host, while
    /// the engine still shows that.
    fn add(&self, id: &str, record: &mut Record) -> Result<(), Problem> {
        let Some(image) = self.clients.known_image(id)? else { return Ok(()) };
        if let Err(problem) = tag(self.clients, id, &self.name(id)) {
            return if is_here(self.clients, id)? { Err(problem) } else { Ok(()) };
        }
        // Tagging updates the engine's time of the last tag. If that were later than the recorded
        // build, it would pass for a build by hand that gave the same image.
        for built in record.images.built.values_mut().flatten().filter(|built| built.id == id) {
            built.at = self.clients.clock.now();
        }
        let reference = record.image_pairs().find(|pair| pair.1 == id).map(|pair| parse(pair.0));
        // Only a name without a digest (`is_moving`) can stand for an image that was built or
        // loaded here.
        if let Some(Ok(reference)) = reference
            && reference.is_moving()
            && reference.named().is_some_and(|tag| looks_made_here(self.clients, tag, &image))
        {
            record.images.made_here.insert(id.to_owned());
        }
        Ok(())
    }

    /// Removes a tag, but not its image, which is for `prune_images` to decide. The engine deletes
    /// an image with its last tag, but not if that tag moves away. So a last tag is moved to
    /// another image before it is removed.
    fn remove(&self, name: &str, id: &ImageId) -> Result<(), Problem> {
        let engine = self.clients.engine()?;
        if engine.image(&parse(id.as_str())?)?.is_some_and(|image| image.repo_tags.len() == 1)
            && let Some(other) = self.list()?.into_values().find(|other| other != id)
        {
            tag(self.clients, other.as_str(), name)?;
        }
        untag(self.clients, name)
    }

    /// Lists the tags with their images.
    fn list(&self) -> Result<BTreeMap<String, ImageId>, Problem> {
        let mut tags = BTreeMap::new();
        for image in
            self.clients.engine()?.images_matching(&[format!("{}*", self.prefix)].into())?
        {
            let own = image.repo_tags.into_iter().filter(|name| name.starts_with(&self.prefix));
            tags.extend(own.map(|name| (name, image.id.clone())));
        }
        Ok(tags)
    }

    fn name(&self, id: &str) -> String {
        format!("{}{}", self.prefix, ImageId(id.to_owned()).short())
    }
}
