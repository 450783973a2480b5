//! The networks of a service: whose they are, and whether they are made of something of the host. Allows nothing.

use serde_json::Value;

use super::{Asks, list, members, text};
use crate::config::value::choice::Thing;
use crate::reconcile::model::{Model, referred};

/// Options that are about the new bridge alone. Others name one that is there, or open its ports.
const HARMLESS: &[&str] = &[
    "com.docker.network.bridge.enable_icc",
    "com.docker.network.bridge.enable_ip_masquerade",
    "com.docker.network.bridge.host_binding_ipv4",
    "com.docker.network.container_iface_prefix",
    "com.docker.network.driver.mtu",
    "com.docker.network.enable_ipv4",
    "com.docker.network.enable_ipv6",
];

impl Asks {
    pub(super) fn networks(&mut self, value: &Value, model: Model<'_>) {
        for (_, how) in members(value) {
            self.options(&how["driver_opts"]);
        }
        let listed = list(value).filter_map(Value::as_str).map(str::to_owned);
        for name in referred(value).into_iter().chain(listed) {
            self.one(Thing::Network, &model.real_name("networks", &name));
            for (key, value) in members(model.top("networks", &name)) {
                match key {
                    "name" | "external" | "labels" | "internal" | "attachable" | "enable_ipv4"
                    | "enable_ipv6" => {}
                    "driver" if ["bridge", "null", "none"].contains(&text(value).as_str()) => {}
                    "driver" => self.one(Thing::Driver, &text(value)),
                    "driver_opts" => self.options(value),
                    "ipam" => self.addresses(value),
                    other => self.one(Thing::Key, &format!("networks.{other}")),
                }
            }
        }
    }

    fn options(&mut self, options: &Value) {
        for (key, _) in members(options).filter(|(key, _)| !HARMLESS.contains(key)) {
            self.one(Thing::Option, key);
        }
    }

    /// Who gives the addresses away. Which they are is the network's own.
    fn addresses(&mut self, value: &Value) {
        let driver = text(&value["driver"]);
        if !["", "default"].contains(&driver.as_str()) {
            self.one(Thing::Driver, &driver);
        }
    }
}
