//! Rewrites the commands that a host suggests, so that they work on the operator's machine.

use crate::push::sender::fleet::Fleet;
use crate::push::sender::link::HostAddress;
use renew_base::text::sanitize::shell_word;
use renew_core::config::SELF_LEASE;

/// The commands that `renew push` has too, with the host before the service.
const SERVICE_VERBS: &[&str] =
    &["why", "retry", "accept", "approve", "unlock", "pause", "resume", "rollback", "follow"];

/// The programs that a host suggests for its own shell.
const HOST_PROGRAMS: &[&str] = &[
    "apt",
    "chmod",
    "chown",
    "df",
    "docker",
    "findmnt",
    "journalctl",
    "kill",
    "loginctl",
    "mv",
    "ss",
    "renew",
    "systemctl",
    "timedatectl",
];

/// The commands of git that are for the operator's own clone.
const OWN_GIT_VERBS: &[&str] =
    &["add", "commit", "log", "mv", "push", "rebase", "revert", "rm", "submodule"];

/// The host that a text comes from.
#[derive(Debug, Clone)]
pub struct Origin<'a> {
    /// Its name in the fleet.
    pub name: &'a str,
    pub(super) ssh_host: String,
}

impl<'a> Origin<'a> {
    /// The host of this name.
    pub fn of(fleet: &Fleet, name: &'a str) -> Origin<'a> {
        let address = fleet.host(name).ok().and_then(|host| HostAddress::parse(&host.address));
        Origin { name, ssh_host: address.map_or_else(|| name.to_owned(), |address| address.host) }
    }

    /// Rewrites each command in backquotes.
    pub fn translate(&self, text: &str, about_service: Option<&str>) -> String {
        let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
        let last = parts.len() - 1;
        for part in parts.iter_mut().take(last).skip(1).step_by(2) {
            if let Some(command) = self.command(part, about_service) {
                *part = command;
            }
        }
        parts.join("`")
    }

    fn command(&self, command: &str, service: Option<&str>) -> Option<String> {
        let (host, words) = (self.name, command.split(' ').collect::<Vec<_>>());
        let named = words.iter().skip(2).find(|word| !word.starts_with('-')).copied().or(service);
        Some(match (&words[..], named) {
            (["renew", "push" | "fleet", ..], _) => return None,
            (["renew", .., "--with-data"], _) => self.by_ssh(command),
            (["renew", "retry", "--self"], _) => format!("renew push retry {host} {SELF_LEASE}"),
            (["renew", verb, first, ..], _)
                if SERVICE_VERBS.contains(verb) && !first.starts_with('-') =>
            {
                format!("renew push {verb} {host} {}", words[2..].join(" "))
            }
            (["renew", verb], Some(name)) if SERVICE_VERBS.contains(verb) => {
                format!("renew push {verb} {host} {name}")
            }
            // The explanation has the reason of every change that waits.
            (["renew", "plan", ..], Some(name)) => format!("renew push why {host} {name}"),
            (["renew", "status", ..], _) => format!("renew fleet status {host}"),
            (["renew", "history", ..], _) => format!("renew push releases {host}"),
            (["git", verb, ..], _) if !OWN_GIT_VERBS.contains(verb) => self.by_ssh(command),
            ([program, _, ..], _) if HOST_PROGRAMS.contains(program) => self.by_ssh(command),
            _ => return None,
        })
    }

    fn by_ssh(&self, command: &str) -> String {
        format!("ssh {} {}", shell_word(&self.ssh_host), shell_word(command))
    }
}

#[cfg(test)]
mod tests {
    use super::Origin;

    #[test]
    fn each_command_works_where_it_is_shown() {
        let origin = Origin { name: "web1", ssh_host: "10.0.0.1".to_owned() };
        for (there, here) in [
            ("renew retry shop", "renew push retry web1 shop"),
            ("renew accept", "renew push accept web1 app"),
            ("renew unlock shop --holder 5f", "renew push unlock web1 shop --holder 5f"),
            ("renew rollback shop --to 3", "renew push rollback web1 shop --to 3"),
            ("renew retry --self", "renew push retry web1 renew-self"),
            ("renew plan --service shop", "renew push why web1 shop"),
            ("renew status", "renew fleet status web1"),
            ("renew history shop", "renew push releases web1"),
            ("renew validate", "ssh 10.0.0.1 'renew validate'"),
            ("docker logs a; ls", "ssh 10.0.0.1 'docker logs a; ls'"),
            ("renew rollback shop --with-data", "ssh 10.0.0.1 'renew rollback shop --with-data'"),
            ("git revert", "git revert"),
            ("renew fleet check", "renew fleet check"),
            (".env", ".env"),
        ] {
            let text = origin.translate(&format!("run `{there}`, docker ps `"), Some("app"));
            assert_eq!(text, format!("run `{here}`, docker ps `"));
        }
    }
}
