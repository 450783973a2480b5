use chrono::{DateTime, TimeDelta};

use super::{CopyStage, DataCopy, DataRecord, SecretValues, ServiceKey, ServiceRecord};
use crate::state::{Record, Release};

/// A snapshot of `place` that lies at `path`.
fn snapshot(place: &std::path::Path, path: &std::path::Path) -> DataCopy {
    DataCopy {
        of: String::new(),
        place: place.into(),
        path: path.into(),
        inode: renew_base::sys::disk::folders::inode(path),
        bytes: 0,
        release: 1,
        after_failure: false,
        taken: DateTime::UNIX_EPOCH,
        stage: CopyStage::Kept,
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
    }
}

/// Reads copies like `2a1`: of release 2, and of the data of `a`, written by its image 1. `!` marks one
/// after a failure. They are a day apart, and their paths are their positions.
fn copies(text: &str) -> DataRecord {
    let copies = text.split(' ').zip(0..).map(|(word, day)| DataCopy {
        release: word[..1].parse().unwrap(),
        after_failure: word.ends_with('!'),
        taken: DateTime::UNIX_EPOCH + TimeDelta::days(day),
        writers: [(ServiceKey::new("p", &word[1..2]), word[2..3].to_owned())].into(),
        ..snapshot(word[1..2].as_ref(), day.to_string().as_ref())
    });
    DataRecord { copies: copies.collect(), ..DataRecord::default() }
}

/// Reads a record like `3 a2 b1`: its release, and the images of its compose services.
fn record(text: &str) -> Record {
    let mut record = Record { release: text[..1].parse().unwrap(), ..Record::default() };
    for (name, image) in text.split(' ').skip(1).map(|word| word.split_at(1)) {
        let service = ServiceRecord { image_id: image.to_owned(), ..ServiceRecord::default() };
        record.projects.entry("p".into()).or_default().services.insert(name.into(), service);
    }
    record
}

fn positions<'c>(copies: impl IntoIterator<Item = &'c DataCopy>) -> String {
    copies.into_iter().map(|copy| copy.path.display().to_string()).collect()
}

#[test]
fn a_release_gets_data_that_it_wrote_and_that_is_tied_to_what_goes_back() {
    for (all, from, to, expected) in [
        ("1a1", "2 a2", "1 a1", "0"),
        ("1a1 1a1", "2 a2", "1 a1", "1"),
        ("1a1 1a1!", "2 a2", "1 a1", "0"),
        ("1a2!", "2 a3", "1 a1", ""),
        ("2a1", "3 a2", "1 a1", "0"),
        ("2a2", "3 a3", "1 a1", ""),
        ("1a1", "4 a2", "3 a1", ""),
        ("1a1 2b1", "3 a2 b2", "1 a1 b1", "01"),
        ("1b1 1a1", "2 a2 b1", "1 a1 b1", "1"),
        ("1b1", "2 a2 b1", "1 a1 b1", ""),
        ("1b1 1a1", "1 a1 b1", "1 a1 b1", "1"),
    ] {
        let found = positions(copies(all).going_back(&record(from), &Release::of(&record(to))));
        assert_eq!(found, expected, "{all} from {from} to {to}");
    }
}

#[test]
fn the_newest_snapshot_outlasts_its_release_by_a_week_if_there_is_room() {
    // Only release 9 is kept. The copies, the day, the room, and the copies that expire.
    for (all, day, has_room, expected) in [
        ("9a1 9a1 9b1 9a1", 99, false, "1"),
        ("1a1", 6, true, ""),
        ("1a1", 7, true, "0"),
        ("1a1", 0, false, "0"),
        ("1a1 2a2", 1, true, "0"),
        ("1a1 2b1", 1, true, ""),
        ("1a1 1a2!", 1, true, ""),
    ] {
        let now = DateTime::UNIX_EPOCH + TimeDelta::days(day);
        let expired = copies(all).expire(|copy| copy.release == 9, |_| has_room, now);
        assert_eq!(positions(&expired), expected, "{all} on day {day}");
    }
}

#[test]
fn the_parts_of_a_snapshot_stay_and_go_together() {
    for (full, expected) in [("none", ""), ("b", "01")] {
        let mut data = copies("1a1 1b1 9b2");
        data.copies[1].taken = data.copies[0].taken;
        let has_room = |copy: &DataCopy| !copy.place.ends_with(full);
        let expired = data.expire(|copy| copy.release == 9, has_room, DateTime::UNIX_EPOCH);
        assert_eq!(positions(&expired), expected);
    }
}

#[test]
fn only_snapshots_expire() {
    for stage in [CopyStage::Fresh, CopyStage::Restoring, CopyStage::SetAside(DateTime::UNIX_EPOCH)]
    {
        let mut data = copies("1a1");
        data.advance(CopyStage::Kept, stage);
        assert_eq!(data.expire(|_| false, |_| false, DateTime::UNIX_EPOCH), []);
    }
}
