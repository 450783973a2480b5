//! Drafts the compose file with which renew builds one image: the `build:` section of one compose
//! service, with other paths and base images than the model has.

use serde_json::{Map, Value, json};

use super::build::{CONTEXT, DOCKERFILE, INLINE, MORE_CONTEXTS, Section};
use super::dollars::{escaped, plain};
use super::views::FileView;
use super::{Model, referred};

/// A copy of a `build:` section and of its secrets. The methods take and give plain texts.
pub struct BuildFile<'m> {
    model: Model<'m>,
    build: Value,
    secrets: Map<String, Value>,
}

impl<'m> BuildFile<'m> {
    /// Copies a `section` of a `model` without its `tags`. Those are public names, which the image
    /// gets later, together with its own name.
    pub fn new(model: Model<'m>, section: Section<'_>) -> BuildFile<'m> {
        let mut build = section.0.as_object().cloned().unwrap_or_default();
        build.remove("tags");
        let keys = referred(&section.0["secrets"]).into_iter();
        let secrets = keys.map(|key| (key.clone(), model.top("secrets", &key).clone())).collect();
        BuildFile { model, build: Value::Object(build), secrets }
    }

    /// Keeps the builder from asking a registry for base images that are here.
    pub fn drop_pull(&mut self) {
        self.remove("pull");
    }

    pub fn set_context(&mut self, path: &str) {
        self.build[CONTEXT] = escaped(path);
    }

    /// Gives the additional context `name` a path or an address.
    pub fn set_more_context(&mut self, name: &str, source: &str) {
        self.build[MORE_CONTEXTS][name] = escaped(source);
    }

    /// Names the file of the Dockerfile.
    pub fn set_dockerfile(&mut self, path: &str) {
        self.build[DOCKERFILE] = escaped(path);
    }

    /// Takes away a Dockerfile that stands in the section.
    pub fn drop_inline_dockerfile(&mut self) {
        self.remove(INLINE);
    }

    /// Gives each secret that is a file the path that `moved` returns for it, if any.
    pub fn move_secrets(&mut self, mut moved: impl FnMut(&str) -> Option<String>) {
        for secret in self.secrets.values_mut() {
            if let Some(path) = FileView(secret).file().and_then(|file| moved(&plain(file))) {
                secret["file"] = escaped(&path);
            }
        }
    }

    /// The model in which the compose service `name` builds `image`.
    pub fn into_model(self, name: &str, image: &str) -> Value {
        let mut service = json!({ "image": image, "build": self.build });
        if let Some(platform) = self.model.service(name).and_then(|it| it.0.get("platform")) {
            service["platform"] = platform.clone();
        }
        json!({ "services": { name: service }, "secrets": self.secrets })
    }

    fn remove(&mut self, key: &str) {
        self.build.as_object_mut().map(|keys| keys.remove(key));
    }
}
