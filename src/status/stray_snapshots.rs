//! Warns of snapshots and set-aside data that have no service, that a build would take in, or that a
//! container reads.

use super::condition_words::ConditionWords;
use renew_base::problem::Cause;
use renew_base::sys::disk::fs::text_or_empty;
use renew_base::text::dockerignore::excludes;
use renew_base::text::size::bytes;
use renew_core::state::{DataCopy, DataRecord, Record};

/// The most of a `.dockerignore` that is read.
const IGNORE_BYTES_MAX: u64 = 1 << 20;

/// Warns of each build context that would take snapshots into an image.
pub(super) fn in_contexts(name: &str, data: &DataRecord) -> Vec<ConditionWords> {
    let mut warnings = Vec::new();
    for (context, holder) in &data.contexts {
        let (file, inside) =
            (context.join(".dockerignore"), holder.strip_prefix(context).unwrap_or(holder));
        if !excludes(
            &text_or_empty(&file, IGNORE_BYTES_MAX),
            &inside.join("copy").to_string_lossy(),
        ) {
            let message = format!(
                "a build by hand would take in the copies of data in {}, which .dockerignore does not list",
                holder.display()
            );
            let resolution = format!("add the line **/.renew-data to {}, in git", file.display());
            warnings.push(ConditionWords::new(
                Some(name),
                Cause::CopyInContext.key(),
                message,
                resolution,
            ));
        }
    }
    warnings
}

/// Warns of each copy that a container can read, and that could not be moved away.
pub(super) fn readable(name: &str, record: &Record) -> Vec<ConditionWords> {
    let mut warnings = Vec::new();
    for copy in record.shown_copies() {
        let Some(reader) = &copy.readable_by else { continue };
        let message = format!(
            "{reader} can read the copy {} through a parent mount, and renew cannot move it to a safe place",
            copy.path.display()
        );
        let resolution = format!(
            "mount less of that disk, or delete it with `renew discard {name} --copy {}`",
            copy.id()
        );
        warnings.push(ConditionWords::new(
            Some(name),
            Cause::CopyReadable.key(),
            message,
            resolution,
        ));
    }
    warnings
}

/// Warns of each container that a restore has left on the replaced data.
pub(super) fn stale_readers(name: &str, record: &Record) -> Vec<ConditionWords> {
    let mut warnings = Vec::new();
    for reader in record.data.stale_readers.values() {
        let container = record.hide_secrets(&reader.name);
        let message = format!("{container} still reads the data that a restore has replaced");
        let resolution = format!("`docker restart {container}` gives it the restored data");
        let reason = Cause::StaleReader.key();
        warnings.push(ConditionWords::new(Some(name), reason, message, resolution));
    }
    warnings
}

/// Warns of the snapshots and set-aside data of each service that has left the configuration.
pub(super) fn of_removed(name: &str, record: &Record) -> Vec<ConditionWords> {
    let warning = |copy: &DataCopy| {
        let message = format!(
            "the service is gone, and a copy of its data is left in {} ({})",
            copy.path.display(),
            bytes(copy.bytes)
        );
        let resolution = format!("`renew discard {name} --copy {}` deletes it", copy.id());
        ConditionWords::new(Some(name), Cause::CopyLeft.key(), message, resolution)
    };
    record.shown_copies().iter().map(warning).collect()
}
