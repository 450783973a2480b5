//! Lists the commands that enabled systemd timers and cron jobs run. Reads their files, and starts
//! no process.

use std::path::{Path, PathBuf};

use super::files::Files;
use super::fs::text_or_empty;

/// The folders of system units, the one that wins first (systemd.unit(5)).
const UNITS: &[&str] = &[
    "etc/systemd/system",
    "run/systemd/system",
    "usr/local/lib/systemd/system",
    "usr/lib/systemd/system",
    "lib/systemd/system",
];
/// The folders of cron's tables on Debian and Red Hat (cron(8)).
const CRON_TABLES: &[&str] = &["etc/cron.d", "var/spool/cron/crontabs", "var/spool/cron"];
/// The folders whose scripts cron runs.
const CRON_SCRIPTS: &[&str] = &["etc/cron.hourly", "etc/cron.daily", "etc/cron.weekly"];
/// A larger unit or crontab is not read.
const BYTES_MAX: u64 = 256 << 10;

/// A command line that this host runs periodically.
#[derive(Debug, PartialEq, Eq)]
pub struct TimedCommand {
    /// The name of the timer, or the path of the crontab.
    pub timer: String,
    /// The line that holds the command.
    pub line: String,
}

/// Lists the commands of the host whose `/` is `root`, as far as this user may read them.
#[must_use]
pub fn commands(root: &Path) -> Vec<TimedCommand> {
    let mut found = Vec::new();
    for link in UNITS.iter().flat_map(|units| list(&root.join(units).join("timers.target.wants"))) {
        let timer = link.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let service = values(root, &timer, "Unit=").pop();
        let service = service.unwrap_or_else(|| timer.replace(".timer", ".service"));
        for line in values(root, &service, "ExecStart=") {
            found.push(TimedCommand { timer: timer.clone(), line });
        }
    }
    for crontab in crontabs(root).chain(cron_scripts(root)) {
        let text = text_or_empty(&crontab, BYTES_MAX);
        for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
            found
                .push(TimedCommand { timer: crontab.display().to_string(), line: line.to_owned() });
        }
    }
    found
}

/// Lists the tables of cron below `root`.
pub fn crontabs(root: &Path) -> impl Iterator<Item = PathBuf> {
    CRON_TABLES.iter().flat_map(|folder| list(&root.join(folder))).chain([root.join("etc/crontab")])
}

/// Lists the periodic scripts of cron below `root`.
pub fn cron_scripts(root: &Path) -> impl Iterator<Item = PathBuf> {
    CRON_SCRIPTS.iter().flat_map(|folder| list(&root.join(folder)))
}

/// The values that a unit and its drop-ins give to a setting.
fn values(root: &Path, unit: &str, setting: &str) -> Vec<String> {
    let places = UNITS.iter().map(|units| root.join(units));
    let file = places.clone().map(|place| place.join(unit)).find(|path| path.exists());
    let drop_ins = places.flat_map(|place| list(&place.join(format!("{unit}.d"))));
    let mut values = Vec::new();
    for path in file.into_iter().chain(drop_ins) {
        let text = text_or_empty(&path, BYTES_MAX).replace("\\\n", " ");
        for value in text.lines().filter_map(|line| line.strip_prefix(setting)) {
            if value.is_empty() { values.clear() } else { values.push(value.to_owned()) }
        }
    }
    values
}

fn list(folder: &Path) -> Vec<PathBuf> {
    let mut paths = Files::OWN.list(folder).unwrap_or_default();
    paths.sort();
    paths
}

#[cfg(test)]
mod tests {
    use super::{Files, commands};

    #[test]
    fn only_enabled_timers_and_live_cron_lines_count() {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("etc/systemd/system/timers.target.wants/a.timer", ""),
            ("lib/systemd/system/a.timer", "Unit=b.service\n"),
            ("lib/systemd/system/b.service", "ExecStart=replaced\n"),
            ("etc/systemd/system/b.service.d/own.conf", "ExecStart=\nExecStart=one\\\ntwo\n"),
            ("lib/systemd/system/off.timer", ""),
            ("lib/systemd/system/off.service", "ExecStart=disabled\n"),
            ("etc/cron.d/jobs", " # @daily root old\n@daily root three\n"),
        ] {
            let path = root.path().join(path);
            Files::OWN.create_dirs(path.parent().unwrap()).unwrap();
            Files::OWN.write(&path, text.as_bytes()).unwrap();
        }
        let lines: Vec<String> = commands(root.path()).into_iter().map(|job| job.line).collect();
        assert_eq!(lines, ["one two", "@daily root three"]);
    }
}
