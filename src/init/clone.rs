//! Clones a repository for a draft, and pins the host key of its server. Needs no engine.

use std::path::{Path, PathBuf};

use super::discover;
use super::draft::{Draft, GIT_DEADLINE, absolute, write_new};
use super::tree::Tree;
use crate::config::load::FILE_NAME;
use crate::config::value::git::repository_url;
use crate::git::host_keys::SshServer;
use crate::git::{self, CloneSource, CredentialFiles, Git, Listing, redact};
use crate::problem::{Cause, Problem};
use crate::reconcile::refuse_state;
use crate::sys::exec::Exec;
use crate::sys::files::Files;
use crate::sys::fs::real;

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
/// Fails if the host key is not the expected one, the clone fails, or it has no stack. No clone
/// stays then.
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
    if Files::OWN.list(&dir).is_ok_and(|content| !content.is_empty()) {
        let resolution = "name another folder with --dir, or run `renew init` in that one";
        return Err(Problem::setup(
            Cause::RepoDir,
            format!("{} is not empty", dir.display()),
            resolution,
        ));
    }
    let existed = dir.exists();
    let access = CredentialFiles {
        ssh_key_file: request.ssh_key_file.as_deref().map(absolute),
        token_file: request.token_file.as_deref().map(absolute),
        known_hosts_file: pin(exec, &url, request.host_key.as_deref(), draft)?,
    };
    let cloned = clone(exec, &url, request.branch.clone(), &dir, &access);
    let filled = cloned.and_then(|git| {
        fill(&git, &url, name, &access, draft).inspect_err(|_| discard(&git, existed))
    });
    filled.inspect_err(|_| {
        // Otherwise the next try would refuse to overwrite it.
        let _ = access.known_hosts_file.as_deref().map(|file| Files::OWN.remove(file));
    })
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

/// Writes the host keys of an ssh remote beside the configuration, and returns that file.
fn pin(
    exec: &dyn Exec,
    url: &str,
    expected: Option<&str>,
    draft: &mut Draft,
) -> Result<Option<PathBuf>, Problem> {
    let Some(server) = SshServer::of(url) else {
        let misplaced = Problem::setup(
            Cause::GitHostKey,
            "only an ssh address has a host key",
            "leave out --host-key",
        );
        return if expected.is_some() { Err(misplaced) } else { Ok(None) };
    };
    let known = server.known_keys(exec)?;
    let (mut keys, origin) = match expected {
        Some(_) => (server.scan(exec)?, "it is the one that you named"),
        None if !known.is_empty() => (known, "it comes from your own known_hosts"),
        None => (server.scan(exec)?, "compare it with the published one before the first sync"),
    };
    let presented: Vec<String> = keys.iter().map(|key| key.fingerprint.clone()).collect();
    keys.retain(|key| expected.is_none_or(|expected| key.fingerprint == expected));
    if keys.is_empty() {
        return Err(Problem::setup(
            Cause::GitHostKey,
            format!("{} has another host key: {}", server.host, presented.join(", ")),
            "check --host-key with the server's operator; this could be an attack",
        ));
    }
    let file = draft.path.with_extension("known_hosts");
    write_new(&file, &keys.iter().map(|key| key.line.clone() + "\n").collect::<String>())?;
    let shown: Vec<_> =
        keys.iter().map(|key| format!("`{} {}`", key.kind, key.fingerprint)).collect();
    draft.notes.push(format!(
        "the host key pinned for {} is {}; {origin}",
        server.host,
        shown.join(" or ")
    ));
    Ok(Some(file))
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
        None => {
            git::clone::default_branch(url, access, GIT_DEADLINE, exec)?.unwrap_or("main".into())
        }
    };
    log::info!("cloning {} into {}", redact(url), dir.display());
    let (source, top) = (CloneSource { url, remote: "origin", branch: &branch }, real(dir));
    let check = |listing: &Listing| refuse_state(&top.join(".renew"), &top, listing);
    git::clone::create(&source, dir, access, &check, GIT_DEADLINE, exec).map_err(|problem| {
        // The usual resolutions name fields of a file that does not exist yet.
        let resolution = match problem.cause {
            Cause::GitAuth => {
                "name a key or token that may read it, with --ssh-key or --token-file"
            }
            Cause::NoSuchBranch => "name a branch with --branch",
            Cause::GitFetch => "check the address, the network and the git server",
            _ => return problem,
        };
        problem.with_resolution(resolution.to_owned())
    })
}

fn fill(
    git: &Git<'_>,
    url: &str,
    name: &str,
    access: &CredentialFiles,
    draft: &mut Draft,
) -> Result<(), Problem> {
    draft.follow(git, &[])?;
    draft.repo.insert("url", url.into());
    for (key, path) in [
        ("ssh_key_file", &access.ssh_key_file),
        ("known_hosts_file", &access.known_hosts_file),
        ("token_file", &access.token_file),
    ] {
        draft.repo.extend(path.iter().map(|path| (key, path.to_string_lossy().into())));
    }
    let own = git.top().join(FILE_NAME);
    if own.exists() {
        draft
            .notes
            .push(format!("the repository has its own {}; you may prefer it", own.display()));
    }
    let tree = Tree::of(git)?;
    draft.selection.place_in(&tree)?;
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
