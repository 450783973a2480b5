//! Chooses and measures the data that goes into a snapshot. This happens before any container
//! stops, so that an obstacle such as a full disk causes no downtime. Changes nothing that lasts.
//!
//! With a list such as `snapshot: ["db"]`, an obstacle to that data blocks the change. With
//! `snapshot: true`, and for a live snapshot, renew finds the writable mounts itself, and leaves out
//! those that have an obstacle or do not fit.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::obstacles::{LEAVE_OUT, Obstacles, Probe, check_users, denied};
use super::quota::Quota;
use super::users::Users;
use super::{candidates, holders, impossible, places, why_impossible};
use crate::context::Context;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::folders;
use renew_base::sys::disk::folders::{Limit, is_empty};
use renew_base::sys::disk::fs::{free_bytes, real};
use renew_base::text::size::bytes;
use renew_clients::docker::engine::Container;
use renew_clients::docker::mounted_folders::MountedFolders;
use renew_core::config::Service;
use renew_core::decide::needs::Keys;
use renew_core::decide::plan::{Desired, ServiceKey};
use renew_core::decide::snapshots::Method;
use renew_core::state::{CopyStage, DataRecord};
use renew_stacks::model::storage::data::Data;
use renew_stacks::stack::Stacks;
use renew_stacks::stack::containment::not_allowed;

/// The most files of a folder that `snapshot: true` takes. Counting a media library would hold up
/// each plan.
pub(super) const FILES_MAX: usize = 50_000;

/// The data that `snapshot` asks for, by its folders. A folder within another is copied with that
/// one.
pub type Listed = BTreeMap<PathBuf, Wanted>;

/// One volume or folder that `snapshot` asks for.
#[derive(Clone)]
pub struct Wanted {
    pub data: Data,
    /// The compose services that mount it.
    pub declaring: Keys,
    pub origin: Origin,
}

/// The reason why some data is wanted.
#[derive(Clone, PartialEq)]
pub enum Origin {
    /// A list names it.
    Named,
    /// `snapshot: true` has found it.
    Found,
    /// `snapshot: true` has found it, but this obstacle rules it out.
    Unfit(Problem),
}

/// The extent of a snapshot.
#[derive(Clone, Default)]
pub struct DataScan {
    /// The data that exists.
    pub parts: Vec<Part>,
    /// The data that `snapshot: true` leaves out, by its folders, each with the reason.
    pub left_out: BTreeMap<PathBuf, String>,
    /// Those of these folders that have nothing in them.
    pub empty_left_out: BTreeSet<PathBuf>,
    /// The paths of the spare snapshots (those that have outlasted `keep_releases`) that have to be
    /// deleted to make room.
    pub in_the_way: BTreeSet<PathBuf>,
}

impl fmt::Display for DataScan {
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
    /// The folders for its copy that no container can read, the best first.
    pub holders: Vec<PathBuf>,
    /// Its size.
    pub bytes: u64,
    /// The disk space that its snapshot takes: the bytes that cannot be shared through reflinks.
    cost: u64,
    /// The device of the file system on which its snapshot will lie.
    disk: u64,
}

impl Part {
    /// Returns true if its folder has nothing in it.
    pub fn is_empty(&self) -> bool {
        is_empty(&self.place)
    }
}

/// Returns true if all `listed` folders were found by renew, and have nothing in them.
pub fn are_all_empty(listed: &Listed) -> bool {
    listed.iter().all(|(folder, wanted)| wanted.origin == Origin::Found && is_empty(folder))
}

/// Lists the containers that mount the `listed` data or a place for its copies, and perhaps others.
///
/// # Errors
/// Fails if the engine does not answer.
pub(super) fn likely_users(cx: &Context<'_>, listed: &Listed) -> Result<Vec<Container>, Problem> {
    let data = listed.iter().map(|(folder, it)| (folder.as_path(), &it.data));
    Users::likely(cx.clients, data, &real(&cx.config.state_dir))
}

/// The service whose data is scanned.
pub struct DataScanner<'a> {
    pub cx: &'a Context<'a>,
    pub service: &'a Service,
    /// The stacks as git declares them.
    pub stacks: &'a Stacks,
    pub desired: &'a Desired,
    pub method: Method,
    pub probe: Probe,
}

impl DataScanner<'_> {
    /// Finds the data that `snapshot` asks for.
    ///
    /// # Errors
    /// Fails for an entry that nothing mounts, or if the engine does not answer.
    pub fn listed(&self) -> Result<Listed, Problem> {
        let mut all = Vec::new();
        for (data, declaring) in places::find(self.service, &self.stacks.list, self.cx.git)? {
            all.push(Wanted { data, declaring, origin: Origin::Named });
        }
        if self.service.snapshots_all_data(self.method) {
            // Of two stacks with the same data, the one that has written `snapshot` decides.
            let method_of =
                |key: &ServiceKey| self.service.for_compose_service(&key.service).copies_all_data;
            let wants = |it: &Wanted| it.declaring.iter().filter_map(method_of).max();
            all.extend(self.candidates()?.into_iter().filter(|it| wants(it) == Some(self.method)));
        }
        let mut listed = self.by_folder(all)?;
        listed.retain(|_, it| self.method == Method::Stopped || it.origin != Origin::Named);
        Ok(listed)
    }

    /// Finds all data that the stacks can write, whatever `snapshot` says.
    ///
    /// # Errors
    /// Fails if the engine or git does not answer.
    pub fn all(&self) -> Result<Listed, Problem> {
        self.by_folder(self.candidates()?)
    }

    fn by_folder(&self, all: Vec<Wanted>) -> Result<Listed, Problem> {
        let mut by_folder = Vec::new();
        for wanted in all {
            by_folder.push((places::folder_of(self.cx.clients.engine()?, &wanted.data)?, wanted));
        }
        by_folder.sort_by(|(one, _), (other, _)| one.cmp(other));
        by_folder.dedup_by(|(inner, _), (outer, _)| inner.starts_with(outer));
        Ok(by_folder.into_map())
    }

    /// Names the data that some compose services can write outside these `parts`.
    ///
    /// # Errors
    /// Fails if the engine or git does not answer.
    pub fn uncopied(&self, parts: &[Part]) -> Result<BTreeMap<String, Keys>, Problem> {
        let mut found = BTreeMap::new();
        for Wanted { data, declaring, .. } in self.candidates()? {
            let folder = places::folder_of(self.cx.clients.engine()?, &data)?;
            let exists = match &data {
                Data::Volume(name) => self.cx.clients.engine()?.volume(name)?.is_some(),
                Data::Path(_) => !folders::is_missing(&folder),
            };
            if exists && parts.iter().all(|part| !folder.starts_with(&part.place)) {
                found.insert(candidates::name_of(&data, &declaring), declaring);
            }
        }
        Ok(found)
    }

    fn candidates(&self) -> Result<Vec<Wanted>, Problem> {
        let mut all = Vec::new();
        for (data, declaring) in candidates::find(self.cx, &self.stacks.list)? {
            let unfit = candidates::unfit(&data, &declaring).map(|why| impossible(why, LEAVE_OUT));
            all.push(Wanted {
                data,
                declaring,
                origin: unfit.map_or(Origin::Found, Origin::Unfit),
            });
        }
        Ok(all)
    }

    /// Lists the obstacles that any later snapshot would meet, whatever the size of the data is
    /// then.
    pub fn lasting_obstacles(&self) -> Vec<Problem> {
        if self.service.snapshot.data.is_empty() {
            return Vec::new();
        }
        let mut listed = match self.listed() {
            Ok(listed) => listed,
            Err(problem) => return vec![problem],
        };
        listed.retain(|_, wanted| wanted.origin == Origin::Named);
        let obstacles = self.obstacles();
        let host = self.cx.clients.engine().and_then(|engine| Ok(engine.every_container()?));
        let mounted = match host.and_then(|host| self.mounts(&host)) {
            Ok(mounted) => mounted,
            Err(problem) => return vec![problem],
        };
        let of_data =
            listed.values().filter_map(|Wanted { data, .. }| match obstacles.place(data) {
                Ok(place) => obstacles.holders(data, &place?, &mounted).err(),
                Err(obstacle) => Some(obstacle),
            });
        let of_programs = (!listed.is_empty()).then(|| obstacles.try_programs().err());
        of_data.chain(of_programs.flatten()).collect()
    }

    /// Checks and measures the `listed` data.
    ///
    /// # Errors
    /// Fails with the first obstacle to data that a list names.
    pub fn scan(
        &self,
        listed: &Listed,
        existing_snapshots: &DataRecord,
        stoppable: &Keys,
    ) -> Result<DataScan, Problem> {
        let (mut scan, mut optional) = (DataScan::default(), Vec::new());
        let host = match self.method {
            Method::Stopped => self.cx.clients.engine()?.whole_host()?,
            Method::Live => likely_users(self.cx, listed)?,
        };
        let mounted = self.mounts(&host)?;
        // Measure everything. Data that a list names is required, and the rest is optional.
        for (folder, wanted) in listed {
            match (self.measure(wanted, &host, &mounted, stoppable), &wanted.origin) {
                (part, Origin::Named) => scan.parts.extend(part?),
                (Ok(part), _) => optional.extend(part),
                (Err(problem), _) => scan.leave_out(folder, problem)?,
            }
        }
        scan.in_the_way = self.check_space(&scan.parts, existing_snapshots)?;
        // Without a usable `cp` and `sync` nothing can be copied, which is an error only for
        // required data.
        if self.method == Method::Stopped
            && scan.parts.len() + optional.len() > 0
            && let Err(problem) = self.obstacles().try_programs()
        {
            if !scan.parts.is_empty() {
                return Err(problem);
            }
            for part in optional.drain(..) {
                scan.leave_out(&part.place, problem.clone())?;
            }
        }
        // Data that no list names is added smallest first, as far as it fits.
        optional.sort_by_key(|part| part.bytes);
        for part in optional {
            let with_it = [&scan.parts[..], std::slice::from_ref(&part)].concat();
            match self.check_space(&with_it, existing_snapshots) {
                Ok(in_the_way) => (scan.parts, scan.in_the_way) = (with_it, in_the_way),
                Err(problem) => {
                    let why = format!("with {}, {}", part.of, problem.message);
                    scan.left_out.insert(part.place, why);
                }
            }
        }
        scan.empty_left_out = scan.left_out.keys().filter(|it| is_empty(it)).cloned().collect();
        Ok(scan)
    }

    /// Checks and measures one volume or folder; `None` if it does not exist yet.
    fn measure(
        &self,
        wanted: &Wanted,
        host: &[Container],
        mounted: &MountedFolders,
        stoppable: &Keys,
    ) -> Result<Option<Part>, Problem> {
        let Wanted { data, declaring, origin } = wanted;
        if let Origin::Unfit(obstacle) = origin {
            return Err(obstacle.clone());
        }
        // The compose service asks for more of the host than the configuration allows.
        if let Some(denied) = not_allowed(self.desired, declaring.iter().cloned()) {
            return Err(impossible(&denied.message, denied.resolution.clone()));
        }
        let Some(place) = self.obstacles().place(data)? else { return Ok(None) };
        let users = Users::among(self.cx.clients.engine()?, host, &[&place], |key| {
            stoppable.contains(key)
        })?;
        check_users(self.service, &users).map_err(|(why, resolution)| match origin {
            Origin::Named => impossible(why, resolution),
            Origin::Found | Origin::Unfit(_) => impossible(format!("{data}: {why}"), resolution),
        })?;
        let holders = self.obstacles().holders(data, &place, mounted)?;
        let size = match origin {
            Origin::Named => folders::size(&place).map_err(|cause| denied(data, &cause))?,
            Origin::Found | Origin::Unfit(_) => self.size_within_limits(data, &place)?,
        };
        // The snapshot will lie on the file system of the data, so that decides what it costs.
        let beside = place.parent().unwrap_or(&place);
        let facts =
            folders::has_reflinks(beside).and_then(|has| Ok((has, beside.metadata()?.dev())));
        let (has_reflinks, disk) =
            facts.map_err(|cause| denied(&format!("the folder above {data}"), &cause))?;
        let cost = has_reflinks.then(|| folders::size_without_reflinks(&place).ok()).flatten();
        Ok(Some(Part {
            of: data.to_string(),
            place,
            holders,
            bytes: size,
            cost: cost.unwrap_or(size),
            disk,
        }))
    }

    fn size_within_limits(&self, data: &Data, place: &Path) -> Result<u64, Problem> {
        let limit = Limit { bytes: self.service.snapshot.max_bytes, entries: FILES_MAX };
        let size = folders::size_within(place, limit).map_err(|cause| denied(data, &cause))?;
        size.ok_or_else(|| {
            let why = format!("{data} has more than {} or {FILES_MAX} files", bytes(limit.bytes));
            impossible(why, LEAVE_OUT)
        })
    }

    fn mounts(&self, containers: &[Container]) -> Result<MountedFolders, Problem> {
        holders::mounts(self.cx, &self.stacks.list, containers)
    }

    fn obstacles(&self) -> Obstacles<'_> {
        Obstacles { cx: self.cx, stacks: self.stacks, method: self.method, probe: self.probe }
    }

    /// Checks the space that the `parts` take against `snapshot_max_bytes`, and each disk against
    /// `disk_floor`. Returns the spare snapshots that have to be deleted to keep that floor.
    fn check_space(
        &self,
        parts: &[Part],
        existing_snapshots: &DataRecord,
    ) -> Result<BTreeSet<PathBuf>, Problem> {
        let mut by_disk: BTreeMap<u64, (&Path, u64)> = BTreeMap::new();
        for part in parts {
            let beside = part.place.parent().unwrap_or(&part.place);
            by_disk.entry(part.disk).or_insert((beside, 0)).1 += part.cost;
        }
        let (total, limit) =
            (by_disk.values().map(|(_, bytes)| bytes).sum(), self.service.snapshot.max_bytes);
        if total > limit {
            let message = format!(
                "the snapshot would copy {}, and snapshot_max_bytes is {}",
                bytes(total),
                bytes(limit)
            );
            let resolution = "raise snapshot_max_bytes, or name less data in snapshot";
            return Err(Problem::engine(Cause::SnapshotTooLarge, message, resolution));
        }
        let mut in_the_way = BTreeSet::new();
        for (disk, (folder, needed)) in by_disk {
            if self.method == Method::Live {
                let on_disk = parts.iter().filter(|part| part.disk == disk);
                self.check_quota(folder, on_disk.map(|part| part.bytes).sum())?;
                continue;
            }
            let (free, floor) =
                (free_bytes(folder).unwrap_or(u64::MAX), self.cx.config.disk_floor_bytes);
            let lacking = needed.saturating_add(floor).saturating_sub(free);
            // If space is lacking, all spare snapshots on this disk give way.
            let spare = || {
                existing_snapshots.at(CopyStage::Kept).filter(|it| {
                    lacking > 0 && it.is_spare && folders::device(&it.path) == Some(disk)
                })
            };
            in_the_way.extend(spare().map(|snapshot| snapshot.path.clone()));
            if lacking > spare().map(|snapshot| snapshot.bytes).sum() {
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

    /// Checks that a live snapshot of so many bytes fits on the disk of a `folder`. Reflinks count in
    /// full, since they take their space as the data changes.
    fn check_quota(&self, folder: &Path, needed: u64) -> Result<(), Problem> {
        let name = self.service.name.as_str();
        let room = Quota::of(self.cx, name, &self.cx.state.record(name)?, folder).room();
        if needed <= room {
            return Ok(());
        }
        let [needed, room] = [needed, room].map(bytes);
        let message = format!("the snapshot needs {needed}, and its disk can spare {room}");
        Err(Problem::engine(Cause::DiskLow, message, "free space there"))
    }
}

impl DataScan {
    /// Returns true if a folder is left out, and has something in it.
    pub fn lacks(&self, folder: &Path) -> bool {
        self.left_out.contains_key(folder) && !self.empty_left_out.contains(folder)
    }

    /// Notes an obstacle to the data in a folder, and passes any other problem on.
    fn leave_out(&mut self, folder: &Path, problem: Problem) -> Result<(), Problem> {
        let why = why_impossible(&problem).map(str::to_owned).ok_or(problem)?;
        self.left_out.insert(folder.to_path_buf(), why);
        Ok(())
    }
}
