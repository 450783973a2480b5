//! The handle of a working tree: its paths, its owner and its options. Starts no process.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::remote::remote_url::{Transport, transport_of};
use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::temp::TempDir;
use renew_base::sys::exec::{Exec, Identity, Redirect};

/// A handle for running git in one working tree.
#[derive(Clone)]
pub struct Git<'a> {
    pub(super) exec: &'a dyn Exec,
    pub(super) deadline: Duration,
    /// True if the deadline holds for a download that makes progress, too.
    pub(super) has_fixed_deadline: bool,
    pub(super) top: PathBuf,
    pub(super) base: PathBuf,
    pub(super) git_dir: PathBuf,
    pub(super) env: Vec<(String, PathBuf)>,
    pub(super) identity: Option<Identity>,
    pub(super) home: PathBuf,
    pub(super) credentials: CredentialSettings,
    /// The reason why the repository is not trusted, if it is not.
    pub(super) distrust: Option<Problem>,
    pub(super) record: Option<PathBuf>,
    /// The private folder for saved edits that not every reader of the repository may see.
    pub(super) closed_work: Option<PathBuf>,
    /// The file that every command gets as its standard input or output.
    pub(super) redirect: Option<Redirect>,
    /// Object stores besides its own that every command reads.
    pub(super) alternates: Vec<PathBuf>,
    pub(super) submodules: Option<SubmoduleOptions>,
}

/// Credentials in the form in which git receives them.
#[derive(Debug, Clone, Default)]
pub(super) struct CredentialSettings {
    /// `GIT_SSH_COMMAND`.
    pub(super) ssh: Option<String>,
    /// Settings, each `name=value`.
    pub(super) settings: Vec<String>,
    /// The token that `settings` supply.
    pub(super) token: Option<Token>,
    /// The resolution to suggest when the remote denies access.
    pub(super) hint: Option<String>,
    /// The reason why configured credentials are unusable. The remote is not contacted without
    /// them.
    pub(super) unavailable: Option<Problem>,
}

impl CredentialSettings {
    /// Returns the token if it is meant for the server of `url`.
    pub(super) fn token_for(&self, url: &str) -> Option<&Token> {
        self.token.as_ref().filter(|token| token.server == transport_of(url))
    }
}

/// The token of `repo.token_file`.
#[derive(Debug, Clone)]
pub(super) struct Token {
    /// The only server that gets it.
    pub(super) server: Transport,
    /// Shell code that prints it as the password of a credential helper.
    pub(super) answer: String,
}

/// The options of a handle that follows submodules.
#[derive(Debug, Clone)]
pub(super) struct SubmoduleOptions {
    /// The remote whose URL is the base of relative URLs.
    pub(super) remote: String,
    /// The folder into which a preview fetches, so that the repository stays unchanged.
    pub(super) temp_store: Option<PathBuf>,
    /// The path of this submodule in the outermost tree; empty for that tree itself.
    pub(super) inside: String,
}

/// The deepest nesting of submodules, which may be circular. Real ones have two or three levels.
pub(super) const DEPTH_MAX: usize = 8;

impl<'a> Git<'a> {
    /// The path of a note about this tree or submodule, next to the record of the git process.
    pub(super) fn beside_record(&self, subject: &str) -> Option<PathBuf> {
        let inside = self.submodules.as_ref().map_or("", |options| &options.inside);
        let name = format!("{subject}{}~", inside.replace('/', "-"));
        self.record.as_ref().map(|record| record.with_file_name(name))
    }

    /// Creates a handle without credentials or options. Checks nothing.
    pub(super) fn new(
        exec: &'a dyn Exec,
        deadline: Duration,
        top: PathBuf,
        git_dir: PathBuf,
        identity: Option<Identity>,
        home: PathBuf,
    ) -> Git<'a> {
        Git {
            exec,
            deadline,
            has_fixed_deadline: false,
            top,
            base: PathBuf::new(),
            git_dir,
            env: Vec::new(),
            identity,
            home,
            credentials: CredentialSettings::default(),
            distrust: None,
            record: None,
            closed_work: None,
            redirect: None,
            alternates: Vec::new(),
            submodules: None,
        }
    }

    /// Returns the same handle with another way to start processes.
    #[must_use]
    pub fn with_exec<'e>(&self, exec: &'e dyn Exec) -> Git<'e> {
        let Git {
            exec: _,
            deadline,
            has_fixed_deadline,
            top,
            base,
            git_dir,
            env,
            identity,
            home,
            credentials,
            distrust,
            record,
            closed_work,
            redirect,
            alternates,
            submodules,
        } = self.clone();
        Git {
            exec,
            deadline,
            has_fixed_deadline,
            top,
            base,
            git_dir,
            env,
            identity,
            home,
            credentials,
            distrust,
            record,
            closed_work,
            redirect,
            alternates,
            submodules,
        }
    }

    /// Records every git process that changes the repository in the file `record` while it runs.
    #[must_use]
    pub fn recorded_at(self, record: PathBuf) -> Git<'a> {
        Git { record: Some(record), ..self }
    }

    /// Saves the edits of files that are closed to other users in `folder`, and not in git.
    #[must_use]
    pub fn saving_closed_work_in(self, folder: PathBuf) -> Git<'a> {
        Git { closed_work: Some(folder), ..self }
    }

    /// Shortens the deadline of each command to at most `time`.
    #[must_use]
    pub fn within(self, time: Duration) -> Git<'a> {
        Git { deadline: self.deadline.min(time), has_fixed_deadline: true, ..self }
    }

    /// The root of the working tree.
    pub fn top(&self) -> &Path {
        &self.top
    }

    /// The path of `repo.dir` in the working tree, empty for the root. Paths of compose files and
    /// scripts are relative to it.
    pub fn base(&self) -> &Path {
        &self.base
    }

    /// The git directory of the working tree.
    pub fn git_dir(&self) -> &Path {
        &self.git_dir
    }

    /// The user that git runs as, if that is not the user of this process.
    pub fn identity(&self) -> Option<Identity> {
        self.identity
    }

    /// Access to the tree and its git directory, with the rights of the user that git runs as.
    pub fn files(&self) -> Files {
        Files::of(self.identity)
    }

    /// The path of `path` inside the working tree, or nothing when it lies outside.
    pub fn inside<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        path.strip_prefix(&self.top).ok()
    }

    /// Marks the configured credentials as unusable. Only work that needs no remote remains
    /// possible.
    #[must_use]
    pub fn without_credentials(mut self, problem: Problem) -> Self {
        self.credentials.unavailable = Some(problem);
        self
    }

    /// Returns a handle with the same user for a repository that git has just created in `top`. The
    /// owner of `top` is not looked up: the user could have replaced it with a link to another's
    /// tree.
    pub(super) fn relocated(&self, top: &Path) -> Self {
        Git { top: top.to_path_buf(), git_dir: top.join(".git"), ..self.clone() }
    }

    /// Refuses to contact the remote if the repository is distrusted or its credentials are
    /// unusable.
    pub(super) fn check_remote_allowed(&self) -> Result<(), Problem> {
        let refusal = self.distrust().or(self.credentials.unavailable.as_ref());
        refusal.cloned().map_or(Ok(()), Err)
    }

    /// The git directory that linked working trees share; their own names it
    /// (gitrepository-layout(5)).
    pub fn common_dir(&self) -> PathBuf {
        let named = self.files().read(&self.git_dir.join("commondir"), 4096);
        let named = named.ok().and_then(|text| String::from_utf8(text).ok());
        named.map_or_else(|| self.git_dir.clone(), |text| self.git_dir.join(text.trim()))
    }

    /// Makes a temporary folder in which the owner of the tree can write.
    pub(super) fn temp_dir(&self) -> Result<TempDir, Problem> {
        let parent = sys::disk::trust::temp_dir();
        TempDir::create_as(self.files(), &parent).map_err(|cause| {
            let parent = parent.display();
            Problem::setup(
                Cause::TempDir,
                format!("cannot make a temporary folder: {cause}"),
                format!("make {parent} writable for the owner of the tree, or set TMPDIR"),
            )
        })
    }

    /// Returns true for a partial clone, which gets file contents only when they are needed.
    pub(super) fn is_partial(&self) -> bool {
        let packs = self.files().list(&self.common_dir().join("objects/pack")).unwrap_or_default();
        packs.iter().any(|path| path.extension().is_some_and(|ending| ending == "promisor"))
    }

    pub(super) fn runs_as_root(&self) -> bool {
        self.identity.is_none() && sys::env::effective_uid() == 0
    }

    /// The files from which git reads its settings (git-config(1), FILES).
    pub(super) fn config_files(&self) -> [PathBuf; 5] {
        [
            PathBuf::from("/etc/gitconfig"),
            self.home.join(".config/git/config"),
            self.home.join(".gitconfig"),
            self.common_dir().join("config"),
            self.git_dir.join("config.worktree"),
        ]
    }

    /// The reason why nothing may be deployed from this repository, if others could have written
    /// it.
    pub fn distrust(&self) -> Option<&Problem> {
        self.distrust.as_ref()
    }

    /// Makes the handle follow submodules. The URL of `remote` is the base of relative URLs.
    #[must_use]
    pub fn with_submodules(mut self, remote: &str) -> Self {
        let (remote, inside) = (remote.to_owned(), String::new());
        self.submodules = Some(SubmoduleOptions { remote, temp_store: None, inside });
        self
    }

    /// Returns true if submodules are fetched and checked out with the tree.
    pub fn follows_submodules(&self) -> bool {
        self.submodules.is_some()
    }

    /// The existing git directories of followed submodules.
    pub(super) fn module_dirs(&self) -> Vec<PathBuf> {
        let mut found = Vec::new();
        if let Some(options) = &self.submodules {
            find_repositories(self.files(), &self.git_dir.join("modules"), DEPTH_MAX, &mut found);
            if let Some(temp_store) = &options.temp_store {
                find_repositories(self.files(), temp_store, DEPTH_MAX, &mut found);
            }
        }
        found
    }
}

/// Collects the git directories below `folder`. A submodule's name may contain slashes, and its git
/// directory contains those of its own submodules (gitrepository-layout(5), `modules`).
pub(super) fn find_repositories(
    files: Files,
    folder: &Path,
    depth: usize,
    found: &mut Vec<PathBuf>,
) {
    let entries = files.list(folder).unwrap_or_default().into_iter();
    for path in entries.filter(|path| depth > 0 && path.is_dir() && !path.is_symlink()) {
        if is_git_dir(&path) {
            find_repositories(files, &path.join("modules"), depth - 1, found);
            found.push(path);
        } else {
            find_repositories(files, &path, depth - 1, found);
        }
    }
}

pub(super) fn is_git_dir(path: &Path) -> bool {
    path.join("HEAD").is_file() && path.join("objects").is_dir()
}
