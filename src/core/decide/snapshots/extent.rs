//! Decides which volumes and folders of a live snapshot an automatic restore exchanges.
//!
//! Data that has only gained files is left alone, so that an inbox keeps its new scans. But a database
//! may keep its tables in one volume and its log in another, and the tables look unchanged until it
//! stops. It would not start again if only the log were restored.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::writers::Stays;

/// What has happened to the data of a snapshot. The places in neither set are unchanged.
#[derive(Debug, Default)]
pub struct Differences {
    /// The places in which a file of the copy was changed or removed.
    pub changed: BTreeSet<PathBuf>,
    /// The places that have only gained files.
    pub grown: BTreeSet<PathBuf>,
}

/// A program with the copied places that it can write.
#[derive(Debug)]
pub struct Owner {
    pub kind: OwnerKind,
    pub places: BTreeSet<PathBuf>,
}

/// What is known about an [`Owner`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OwnerKind {
    /// A database server. Its new files belong to its other data.
    Database,
    /// Another program that has run through the change. It may be a database under an unknown name.
    Unchanged,
    /// Another program that the change has started. It may still write when it stops.
    New,
    /// Another program that has exited.
    Exited,
}

/// Returns the places to restore: the changed ones, and those that belong with them.
///
/// # Errors
/// Fails with the reason why nothing is restored.
pub fn to_restore(differences: &Differences, owners: &[Owner]) -> Result<BTreeSet<PathBuf>, Stays> {
    let Differences { changed, grown } = differences;
    if changed.is_empty() {
        return Err(if grown.is_empty() { Stays::Untouched } else { Stays::OnlyAdditions });
    }
    let mut restored = changed.clone();
    loop {
        let n_before = restored.len();
        for owner in owners {
            if owner.places.is_disjoint(&restored) {
                continue;
            }
            match owner.kind {
                OwnerKind::Database => restored.extend(owner.places.iter().cloned()),
                OwnerKind::Unchanged | OwnerKind::New => restored.extend(&owner.places - grown),
                OwnerKind::Exited => {}
            }
        }
        if restored.len() == n_before {
            break;
        }
    }
    // The new files may be an inbox, which must stay, or a log, which must not.
    for owner in owners.iter().filter(|owner| owner.kind == OwnerKind::Unchanged) {
        if !owner.places.is_disjoint(&restored) && !owner.places.is_subset(&restored) {
            return Err(Stays::Inseparable);
        }
    }
    Ok(restored)
}

#[cfg(test)]
mod tests {
    use super::OwnerKind::{Database, Exited, New, Unchanged};
    use super::{BTreeSet, Differences, Owner, PathBuf, to_restore};

    fn places(names: &str) -> BTreeSet<PathBuf> {
        names.split_whitespace().map(PathBuf::from).collect()
    }

    #[test]
    fn a_database_is_restored_whole_and_an_inbox_keeps_its_files() {
        for (changed, grown, owners, expected) in [
            ("wal", "", vec![(Database, "data wal")], Ok("data wal")),
            ("data", "wal", vec![(Database, "data wal")], Ok("data wal")),
            ("wal", "", vec![(Unchanged, "data wal")], Ok("data wal")),
            ("wal", "", vec![(New, "data wal")], Ok("data wal")),
            ("a", "c", vec![(Database, "b c"), (New, "a b")], Ok("a b c")),
            ("data", "inbox", vec![(Database, "data"), (Unchanged, "inbox")], Ok("data")),
            ("data", "inbox", vec![(New, "data inbox")], Ok("data")),
            ("data", "", vec![(Exited, "data inbox")], Ok("data")),
            ("files", "", vec![(Database, "data wal"), (New, "files")], Ok("files")),
            ("data", "more", vec![(Unchanged, "data more")], Err("Inseparable")),
            ("", "wal", vec![(Database, "data wal")], Err("OnlyAdditions")),
            ("", "", vec![(Database, "data wal")], Err("Untouched")),
        ] {
            let differences = Differences { changed: places(changed), grown: places(grown) };
            let owners = owners.iter().map(|&(kind, names)| Owner { kind, places: places(names) });
            let owners = Vec::from_iter(owners);
            let found = to_restore(&differences, &owners).map_err(|why| format!("{why:?}"));
            let expected = expected.map(places).map_err(str::to_owned);
            assert_eq!(found, expected, "{differences:?} {owners:?}");
        }
    }
}
