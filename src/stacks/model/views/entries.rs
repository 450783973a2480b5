//! The views of the top-level entries of a model or a definition: networks, volumes, configs and
//! secrets. The view of an entry that is not there has no key.

use serde_json::Value;

use super::{given_path, items, members};
use crate::model::dollars::plain;
use renew_base::sys::sha256::sha256;

/// A top-level network.
#[derive(Clone, Copy, PartialEq)]
pub struct NetworkView<'m>(pub(crate) &'m Value);

/// One block of addresses of a network. A text that is not declared is empty.
pub struct AddressBlock<'m> {
    pub subnet: String,
    pub range: String,
    pub gateway: String,
    /// The addresses that are kept for hosts outside the engine.
    pub auxiliary: Vec<&'m str>,
}

impl<'m> NetworkView<'m> {
    /// Returns true if the model has this network.
    pub fn is_declared(self) -> bool {
        !self.0.is_null()
    }

    /// Returns true if it is declared as a mapping, as compose prints every network.
    pub fn has_settings(self) -> bool {
        self.0.is_object()
    }

    pub fn name(self) -> Option<&'m str> {
        self.0["name"].as_str()
    }

    pub fn is_external(self) -> bool {
        self.0["external"] == true
    }

    pub fn driver(self) -> Option<&'m str> {
        self.0["driver"].as_str()
    }

    /// Returns true if the engine hands out its addresses, and no plugin.
    pub fn has_default_ipam(self) -> bool {
        let driver = &self.0["ipam"]["driver"];
        driver.is_null() || driver == "default"
    }

    pub fn address_blocks(self) -> impl Iterator<Item = AddressBlock<'m>> {
        items(&self.0["ipam"]["config"]).map(|block| {
            let [subnet, range, gateway] = ["subnet", "ip_range", "gateway"]
                .map(|key| block[key].as_str().map(plain).unwrap_or_default());
            let auxiliary = members(&block["aux_addresses"]).filter_map(|(_, it)| it.as_str());
            AddressBlock { subnet, range, gateway, auxiliary: auxiliary.collect() }
        })
    }
}

/// A top-level volume.
#[derive(Clone, Copy)]
pub struct VolumeView<'m>(pub(crate) &'m Value);

impl<'m> VolumeView<'m> {
    /// Wraps an entry of a model's `volumes`.
    pub fn new(keys: &'m Value) -> VolumeView<'m> {
        VolumeView(keys)
    }

    pub fn name(self) -> Option<&'m str> {
        self.0["name"].as_str()
    }

    pub fn is_external(self) -> bool {
        self.0["external"] == true
    }

    pub fn driver(self) -> Option<&'m str> {
        self.0["driver"].as_str()
    }

    /// The options of its driver, each with its value if that is a text.
    pub fn driver_options(self) -> impl Iterator<Item = (&'m String, Option<&'m str>)> {
        members(&self.0["driver_opts"]).map(|(key, value)| (key, value.as_str()))
    }

    /// The option `device` of its driver, such as the folder behind it.
    pub(crate) fn device(self) -> Option<&'m str> {
        self.0["driver_opts"]["device"].as_str()
    }

    /// The hash that [`Model::topology`](crate::model::Model::topology) has for it.
    pub fn sha256(self) -> String {
        sha256(&self.0.to_string())
    }
}

/// A top-level config or secret.
#[derive(Clone, Copy)]
pub struct FileView<'m>(pub(crate) &'m Value);

impl<'m> FileView<'m> {
    /// The file of the host that it names.
    pub fn file(self) -> Option<&'m str> {
        self.0["file"].as_str()
    }

    /// The host path that a container gets: that of the plain text, if there is one.
    pub fn given_path(self) -> Option<String> {
        given_path(self.0)
    }
}
