//! The stored form of a [`ServiceKey`]: the array `[project, service]`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::decide::plan::ServiceKey;

impl Serialize for ServiceKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (&self.project, &self.service).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for ServiceKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (project, service) = Deserialize::deserialize(deserializer)?;
        Ok(ServiceKey { project, service })
    }
}
