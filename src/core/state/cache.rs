//! The cached model of a stack, so that an unchanged stack costs no compose process. Losing the
//! cache costs one resolve.

pub mod folder_files;
pub mod input_set;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use chrono::{DateTime, TimeDelta, Utc};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::images::builds::Recipe;
use super::record::settings::SettingsPlaces;
use input_set::InputSet;
use renew_base::sys::disk::fs::Stamp;

/// Age at which a cached model expires.
const AGE_HOURS_MAX: i64 = 24;

/// One resolved stack. Holds secrets: its file is private.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Resolved {
    /// SHA-256 of everything known beforehand: files, flags, environment, compose itself.
    pub key: String,
    /// The part of the commit that it depends on.
    #[serde(rename = "footprint", default)]
    pub input_set: InputSet,
    /// The identity of the stack in the configuration.
    #[serde(default)]
    pub spec: String,
    /// Time of the resolve.
    pub made_at: DateTime<Utc>,
    /// The model as compose printed it, with the paths of the real tree.
    pub model: Value,
    /// All compose services of the files, those of inactive profiles included.
    pub services: BTreeSet<String>,
    /// The version of compose that made it.
    pub compose_version: String,
    /// The identity of the compose executable that has this version.
    #[serde(default)]
    pub compose: String,
    /// Files of the repository that compose read: path and object id.
    pub tracked: BTreeMap<String, String>,
    /// Other files that compose read, or would have read if they existed: path and stamp.
    pub untracked: Vec<(PathBuf, Stamp)>,
    /// SHA-256 of the secret env file that it was made with.
    #[serde(default)]
    pub env_sha256: Option<String>,
    /// Mounted, config and secret sources inside the repository: path and object id.
    pub sources: BTreeMap<String, String>,
    /// The submodules that contain any of these files or sources.
    #[serde(default)]
    pub submodules: BTreeSet<String>,
    /// Mounted paths that contain files in git's large file storage.
    #[serde(default)]
    pub large: BTreeSet<String>,
    /// For sources that lead into the repository through links, and for seccomp profiles: the links
    /// and their targets. `None` in the cache of an older renew.
    #[serde(default)]
    pub behind: Option<BTreeMap<String, BTreeSet<String>>>,
    /// Repository paths that the compose files name, and the links on the way: path and object id.
    /// `None` in the cache of an older renew.
    #[serde(default)]
    pub named: Option<BTreeMap<String, String>>,
    /// Paths outside the commit that files and links lead to, by compose service; the empty name
    /// stands for all. Collected only for a service with `contained`.
    #[serde(default)]
    pub reached: Option<BTreeMap<String, BTreeSet<String>>>,
    /// The paths at which compose may have read a file of the host, existing or not, in the same form.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub host_inputs: BTreeMap<String, BTreeSet<String>>,
    /// Host paths in the model that pass through a link of the commit, with their real paths.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub linked: BTreeMap<String, String>,
    /// True if paths were redirected into the export, so that compose may read other files when it
    /// is given the working tree.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_redirected: bool,
    /// True if the compose files name a `label_file` and the model does not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hides_label_files: bool,
    /// The paths and names of the model that messages show whole.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub places: BTreeSet<String>,
    /// True if the compose files name a `gw_priority`, which an older compose leaves out of the model.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub names_gw_priority: bool,
    /// The sources of each compose service that has a `build:` section.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub recipes: BTreeMap<String, Recipe>,
    /// `DOCKER_DEFAULT_PLATFORM`, if an env file of the stack sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_platform: Option<String>,
    /// The places of `x-renew` in its files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<SettingsPlaces>,
    /// The commit, if its files name [`Resolved::COMMIT`]. It then holds for no other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The warnings that compose printed.
    pub warnings: Vec<String>,
    /// The unset variables that each compose service uses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unset: BTreeMap<String, Vec<UnsetVariable>>,
    /// The files from which each compose service takes values that are still encrypted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub encrypted: BTreeMap<String, BTreeSet<String>>,
    /// The files of the repository whose plain text compose was given.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub decrypted: BTreeSet<String>,
    /// The files of sops in the repository that each compose service gets as ciphertext.
    #[serde(rename = "sealed", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub encrypted_files: BTreeMap<String, EncryptedFiles>,
    /// The place of the plain text of each such file that containers get decrypted.
    #[serde(rename = "opened", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub plain_places: BTreeMap<String, PathBuf>,
    /// SHA-256 of the settings for decrypting that it was made with; empty if there were none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub decryption: String,
    /// Values in the model that must not appear in output.
    #[serde(default)]
    pub secrets: BTreeSet<String>,
}

/// The files of sops that one compose service gets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptedFiles {
    /// Those that its containers get, under `secrets`, `configs` or `volumes`.
    pub secrets: BTreeSet<String>,
    /// Those that its build gets.
    pub others: BTreeSet<String>,
}

/// A variable without a value or a default, as one compose service uses it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnsetVariable {
    /// SHA-256 of its name, which may be a part of a password.
    pub id: String,
    /// Its name, or its place in an env file, for messages.
    pub label: String,
    /// The values that it is a part of, as JSON pointers into the definition.
    pub places: BTreeSet<String>,
    /// True if it is a part of a mount path, a password or a secret.
    pub is_vital: bool,
}

impl Resolved {
    /// The variable in which compose files get the id of their commit.
    pub const COMMIT: &str = "RENEW_COMMIT";

    /// That variable, for compose.
    pub fn variables_of(commit: Option<&String>) -> BTreeMap<String, String> {
        commit.iter().map(|id| (Resolved::COMMIT.to_owned(), (*id).clone())).collect()
    }

    /// The compose files of its `spec`, from the root of the working tree. They are the first list in
    /// that text, which reads as JSON unless a name has unprintable characters.
    pub fn files(&self) -> Vec<PathBuf> {
        let list = self.spec.trim_start_matches(|c| c != '[');
        Vec::deserialize(&mut serde_json::Deserializer::from_str(list)).unwrap_or_default()
    }

    /// Returns true if the key and the untracked files are unchanged, and the model has not expired.
    /// A model from the future, after the clock stepped back, counts as expired.
    pub fn is_valid(&self, key: &str, now: DateTime<Utc>) -> bool {
        let age = now - self.made_at;
        self.key == key
            && age >= TimeDelta::zero()
            && age < TimeDelta::hours(AGE_HOURS_MAX)
            && self.plain_places.values().all(|path| path.is_file())
            && self.untracked.iter().all(|(path, stamp)| Stamp::of(path) == *stamp)
    }
}
