//! Tells which container can read a path of the host through a mount of a folder above it. Asks the
//! engine nothing.
//!
//! Folders are compared by device and inode, so a link or a volume that is bound to a folder hides no
//! mount. Mounts of `/` and of the engine's folders do not count, nor do those of a container that has
//! the engine's socket: whoever writes them means to give away the whole host.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::engine::Container;
use renew_base::sys::disk::file_id::FileId;
use renew_base::sys::disk::fs::real;

/// The usual paths of the engine's socket on the host.
const SOCKETS: [&str; 2] = ["/run/docker.sock", "/var/run/docker.sock"];

/// The folder of a volume that has its content.
const CONTENT: &str = "_data";

/// The mounted folders of the host.
pub struct MountedFolders {
    /// The name of one reader of each.
    readers: BTreeMap<FileId, String>,
    /// The engine's root and its folder of volumes, without links.
    engine_folders: BTreeSet<PathBuf>,
    /// The engine's socket, and the folder that it lies in.
    socket_ids: BTreeSet<FileId>,
}

impl MountedFolders {
    /// Notes the mounts of `containers`, running or not, of the engine at the address `docker_host`.
    pub fn of<'c>(
        containers: impl IntoIterator<Item = &'c Container>,
        docker_host: &str,
    ) -> MountedFolders {
        let mut socket_ids = BTreeSet::new();
        for socket in SOCKETS.into_iter().chain(docker_host.strip_prefix("unix://")).map(Path::new)
        {
            let with_folder = socket.ancestors().take(2).filter(|path| path.parent().is_some());
            socket_ids.extend(with_folder.filter_map(FileId::of));
        }
        let mut mounted = MountedFolders {
            readers: BTreeMap::new(),
            engine_folders: BTreeSet::new(),
            socket_ids,
        };
        let mut engine_folders = BTreeSet::new();
        for container in containers {
            // The engine keeps a volume in `ROOT/volumes/NAME/_data`.
            for mount in container.mounts.iter().filter(|mount| mount.kind == "volume") {
                let source = Path::new(&mount.source);
                if source.ends_with(Path::new("volumes").join(&mount.name).join(CONTENT)) {
                    engine_folders.extend(source.ancestors().skip(2).take(2));
                }
            }
            if !container.is_renew() {
                let sources = container.mounts.iter().map(|mount| PathBuf::from(&mount.source));
                mounted.add(&container.name, &Vec::from_iter(sources));
            }
        }
        engine_folders.into_iter().for_each(|folder| mounted.add_engine_folder(folder));
        mounted
    }

    /// Notes a folder of the engine.
    pub fn add_engine_folder(&mut self, folder: &Path) {
        self.engine_folders.insert(real(folder));
    }

    /// Notes all `sources` of the mounts of one `reader`.
    pub fn add(&mut self, reader: &str, sources: &[PathBuf]) {
        let on_host = sources.iter().filter(|source| source.is_absolute());
        let ids = BTreeSet::from_iter(on_host.filter_map(|source| FileId::of(source)));
        let has_socket = !ids.is_disjoint(&self.socket_ids)
            || sources.iter().any(|source| SOCKETS.iter().any(|it| source == Path::new(it)));
        if has_socket {
            return;
        }
        for id in ids {
            self.readers.entry(id).or_insert_with(|| reader.to_owned());
        }
    }

    /// Names a container that mounts a `path` without links, or a folder above it.
    pub fn reader_of(&self, path: &Path) -> Option<&str> {
        let below_root = path.ancestors().filter(|folder| folder.parent().is_some());
        let mut counted = below_root.filter(|folder| !self.is_of_engine(folder));
        counted.find_map(|folder| self.readers.get(&FileId::of(folder)?)).map(String::as_str)
    }

    /// The content of a volume is a user's, and not the engine's.
    fn is_of_engine(&self, folder: &Path) -> bool {
        let mut rests = self.engine_folders.iter().filter_map(|it| folder.strip_prefix(it).ok());
        rests.any(|rest| rest.iter().all(|name| name != CONTENT))
    }
}

#[cfg(test)]
mod tests {
    use super::{MountedFolders, PathBuf};
    use renew_base::sys::disk::files::Files;

    #[test]
    fn a_parent_mount_counts_unless_it_gives_away_the_host() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().canonicalize().unwrap();
        for folder in ["srv/files/private", "engine/volumes/db/_data/sub", "run"] {
            Files::OWN.create_dirs(&top.join(folder)).unwrap();
        }
        Files::OWN.write(&top.join("run/engine.sock"), b"").unwrap();
        Files::OWN.link(&top.join("srv/files"), &top.join("link")).unwrap();
        let host = format!("unix://{}/run/engine.sock", top.display());
        for (sources, copy, expected) in [
            ("srv/files", "srv/files/.copies/one", true),
            ("srv", "srv/files/.copies/one", true),
            ("link", "srv/files/.copies/one", true),
            ("srv/files/private", "srv/files/.copies/one", false),
            ("/", "srv/files/.copies/one", false),
            ("/ srv", "srv/files/.copies/one", true),
            ("srv run/engine.sock", "srv/files/.copies/one", false),
            ("srv run", "srv/files/.copies/one", false),
            ("srv /var/run/docker.sock", "srv/files/.copies/one", false),
            ("engine engine/volumes", "engine/volumes/db/.copies/one", false),
            (".", "engine/volumes/db/.copies/one", true),
            ("engine/volumes/db/_data", "engine/volumes/db/_data/.copies/one", true),
        ] {
            let mut mounted = MountedFolders::of([], &host);
            mounted.add_engine_folder(&top.join("engine"));
            let paths: Vec<PathBuf> = sources.split(' ').map(|source| top.join(source)).collect();
            mounted.add("web", &paths);
            assert_eq!(mounted.reader_of(&top.join(copy)).is_some(), expected, "{sources}: {copy}");
        }
    }
}
