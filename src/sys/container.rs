//! The container that renew itself runs in, and the paths of the host that it can see. On a host there
//! is none, and every path is visible.

use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use chrono::{DateTime, Utc};

use super::env;
use super::fs::real;
use super::mount_table::{self, MountEntry};
use super::path::follow_links;
use crate::text::sanitize::shell_word;

/// The variable that renew's image sets.
const MARK: &str = "RENEW_IN_CONTAINER";

/// The engine's answer about the container; `None` if it does not know it.
static OWN: OnceLock<Option<OwnContainer>> = OnceLock::new();

/// renew's container as the engine describes it.
#[derive(Debug, Default)]
pub(crate) struct OwnContainer {
    pub name: String,
    /// The name of its image.
    pub image: String,
    pub compose: Option<ComposeOrigin>,
    pub lifetime: Lifetime,
    pub started_at: Option<DateTime<Utc>>,
    pub mounts: Vec<OwnMount>,
    /// The namespaces that it shares with the host.
    pub shared: Vec<Namespace>,
}

/// The call of compose that has made a container.
#[derive(Debug)]
pub(crate) struct ComposeOrigin {
    pub project: String,
    pub service: String,
    pub files: Vec<String>,
}

impl ComposeOrigin {
    /// The same call with other `arguments`, for a person on the host.
    pub fn command(&self, arguments: &str) -> String {
        let files: String =
            self.files.iter().map(|file| format!(" -f {}", shell_word(file))).collect();
        format!("docker compose -p {}{files} {arguments}", self.project)
    }
}

/// What becomes of a container when its process ends.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lifetime {
    /// It is removed, as with `docker run --rm`.
    OneCommand,
    /// It may stay down.
    #[default]
    UntilExit,
    /// The engine starts it again.
    Restarted,
}

/// A mount of renew's container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OwnMount {
    pub on_host: PathBuf,
    pub inside: PathBuf,
    pub access: Access,
}

/// What a container may do below a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    Read,
    Write,
}

/// A namespace of the host that renew has a use for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Namespace {
    Network,
    Pid,
    Uts,
}

/// What a path inside stands for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Sight {
    /// The same path of the host.
    Same(Access),
    /// This other path of the host.
    Other(PathBuf),
    /// The folder below a disk that the host has mounted at this place since the container started.
    Covered(PathBuf),
    /// Nothing of the host.
    Unmounted,
}

impl OwnMount {
    /// The mount of a path at the same path.
    pub fn same(path: &Path, access: Access) -> OwnMount {
        OwnMount { on_host: path.into(), inside: path.into(), access }
    }

    /// The short syntax of docker and compose.
    pub fn text(&self) -> String {
        let mode = if self.access == Access::Read { ":ro" } else { "" };
        format!("{}:{}{mode}", self.on_host.display(), self.inside.display())
    }
}

impl Namespace {
    pub const ALL: [Namespace; 3] = [Namespace::Network, Namespace::Pid, Namespace::Uts];

    /// The line of a compose file that shares it.
    pub fn line(self) -> &'static str {
        match self {
            Namespace::Network => "network_mode: host",
            Namespace::Pid => "pid: host",
            Namespace::Uts => "uts: host",
        }
    }

    /// The same as an option of `docker run`.
    pub fn option(self) -> String {
        format!("--{}", self.line().replace("_mode", "").replace(':', ""))
    }
}

impl OwnContainer {
    pub fn project(&self) -> Option<&str> {
        self.compose.as_ref().map(|it| it.project.as_str())
    }

    /// The command with which a person on the host runs `program` as this container would.
    pub fn command(&self, program: &str) -> String {
        match self.lifetime {
            Lifetime::OneCommand => self.command_in_new(program),
            Lifetime::UntilExit | Lifetime::Restarted => {
                format!("docker exec {} {program}", self.name)
            }
        }
    }

    /// The same in a new container, which also works while this one is stopped.
    pub fn command_in_new(&self, program: &str) -> String {
        let mut words = vec!["run --rm".to_owned()];
        words.extend((program != "renew").then(|| format!("--entrypoint {program}")));
        if let Some(compose) = &self.compose {
            return compose.command(&format!("{} {}", words.join(" "), compose.service));
        }
        words.extend(self.shared.iter().map(|it| it.option()));
        words.extend(self.mounts.iter().map(|it| format!("-v {}", shell_word(it.text()))));
        format!("docker {} -w {} {}", words.join(" "), shell_word(env::current_dir()), self.image)
    }

    /// `disk` is the place of a mount of the host over the path, which the container lacks.
    fn sight(&self, path: &Path, disk: Option<&Path>) -> Sight {
        let around = self
            .mounts
            .iter()
            .filter_map(|it| Some((it, path.strip_prefix(real(&it.inside)).ok()?)));
        let Some((mount, rest)) = around.min_by_key(|(_, rest)| rest.iter().count()) else {
            return Sight::Unmounted;
        };
        if real(&mount.on_host) != real(&mount.inside) {
            return Sight::Other(mount.on_host.iter().chain(rest).collect());
        }
        disk.map_or(Sight::Same(mount.access), |place| Sight::Covered(place.to_owned()))
    }
}

/// The id of the container. One of another image counts only if an engine's socket is mounted into it:
/// a container with an engine of its own is a host.
pub(crate) fn id() -> Option<&'static str> {
    static ID: LazyLock<Option<String>> = LazyLock::new(|| {
        let table = (is_marked() || Path::new("/.dockerenv").exists()).then(mount_table::own)?;
        id_in(&table).filter(|_| is_marked() || table.iter().any(is_socket))
    });
    ID.as_deref()
}

/// Every engine keeps the `/etc/hostname` of a container in a folder that is named after its id.
fn id_in(table: &[MountEntry]) -> Option<String> {
    let files = table
        .iter()
        .filter(|it| ["/etc/hostname", "/etc/resolv.conf"].map(Path::new).contains(&&*it.place));
    let mut names = files.flat_map(|it| it.root.rsplit('/'));
    names
        .find(|it| it.len() == 64 && it.bytes().all(|it| it.is_ascii_hexdigit()))
        .map(str::to_owned)
}

fn is_marked() -> bool {
    env::var(MARK).is_some()
}

fn is_socket(entry: &MountEntry) -> bool {
    entry.place.ends_with("docker.sock")
}

/// Returns true if renew runs in a container.
pub(crate) fn is_inside() -> bool {
    is_marked() || id().is_some() && !matches!(OWN.get(), Some(None))
}

/// The container, once the engine has described it.
pub(crate) fn own() -> Option<&'static OwnContainer> {
    OWN.get()?.as_ref()
}

/// The call of compose that has made the container.
pub(crate) fn compose() -> Option<&'static ComposeOrigin> {
    own()?.compose.as_ref()
}

/// Keeps the first answer to `ask`, which gets the id of the container.
pub(crate) fn learn<E>(ask: impl FnOnce(&str) -> Result<Option<OwnContainer>, E>) -> Result<(), E> {
    if let (Some(id), None) = (id(), OWN.get()) {
        let answer = ask(id)?;
        OWN.get_or_init(|| answer);
    }
    Ok(())
}

/// Says what a path stands for. In a container nothing is visible until the engine has answered.
pub(crate) fn sight(path: &Path) -> Sight {
    let Some(own) = own() else {
        return if is_inside() { Sight::Unmounted } else { Sight::Same(Access::Write) };
    };
    let (path, host) = (end_of(path), mount_table::of_first_process());
    own.sight(&path, mount_table::disk_over(&path, &mount_table::own(), &host))
}

/// The place that a path leads to, also through a link whose target is out of sight.
pub(crate) fn end_of(path: &Path) -> PathBuf {
    follow_links(path, |entry| entry.read_link().ok()).unwrap_or_else(|| path.to_owned())
}

/// Returns true if a look at a path tells something about the host.
pub(crate) fn sees(path: &Path) -> bool {
    matches!(sight(path), Sight::Same(_))
}

/// Returns true if renew's container does not share a namespace with the host.
pub(crate) fn lacks(namespace: Namespace) -> bool {
    own().is_some_and(|own| !own.shared.contains(&namespace))
}

/// Returns true if a mount of the container lies below `folder`, on the way to `path`.
pub(super) fn has_mount_between(folder: &Path, path: &Path) -> bool {
    let is_between = |it: &MountEntry| {
        it.place != folder && it.place.starts_with(folder) && path.starts_with(&it.place)
    };
    is_inside() && mount_table::own().iter().any(is_between)
}

/// Returns true if the engine has made a new socket, as at a restart with `live-restore`. The container
/// keeps the old one until it starts again.
pub(crate) fn has_stale_socket() -> bool {
    mount_table::own().iter().any(|it| is_socket(it) && it.root.ends_with("//deleted"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_judged_by_its_innermost_mount() {
        let moved = OwnMount {
            on_host: "/pool/other".into(),
            inside: "/tank/apps/moved".into(),
            access: Access::Write,
        };
        let mounts = vec![
            moved,
            OwnMount::same("/tank/apps/".as_ref(), Access::Write),
            OwnMount::same("/tank/apps/keys".as_ref(), Access::Read),
        ];
        let own = OwnContainer { mounts, ..OwnContainer::default() };
        for (path, sight) in [
            ("/tank/apps", Sight::Same(Access::Write)),
            ("/tank/apps/keys/a", Sight::Same(Access::Read)),
            ("/tank/apps/moved/a", Sight::Other("/pool/other/a".into())),
            ("/tank/apps2", Sight::Unmounted),
            ("/tank", Sight::Unmounted),
        ] {
            assert_eq!(own.sight(path.as_ref(), None), sight, "{path}");
        }
        let disk = Path::new("/tank/apps/disk");
        assert_eq!(own.sight(&disk.join("a"), Some(disk)), Sight::Covered(disk.into()));
    }

    #[test]
    fn the_id_is_found_wherever_the_engine_keeps_its_data() {
        let (id, other) = ("a".repeat(64), "b".repeat(64));
        for folder in [
            format!("/var/lib/docker/containers/{id}"),
            format!("/@docker/volumes/{other}/_data/containers/{id}"),
            format!("/overlay-containers/{id}/userdata"),
        ] {
            let table = format!(
                "1 0 8:1 /volumes/{other}/_data /data rw\n2 0 8:1 {folder}/hostname /etc/hostname rw\n"
            );
            assert_eq!(id_in(&mount_table::entries(&table)).as_ref(), Some(&id));
        }
        assert_eq!(id_in(&mount_table::entries("2 0 8:1 /etc/hostname /etc/hostname rw")), None);
    }
}
