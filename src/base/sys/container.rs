//! The container that renew itself runs in, and the paths of the host that it can see. On a host there
//! is none, and every path is visible.

use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use chrono::{DateTime, Utc};

use super::disk::files::Files;
use super::disk::fs::{real, text_or_empty};
use super::disk::mount_table;
use super::disk::mount_table::MountEntry;
use super::disk::path::follow_links;
use super::env;
use super::process::identity::Identity;
use crate::text::sanitize::shell_word;

/// The variable that renew's image sets.
const MARK: &str = "RENEW_IN_CONTAINER";

/// The variable in which the command for the host says how it can be typed.
const TYPED: &str = "RENEW_COMMAND";

/// The line by which the compose file and the command that `init` has written are known.
pub const OF_INIT: &str = "# Written by `renew init`.";

/// The names of that command. A clone may have the first.
pub const SCRIPT_NAMES: [&str; 2] = ["renew", "renew.sh"];

/// The label of a helper container, whose value is the name of the container that it updates. The
/// labels below it take the place of compose's, as in `renew.helper.project`.
pub const HELPER: &str = "renew.helper";

/// The engine's answer about the container; `None` if it does not know it.
static OWN: OnceLock<Option<OwnContainer>> = OnceLock::new();

/// renew's container as the engine describes it. A helper has the name and the origin of the container
/// that it updates.
#[derive(Debug, Default)]
pub struct OwnContainer {
    pub name: String,
    /// The name of its image.
    pub image: String,
    pub compose: Option<ComposeOrigin>,
    pub lifetime: Lifetime,
    pub started_at: Option<DateTime<Utc>>,
    pub mounts: Vec<OwnMount>,
    /// The namespaces that it shares with the host.
    pub shared: Vec<Namespace>,
    pub granted: Vec<Grant>,
    /// The folder in which its commands begin, as the host names it.
    pub working_dir: PathBuf,
    /// True if its own command is the daemon.
    pub runs_daemon: bool,
    /// True if this process runs in the helper.
    pub is_helper: bool,
}

/// The call of compose that has made a container.
#[derive(Debug)]
pub struct ComposeOrigin {
    pub project: String,
    pub service: String,
    pub files: Vec<String>,
}

impl ComposeOrigin {
    /// Returns true if renew has made that call. Its file is then a model in the state directory,
    /// which no edit of a person reaches.
    pub fn is_by_renew(&self) -> bool {
        let is_model = |file: &Path| {
            file.extension().is_some_and(|it| it == "json")
                && file.parent().is_some_and(|it| it.ends_with("models"))
        };
        matches!(&self.files[..], [file] if is_model(file.as_ref()))
    }

    /// The command with which a person starts the daemon. It names no file of the state.
    pub fn start_command(&self) -> String {
        match self.is_by_renew() {
            true => format!("docker compose -p {} start {}", self.project, self.service),
            false => self.command("up -d"),
        }
    }

    /// The same call with other `arguments`, for a person on the host.
    fn command(&self, arguments: &str) -> String {
        let files: String =
            self.files.iter().map(|file| format!(" -f {}", shell_word(file))).collect();
        format!("docker compose -p {}{files} {arguments}", self.project)
    }
}

/// What becomes of a container when its process ends.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Lifetime {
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
pub struct OwnMount {
    pub on_host: PathBuf,
    pub inside: PathBuf,
    pub access: Access,
}

/// What a container may do below a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    Read,
    Write,
}

/// A namespace of the host that renew has a use for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Namespace {
    Network,
    Pid,
    Uts,
}

/// A right to look into the processes of others, and to signal them, that a container lacks by default.
/// It adds no power, since docker's socket gives all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grant {
    Ptrace,
    /// Docker's profile of AppArmor shields the processes of the host and of privileged containers.
    Unconfined,
}

/// What a path inside stands for.
#[derive(Debug, PartialEq, Eq)]
pub enum Sight {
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

    /// The key of that line.
    pub fn key(self) -> &'static str {
        self.line().trim_end_matches(": host")
    }

    /// The line as an option of `docker run`.
    pub fn option(self) -> String {
        format!("--{}", self.line().replace("_mode", "").replace(':', ""))
    }
}

impl Grant {
    pub const ALL: [Grant; 2] = [Grant::Ptrace, Grant::Unconfined];

    /// The line of a compose file that gives it.
    pub fn line(self) -> &'static str {
        match self {
            Grant::Ptrace => "cap_add: [SYS_PTRACE]",
            Grant::Unconfined => "security_opt: [apparmor=unconfined]",
        }
    }

    /// The same as an option of `docker run`.
    pub fn option(self) -> &'static str {
        match self {
            Grant::Ptrace => "--cap-add SYS_PTRACE",
            Grant::Unconfined => "--security-opt apparmor=unconfined",
        }
    }
}

/// The advice to give the container a `line` of its compose file, or the same as an `option` of `docker run`.
pub fn advice_to_add(line: &str, option: &str) -> String {
    match compose() {
        Some(compose) if compose.is_by_renew() => {
            format!("add {line} to renew's compose file in git, and push it")
        }
        Some(compose) => {
            format!("add {line} to renew's compose file, and run `{}`", compose.command("up -d"))
        }
        None => format!("repeat the `docker run` with `{option}` before the name of the image"),
    }
}

impl OwnContainer {
    pub fn project(&self) -> Option<&str> {
        self.compose.as_ref().map(|it| it.project.as_str())
    }

    /// The script that `init` has written for the host, as a person there types it. The `docker run`
    /// that writes it goes on without it.
    pub fn script(&self) -> Option<String> {
        self.compose.as_ref()?;
        let mut places = SCRIPT_NAMES.iter().map(|name| self.working_dir.join(name));
        env::text(TYPED).or_else(|| places.find(|it| is_of_init(it)).map(shell_word))
    }

    /// The command with which a person on the host runs renew as this container would.
    pub fn renew(&self) -> String {
        self.script().unwrap_or_else(|| self.command(&[], "renew"))
    }

    /// The same for any `program`, with `options` that `docker exec` and `docker run` both take.
    pub fn command(&self, options: &[&str], program: &str) -> String {
        match self.lifetime {
            Lifetime::OneCommand => self.command_in_new(options, program),
            Lifetime::UntilExit | Lifetime::Restarted => {
                [&["docker exec"], options, &[&self.name, program]].concat().join(" ")
            }
        }
    }

    /// The same in a new container, which also works while this one is stopped.
    pub fn command_in_new(&self, options: &[&str], program: &str) -> String {
        let entrypoint = (program != "renew").then(|| format!("--entrypoint {program}"));
        let options = [options, &Vec::from_iter(entrypoint.as_deref())].concat();
        match &self.compose {
            Some(compose) => compose
                .command(&[&["run --rm"], &options[..], &[&compose.service]].concat().join(" ")),
            None => self.docker_run(&options),
        }
    }

    /// The `docker run` of a container like this one, with further `options`.
    pub fn docker_run(&self, options: &[&str]) -> String {
        let mut words = vec!["docker run --rm".to_owned()];
        words.extend(self.shared.iter().map(|it| it.option()));
        words.extend(self.mounts.iter().map(|it| format!("-v {}", shell_word(it.text()))));
        // One with a password is taken from the shell.
        words.extend(kept_variables().into_iter().map(|(name, value)| match value.contains('@') {
            true => format!("-e {name}"),
            false => format!("-e {name}={}", shell_word(value)),
        }));
        words.extend(options.iter().map(|it| (*it).to_owned()));
        format!("{} -w {} {}", words.join(" "), shell_word(&self.working_dir), self.image)
    }

    /// The host may have mounted a disk over the path, which the container lacks.
    fn sight(&self, path: &Path, covering_mount: Option<&Path>) -> Sight {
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
        covering_mount.map_or(Sight::Same(mount.access), |place| Sight::Covered(place.to_owned()))
    }
}

/// Returns true if the `arguments` of a container make it the daemon: they name `run`, or no command.
pub fn starts_daemon(arguments: &[String]) -> bool {
    let mut words = arguments.iter().map(String::as_str);
    while let Some(word) = words.next() {
        match word {
            "-c" | "--config" => drop(words.next()),
            option if option.starts_with('-') => {}
            command => return command == "run",
        }
    }
    true
}

/// The id of the container. One of another image counts only if an engine's socket is mounted into it:
/// a container with an engine of its own is a host.
pub fn id() -> Option<&'static str> {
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
pub fn is_inside() -> bool {
    is_marked() || id().is_some() && !matches!(OWN.get(), Some(None))
}

/// The container, once the engine has described it.
pub fn own() -> Option<&'static OwnContainer> {
    OWN.get()?.as_ref()
}

/// The call of compose that has made the container.
pub fn compose() -> Option<&'static ComposeOrigin> {
    own()?.compose.as_ref()
}

/// Returns true in the helper container that updates renew's own.
pub fn is_helper() -> bool {
    own().is_some_and(|own| own.is_helper)
}

/// Keeps the first answer of `inspect_by_id` about this container.
pub fn learn<E>(
    inspect_by_id: impl FnOnce(&str) -> Result<Option<OwnContainer>, E>,
) -> Result<(), E> {
    if let (Some(id), None) = (id(), OWN.get()) {
        let answer = inspect_by_id(id)?;
        OWN.get_or_init(|| answer);
    }
    Ok(())
}

/// Says what a path stands for. In a container nothing is visible until the engine has answered.
pub fn sight(path: &Path) -> Sight {
    let Some(own) = own() else {
        return if is_inside() { Sight::Unmounted } else { Sight::Same(Access::Write) };
    };
    let (path, host) = (end_of(path), mount_table::of_first_process());
    own.sight(&path, mount_table::disk_over(&path, &mount_table::own(), &host))
}

/// The place that a path leads to, also through a link whose target is out of sight.
pub fn end_of(path: &Path) -> PathBuf {
    follow_links(path, |entry| entry.read_link().ok()).unwrap_or_else(|| path.to_owned())
}

/// Returns true if looking at a path tells something about the host.
pub fn sees(path: &Path) -> bool {
    matches!(sight(path), Sight::Same(_))
}

/// Returns true if renew's container does not share a namespace with the host.
pub fn lacks(namespace: Namespace) -> bool {
    own().is_some_and(|own| !own.shared.contains(&namespace))
}

/// Returns true if a mount of the container lies below `folder`, on the way to `path`. A link on that way
/// may lead to it, as in a share of Unraid.
pub(super) fn has_mount_between(folder: &Path, path: &Path) -> bool {
    if !is_inside() {
        return false;
    }
    let table = mount_table::own();
    let mut between = path.ancestors().filter(|it| *it != folder && it.starts_with(folder));
    between.any(|step| table.iter().any(|it| it.place == step || it.place == real(step)))
}

/// Returns true for a file that `init` has written for the host.
pub fn is_of_init(file: &Path) -> bool {
    text_or_empty(file, 1 << 16).lines().take(2).any(|line| line == OF_INIT)
}

/// The variables of this process that its daemon needs too: the zone, proxies and authorities.
pub fn kept_variables() -> Vec<(&'static str, String)> {
    let names = env::NETWORK.iter().copied().chain(["HTTP_PROXY", "TZ"]);
    names.filter_map(|name| Some((name, env::text(name)?))).collect()
}

/// Gives a user of the host an account in renew's image, without which ssh refuses to run. An `/etc/passwd`
/// that is mounted from the host stays as it is.
pub fn provide_account(Identity { uid, gid }: Identity) {
    let accounts = Path::new("/etc/passwd");
    let is_own = || {
        mount_table::own()
            .iter()
            .all(|it| !accounts.starts_with(&it.place) || it.place == Path::new("/"))
    };
    if is_marked() && env::account(uid).is_none() && is_own() {
        let text =
            format!("{}user{uid}:x:{uid}:{gid}::/:/bin/sh\n", text_or_empty(accounts, 1 << 20));
        let written = super::disk::fs::replace(accounts, text.as_bytes());
        if let Err(cause) = written.and_then(|()| Files::OWN.set_mode(accounts, 0o644)) {
            log::debug!("cannot add user {uid} to {}: {cause}", accounts.display());
        }
    }
}

/// Returns true if the engine has made a new socket, as at a restart with `live-restore`. The container
/// keeps the old one until it starts again.
pub fn has_stale_socket() -> bool {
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

    #[test]
    fn the_daemon_is_known_by_its_command_wherever_the_options_stand() {
        for (line, is_daemon) in [
            ("", true),
            ("run", true),
            ("run --config /srv/renew.json", true),
            ("-c sync run", true),
            ("--config=/srv/renew.json", true),
            ("sync run", false),
            ("--config run sync", false),
        ] {
            let arguments = Vec::from_iter(line.split_whitespace().map(str::to_owned));
            assert_eq!(super::starts_daemon(&arguments), is_daemon, "{line}");
        }
    }
}
