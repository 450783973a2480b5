//! Warnings about setups that work, but let somebody else take over the host or leave its operator
//! uninformed. Refuses nothing.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::config::sections::notify::read_secret;
use crate::config::{Config, HttpUrl, NotifyTarget};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::normal;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;

/// The resolution for a mount that reaches a [`Sensitive`] directory.
pub const MOUNT_LESS: &str = "mount only the folders that the container needs";

/// Lists the risks that a configuration does not acknowledge, each with the field that it is about.
pub fn list(config: &Config) -> Vec<(&'static str, Problem)> {
    let mut risks = Vec::new();
    if config.repo.allowed_signers.is_none()
        && config.repo.url.as_deref().is_some_and(is_unprotected)
    {
        let message = "the remote is reached without encryption: anyone on the network path can decide what runs here";
        let resolution = "use an https or ssh address, or set repo.allowed_signers";
        risks.push(("repo.url", Problem::setup(Cause::RemoteUnprotected, message, resolution)));
    }
    let warned = config.here().filter(|it| !config.acknowledges(Some(it), &Cause::EnvFileOpen));
    let env_files: BTreeSet<&PathBuf> = warned.filter_map(|it| it.env_file.as_ref()).collect();
    for path in env_files {
        risks.extend(open_env_file(path).map(|risk| ("env_file", risk)));
    }
    if let Some(listen) = &config.listen {
        // A missing file is no risk: the listener does not start, and reports that itself.
        if listen.secret_file.as_deref().is_some_and(Path::exists) {
            risks.extend(listen.secret().err().map(|risk| ("listen.secret_file", risk)));
        }
        if listen.page && !listen.address.ip().is_loopback() {
            let message = "the page has no login: anyone who reaches listen.address sees the \
                           status and the output of failed containers";
            let resolution = "listen on 127.0.0.1, behind an ssh tunnel or a proxy with a login";
            risks.push(("listen.page", Problem::setup(Cause::Listen, message, resolution)));
        }
    }
    for (index, receiver) in config.notify.iter().enumerate() {
        // The file may be on another machine, or be closed to this user.
        if let NotifyTarget::UrlFile(path) = &receiver.target
            && read_secret(path).is_ok()
            && let Err(why) = receiver.url_in(path)
        {
            let (message, resolution) =
                (format!("notify[{index}] gets no notice: {why}"), "correct that");
            risks.push(("notify", Problem::setup(Cause::NotifyAddress, message, resolution)));
        }
    }
    risks.retain(|(_, risk)| !config.acknowledges(None, &risk.cause));
    risks
}

fn is_unprotected(url: &str) -> bool {
    let Some(("http" | "git", rest)) = url.split_once("://") else { return false };
    !HttpUrl::parse(&format!("http://{rest}")).is_ok_and(|url| url.is_loopback())
}

fn open_env_file(path: &Path) -> Option<Problem> {
    let (shown, mode) = (path.display(), path.metadata().ok()?.mode());
    let (why, resolution) = match trust::check(path, Owners::Root) {
        Err(distrust) => (distrust.why.clone(), distrust.way_out()),
        Ok(()) if mode & 0o002 != 0 => {
            ("can be written by everybody".to_owned(), format!("run `chmod go-w {shown}`"))
        }
        Ok(()) => return None,
    };
    let message = format!("the env file {shown} {why}: its values can choose images and mounts");
    Some(Problem::setup(Cause::EnvFileOpen, message, resolution))
}

/// The directories whose content renew obeys: git's, and its own state.
#[derive(Debug)]
pub struct Sensitive {
    /// Name and real path of each directory.
    directories: BTreeSet<(&'static str, PathBuf)>,
    /// The name of a state outside the tree. A consent names the directory, and has to outlast its move.
    state_link: Option<PathBuf>,
    /// The control socket, which may be mounted even if it lies in one of them.
    socket: PathBuf,
}

impl Sensitive {
    /// Collects the state directory of `config` and the given git directories.
    pub fn new(config: &Config, git_dirs: impl IntoIterator<Item = PathBuf>) -> Sensitive {
        let mut directories = BTreeSet::from([("state", real(&config.state_dir))]);
        directories.extend(BTreeSet::from_iter(git_dirs).iter().map(|dir| ("git", real(dir))));
        let moved = config.state_place.as_ref().filter(|place| place.link != config.state_dir);
        let state_link = moved.map(|place| place.tree.join(crate::config::state_place::LINK));
        Sensitive { directories, state_link, socket: config.control_socket.clone() }
    }

    /// Names the directories that a mount of the real path `place` reaches in whole or in part.
    pub fn reached_by(&self, place: &Path) -> Vec<String> {
        let place = normal(place);
        let mut reached = Vec::new();
        for (kind, dir) in &self.directories {
            if (dir.starts_with(&place) || place.starts_with(dir)) && place != real(&self.socket) {
                let name = self.state_link.as_ref().filter(|_| *kind == "state").unwrap_or(dir);
                reached.push(format!("the {kind} directory {}", name.display()));
            }
        }
        reached
    }
}

#[cfg(test)]
mod tests {
    use super::is_unprotected;

    #[test]
    fn a_remote_is_protected_by_encryption_or_by_being_here() {
        for url in ["http://git.example/x", "git://10.0.0.1/x", "http://localhost.example/x"] {
            assert!(is_unprotected(url), "{url}");
        }
        for url in ["https://git.example/x", "git@host:x", "/srv/x", "git://127.0.0.1:9418/x"] {
            assert!(!is_unprotected(url), "{url}");
        }
    }
}
