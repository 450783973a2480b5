//! Opens the repository at `repo.dir` with the configured credentials. A sync clones it from
//! `repo.url` if it is missing, so that a new host needs only its renew.json. A plan clones
//! nothing, and says what a sync would do.

use std::time::Duration;

use super::validate::clone_check;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::container::{self, Namespace};
use renew_base::sys::env::hostname;
use renew_clients::connections::Clients;
use renew_clients::docker::own_container::{require_namespace, require_same};
use renew_clients::git::remote::clone::CloneLock;
use renew_clients::git::{self, CloneSource, CredentialFiles, Git, redact};
use renew_core::config::Config;
use renew_core::state::StateDir;
use renew_core::state::repository::pushed;

/// The time for a git command that only reads the repository.
const LOCAL_DEADLINE: Duration = Duration::from_secs(30);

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
    // Add no credentials if none are configured, or if the repository is distrusted because other
    // users could have written it.
    if access == CredentialFiles::default() || git.distrust().is_some() {
        return Ok(git);
    }
    // Unusable credentials must not prevent local work such as healing. So the handle keeps the
    // problem, for the requests to the remote.
    match git::remote::access::with_credentials(git.clone(), &repo.remote, &access) {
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
    check_container(clients, config)?;
    let repo = &config.repo;
    let url = match (open(clients, config, deadline), &repo.url) {
        (Err(problem), Some(url)) if is_missing(&problem) => url,
        (opened, _) => return opened.map_err(|problem| with_push_hint(config, problem)),
    };
    let existed = repo.dir.exists();
    match clone_alone(clients, config, url, deadline) {
        // The folder has appeared during the clone, so try once more. A daemon that starts
        // meanwhile creates it, if the state directory lies inside.
        Err(problem) if problem.cause == Cause::RepoDir && !existed && repo.dir.exists() => {
            clone_alone(clients, config, url, deadline)?;
        }
        cloned => cloned?,
    }
    open(clients, config, deadline)
}

/// Clones under a lock, so that of all threads and processes one clones and the others wait.
fn clone_alone(
    clients: &Clients<'_>,
    config: &Config,
    url: &str,
    deadline: Duration,
) -> Result<(), Problem> {
    let repo = &config.repo;
    // The holder of the lock may need one deadline for the clone, and one for the checkout.
    let patience = deadline.saturating_mul(2);
    let _lock = CloneLock::take(&repo.dir, patience, clients.clock, &clients.cancel)?;
    // Look again: whoever held the lock before may have made the clone.
    if open(clients, config, deadline).is_err_and(|problem| is_missing(&problem)) {
        log::info!("cloning {} into {}", redact(url), repo.dir.display());
        let source = CloneSource { url, remote: &repo.remote, branch: &repo.branch };
        let (access, check) = (access(config), clone_check(config));
        git::remote::clone::create(
            &source,
            &repo.dir,
            &access,
            &check,
            deadline,
            clients.exec.as_ref(),
        )?;
    }
    Ok(())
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
    check_container(clients, config)?;
    open(clients, config, deadline).map_err(|problem| match config.repo.url {
        Some(_) if is_missing(&problem) => {
            problem.with_resolution("`renew sync` clones it from repo.url".to_owned())
        }
        _ => with_push_hint(config, problem),
    })
}

/// If renew itself runs in a container, checks that its folders have the same paths there as on the
/// host, and that it sees the host's name if the configuration depends on that.
pub fn check_container(clients: &Clients<'_>, config: &Config) -> Result<(), Problem> {
    if !container::is_inside() {
        return Ok(());
    }
    clients.engine()?;
    require_same("repo.dir", &config.repo.dir)?;
    require_same("state_dir", &config.state_dir)?;
    // A container's hostname is its short id by default, which says nothing about the host.
    if container::id().is_some_and(|id| id.get(..12) == Some(&hostname()))
        && config.depends_on_hostname()
    {
        require_namespace(Namespace::Uts, "renew cannot tell which services are for this host")?;
    }
    Ok(())
}

/// If the working tree is missing on a host that can get its first commit by `renew push`, makes
/// the problem say so.
fn with_push_hint(config: &Config, problem: Problem) -> Problem {
    if !config.push.may_start_blank() || !is_missing(&problem) {
        return problem;
    }
    problem.with_resolution("the first push to this host creates it".to_owned())
}

/// Returns true if the host gets its files only by `renew push`, and has never received any.
pub fn awaits_first_push(clients: &Clients<'_>, config: &Config) -> bool {
    let (repo, state) = (&config.repo, StateDir::at(&config.state_dir));
    if !config.push.may_start_blank()
        || repo.url.is_some()
        || !state.recorded().is_empty()
        || pushed::load(&state) != Ok(None)
    {
        return false;
    }
    // A repository may exist all the same: planning a push leaves one whose only commit is an empty
    // placeholder (the blank commit).
    let head = open(clients, config, LOCAL_DEADLINE)
        .and_then(|git| git::worktree::position::read(&git, &repo.remote, &repo.branch));
    match head {
        Ok(position) => position.upstream.is_none() && git::push::blank::is_blank(&position.head),
        Err(problem) => is_missing(&problem) || problem.cause == Cause::NothingCommitted,
    }
}

/// Returns true if the problem is that there is no working tree.
pub fn is_missing(problem: &Problem) -> bool {
    matches!(problem.cause, Cause::RepoMissing | Cause::NotARepository)
}

fn access(config: &Config) -> CredentialFiles {
    CredentialFiles {
        ssh_key_file: config.repo.ssh_key_file.clone(),
        known_hosts_file: config.repo.known_hosts_file.clone(),
        token_file: config.repo.token_file.clone(),
    }
}
