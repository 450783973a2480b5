//! The compose projects and compose services of a release, as records store them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::decide::plan::{MountSource, Resource, ServiceKey};
use crate::state::storage::file::is_zero;
use renew_base::sys::net::ports::InnerPorts;

/// The compose projects of a release, by name.
pub type Projects = BTreeMap<String, ProjectRecord>;

/// One compose project of a release.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ProjectRecord {
    /// SHA-256 per top-level network and volume.
    #[serde(default)]
    pub topology: BTreeMap<Resource, String>,
    /// By compose service.
    #[serde(default)]
    pub services: BTreeMap<String, ServiceRecord>,
}

/// One compose service of a release.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ServiceRecord {
    /// The image reference as declared.
    pub image: String,
    /// The id of the image that its containers were made from.
    pub image_id: String,
    /// The registries' names of that image: `NAME@DIGEST`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub image_digests: BTreeSet<String>,
    /// SHA-256 of the definition.
    pub definition_sha256: String,
    /// The definition itself, secrets included.
    pub definition: Value,
    /// Object id per mounted path of the repository.
    #[serde(default)]
    pub files: BTreeMap<String, String>,
    /// True if `files` covers executable bits, link targets and indirect mounts, and the definition
    /// covers the content of variables. The key changes whenever more is covered, so that the
    /// entries of an older renew are completed.
    #[serde(default, rename = "whole_2", skip_serializing_if = "is_zero")]
    pub whole: bool,
    /// A commit that has these files; empty for the commit of the whole record.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub commit: String,
    /// SHA-256 of the secret env file that its containers were made with, or first seen with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_sha256: Option<String>,
    /// The variables that were unset in the definition, by [`crate::state::UnsetVariable::id`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unset: BTreeSet<String>,
    /// Number of declared containers.
    pub replicas: u32,
    /// True for a one-shot that had finished when this was written.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub completed: bool,
    /// The containers that renew made or adopted.
    #[serde(default)]
    pub containers: BTreeSet<String>,
    /// Values of compose's own config-hash label that mean this definition.
    #[serde(default)]
    pub labels: BTreeSet<String>,
    /// Networks of the definition that the containers were not attached to at the takeover.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub apart: BTreeSet<String>,
    /// SHA-256 of the inputs from which compose resolved the definition.
    #[serde(default)]
    pub inputs: String,
    /// The version of compose that resolved it.
    #[serde(default)]
    pub compose_version: String,
    /// The origin of containers that were not created as git declares.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlike: Option<Unlike>,
    /// The project directory of its containers, if that is none of the configuration's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elsewhere: Option<String>,
    /// The host paths that such containers mount, without links, by their path in the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub binds_elsewhere: BTreeMap<String, String>,
    /// The host paths and volumes that its containers mount although git would give them others, by their
    /// path in the container.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub mounted_otherwise: BTreeMap<String, String>,
    /// The ports on which this version has listened, once `verify.ports` has looked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listened: Option<Listened>,
    /// True for an orphan that may be removed. One that an earlier renew has kept lacks this until
    /// somebody accepts its removal.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub may_go: bool,
    /// A note for the plan, set if this run saw the compose service for the first time.
    #[serde(skip)]
    pub first_seen: Option<String>,
}

/// The ports on which the containers of a compose service were seen to listen.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Listened {
    /// Those that were their own.
    pub own: InnerPorts,
    /// Those of a shared network that were theirs or a sibling's.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub shared: InnerPorts,
    /// The names of those siblings' containers.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub siblings: BTreeSet<String>,
    /// The ports that were open at the end of the version's verification, unless they are the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verified: Option<InnerPorts>,
}

impl Listened {
    /// Its own and the shared ports.
    pub fn all(&self) -> InnerPorts {
        &self.own | &self.shared
    }

    /// The ports that were open at the end of the version's verification.
    pub fn at_verification(&self) -> InnerPorts {
        self.verified.clone().unwrap_or_else(|| self.all())
    }

    /// The ports that were opened only after that, perhaps on demand.
    pub fn late(&self) -> InnerPorts {
        &self.all() - &self.at_verification()
    }

    /// The same, for a version that had these `ports` open at the end of its verification.
    #[must_use]
    pub fn verified_with(self, ports: InnerPorts) -> Listened {
        Listened { verified: (ports != self.all()).then_some(ports), ..self }
    }
}

/// The origin of containers that renew took over and that no known commit declares.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unlike {
    /// A phrase that continues "was made". Contains no values.
    pub how: String,
    /// SHA-256 of git's definition at the takeover. There is no drift while git keeps it.
    pub declared_sha256: String,
}

/// Lists the compose services of all `projects`.
pub(in crate::state) fn services(
    projects: &Projects,
) -> impl Iterator<Item = (ServiceKey, &ServiceRecord)> {
    projects.iter().flat_map(|(project, past)| {
        past.services.iter().map(|(name, service)| (ServiceKey::new(project, name), service))
    })
}

impl ServiceRecord {
    /// The key of a service's definition that has the id of each image that it mounts, by source.
    pub const MOUNTED_IMAGES: &str = "x-mounted-images";

    /// The key of a job's definition that has its timing.
    pub const JOB: &str = "x-renew-job";

    /// The key with the path of the plain text of an encrypted file, in a bind and in a top-level secret
    /// or config.
    pub const OPENED: &str = "x-opened";

    /// The key with the value of the variable from which a secret or config takes its content.
    pub const VALUE: &str = "x-value";

    /// The end of the id of an executable in [`ServiceRecord::files`].
    pub const PROGRAM: &str = "+x";

    /// The timing of a job; `None` for any other compose service.
    pub fn job_timing(&self) -> Option<&Value> {
        self.definition["service"].get(Self::JOB)
    }

    pub fn is_job(&self) -> bool {
        self.job_timing().is_some()
    }

    /// Lists source and id of the images that its containers mount.
    pub fn mounted_images(&self) -> impl Iterator<Item = (&str, &str)> {
        let all =
            self.definition["service"][Self::MOUNTED_IMAGES].as_object().into_iter().flatten();
        all.filter_map(|(source, id)| Some((source.as_str(), id.as_str()?)))
    }

    /// Lists [`ServiceRecord::mounted_otherwise`] in the planner's terms.
    pub fn other_mounts(&self) -> impl Iterator<Item = (String, MountSource)> {
        self.mounted_otherwise.iter().map(|(target, source)| {
            let kind =
                if source.starts_with('/') { MountSource::Bind } else { MountSource::Volume };
            (target.clone(), kind(source.clone()))
        })
    }

    /// A commit that has its files, in a release of the commit `of_release`.
    pub fn files_commit<'a>(&'a self, of_release: &'a str) -> &'a str {
        if self.commit.is_empty() { of_release } else { &self.commit }
    }

    /// Returns true if definition, image, files and env file are equal, and both or neither use another directory.
    pub fn runs_as(&self, other: &ServiceRecord) -> bool {
        self.definition_sha256 == other.definition_sha256
            && self.image_id == other.image_id
            && self.files == other.files
            && self.env_sha256 == other.env_sha256
            && self.uses_other_directory() == other.uses_other_directory()
    }

    /// Returns true if its containers mount something below the other directory that they come from.
    pub fn uses_other_directory(&self) -> bool {
        let mut sources = self.binds_elsewhere.values().map(Path::new);
        self.elsewhere.as_ref().is_some_and(|other| sources.any(|it| it.starts_with(other)))
    }

    /// What git has declared for it: the reference, the definition and the mounted files.
    pub fn declared(&self) -> (&str, &str, &BTreeMap<String, String>) {
        (&self.image, &self.definition_sha256, &self.files)
    }

    /// The hash of the definition that git is compared with.
    pub fn compared_sha256(&self) -> &str {
        self.unlike.as_ref().map_or(&self.definition_sha256, |unlike| &unlike.declared_sha256)
    }

    /// Returns true if the containers differed from git at the takeover, and git now matches them.
    pub fn runs_as_declared(&self, declared_sha256: &str) -> bool {
        self.unlike.is_some() && self.is_known() && self.definition_sha256 == declared_sha256
    }

    /// Returns true if the definition of the containers is known, so they can be recreated.
    pub fn is_known(&self) -> bool {
        self.unlike.as_ref().is_none_or(|unlike| unlike.declared_sha256 != self.definition_sha256)
    }
}

/// Gives the `projects` of another release the `present` networks, which stay until a run recreates them.
pub fn keep_networks(projects: &mut Projects, present: &Projects) {
    for (name, project) in projects {
        for (key, hash) in project.topology.iter_mut().filter(|(key, _)| key.is_network()) {
            if let Some(now) = present.get(name).and_then(|it| it.topology.get(key)) {
                hash.clone_from(now);
            }
        }
    }
}

/// Gives the compose services of the image `old_id` the image `new_id`, which no registry has.
pub fn replace_image(projects: &mut Projects, old_id: &str, new_id: &str) {
    for past in projects
        .values_mut()
        .flat_map(|it| it.services.values_mut())
        .filter(|past| past.image_id == old_id)
    {
        new_id.clone_into(&mut past.image_id);
        past.image_digests.clear();
    }
}
