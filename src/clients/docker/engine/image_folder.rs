//! Finds the folder that holds the engine's images. The engine does not report containerd's root,
//! and its `data-root` does not move that of a containerd which runs as a service of the host.

use std::path::{Path, PathBuf};

use super::types::{ImageStore, Info};
use renew_base::sys::container;
use renew_base::sys::disk::fs::text_or_empty;

/// containerd's defaults (`defaults/defaults_unix.go` in its source).
const CONFIG: &str = "/etc/containerd/config.toml";
const ROOT: &str = "/var/lib/containerd";
const SOCKET: &str = "/run/containerd/containerd.sock";
/// Far more than a configuration with all defaults written out.
const CONFIG_BYTES_MAX: u64 = 1 << 20;
/// The root of a containerd that the engine has started, below the engine's own.
const ROOT_BELOW_ENGINE: &str = "containerd/daemon";
/// A folder that every root of containerd has.
const CONTENT: &str = "io.containerd.content.v1.content";

impl Info {
    /// The folder that a pull fills, or the engine's root if that is unknown.
    pub fn image_folder(&self) -> PathBuf {
        self.known_image_folder().unwrap_or_else(|| PathBuf::from(&self.root_dir))
    }

    /// The folder that a pull fills; `None` if containerd's root is not found.
    pub fn known_image_folder(&self) -> Option<PathBuf> {
        // The root of a container lies on the disk of the images.
        if container::is_inside() {
            return Some("/".into());
        }
        let root = PathBuf::from(&self.root_dir);
        let ImageStore::Containerd { socket } = &self.store else { return Some(root) };
        let config = text_or_empty(Path::new(CONFIG), CONFIG_BYTES_MAX);
        candidates(&root, socket, &config).into_iter().find(|root| root.join(CONTENT).is_dir())
    }
}

/// The possible roots of the containerd at `socket`, the likelier first.
fn candidates(engine_root: &Path, socket: &str, host_containerd_config: &str) -> Vec<PathBuf> {
    let of_engine = engine_root.join(ROOT_BELOW_ENGINE);
    let of_host = PathBuf::from(setting(host_containerd_config, "", "root").unwrap_or(ROOT));
    let host_socket = setting(host_containerd_config, "grpc", "address").unwrap_or(SOCKET);
    // /var/run is a link to /run.
    match socket.trim_start_matches("/var") {
        "" => vec![of_engine, of_host],
        socket if socket == host_socket.trim_start_matches("/var") => vec![of_host],
        _ => vec![of_engine],
    }
}

/// The string that a TOML text gives `key` in `table`, unless it is empty. Knows no escapes.
fn setting<'t>(text: &'t str, table: &str, key: &str) -> Option<&'t str> {
    let mut current = "";
    for line in text.lines().map(str::trim) {
        if let Some(header) = line.strip_prefix('[') {
            current = header.split(']').next()?.trim();
        } else if let Some((name, value)) = line.split_once('=')
            && (current, name.trim()) == (table, key)
        {
            return value.split(['"', '\'']).nth(1).filter(|value| !value.is_empty());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{ROOT, SOCKET, candidates};

    #[test]
    fn the_socket_tells_whose_containerd_it_is() {
        let own = "/data/containerd/daemon";
        let moved = "version = 3\n  root='/big/c' # here\n[grpc]\naddress = \"/run/c.sock\"";
        for (socket, config, expected) in [
            (SOCKET, "", &[ROOT][..]),
            ("/var/run/containerd/containerd.sock", "root = \"/big\"", &["/big"]),
            (SOCKET, "#root = \"/big\"\n[plugins.x]\nroot = \"/other\"", &[ROOT]),
            (SOCKET, "root = \"\"\n[debug]\naddress = \"/run/debug.sock\"", &[ROOT]),
            ("/run/c.sock", moved, &["/big/c"]),
            ("/var/run/docker/containerd/containerd.sock", moved, &[own]),
            ("", moved, &[own, "/big/c"]),
        ] {
            let found = candidates(Path::new("/data"), socket, config);
            assert_eq!(found, expected.iter().map(Path::new).collect::<Vec<_>>(), "{config}");
        }
    }
}
