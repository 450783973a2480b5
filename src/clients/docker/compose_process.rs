//! Finds docker compose commands that are changing a project on this host. Compose takes no lock,
//! so its command line is the only sign.

use std::path::{Path, PathBuf};

use renew_base::sys::disk::path::normal;
use renew_base::sys::process::processes;
use renew_base::sys::process::processes::HostProcess;

/// The commands that change containers, or usually come between a `down` and an `up`.
const CHANGING: &[&str] =
    &["up", "down", "create", "start", "stop", "restart", "kill", "rm", "scale", "pull", "build"];

/// The options of docker and compose that take a value, other than those that select the project.
const WITH_VALUE: &[&str] = &[
    "--env-file",
    "--profile",
    "--ansi",
    "--progress",
    "--parallel",
    "--config",
    "--context",
    "-c",
    "--host",
    "-H",
    "--log-level",
    "-l",
];

/// A running compose command that changes containers.
#[derive(Debug, Default)]
pub struct ComposeProcess {
    /// The project, if the command line names it.
    project: Option<String>,
    /// The path from which compose finds the project, if it is known.
    path: Option<PathBuf>,
    /// True for a command that may take long, during which it changes no container: a build, a pull,
    /// or an `up` that stays in the foreground. Unless its project is known, it holds up no healing.
    lingers: bool,
}

impl ComposeProcess {
    /// Lists the commands that run now.
    pub fn all() -> Vec<ComposeProcess> {
        processes::named("docker").iter().filter_map(ComposeProcess::of).collect()
    }

    /// Returns true if the command may be working on the project with this name and directory.
    pub fn concerns(&self, project: &str, dir: &Path) -> bool {
        match (&self.project, &self.path) {
            (Some(named), _) => named == project,
            (None, Some(path)) => path.starts_with(dir),
            (None, None) => !self.lingers,
        }
    }

    fn of(process: &HostProcess) -> Option<ComposeProcess> {
        let mut args = process.args.iter().map(|arg| arg.to_str().unwrap_or_default());
        let mut is_compose = args.next()?.ends_with("docker-compose");
        let (mut project, mut path) = (None, None);
        let command = loop {
            let arg = args.next()?;
            let (name, joined) = arg.split_once('=').map_or((arg, None), |(a, b)| (a, Some(b)));
            let mut value = || joined.or_else(|| args.next());
            match name {
                "compose" => is_compose = true,
                "-p" | "--project-name" => project = value(),
                "--project-directory" => path = value(),
                "-f" | "--file" => path = path.or(value()),
                _ if WITH_VALUE.contains(&name) => _ = value(),
                _ if name.starts_with('-') => {}
                _ => break name,
            }
        };
        let path = process.dir.clone().unwrap_or_default().join(path.unwrap_or_default());
        (is_compose && CHANGING.contains(&command)).then(|| ComposeProcess {
            project: project.map(str::to_owned),
            path: path.is_absolute().then(|| normal(&path)),
            lingers: ["build", "pull"].contains(&command)
                || command == "up" && !args.any(|a| ["-d", "--detach", "--wait"].contains(&a)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{ComposeProcess, HostProcess, Path};

    #[test]
    fn commands_that_concern_the_project_shop() {
        for (line, dir, expected) in [
            ("docker compose down", Some("/srv/shop"), true),
            ("/lib/docker-compose compose --profile up restart", Some("/srv/shop/conf"), true),
            ("docker-compose -f ../shop/a.yml -f /b.yml up -d", Some("/srv/blog"), true),
            ("docker -H x compose --project-name=shop stop", Some("/"), true),
            ("docker compose up -d", None, true),
            ("docker compose up", None, false),
            ("docker compose build", None, false),
            ("docker compose build", Some("/srv/shop"), true),
            ("docker compose -p blog down", Some("/srv/shop"), false),
            ("docker compose down", Some("/srv/shop2"), false),
            ("docker compose logs -f", Some("/srv/shop"), false),
            ("docker compose exec web rm x", Some("/srv/shop"), false),
            ("docker rm compose", Some("/srv/shop"), false),
            ("docker compose -p", Some("/srv/shop"), false),
        ] {
            let args = line.split(' ').map(Into::into).collect();
            let process = ComposeProcess::of(&HostProcess {
                id: 1,
                name: "docker".into(),
                args,
                dir: dir.map(Into::into),
            });
            let found = process.is_some_and(|one| one.concerns("shop", Path::new("/srv/shop")));
            assert_eq!(found, expected, "{line} in {dir:?}");
        }
    }
}
