//! The views of what a compose service lists: mounts, ports, networks and requests for devices.

use serde_json::Value;

use super::{given_path, texts};
use crate::model::spelling::CREATE_HOST_PATH;

/// An entry of the `volumes` of a compose service.
#[derive(Clone, Copy)]
pub struct MountView<'m>(pub(crate) &'m Value);

/// The `type` of a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MountKind<'m> {
    Bind,
    Volume,
    Image,
    /// Any other, such as `tmpfs`. The name is empty if the mount has no type.
    Other(&'m str),
}

/// What a bind says about a source that does not exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HostPathCreation {
    Wanted,
    Refused,
    /// The bind has options, and compose has left this one out as its default.
    Omitted,
    /// The bind has no options at all.
    NoOptions,
}

impl<'m> MountView<'m> {
    pub fn kind(self) -> MountKind<'m> {
        match self.type_name() {
            "bind" => MountKind::Bind,
            "volume" => MountKind::Volume,
            "image" => MountKind::Image,
            other => MountKind::Other(other),
        }
    }

    /// The `type` as it is written. It is empty if there is none.
    pub(crate) fn type_name(self) -> &'m str {
        self.0["type"].as_str().unwrap_or_default()
    }

    /// A path of the host, the key of a top-level volume, or an image.
    pub fn source(self) -> Option<&'m str> {
        self.0["source"].as_str()
    }

    /// The path in the container.
    pub fn target(self) -> Option<&'m str> {
        self.0["target"].as_str()
    }

    pub fn is_read_only(self) -> bool {
        self.0["read_only"] == true
    }

    /// The host path that a container gets from a bind: that of the plain text, if there is one.
    pub fn given_path(self) -> Option<String> {
        given_path(self.0)
    }

    pub fn host_path_creation(self) -> HostPathCreation {
        let options = &self.0["bind"];
        match options[CREATE_HOST_PATH].as_bool() {
            Some(true) => HostPathCreation::Wanted,
            Some(false) => HostPathCreation::Refused,
            None if options.is_null() => HostPathCreation::NoOptions,
            None => HostPathCreation::Omitted,
        }
    }
}

/// An entry of the `ports` of a compose service.
#[derive(Clone, Copy)]
pub struct PortView<'m>(pub(super) &'m Value);

impl<'m> PortView<'m> {
    /// The port of the host, or a range such as `9000-9001`.
    pub fn published(self) -> Option<&'m str> {
        self.0["published"].as_str()
    }

    /// The port in the container.
    pub(crate) fn target(self) -> Option<u64> {
        self.0["target"].as_u64()
    }

    pub(crate) fn protocol(self) -> &'m str {
        self.0["protocol"].as_str().unwrap_or("tcp")
    }

    pub(crate) fn host_ip(self) -> Option<&'m str> {
        self.0["host_ip"].as_str()
    }
}

/// The options with which a compose service joins one network.
#[derive(Clone, Copy)]
pub struct EndpointView<'m>(pub(crate) &'m Value);

impl<'m> EndpointView<'m> {
    /// Its fixed IPv4 address and its fixed IPv6 address.
    pub fn ip_addresses(self) -> impl Iterator<Item = &'m str> {
        ["ipv4_address", "ipv6_address"].into_iter().filter_map(move |key| self.0[key].as_str())
    }

    pub(super) fn aliases(self) -> impl Iterator<Item = &'m str> {
        texts(&self.0["aliases"])
    }
}

/// A request for devices, under `gpus` or `deploy`.
#[derive(Clone, Copy)]
pub struct DeviceRequest<'m>(pub(super) &'m Value);

impl<'m> DeviceRequest<'m> {
    pub fn driver(self) -> Option<&'m str> {
        self.0["driver"].as_str()
    }

    pub fn device_ids(self) -> impl Iterator<Item = &'m str> {
        texts(&self.0["device_ids"])
    }

    pub fn capabilities(self) -> impl Iterator<Item = &'m str> {
        texts(&self.0["capabilities"])
    }
}
