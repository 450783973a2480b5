//! Finds what keeps one volume or folder from being copied into a snapshot and restored later.
//! Changes nothing that lasts.
//!
//! A restore exchanges two folders in one step, which is impossible on NFS or for a mount point,
//! for example. The checks run before any container stops, and in `renew doctor`, so that such an
//! obstacle does not first show when a rollback needs the data.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use super::users::Users;
use super::{holders, impossible, postgres};
use crate::context::Context;
use renew_base::problem::Problem;
use renew_base::sys::disk::folders;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::path::follow_links;
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::disk::trust::temp_dir;
use renew_clients::docker::engine::{Container, Engine, State};
use renew_clients::docker::mounted_folders::MountedFolders;
use renew_clients::docker::own_container::require_exchange;
use renew_clients::git::EntryKind;
use renew_clients::git::objects::tree;
use renew_core::config::{Mode, Service};
use renew_core::decide::snapshots::Method;
use renew_stacks::model::storage::data::Data;
use renew_stacks::model::storage::mounts::writable;
use renew_stacks::stack::Stacks;

/// The resolution for data that renew cannot copy.
pub const LEAVE_OUT: &str = "take it out of snapshot";
/// The resolution for data on a file system that cannot exchange two folders.
pub const MOVE_OR_LEAVE_OUT: &str =
    "move the data to ext4, XFS or btrfs, or take it out of snapshot";

/// The files by which people keep an empty folder in git. They keep no live snapshot from being taken.
const PLACEHOLDERS: [&str; 3] = [".gitkeep", ".keep", ".gitignore"];

/// The time limit of the probe of `cp`.
const PROBE_DEADLINE: Duration = Duration::from_secs(60);

/// The file systems on which two empty folders are made and exchanged, to see if that works.
#[derive(Clone, Copy, PartialEq)]
pub enum Probe {
    Everywhere,
    /// Only those that are not known to be good. A plan should write nothing, and taking a snapshot
    /// includes a probe of its own.
    InDoubt,
}

/// The checks of the data of one service.
pub struct Obstacles<'a> {
    pub cx: &'a Context<'a>,
    /// Its stacks as git declares them.
    pub stacks: &'a Stacks,
    pub method: Method,
    pub probe: Probe,
}

impl Obstacles<'_> {
    /// Runs `cp` and `sync` with the options that a snapshot needs. The versions of busybox and
    /// uutils lack some of them.
    pub fn try_programs(&self) -> Result<(), Problem> {
        let no_folder = |cause| {
            impossible(
                format!("cp cannot be tried: {cause}"),
                "make the temporary directory writable",
            )
        };
        let probe = TempDir::create_in(&temp_dir()).map_err(no_folder)?;
        for job in folders::probe_jobs(probe.path(), PROBE_DEADLINE).map_err(no_folder)? {
            let complaint = match self.cx.clients.exec.run(&job) {
                Ok(done) if done.ok() => continue,
                Ok(done) => done.complaint().lines().next().unwrap_or_default().to_owned(),
                Err(error) => error.to_string(),
            };
            let complaint = complaint.replace(&*probe.path().to_string_lossy(), "");
            return Err(impossible(
                format!("a trial of cp and sync failed: {complaint}"),
                "install those of GNU coreutils",
            ));
        }
        Ok(())
    }

    /// Checks one volume or folder, and returns its path; `None` if it does not exist yet.
    pub fn place(&self, data: &Data) -> Result<Option<PathBuf>, Problem> {
        let folder = match data {
            Data::Path(path) => path.clone(),
            Data::Volume(name) => match self.cx.clients.engine()?.volume(name)? {
                None => return Ok(None),
                Some(volume) => volume.folder.ok_or_else(|| {
                    impossible(
                        format!("{data} has a driver or options, so it is no plain local volume"),
                        LEAVE_OUT,
                    )
                })?,
            },
        };
        let place = self.without_links(data, &folder)?;
        // If renew runs in a container, it must be able to write beside the folder.
        require_exchange(&place).map_err(|it| impossible(&it.message, it.resolution.clone()))?;
        self.check_untracked(data, &place)?;
        let obstacle = match place.metadata() {
            Err(cause)
                if cause.kind() == io::ErrorKind::NotFound && matches!(data, Data::Path(_)) =>
            {
                return Ok(None);
            }
            Err(cause) => return Err(denied(data, &cause)),
            Ok(meta) if !meta.is_dir() => Some("is no folder".to_owned()),
            Ok(_) if real(&self.cx.config.state_dir).starts_with(&place) => {
                Some("holds the state of renew".to_owned())
            }
            Ok(_) => folders::mount_point_in(&place)
                .map(|it| format!("has a mount point at {}", it.display())),
        };
        if let Some(why) = obstacle {
            return Err(impossible(
                format!("{data} {why}"),
                "keep the data in a plain folder of its own, and name that",
            ));
        }
        self.check_exchange(data, &place)?;
        Ok(Some(place))
    }

    /// Checks that the file system beside the data can exchange two folders in one step.
    fn check_exchange(&self, data: &Data, place: &Path) -> Result<(), Problem> {
        let beside = place.parent().unwrap_or(place);
        if self.probe == Probe::InDoubt && folders::is_known_to_exchange(beside) {
            return Ok(());
        }
        folders::try_exchange(beside).map_err(|cause| match cause.kind() {
            io::ErrorKind::Unsupported => impossible(format!("{data}: {cause}"), MOVE_OR_LEAVE_OUT),
            _ => denied(&format!("the folder above {data}"), &cause),
        })
    }

    /// Follows the symbolic links on the way to a folder. Refuses a link that lies in a writable
    /// mount, since a container could have made it or could replace it.
    fn without_links(&self, data: &Data, folder: &Path) -> Result<PathBuf, Problem> {
        let mut links = Vec::new();
        let place = follow_links(folder, |entry| {
            entry.read_link().ok().inspect(|_| links.push(entry.to_path_buf()))
        });
        if !links.is_empty() {
            let containers = self.cx.clients.engine()?.lasting_containers()?;
            let mounts = containers.iter().flat_map(|container| &container.mounts);
            let written = mounts.filter(|it| it.writable).map(|it| real(Path::new(&it.source)));
            let declared = self.stacks.list.iter().flat_map(|stack| writable(stack.model()));
            let written: BTreeSet<PathBuf> =
                written.chain(declared).filter(|it| it.is_absolute()).collect();
            if let Some(link) =
                links.iter().find(|link| written.iter().any(|it| link.starts_with(it)))
            {
                let why = format!(
                    "{data} is reached by the link {}, which a container can replace",
                    link.display()
                );
                return Err(impossible(why, "mount the folder that it leads to"));
            }
        }
        let place = place.filter(|place| place.to_str().is_some());
        place.ok_or_else(|| {
            impossible(format!("the links of {data} lead to no usable path"), LEAVE_OUT)
        })
    }

    /// Refuses a folder with files that are in git, since a restore would take those back too.
    fn check_untracked(&self, data: &Data, place: &Path) -> Result<(), Problem> {
        let top = real(self.cx.git.top());
        // The path of the data within the working tree. It is empty if the data contains the whole
        // tree.
        let inside =
            place.strip_prefix(&top).ok().or(top.starts_with(place).then_some(Path::new("")));
        let Some(inside) = inside else { return Ok(()) };
        let listing = tree::list(self.cx.git, &self.cx.target.tree)?;
        let is_placeholder = |path: &Path| {
            self.method == Method::Live && PLACEHOLDERS.iter().any(|name| path.ends_with(name))
        };
        let mut files = listing.within(inside).filter(|it| it.kind != EntryKind::Folder);
        files.find(|it| !is_placeholder(it.path.as_ref())).map_or(Ok(()), |file| {
            Err(impossible(
                format!("{data} has files that are in git, such as {}", file.path),
                "remove them from git, or keep the data in a folder of its own and name that",
            ))
        })
    }

    /// Lists the folders for the copies of some data that no container can read, and fails if there is none.
    pub fn holders(
        &self,
        data: &Data,
        place: &Path,
        mounted: &MountedFolders,
    ) -> Result<Vec<PathBuf>, Problem> {
        let found = holders::private(self.cx, mounted, place, self.method);
        match mounted.reader_of(&holders::beside(place)) {
            Some(reader) if found.is_empty() => Err(impossible(
                format!(
                    "{reader} could read a copy of {data} through a parent mount, and its disk has no safe place"
                ),
                "mount less of that disk, move the data, or take it out of snapshot",
            )),
            Some(_) | None => Ok(found),
        }
    }
}

/// Finds an obstacle to the restore of some `places` among their `users`, with its resolution.
///
/// # Errors
/// Fails if the engine does not answer.
pub fn to_restore(
    engine: &Engine,
    service: &Service,
    users: &Users,
    places: &[&Path],
) -> Result<Option<(String, &'static str)>, Problem> {
    if let Err(obstacle) = check_users(service, users) {
        return Ok(Some(obstacle));
    }
    let resolution = "restore a backup; for later changes, list both in snapshot";
    Ok(postgres::split_by(engine, &users.own, places)?.map(|why| (why, resolution)))
}

/// Checks that renew can keep everybody from writing.
///
/// # Errors
/// Returns the obstacle and its resolution.
pub fn check_users(service: &Service, users: &Users) -> Result<(), (String, &'static str)> {
    if let Some(other) = &users.foreign_writer {
        let why =
            format!("the container {} can write the data, and is not of this service", other.name);
        return Err((why, "stop it, or let it mount the data read-only"));
    }
    for Container { compose_service: name, state, .. } in &users.own {
        if service.for_compose_service(name).mode == Mode::Observe {
            return Err((
                format!("{name} mounts the data, and is only observed"),
                "let renew act on it",
            ));
        }
        if *state == State::Paused {
            return Err((
                format!("{name} mounts the data, and is paused"),
                "`docker unpause` resumes it",
            ));
        }
    }
    Ok(())
}

/// The obstacle of data that renew may not read or write.
pub fn denied(data: &dyn fmt::Display, cause: &io::Error) -> Problem {
    let resolution =
        "run renew as root on the engine's host; in a unit, data below /etc needs ReadWritePaths=";
    impossible(format!("{data}: {cause}"), resolution)
}
