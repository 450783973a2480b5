//! Images, networks and volumes: the resources that containers use. Never asks a registry, creates
//! or disconnects a network, or changes a volume.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Deserialize;
use serde_json::Value;

use super::client::Engine;
use super::containers::PROJECT;
use super::error::EngineError;
use super::types::{BoundVolume, Image, ImageId, NetworkInspected, Platform};
use super::wire;
use crate::docker::digest::Digest;
use crate::docker::reference::{Named, Reference};
use renew_base::maps::IntoMap;
use renew_base::sys::net::http::{Method, escape, escape_path};

/// The way by which an image came to this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImageOrigin {
    Pulled,
    Built,
    /// By `docker load`.
    Loaded,
    /// Unknown, and it may have parts that only a registry has, such as other platforms.
    Partial,
}

/// A named volume.
pub struct Volume {
    /// Its folder on the engine's host; `None` if it has another driver than the local one, or options.
    pub folder: Option<PathBuf>,
}

impl Engine {
    /// The local image a reference names; `None` if there is none.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn image(&self, reference: &Reference) -> Result<Option<Image>, EngineError> {
        let name = match reference {
            Reference::Id(id) => id.to_string(),
            Reference::Named(named) => named.listed(),
        };
        let path = format!("/images/{}/json", escape_path(&name));
        Ok(self.read_optional::<wire::Image>(&path)?.map(Image::from))
    }

    /// The local images of many references: one request for all names, and one more for each that
    /// is an image id or was not found by it.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn images(
        &self,
        references: &[Reference],
    ) -> Result<BTreeMap<Reference, Option<Image>>, EngineError> {
        let listed = self.list_images(references)?;
        let mut found = BTreeMap::new();
        for reference in references {
            if found.contains_key(reference) {
                continue;
            }
            let known = reference.named().and_then(|named| {
                let name = named.listed();
                listed.iter().find(|image| {
                    let mut names = image.repo_tags.iter().chain(&image.repo_digests);
                    names.any(|known| *known == name)
                })
            });
            let image = match known {
                Some(image) => Some(image.clone()),
                None => self.image(reference)?,
            };
            found.insert(reference.clone(), image);
        }
        Ok(found)
    }

    /// Lists the local manifests of an image, one for each pulled platform. Only the containerd
    /// store has them, and only engine 28 and later report them.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn manifests(&self, id: &ImageId) -> Result<Vec<Digest>, EngineError> {
        // Older engines ignore the parameter and omit the list.
        let path = format!("/images/{}/json?manifests=1", escape_path(id.as_str()));
        let found = self.read_optional::<wire::Manifests>(&path)?.unwrap_or_default();
        let here = found.manifests.into_iter().filter(|manifest| manifest.available);
        Ok(here.filter_map(|manifest| Digest::parse(&manifest.descriptor.digest)).collect())
    }

    /// Returns true if two images have the same layers and settings. Their ids may differ by an attestation,
    /// a media type, or the version of the compose that built them.
    pub fn have_same_content(&self, one: &ImageId, other: &ImageId) -> Result<bool, EngineError> {
        let content = |id: &ImageId| {
            self.image_document(id.as_str()).map(|mut image| {
                if let Some(Value::Object(labels)) = image.pointer_mut("/Config/Labels") {
                    labels.retain(|name, _| !name.starts_with("com.docker.compose."));
                }
                ["RootFS", "Config", "Architecture", "Variant"].map(|key| image[key].clone())
            })
        };
        let first = content(one)?;
        Ok(first[0]["Layers"].is_array() && first == content(other)?)
    }

    /// Lists the platforms for which an image is on this host.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn platforms(&self, id: &ImageId) -> Result<Vec<Platform>, EngineError> {
        let image = self.image_document(id.as_str())?;
        let platform = |of: &Value, keys: [&str; 3]| {
            let [os, architecture, variant] = keys.map(|key| of[key].as_str().map(str::to_owned));
            let variant = variant.filter(|variant| !variant.is_empty());
            Some(Platform { os: os?, architecture: architecture?, variant })
        };
        let manifests = image["Manifests"].as_array().into_iter().flatten();
        let here = manifests.filter(|manifest| manifest["Available"] == true).filter_map(|it| {
            platform(&it["ImageData"]["Platform"], ["os", "architecture", "variant"])
        });
        Ok(here.chain(platform(&image, ["Os", "Architecture", "Variant"])).collect())
    }

    /// Tells how an image of the containerd store came here. Only API 1.53 and later know of pulls
    /// and builds.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn origin(&self, id: &ImageId) -> Result<Option<ImageOrigin>, EngineError> {
        let image = self.image_document(id.as_str())?;
        let has = |key: &str| image["Identity"][key].as_array().is_some_and(|all| !all.is_empty());
        let mut manifests = image["Manifests"].as_array().into_iter().flatten();
        let signs = [
            (has("Pull"), ImageOrigin::Pulled),
            (has("Build"), ImageOrigin::Built),
            (
                image["Descriptor"]["annotations"]["io.containerd.image.name"].is_string(),
                ImageOrigin::Loaded,
            ),
            (
                image["Manifests"].is_null() || manifests.any(|it| it["Available"] == false),
                ImageOrigin::Partial,
            ),
        ];
        Ok(signs.into_iter().find_map(|(is_shown, origin)| is_shown.then_some(origin)))
    }

    /// The inspection of an image, or null.
    fn image_document(&self, id: &str) -> Result<Value, EngineError> {
        let path = format!("/images/{}/json?manifests=1", escape_path(id));
        Ok(self.read_optional(&path)?.unwrap_or_default())
    }

    /// The size on disk of the largest local image of a repository.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn largest_of(&self, repository: &Named) -> Result<Option<u64>, EngineError> {
        let listed = self.list_images(&[Reference::Named(repository.clone())])?;
        Ok(listed.iter().map(|image| image.size).max())
    }

    /// Lists the local images of a repository as references with digests.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn digests_of(&self, repository: &Named) -> Result<Vec<Named>, EngineError> {
        let name = repository.familiar_name();
        let listed = self.list_images(&[Reference::Named(repository.clone())])?;
        let mut found = Vec::new();
        for digest in listed.iter().flat_map(|image| &image.repo_digests) {
            if digest.split('@').next() == Some(name.as_str())
                && let Ok(Reference::Named(named)) = Reference::parse(digest)
            {
                found.push(named);
            }
        }
        Ok(found)
    }

    /// The ids of all images, those without a name included.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn image_ids(&self) -> Result<BTreeSet<ImageId>, EngineError> {
        Ok(self.read_images("/images/json")?.into_iter().map(|image| ImageId(image.id)).collect())
    }

    /// All images of the repositories these references name. The filter takes repositories, not
    /// tags: a filter with a tag makes the engine leave the registry digests out.
    pub fn list_images(&self, references: &[Reference]) -> Result<Vec<Image>, EngineError> {
        let names: BTreeSet<String> =
            references.iter().filter_map(Reference::named).map(Named::familiar_name).collect();
        if names.is_empty() {
            return Ok(Vec::new());
        }
        self.images_matching(&names)
    }

    /// All images with a name that matches one of these patterns.
    pub fn images_matching(&self, patterns: &BTreeSet<String>) -> Result<Vec<Image>, EngineError> {
        let filters = serde_json::json!({ "reference": patterns }).to_string();
        let listed = self.read_images(&format!("/images/json?filters={}", escape(&filters)))?;
        Ok(listed.into_iter().map(Image::from).collect())
    }

    /// The containerd store answers 404 for a whole list if one of its images is deleted meanwhile.
    fn read_images(&self, path: &str) -> Result<Vec<wire::Image>, EngineError> {
        const RETRIES: usize = 4;
        let listed = (0..RETRIES).find_map(|_| self.read_optional(path).transpose());
        listed.unwrap_or_else(|| self.read(path))
    }

    /// Protects an image from pruning by creating a container of it that is never started. The
    /// container has no volumes, no network and no compose project.
    ///
    /// # Errors
    /// See [`EngineError`]; a name in use is a conflict.
    pub fn retain_image(&self, image: &Image, name: &str) -> Result<(), EngineError> {
        super::containers::idle::create_holder(self, image, name)
    }

    /// Gives an image a name, which another image loses.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn tag_image(&self, id: &str, name: &Named) -> Result<(), EngineError> {
        let (repository, tag) = (escape(&name.familiar_name()), escape(name.target()));
        let path = format!("/images/{}/tag?repo={repository}&tag={tag}", escape_path(id));
        self.change(Method::Post, &path, Duration::ZERO)
    }

    /// The time at which an image last got a name, even one that it had.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn tagged_at(&self, id: &str) -> Result<Option<DateTime<Utc>>, EngineError> {
        let image = self.read_optional::<Value>(&format!("/images/{}/json", escape_path(id)))?;
        Ok(image.and_then(|image| image["Metadata"]["LastTagTime"].as_str()?.parse().ok()))
    }

    /// Removes one name of an image, and the image with its last name or by its id. Never uses
    /// force, so an image that a container uses stays.
    ///
    /// # Errors
    /// See [`EngineError`]; an image in use is a conflict.
    pub fn remove_image(&self, name_or_id: &str) -> Result<(), EngineError> {
        let path = format!("/images/{}?force=false", escape_path(name_or_id));
        self.change(Method::Delete, &path, Duration::ZERO)
    }

    /// A network by its name, with the running containers in it; `None` if there is none.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn network(&self, name: &str) -> Result<Option<NetworkInspected>, EngineError> {
        let path = format!("/networks/{}", escape(name));
        let found = self.read_optional::<wire::Network>(&path)?.map(NetworkInspected::from);
        // The engine also takes the beginning of an id for a name.
        Ok(found.filter(|network| network.name == name))
    }

    /// Lists all networks of the host, without their containers.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn networks(&self) -> Result<Vec<NetworkInspected>, EngineError> {
        let found: Vec<wire::Network> = self.read("/networks")?;
        Ok(found.into_iter().map(NetworkInspected::from).collect())
    }

    /// Returns the start time of the engine, read from the network `bridge`, which it recreates at
    /// each start (moby `daemon_unix.go`, `initBridgeDriver`). If containers outlived the previous
    /// engine (`live-restore`), this is that engine's start. `None` without such a network.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn started_at(&self) -> Result<Option<DateTime<Utc>>, EngineError> {
        self.network_made_at("bridge")
    }

    /// Returns the time at which the engine first started on its present data, read from the network
    /// `none`, which it makes once and keeps there. `None` without such a network.
    pub fn installed_at(&self) -> Result<Option<DateTime<Utc>>, EngineError> {
        self.network_made_at("none")
    }

    fn network_made_at(&self, name: &str) -> Result<Option<DateTime<Utc>>, EngineError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Made {
            created: DateTime<Utc>,
        }
        Ok(self.read_optional::<Made>(&format!("/networks/{name}"))?.map(|it| it.created))
    }

    /// Returns true if a volume has this name.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn has_volume(&self, name: &str) -> Result<bool, EngineError> {
        let path = format!("/volumes/{}", escape(name));
        Ok(self.read_optional::<serde::de::IgnoredAny>(&path)?.is_some())
    }

    /// The labels of a volume; `None` if there is no volume of this name.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn volume_labels(
        &self,
        name: &str,
    ) -> Result<Option<BTreeMap<String, String>>, EngineError> {
        let found = self.read_optional::<wire::Volume>(&format!("/volumes/{}", escape(name)))?;
        Ok(found.map(|volume| volume.labels))
    }

    /// Finds a volume.
    pub fn volume(&self, name: &str) -> Result<Option<Volume>, EngineError> {
        let found = self.read_optional::<wire::Volume>(&format!("/volumes/{}", escape(name)))?;
        Ok(found.map(|volume| {
            let is_plain = volume.driver == "local" && volume.options.is_empty();
            Volume { folder: is_plain.then(|| volume.mountpoint.into()) }
        }))
    }

    /// The path of the host that a volume binds; `None` for any other volume, and a missing one.
    pub fn bound_path(&self, name: &str) -> Result<Option<PathBuf>, EngineError> {
        let found = self.read_optional::<wire::Volume>(&format!("/volumes/{}", escape(name)))?;
        let options = found.map(|volume| volume.options).unwrap_or_default();
        let mut flags = options.get("o").into_iter().flat_map(|flags| flags.split(','));
        let binds = flags.any(|flag| ["bind", "rbind"].contains(&flag.trim()));
        Ok(options.get("device").filter(|_| binds).map(|device| Path::new("/").join(device)))
    }

    /// The `driver` and each of the `driver_opts` of all volumes, by name, under their keys in a compose file.
    pub fn volume_settings(
        &self,
    ) -> Result<BTreeMap<String, BTreeMap<String, String>>, EngineError> {
        let volumes = self.read::<wire::Volumes>("/volumes")?.volumes.into_iter().map(|volume| {
            let options = volume.options.into_iter();
            let options = options.map(|(key, value)| (format!("driver_opts.{key}"), value));
            (volume.name, options.chain([("driver".to_owned(), volume.driver)]).into_map())
        });
        Ok(volumes.into_map())
    }

    /// The `device` of each volume that has one, read as a path of the host.
    pub fn bound_paths(&self) -> Result<BTreeMap<String, PathBuf>, EngineError> {
        let mut paths = BTreeMap::new();
        for volume in self.read::<wire::Volumes>("/volumes")?.volumes {
            if let Some(device) = volume.options.get("device") {
                paths.insert(volume.name, Path::new("/").join(device));
            }
        }
        Ok(paths)
    }

    /// The volumes of compose projects that have a `device`, read as a path of the host.
    ///
    /// # Errors
    /// See [`EngineError`].
    pub fn bound_volumes(&self) -> Result<Vec<BoundVolume>, EngineError> {
        let mut bound = Vec::new();
        for mut volume in self.read::<wire::Volumes>("/volumes")?.volumes {
            // The engine resolves a relative path against the root.
            let device = volume.options.get("device").map(|device| Path::new("/").join(device));
            if let (Some(project), Some(device)) = (volume.labels.remove(PROJECT), device) {
                bound.push(BoundVolume { name: volume.name, project, device });
            }
        }
        Ok(bound)
    }

    /// Removes a network, by id. One with a running container in it stays.
    ///
    /// # Errors
    /// See [`EngineError`]; one in use is refused.
    pub fn remove_network(&self, id: &str) -> Result<(), EngineError> {
        self.change(Method::Delete, &format!("/networks/{}", escape(id)), Duration::ZERO)
    }
}

#[cfg(test)]
mod tests;
