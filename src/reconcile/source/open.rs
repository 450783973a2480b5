//! Opens the repository with its credentials, and clones it where there is none. Chooses no commit.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::validate::brings_no_state;
use crate::config::Config;
use crate::git::{self, CloneSource, CredentialFiles, Git, redact};
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::clients::Clients;

/// Opens the working tree, with the credentials of the configuration for its remote. Where these are
/// missing or open to others, the remote cannot be asked, and that is all.
///
/// # Errors
/// When there is no working tree.
pub fn open<'a>(
    host: &'a Clients<'_>,
    config: &Config,
    deadline: Duration,
) -> Result<Git<'a>, Problem> {
    let repo = &config.repo;
    let access = access(config);
    let git = git::open(&repo.dir, deadline, host.exec.as_ref())?;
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
        known => known,
    }
}

/// As [`open`]; a tree that is not there yet is cloned from `repo.url`, if the configuration has one.
///
/// # Errors
/// As [`open`], or when it cannot be cloned.
pub fn open_or_clone<'a>(
    host: &'a Clients<'_>,
    config: &Config,
    deadline: Duration,
) -> Result<Git<'a>, Problem> {
    // Of several runs that begin on a fresh host one clones, and the others find what it made.
    static CLONING: Mutex<()> = Mutex::new(());
    let repo = &config.repo;
    let _turn = repo.url.as_ref().map(|_| CLONING.lock().unwrap_or_else(PoisonError::into_inner));
    match (open(host, config, deadline), &repo.url) {
        (Err(problem), Some(url)) if is_missing(&problem) => {
            log::info!("cloning {} into {}", redact(url), repo.dir.display());
            let source = CloneSource { url, remote: &repo.remote, branch: &repo.branch };
            let access = access(config);
            let may_come = brings_no_state(config);
            git::clone::create(
                &source,
                &repo.dir,
                &access,
                &may_come,
                deadline,
                host.exec.as_ref(),
            )?;
            open(host, config, deadline)
        }
        (opened, _) => opened,
    }
}

/// As [`open`], for a plan, which clones nothing.
///
/// # Errors
/// As [`open`].
pub fn open_for_plan<'a>(
    host: &'a Clients<'_>,
    config: &Config,
    deadline: Duration,
) -> Result<Git<'a>, Problem> {
    open(host, config, deadline).map_err(|problem| match config.repo.url {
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
