//! All settings of a container as the engine shows them, for a comparison with a compose file.

use serde_json::Value;

use crate::docker::engine::client::{Engine, parse_version};
use crate::docker::engine::error::EngineError;
use crate::docker::engine::types::Container;

/// The inspections of a container and of its image. It has no `Debug`, which would print secrets.
pub struct Shown {
    pub container: Value,
    pub image: Value,
    /// The description of the engine, which says what its kernel can limit.
    pub engine: Value,
    /// The version of the API in use.
    pub api: (u32, u32),
}

impl Shown {
    /// Inspects a container and its image; `None` if the container is gone. An image that is gone
    /// shows nothing.
    pub fn read(engine: &Engine, listed: &Container) -> Result<Option<Shown>, EngineError> {
        let container =
            engine.read_optional(&format!("/containers/{}/json", listed.id.as_str()))?;
        let Some(container) = container else { return Ok(None) };
        let image = engine.read_optional(&format!("/images/{}/json", listed.image_id.as_str()))?;
        Ok(Some(Shown {
            container,
            image: image.unwrap_or_default(),
            // A proxy of the socket may withhold it.
            engine: engine.read("/info").unwrap_or_default(),
            api: parse_version(engine.api_version()).unwrap_or_default(),
        }))
    }

    /// The name under which compose asked for the image.
    pub fn image_ref(&self) -> &str {
        self.container["Config"]["Image"].as_str().unwrap_or_default()
    }

    /// The number of its requests for GPUs and CDI devices.
    pub fn device_requests(&self) -> usize {
        self.container["HostConfig"]["DeviceRequests"].as_array().map_or(0, Vec::len)
    }
}
