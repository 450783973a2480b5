//! Lists the devices that a compose service asks for, so that checks can find a missing device or
//! driver before the old container is removed.

use serde_json::Value;

use super::dollars::plain;

/// Lists the host side of each entry of `devices`: a path or a CDI name.
pub fn device_sources(declared: &Value) -> impl Iterator<Item = String> {
    declared["devices"].as_array().into_iter().flatten().map(|device| {
        let source = device["source"].as_str().or(device.as_str()).unwrap_or_default();
        plain(source.split(':').next().unwrap_or_default())
    })
}

/// Lists the entries of `devices` that are names of the container device interface (CDI), as in
/// `nvidia.com/gpu=all`.
pub fn named_devices(declared: &Value) -> impl Iterator<Item = String> {
    device_sources(declared).filter(|name| !name.starts_with('/') && name.contains('='))
}

/// Lists the device requests under the key `deploy`.
pub fn reserved(declared: &Value) -> impl Iterator<Item = &Value> {
    declared["deploy"]["resources"]["reservations"]["devices"].as_array().into_iter().flatten()
}
