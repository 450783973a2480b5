//! Finds the release that `renew restore` starts on a snapshot or on set-aside data, and checks
//! that it would see that data.

use std::path::Path;

use crate::state::{DataCopy, Record, Release, ServiceRecord};
use renew_base::sys::disk::fs::real;

/// The release that has written the `parts` to restore if that is among the `earlier`, else the
/// current one.
///
/// # Errors
/// Fails with a part that this release does not mount, as after a move to a new volume. Its restore would
/// change nothing for the service, and replace data that somebody may keep as a way back.
pub fn release_for<'c>(
    record: &Record,
    parts: &[&'c DataCopy],
    earlier: &[Release],
) -> Result<Release, &'c DataCopy> {
    let current = Release::of(record);
    let mut all = [&current].into_iter().chain(earlier.iter().rev());
    let writer = all.find(|release| parts.iter().all(|copy| copy.is_written_by(release)));
    let release = writer.unwrap_or(&current);
    // Before its first release a service has no mounts to compare.
    let unmounted = parts.iter().find(|copy| record.is_release() && !mounts(record, release, copy));
    unmounted.map_or(Ok(release.clone()), |copy| Err(*copy))
}

/// Returns true if a release mounts the place that `copy` is restored to, also by following a move
/// of its data.
fn mounts(record: &Record, release: &Release, copy: &DataCopy) -> bool {
    release.services().any(|(key, past)| {
        let moves = record.data.moves.get(&key.service);
        sources(past).iter().any(|source| {
            let source = moves.and_then(|moves| moves.get(source)).unwrap_or(source);
            match Path::new(source) {
                path if path.is_absolute() => {
                    path.starts_with(&copy.place) || copy.place.starts_with(path)
                }
                volume => {
                    copy.place.parent().is_some_and(|folder| folder.ends_with(volume))
                        || copy.of == format!("volume {source}")
                }
            }
        })
    })
}

/// The names of the volumes and the real paths that a compose service can write.
fn sources(past: &ServiceRecord) -> Vec<String> {
    let mut found = Vec::new();
    for mount in past.definition["service"]["volumes"].as_array().into_iter().flatten() {
        let Some(source) = mount["source"].as_str().filter(|_| mount["read_only"] != true) else {
            continue;
        };
        let source = past.definition["volumes"][source]["name"].as_str().unwrap_or(source);
        let source = source.replace("$$", "$");
        let path = Some(Path::new(&source)).filter(|path| path.is_absolute()).map(real);
        found.push(path.map_or(source, |path| path.to_string_lossy().into_owned()));
    }
    found.extend(past.mounted_otherwise.values().chain(past.binds_elsewhere.values()).cloned());
    found
}
