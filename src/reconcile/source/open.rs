//! Opens the repository with its credentials, and clones it if it is missing. Chooses no commit.

use std::sync::Mutex;
use std::time::Duration;

use super::validate::clone_check;
use crate::config::Config;
use crate::git::{self, CloneSource, CredentialFiles, Git, redact};
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::clients::Clients;
use crate::sys::mutex::locked;

/// Opens the working tree with the configured credentials. If these are missing or accessible to
/// other users, only requests to the remote fail.
///
/// # Errors
/// Fails if there is no working tree.
pub fn open<'a>(
    clients: &'a Clients<'_>,
    config: &Config,
    deadline: Duration,
) -> Result<Git<'a>, Problem> {
    let repo = &config.repo;
    let access = access(config);
    let git = git::open(&repo.dir, deadline, clients.exec.as_ref())?;
    let git = if repo.submodules { git.with_submodules(&repo.remote) } else { git };
    let git =
        if repo.allowed_signers.is_some() { git::settings::require_own_tree(git) } else { git };
    if access == CredentialFiles::default() || git.distrust().is_some() {
        return Ok(git);
    }
    match git::access::with_credentials(git.clone(), &repo.remote, &access) {
        Err(problem) if problem.trouble != Trouble::Interrupted => {
            Ok(git.without_credentials(problem))
        }
        result => result,
    }
}

/// Like [`open`], but clones a missing working tree from `repo.url` if that is set.
///
/// # Errors
/// As [`open`], or when it cannot be cloned.
pub fn open_or_clone<'a>(
    clients: &'a Clients<'_>,
    config: &Config,
    deadline: Duration,
) -> Result<Git<'a>, Problem> {
    // If several runs start on a fresh host, one clones and the others wait for it.
    static CLONING: Mutex<()> = Mutex::new(());
    let repo = &config.repo;
    let _guard = repo.url.as_ref().map(|_| locked(&CLONING));
    match (open(clients, config, deadline), &repo.url) {
        (Err(problem), Some(url)) if is_missing(&problem) => {
            log::info!("cloning {} into {}", redact(url), repo.dir.display());
            let source = CloneSource { url, remote: &repo.remote, branch: &repo.branch };
            let (access, check) = (access(config), clone_check(config));
            let exec = clients.exec.as_ref();
            git::clone::create(&source, &repo.dir, &access, &check, deadline, exec)?;
            open(clients, config, deadline)
        }
        (opened, _) => opened,
    }
}

/// Like [`open`], but the error for a missing working tree says that a sync would clone it.
///
/// # Errors
/// As [`open`].
pub fn open_for_plan<'a>(
    clients: &'a Clients<'_>,
    config: &Config,
    deadline: Duration,
) -> Result<Git<'a>, Problem> {
    open(clients, config, deadline).map_err(|problem| match config.repo.url {
        Some(_) if is_missing(&problem) => {
            problem.with_resolution("`renew sync` clones it from repo.url".to_owned())
        }
        _ => problem,
    })
}

fn is_missing(problem: &Problem) -> bool {
    matches!(problem.cause, Cause::RepoMissing | Cause::NotARepository)
}

fn access(config: &Config) -> CredentialFiles {
    CredentialFiles {
        ssh_key_file: config.repo.ssh_key_file.clone(),
        known_hosts_file: config.repo.known_hosts_file.clone(),
        token_file: config.repo.token_file.clone(),
    }
}
