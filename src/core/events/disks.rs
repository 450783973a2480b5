//! Finds the disks that are running out of space, before a change needs any. It stops nothing.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::condition::LastingProblem;
use super::line::EventName;
use crate::config::Config;
use crate::state::events::event_summary::{Concern, OpenProblem};
use renew_base::problem::{Cause, free_space};
use renew_base::sys::container;
use renew_base::sys::disk::fs::{free_bytes, is_full, total_bytes};
use renew_base::text::size::bytes;

/// A disk that was low must have this part of the floor to spare, and at least so many bytes. On a small disk
/// this part of what it can have to spare is enough.
const MARGIN_PARTS: u64 = 4;
const MARGIN_BYTES_MIN: u64 = 4 << 20;

/// One disk, known by a folder on it.
pub struct Disk {
    pub concern: Concern,
    /// `None` if it has room.
    pub shortage: Option<LastingProblem>,
    pub is_full: bool,
    pub has_images: bool,
}

/// Looks at the disks of the engine's images, of the state and of the clone, each once. One that
/// cannot be measured is left out.
pub fn disks(
    config: &Config,
    image_folder: Option<&Path>,
    open_problems: &[OpenProblem],
) -> Vec<Disk> {
    let (mut found, mut measured) = (Vec::new(), Vec::<&Path>::new());
    for folder in [&*config.state_dir, &*config.repo.dir].into_iter().chain(image_folder) {
        let Ok(free) = free_bytes(folder) else { continue };
        if measured.iter().any(|other| is_same_disk(other, folder)) {
            continue;
        }
        measured.push(folder);
        let has_images = image_folder.is_some_and(|it| is_same_disk(folder, it));
        // The floor is meant for images. A small disk of renew's own could never keep it.
        let total = total_bytes(folder);
        let can_keep = has_images || total > config.disk_floor_bytes;
        let floor = if can_keep { config.disk_floor_bytes } else { 0 };
        let concern = Concern::of_disk(folder);
        let was_low = open_problems.iter().any(|it| it.concern == concern);
        let margin = (floor / MARGIN_PARTS).max(MARGIN_BYTES_MIN);
        let margin =
            if was_low { margin.min(total.saturating_sub(floor) / MARGIN_PARTS) } else { 0 };
        let (enough, is_full) = (floor.saturating_add(margin), is_full(folder));
        let shortage =
            (is_full || free < enough).then(|| describe(folder, free, floor, has_images));
        found.push(Disk { concern, shortage, is_full, has_images });
    }
    found
}

/// The root of a container is a device of its own, and has the size of the disk that holds the images.
fn is_same_disk(one: &Path, other: &Path) -> bool {
    let device = |folder: &Path| folder.metadata().map(|meta| meta.dev()).ok();
    device(one) == device(other) || is_own_root(other) && total_bytes(one) == total_bytes(other)
}

fn is_own_root(folder: &Path) -> bool {
    folder == Path::new("/") && container::is_inside()
}

fn describe(folder: &Path, free: u64, floor: u64, has_images: bool) -> LastingProblem {
    let state = if is_full(folder) {
        "is full".to_owned()
    } else if free < floor {
        format!("has {} free, less than disk_floor, which is {}", bytes(free), bytes(floor))
    } else {
        format!("has only {} free", bytes(free))
    };
    let (owner, advice) = match is_own_root(folder) {
        true => (
            "docker's data".to_owned(),
            "free space on the disk of `Docker Root Dir` in `docker info`".to_owned(),
        ),
        false => (folder.display().to_string(), free_space(folder)),
    };
    let message = format!("the disk of {owner} {state}");
    let hint = if has_images {
        "; `docker system df` shows what docker takes, except for logs"
    } else {
        ""
    };
    LastingProblem::new(EventName::DiskLow, Cause::DiskLow.key(), &message, &(advice + hint))
}
