//! The images that a service runs, as the status shows them.

use chrono::{DateTime, Utc};
use serde::Serialize;

use renew_core::decide::plan::ServiceKey;
use renew_core::decide::version::{VersionChange, name_and_tag};
use renew_core::state::{History, Record};

/// The image of a compose service.
#[derive(Debug, Serialize)]
pub struct ImagePart<'s> {
    /// Its compose project.
    pub(super) project: &'s str,
    /// The compose service that runs it.
    pub compose_service: &'s str,
    /// Its reference in the compose file.
    pub declared: String,
    /// Its id.
    pub running: &'s str,
    /// Its digest in the registry, if that is known.
    digest: Option<&'s str>,
    /// Its [version](updates.md#versions), if it tells one.
    pub version: Option<String>,
    /// The version of the image that it replaced, if that is known and differs.
    pub previous_version: Option<String>,
    /// The address of its release notes, if it names a known forge.
    pub releases: Option<String>,
    /// Its build time, if it has one.
    pub built: Option<DateTime<Utc>>,
    /// Time at which renew deployed it, if the history reaches back so far.
    pub since: Option<DateTime<Utc>>,
}

impl ImagePart<'_> {
    pub(super) fn version_or_tag(&self) -> Option<String> {
        let tag = || Some(name_and_tag(&self.declared).1.to_owned()).filter(|it| !it.is_empty());
        self.version.clone().or_else(tag)
    }

    /// Its version, after the one before if that is known.
    pub fn versions(&self) -> Option<String> {
        let before =
            self.previous_version.as_ref().map(|it| format!("{it} -> ")).unwrap_or_default();
        Some(before + self.version.as_ref()?)
    }
}

/// Lists the images of the release. Those of the containers that a failed change has left take their place.
pub(super) fn list<'s>(record: &'s Record, history: &'s History) -> Vec<ImagePart<'s>> {
    let mut images = Vec::new();
    for (project, past) in &record.projects {
        for (name, known) in &past.services {
            let actions = history.actions_on(project, name).into_iter();
            let with_it =
                actions.take_while(|(_, done)| done.image.now.as_ref() == Some(&known.image_id));
            let first = with_it.last().filter(|(_, done)| done.image.running != done.image.now);
            // Only the comparison with the image before shows that a label is inherited.
            let versions = first
                .and_then(|(_, done)| done.image.versions.as_ref())
                .or(history.versions.get(&known.image_id));
            let VersionChange { from, to, releases } = versions.cloned().unwrap_or_default();
            images.push(ImagePart {
                previous_version: from.filter(|it| to.as_ref().is_some_and(|to| to != it)),
                version: to,
                releases,
                project,
                compose_service: name,
                declared: record.hide_secrets(&known.image),
                running: &known.image_id,
                digest: known.image_digests.first().and_then(|name| name.rsplit('@').next()),
                built: history.built.get(&known.image_id).copied(),
                since: first.map(|(entry, _)| entry.at),
            });
        }
    }
    let mut previous = None;
    for seen in history.seen.iter().flat_map(|seen| &seen.images) {
        let ServiceKey { project, service: name } = &seen.service;
        let at = images.iter().position(|it| it.project == project && it.compose_service == name);
        let is_second = previous.replace(&seen.service) == Some(&seen.service);
        let released = at.filter(|_| !is_second).map(|at| images.remove(at));
        let at = at.map(|at| at + usize::from(is_second));
        let made = history.actions_on(project, name).into_iter();
        let made = made.take_while(|(_, done)| done.image.now.as_ref() == Some(&seen.id));
        let part = released.filter(|part| part.running == seen.id).unwrap_or(ImagePart {
            project,
            compose_service: name,
            declared: seen.declared.clone(),
            running: &seen.id,
            digest: None,
            version: None,
            previous_version: None,
            releases: None,
            built: None,
            since: made.last().map(|(entry, _)| entry.at),
        });
        images.insert(at.unwrap_or(images.len()), part);
    }
    images
}
