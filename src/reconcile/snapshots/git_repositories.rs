//! Searches data for a git repository. A restore of such data may set back the very branch that renew
//! follows. Changes nothing.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use renew_base::sys::time::clock::Clock;
use renew_core::state::Record;

/// The time for the search after a failed change, whose outage lasts meanwhile.
const IN_OUTAGE_MAX: Duration = Duration::from_millis(500);
/// The time for the search before a restore by hand, for which nothing has stopped yet.
const BEFORE_ORDER_MAX: Duration = Duration::from_secs(10);

/// Returns true unless the copies that are due for a restore are known to hold no repository.
pub fn may_be_restored(record: &Record, clock: &dyn Clock) -> bool {
    let time = if record.is_rehearsal() { BEFORE_ORDER_MAX } else { IN_OUTAGE_MAX };
    let end = clock.monotonic() + time;
    let is_late = || clock.monotonic() >= end;
    record.data.due.keys().any(|copy| has_repository(copy, &is_late).unwrap_or(true))
}

/// Looks for a folder with `HEAD` and `objects`, as both a bare repository and `.git` have them
/// (gitrepository-layout(5)). It follows no link, since what lies behind one is not restored.
fn has_repository(top: &Path, is_late: &impl Fn() -> bool) -> io::Result<bool> {
    let mut open = vec![PathBuf::from(top)];
    while let Some(folder) = open.pop() {
        let (mut has_head, mut has_objects) = (false, false);
        for entry in fs::read_dir(folder)? {
            if is_late() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            let entry = entry?;
            has_head |= entry.file_name() == "HEAD";
            has_objects |= entry.file_name() == "objects";
            if entry.file_type()?.is_dir() {
                open.push(entry.path());
            }
        }
        if has_head && has_objects {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::has_repository;
    use renew_base::sys::disk::files::Files;

    #[test]
    fn a_repository_is_found_at_any_depth_and_an_unfinished_search_has_no_answer() {
        for (head, objects, expected) in [
            ("HEAD", "objects", true),
            ("a/b/c/site/.git/HEAD", "a/b/c/site/.git/objects", true),
            ("team/stacks.git/HEAD", "team/stacks.git/objects", true),
            ("logs/HEAD", "objects", false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let (top, head) = (dir.path(), dir.path().join(head));
            Files::OWN.create_dirs(&top.join(objects)).unwrap();
            Files::OWN.create_dirs(head.parent().unwrap()).unwrap();
            Files::OWN.write(&head, b"ref: refs/heads/main\n").unwrap();
            Files::OWN.link(top, &top.join("loop")).unwrap();
            assert_eq!(has_repository(top, &|| false).unwrap(), expected, "{}", head.display());
            assert!(has_repository(top, &|| true).is_err());
            assert!(has_repository(&top.join("gone"), &|| false).is_err());
        }
    }
}
