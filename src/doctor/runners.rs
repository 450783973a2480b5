//! Checks that something starts renew, and that no older job deploys the same working tree.

use std::path::Path;

use super::finding::{Finding, Host};
use super::jobs::{self, HostJob, Starter, calls, code, deploys, words};
use crate::config::{Config, ConfigFile, tree_top};
use crate::control;
use crate::harmless::shell_word;
use crate::problem::{Cause, Problem};
use crate::sys::fs::real;

/// Checks renew's own unit and the timers of others.
pub fn check(host: Host<'_>) -> Vec<Finding> {
    let jobs = jobs::list(host.clients);
    let own = jobs.iter().filter(|job| runs_renew(job, host.config));
    let best = own.map(|job| judge(&job.starter)).reduce(Result::or);
    let mut findings = vec![match best.unwrap_or_else(|| Err(no_unit(host.config))) {
        Ok(message) => Finding::ok("unit", message),
        Err(problem) => Finding::warn("unit", problem),
    }];
    let old = deploying(&jobs, host.config);
    findings.extend(Finding::warnings(
        "timers",
        old,
        "no other timer or cron job deploys this tree",
    ));
    findings
}

/// Names the daemon, unit, timer or cron job that will run this configuration, if there is one.
#[must_use]
pub fn runner_of(host: Host<'_>) -> Option<String> {
    for job in jobs::list(host.clients).iter().filter(|job| runs_renew(job, host.config)) {
        match &job.starter {
            Starter::Unit { is_active: false, is_enabled: false, .. } => {}
            Starter::Unit { name, .. } | Starter::Timer(name) => return Some(name.clone()),
            Starter::Cron(file) => return Some(file.display().to_string()),
        }
    }
    let is_absent = matches!(control::live(&host.config.control_socket), Ok(None));
    (!is_absent).then(|| "the daemon".to_owned())
}

/// Finds the timers and cron jobs that deploy the working tree without renew.
#[must_use]
pub fn old_timers(host: Host<'_>) -> Vec<Problem> {
    deploying(&jobs::list(host.clients), host.config)
}

fn deploying(jobs: &[HostJob], config: &Config) -> Vec<Problem> {
    let top = tree_top(&config.repo.dir);
    let mut problems = Vec::new();
    for job in jobs {
        let (name, resolution) = match &job.starter {
            Starter::Unit { .. } => continue,
            Starter::Timer(name) => {
                (name.clone(), format!("run `systemctl disable --now {}`", shell_word(name)))
            }
            Starter::Cron(file) => (
                format!("a cron job in {}", file.display()),
                format!("remove that job: `editor {}`", shell_word(file)),
            ),
        };
        let text = job.with_scripts();
        // The default of a variable follows `:-`.
        let named = code(&text).flat_map(words).flat_map(|word| word.split(":-"));
        let mut paths = named.map(Path::new).filter(|path| path.is_absolute());
        if deploys(&text) && paths.any(|path| real(path).starts_with(&top)) {
            let message =
                format!("{name} also deploys {}, and would undo rollbacks", top.display());
            problems.push(Problem::setup(Cause::OldTimer, message, resolution));
        }
    }
    problems.sort_by_key(Problem::to_string);
    problems.dedup();
    problems
}

/// Returns true if a job runs the daemon or a scheduled sync with this configuration.
fn runs_renew(job: &HostJob, config: &Config) -> bool {
    let text = job.with_scripts();
    let syncs = code(&text).any(|line| calls(line, "renew", &["sync"]));
    let is_renew = match job.starter {
        Starter::Unit { .. } => {
            let mut programs = job.command.split(' ').filter(|word| word.starts_with("path="));
            !syncs && programs.any(|program| program.ends_with("/renew"))
        }
        Starter::Timer(_) | Starter::Cron(_) => syncs,
    };
    if !is_renew {
        return false;
    }
    let folder = words(&text).map(Path::new).find(|path| path.is_absolute() && path.is_dir());
    let folder = folder.unwrap_or(Path::new("/"));
    let args = words(&text).skip_while(|word| !word.ends_with("renew"));
    let path = match args.skip_while(|word| !["--config", "-c"].contains(word)).nth(1) {
        Some(named) => Some(folder.join(named)),
        None => ConfigFile::find(folder).map(|file| file.path),
    };
    path.is_some_and(|path| real(&path) == real(&config.path))
}

fn judge(starter: &Starter) -> Result<String, Problem> {
    match starter {
        Starter::Timer(name) => Ok(format!("{name} runs `renew sync`")),
        Starter::Cron(file) => Ok(format!("{} runs `renew sync`", file.display())),
        Starter::Unit { name, restart, .. } if restart != "always" => Err(Problem::setup(
            Cause::UnitRestart,
            format!("{name} has Restart={restart}, so the daemon may stay down after an exit"),
            format!("run `systemctl edit {name}`, and set Restart=always under [Service]"),
        )),
        Starter::Unit { name, is_active: true, is_enabled: true, .. } => {
            Ok(format!("{name} is enabled and runs with Restart=always"))
        }
        Starter::Unit { name, is_active, .. } => Err(Problem::setup(
            Cause::UnitInactive,
            format!(
                "{name} {}",
                if *is_active { "does not start at boot" } else { "is not running" }
            ),
            format!("run `systemctl enable --now {name}`"),
        )),
    }
}

fn no_unit(config: &Config) -> Problem {
    Problem::setup(
        Cause::UnitMissing,
        format!("no unit, timer or cron job runs renew with {}", config.path.display()),
        "with renew's package: `systemctl enable --now renew` for /etc/renew/renew.json, or \
         `systemctl enable --now renew@NAME` for /etc/renew/NAME.json",
    )
}
