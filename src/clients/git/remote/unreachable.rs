//! Runs commands that contact a remote, and explains their failures to an operator. Never retries.

use std::path::Path;

use super::access::url_of;
use crate::git::handle::Git;
use crate::git::redact;
use renew_base::problem::foreign::git::{GitMessage, has_unknown_authority};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::exec::Done;
use renew_base::sys::{container, env};
use renew_base::text::sanitize::shell_word;

/// Returns the name and the redacted URL of a remote, for messages.
pub(super) fn remote_label(git: &Git<'_>, remote: &str) -> String {
    match url_of(git, remote) {
        Ok(url) if url != remote => format!("{remote} ({})", redact(&url)),
        Ok(_) | Err(_) => remote.to_owned(),
    }
}

/// Runs a command that contacts `remote`, and adds the remote to the message of a timeout.
pub(super) fn run_remote(git: &Git<'_>, remote: &str, args: &[&str]) -> Result<Done, Problem> {
    match git.run(args) {
        Err(problem) if problem.cause == Cause::GitTimeout => {
            let message = format!("remote {}: {}", remote_label(git, remote), problem.message);
            Err(problem.with_message(message))
        }
        outcome => outcome,
    }
}

/// Runs a fetch of `branch` from `remote`, and explains its failure.
pub(in crate::git) fn check_fetch(
    git: &Git<'_>,
    remote: &str,
    branch: &str,
    args: &[&str],
) -> Result<(), Problem> {
    let done = run_remote(git, remote, args)?;
    if done.ok() { Ok(()) } else { Err(problem(git, &remote_label(git, remote), branch, &done)) }
}

/// Builds the problem for a failed fetch.
pub(in crate::git) fn problem(
    git: &Git<'_>,
    remote_label: &str,
    branch: &str,
    done: &Done,
) -> Problem {
    let complaint = redact(&done.complaint());
    if GitMessage::NoRemoteRef.is_in(&complaint) {
        return no_such_branch(remote_label, branch);
    }
    if let Some(problem) = git.known_problem("fetch", &complaint) {
        return problem;
    }
    let top = git.top.display();
    let name = remote_label.split(' ').next().unwrap_or(remote_label);
    if GitMessage::UntrustedHostKey.is_in(&complaint) {
        return Problem::setup(
            Cause::GitHostKey,
            format!("the host key of remote {remote_label} is not trusted: {complaint}"),
            "ask the server's operator for its host key, and only then put it into \
             repo.known_hosts_file (or the owner's known_hosts); this could be an attack",
        );
    }
    if GitMessage::Denied.is_in(&complaint) {
        let by_hand = format!(
            "make `git -C {top} fetch {name}` work without a prompt as the owner of \
                 the tree, or set repo.ssh_key_file or repo.token_file"
        );
        return Problem::setup(
            Cause::GitAuth,
            format!("remote {remote_label} denied access: {complaint}"),
            git.credentials.hint.clone().unwrap_or(by_hand),
        );
    }
    let is_missing = GitMessage::NoRepository.is_in(&complaint);
    let mount = is_missing.then(|| mount_for(&url_of(git, name).ok()?)).flatten();
    let resolution = mount.unwrap_or_else(|| match is_missing {
        true if name == remote_label => format!(
            "add it (`git -C {top} remote add {name} URL`), or correct repo.remote or repo.url"
        ),
        true => format!(
            "check the address (`git -C {top} remote set-url {name} URL` corrects it); a \
             server may give the same answer when read access is missing"
        ),
        false if has_unknown_authority(&complaint) => trust_authority(),
        false => git
            .disk_remedy(&complaint)
            .unwrap_or_else(|| "check the network and the git server".to_owned()),
    });
    Problem::setup(
        Cause::GitFetch,
        format!("cannot fetch {branch} from {remote_label}: {complaint}"),
        format!("{resolution}; the last fetched target stays in use"),
    )
}

/// The advice for a remote in a folder of the host that renew's container lacks.
pub fn mount_for(url: &str) -> Option<String> {
    let folder =
        Some(Path::new(url.trim_start_matches("file://"))).filter(|it| it.is_absolute())?;
    (!container::sees(folder)).then(|| {
        format!("renew's container cannot see {}; mount it at the same path", folder.display())
    })
}

/// The advice for a server whose certificate no known authority has signed.
pub(super) fn trust_authority() -> String {
    if !container::is_inside() {
        return "if a private authority signed its certificate, add that authority to this host's"
            .to_owned();
    }
    let file = env::current_dir().join("ca.crt");
    let value = serde_json::json!(file.to_string_lossy().replace('$', "$$"));
    let line = format!("`GIT_SSL_CAINFO: {value}` under `environment`");
    let option = format!("-e GIT_SSL_CAINFO={}", shell_word(&file));
    format!(
        "renew's container lacks the host's authorities; if a private one signed that certificate, save \
         its own as {}, and {}",
        file.display(),
        container::advice_to_add(&line, &option)
    )
}

pub(super) fn no_such_branch(remote: &str, branch: &str) -> Problem {
    Problem::setup(
        Cause::NoSuchBranch,
        format!("remote {remote} has no branch {branch}"),
        "correct repo.branch, or push that branch",
    )
}
