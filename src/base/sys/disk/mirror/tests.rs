use std::fs::{self, File, Permissions};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use rustix::fs::{XattrFlags, getxattr, setxattr};

use super::listing::list;
use super::{Divergence, Limit, Mirror, Round, divergence};
use crate::sys::threads::cancel::Cancel;

struct Pair {
    data: PathBuf,
    copy: PathBuf,
    mirror: Mirror,
    dir: tempfile::TempDir,
}

impl Pair {
    fn new() -> Pair {
        let dir = tempfile::tempdir().unwrap();
        let [data, copy] = ["data", "copy"].map(|name| dir.path().join(name));
        [&data, &copy].into_iter().try_for_each(fs::create_dir).unwrap();
        Pair { mirror: Mirror::new(&data, &copy, Limit::NONE), data, copy, dir }
    }

    fn round(&mut self) -> Round {
        self.mirror.round(&Cancel::default()).unwrap()
    }
}

/// All that a copy has to keep, in a line for each entry.
fn describe(top: &Path) -> Vec<String> {
    let stamps = list(top, Limit::NONE, &Cancel::default()).unwrap().stamps;
    let lines = stamps.iter().map(|(path, it)| {
        let (full, first) = (top.join(path), stamps.iter().find(|(_, other)| other.is_same(it)));
        let content = it.is_file().then(|| fs::read(&full).unwrap());
        let facts = (it.mode, it.owner, it.modified, first.unwrap().0, fs::read_link(&full).ok());
        format!("{path:?} {facts:?} {content:?}")
    });
    lines.collect()
}

#[test]
fn a_copy_follows_random_changes_of_every_kind() {
    for seed in 1..=20_u64 {
        let (mut pair, mut state) = (Pair::new(), seed);
        let mut below = |n: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % n
        };
        for step in 0..120 {
            let names = ["a", "b", "c", "a/a", "a/b", "b/a", "a/a/a"];
            let [one, other] = [0; 2].map(|_| pair.data.join(names[below(7) as usize]));
            let file = || File::options().write(true).create(true).truncate(false).open(&one);
            // Many of these are impossible at the moment, and then nothing happens.
            let _ = match below(9) {
                0 => fs::create_dir(&one),
                1 => super::transfer::remove(&one),
                2 => fs::rename(&one, &other),
                3 if one.is_file() => fs::hard_link(&one, &other),
                4 => symlink(format!("/nowhere/{step}"), &one),
                5 => file().and_then(|it| it.set_len(below(9000))),
                6 => fs::set_permissions(&one, Permissions::from_mode(0o700 + below(64) as u32)),
                _ => file().and_then(|it| it.write_all_at(&[step; 100], below(9000))),
            };
            if below(4) == 0 {
                pair.round();
                assert_eq!(pair.round(), Round::Quiet, "seed {seed}, step {step}");
                assert_eq!(describe(&pair.copy), describe(&pair.data), "seed {seed}, step {step}");
            }
        }
    }
}

#[test]
fn holes_attributes_and_sockets_are_kept_and_links_are_not_followed() {
    let mut pair = Pair::new();
    let (sparse, outside) = (pair.data.join("sparse"), pair.dir.path().join("outside"));
    File::create(&sparse).unwrap().write_all_at(b"end", 1 << 36).unwrap();
    let has_attributes = setxattr(&sparse, "user.mark", b"kept", XattrFlags::empty()).is_ok();
    fs::set_permissions(&sparse, Permissions::from_mode(0o444)).unwrap();
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("secret"), "secret").unwrap();
    symlink(&outside, pair.data.join("link")).unwrap();
    let _socket = UnixListener::bind(pair.data.join("socket")).unwrap();
    assert_eq!(pair.mirror.catch_up(&Cancel::default()).unwrap(), Round::Changed);
    assert_eq!(pair.round(), Round::Quiet);

    let (copied, mut value) = (pair.copy.join("sparse"), [0; 4]);
    let meta = copied.metadata().unwrap();
    assert_eq!(
        (meta.len(), meta.mode() & 0o777, meta.blocks() < 100),
        ((1 << 36) + 3, 0o444, true)
    );
    assert_eq!(getxattr(&copied, "user.mark", &mut value).is_ok(), has_attributes);
    let names = list(&pair.copy, Limit::NONE, &Cancel::default()).unwrap().stamps.into_keys();
    assert_eq!(Vec::from_iter(names), ["", "link", "socket", "sparse"].map(PathBuf::from));
}

#[test]
fn a_quiet_round_has_the_data_of_one_instant() {
    let (mut pair, is_done) = (Pair::new(), AtomicBool::new(false));
    // The writer counts up in `z` first, and the copy reads that last.
    let files = ["z", "m", "a"].map(|name| File::create(pair.data.join(name)).unwrap());
    let mut counts = Vec::new();
    std::thread::scope(|threads| {
        threads.spawn(|| {
            for count in (1_u64..).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                files.iter().for_each(|it| it.write_all_at(&count.to_le_bytes(), 0).unwrap());
                if count % 300 == 0 {
                    std::thread::sleep(Duration::from_millis(3));
                }
            }
        });
        let read = |path: PathBuf| fs::read(path).unwrap().try_into().map_or(0, u64::from_le_bytes);
        while counts.len() < 50 {
            let round = pair.mirror.round(&Cancel::default());
            let found = ["z", "m", "a"].map(|name| read(pair.copy.join(name)));
            if round.is_ok_and(|it| it == Round::Quiet) && counts.last() != Some(&found) {
                counts.push(found);
            }
        }
        is_done.store(true, Ordering::Relaxed);
    });
    for [first, second, last] in counts {
        assert!(first >= second && second >= last && first <= last + 1, "{first} {second} {last}");
    }
}

#[test]
fn data_that_outgrows_its_limit_or_is_replaced_is_not_copied() {
    let mut pair = Pair::new();
    pair.round();
    fs::rename(&pair.data, pair.dir.path().join("former")).unwrap();
    fs::create_dir(&pair.data).unwrap();
    assert!(pair.mirror.round(&Cancel::default()).is_err());
    fs::write(pair.data.join("file"), [1; 9000]).unwrap();
    let mut small = Mirror::new(&pair.data, &pair.copy, Limit { bytes: 8000, entries: 9 });
    assert!(small.round(&Cancel::default()).is_err());
}

#[test]
fn only_a_changed_or_removed_file_is_a_change() {
    type Edit = fn(&Path) -> std::io::Result<()>;
    let rows: [(&str, Edit, Divergence); 9] = [
        ("nothing", |_| Ok(()), Divergence::None),
        ("the same again", |at| fs::write(at.join("app.db"), "rows"), Divergence::None),
        ("an empty folder goes", |at| fs::remove_dir(at.join("empty")), Divergence::None),
        ("a scan", |at| fs::write(at.join("empty/scan"), "page"), Divergence::Additions),
        ("an empty log", |at| fs::write(at.join("app.db-wal"), ""), Divergence::Additions),
        ("a log", |at| fs::write(at.join("app.db-wal"), "frame"), Divergence::Changes),
        ("the same length", |at| fs::write(at.join("app.db"), "cows"), Divergence::Changes),
        ("a removal", |at| fs::remove_file(at.join("app.db")), Divergence::Changes),
        (
            "other rights",
            |at| fs::set_permissions(at.join("app.db"), Permissions::from_mode(0o400)),
            Divergence::Changes,
        ),
    ];
    for (what, edit, expected) in rows {
        let mut pair = Pair::new();
        fs::write(pair.data.join("app.db"), "rows").unwrap();
        fs::create_dir(pair.data.join("empty")).unwrap();
        pair.round();
        let taken = SystemTime::now();
        edit(&pair.data).unwrap();
        assert_eq!(divergence(&pair.data, &pair.copy, taken).unwrap(), expected, "{what}");
    }
}
