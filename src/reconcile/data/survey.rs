//! Checks, before anything stops, that the data of a service can be copied and put back. Changes
//! nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fmt, io};

use super::users::Users;
use super::{impossible, places};
use crate::config::{Mode, Service};
use crate::decide::plan::{Desired, ServiceKey};
use crate::docker::engine::{Container, State};
use crate::problem::{Cause, Problem};
use crate::reconcile::context::Context;
use crate::reconcile::model::data::Data;
use crate::reconcile::model::mounts::writable;
use crate::reconcile::stack::Stacks;
use crate::reconcile::stack::containment::not_allowed;
use crate::sys::folders;
use crate::sys::fs::{free_bytes, real};
use crate::sys::path::follow_links;
use crate::text::size::bytes;

/// The resolution for data that renew cannot copy.
const LEAVE_OUT: &str = "take it out of snapshot";

/// The extent of a snapshot.
pub struct Survey {
    /// The data that exists.
    pub parts: Vec<Part>,
    /// The running containers of the service that mount it.
    pub running: Vec<Container>,
}

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = bytes(self.parts.iter().map(|part| part.bytes).sum());
        let data: Vec<&str> = self.parts.iter().map(|part| part.of.as_str()).collect();
        let names: Vec<&str> = self.running.iter().map(|it| it.name.as_str()).collect();
        let names = if names.is_empty() { "nothing".to_owned() } else { names.join(", ") };
        write!(f, "{size} in {}; {names} will stop for it", data.join(", "))
    }
}

/// One volume or folder.
pub struct Part {
    /// Its name for people.
    pub of: String,
    /// Its folder, without links.
    pub place: PathBuf,
    /// Its size.
    pub bytes: u64,
}

/// The service whose data is surveyed.
pub struct Surveyor<'a> {
    pub cx: &'a Context<'a>,
    pub service: &'a Service,
    /// The stacks as git declares them.
    pub stacks: &'a Stacks,
    pub desired: &'a Desired,
}

impl Surveyor<'_> {
    /// Surveys the data. `is_own` tells the compose services that the run may stop.
    ///
    /// # Errors
    /// Fails with the first obstacle.
    pub fn survey(&self, is_own: impl Fn(&ServiceKey) -> bool) -> Result<Survey, Problem> {
        if self.service.starts_first() {
            return Err(impossible(
                "a container that starts first never stops for it",
                "remove snapshot or start_first",
            ));
        }
        let mut parts = Vec::new();
        for (data, declaring) in
            places::find(&self.service.snapshot.data, &self.stacks.list, self.cx.git)?
        {
            if let Some(denied) = not_allowed(self.desired, declaring.into_iter()) {
                return Err(impossible(&denied.message, denied.resolution.clone()));
            }
            parts.extend(self.part(&data)?);
        }
        // A folder within another is copied with that one.
        parts.sort_by(|one, other| one.place.cmp(&other.place));
        parts.dedup_by(|inner, outer| inner.place.starts_with(&outer.place));
        self.check_space(&parts)?;
        let places: Vec<&Path> = parts.iter().map(|part| part.place.as_path()).collect();
        let users = Users::of(self.cx.clients.engine()?, &places, is_own)?;
        check_users(self.service, &users)
            .map_err(|(why, resolution)| impossible(why, resolution))?;
        let mut running = users.own;
        running.retain(|container| matches!(container.state, State::Running | State::Restarting));
        Ok(Survey { parts, running })
    }

    /// Checks and measures one volume or folder; `None` if it does not exist yet.
    fn part(&self, data: &Data) -> Result<Option<Part>, Problem> {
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
        let obstacle = match place.metadata() {
            Err(cause)
                if cause.kind() == io::ErrorKind::NotFound && matches!(data, Data::Path(_)) =>
            {
                return Ok(None);
            }
            Err(cause) => return Err(denied(data, &cause)),
            Ok(meta) if !meta.is_dir() => Some("is no folder".to_owned()),
            Ok(_) if self.has_tracked_files(&place) => Some("has files that are in git".to_owned()),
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
        let bytes = folders::size(&place).map_err(|cause| denied(data, &cause))?;
        Ok(Some(Part { of: data.to_string(), place, bytes }))
    }

    /// Follows the links on the way to a folder, unless a container could have made one.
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

    fn has_tracked_files(&self, place: &Path) -> bool {
        let top = real(self.cx.git.top());
        let services = self.desired.stacks.iter().flat_map(|stack| stack.services.values());
        let mut mounted = services.flat_map(|service| service.files.keys());
        top.starts_with(place) || mounted.any(|path| top.join(path).starts_with(place))
    }

    /// Checks the real copies against the limit, and each disk against its floor.
    fn check_space(&self, parts: &[Part]) -> Result<(), Problem> {
        let mut by_disk: BTreeMap<u64, (&Path, u64)> = BTreeMap::new();
        for part in parts {
            let beside = part.place.parent().unwrap_or(&part.place);
            let facts =
                folders::has_reflinks(beside).and_then(|has| Ok((has, beside.metadata()?.dev())));
            let (has_reflinks, disk) =
                facts.map_err(|cause| denied(&format!("the folder above {}", part.of), &cause))?;
            by_disk.entry(disk).or_insert((beside, 0)).1 +=
                if has_reflinks { 0 } else { part.bytes };
        }
        let (all, limit) =
            (by_disk.values().map(|(_, bytes)| bytes).sum(), self.service.snapshot.max_bytes);
        if all > limit {
            let message = format!(
                "the snapshot would copy {}, and snapshot_max_bytes is {}",
                bytes(all),
                bytes(limit)
            );
            let resolution = "raise snapshot_max_bytes, or name less data in snapshot";
            return Err(Problem::engine(Cause::SnapshotTooLarge, message, resolution));
        }
        for (folder, needed) in by_disk.into_values() {
            let (free, floor) =
                (free_bytes(folder).unwrap_or(u64::MAX), self.cx.config.disk_floor_bytes);
            if free < needed.saturating_add(floor) {
                let [needed, free, floor] = [needed, free, floor].map(bytes);
                let message = format!(
                    "the snapshot needs {needed} in {}, where {free} are free and disk_floor is {floor}",
                    folder.display()
                );
                let resolution = format!(
                    "free space there; `renew discard {}` removes data that was set aside",
                    self.service.name
                );
                return Err(Problem::engine(Cause::DiskLow, message, resolution));
            }
        }
        Ok(())
    }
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

fn denied(data: &dyn fmt::Display, cause: &io::Error) -> Problem {
    let resolution =
        "run renew as root on the engine's host; in a unit, data below /etc needs ReadWritePaths=";
    impossible(format!("{data}: {cause}"), resolution)
}
