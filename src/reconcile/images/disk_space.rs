//! Refuses pulls and builds that would leave less than `disk_floor` free on docker's disk, because
//! a full disk also harms the containers that run. Never frees space.
//!
//! Asking Docker Hub for the size of an image counts against its limit of pulls. So the size is
//! found only as exactly as needed: not at all with plenty of room, from the present image if that
//! fits several times, and otherwise from the registry.

use std::path::Path;

use super::UnavailableImages;
use super::pull_job::{PullJob, PullJobs};
use super::sizes::Sizes;
use crate::context::Context;
use renew_base::problem::{Cause, Problem};
pub use renew_base::text::size::bytes;
use renew_clients::docker::engine::Info;

/// An upper bound for the size of an image. With this much to spare the registry is not asked for
/// the size, because docker.io counts every such request as a pull.
const PULL_BYTES_MAX: u64 = 64 << 30;

/// The number of times that the present version of an image must fit on the disk for the next one
/// to be pulled without asking for its size.
const PREDECESSOR_FITS: u64 = 4;

/// The resolution for a disk that is below its floor.
const FREE_SPACE: &str = "see what takes the space with `docker system df` and free some \
                          (`docker image prune`, `docker builder prune`), or lower disk_floor";

/// The download size of a pull, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Expected {
    /// The registry does not tell, or it is not worth asking.
    Unknown,
    /// The size of the image that the pull replaces.
    Guess(u64),
    /// The registry's figure.
    Listed(u64),
}

impl Expected {
    /// Asks the registry.
    pub fn ask(cx: &Context<'_>, job: &PullJob) -> Expected {
        Sizes::of(cx, job).and_then(|it| it.whole()).map_or(Expected::Unknown, Expected::Listed)
    }

    pub fn bytes(self) -> Option<u64> {
        match self {
            Expected::Unknown => None,
            Expected::Guess(bytes) | Expected::Listed(bytes) => Some(bytes),
        }
    }
}

/// Finds the size of a pull, no more exactly than the free space calls for.
pub(super) fn expect(cx: &Context<'_>, job: &PullJob) -> Expected {
    let spare = spare_bytes(cx);
    // The size does not matter if there is no spare room at all, or enough for any image.
    let sizes = (1..PULL_BYTES_MAX).contains(&spare).then(|| Sizes::of(cx, job)).flatten();
    let Some(sizes) = sizes else { return Expected::Unknown };
    let guess = || sizes.of_predecessor().filter(|size| *size <= spare / PREDECESSOR_FITS);
    // The cheapest source wins: a stored manifest, then the guess, then a request to the registry.
    let known = sizes.known().map(Expected::Listed).or_else(|| guess().map(Expected::Guess));
    known.or_else(|| sizes.whole().map(Expected::Listed)).unwrap_or(Expected::Unknown)
}

/// Checks that there is room to pull an image. Passes if the folder of the images is not visible.
///
/// # Errors
/// `disk_low`, when less than `disk_floor` would be left.
pub(super) fn check_room(cx: &Context<'_>, job: &PullJob, size: Expected) -> Result<(), Problem> {
    let image = &job.reference;
    let (clients, floor) = (cx.clients, cx.config.disk_floor_bytes);
    if floor == 0 {
        return Ok(());
    }
    let Some(root) = clients.info().map(Info::image_folder) else { return Ok(()) };
    let Ok(free) = renew_base::sys::disk::fs::free_bytes(&root) else { return Ok(()) };
    let refused = refused_size(free, floor, || size.bytes(), || Sizes::of(cx, job)?.missing());
    let Some(pull) = refused else { return Ok(()) };
    log::debug!("{image} is not pulled: {} has {} free", root.display(), bytes(free));
    Err(Problem::engine(Cause::DiskLow, refusal_message(image, &root, pull, floor), FREE_SPACE))
}

/// Checks that there is room to begin a build, whose size nobody knows.
///
/// # Errors
/// `disk_low`, when less than `disk_floor` is left.
pub(super) fn check_floor(cx: &Context<'_>, image: &str) -> Result<(), Problem> {
    let floor = cx.config.disk_floor_bytes;
    let Some(root) = cx.clients.info().map(Info::image_folder) else { return Ok(()) };
    if !renew_base::sys::disk::fs::free_bytes(&root).is_ok_and(|free| free < floor) {
        return Ok(());
    }
    let message = format!(
        "{image} is not built: {} has less free than disk_floor, which is {}",
        root.display(),
        bytes(floor)
    );
    Err(Problem::engine(Cause::DiskLow, message, FREE_SPACE))
}

/// The space above `disk_floor`, in bytes.
pub(super) fn spare_bytes(cx: &Context<'_>) -> u64 {
    let floor = cx.config.disk_floor_bytes;
    let info = (floor > 0).then(|| cx.clients.info()).flatten();
    let free =
        info.and_then(|info| renew_base::sys::disk::fs::free_bytes(&info.image_folder()).ok());
    free.map_or(u64::MAX, |free| free.saturating_sub(floor))
}

/// The message for a refused pull. It omits the free space, so that it is the same in every run.
fn refusal_message(image: &str, root: &Path, pull: u64, floor_bytes: u64) -> String {
    let (root, floor) = (root.display(), bytes(floor_bytes));
    match pull {
        0 => {
            format!("{image} is not pulled: {root} has less free than disk_floor, which is {floor}")
        }
        pull => format!(
            "{image} is not pulled: the pull would bring {}, and {root} would have less free than \
             disk_floor, which is {floor}",
            bytes(pull)
        ),
    }
}

/// Adds the folder of the images and the image's size to a "disk full" problem; returns any other
/// problem unchanged. It omits the free space, so that a repeated failure has the same message.
pub fn add_disk_details(cx: &Context<'_>, job: &PullJob, problem: Problem) -> Problem {
    if problem.cause != Cause::DiskFull {
        return problem;
    }
    let Some(root) = cx.clients.info().map(Info::image_folder) else { return problem };
    let root = root.display();
    let brings = Sizes::of(cx, job).and_then(|sizes| sizes.missing()).map(|size| {
        format!("; its layers bring {} to {root}, and more once they are unpacked", bytes(size))
    });
    let message = format!("{}{}", problem.message, brings.unwrap_or_default());
    problem.with_message(message).with_resolution(format!(
        "free space on the disk of {root}: see `df -h {root}` and `docker system df`, then \
         `docker image prune` and `docker builder prune`; renew tries again by itself"
    ))
}

/// The planned pulls that would fail for lack of space or because the registry refuses them. A plan
/// that is shown to a person also checks the platform, since it fetches the manifests for their
/// sizes anyway.
pub fn failing_pulls(cx: &Context<'_>, jobs: &PullJobs, for_a_person: bool) -> UnavailableImages {
    let mut unavailable = UnavailableImages::new();
    for job in jobs {
        let image = &job.reference;
        let size = if for_a_person { Expected::ask(cx, job) } else { expect(cx, job) };
        let mut problem = check_room(cx, job, size).err().or_else(|| cx.clients.refusal(image));
        if problem.is_none() && for_a_person {
            problem = cx.clients.other_platform(image);
        }
        unavailable.extend(problem.map(|problem| (image.clone(), job.explain(problem))));
    }
    unavailable
}

/// The size of a pull that does not fit, or 0 if the disk is below the floor already. `None` if
/// the pull fits or its size is unknown. The size of the `missing` layers is expensive, and is
/// asked for only if the `whole` image does not fit.
fn refused_size(
    free: u64,
    floor: u64,
    whole: impl FnOnce() -> Option<u64>,
    missing: impl FnOnce() -> Option<u64>,
) -> Option<u64> {
    let Some(spare) = free.checked_sub(floor) else { return Some(0) };
    if spare >= PULL_BYTES_MAX {
        return None;
    }
    whole().filter(|size| *size > spare)?;
    missing().filter(|size| *size > spare)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::{PULL_BYTES_MAX, bytes, refused_size};

    #[test]
    fn the_floor_counts_what_would_be_left() {
        // Free, floor, size as a whole, size of what is missing; the answer, and sizes asked for.
        let cases = [
            (99, 100, Some(1), Some(1), Some(0), 0),
            (100, 100, Some(1), Some(0), None, 2),
            (100, 100, Some(1), Some(1), Some(1), 2),
            (110, 100, Some(10), Some(10), None, 1),
            (110, 100, Some(11), Some(11), Some(11), 2),
            (110, 100, Some(900), Some(11), Some(11), 2),
            (110, 100, Some(900), None, None, 2),
            (110, 100, None, Some(900), None, 1),
            (100 + PULL_BYTES_MAX, 100, Some(u64::MAX), Some(u64::MAX), None, 0),
        ];
        for (free, floor, whole, missing, expected, asked) in cases {
            let count = Cell::new(0);
            let counted = |size: Option<u64>| {
                count.set(count.get() + 1);
                size
            };
            let found = refused_size(free, floor, || counted(whole), || counted(missing));
            assert_eq!((found, count.get()), (expected, asked), "{free} {floor} {whole:?}");
        }
    }

    #[test]
    fn sizes_read_as_docker_prints_them() {
        let cases = [
            (0, "0 B"),
            (999, "999 B"),
            (1_500, "1.5 kB"),
            (142_000_000, "142 MB"),
            (9_140_000_000, "9.1 GB"),
        ];
        for (count, expected) in cases {
            assert_eq!(bytes(count), expected);
        }
    }
}
