//! What a service mounts, and what volumes are made of: by its options, a volume may be any folder or file system
//! of the host. Allows nothing.

use serde_json::Value;

use super::{Asks, list, members, text};
use crate::config::value::choice::Thing;
use crate::config::value::privilege::Ask;
use crate::reconcile::model::Model;

/// What a container may do with a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Read it.
    Read,
    /// Change it too.
    Write,
}

/// Lists the paths of the host that a compose service mounts: binds, volumes that are made of folders, and the files
/// of its secrets and configs.
#[must_use]
pub fn mounted_paths(model: Model<'_>, service: &Value) -> Vec<(String, Access)> {
    let (mut read, mut written) = (Asks::default(), Asks::default());
    for mount in list(&service["volumes"]) {
        let asks = if mount["read_only"] == true { &mut read } else { &mut written };
        asks.mount(mount, model);
    }
    for key in ["secrets", "configs"] {
        read.of_key(key, &service[key], model);
    }
    let mut paths = Vec::new();
    for (asks, access) in [(read, Access::Read), (written, Access::Write)] {
        for ask in asks.0 {
            if let Ask::One(Thing::Path, path) = ask {
                paths.push((path, access));
            }
        }
    }
    paths
}

impl Asks {
    pub(super) fn mounts(&mut self, value: &Value, model: Model<'_>) {
        for mount in list(value) {
            self.mount(mount, model);
        }
    }

    fn mount(&mut self, mount: &Value, model: Model<'_>) {
        let (kind, source) = match mount.is_object() {
            true => (text(&mount["type"]), text(&mount["source"])),
            false => short(&text(mount)),
        };
        match kind.as_str() {
            "tmpfs" | "image" => {}
            "bind" | "npipe" => self.one(Thing::Path, &source),
            // One without a name is made for this container alone.
            "" | "volume" if source.is_empty() => {}
            "" | "volume" | "cluster" => self.volume(&source, model),
            other => self.one(Thing::Key, &format!("volumes.{other}")),
        }
    }

    fn volume(&mut self, name: &str, model: Model<'_>) {
        self.one(Thing::Volume, &model.real_name("volumes", name));
        for (key, value) in members(model.top("volumes", name)) {
            match key {
                "name" | "external" | "labels" | "driver_opts" => {}
                "driver" if text(value) == "local" => {}
                "driver" => self.one(Thing::Driver, &text(value)),
                other => self.one(Thing::Key, &format!("volumes.{other}")),
            }
        }
        if ["", "local"].contains(&text(&model.top("volumes", name)["driver"]).as_str()) {
            self.file_system(&model.top("volumes", name)["driver_opts"]);
        }
    }

    /// The driver `local` hands its options to mount(2) (moby `volume/local/local_unix.go`).
    fn file_system(&mut self, options: &Value) {
        let [kind, how, device] = ["type", "o", "device"].map(|key| text(&options[key]));
        let binds = how.split(',').any(|one| matches!(one.trim(), "bind" | "rbind"));
        if binds || ["bind", "none"].contains(&kind.as_str()) {
            return self.one(Thing::Path, &device);
        }
        if kind.is_empty() && device.is_empty() || kind == "tmpfs" {
            return;
        }
        self.one(Thing::Mount, if kind.is_empty() { "auto" } else { &kind });
        self.place(&device);
        // An overlay is made of folders: `lowerdir=/a:/b,upperdir=/c`.
        let values = how.split(',').filter_map(|option| option.split_once('='));
        values.flat_map(|(_, value)| value.split(':')).for_each(|path| self.place(path));
    }

    /// A path where a file system may be.
    fn place(&mut self, path: &str) {
        match path.starts_with('/') {
            true if path.starts_with("/dev/") => self.one(Thing::Device, path),
            true => self.one(Thing::Path, path),
            false => {}
        }
    }
}

/// `SOURCE:TARGET`, or a target alone: the kind of the mount, and its source.
fn short(text: &str) -> (String, String) {
    let source = text.split_once(':').map_or("", |(source, _)| source);
    let kind = if source.starts_with(['/', '.', '~']) { "bind" } else { "volume" };
    (kind.to_owned(), source.to_owned())
}
