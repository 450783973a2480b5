//! Takes a snapshot: copies each volume or folder into a folder `.renew-data`, after its writers
//! have stopped, and flushes it to disk.
//!
//! That can take minutes, so child processes (`cp` and `sync`) do the work, and the run waits
//! without holding a worker thread. The snapshot counts only if no writer was started meanwhile.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, Utc};

use super::data_scan::Part;
use super::holders::path_in_first;
use super::obstacles::MOVE_OR_LEAVE_OUT;
use super::users::Users;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::folders;
use renew_base::sys::exec::Job;
use renew_base::sys::exec::background::Background;
use renew_clients::connections::Clients;
use renew_clients::wait::{Halt, Resumable, WaitReason};
use renew_core::state::snapshots::stamp;
use renew_core::state::{CopyStage, DataCopy, SecretValues};

/// The time limit for copying grows with the size of the data, and allows for a disk as slow as a
/// memory card.
const DEADLINE_MIN: Duration = Duration::from_mins(10);
const BYTES_PER_SECOND_MIN: u64 = 1 << 20;

/// The record entry for a part of a snapshot that is yet to be taken. It begins as `Unused`, so
/// that the next run deletes the folder if this run is killed.
///
/// # Errors
/// Fails if a restore would work from none of the places that no container can read.
pub fn plan(part: &Part, release: u64, now: DateTime<Utc>) -> Result<DataCopy, Problem> {
    let name = part.place.file_name().unwrap_or_default().to_string_lossy();
    let name = format!("{name:.60}.{}", stamp(now));
    let path = path_in_first(&part.holders, &part.place, name.as_ref())
        .ok_or_else(|| failed(format!("{} has no safe place for a copy", part.of)))?;
    Ok(DataCopy {
        of: part.of.clone(),
        place: part.place.clone(),
        path,
        inode: None,
        bytes: part.bytes,
        release,
        after_failure: false,
        taken: now,
        stage: CopyStage::Unused,
        writers: [].into(),
        secrets: SecretValues::default(),
        is_spare: false,
        left_out: [].into(),
        is_partial: false,
        empty_left_out: [].into(),
        is_live: false,
        old_versions: [].into(),
        moving_to: None,
        readable_by: None,
    })
}

/// The time limit for copying so many `bytes`.
pub fn deadline(bytes: u64) -> Duration {
    DEADLINE_MIN + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN)
}

/// Makes the empty folder of a snapshot.
///
/// # Errors
/// Fails if it cannot be made, or could not be exchanged with the data.
pub(super) fn make_folder(snapshot: &DataCopy) -> Result<(), Problem> {
    folders::make_place_for(&snapshot.path)
        .and_then(|()| folders::inherit_nocow(&snapshot.place, &snapshot.path))
        .map_err(|cause| {
            let mut problem = failed(format!("{}: {cause}", snapshot.of));
            if cause.kind() == io::ErrorKind::Unsupported {
                MOVE_OR_LEAVE_OUT.clone_into(&mut problem.resolution);
            }
            problem
        })
}

/// A snapshot in progress, with one entry in `copies` for each volume or folder.
pub struct Copying {
    copies: Vec<DataCopy>,
    /// The steps that are left, each with its index in `copies`.
    steps: VecDeque<(Step, usize)>,
    /// The file that records the child.
    running_file: PathBuf,
    child: Option<Background>,
    /// The monotonic time at which the writers had stopped.
    began: Option<Duration>,
}

#[derive(Clone, Copy)]
enum Step {
    Fill,
    Flush,
}

impl Step {
    fn job(self, snapshot: &DataCopy) -> Job {
        let deadline = deadline(snapshot.bytes);
        match self {
            Step::Fill => folders::copy_job(&snapshot.place, &snapshot.path, deadline),
            Step::Flush => folders::flush_job(&snapshot.path, deadline),
        }
    }
}

impl Copying {
    /// Makes the empty folders of `copies`. Each child will be noted in the `running_file`.
    ///
    /// # Errors
    /// Fails if a folder cannot be made, or could not be exchanged with the data.
    pub fn prepare(copies: Vec<DataCopy>, running_file: &Path) -> Result<Copying, Problem> {
        copies.iter().try_for_each(make_folder)?;
        let of_all = |step| (0..copies.len()).map(move |number| (step, number));
        let steps = of_all(Step::Fill).chain(of_all(Step::Flush)).collect();
        Ok(Copying {
            copies,
            steps,
            running_file: running_file.to_path_buf(),
            child: None,
            began: None,
        })
    }

    /// Continues copying until all folders are complete. While a child works, it returns a `Halt`
    /// that asks to be called again. No writer may have run since the stop. Returns the inode of
    /// each folder of the snapshot, by its path.
    ///
    /// # Errors
    /// Fails if copying does, if a writer has run meanwhile, or if renew has to stop at once.
    pub fn advance(
        &mut self,
        clients: &Clients<'_>,
        writers_stopped_at: DateTime<Utc>,
    ) -> Resumable<Vec<(PathBuf, u64)>> {
        if self.began.is_none() {
            // Before it stopped, a container may have replaced a part of the path with a symbolic
            // link.
            self.inodes()?;
        }
        let began = *self.began.get_or_insert(clients.clock.monotonic());
        loop {
            if let Some(child) = &self.child {
                let done = match child.poll() {
                    None if clients.cancel.is_set() => return Err(Problem::interrupted().into()),
                    None => {
                        return Err(Halt::keep_waiting(clients.clock, began, WaitReason::Watch));
                    }
                    Some(done) => done.map_err(failed)?,
                };
                if !done.ok() {
                    let complaint = done.complaint();
                    let ending = format!("the copy was cut off: it {}", done.exit);
                    return Err(failed(complaint.lines().next().unwrap_or(&ending)).into());
                }
            }
            let Some((step, number)) = self.steps.pop_front() else { break };
            let job =
                Job { record: Some(self.running_file.clone()), ..step.job(&self.copies[number]) };
            self.child = Some(Background::start(job).map_err(failed)?);
        }
        self.check_undisturbed(clients, writers_stopped_at)?;
        Ok(self.inodes()?)
    }

    /// The inode of each folder of the snapshot. Fails if that folder or the data was moved.
    fn inodes(&self) -> Result<Vec<(PathBuf, u64)>, Problem> {
        let of = |snapshot: &DataCopy| {
            let inode = folders::inode(&snapshot.place).and(folders::inode(&snapshot.path));
            Ok((
                snapshot.path.clone(),
                inode.ok_or_else(|| failed(format!("{} was moved meanwhile", snapshot.of)))?,
            ))
        };
        self.copies.iter().map(of).collect()
    }

    /// Fails if a container that can write the data runs, or belongs to a compose project and has
    /// been started since the stop.
    fn check_undisturbed(
        &self,
        clients: &Clients<'_>,
        writers_stopped_at: DateTime<Utc>,
    ) -> Result<(), Problem> {
        let engine = clients.engine()?;
        let places: Vec<&Path> =
            self.copies.iter().map(|snapshot| snapshot.place.as_path()).collect();
        let Users { own, foreign_writer } = Users::of(engine, &places, |_| true)?;
        let disturbed =
            |name: &str| Err(failed(format!("the container {name} was started during the copy")));
        for container in &own {
            if Users::writes(engine, container, &places)?
                && let Some(seen) = engine.inspect(&container.id)?
                && (seen.has_process() || seen.started_at > Some(writers_stopped_at))
            {
                return disturbed(&container.name);
            }
        }
        foreign_writer.map_or(Ok(()), |other| disturbed(&other.name))
    }
}

/// The problem of a snapshot that was begun, and cannot be finished.
pub fn failed(why: impl std::fmt::Display) -> Problem {
    let resolution = "remove that cause, which may be a full disk; a later run tries again";
    Problem::engine(Cause::SnapshotFailed, format!("the snapshot failed: {why}"), resolution)
}
