//! Checks, before anything stops, that the data of a service can be copied and put back. Changes
//! nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

use super::users::Users;
use super::{impossible, places};
use crate::config::{Mode, Service};
use crate::decide::plan::{Desired, ServiceKey};
use crate::docker::engine::{Container, State};
use crate::docker::own_container::require_exchange;
use crate::git::tree;
use crate::problem::{Cause, Problem};
use crate::reconcile::context::Context;
use crate::reconcile::model::data::Data;
use crate::reconcile::model::mounts::writable;
use crate::reconcile::stack::Stacks;
use crate::reconcile::stack::containment::not_allowed;
use crate::state::{CopyStage, DataRecord};
use crate::sys::files::Files;
use crate::sys::folders;
use crate::sys::fs::{free_bytes, real};
use crate::sys::path::follow_links;
use crate::sys::temp::TempDir;
use crate::sys::trust::temp_dir;
use crate::text::size::bytes;

/// The resolution for data that renew cannot copy.
const LEAVE_OUT: &str = "take it out of snapshot";

/// The time limit of the trial of `cp`.
const TRIAL_DEADLINE: Duration = Duration::from_secs(60);

/// The listed data by its folders. A folder within another is copied with that one.
pub type Listed = BTreeMap<PathBuf, (Data, BTreeSet<ServiceKey>)>;

/// The extent of a snapshot.
#[derive(Clone)]
pub struct Survey {
    /// The data that exists.
    pub parts: Vec<Part>,
    /// The paths of the spare snapshots that have to make room.
    pub in_the_way: BTreeSet<PathBuf>,
}

impl fmt::Display for Survey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let data: Vec<&str> = self.parts.iter().map(|part| part.of.as_str()).collect();
        write!(
            f,
            "{} in {}",
            bytes(self.parts.iter().map(|part| part.bytes).sum()),
            data.join(", ")
        )
    }
}

/// One volume or folder.
#[derive(Clone)]
pub struct Part {
    /// Its name for people.
    pub of: String,
    /// Its folder, without links.
    pub place: PathBuf,
    /// Its size.
    pub bytes: u64,
}

impl Part {
    /// Returns true if its folder has nothing in it.
    pub fn is_empty(&self) -> bool {
        Files::OWN.list(&self.place).is_ok_and(|entries| entries.is_empty())
    }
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
    /// Finds the listed data.
    ///
    /// # Errors
    /// Fails for an entry that nothing mounts, or if the engine does not answer.
    pub fn listed(&self) -> Result<Listed, Problem> {
        let mut all = Vec::new();
        for (data, declaring) in places::find(self.service, &self.stacks.list, self.cx.git)? {
            all.push((places::folder_of(self.cx.clients.engine()?, &data)?, (data, declaring)));
        }
        all.sort();
        all.dedup_by(|(inner, _), (outer, _)| inner.starts_with(outer));
        Ok(all.into_iter().collect())
    }

    /// Lists the obstacles that any later snapshot would meet, whatever the size of the data is then.
    pub fn lasting_obstacles(&self) -> Vec<Problem> {
        match self.listed() {
            Ok(listed) if listed.is_empty() => Vec::new(),
            Ok(listed) => {
                let of_data = listed.values().filter_map(|(data, _)| self.place(data).err());
                of_data.chain(self.try_programs().err()).collect()
            }
            Err(problem) => vec![problem],
        }
    }

    /// Surveys some `listed` data, of which the service has `earlier` copies. `is_own` tells the compose
    /// services that the run may stop.
    ///
    /// # Errors
    /// Fails with the first obstacle.
    pub fn survey(
        &self,
        listed: &Listed,
        earlier: &DataRecord,
        is_own: impl Fn(&ServiceKey) -> bool,
    ) -> Result<Survey, Problem> {
        let mut parts = Vec::new();
        for (data, declaring) in listed.values() {
            if let Some(denied) = not_allowed(self.desired, declaring.iter().cloned()) {
                return Err(impossible(&denied.message, denied.resolution.clone()));
            }
            if let Some(place) = self.place(data)? {
                let bytes = folders::size(&place).map_err(|cause| denied(data, &cause))?;
                parts.push(Part { of: data.to_string(), place, bytes });
            }
        }
        let in_the_way = self.check_space(&parts, earlier)?;
        let places: Vec<&Path> = parts.iter().map(|part| part.place.as_path()).collect();
        let users = Users::of(self.cx.clients.engine()?, &places, is_own)?;
        check_users(self.service, &users)
            .map_err(|(why, resolution)| impossible(why, resolution))?;
        if !parts.is_empty() {
            self.try_programs()?;
        }
        Ok(Survey { parts, in_the_way })
    }

    /// Runs `cp` and `sync` as for a copy. Those of busybox and uutils lack options.
    fn try_programs(&self) -> Result<(), Problem> {
        let no_folder = |cause| {
            impossible(
                format!("cp cannot be tried: {cause}"),
                "make the temporary directory writable",
            )
        };
        let trial = TempDir::create_in(&temp_dir()).map_err(no_folder)?;
        for job in folders::trial_jobs(trial.path(), TRIAL_DEADLINE).map_err(no_folder)? {
            let complaint = match self.cx.clients.exec.run(&job) {
                Ok(done) if done.ok() => continue,
                Ok(done) => done.complaint().lines().next().unwrap_or_default().to_owned(),
                Err(error) => error.to_string(),
            };
            let complaint = complaint.replace(&*trial.path().to_string_lossy(), "");
            return Err(impossible(
                format!("a trial of cp and sync failed: {complaint}"),
                "install those of GNU coreutils",
            ));
        }
        Ok(())
    }

    /// Checks one volume or folder, and returns its path; `None` if it does not exist yet.
    fn place(&self, data: &Data) -> Result<Option<PathBuf>, Problem> {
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
        require_exchange(&place).map_err(|it| impossible(&it.message, it.resolution.clone()))?;
        self.check_untracked(data, &place)?;
        self.check_holder(data, &place)?;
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
        Ok(Some(place))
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

    /// A restore would take files of the commit back too.
    fn check_untracked(&self, data: &Data, place: &Path) -> Result<(), Problem> {
        let top = real(self.cx.git.top());
        let inside =
            place.strip_prefix(&top).ok().or(top.starts_with(place).then_some(Path::new("")));
        let Some(inside) = inside else { return Ok(()) };
        let listing = tree::list(self.cx.git, &self.cx.target.tree)?;
        // A folder comes before its content, so the last entry is none.
        listing.within(inside).last().map_or(Ok(()), |file| {
            Err(impossible(
                format!("{data} has files that are in git, such as {}", file.path),
                "remove them from git, or keep the data in a folder of its own and name that",
            ))
        })
    }

    /// A container that can write the folder of the copies may change them, as with `chown -R`.
    fn check_holder(&self, data: &Data, place: &Path) -> Result<(), Problem> {
        let holder = places::holder(place);
        let mut mounts = self.stacks.list.iter().flat_map(|stack| writable(stack.model()));
        mounts.find(|mount| holder.starts_with(mount)).map_or(Ok(()), |mount| {
            Err(impossible(
                format!("the copies of {data} would lie in {}, below the writable mount {}", holder.display(), mount.display()),
                "name that whole folder in snapshot, mount it read-only, or move the data out of it",
            ))
        })
    }

    /// Checks the real copies against the limit, and each disk against its floor. Returns the spare
    /// snapshots that have to go for that.
    fn check_space(
        &self,
        parts: &[Part],
        earlier: &DataRecord,
    ) -> Result<BTreeSet<PathBuf>, Problem> {
        let mut by_disk: BTreeMap<u64, (&Path, u64)> = BTreeMap::new();
        for part in parts {
            let beside = part.place.parent().unwrap_or(&part.place);
            let facts =
                folders::has_reflinks(beside).and_then(|has| Ok((has, beside.metadata()?.dev())));
            let (has_reflinks, disk) =
                facts.map_err(|cause| denied(&format!("the folder above {}", part.of), &cause))?;
            by_disk.entry(disk).or_insert((beside, 0)).1 += if has_reflinks {
                folders::size_without_reflinks(&part.place).unwrap_or(part.bytes)
            } else {
                part.bytes
            };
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
        let mut in_the_way = BTreeSet::new();
        for (disk, (folder, needed)) in by_disk {
            let (free, floor) =
                (free_bytes(folder).unwrap_or(u64::MAX), self.cx.config.disk_floor_bytes);
            let lacking = needed.saturating_add(floor).saturating_sub(free);
            let spare = || {
                earlier.at(CopyStage::Kept).filter(|it| {
                    lacking > 0 && it.is_spare && folders::device(&it.path) == Some(disk)
                })
            };
            in_the_way.extend(spare().map(|copy| copy.path.clone()));
            if lacking > spare().map(|copy| copy.bytes).sum() {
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
        Ok(in_the_way)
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
