//! The files of the event stream: `events.jsonl`, and rotated files that are named after their last
//! number. Knows of a line only that it is a JSON object which begins with `seq`.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Deserialize;

use crate::state::storage::dir::StateDir;
use crate::state::storage::file;
use renew_base::maps::IntoMap;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::in_place;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::threads::cancel::Cancel;
use renew_base::sys::time::clock::SystemClock;

const LIVE: &str = "events.jsonl";
/// The beginning of every line, and so of every file.
const LINE_START: &[u8] = b"{\"seq\":";
/// The largest size at which the live file is rotated. Files are read whole.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// The least number of files that share the allowed space, so that pruning one loses only a part.
const FILES_MIN: u64 = 4;
/// Time to wait for another writer, which needs the lock for three fsyncs.
const LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// The limits of retention.
#[derive(Debug, Clone, Copy)]
pub struct LogLimits {
    /// The greatest age of a rotated file.
    pub age: Duration,
    /// The most rotated files.
    pub count: usize,
    /// The size of all files together.
    pub bytes: u64,
}

/// Takes the lock of the stream.
///
/// # Errors
/// Fails if the state directory is missing or insecure, or another writer hangs.
pub fn lock(state: &StateDir) -> Result<Lock, Problem> {
    state.check()?;
    let path = state.root().join("events.lock");
    Lock::take(&path, Files::OWN, LOCK_TIMEOUT, &SystemClock::default(), &Cancel::default())
        .map_err(|error| {
            Problem::setup(Cause::Lock, error.to_string(), "check the state directory")
        })
}

/// The stream, open for writing.
#[derive(Debug)]
pub struct EventLog<'a> {
    dir: &'a Path,
    limits: LogLimits,
    /// The length of the whole lines of the live file. Anything beyond is a torn line.
    length: Result<u64, Problem>,
    last_seq: u64,
}

impl<'a> EventLog<'a> {
    /// Finds the end of the stream. If that fails, every append reports the error.
    pub fn open(state: &'a StateDir, _lock: &'a Lock, limits: LogLimits) -> EventLog<'a> {
        let dir = state.root();
        let text = whole_lines(&dir.join(LIVE));
        let in_live = text.as_ref().ok().and_then(|text| numbered(text).next_back());
        let in_rotated = rotated(dir).into_keys().next_back();
        let last_seq = in_live.map(|(seq, _)| seq).max(in_rotated).unwrap_or_default();
        EventLog { dir, limits, length: text.map(|text| text.len() as u64), last_seq }
    }

    /// The number of the last stored line; 0 if there is none.
    pub fn last_seq(&self) -> u64 {
        self.last_seq
    }

    /// Appends the line with the number `seq`. Repairs, rotates and prunes first.
    ///
    /// # Errors
    /// Fails if the line cannot be written. No part of it is left in the file.
    pub fn append(
        &mut self,
        seq: u64,
        mut line: Vec<u8>,
        now: DateTime<Utc>,
    ) -> Result<(), Problem> {
        line.push(b'\n');
        let (live, added) = (self.dir.join(LIVE), line.len() as u64);
        let fail = |cause| file::not_written(&live, &cause);
        let mut length = self.length.clone()?;
        let target = self.dir.join(rotated_name(self.last_seq));
        let is_full = length + added > (self.limits.bytes / FILES_MIN).min(FILE_BYTES_MAX);
        if is_full && length > 0 && target.symlink_metadata().is_err() {
            in_place::append_at(&live, length, b"").map_err(fail)?;
            file::rename(&live, &target)?;
            (length, self.length) = (0, Ok(0));
        }
        self.prune(length + added, now);
        in_place::append_at(&live, length, &line).map_err(fail)?;
        (self.length, self.last_seq) = (Ok(length + added), seq);
        Ok(())
    }

    fn prune(&self, live_bytes: u64, now: DateTime<Utc>) {
        let mut bytes = live_bytes;
        for (newer, path) in rotated(self.dir).values().rev().enumerate() {
            let Ok(meta) = path.symlink_metadata() else { continue };
            bytes = bytes.saturating_add(meta.len());
            let age = now.timestamp().saturating_sub(meta.mtime());
            let age = Duration::from_secs(age.try_into().unwrap_or_default());
            let expired =
                newer >= self.limits.count || bytes > self.limits.bytes || age > self.limits.age;
            if expired && let Err(problem) = file::remove(path) {
                log::debug!("{problem}");
            }
        }
    }
}

/// Reads at most `limit` lines in order: the first after the number `after`, or else the last.
///
/// # Errors
/// Fails if a file exists and cannot be read.
pub fn read(state: &StateDir, after: Option<u64>, limit: usize) -> Result<Vec<Vec<u8>>, Problem> {
    // The live file comes first: after a rotation in between, lines are seen twice and not missed.
    let mut live = BTreeMap::new();
    collect(&state.root().join(LIVE), after, limit, &mut live)?;
    let mut files = rotated(state.root());
    files.retain(|last, _| Some(*last) > after);
    let mut found = if after.is_none() { std::mem::take(&mut live) } else { BTreeMap::new() };
    while found.len() < limit {
        let next = if after.is_none() { files.pop_last() } else { files.pop_first() };
        let Some((_, path)) = next else { break };
        collect(&path, after, limit, &mut found)?;
    }
    found.append(&mut live);
    let surplus = if after.is_none() { found.len().saturating_sub(limit) } else { 0 };
    Ok(found.into_values().skip(surplus).take(limit).collect())
}

/// Adds the lines of one file that [`read`] may need.
fn collect(
    path: &Path,
    after: Option<u64>,
    limit: usize,
    found: &mut BTreeMap<u64, Vec<u8>>,
) -> Result<(), Problem> {
    let text = whole_lines(path)?;
    let wanted = if after.is_none() { limit } else { usize::MAX };
    for (seq, line) in numbered(&text).rev().take_while(|(seq, _)| Some(*seq) > after).take(wanted)
    {
        found.insert(seq, line.to_vec());
    }
    Ok(())
}

/// Reads a file up to its last newline.
fn whole_lines(path: &Path) -> Result<Vec<u8>, Problem> {
    let mut text = file::read(path)?.unwrap_or_default();
    text.truncate(text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
    Ok(text)
}

/// The undamaged lines of a text, with their numbers.
fn numbered(text: &[u8]) -> impl DoubleEndedIterator<Item = (u64, &[u8])> {
    #[derive(Deserialize)]
    struct Number {
        seq: u64,
    }
    let lines = text.split(|byte| *byte == b'\n');
    lines.filter_map(|line| Some((serde_json::from_slice::<Number>(line).ok()?.seq, line)))
}

fn rotated_name(last_seq: u64) -> String {
    format!("events-{last_seq:020}.jsonl")
}

/// The rotated files by their last number. Retention removes nothing else.
fn rotated(dir: &Path) -> BTreeMap<u64, PathBuf> {
    let paths = Files::OWN.list(dir).unwrap_or_default();
    paths.into_iter().filter_map(|path| Some((last_seq_of(&path)?, path))).into_map()
}

/// Recognises a rotated file by its exact name, its type and its first bytes.
fn last_seq_of(path: &Path) -> Option<u64> {
    let name = path.file_name()?.to_str()?;
    let seq = name.strip_circumfix("events-", ".jsonl")?.parse().ok()?;
    (name == rotated_name(seq) && in_place::starts_with(path, LINE_START)).then_some(seq)
}
