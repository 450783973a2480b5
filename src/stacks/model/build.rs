//! Reads the `build:` section of a resolved compose service: its contexts, Dockerfile and
//! arguments.
//!
//! To tell whether an image has to be built again, renew keeps a hash or git object id for each
//! input of the build. Such an input is called a part, and the constants here name the parts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::variables::plain;
use crate::model::views::ServiceView;
use renew_base::maps::IntoMap;
use renew_base::sys::disk::path::normal;
use renew_core::decide::plan::Builder;

/// The name of the part that is the main context.
pub const CONTEXT: &str = "context";
/// The name of the part that is the Dockerfile.
pub const DOCKERFILE: &str = "dockerfile";
/// The name of the part that excludes files for this Dockerfile alone.
pub const OWN_IGNORE: &str = "dockerfile.dockerignore";
/// The name of the part that excludes files for the whole context.
pub const CONTEXT_IGNORE: &str = "dockerignore";
/// The key of a Dockerfile that stands in the section.
pub(crate) const INLINE: &str = "dockerfile_inline";
/// The key of the other contexts. Their parts are named `additional_contexts.NAME`.
pub const MORE_CONTEXTS: &str = "additional_contexts";

/// A resolved `build:` section.
#[derive(Clone, Copy)]
pub struct Section<'m>(pub(crate) &'m Value);

/// The one from whom the image of a `build:` section comes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Supplier {
    Builder(Builder),
    /// The section is for somebody else, such as CI, and the image is pulled like any other.
    Registry,
}

/// The content of a context.
#[derive(Debug, PartialEq, Eq)]
pub enum BuildContext {
    /// A folder of this host.
    Folder(PathBuf),
    /// An image, by its reference.
    Image(String),
    /// The image of another compose service.
    Service(String),
    /// An address that the builder fetches.
    Remote(String),
}

impl<'m> Section<'m> {
    /// Returns the `build:` section of a compose service, unless the image is pulled in spite of
    /// it. That is so if the compose service has an image name and an explicit `pull_policy` that
    /// pulls.
    pub fn of(service: ServiceView<'m>) -> Option<Section<'m>> {
        let policy = service.pull_policy().unwrap_or_default();
        let is_pulled = service.image().is_some() && !["", "never", "build"].contains(&policy);
        (service.0["build"].is_object() && !is_pulled).then_some(Section(&service.0["build"]))
    }

    /// Returns true if the files say that a compose service is to be built: it has no `image:`, or
    /// must not be pulled.
    pub fn is_only_source_of(service: ServiceView<'_>) -> bool {
        service.image().is_none() || matches!(service.pull_policy(), Some("build" | "never"))
    }

    /// The main context.
    pub fn context(self) -> BuildContext {
        BuildContext::read(&self.0[CONTEXT])
    }

    /// The additional contexts, by name.
    pub fn more_contexts(self) -> impl Iterator<Item = (&'m String, BuildContext)> {
        let all = self.0[MORE_CONTEXTS].as_object().into_iter().flatten();
        all.map(|(name, context)| (name, BuildContext::read(context)))
    }

    /// The path of the Dockerfile, if that is a file of this host.
    pub fn dockerfile(self) -> Option<PathBuf> {
        let BuildContext::Folder(folder) = self.context() else { return None };
        let name = self.text(DOCKERFILE).unwrap_or_else(|| "Dockerfile".to_owned());
        self.inline().is_none().then(|| normal(&folder.join(name)))
    }

    /// The text of `dockerfile_inline`.
    pub fn inline(self) -> Option<String> {
        self.text(INLINE)
    }

    /// The stage to build.
    pub fn target(self) -> Option<String> {
        self.text("target")
    }

    /// The arguments that have a value.
    pub fn arguments(self) -> BTreeMap<String, String> {
        let all = self.0["args"].as_object().into_iter().flatten();
        all.filter_map(|(name, value)| Some((name.clone(), plain(value.as_str()?)))).into_map()
    }

    /// The further names of the image.
    pub fn tags(self) -> impl Iterator<Item = String> {
        self.0["tags"].as_array().into_iter().flatten().filter_map(Value::as_str).map(plain)
    }

    fn text(self, key: &str) -> Option<String> {
        self.0[key].as_str().filter(|text| !text.is_empty()).map(plain)
    }
}

impl BuildContext {
    fn read(value: &Value) -> BuildContext {
        let text = plain(value.as_str().unwrap_or_default());
        match (text.strip_prefix("docker-image://"), text.strip_prefix("service:")) {
            (Some(image), _) => BuildContext::Image(image.to_owned()),
            (_, Some(name)) => BuildContext::Service(name.to_owned()),
            _ if text.starts_with('/') => BuildContext::Folder(normal(Path::new(&text))),
            _ => BuildContext::Remote(text),
        }
    }
}

/// The name of the part that is an additional context.
pub fn context_part(name: &str) -> String {
    format!("{MORE_CONTEXTS}.{name}")
}
