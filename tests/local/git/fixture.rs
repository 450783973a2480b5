//! The fixture of the git tests: a bare remote, a developer's clone and the host's clone.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use renew_base::problem::Problem;
use renew_base::sys::exec::{Done, Exec, ExecError, Job, SystemExec};
use renew_clients::git::{self, Commit, Git, Move, Moves};

/// Everything in a folder: kind, mode, times and content of every path, links not followed.
pub type Snapshot = BTreeMap<PathBuf, (u32, i64, i64, Vec<u8>)>;

/// The repositories of one test; removed when dropped.
pub struct World {
    /// The folder that contains them.
    pub root: tempfile::TempDir,
    /// The bare repository that both clones know as `origin`.
    pub remote: PathBuf,
    /// Where commits are made.
    pub dev: PathBuf,
    /// Where renew works.
    pub host: PathBuf,
    /// Runs and records the processes that renew starts.
    pub exec: Watched,
}

/// Runs real processes and keeps their command lines.
#[derive(Default)]
pub struct Watched {
    lines: Mutex<Vec<String>>,
}

impl Exec for Watched {
    fn run(&self, job: &Job) -> Result<Done, ExecError> {
        self.lines.lock().unwrap().push(job.command_line());
        let helper = Some(env!("CARGO_BIN_EXE_renew").into());
        SystemExec { helper, ..SystemExec::default() }.run(job)
    }
}

impl Watched {
    /// How many processes were started since the last call.
    pub fn count(&self) -> usize {
        self.take().len()
    }

    /// The processes that were started since the last call, as command lines.
    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.lines.lock().unwrap())
    }
}

impl Drop for World {
    fn drop(&mut self) {
        crate::default_states::remove_for(self.root.path());
    }
}

impl World {
    /// Creates the repositories, with these files in the first commit.
    pub fn with(files: &[(&str, &str)]) -> World {
        let root = tempfile::Builder::new().prefix("renew git ").tempdir().unwrap();
        fs::set_permissions(root.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let at = |name: &str| root.path().join(name);
        let world = World {
            remote: at("remote.git"),
            dev: at("dev"),
            host: at("host"),
            root,
            exec: Watched::default(),
        };
        fs::create_dir(world.root.path().join("home")).unwrap();
        let top = world.root.path().to_path_buf();
        world.git(&top, &["init", "-q", "--bare", "-b", "main", "remote.git"]);
        world.git(&top, &["init", "-q", "-b", "main", "dev"]);
        world.git(&world.dev, &["remote", "add", "origin", "../remote.git"]);
        world.publish(files);
        world.git(&top, &["clone", "-q", "remote.git", "host"]);
        world
    }

    /// Runs git directly, and returns its output.
    pub fn git(&self, dir: &Path, args: &[&str]) -> String {
        let home = self.root.path().join("home");
        let mut job = Job::new("git", Duration::from_secs(60))
            .env("PATH", renew_base::sys::env::search_path())
            .env("HOME", home)
            .env("GIT_CONFIG_NOSYSTEM", "1")
            .args(["-c", "protocol.file.allow=always", "-c", "core.safecrlf=false"])
            // A newer git would repack in the background, while a test compares the repository.
            .args(["-c", "maintenance.auto=false"])
            .args(args);
        for who in ["AUTHOR", "COMMITTER"] {
            job = job
                .env(format!("GIT_{who}_NAME"), "Ada")
                .env(format!("GIT_{who}_EMAIL"), "ada@example.org")
                .env(format!("GIT_{who}_DATE"), "2024-02-29T12:00:00Z");
        }
        job.cwd = Some(dir.to_path_buf());
        let done = SystemExec::default().run(&job).expect("git runs");
        assert!(done.ok(), "git {args:?} in {}: {}", dir.display(), done.complaint());
        done.text().trim_end().to_owned()
    }

    /// Writes files in the developer's clone, and publishes all that changed there.
    pub fn publish(&self, files: &[(&str, &str)]) -> String {
        for (path, text) in files {
            write(&self.dev.join(path), text);
        }
        self.publish_tree()
    }

    /// Publishes the developer's tree as it is.
    pub fn publish_tree(&self) -> String {
        self.git(&self.dev, &["add", "-A"]);
        self.git(&self.dev, &["commit", "-q", "--allow-empty", "-m", "change"]);
        self.git(&self.dev, &["push", "-q", "--force", "origin", "HEAD:main"]);
        self.git(&self.dev, &["rev-parse", "HEAD"])
    }

    /// Removes paths in the developer's clone, not yet published.
    pub fn remove(&self, paths: &[&str]) {
        for path in paths {
            self.git(&self.dev, &["rm", "-q", "-r", "--", path]);
        }
    }

    /// The host's clone, as renew opens it.
    pub fn open(&self) -> Git<'_> {
        self.open_at(&self.host)
    }

    /// Another clone, as renew opens it.
    pub fn open_at(&self, dir: &Path) -> Git<'_> {
        git::open(dir, Duration::from_secs(60), &self.exec).expect("a repository")
    }

    /// Fetches, and returns the commit of the remote branch.
    pub fn fetched(&self) -> Commit {
        let git = self.open();
        git::remote::fetch::remote_branch(&git, "origin", "main").expect("a fetch");
        git::worktree::position::read(&git, "origin", "main")
            .unwrap()
            .upstream
            .expect("an upstream")
    }

    /// Paths in which the host differs from what the remote has, as of the last fetch.
    pub fn differing(&self) -> Vec<String> {
        let git = self.open();
        let target =
            git::worktree::position::read(&git, "origin", "main").unwrap().upstream.unwrap();
        git::worktree::differences::list(&git, &target)
            .unwrap()
            .into_iter()
            .map(|change| change.path)
            .collect()
    }

    /// Fetches, and moves every path.
    pub fn follow(&self) -> Result<Option<String>, Problem> {
        self.follow_but(&[])
    }

    /// Fetches, and moves every path that is not below one of these.
    pub fn follow_but(&self, held: &[&str]) -> Result<Option<String>, Problem> {
        let target = self.fetched();
        let git = self.open();
        let position = git::worktree::position::read(&git, "origin", "main").unwrap();
        let changes = git::worktree::differences::list(&git, &target).unwrap();
        let stays = |change: &&Move| held.iter().any(|h| Path::new(&change.path).starts_with(h));
        let (held, moving) = changes.iter().partition(stays);
        let moves = Moves { from: &position, target: &target, moving, staying: held, save_as: "T" };
        let foretold = git::worktree::stash::local_work(&git, &moves)?;
        let put_aside = git::worktree::checkout::follow(&git, &moves)?;
        let work = put_aside.as_ref().map(|put| put.work.clone()).unwrap_or_default();
        assert_eq!(work, foretold, "what is put aside was foretold");
        Ok(put_aside.map(|put| put.reference))
    }

    /// Checks out the remote branch; asserts that nothing was saved and the tree is settled.
    pub fn settle(&self) {
        assert_eq!(self.follow().unwrap(), None, "something was saved");
        self.assert_settled();
    }

    /// Asserts that host and remote agree, according to both renew and git.
    pub fn assert_settled(&self) {
        assert_eq!(self.differing(), Vec::<String>::new());
        assert_eq!(self.git(&self.host, &["status", "--porcelain"]), "");
        let [ours, theirs] =
            ["HEAD", "origin/main"].map(|r| self.git(&self.host, &["rev-parse", r]));
        assert_eq!(ours, theirs);
        self.git(&self.host, &["fsck", "--no-dangling"]);
    }

    /// Reads a file of the host.
    pub fn read(&self, path: &str) -> String {
        let path = self.host.join(path);
        fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
    }

    /// Writes a file of the host.
    pub fn write(&self, path: &str, text: &str) {
        write(&self.host.join(path), text);
    }

    /// Whether the host has something at a path.
    pub fn has(&self, path: &str) -> bool {
        self.host.join(path).symlink_metadata().is_ok()
    }
}

/// Writes a file, and the folders above it.
pub fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Records everything below a folder.
pub fn snapshot(dir: &Path) -> Snapshot {
    let mut found = Snapshot::new();
    let mut open = vec![dir.to_path_buf()];
    while let Some(path) = open.pop() {
        let meta = path.symlink_metadata().unwrap();
        let content = if meta.is_dir() {
            open.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            Vec::new()
        } else if meta.is_symlink() {
            fs::read_link(&path).unwrap().into_os_string().into_encoded_bytes()
        } else {
            fs::read(&path).unwrap()
        };
        found.insert(path, (meta.mode(), meta.mtime(), meta.mtime_nsec(), content));
    }
    found
}

/// Fails with the paths in which two snapshots differ.
pub fn assert_same(before: &Snapshot, after: &Snapshot) {
    let paths: std::collections::BTreeSet<_> = before.keys().chain(after.keys()).collect();
    let changed: Vec<_> = paths.into_iter().filter(|p| before.get(*p) != after.get(*p)).collect();
    assert!(changed.is_empty(), "changed: {changed:?}");
}
