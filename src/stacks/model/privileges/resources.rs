//! Lists the access to the host that the mounts, volumes and networks of a compose service request,
//! for the limits of a `contained` service.
//!
//! Their names do not tell enough: driver options can turn a volume into any host folder or file
//! system, and attach a network to a host interface. This module only lists requests, and allows
//! nothing.

use serde_json::Value;

use super::{Asks, list, members, text};
use crate::model::{Model, referred};
use renew_core::config::value::choice::Thing;

/// Options that affect only the new bridge. Others can name an existing bridge or open its ports.
const HARMLESS_OPTIONS: &[&str] = &[
    "com.docker.network.bridge.enable_icc",
    "com.docker.network.bridge.enable_ip_masquerade",
    "com.docker.network.bridge.host_binding_ipv4",
    "com.docker.network.container_iface_prefix",
    "com.docker.network.driver.mtu",
    "com.docker.network.enable_ipv4",
    "com.docker.network.enable_ipv6",
];

impl Asks {
    pub(super) fn mount(&mut self, mount: &Value, model: Model<'_>) {
        let (kind, source) = match mount.is_object() {
            true => (text(&mount["type"]), text(&mount["source"])),
            false => short(&text(mount)),
        };
        match kind.as_str() {
            "tmpfs" | "image" => {}
            "bind" | "npipe" => self.add(Thing::Path, &source),
            // An anonymous volume belongs to this container alone.
            "" | "volume" if source.is_empty() => {}
            "" | "volume" | "cluster" => self.volume(&source, model),
            other => self.add(Thing::Key, &format!("volumes.{other}")),
        }
    }

    fn volume(&mut self, name: &str, model: Model<'_>) {
        self.add(Thing::Volume, &model.volume_name(name));
        for (key, value) in members(model.top("volumes", name)) {
            match key {
                "name" | "external" | "labels" | "driver_opts" => {}
                "driver" if text(value) == "local" => {}
                "driver" => self.add(Thing::Driver, &text(value)),
                other => self.add(Thing::Key, &format!("volumes.{other}")),
            }
        }
        if ["", "local"].contains(&text(&model.top("volumes", name)["driver"]).as_str()) {
            self.file_system(&model.top("volumes", name)["driver_opts"]);
        }
    }

    /// The driver `local` hands its options to mount(2) (moby `volume/local/local_unix.go`).
    fn file_system(&mut self, options: &Value) {
        let [kind, settings, device] = ["type", "o", "device"].map(|key| text(&options[key]));
        let binds = settings.split(',').any(|entry| matches!(entry.trim(), "bind" | "rbind"));
        // Such a volume is a folder of the host under another name.
        if binds || ["bind", "none"].contains(&kind.as_str()) {
            return self.add(Thing::Path, &device);
        }
        // An ordinary volume and a tmpfs need nothing of the host.
        if kind.is_empty() && device.is_empty() || kind == "tmpfs" {
            return;
        }
        self.add(Thing::Mount, if kind.is_empty() { "auto" } else { &kind });
        self.backing_path(&device);
        // An overlay is made of folders: `lowerdir=/a:/b,upperdir=/c`.
        for (_, paths) in settings.split(',').filter_map(|option| option.split_once('=')) {
            paths.split(':').for_each(|path| self.backing_path(path));
        }
    }

    /// Adds the device or path that backs a file system, if it is absolute.
    fn backing_path(&mut self, path: &str) {
        match path.starts_with('/') {
            true if path.starts_with("/dev/") => self.add(Thing::Device, path),
            true => self.add(Thing::Path, path),
            false => {}
        }
    }

    pub(super) fn networks(&mut self, value: &Value, model: Model<'_>) {
        for (_, settings) in members(value) {
            self.options(&settings["driver_opts"]);
        }
        let listed = list(value).filter_map(Value::as_str).map(str::to_owned);
        for name in referred(value).into_iter().chain(listed) {
            self.add(Thing::Network, &model.network_name(&name));
            for (key, value) in members(model.top("networks", &name)) {
                match key {
                    "name" | "external" | "labels" | "internal" | "attachable" | "enable_ipv4"
                    | "enable_ipv6" => {}
                    "driver" if ["bridge", "null", "none"].contains(&text(value).as_str()) => {}
                    "driver" => self.add(Thing::Driver, &text(value)),
                    "driver_opts" => self.options(value),
                    "ipam" => self.addresses(value),
                    other => self.add(Thing::Key, &format!("networks.{other}")),
                }
            }
        }
    }

    fn options(&mut self, options: &Value) {
        for (key, _) in members(options).filter(|(key, _)| !HARMLESS_OPTIONS.contains(key)) {
            self.add(Thing::Option, key);
        }
    }

    /// Checks the IPAM driver. The choice of addresses needs no permission.
    fn addresses(&mut self, value: &Value) {
        let driver = text(&value["driver"]);
        if !["", "default"].contains(&driver.as_str()) {
            self.add(Thing::Driver, &driver);
        }
    }
}

/// Parses the short syntax, `SOURCE:TARGET` or `TARGET`, into the mount's type and source.
fn short(text: &str) -> (String, String) {
    let source = text.split_once(':').map_or("", |(source, _)| source);
    let kind = if source.starts_with(['/', '.', '~']) { "bind" } else { "volume" };
    (kind.to_owned(), source.to_owned())
}
