//! Finds the host keys of an ssh remote, with OpenSSH's own tools. Writes no file.

use std::path::Path;
use std::time::Duration;

use renew_base::problem::{Cause, Problem};
use renew_base::sys;
use renew_base::sys::exec::{Exec, ExecError, Job};

/// The time limit of each tool; ssh-keyscan gives up after 20 s by itself.
const DEADLINE: Duration = Duration::from_secs(60);
const DEFAULT_PORT: u16 = 22;

/// The server of an ssh remote.
#[derive(Debug, PartialEq, Eq)]
pub struct SshServer<'u> {
    /// Its name or address.
    pub host: &'u str,
    port: u16,
}

/// A public key of a server.
pub struct HostKey {
    /// Its line in a known-hosts file.
    pub line: String,
    /// Its type, such as `ssh-ed25519`.
    pub kind: String,
    /// Its fingerprint, `SHA256:…`.
    pub fingerprint: String,
}

impl SshServer<'_> {
    /// Reads `ssh://user@host:port/path` or `user@host:path`; `None` for other remotes.
    pub fn of(url: &str) -> Option<SshServer<'_>> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
        let authority = rest.split('/').next()?;
        let named = authority.split_once('@').filter(|(user, _)| !user.contains(':'));
        let address = named.map_or(authority, |(_, address)| address);
        let (host, after) = match address.strip_prefix('[') {
            Some(bracketed) => bracketed.split_once(']')?,
            None => address.split_at(address.find(':').unwrap_or(address.len())),
        };
        let port = match (scheme, after.strip_prefix(':')) {
            ("ssh", Some(port)) => port.parse().ok()?,
            ("ssh", None) | ("", Some(_)) => DEFAULT_PORT,
            _ => return None,
        };
        Some(SshServer { host, port })
    }

    /// The keys that this user's known-hosts file has for the server.
    ///
    /// # Errors
    /// Fails if ssh-keygen cannot be run.
    pub fn known_keys(&self, exec: &dyn Exec) -> Result<Vec<HostKey>, Problem> {
        self.keys_of_file(&sys::disk::trust::home().join(".ssh/known_hosts"), exec)
    }

    /// The same of any known-hosts file.
    pub fn keys_of_file(&self, file: &Path, exec: &dyn Exec) -> Result<Vec<HostKey>, Problem> {
        let SshServer { host, port } = *self;
        let name = if port == DEFAULT_PORT { host.to_owned() } else { format!("[{host}]:{port}") };
        keys_in(
            &output(exec, Job::new("ssh-keygen", DEADLINE).args(["-F", &name, "-f"]).arg(file))?,
            exec,
        )
    }

    /// The keys that the server presents now.
    ///
    /// # Errors
    /// Fails if it presents none, or the tools cannot be run.
    pub fn scan(&self, exec: &dyn Exec) -> Result<Vec<HostKey>, Problem> {
        let SshServer { host, port } = *self;
        let args = ["-T", "20", "-p", &port.to_string(), "--", host];
        let keys = keys_in(&output(exec, Job::new("ssh-keyscan", DEADLINE).args(args))?, exec)?;
        if keys.is_empty() {
            return Err(Problem::setup(
                Cause::GitFetch,
                format!("no ssh server answers at {host}, port {port}"),
                "check the address and the network; an alias of ~/.ssh/config cannot be used",
            ));
        }
        Ok(keys)
    }
}

/// Reads the plain keys of a known-hosts text: no comments, authorities or revocations.
fn keys_in(text: &str, exec: &dyn Exec) -> Result<Vec<HostKey>, Problem> {
    let mut keys = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with(['#', '@'])) {
        let mut job = Job::new("ssh-keygen", DEADLINE).args(["-l", "-E", "sha256", "-f", "-"]);
        job.stdin = Some(format!("{line}\n").into_bytes());
        let described = output(exec, job)?;
        if let (Some(kind), Some(fingerprint)) =
            (line.split(' ').nth(1), described.split(' ').nth(1))
        {
            keys.push(HostKey {
                line: line.into(),
                kind: kind.into(),
                fingerprint: fingerprint.into(),
            });
        }
    }
    Ok(keys)
}

fn output(exec: &dyn Exec, job: Job) -> Result<String, Problem> {
    match exec.run(&job.env("PATH", sys::env::search_path())) {
        Ok(done) => Ok(done.text()),
        Err(ExecError::Cancelled) => Err(Problem::interrupted()),
        Err(error) => {
            let resolution = "check the network, and run `apt install openssh-client`";
            Err(Problem::setup(Cause::GitHostKey, error.to_string(), resolution))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SshServer;

    #[test]
    fn the_server_is_read_from_both_forms_of_address() {
        for (url, expected) in [
            ("git@example.org:a/b.git", Some(("example.org", 22))),
            ("example.org:2222/b@c", Some(("example.org", 22))),
            ("ssh://git@example.org:2222/a", Some(("example.org", 2222))),
            ("ssh://[::1]:2222/a", Some(("::1", 2222))),
            ("ssh://example.org/a:b", Some(("example.org", 22))),
            ("https://example.org:8443/a", None),
            ("/srv/a:b", None),
        ] {
            assert_eq!(SshServer::of(url).map(|one| (one.host, one.port)), expected, "{url}");
        }
    }
}
