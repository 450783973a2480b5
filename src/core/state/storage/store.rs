//! Loading and storing of the checksummed files of a service: its record and its cached stacks.

use std::path::PathBuf;

use chrono::{DateTime, Utc};

use super::dir::{STACKS_MAX, StateDir};
use super::locks::ServiceLock;
use super::{checksum, file};
use crate::state::OrderStage;
use crate::state::cache::Resolved;
use crate::state::record::Record;
use crate::state::record::succession::Successor;
use crate::state::snapshots::relocation::follow_moved_copies;
use renew_base::problem::Problem;
use renew_base::sys::disk::fs::Stamp;

/// A record as it was read, with its file and the text of that.
pub struct Loaded {
    service: String,
    path: PathBuf,
    text: Option<Vec<u8>>,
    pub record: Record,
}

impl Loaded {
    /// Returns true if it is of this `service`, and its file still has this `record`. That takes no second parse.
    pub fn is_stored(&self, service: &str, record: &Record) -> bool {
        self.service == service
            && self.record == *record
            && self.text.is_some()
            && file::read_cached(&self.path).is_ok_and(|text| text == self.text)
    }
}

impl StateDir {
    /// Loads the record of a service. A service that never ran has an empty record.
    ///
    /// # Errors
    /// Fails if the file is unreadable or too new. For a broken file see [`Record::parse`].
    pub fn record(&self, service: &str) -> Result<Record, Problem> {
        Ok(self.load(service)?.record)
    }

    /// The same, with its origin.
    pub fn load(&self, service: &str) -> Result<Loaded, Problem> {
        let path = self.record_path(service);
        let text = file::read_cached(&path)?;
        let record = text.as_ref().map(|text| Record::parse(text, &path)).transpose()?;
        let mut record = record.unwrap_or_default();
        // After a kill, every command has to find a copy where it is.
        follow_moved_copies(&mut record);
        Ok(Loaded { service: service.to_owned(), path, text, record })
    }

    /// The record of a service as escaped text, to search one of any format.
    ///
    /// # Errors
    /// Fails if the file is unreadable.
    pub fn record_text(&self, service: &str) -> Result<String, Problem> {
        let text = file::read(&self.record_path(service))?.unwrap_or_default();
        Ok(text.escape_ascii().to_string())
    }

    /// Returns true if the record of a service can be read, and has this word in any case.
    pub fn record_mentions(&self, service: &str, word: &str) -> bool {
        let text = file::read_cached(&self.record_path(service)).ok().flatten().unwrap_or_default();
        text.windows(word.len()).any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// Returns true if the record of a service may list copies of data. Does not parse it.
    pub fn has_copies(&self, service: &str) -> bool {
        self.record_mentions(service, "\"copies\"")
    }

    /// Returns true if a successor is part of a release.
    pub fn is_proven(&self, successor: &Successor) -> bool {
        self.record(&successor.service)
            .is_ok_and(|it| it.is_release() && it.service(&successor.key).is_some())
    }

    /// Returns true if a service has a record.
    pub fn has_record(&self, service: &str) -> bool {
        self.record_path(service).exists()
    }

    /// Returns the time at which a run last wrote the record or the history of a service; `None` if
    /// either is missing.
    pub fn last_written(&self, service: &str) -> Option<DateTime<Utc>> {
        let written = |folder| match Stamp::of(&self.file_of(folder, service)) {
            Stamp::Present { changed_ns, .. } => Some(changed_ns),
            Stamp::Absent => None,
        };
        Some(DateTime::from_timestamp_nanos(written("services")?.max(written("history")?)))
    }

    /// Writes the record of a service if it changed. A broken file is kept as `NAME.json.corrupt`.
    ///
    /// # Errors
    /// Fails if the stored file is too new or cannot be replaced; it then stays in place.
    pub fn store(&self, lock: &ServiceLock, record: &Record) -> Result<(), Problem> {
        if record.is_rehearsal() {
            return self.store(lock, &record.before_order(OrderStage::Open));
        }
        let path = self.record_path(lock.service());
        debug_assert!(lock.path().starts_with(self.root()), "a lock of another state");
        if let Ok(Some(text)) = file::read_cached(&path) {
            if Record::parse(&text, &path)? == *record {
                return Ok(());
            }
            if Record::is_broken(&text) {
                // Best effort: writing the good record matters more.
                let _ = file::rename(&path, &path.with_extension("json.corrupt"));
            }
        }
        file::write(&path, &checksum::with_checksum(record.with_secrets().render()))
    }

    /// Loads the cached model of the stack at index `stack`, if it is intact.
    pub fn cached(&self, service: &str, stack: usize) -> Option<Resolved> {
        file::read_checksummed(&self.cache_path(service, stack))
    }

    /// Finds the cached model of a stack by its `spec`, at whichever index the stack had then.
    pub fn last_resolved(&self, service: &str, spec: &str) -> Option<Resolved> {
        let mut kept = (0..STACKS_MAX).filter_map(|stack| self.cached(service, stack));
        kept.find(|kept| kept.spec == spec)
    }

    /// Caches a resolved stack.
    ///
    /// # Errors
    /// Fails if the file cannot be replaced.
    pub fn cache(
        &self,
        lock: &ServiceLock,
        stack: usize,
        resolved: &Resolved,
    ) -> Result<(), Problem> {
        let path = self.cache_path(lock.service(), stack);
        let text = checksum::with_checksum(serde_json::to_vec(resolved).unwrap_or_default());
        file::write(&path, &text)
    }
}
