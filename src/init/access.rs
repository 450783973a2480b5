//! Gives a draft its way to the remote: a key or a token, and the pinned host key of an ssh server.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::draft::{Draft, Keys, absolute};
use super::output::{Earlier, Output};
use renew_base::problem::foreign::git::has_unknown_authority;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container;
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::real;
use renew_base::sys::disk::trust;
use renew_base::sys::exec::Exec;
use renew_clients::git::remote::host_keys::SshServer;
use renew_clients::git::remote::unreachable::mount_for;
use renew_clients::git::{self, CredentialFiles, Git};

impl Keys {
    pub(super) fn has_secret(&self) -> bool {
        self.ssh_key_file.is_some() || self.token_file.is_some()
    }

    /// Pins the host key of the server at `url`, and enters all files into the draft.
    ///
    /// # Errors
    /// Fails if an ssh server does not answer, or has another key than the expected one.
    pub(super) fn enter(
        &self,
        exec: &dyn Exec,
        url: &str,
        draft: &mut Draft,
    ) -> Result<CredentialFiles, Problem> {
        let files = CredentialFiles {
            ssh_key_file: self.ssh_key_file.as_deref().map(absolute),
            token_file: self.token_file.as_deref().map(absolute),
            known_hosts_file: pin(exec, url, self.host_key.as_deref(), draft)?,
        };
        for (key, path) in [
            ("ssh_key_file", &files.ssh_key_file),
            ("known_hosts_file", &files.known_hosts_file),
            ("token_file", &files.token_file),
        ] {
            draft.repo.extend(path.iter().map(|path| (key, path.to_string_lossy().into())));
        }
        Ok(files)
    }

    /// The same for a clone that exists. Without any option its owner's own settings apply, but a
    /// container has no known hosts.
    ///
    /// # Errors
    /// As [`Keys::enter`], and if git could not use the key or the token.
    pub(super) fn enter_for(
        &self,
        exec: &dyn Exec,
        git: &Git<'_>,
        draft: &mut Draft,
    ) -> Result<(), Problem> {
        let (remote, _) = git::worktree::position::followed(git)?;
        let url = git::remote::access::url_of(git, &remote)?;
        if *self == Keys::default() {
            if container::is_inside()
                && !trust::home().join(".ssh").exists()
                && let Err(problem) = self.enter(exec, &url, draft)
            {
                draft.note_all([problem]);
            }
            return Ok(());
        }
        let files = self.enter(exec, &url, draft)?;
        for file in [&files.ssh_key_file, &files.token_file].into_iter().flatten() {
            hand_over(file, git, draft);
        }
        git::remote::access::with_credentials(git.with_exec(exec), &remote, &files).map(drop)
    }
}

/// Gives a secret to the owner of the tree, as whom git runs. That is done only to one which root has put
/// beside the configuration, and so for this very use.
fn hand_over(file: &Path, git: &Git<'_>, draft: &mut Draft) {
    let is_beside = file.parent().map(real) == draft.path.parent().map(real);
    let is_roots =
        file.symlink_metadata().is_ok_and(|it| it.is_file() && it.uid() == 0 && it.nlink() == 1);
    if let Some(owner) = git.identity().filter(|_| is_beside && is_roots)
        && Files::OWN.set_owner(file, owner.uid, owner.gid).is_ok()
    {
        draft.notes.push(format!(
            "{} now belongs to user {}, since git runs as the owner of the clone",
            file.display(),
            owner.uid
        ));
    }
}

/// The advice for a remote that `init` cannot read. The usual one names fields of a file that does not
/// exist yet.
pub(super) fn advice(url: &str, problem: &Problem) -> Option<&'static str> {
    match problem.cause {
        Cause::GitAuth => {
            Some("name a key or token that may read it, with --ssh-key or --token-file")
        }
        Cause::NoSuchBranch => Some("name a branch with --branch"),
        Cause::GitFetch if has_unknown_authority(&problem.message) => None,
        Cause::GitFetch if mount_for(url).is_some() => None,
        Cause::GitFetch => Some("check the address, the network and the git server"),
        _ => None,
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
    let file = draft.path.with_extension("known_hosts");
    let pinned = server.keys_of_file(&file, exec)?;
    let known = server.known_keys(exec)?;
    let (mut keys, origin) = match expected {
        Some(_) => (server.scan(exec)?, "it is the one that you named"),
        None if !pinned.is_empty() => (pinned, "it was pinned before"),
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
    let is_new = !file.exists();
    let lines = keys.iter().map(|key| key.line.clone() + "\n");
    Output::public(&file, lines.collect()).write(Earlier::MovesAside)?;
    draft.made.extend(is_new.then(|| file.clone()));
    let shown: Vec<_> =
        keys.iter().map(|key| format!("`{} {}`", key.kind, key.fingerprint)).collect();
    draft.notes.push(format!(
        "the host key pinned for {} is {}; {origin}",
        server.host,
        shown.join(" or ")
    ));
    Ok(Some(file))
}
