//! Image manifests and indexes, as far as sizes and platforms go. Nothing else of them is read.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::docker::digest::Digest;
use crate::docker::engine::Platform;

/// The accepted media types. Without them a registry may convert a manifest to an older format.
pub(super) const ACCEPTED: [&str; 4] = [
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
];

/// The media types of the configuration of an image. Early tools wrote the last two.
const IMAGE_CONFIGS: [&str; 4] = [
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    "application/octet-stream",
    "",
];

/// One image, or a choice of images by platform.
#[derive(Debug)]
pub enum Manifest {
    Image(ImageManifest),
    Index(ImageIndex),
    /// It has schema 1, which engines no longer pull.
    Obsolete,
}

/// The parts of one image.
#[derive(Debug, Serialize, Deserialize)]
pub struct ImageManifest {
    config: Blob,
    layers: Vec<Blob>,
}

/// Images for several platforms.
#[derive(Debug)]
pub struct ImageIndex {
    manifests: Vec<Choice>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Blob {
    digest: String,
    size: u64,
    #[serde(default, rename = "mediaType", skip_serializing)]
    media_type: String,
}

#[derive(Debug, Deserialize)]
struct Choice {
    digest: String,
    platform: Option<ChoicePlatform>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ChoicePlatform {
    os: String,
    architecture: String,
    variant: String,
}

#[derive(Deserialize)]
struct Raw {
    #[serde(rename = "schemaVersion")]
    schema_version: Option<u64>,
    config: Option<Blob>,
    layers: Option<Vec<Blob>>,
    manifests: Option<Vec<Choice>>,
}

impl Manifest {
    pub fn parse(text: &[u8]) -> Result<Manifest, String> {
        let raw: Raw = serde_json::from_slice(text)
            .map_err(|cause| format!("the manifest is not readable: {cause}"))?;
        match raw {
            Raw { manifests: Some(manifests), .. } => Ok(Manifest::Index(ImageIndex { manifests })),
            Raw { config: Some(config), layers: Some(layers), .. } => {
                Ok(Manifest::Image(ImageManifest { config, layers }))
            }
            Raw { schema_version: Some(1), .. } => Ok(Manifest::Obsolete),
            _ => Err("neither a manifest nor an index".to_owned()),
        }
    }
}

impl ImageManifest {
    /// Returns the download size without the blobs of `others`. A repeated layer counts once.
    pub fn bytes_beside(&self, others: &[ImageManifest]) -> u64 {
        // A manifest may name a hundred thousand layers.
        let mut seen: BTreeSet<&str> = others.iter().flat_map(ImageManifest::digests).collect();
        let mut sum = 0_u64;
        for blob in self.layers.iter().chain([&self.config]) {
            if seen.insert(&blob.digest) {
                sum = sum.saturating_add(blob.size);
            }
        }
        sum
    }

    /// Returns true for something else that a registry may keep under a tag, such as a Helm chart.
    pub(super) fn is_artifact(&self) -> bool {
        !IMAGE_CONFIGS.contains(&self.config.media_type.as_str())
    }

    /// The digest of the image's configuration, unless it is broken.
    pub(super) fn config(&self) -> Option<Digest> {
        Digest::parse(&self.config.digest)
    }

    fn digests(&self) -> impl Iterator<Item = &str> {
        self.layers.iter().chain([&self.config]).map(|blob| blob.digest.as_str())
    }
}

impl ImageIndex {
    /// Returns true if no entry can run on this platform.
    pub fn suits_none(&self, wanted: &Platform) -> bool {
        self.manifests.iter().all(|choice| {
            // An entry without a platform may run anywhere.
            choice.platform.as_ref().is_some_and(|platform| {
                platform.os != wanted.os
                    || !wanted.runs_variant(&platform.architecture, &platform.variant)
            })
        })
    }

    /// The image for a platform: the same variant if there is one, else the first that fits.
    pub fn digest_for(&self, wanted: &Platform) -> Result<Digest, String> {
        let mut fitting = self.manifests.iter().filter_map(|choice| {
            let platform = choice.platform.as_ref()?;
            let fits = platform.os == wanted.os
                && platform.architecture == wanted.architecture
                && wanted.runs_variant(&platform.architecture, &platform.variant);
            fits.then_some((platform.variant.as_str(), choice.digest.as_str()))
        });
        let variant = wanted.variant.as_deref().unwrap_or_default();
        let exact = fitting.clone().find(|(offered, _)| *offered == variant);
        match exact.or_else(|| fitting.next()) {
            Some((_, digest)) => {
                Digest::parse(digest).ok_or_else(|| "the index holds a broken digest".to_owned())
            }
            None => Err(format!("it is not made for {}/{}", wanted.os, wanted.architecture)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Digest, Manifest, Platform};

    fn index(choices: &[(&str, &str, &str, char)]) -> String {
        let list: Vec<_> = choices
            .iter()
            .map(|(os, architecture, variant, digit)| {
                serde_json::json!({"digest": digest(*digit).as_str(), "size": 1,
                    "platform": {"os": os, "architecture": architecture, "variant": variant}})
            })
            .collect();
        serde_json::json!({ "manifests": list }).to_string()
    }

    fn digest(digit: char) -> Digest {
        Digest::parse(&format!("sha256:{}", digit.to_string().repeat(64))).unwrap()
    }

    fn chosen(text: &str, machine: &str) -> Option<Digest> {
        let Manifest::Index(index) = Manifest::parse(text.as_bytes()).unwrap() else {
            panic!("not an index: {text}");
        };
        index.digest_for(&Platform::from_machine("linux", machine)).ok()
    }

    #[test]
    fn the_right_platform() {
        let text = index(&[
            ("unknown", "unknown", "", '0'),
            ("windows", "amd64", "", '1'),
            ("linux", "arm", "v6", '2'),
            ("linux", "arm", "v7", '3'),
            ("linux", "arm64", "v8", '4'),
            ("linux", "amd64", "", '5'),
        ]);
        for (machine, digit) in
            [("x86_64", '5'), ("armv7l", '3'), ("armv6l", '2'), ("aarch64", '4')]
        {
            assert_eq!(chosen(&text, machine), Some(digest(digit)), "{machine}");
        }
        assert_eq!(chosen(&text, "riscv64"), None);
    }

    #[test]
    fn nothing_for_a_platform() {
        let suits_none = |text: &str, machine: &str| {
            let Manifest::Index(index) = Manifest::parse(text.as_bytes()).unwrap() else {
                panic!("not an index: {text}");
            };
            index.suits_none(&Platform::from_machine("linux", machine))
        };
        let small = index(&[("linux", "386", "", '1'), ("unknown", "unknown", "", '2')]);
        let arm = index(&[("linux", "arm", "v7", '1'), ("windows", "amd64", "", '2')]);
        let nameless = format!(r#"{{"manifests": [{{"digest": "{}"}}]}}"#, digest('1').as_str());
        for (text, machine, none) in [
            (&small, "x86_64", false),
            (&small, "aarch64", true),
            (&arm, "aarch64", false),
            (&arm, "x86_64", true),
            (&nameless, "x86_64", false),
        ] {
            assert_eq!(suits_none(text, machine), none, "{text} {machine}");
        }
    }

    #[test]
    fn sizes() {
        let text = r#"{"config":{"digest":"c","size":7},"layers":[{"digest":"a","size":100},
            {"digest":"b","size":20},{"digest":"a","size":100}]}"#;
        let image = |text: &str| match Manifest::parse(text.as_bytes()).unwrap() {
            Manifest::Image(image) => image,
            Manifest::Index(_) | Manifest::Obsolete => panic!("not an image"),
        };
        assert_eq!(image(text).bytes_beside(&[]), 127);
        let other = r#"{"config":{"digest":"d","size":9},"layers":[{"digest":"a","size":100}]}"#;
        assert_eq!(image(text).bytes_beside(&[image(other)]), 27);
        assert_eq!(image(text).bytes_beside(&[image(other), image(text)]), 0);
        for broken in ["", "[]", "{}", r#"{"schemaVersion":2}"#] {
            assert!(Manifest::parse(broken.as_bytes()).is_err(), "{broken}");
        }
    }
}
