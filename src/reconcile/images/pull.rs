//! Pulls the images of a run one at a time. A failed pull does not cancel the others.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::disk_space::{add_disk_details, check_room, size_and_spare};
use super::pull_permits::{PullPermit, count_download};
use super::{UnavailableImages, images_to_pull};
use crate::decide::plan::Action;
use crate::docker::engine::{ImageId, ImagePull, PullProgress};
use crate::docker::reference::Reference;
use crate::problem::{Cause, Problem};
use crate::reconcile::clients::Clients;
use crate::reconcile::context::Context;
use crate::reconcile::wait::{Halt, Resumable, WaitReason};

/// The time between two log lines about one pull.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The pulls of one run.
pub struct Pulls {
    /// The references that remain, beginning with the present one.
    wanted: VecDeque<String>,
    present: PullState,
    failed: UnavailableImages,
}

/// The state of one pull. Times are monotonic.
enum PullState {
    NotBegun,
    /// Waits for a permit. `local` is the image that had the reference at the beginning.
    Queued {
        began: Duration,
        local: Option<ImageId>,
    },
    Running(Box<Running>),
}

struct Running {
    pull: ImagePull,
    began: Duration,
    logged_at: Duration,
    /// The count of all downloads at the last poll.
    downloads: u64,
    _permit: PullPermit,
}

impl Pulls {
    /// Lists the images that the actions need, except those that have `failed` already.
    pub fn new(actions: &[Action], failed: UnavailableImages) -> Pulls {
        Pulls::of(images_to_pull(actions), failed)
    }

    /// Lists the `references`, except those that have `failed` already.
    pub fn of(references: BTreeSet<&String>, failed: UnavailableImages) -> Pulls {
        let wanted = references.into_iter().filter(|it| !failed.contains_key(*it));
        Pulls { wanted: wanted.cloned().collect(), present: PullState::NotBegun, failed }
    }

    /// Continues the pulls, and returns the images that are not available at the end. A pull is
    /// given up after `stall` without progress.
    pub fn advance(&mut self, cx: &Context<'_>, stall: Duration) -> Resumable<UnavailableImages> {
        while let Some(reference) = self.wanted.front() {
            match self.present.advance(cx, reference, stall) {
                Err(Halt::Failed(problem)) => drop(self.failed.insert(reference.clone(), problem)),
                waiting_or_done => waiting_or_done?,
            }
            self.present = PullState::NotBegun;
            self.wanted.pop_front();
        }
        Ok(self.failed.clone())
    }
}

impl PullState {
    fn advance(&mut self, cx: &Context<'_>, reference: &str, stall: Duration) -> Resumable<()> {
        let clients = cx.clients;
        let began = match self {
            PullState::Running(running) => return running.poll(clients, reference, stall),
            _ if clients.cancel.is_set() => return Err(Problem::interrupted().into()),
            PullState::Queued { began, .. } => *began,
            PullState::NotBegun => clients.clock.monotonic(),
        };
        let (size_bytes, spare_bytes) = size_and_spare(cx, reference);
        let Some(permit) = PullPermit::take(reference, size_bytes, spare_bytes) else {
            if matches!(self, PullState::NotBegun) {
                *self = PullState::Queued { began, local: local_id(clients, reference)? };
            }
            return Err(Halt::keep_waiting(clients.clock, began, WaitReason::Pull));
        };
        // Another run may have pulled the same image meanwhile.
        if let PullState::Queued { local, .. } = self
            && local_id(clients, reference)?.is_some_and(|id| Some(id) != *local)
        {
            clients.note_pull(reference);
            return Ok(());
        }
        check_room(cx, reference)?;
        *self = PullState::Running(Box::new(Running::start(clients, reference, permit)?));
        self.advance(cx, reference, stall)
    }
}

/// Parses the `image` of a compose service.
///
/// # Errors
/// `image_reference`.
pub fn parse(reference: &str) -> Result<Reference, Problem> {
    Reference::parse(reference).map_err(|cause| {
        Problem::setup(
            Cause::ImageReference,
            format!("`image: {reference}` names no image: {cause}"),
            "correct it in the compose file, or set the variable that is missing in it",
        )
    })
}

impl Running {
    fn start(
        clients: &Clients<'_>,
        reference: &str,
        permit: PullPermit,
    ) -> Result<Running, Problem> {
        let parsed = parse(reference)?;
        log::info!("pulling {reference}");
        let Some(image) = parsed.named() else {
            return Err(Problem::engine(
                Cause::ImageNotFound,
                format!("{reference} is an image id, and this host has no such image"),
                "name an image that a registry has",
            ));
        };
        let auth = clients.pull_auth(image)?;
        let began = clients.clock.monotonic();
        let pull = ImagePull::start(clients.engine()?, image, auth.as_ref(), began)?;
        Ok(Running { pull, began, logged_at: began, downloads: count_download(0), _permit: permit })
    }

    fn poll(&mut self, clients: &Clients<'_>, reference: &str, stall: Duration) -> Resumable<()> {
        let (now, before) = (clients.clock.monotonic(), self.pull.progress());
        if count_download(0) != self.downloads {
            self.pull.note_other_progress(now);
        }
        let polled = self.pull.poll(now, stall, &clients.cancel);
        if polled.map_err(|error| add_disk_details(clients, reference, error.into()))? {
            clients.note_pull(reference);
            log::info!("pulled {reference} in {:.1} s", (now - self.began).as_secs_f64());
            return Ok(());
        }
        let progress = self.pull.progress();
        self.downloads = count_download(progress.bytes.saturating_sub(before.bytes));
        if progress != before && now - self.logged_at >= LOG_EVERY {
            self.logged_at = now;
            log::info!("pulling {reference}: {}", describe_progress(&progress));
        }
        Err(Halt::keep_waiting(clients.clock, self.began, WaitReason::Pull))
    }
}

/// The id of the image that a reference names now.
///
/// # Errors
/// Fails if the reference is not valid, or the engine does not answer.
pub fn local_id(clients: &Clients<'_>, reference: &str) -> Result<Option<ImageId>, Problem> {
    Ok(clients.engine()?.image(&parse(reference)?)?.map(|image| image.id))
}

fn describe_progress(progress: &PullProgress) -> String {
    format!(
        "{} of {} MB, {} of {} layers",
        progress.bytes / 1_000_000,
        progress.bytes_total / 1_000_000,
        progress.layers,
        progress.layers_total
    )
}
