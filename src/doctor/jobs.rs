//! Lists the commands that systemd and cron start on this host. Starts and stops none of them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::finding::output_of;
use renew_base::maps::IntoMap;
use renew_base::sys::process::shell_text::{calls, code};
use renew_base::sys::timers::{self, TimedCommand};
use renew_clients::connections::Clients;

const PROPERTIES: &str =
    "--property=Id,ExecStart,WorkingDirectory,Restart,ActiveState,UnitFileState,TriggeredBy";

/// A command that the host starts by itself.
#[derive(PartialEq, Eq)]
pub struct HostJob {
    /// Its origin.
    pub starter: Starter,
    /// Its working directory and command line.
    pub command: String,
}

/// The origin of a [`HostJob`].
#[derive(PartialEq, Eq)]
pub enum Starter {
    /// A service of systemd that no active timer starts.
    Unit {
        /// The name of the unit.
        name: String,
        /// Its `Restart=`.
        restart: String,
        /// True if it runs now.
        is_active: bool,
        /// True if it starts at boot.
        is_enabled: bool,
    },
    /// The active or enabled timer of this name.
    Timer(String),
    /// This file of cron.
    Cron(PathBuf),
}

/// Lists the jobs that this user can see. The units of users' own systemd are not among them.
pub fn list(clients: &Clients<'_>) -> Vec<HostJob> {
    // A pattern matches only loaded units, and a disabled one is not loaded.
    let args = ["show", "--all", PROPERTIES, "renew.service", "*.service", "*.timer"];
    let mut jobs = of_systemd(&output_of(clients, "systemctl", &args).unwrap_or_default());
    // The files also show timers that are stopped now, and start again at the next boot.
    for TimedCommand { timer, line } in timers::commands(Path::new("/")) {
        let file = PathBuf::from(&timer);
        jobs.push(match file.is_absolute() {
            true => HostJob { starter: Starter::Cron(file), command: line },
            false => HostJob { starter: Starter::Timer(timer), command: line },
        });
    }
    jobs.dedup();
    jobs
}

/// Reads the output of `systemctl show`: a block of `NAME=value` lines for each unit.
fn of_systemd(text: &str) -> Vec<HostJob> {
    let units: BTreeMap<_, _> =
        text.split("\n\n").map(|unit| (property(unit, "Id"), unit)).into_map();
    let is_active =
        |name: &str| units.get(name).is_some_and(|unit| property(unit, "ActiveState") == "active");
    let mut jobs = Vec::new();
    for (name, unit) in &units {
        let triggers = property(unit, "TriggeredBy");
        let starter = match triggers.split(' ').find(|by| by.ends_with(".timer") && is_active(by)) {
            Some(timer) => Starter::Timer(timer.to_owned()),
            None => Starter::Unit {
                name: name.clone(),
                restart: property(unit, "Restart"),
                is_active: is_active(name),
                is_enabled: property(unit, "UnitFileState") == "enabled",
            },
        };
        let command = [property(unit, "WorkingDirectory"), property(unit, "ExecStart")].join(" ");
        jobs.push(HostJob { starter, command });
    }
    jobs
}

/// All values of a property of a unit, joined by blanks.
fn property(unit: &str, name: &str) -> String {
    let values = unit.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    values.collect::<Vec<_>>().join(" ")
}

/// Returns true if a shell script brings a compose stack up or moves a git working tree.
pub fn deploys(script: &str) -> bool {
    code(&script.replace("\\\n", " ").to_lowercase()).any(|line| {
        calls(line, "compose", &["up"]) || calls(line, "git", &["pull", "reset", "merge"])
    })
}

#[cfg(test)]
mod tests {
    use super::deploys;

    #[test]
    fn a_script_that_deploys_is_told_from_a_backup() {
        for (script, expected) in [
            ("cd /srv && docker compose up -d", true),
            ("/usr/bin/docker-compose -f a.yml \\\n  up -d", true),
            ("\"${COMPOSE}\" up -d", true),
            ("git -C /srv reset --hard origin/main", true),
            ("# docker compose up -d", false),
            ("docker compose exec db pg_dump\necho backed up", false),
        ] {
            assert_eq!(deploys(script), expected, "{script}");
        }
    }
}
