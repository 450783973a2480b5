//! The commit that somebody waits for, and whether this host has come to it. Fetches nothing.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cli::common::clients::clients;
use crate::cli::common::command::Usage;
use crate::status::Conditions;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::threads::stop::Stop;
use renew_base::sys::time::clock::SystemClock;
use renew_clients::connections::Clients;
use renew_clients::git::Git;
use renew_clients::git::fast_forward::is_ancestor;
use renew_clients::git::remote::fetch::remote_id;
use renew_clients::git::worktree::position;
use renew_core::answers::CommitAnswer;
use renew_core::config::{Config, Repo};
use renew_core::state::StateDir;
use renew_core::state::repository::head::Head;
use renew_core::state::repository::pushed;
use renew_stacks::source::open::open_for_plan;
use renew_stacks::source::pushed::follows_branch;

/// From the shortest abbreviation that git takes to a whole SHA-256.
const ID_CHARS: RangeInclusive<usize> = 4..=64;
const GIT_DEADLINE: Duration = Duration::from_secs(30);

pub struct AwaitedCommit {
    /// `None` until the first search, if the user has named no commit.
    id: Option<String>,
    searched_head: Option<String>,
    is_in_searched_head: bool,
}

impl AwaitedCommit {
    /// The commit with this `id`, or else the one that the next run will want.
    pub fn named(id: Option<String>) -> Usage<AwaitedCommit> {
        let id = id.map(|id| id.trim().to_ascii_lowercase());
        let is_id = |id: &String| {
            ID_CHARS.contains(&id.len()) && id.bytes().all(|it| it.is_ascii_hexdigit())
        };
        if !id.as_ref().is_none_or(is_id) {
            return Err(
                "--commit needs the id of a commit, as `git rev-parse HEAD` prints it".to_owned()
            );
        }
        Ok(AwaitedCommit { id, searched_head: None, is_in_searched_head: false })
    }

    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// The head, if that is another commit and contains this one.
    pub fn later_head(&self) -> Option<&str> {
        let head = self.searched_head.as_ref()?;
        (self.is_in_searched_head && !head.starts_with(self.id()?)).then_some(head)
    }

    /// Returns true if the answers for a `head` are about this commit.
    ///
    /// # Errors
    /// Fails if the repository cannot be read, or the remote has to be asked and does not answer.
    pub fn has_come(
        &mut self,
        config: &Config,
        head: Option<&Head>,
        stop: &Stop,
    ) -> Result<bool, Problem> {
        if let Some(head) = head.map(|head| &head.commit)
            && self.searched_head.as_ref() != Some(head)
        {
            let clock = SystemClock::default();
            self.is_in_searched_head =
                self.is_in(head, &clients(&clock, config, stop.clone()), config)?;
            self.searched_head = Some(head.clone());
        }
        Ok(self.is_in_searched_head)
    }

    fn is_in(
        &mut self,
        head: &str,
        clients: &Clients<'_>,
        config: &Config,
    ) -> Result<bool, Problem> {
        let git = open_for_plan(clients, config, GIT_DEADLINE)?;
        let id = self.id.take().map_or_else(|| next_target(config, &git), Ok)?;
        is_ancestor(&git, self.id.insert(id), head)
    }
}

/// The answer while no run has come to a commit.
pub fn absence(config: &Config, conditions: &Conditions) -> CommitAnswer {
    let needs_person = conditions.hindrances().any(|it| needs_person(&Cause::from_key(&it.reason)));
    let message = format!("no run has found it in {} yet", config.repo.branch);
    CommitAnswer { needs_person, ..CommitAnswer::pending(message) }
}

/// The commit that the next run will want.
fn next_target(config: &Config, git: &Git<'_>) -> Result<String, Problem> {
    let Repo { remote, branch, .. } = &config.repo;
    let push = pushed::load(&StateDir::at(&config.state_dir))?;
    if follows_branch(config, git)? {
        let tip = remote_id(git, remote, branch)?;
        // A push stays the target until the branch moves.
        return Ok(push
            .filter(|push| push.base.as_ref() == Some(&tip))
            .map_or(tip, |it| it.commit));
    }
    match push {
        Some(push) => Ok(push.commit),
        None => Ok(position::read(git, remote, branch)?.head.id),
    }
}

/// Returns true if no fetch will work until somebody has mended the host.
fn needs_person(cause: &Cause) -> bool {
    use Cause::{DiskReadOnly, GitAuth, GitCredentials, GitHostKey, NotARepository, OtherBranch};
    matches!(
        cause,
        DiskReadOnly | GitAuth | GitCredentials | GitHostKey | NotARepository | OtherBranch
    )
}
