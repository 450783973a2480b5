//! The commit that somebody waits for, and whether this host has come to it. Fetches nothing.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cli::clients::clients;
use crate::cli::command::Usage;
use crate::config::Config;
use crate::git::fast_forward::is_ancestor;
use crate::git::fetch::remote_id;
use crate::problem::{Cause, Owner, Problem};
use crate::reconcile::{Clients, follows_branch, open_for_plan};
use crate::state::{StateDir, pushed};
use crate::status::HostStatus;
use crate::sys::clock::SystemClock;
use crate::sys::stop::Stop;

/// From the shortest abbreviation that git takes to a whole SHA-256.
const ID_CHARS: RangeInclusive<usize> = 4..=64;
const GIT_DEADLINE: Duration = Duration::from_secs(30);

pub struct AwaitedCommit {
    /// `None` until the remote was asked for its head.
    id: Option<String>,
    /// The last head that was searched for it, with true if it has it.
    searched: Option<(String, bool)>,
}

impl AwaitedCommit {
    /// The commit with this `id`, or else the head of the remote branch.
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
        Ok(AwaitedCommit { id, searched: None })
    }

    pub fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// The head, if that is another commit and contains this one.
    pub fn later_head(&self) -> Option<&str> {
        let (head, has_it) = self.searched.as_ref()?;
        (*has_it && !head.starts_with(self.id()?)).then_some(head)
    }

    /// Says why the answers in a `status` are not about this commit yet; `None` if they are.
    ///
    /// # Errors
    /// Fails if the repository cannot be read, or the remote has to be asked and does not answer.
    pub fn absence(
        &mut self,
        config: &Config,
        status: &HostStatus,
        stop: &Stop,
    ) -> Result<Option<String>, Problem> {
        if let Some(head) = status.head().map(|head| &head.commit)
            && self.searched.as_ref().is_none_or(|(searched, _)| searched != head)
        {
            let clock = SystemClock::default();
            let has_it = self.is_in(head, &clients(&clock, config, stop.clone()), config)?;
            self.searched = Some((head.clone(), has_it));
        }
        if matches!(self.searched, Some((_, true))) {
            return Ok(None);
        }
        let mut problems = status.needs_human.iter();
        let cause = problems.find(|it| Cause::from_key(&it.reason).owner() == Owner::Repository);
        let cause = cause.map(|problem| format!(": {}", problem.message)).unwrap_or_default();
        Ok(Some(format!("no run has found it in {} yet{cause}", config.repo.branch)))
    }

    fn is_in(
        &mut self,
        head: &str,
        clients: &Clients<'_>,
        config: &Config,
    ) -> Result<bool, Problem> {
        let git = open_for_plan(clients, config, GIT_DEADLINE)?;
        let id = match self.id.take() {
            Some(id) => id,
            None if follows_branch(config, &git)? => {
                let tip = remote_id(&git, &config.repo.remote, &config.repo.branch)?;
                // A push stays the target until the branch moves.
                let push = pushed::load(&StateDir::at(&config.state_dir))?;
                push.filter(|push| push.base.as_ref() == Some(&tip)).map_or(tip, |push| push.commit)
            }
            None => head.to_owned(),
        };
        is_ancestor(&git, self.id.insert(id), head)
    }
}
