//! The sources of built images: as a commit has them, and as they were for each image on this host.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

/// A hash or a git object id for each part of a build: `context`, `dockerfile`, `args` and so on.
/// The parts have no paths, so that a moved folder is the same build.
pub type BuildParts = BTreeMap<String, String>;

/// The id and the registry digests of each base image that is known, by reference.
pub type BaseImages = BTreeMap<String, BTreeSet<String>>;

/// Everything that a commit contributes to the image of one compose service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recipe {
    /// The parts that decide about the image.
    pub parts: BuildParts,
    /// The paths of the parts that are in the commit, behind any links. The root is empty.
    pub paths: BTreeMap<String, String>,
    /// The references of its base images.
    pub bases: BTreeSet<String>,
    /// The further names of its image.
    pub tags: Vec<String>,
    /// Sources whose changes go unnoticed, in words.
    pub unfollowed: Vec<String>,
}

/// An image on this host, with the sources that it was built from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuiltImage {
    /// Its id.
    pub id: String,
    /// As [`Recipe::parts`].
    pub parts: BuildParts,
    /// As [`Recipe::tags`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// Its base images.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub bases: BaseImages,
    /// The time at which renew built it, or first saw it.
    pub at: DateTime<Utc>,
    /// A commit that has its sources; empty if none is known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub commit: String,
    /// The hash of its sources and those of its own base images; empty if they are unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub lineage: String,
    /// True if renew has built it, and so from nothing but a commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_from_git: bool,
}

impl Recipe {
    /// The record of an image that has this recipe.
    pub fn built(&self, id: String, bases: BaseImages, at: DateTime<Utc>) -> BuiltImage {
        let (commit, lineage, is_from_git) = Default::default();
        BuiltImage {
            id,
            parts: self.parts.clone(),
            tags: self.tags.clone(),
            bases,
            at,
            commit,
            lineage,
            is_from_git,
        }
    }

    /// The parts that decide about the files and settings of the image.
    pub fn content(&self) -> BuildParts {
        const PROCEDURE: [&str; 5] = ["tags", "pull", "no_cache", "cache_from", "cache_to"];
        let mut parts = self.parts.clone();
        parts.retain(|part, _| !PROCEDURE.contains(&part.as_str()));
        parts
    }

    /// Names the parts that differ from those of an earlier build, by their paths if they have any.
    pub fn changes_since(&self, earlier: &BuildParts) -> BTreeSet<String> {
        let all = self.parts.keys().chain(earlier.keys());
        let changed = all.filter(|part| self.parts.get(*part) != earlier.get(*part));
        let names = changed.map(|part| match self.paths.get(part) {
            Some(path) if path.is_empty() => "the files of the repository".to_owned(),
            Some(path) if part.contains("context") => format!("{path}/"),
            Some(path) => path.clone(),
            None => format!("build.{part}"),
        });
        names.collect()
    }
}
