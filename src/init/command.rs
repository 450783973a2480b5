//! Writes the script with which a person on the host types the commands of renew's container.

use std::path::{Path, PathBuf};

use super::output::{Earlier, Output};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container::{self, ComposeOrigin, SCRIPT_NAMES};
use renew_base::text::sanitize::shell_word;

const SCRIPT: &str = include_str!("command.sh");

/// The script for a `container`. It has the first of its names that nothing else has in the `folder`.
pub(super) fn script(folder: &Path, container: &str, origin: &ComposeOrigin) -> Output {
    let places = SCRIPT_NAMES.map(|name| folder.join(name));
    let is_free = |it: &&PathBuf| it.symlink_metadata().is_err() || container::is_of_init(it);
    let path = places.iter().find(is_free).unwrap_or(&places[0]).clone();
    let line = |line: &str| match line.split_once('=') {
        Some((name, "CONTAINER")) => format!("{name}={}\n", shell_word(container)),
        Some((name, "SERVICE")) => format!("{name}={}\n", shell_word(&origin.service)),
        Some((name, "FILES")) => format!("{name}={}\n", shell_word(origin.files.join(","))),
        Some((name, "FOLDER")) => format!("{name}={}\n", shell_word(folder)),
        _ => format!("{line}\n"),
    };
    Output { path, text: SCRIPT.lines().map(line).collect(), mode: 0o755 }
}

/// Writes the script for the container that this process runs in, and returns its path.
///
/// # Errors
/// Fails outside the container of a daemon that compose has started, or if the file cannot be written.
pub fn write_own() -> Result<PathBuf, Problem> {
    let own = container::own().filter(|own| own.runs_daemon);
    let Some((own, origin)) = own.and_then(|own| Some((own, own.compose.as_ref()?))) else {
        return Err(Problem::setup(
            Cause::Config,
            "--command is for the container in which compose runs renew's daemon",
            "start that, and type `docker exec renew renew init --command`",
        ));
    };
    let script = script(&own.working_dir, &own.name, origin);
    let earlier =
        if container::is_of_init(&script.path) { Earlier::MovesAside } else { Earlier::Stays };
    script.write(earlier).map(|()| script.path)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn the_script_does_not_pretend_to_check_another_clone() {
        let script = super::SCRIPT.replace("=FOLDER", "=/");
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", &script, "renew", "validate", "--compose"]).env("PATH", "/nonexistent");
        for (typed_in, complaint) in [("/usr", "only its own clone"), ("/", "docker")] {
            let output = shell.current_dir(typed_in).output().unwrap();
            assert!(String::from_utf8_lossy(&output.stderr).contains(complaint), "{output:?}");
        }
    }
}
