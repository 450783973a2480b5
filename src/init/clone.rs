//! Clones a repository for a draft. Needs no engine.

use std::path::{Path, PathBuf};

use super::discover::tree::Tree;
use super::draft::{Draft, GIT_DEADLINE, Keys, absolute};
use super::{access, discover};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::real;
use renew_base::sys::exec::Exec;
use renew_clients::git::{self, CloneSource, CredentialFiles, Git, Listing, redact};
use renew_core::config::load::FILE_NAME;
use renew_core::config::value::git::repository_url;
use renew_stacks::source::validate::refuse_state;

/// The arguments of `renew init GIT-URL`. Paths are relative to the current directory.
pub struct CloneRequest<'a> {
    /// The address of the repository.
    pub url: &'a str,
    /// The folder to clone into; by default named after the repository.
    pub dir: Option<PathBuf>,
    /// The branch to follow; by default the remote's.
    pub branch: Option<String>,
    /// The private key for ssh.
    pub ssh_key_file: Option<PathBuf>,
    /// The token for https.
    pub token_file: Option<PathBuf>,
    /// The fingerprint that the ssh server must have.
    pub host_key: Option<String>,
}

/// Clones the repository and fills the draft with its stacks.
///
/// # Errors
/// Fails if the host key is not the expected one, the clone fails, or it has no stack. No new
/// clone stays then.
pub fn from_url(
    exec: &dyn Exec,
    request: &CloneRequest<'_>,
    draft: &mut Draft,
) -> Result<(), Problem> {
    let local = Some(absolute(request.url.as_ref())).filter(|path| path.is_dir());
    let url = local.map_or(request.url.to_owned(), |path| path.display().to_string());
    let url = repository_url(&url).map_err(|error| {
        let message = format!("the git address {}", redact(&error.message));
        Problem::setup(Cause::RepoUrl, message, error.hint.unwrap_or_default())
    })?;
    let name = url.trim_end_matches('/').trim_end_matches(".git").trim_end_matches('/');
    let name = name.rsplit(['/', ':']).next().unwrap_or_default();
    let dir = absolute(request.dir.as_deref().unwrap_or(name.as_ref()));
    let earlier = earlier_clone(exec, &url, request.branch.as_deref(), &dir)?;
    let existed = dir.exists();
    let keys = Keys {
        ssh_key_file: request.ssh_key_file.clone(),
        token_file: request.token_file.clone(),
        host_key: request.host_key.clone(),
    };
    let filled = keys.enter(exec, &url, draft).and_then(|access| {
        if let Some(git) = earlier {
            return fill(&git, &url, name, draft);
        }
        let git = clone(exec, &url, request.branch.clone(), &dir, &access)?;
        fill(&git, &url, name, draft).inspect_err(|_| discard(&git, existed))
    });
    filled.inspect_err(|_| draft.abandon())
}

/// The clone of this address and `branch` that an earlier `init` has left in a folder.
///
/// # Errors
/// Fails if the folder has anything else.
fn earlier_clone<'e>(
    exec: &'e dyn Exec,
    url: &str,
    branch: Option<&str>,
    dir: &Path,
) -> Result<Option<Git<'e>>, Problem> {
    if Files::OWN.list(dir).unwrap_or_default().is_empty() {
        return Ok(None);
    }
    let is_the_same = |git: &Git<'_>| -> Result<bool, Problem> {
        let (remote, followed) = git::worktree::position::followed(git)?;
        let head = git.commit("HEAD")?;
        let changes = head.map(|head| git::worktree::differences::list(git, &head)).transpose()?;
        Ok(git.top() == real(dir)
            && git::remote::access::url_of(git, &remote)? == url
            && branch.is_none_or(|branch| branch == followed)
            && changes.is_some_and(|all| all.iter().all(|it| !it.changes_file())))
    };
    match git::open(dir, GIT_DEADLINE, exec) {
        Ok(git) if is_the_same(&git).unwrap_or(false) => Ok(Some(git)),
        _ => Err(Problem::setup(
            Cause::RepoDir,
            format!("{} is not empty", dir.display()),
            "name another folder with --dir, or leave the address out to take that one over",
        )),
    }
}

/// Removes a new clone, so that the next try can make it again. A folder that `existed` stays.
fn discard(git: &Git<'_>, existed: bool) {
    let files = git.files();
    for path in files.list(git.top()).unwrap_or_default() {
        let _ = files.remove(&path).or_else(|_| files.remove_all(&path));
    }
    if !existed {
        let _ = files.remove_dir(git.top());
    }
}

fn clone<'e>(
    exec: &'e dyn Exec,
    url: &str,
    branch: Option<String>,
    dir: &Path,
    access: &CredentialFiles,
) -> Result<Git<'e>, Problem> {
    let branch = match branch {
        Some(branch) => branch,
        None => git::remote::clone::default_branch(url, access, GIT_DEADLINE, exec)?
            .unwrap_or("main".into()),
    };
    log::info!("cloning {} into {}", redact(url), dir.display());
    let (source, top) = (CloneSource { url, remote: "origin", branch: &branch }, real(dir));
    let check = |listing: &Listing| refuse_state(&top.join(".renew"), &top, listing);
    git::remote::clone::create(&source, dir, access, &check, GIT_DEADLINE, exec).map_err(
        |problem| match access::advice(url, &problem) {
            Some(advice) => problem.with_resolution(advice.to_owned()),
            None => problem,
        },
    )
}

fn fill(git: &Git<'_>, url: &str, name: &str, draft: &mut Draft) -> Result<(), Problem> {
    draft.follow(git)?;
    draft.repo.insert("url", url.into());
    let own = git.top().join(FILE_NAME);
    if own.exists() {
        draft
            .notes
            .push(format!("the repository has its own {}; you may prefer it", own.display()));
    }
    let tree = Tree::of(git)?;
    draft.selection.make_relative(&tree)?;
    discover::add_services(&tree, name, draft)?;
    if draft.services.is_empty() {
        return Err(Problem::setup(
            Cause::NoStacks,
            format!("found no compose.yaml or docker-compose.yml to run in {}", redact(url)),
            "push one, or name a folder or file with --only",
        ));
    }
    draft.validate().map(drop)
}
