//! Lists the commands that enabled systemd timers and cron jobs run. Reads their files, and starts
//! no process.

use std::path::{Path, PathBuf};

use super::disk::files::Files;
use super::disk::fs::{is_executable, text_or_empty};
use super::process::shell_text::code;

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
    /// The line that holds the command, after its working directory if it has one.
    pub line: String,
}

/// Lists the commands of the host whose `/` is `root`, as far as this user may read them.
pub fn commands(root: &Path) -> Vec<TimedCommand> {
    let mut found = Vec::new();
    for link in UNITS.iter().flat_map(|units| list(&root.join(units).join("timers.target.wants"))) {
        let timer = link.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let service = values(root, &timer, "Unit=").pop();
        let service = service.unwrap_or_else(|| timer.replace(".timer", ".service"));
        let folder = values(root, &service, "WorkingDirectory=").pop().unwrap_or_default();
        for command in values(root, &service, "ExecStart=") {
            let line = format!("{folder} {command}").trim().to_owned();
            found.push(TimedCommand { timer: timer.clone(), line });
        }
    }
    let accounts = text_or_empty(&root.join("etc/passwd"), BYTES_MAX);
    let tables = CRON_TABLES.iter().flat_map(|folder| list(&root.join(folder)));
    for crontab in tables.chain([root.join("etc/crontab")]) {
        let owner = crontab.file_name().filter(|_| crontab.starts_with(root.join("var")));
        for line in code(&text_or_empty(&crontab, BYTES_MAX)) {
            let line = with_home(line, owner.and_then(|name| name.to_str()), &accounts);
            found.push(TimedCommand { timer: crontab.display().to_string(), line });
        }
    }
    let scripts = CRON_SCRIPTS.iter().flat_map(|folder| list(&root.join(folder)));
    for script in scripts.filter(|script| is_executable(script)) {
        let path = script.display().to_string();
        found.push(TimedCommand { timer: path.clone(), line: path });
    }
    found
}

/// Spells out the home directory in a line of cron. A table without an `owner` names the user
/// after the schedule (crontab(5)).
fn with_home(line: &str, owner: Option<&str>, accounts: &str) -> String {
    let user =
        owner.or_else(|| line.split_whitespace().nth(if line.starts_with('@') { 1 } else { 5 }));
    let account = accounts.lines().find(|account| account.split(':').next() == user);
    let Some(home) = account.and_then(|account| account.split(':').nth(5)) else {
        return line.to_owned();
    };
    line.replace("~/", "$HOME/").replace("${HOME}", home).replace("$HOME", home)
}

/// The values that a unit and its drop-ins give to a setting.
fn values(root: &Path, unit: &str, setting: &str) -> Vec<String> {
    let places = UNITS.iter().map(|units| root.join(units));
    // `name@instance.service` is made from `name@.service`.
    let instance = unit.split_once('@').and_then(|(_, rest)| rest.rsplit_once('.'));
    let (instance, _) = instance.unwrap_or_default();
    let template = unit.replacen(&format!("@{instance}"), "@", 1);
    let mut files = places.clone().flat_map(|place| [place.join(unit), place.join(&template)]);
    let file = files.find(|path| path.exists());
    let drop_ins = places.flat_map(|place| list(&place.join(format!("{unit}.d"))));
    let mut values = Vec::new();
    for path in file.into_iter().chain(drop_ins) {
        let text = text_or_empty(&path, BYTES_MAX).replace("\\\n", " ");
        for value in text.lines().filter_map(|line| line.strip_prefix(setting)) {
            if value.is_empty() {
                values.clear()
            } else {
                values.push(value.replace("%i", instance))
            }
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
            ("etc/systemd/system/timers.target.wants/c@shop.timer", ""),
            ("lib/systemd/system/c@.service", "WorkingDirectory=/srv/%i\nExecStart=four\n"),
            ("etc/passwd", "root:x:0:0::/r:\nann:x:9:9::/a:\n"),
            ("var/spool/cron/crontabs/ann", "* * * * * cd ~/five\n"),
            ("lib/systemd/system/off.timer", ""),
            ("lib/systemd/system/off.service", "ExecStart=disabled\n"),
            ("etc/cron.d/jobs", " # @daily root old\n@daily root $HOME/three\n"),
        ] {
            let path = root.path().join(path);
            Files::OWN.create_dirs(path.parent().unwrap()).unwrap();
            Files::OWN.write(&path, text.as_bytes()).unwrap();
        }
        let lines: Vec<String> = commands(root.path()).into_iter().map(|job| job.line).collect();
        assert_eq!(
            lines,
            ["one two", "/srv/shop four", "@daily root /r/three", "* * * * * cd /a/five"]
        );
    }
}
