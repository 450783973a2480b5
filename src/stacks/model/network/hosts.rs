//! Finds out whether one compose service or container refers to another by a host name.
//!
//! Many dependencies are not in `depends_on`: `web` may only have
//! `DATABASE_URL=postgres://db/shop`. renew looks for such names when it judges whether a failure
//! of `web` has to do with `db`, and which compose services have to wait or roll back together.

use crate::model::views::ServiceView;
use renew_clients::docker::engine::{Container, Inspected};
use renew_core::decide::rollback::mentions;

/// All host names under which a compose service or a container can be reached. Another container is
/// said to *name* it if that container has one of these names in its settings.
#[derive(Debug, Default)]
pub struct HostNames(Vec<String>);

impl HostNames {
    /// Collects the names of a compose service from its `definitions` and `containers`.
    pub fn declared<'a>(
        service: &str,
        definitions: impl IntoIterator<Item = ServiceView<'a>>,
        containers: impl IntoIterator<Item = &'a Container>,
    ) -> HostNames {
        let mut names = vec![service.to_owned()];
        for definition in definitions {
            let given = definition.aliases().chain(definition.container_name());
            names.extend(given.map(str::to_owned));
        }
        names.extend(containers.into_iter().map(|container| container.name.clone()));
        HostNames(names)
    }

    /// Collects the names and fixed addresses of any container. It takes an inspected container,
    /// because only an inspection shows the aliases.
    pub fn of(container: &Inspected) -> HostNames {
        let mut names = container.aliases.clone();
        names.push(container.name.clone());
        names.extend(container.labels.get("com.docker.compose.service").cloned());
        names.extend(container.networks.iter().flat_map(|it| &it.chosen).map(ToString::to_string));
        HostNames(names)
    }

    /// Leaves out the names that an `other` has too.
    #[must_use]
    pub fn without(mut self, other: &HostNames) -> HostNames {
        self.0.retain(|name| !other.0.contains(name));
        self
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Returns true if a `text` mentions one of the names.
    pub fn are_in(&self, text: &str) -> bool {
        self.iter().any(|host| mentions(text, host))
    }

    /// Returns true if the environment, command or entrypoint of a `definition` mentions one of the
    /// names.
    pub fn are_in_definition(&self, definition: ServiceView<'_>) -> bool {
        let values = definition.variables().filter_map(|(_, value)| value);
        let words = definition.unsplit_commands().chain(definition.arguments());
        values.chain(words).any(|text| self.are_in(text))
    }

    /// Returns true if the environment or the command of a container mentions one of the names.
    /// Unlike a definition, a container also has the variables and the command of its image.
    pub fn are_in_container(&self, container: &Inspected) -> bool {
        let values = container.env.0.iter().filter_map(|it| Some(it.split_once('=')?.1));
        values.chain(container.arguments.0.iter().map(String::as_str)).any(|text| self.are_in(text))
    }
}

/// Returns true if a shell `command` uses `host` as a host name, as in `curl http://web/`. A mere
/// mention is not enough, since a program, a user or a database is often named after its compose
/// service too.
pub fn connects_to(command: &str, host: &str) -> bool {
    const CLIENTS: [&str; 9] =
        ["curl", "wget", "nc", "ncat", "netcat", "ping", "telnet", "socat", "httpget"];
    // The text before a host name, as in `http://web`, `user@db` and `-h db`.
    const LEADS: [&str; 8] = ["//", "@", "/tcp/", "-h ", "host ", "host=", "host:", "host: "];
    // The text before a client's header or option whose value is no host to connect to.
    const VALUE_LEADS: [&str; 5] = ["host:", " -u", " --user", " -a", " --user-agent"];
    let (command, host) = (command.replace(['"', '\''], "").to_lowercase(), host.to_lowercase());
    let is_of_name = |c: char| c.is_alphanumeric() || "-_".contains(c);
    command.split(['|', ';', '&', '\n']).any(|step| {
        let has_client = step.split([' ', '/', '(']).any(|word| CLIENTS.contains(&word));
        step.match_indices(&host).any(|(at, _)| {
            let (before, after) = (&step[..at], &step[at + host.len()..]);
            let has_port = after
                .strip_prefix([':', ','])
                .is_some_and(|it| it.trim_start().starts_with(|c: char| c.is_ascii_digit()));
            let is_value =
                has_client && VALUE_LEADS.iter().any(|it| before.trim_end().ends_with(it));
            // `web.example.com` is another host, but `web.backend` may be `web` in a network.
            let is_domain =
                after.split([' ', ':', '/']).next().is_some_and(|it| it.matches('.').count() > 1);
            // The name is used as a host if a port follows it, if it is an argument of a client, or
            // if one of `LEADS` precedes it. It must be a whole name: `web` is not `web-2`.
            let is_host = has_port
                || has_client && before.ends_with(' ')
                || LEADS.iter().any(|it| before.ends_with(it));
            is_host
                && !is_value
                && !is_domain
                && !before.ends_with(is_of_name)
                && !after.starts_with(is_of_name)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_counts_only_where_a_host_stands() {
        for command in [
            "curl -fs http://web:8080/",
            "wget -qO- WEB/up",
            "nc -z web 80",
            "pg_isready -h web",
            "node -e fetch('http://web/')",
            "exec 3<>/dev/tcp/web/80",
            "python -c s.connect(('web', 80))",
            "probe -addr=web:50051",
        ] {
            assert!(connects_to(command, "web"), "{command}");
        }
        for command in [
            "pidof web",
            "curl -u web:1234 localhost",
            "wget -U web localhost",
            "curl https://web.example.com/",
            "pg_isready -U web -d web",
            "curl localhost/web | grep web",
            "web health",
            "node web.js",
            "curl http://web-cache/",
            "curl -H 'Host: web' localhost",
        ] {
            assert!(!connects_to(command, "web"), "{command}");
        }
    }
}
