//! The state directory: its layout, creation and permission check. Reads no state file.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::{Distrust, Owners};

/// Number of stacks per service whose cache files are searched, renamed or removed.
pub const STACKS_MAX: usize = 64;

/// The folders of the state directory. Temporary files of dead processes are removed from each.
const FOLDERS: &[&str] = &[
    "services", "paused", "history", "locks", "cache", "models", "releases", "running", "anchors",
    "leases", "tmp",
];

/// The files directly in the state directory that only runs need.
const FILES: &[&str] = &[
    "access.json",
    "entries.json",
    "troubles.json",
    "said.json",
    "put-aside.json",
    "silent-registries.json",
    "last-good-config.json",
    "failed-download.json",
    "torn-files.json",
    "ceded-files.json",
    "written-files.json",
    "start-outage.json",
    "helper.json",
    "helper.log",
    "folders.json",
    "left-running.json",
    "lost.json",
    "accepted",
    "restored",
    "first-head",
];

/// The state directory.
#[derive(Debug, Clone)]
pub struct StateDir {
    root: PathBuf,
    /// Renamed services whose files still have the old name: from the new name to the old.
    former_names: BTreeMap<String, String>,
}

impl StateDir {
    /// The state directory at `root`, which need not exist yet.
    pub fn at(root: &Path) -> StateDir {
        StateDir { root: root.to_path_buf(), former_names: BTreeMap::new() }
    }

    /// Returns a view for readers that finds `renamed` services under their old names.
    #[must_use]
    pub fn under_former_names(self, renamed: &BTreeMap<String, String>) -> StateDir {
        StateDir { former_names: renamed.clone(), ..self }
    }

    /// The path of the directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns true if `path` is inside one of the state folders, where renew may remove files, or
    /// leads there through links.
    pub fn keeps(&self, path: &Path) -> bool {
        let forms = [(path.to_path_buf(), self.root.clone()), (real(path), real(&self.root))];
        forms.iter().any(|(path, root)| FOLDERS.iter().any(|one| path.starts_with(root.join(one))))
    }

    /// Creates the directory and its folders, private to this user, and checks their owners.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or written, or other users can write it.
    pub fn prepare(&self) -> Result<(), Problem> {
        let fail = |cause: io::Error| {
            Problem::setup(
                Cause::StateDir,
                format!("cannot use the state directory {}: {cause}", self.root.display()),
                "make it writable for the user that runs renew, or set state_dir",
            )
        };
        self.check()?;
        for folder in [""].iter().chain(FOLDERS) {
            let path = self.root.join(folder);
            // The root comes first. Once it is trusted, one stat(2) settles a folder in it.
            if folder.is_empty() || !trust::is_closed_folder(&path) {
                if !path.is_dir() {
                    Files::OWN.create_private_dirs(&path).map_err(fail)?;
                    Files::OWN.drop_default_acl(&path);
                }
                // Under a world-writable parent, another user may have created the folder first.
                trust::check(&path, Owners::Root)
                    .map_err(|distrust| open_to_others(&path, distrust))?;
            }
            sys::disk::temp::sweep_dead(Files::OWN, &path).map_err(fail)?;
        }
        // Inside a working tree it must not show up as work to be committed.
        let ignore = self.root.join(".gitignore");
        if !ignore.exists() {
            Files::OWN.write(&ignore, b"*\n").map_err(fail)?;
        }
        Ok(())
    }

    /// Refuses a directory that other users can write or, if renew runs as root, replace. For a
    /// directory that does not exist yet, the parents are checked. Changes nothing.
    ///
    /// # Errors
    /// Names the user who could change the directory, and the command that fixes it.
    pub fn check(&self) -> Result<(), Problem> {
        let shown = self.root.display();
        if fs::metadata(&self.root).is_ok_and(|meta| meta.mode() & 0o022 != 0) {
            return Err(Problem::setup(
                Cause::StateDirOpen,
                format!("others can write the state directory {shown}"),
                format!("run `chmod 0700 {shown}`"),
            ));
        }
        trust::check_before_making(&self.root)
            .map_err(|distrust| open_to_others(&self.root, distrust))
    }

    /// Removes the files of runs, and the directory if nothing else is in it. Models stay, and so
    /// does every file that renew did not make. The caller sees from the directory if anything is left.
    pub fn clear(&self) {
        for folder in FOLDERS
            .iter()
            .chain(&["self", "receivers", "departed", "stopped-orphans", "arrivals", "sites"])
            .chain(&["jobs"])
            .map(|name| self.root.join(name))
        {
            let _ = match folder == self.models() {
                true => Files::OWN.remove_dir(&folder),
                false => Files::OWN.remove_all(&folder),
            };
        }
        let _ = Files::OWN.remove_dir(&self.opened());
        for name in FILES {
            let _ = Files::OWN.remove(&self.root.join(name));
        }
        if Files::OWN.list(&self.root).is_ok_and(|left| left == [self.root.join(".gitignore")]) {
            let _ = Files::OWN.remove_all(&self.root);
        }
    }

    /// The file that records the child process of a run of `service`.
    pub fn running(&self, service: &str) -> PathBuf {
        self.root.join("running").join(service)
    }

    /// The file that records the compose process which starts a job of `service`.
    pub fn running_job(&self, service: &str) -> PathBuf {
        self.running(&format!("job@{service}"))
    }

    /// The file that records the running git process. No service can have its name.
    pub fn running_git(&self) -> PathBuf {
        self.root.join("running").join("git~")
    }

    /// The file that records the git process of the download, of which there is one at most.
    pub fn running_download(&self) -> PathBuf {
        self.root.join("running").join("download~")
    }

    /// The file that records the running build, of which there is one at most.
    pub fn running_build(&self) -> PathBuf {
        self.root.join("running").join("build~")
    }

    /// The file with the applied model of one stack.
    pub fn model(&self, service: &str, stack: usize) -> PathBuf {
        self.models().join(format!("{service}.{stack}.json"))
    }

    /// Removes the applied models of a service, as far as that is possible.
    pub fn remove_applied_models(&self, service: &str) {
        let paths = (0..STACKS_MAX).map(|stack| self.model(service, stack));
        paths.take_while(|path| Files::OWN.remove(path).is_ok()).for_each(drop);
    }

    /// The folder of applied models. Containers created from them have its path in their labels.
    pub fn models(&self) -> PathBuf {
        self.root.join("models")
    }

    /// The folder of the decrypted files that containers mount.
    pub fn opened(&self) -> PathBuf {
        self.root.join("opened")
    }

    /// The folder for saved edits of files that were closed to other users.
    pub fn closed_work(&self) -> PathBuf {
        self.root.join("saved")
    }

    /// Returns true for the path of a decrypted file.
    pub fn is_opened(&self, file: &Path) -> bool {
        self.is_in("opened", file)
    }

    /// Returns true for the path of an applied model.
    pub fn is_model(&self, file: &Path) -> bool {
        self.is_in("models", file)
    }

    /// Containers and records keep the path that a file had while the state lay in the working tree.
    fn is_in(&self, folder: &str, file: &Path) -> bool {
        let own = self.root.join(folder);
        file.parent().is_some_and(|parent| {
            parent == own
                || parent.ends_with(Path::new(".renew").join(folder))
                    && (!parent.exists() || real(parent) == real(&own))
        })
    }

    /// The folder for temporary files of runs.
    pub fn temp(&self) -> PathBuf {
        self.root.join("tmp")
    }

    /// The services that have a record, also those that left the configuration.
    pub fn recorded(&self) -> Vec<String> {
        let files = fs::read_dir(self.root.join("services")).into_iter().flatten().flatten();
        files.filter_map(|file| service_name(&file)).collect()
    }

    pub(in crate::state) fn record_path(&self, service: &str) -> PathBuf {
        self.file_of("services", service)
    }

    pub(in crate::state) fn cache_path(&self, service: &str, stack: usize) -> PathBuf {
        self.file_of("cache", &format!("{}.{stack}", self.stored_name(service)))
    }

    pub(in crate::state) fn folder_files_path(&self, service: &str) -> PathBuf {
        self.file_of("cache", service).with_extension("folders.json")
    }

    pub(in crate::state) fn compared_path(&self, service: &str) -> PathBuf {
        self.file_of("cache", service).with_extension("compared")
    }

    /// The file of a service in one of the folders.
    pub(in crate::state) fn file_of(&self, folder: &str, service: &str) -> PathBuf {
        self.root.join(folder).join(format!("{}.json", self.stored_name(service)))
    }

    fn stored_name<'n>(&'n self, service: &'n str) -> &'n str {
        self.former_names.get(service).map_or(service, String::as_str)
    }
}

/// Returns the service that a file `NAME.json` belongs to.
pub fn service_name(file: &fs::DirEntry) -> Option<String> {
    Some(file.file_name().to_str()?.strip_suffix(".json")?.to_owned())
}

fn open_to_others(dir: &Path, distrust: Distrust) -> Problem {
    let elsewhere = "set state_dir to a place that only root can write, such as /var/lib/renew";
    let resolution = match distrust.fix {
        Some(command) => format!("run `{command}`, or {elsewhere}"),
        None => elsewhere.to_owned(),
    };
    let message = format!("the state directory {} {}", dir.display(), distrust.why);
    Problem::setup(Cause::StateDirOpen, message, resolution)
}
