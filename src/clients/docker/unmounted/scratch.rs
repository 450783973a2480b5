//! Knows the databases that are meant to be lost, such as caches and the profile of a browser.
//!
//! A wrong guess deletes data unasked, so no rule rests on a single name that an application might use too.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::Path;

/// Folders at a fixed place.
const PLACES: &[&str] = &[
    "/tmp",
    "/var/tmp",
    "/run",
    "/var/cache",
    "/var/lib/rpm",
    "/usr/lib/sysimage",
    "/var/lib/dnf",
];
/// Folders at any place: caches, and what browsers keep in a home.
const FOLDERS: &[&str] = &[
    ".cache",
    "nssdb",
    ".mozilla",
    ".config/mozilla",
    ".config/chromium",
    ".config/google-chrome",
    "GPUPersistentCache",
];
/// Files at any place: those that Chromium keeps beside its profiles, and that of coverage.py.
const FILES: &[&str] =
    &["first_party_sets.db", "segmentation_platform/ukm_db", "Safe Browsing Cookies", ".coverage"];
/// The name of Celery beat's schedule, to which Python may add an ending.
const CELERY_SCHEDULE: &str = "celerybeat-schedule";
/// A folder `Default` or `Profile N` with one of these entries is a profile of Chromium.
const CHROMIUM_MARKS: &[&str] = &[
    "Code Cache",
    "Cookies",
    "GPUCache",
    "History",
    "Local Storage",
    "Login Data",
    "Network",
    "Preferences",
    "Shared Dictionary",
    "Web Data",
];
/// A folder with two of these files is a profile of Firefox.
const FIREFOX_MARKS: &[&str] = &[
    "compatibility.ini",
    "cookies.sqlite",
    "permissions.sqlite",
    "places.sqlite",
    "prefs.js",
    "times.json",
];

/// The scratch files of one container.
pub struct Scratch<'a> {
    browser_profiles: BTreeSet<&'a Path>,
}

impl<'a> Scratch<'a> {
    /// Finds the profiles of browsers among the paths that a container has written.
    pub fn among(paths: &[&'a str]) -> Scratch<'a> {
        let mut browser_profiles = BTreeSet::new();
        let mut n_firefox_marks = BTreeMap::new();
        for path in paths.iter().copied().map(Path::new) {
            browser_profiles.extend(chromium_profile_around(path));
            if let Some(folder) = firefox_profile_around(path) {
                *n_firefox_marks.entry(folder).or_insert(0) += 1;
            }
        }
        n_firefox_marks.retain(|_, n_marks| *n_marks >= 2);
        browser_profiles.extend(n_firefox_marks.into_keys());
        Scratch { browser_profiles }
    }

    pub fn contains(&self, file: &Path) -> bool {
        FILES.iter().any(|name| file.ends_with(name))
            || name_of(file).starts_with(CELERY_SCHEDULE)
            || file
                .ancestors()
                .any(|it| is_scratch_folder(it) || self.browser_profiles.contains(it))
    }
}

/// Returns true if the path of a folder alone shows that all in it may be lost.
pub fn is_scratch_folder(folder: &Path) -> bool {
    PLACES.iter().any(|place| folder == Path::new(place))
        || FOLDERS.iter().any(|name| folder.ends_with(name))
}

/// Returns true if a file helps to recognise the profile of a browser.
pub fn marks_profile(path: &Path) -> bool {
    chromium_profile_around(path).or(firefox_profile_around(path)).is_some()
}

fn chromium_profile_around(path: &Path) -> Option<&Path> {
    let marks = path.ancestors().filter(|it| CHROMIUM_MARKS.contains(&name_of(it)));
    let mut folders = marks.filter_map(Path::parent);
    folders.find(|folder| name_of(folder) == "Default" || name_of(folder).starts_with("Profile "))
}

fn firefox_profile_around(path: &Path) -> Option<&Path> {
    path.parent().filter(|folder| FIREFOX_MARKS.contains(&name_of(path)) && *folder != "/")
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(OsStr::to_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scratch_files_are_told_from_data_that_looks_alike() {
        let rows: &[(&str, &[&str], bool)] = &[
            ("/tmp/a/app.db", &[], true),
            ("/tmpl/app.db", &[], false),
            ("/app/tmp/app.db", &[], false),
            ("/root/.cache/pip/app.db", &[], true),
            ("/app/celerybeat-schedule", &[], true),
            ("/app/celerybeat-schedule.db", &[], true),
            ("/app/app.db", &["/app/celerybeat-schedule"], false),
            ("/root/.local/share/pki/nssdb/key4.db", &[], true),
            ("/root/.config/chromium/Default/DIPS", &[], true),
            ("/p/x7/Default/DIPS", &["/p/x7/Default/GPUCache/index"], true),
            ("/p/x7/Profile 2/Network/Cookies", &[], true),
            ("/p/x7/first_party_sets.db", &[], true),
            ("/p/x7/app.db", &["/p/x7/Default/Cookies"], false),
            ("/tenants/Default/app.db", &[], false),
            ("/app/app.db", &["/app/Cookies", "/app/History"], false),
            ("/p/x7/storage/idb/1.sqlite", &["/p/x7/prefs.js", "/p/x7/times.json"], true),
            ("/app/places.sqlite", &[], false),
            ("/app/app.db", &["/prefs.js", "/times.json"], false),
        ];
        for &(file, others, expected) in rows {
            let paths = [others, &[file]].concat();
            assert_eq!(Scratch::among(&paths).contains(Path::new(file)), expected, "{paths:?}");
        }
    }
}
