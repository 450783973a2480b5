//! The routes with snapshots: a volume and a folder, which `web` writes and `db` mounts too.
//!
//! Each release of `web` renames a file with its number in both places, and the test writes to them before each
//! point.
//! So neither a restart of the old version nor an older snapshot can pass for a restore.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use super::rest::walk;
use super::{Push, World, image};
use crate::chaos::point::Route;
use crate::support::text;

/// `web` has no restart policy, so after an exit with 0 it would pass for a one-shot that has completed.
const APP: &str = "\
services:
  db:
    image: IMAGES/db:1
    network_mode: none
    restart: unless-stopped
    environment: {TOKEN: \"${TOKEN}\"}
    volumes: [\"vol:/vol\", \"./data:/data\"]
  web:
    image: IMAGES/web:TAG
    network_mode: none
    environment: {TOKEN: \"${TOKEN}\", RELEASE: \"TURN\"}
    command: [sh, -c, \"trap 'exit 143' TERM; for at in /vol /data; do busybox mv $$at/due-TURN $$at/release-TURN || : >$$at/release-TURN; done; busybox sync /data; THEN\"]
    volumes: [\"./web.conf:/web.conf:ro\", \"./conf.d:/conf.d:ro\", \"vol:/vol\", \"./data:/data\"]
volumes: {vol: {}}
";

/// The files of a place, with their content.
type Content = BTreeMap<PathBuf, String>;

/// The data of `app`, as it was before the current point.
pub(super) struct Data {
    pub is_live: bool,
    /// The folder of the volume, and `./data`.
    places: Vec<PathBuf>,
    /// What each of them held.
    old: Content,
}

impl Data {
    pub fn on(route: Route) -> Data {
        Data { is_live: route == Route::Live, places: Vec::new(), old: Content::new() }
    }

    /// The folder of the copies of a place. A live one lies outside the working `tree`, unless that is
    /// a disk of its own.
    fn store(&self, place: &Path, tree: &Path) -> PathBuf {
        let disk = |folder: &Path| folder.metadata().expect("a folder").dev();
        let may_leave = self.is_live && disk(tree) == disk(&tree.join(".."));
        let beside = if may_leave && place.starts_with(tree) { tree } else { place };
        beside.with_file_name(".renew-data")
    }
}

impl World {
    /// The compose file of the latest commit. A bad one never has the image of the current release.
    pub(super) fn stack_with_data(&self, push: Push) -> String {
        let (tag, then) = match push {
            Push::Good => (image(self.pushes), "sleep 100000 & wait"),
            Push::Bad => (image(self.current + 1), "exit 1"),
        };
        let app = APP.replace("TAG", &tag.to_string()).replace("THEN", then);
        app.replace("TURN", &self.pushes.to_string())
    }

    /// Writes to both places as the current release would, and remembers what they hold.
    pub(super) fn write_data(&mut self) {
        let Some(data) = &mut self.data else { return };
        if data.places.is_empty() {
            let volume = format!("{}_vol", self.sandbox.id);
            let volume =
                self.sandbox.docker(["volume", "inspect", "-f", "{{.Mountpoint}}", &volume]);
            data.places = vec![volume.into(), self.sandbox.host.join("data")];
            let stores = data.places.iter().map(|place| data.store(place, &self.sandbox.host));
            let parents = data.places.iter().filter_map(|place| place.parent().map(Path::to_owned));
            self.traps.limit_to(stores.chain(parents));
        }
        for place in &data.places {
            fs::create_dir_all(place.join("table")).expect("a folder");
            let rows = format!("written before commit {}\n", self.pushes + 1);
            fs::write(place.join("table/rows"), rows).expect("a file");
            fs::write(place.join(format!("due-{}", self.pushes + 1)), "").expect("a file");
        }
        data.old = content(&data.places[0]);
    }

    /// What a place holds once the latest commit has run on it.
    fn migrated(&self, data: &Data) -> Content {
        let mut new = data.old.clone();
        new.remove(Path::new(&format!("due-{}", self.pushes)));
        new.insert(format!("release-{}", self.pushes).into(), String::new());
        new
    }

    /// Checks what holds at any instant: each place has the old data or the new, and while the two
    /// differ, no container mounts them.
    pub(super) fn data_is_whole(&self) -> Result<(), String> {
        let Some(data) = &self.data else { return Ok(()) };
        let mut users = Vec::new();
        // A `web` that has just started may be between its two writes.
        for _ in 0..20 {
            let found: Vec<Content> = data.places.iter().map(|place| content(place)).collect();
            if let Some(torn) =
                found.iter().find(|it| **it != data.old && **it != self.migrated(data))
            {
                return Err(format!("a place holds {torn:?}, and held {:?}", data.old));
            }
            users = ["db", "web"].iter().flat_map(|name| self.sandbox.inspect(name)).collect();
            if found[0] == found[1] || users.is_empty() {
                return Ok(());
            }
            sleep(Duration::from_millis(100));
        }
        let names: Vec<&str> = users.iter().map(|one| text(one, "/Name")).collect();
        Err(format!("the volume and the folder differ in version, and {names:?} mount them"))
    }

    /// Lets the next run try again after a copy that failed.
    pub(super) fn end_backoff_of_copy(&self) {
        if self.data.is_some() && self.sandbox.record()["delays"].to_string().contains("snapshot") {
            self.sandbox.expire_backoff();
        }
    }

    /// Returns true if a fault has ended a run between its snapshot and the beginning of the restore. Nobody
    /// may have watched the data since, and then only a person may restore it.
    pub(super) fn was_cut_off_before_restore(&self) -> bool {
        if self.data.is_none() {
            return false;
        }
        let stored = self.sandbox.record()["data"].take();
        let mut copies = stored["copies"].as_array().into_iter().flatten();
        copies.any(|copy| copy["stage"] == "fresh") || stored["due"].is_object()
    }

    /// Checks that the containers see the data of the current release, and that the other version is kept.
    /// If the data of a failed release `may_stay`, it has to do so whole, with its snapshot.
    pub(super) fn data_is_of_the_release(&self, may_stay: bool) -> Result<(), String> {
        let Some(data) = &self.data else { return Ok(()) };
        let is_migrated = self.current == self.pushes || may_stay && !self.has_set_aside();
        let (live, kind, other) = match is_migrated {
            true => (self.migrated(data), "snapshot", data.old.clone()),
            false => (data.old.clone(), "set_aside", self.migrated(data)),
        };
        if let Some(place) = data.places.iter().find(|place| content(place) != live) {
            return Err(format!("{place:?} holds {:?}, not {live:?}", content(place)));
        }
        // A container that outlived an exchange would still have the other folder.
        let db = format!("{}-db-1", self.sandbox.id);
        let seen = self.sandbox.docker(["exec", &db, "sh", "-c", "echo /vol/* /data/*"]);
        let marks = seen.split(' ').filter(|it| it.ends_with(&format!("release-{}", self.pushes)));
        if marks.count() != if is_migrated { 2 } else { 0 } {
            return Err(format!("db sees {seen}, not {live:?}"));
        }
        let listed = self.listed_copies();
        for place in &data.places {
            let store = data.store(place, &self.sandbox.host);
            let keeps = |one: &Value| {
                let path = Path::new(text(one, "/path"));
                one["kind"] == kind && path.starts_with(&store) && content(path) == other
            };
            if !listed.iter().any(keeps) {
                return Err(format!("no {kind} of {place:?} holds {other:?}: {listed:#?}"));
            }
            only_listed_copies_lie_in(&store, &listed)?;
        }
        Ok(())
    }

    /// Removes the failed data, so that each point begins alike.
    pub(super) fn discard(&self) -> Result<(), String> {
        if self.data.is_none() || !self.has_set_aside() {
            return Ok(());
        }
        let output = self.sandbox.renew(["discard", "app"]);
        (output.code == 0).then_some(()).ok_or_else(|| format!("discard failed:\n{output}"))
    }

    fn has_set_aside(&self) -> bool {
        self.listed_copies().iter().any(|copy| copy["kind"] == "set_aside")
    }

    fn listed_copies(&self) -> Vec<Value> {
        let status = self.sandbox.renew(["status", "--json"]).json();
        status["services"][0]["data"].as_array().cloned().unwrap_or_default()
    }
}

/// Checks that `status` accounts for everything in a `.renew-data`, and lists nothing that is gone.
fn only_listed_copies_lie_in(store: &Path, listed: &[Value]) -> Result<(), String> {
    let copies: Vec<&Path> = listed.iter().map(|one| Path::new(text(one, "/path"))).collect();
    if let Some(gone) = copies.iter().find(|copy| !copy.is_dir()) {
        return Err(format!("status lists {gone:?}, which is not there"));
    }
    let mut left = Vec::new();
    walk(store, &mut |path| {
        let is_known = copies.iter().any(|copy| path.starts_with(copy) || copy.starts_with(path));
        if !is_known && [".gitignore", "CACHEDIR.TAG"].iter().all(|it| path != store.join(it)) {
            left.push(path.to_owned());
        }
    });
    left.is_empty().then_some(()).ok_or_else(|| format!("{left:?} was left"))
}

fn content(place: &Path) -> Content {
    let mut files = Content::new();
    walk(place, &mut |path| {
        let name = path.strip_prefix(place).expect("a path below it").to_owned();
        files.insert(name, fs::read_to_string(path).unwrap_or_default());
    });
    files
}
