//! Removes a sandbox's objects through the engine's API. If a test is killed, the sandbox's guard
//! does the same with the slower docker command.

use serde_json::Value;

use super::Sandbox;
use super::engine::text;

impl Sandbox {
    /// Removes containers, networks, volumes and images. Returns whether all were removed.
    pub(super) fn clear_engine(&self) -> bool {
        let containers = self.labelled("containers");
        let mounts = containers.iter().filter_map(|one| one["Mounts"].as_array()).flatten();
        // An anonymous volume that compose moved to a new container counts as named to the engine.
        let volumes: Vec<&str> = mounts.filter_map(|mount| mount["Name"].as_str()).collect();
        let ids = |all: &[Value]| all.iter().map(|one| text(one, "/Id").to_owned()).collect();
        let ids: Vec<String> = ids(&containers);
        let containers = ids.iter().map(|id| format!("/containers/{id}?force=1&v=1"));
        let volumes = volumes.iter().map(|name| format!("/volumes/{name}"));
        let mut all = self.removes(containers.chain(volumes));
        let others = self.networks_and_volumes().into_iter();
        all &= self.removes(others.map(|(kind, name)| format!("/{kind}s/{name}")));
        let images = self.labelled("images");
        all & self.removes(images.iter().map(|one| format!("/images/{}?force=1", text(one, "/Id"))))
    }

    fn removes(&self, paths: impl Iterator<Item = String>) -> bool {
        let gone = |path: String| {
            let answer = self.tell_engine("DELETE", &path);
            answer.is_ok_and(|(status, _)| [200, 204, 404].contains(&status))
        };
        // Try all of them, even after a failure.
        let gone: Vec<bool> = paths.map(gone).collect();
        !gone.contains(&false)
    }
}
