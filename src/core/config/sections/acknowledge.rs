//! The `acknowledge` lists: the keys of warnings that the owner has seen and accepts. They silence
//! output, and decide nothing.

use crate::config::read::Reader;
use crate::config::value::warning::cause_of;
use renew_base::problem::Cause;

/// Reads the list of one object.
pub(in crate::config) fn read(reader: &mut Reader) -> Vec<Cause> {
    reader.set("acknowledge", cause_of).unwrap_or_default()
}

/// Reads the lists at the top of the document and in `defaults`. Unlike other lists in `defaults`,
/// this one is not replaced by that of a service.
pub(in crate::config) fn read_for_all(document: &mut Reader) -> Vec<Cause> {
    let mut causes = read(document);
    if let Some(defaults) = document.find("defaults") {
        causes.extend(read(&mut Reader::of_entry(defaults, None, "services[].", document.sink)));
    }
    causes
}
