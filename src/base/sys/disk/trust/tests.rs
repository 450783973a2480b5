//! The rule on real files, with a second user. Only root can run these.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, lchown, symlink};
use std::sync::atomic::{AtomicBool, Ordering};

use super::{Owners, check, check_before_making, read};

const OTHER: u32 = 33;

/// Folders, files and links of every kind that matters. Each file holds its own path.
fn landscape() -> Option<tempfile::TempDir> {
    if !renew_test_kit::needs::root() {
        return None;
    }
    let root = tempfile::tempdir().unwrap();
    let at = |path: &str| root.path().join(path);
    for folder in ["own/deep", "open/deep", "sticky", "theirs/deep", "shared", "public"] {
        fs::create_dir_all(at(folder)).unwrap();
        fs::write(at(folder).join("file"), format!("{folder}/file")).unwrap();
    }
    for file in ["sticky/strange", "own/wide"] {
        fs::write(at(file), file).unwrap();
    }
    for (link, to) in [
        ("own/to-own", "deep/../deep/file".into()),
        ("own/absolute", at("own/deep")),
        ("own/to-theirs", "../theirs/deep/file".into()),
        ("own/there-and-back", "../theirs/back".into()),
        ("theirs/back", at("own/deep/file")),
        ("own/dangling", "../sticky/none".into()),
        ("sticky/link", at("own/deep/file")),
        ("own/circle", "circle".into()),
    ] {
        symlink::<std::path::PathBuf, _>(to, at(link)).unwrap();
    }
    for path in ["theirs", "shared", "public", "sticky/strange", "sticky/link"] {
        lchown(at(path), Some(OTHER), Some(OTHER)).unwrap();
    }
    for (path, mode) in [
        ("open", 0o775),
        ("shared", 0o775),
        ("public", 0o777),
        ("sticky", 0o1777),
        ("own/wide", 0o664),
    ] {
        fs::set_permissions(at(path), Permissions::from_mode(mode)).unwrap();
    }
    Some(root)
}

#[test]
fn the_whole_way_is_judged() {
    let Some(root) = landscape() else { return };
    for (path, owners, expected) in [
        ("own/deep/file", Owners::Root, ""),
        ("own/to-own", Owners::Root, ""),
        ("own/absolute/../deep/file", Owners::Root, ""),
        ("own/none/yet", Owners::Root, ""),
        ("sticky/file", Owners::Root, ""),
        ("sticky", Owners::Root, "can be written"),
        ("sticky/none", Owners::Root, "sticky, which can be written"),
        ("own/dangling", Owners::Root, "sticky, which can be written"),
        ("own/wide", Owners::Root, "chmod go-w"),
        ("open/deep/file", Owners::Root, "open, which can be written"),
        ("theirs/deep/file", Owners::Root, "theirs, which belongs to user 33"),
        ("theirs/none", Owners::Root, "theirs, which belongs to user 33"),
        ("own/to-theirs", Owners::Root, "theirs, which belongs to user 33"),
        ("own/there-and-back", Owners::Root, "theirs, which belongs to user 33"),
        ("sticky/strange", Owners::Root, "chown -h root"),
        ("sticky/link", Owners::Root, "chown -h root"),
        ("own/circle", Owners::Root, "cannot be looked at"),
        ("theirs/deep/file", Owners::RootAnd(OTHER), ""),
        ("theirs/deep/file", Owners::RootAnd(OTHER + 1), "belongs to user 33"),
        ("shared/file", Owners::RootAnd(OTHER), "can be written"),
        ("shared/file", Owners::TreeOf(OTHER), ""),
        ("public/file", Owners::TreeOf(OTHER), "can be written"),
        ("open/deep", Owners::TreeOf(OTHER), "can be written"),
    ] {
        let whole = root.path().join(path);
        let said = check(&whole, owners).err().map(|no| format!("{}: {}", no.why, no.way_out()));
        let said = said.unwrap_or_default();
        assert!(
            said.contains(expected) && said.is_empty() == expected.is_empty(),
            "{path}: {said}"
        );
        // Where a path counts, it means what it means to the kernel.
        let by_the_kernel = fs::read(&whole).ok().filter(|_| expected.is_empty());
        assert_eq!(read(&whole, owners, 100).ok(), by_the_kernel, "{path}");
    }
}

#[test]
fn a_folder_may_be_made_where_nobody_can_replace_it() {
    let Some(root) = landscape() else { return };
    for (path, may) in [
        ("sticky/new/deep", true),
        ("own/new", true),
        ("sticky", false),
        ("open/new", false),
        ("theirs/new", false),
    ] {
        assert_eq!(check_before_making(&root.path().join(path)).is_ok(), may, "{path}");
    }
}

#[test]
fn a_file_that_is_swapped_all_the_time_is_never_read_as_the_other() {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    let Some(root) = landscape() else { return };
    let [ours, theirs] = ["sticky/file", "sticky/strange"].map(|name| root.path().join(name));
    let done = AtomicBool::new(false);
    let texts: Vec<Vec<u8>> = std::thread::scope(|threads| {
        threads.spawn(|| {
            while !done.load(Ordering::Relaxed) {
                renameat_with(CWD, &ours, CWD, &theirs, RenameFlags::EXCHANGE).unwrap();
            }
        });
        let tries = (0..10_000_000).filter_map(|_| read(&ours, Owners::Root, 100).ok());
        let texts = tries.take(2_000).collect();
        done.store(true, Ordering::Relaxed);
        texts
    });
    assert!(!texts.is_empty() && texts.iter().all(|text| text == b"sticky/file"));
}
