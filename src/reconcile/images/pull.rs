//! Pulls the images of a run one at a time, before any container is replaced. A failed pull does
//! not cancel the others: it only blocks the changes that need its image.
//!
//! Each pull waits for a permit, which limits the pulls of all runs together, and checks the free
//! disk space. The engine then downloads while the run returns `Halt::Wait` and polls again later.
//!
//! A public pull gives the image its declared tag, such as `db:latest`. A private pull leaves that
//! tag on the running image, and gives the new one a private name. It asks for the digest if that
//! is known (`Naming::Private(Some(_))`), and otherwise for the tag.

use std::collections::VecDeque;
use std::time::Duration;

use super::UnavailableImages;
use super::disk_space::{Expected, add_disk_details, check_room, expect, spare_bytes};
use super::pull_job::{Naming, PullJob, PullJobs};
use super::pull_permits::{PullPermit, count_download};
use super::tags::tag;
use crate::context::Context;
use crate::observe::images::local_image::{is_here, local_id, suits};
use renew_base::problem::{Cause, Problem};
use renew_clients::connections::Clients;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::engine::{ImageId, ImagePull, PullProgress};
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::decide::answers::Phase;

/// The pulls of one run.
pub struct Pulls {
    /// The pulls that remain, beginning with the present one.
    wanted: VecDeque<PullJob>,
    present: PullState,
    failed: UnavailableImages,
}

/// The state of one pull. Times are monotonic.
enum PullState {
    NotBegun,
    /// Waits for a permit.
    Queued {
        began: Duration,
        initial_image_id: Option<ImageId>,
        size: Expected,
    },
    Running(Box<Running>),
}

struct Running {
    pull: ImagePull,
    /// The image that had the tag before the pull, and gets it back. This is set if a private pull
    /// has to ask for the tag instead of a digest, which moves the local tag.
    keeps_tag: Option<ImageId>,
    began: Duration,
    /// The count of all downloads at the last poll.
    downloads: u64,
    /// The space above `disk_floor` at the beginning, while the size of the pull is only a guess.
    spare_for_guess: Option<u64>,
    _permit: PullPermit,
}

impl Pulls {
    /// Lists the `jobs`, except those whose image has `failed` already.
    pub fn new(jobs: PullJobs, failed: UnavailableImages) -> Pulls {
        let wanted = jobs.into_iter().filter(|it| !failed.contains_key(&it.reference)).collect();
        Pulls { wanted, present: PullState::NotBegun, failed }
    }

    /// Continues the pulls, and returns the images that are not available at the end. A pull is
    /// given up after `stall` without progress.
    pub fn advance(&mut self, cx: &Context<'_>, stall: Duration) -> Resumable<UnavailableImages> {
        while let Some(job) = self.wanted.front_mut() {
            match self.present.advance(cx, job, stall) {
                // A registry cache may name a digest that it cannot deliver, and the tag may have
                // moved on. So the pull is repeated by the tag. That is not allowed if
                // `image_min_age` has chosen the digest, because the tag may name a younger image.
                Err(Halt::Failed(problem))
                    if problem.cause == Cause::ImageNotFound
                        && job.digest().is_some()
                        && job.aged_digest.is_none() =>
                {
                    job.naming = Naming::Private(None);
                    self.present = PullState::NotBegun;
                    continue;
                }
                Err(Halt::Failed(problem)) => {
                    self.failed.insert(job.reference.clone(), job.explain(problem));
                }
                waiting_or_done => waiting_or_done?,
            }
            self.present = PullState::NotBegun;
            self.wanted.pop_front();
        }
        Ok(self.failed.clone())
    }
}

impl PullState {
    /// Takes one pull as far as it can go now: from the wait for a permit to the end of the
    /// download.
    fn advance(&mut self, cx: &Context<'_>, job: &mut PullJob, stall: Duration) -> Resumable<()> {
        let clients = cx.clients;
        // If the host has the wanted digest already, the image only needs its name.
        if !matches!(self, PullState::Running(_))
            && let Naming::Private(Some(digest)) = &job.naming
            && is_here(clients, digest)?
        {
            if suits(clients, digest, job.platform.as_deref(), None)? {
                return Ok(name_image(clients, job, None)?);
            }
            // The image is here for another platform, and the classic store gives a digest to one
            // platform only. So the pull goes by the tag, unless `image_min_age` fixes the digest.
            job.naming = Naming::Private(job.aged_digest.clone());
        }
        let reference = job.reference.as_str();
        let (began, size) = match self {
            PullState::Running(running) => return running.poll(cx, job, stall),
            _ if clients.cancel.is_set() => return Err(Problem::interrupted().into()),
            PullState::Queued { began, size, .. } => (*began, *size),
            PullState::NotBegun => (clients.clock.monotonic(), expect(cx, job)),
        };
        let spare = spare_bytes(cx);
        let Some(permit) = PullPermit::take(reference, size.bytes().unwrap_or(0), spare) else {
            if matches!(self, PullState::NotBegun) {
                *self = PullState::Queued {
                    began,
                    initial_image_id: local_id(clients, reference)?,
                    size,
                };
            }
            let detail = "waiting for other pulls".to_owned();
            clients.show(Doing { detail, ..Doing::new(Phase::Pulling, reference) });
            return Err(Halt::keep_waiting(clients.clock, began, WaitReason::Pull));
        };
        // Another run may have pulled the same image while this one waited. The tag then names
        // another image than at the beginning of the wait.
        if let PullState::Queued { initial_image_id, .. } = self
            && job.platform.is_none()
            && job.naming == Naming::Public
            && local_id(clients, reference)?.is_some_and(|id| Some(id) != *initial_image_id)
        {
            clients.note_pull(reference);
            return Ok(());
        }
        check_room(cx, job, size)?;
        let mut running = Running::start(clients, job, permit)?;
        running.spare_for_guess = matches!(size, Expected::Guess(_)).then_some(spare);
        *self = PullState::Running(Box::new(running));
        self.advance(cx, job, stall)
    }
}

impl Running {
    fn start(clients: &Clients<'_>, job: &PullJob, permit: PullPermit) -> Result<Running, Problem> {
        let (image, platform) = (job.name()?, job.platform.as_deref());
        log::info!("pulling {}", job.reference);
        let auth = clients.pull_auth(&image)?;
        let began = clients.clock.monotonic();
        let keeps_tag = match job.naming {
            Naming::Private(None) => local_id(clients, &job.reference)?,
            Naming::Private(Some(_)) | Naming::Public => None,
        };
        Ok(Running {
            keeps_tag,
            pull: ImagePull::start(clients.engine()?, &image, platform, auth.as_ref(), began)?,
            began,
            downloads: count_download(0),
            spare_for_guess: None,
            _permit: permit,
        })
    }

    fn poll(&mut self, cx: &Context<'_>, job: &PullJob, stall: Duration) -> Resumable<()> {
        let (clients, reference) = (cx.clients, job.reference.as_str());
        let (now, before) = (clients.clock.monotonic(), self.pull.progress());
        // The engine downloads only a few layers at a time, so this pull has not stalled while
        // another one makes progress.
        if count_download(0) != self.downloads {
            self.pull.note_other_progress(now);
        }
        let polled = self.pull.poll(now, stall, &clients.cancel);
        if polled.map_err(|error| add_disk_details(cx, job, error.into()))? {
            name_image(clients, job, self.keeps_tag.as_ref())?;
            log::info!("pulled {reference} in {:.1} s", (now - self.began).as_secs_f64());
            return Ok(());
        }
        let progress = self.pull.progress();
        // The pull has turned out larger than the spare room, so the guess was wrong. The room is
        // checked again with the registry's figure.
        if self.spare_for_guess.take_if(|spare| progress.bytes_total > *spare).is_some() {
            check_room(cx, job, Expected::ask(cx, job))?;
        }
        self.downloads = count_download(progress.bytes.saturating_sub(before.bytes));
        let detail = describe_progress(&progress);
        clients.show(Doing { detail, ..Doing::new(Phase::Pulling, reference) });
        Err(Halt::keep_waiting(clients.clock, self.began, WaitReason::Pull))
    }
}

/// Gives a pulled image its local name. If the pull has taken the tag from the image `keeps_tag`,
/// gives it back.
fn name_image(
    clients: &Clients<'_>,
    job: &PullJob,
    keeps_tag: Option<&ImageId>,
) -> Result<(), Problem> {
    let pulled_as = job.digest().unwrap_or(&job.reference);
    if *pulled_as != job.local_name() {
        tag(clients, pulled_as, &job.local_name())?;
    }
    if let Some(old) = keeps_tag {
        tag(clients, old.as_str(), &job.reference)?;
    }
    clients.note_pull(&job.reference);
    Ok(())
}

fn describe_progress(progress: &PullProgress) -> String {
    if progress.layers_total == 0 {
        return "asking the registry".to_owned();
    }
    format!(
        "{} of {} MB, {} of {} layers",
        progress.bytes / 1_000_000,
        progress.bytes_total / 1_000_000,
        progress.layers,
        progress.layers_total
    )
}
