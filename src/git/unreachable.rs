//! Why a remote gave nothing, in words a person can act on. It asks git for the address of a remote,
//! and never the remote itself.

use super::{Git, redact};
use crate::problem::foreign::git::GitMessage;
use crate::problem::{Cause, Problem};
use crate::sys::exec::Done;

impl Git<'_> {
    /// A remote by its name and its address, without what is secret in it.
    pub(super) fn called(&self, remote: &str) -> String {
        // With the rewriting that the owner's configuration asks for (`url.*.insteadOf`).
        match self.run(&["ls-remote", "--get-url", "--", remote]) {
            Ok(done) if done.ok() && done.text().trim_end() != remote => {
                format!("{remote} ({})", redact(done.text().trim_end()))
            }
            Ok(_) | Err(_) => remote.to_owned(),
        }
    }

    /// Adds the remote to a problem of running git at all, such as a deadline that is over.
    pub(super) fn naming(&self, remote: &str, problem: Problem) -> Problem {
        if problem.cause != Cause::GitTimeout {
            return problem;
        }
        let message = format!("remote {}: {}", self.called(remote), problem.message);
        problem.saying(message)
    }

    /// The problem of a fetch that failed. `remote` is what it is [called](Git::called).
    pub(super) fn unreachable(&self, remote: &str, branch: &str, done: &Done) -> Problem {
        let complaint = redact(&done.complaint());
        if GitMessage::NoRemoteRef.is_in(&complaint) {
            return no_such_branch(remote, branch);
        }
        if let Some(problem) = self.known_trouble("fetch", &complaint) {
            return problem;
        }
        let top = self.top.display();
        let name = remote.split(' ').next().unwrap_or(remote);
        if GitMessage::UntrustedHostKey.is_in(&complaint) {
            return Problem::setup(
                Cause::GitHostKey,
                format!("the host key of remote {remote} is not one that is trusted: {complaint}"),
                "ask who runs the server for its host key, and only then put it into \
                 repo.known_hosts_file (or the owner's known_hosts); an attacker looks like this",
            );
        }
        if GitMessage::Denied.is_in(&complaint) {
            let by_hand = || {
                format!(
                    "make `git -C {top} fetch {name}` work without a question as the owner of \
                     the tree, or set repo.ssh_key_file or repo.token_file"
                )
            };
            return Problem::setup(
                Cause::GitAuth,
                format!("remote {remote} refused us: {complaint}"),
                self.means.hint.clone().unwrap_or_else(by_hand),
            );
        }
        let way_out = match GitMessage::NoRepository.is_in(&complaint) {
            true if name == remote => format!(
                "add it (`git -C {top} remote add {name} URL`), or correct repo.remote or repo.url"
            ),
            true => format!(
                "check the address (`git -C {top} remote set-url {name} URL` corrects it); a \
                 server may say the same of a repository that we may not read"
            ),
            false => "check the network and the git server".to_owned(),
        };
        Problem::setup(
            Cause::GitFetch,
            format!("cannot fetch {branch} from {remote}: {complaint}"),
            format!("{way_out}; the last fetched target stays in force"),
        )
    }
}

pub(super) fn no_such_branch(remote: &str, branch: &str) -> Problem {
    Problem::setup(
        Cause::NoSuchBranch,
        format!("remote {remote} has no branch {branch}"),
        "correct repo.branch, or push that branch",
    )
}
