//! Checks that something starts renew, and that no older job deploys the same working tree.

use std::path::Path;

use super::container::restarts;
use super::finding::{Finding, Host};
use super::jobs::{self, HostJob, Starter, deploys};
use crate::control;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::container;
use renew_base::sys::disk::fs::real;
use renew_base::sys::process::shell_text::{calls, code, with_scripts, words};
use renew_base::text::sanitize::shell_word;
use renew_core::config::load::{SYSTEM_FILE, unit_of};
use renew_core::config::{Config, callers, tree_top};

/// Checks renew's own unit and the timers of others.
pub fn check(host: Host<'_>) -> Vec<Finding> {
    if let Some(own) = container::own() {
        let unit =
            restarts(own).map_or_else(|it| Finding::warn("unit", it), |it| Finding::ok("unit", it));
        return vec![
            unit,
            Finding::ok(
                "timers",
                "not checked: a container cannot see the host's timers and cron jobs",
            ),
        ];
    }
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

/// Returns true if the daemon of this configuration runs in a unit with `Restart=always`.
pub fn is_restarted(host: Host<'_>) -> bool {
    jobs::list(host.clients).iter().any(|job| {
        let Starter::Unit { restart, is_active: true, .. } = &job.starter else { return false };
        restart == "always" && runs_renew(job, host.config)
    })
}

/// Finds the timers and cron jobs that deploy the working tree without renew.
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
        let text = with_scripts(&job.command);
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
    let HostJob { starter, command } = job;
    match starter {
        Starter::Unit { .. } => {
            let mut programs = command.split(' ').filter(|word| word.starts_with("path="));
            programs.any(|program| program.ends_with("/renew"))
                && !calls(command, "renew", &["sync"])
                && callers::selects("", command, &config.path)
        }
        Starter::Timer(_) | Starter::Cron(_) => callers::syncs(command, &config.path),
    }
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
    let path = real(&config.path);
    let resolution = match unit_of(&path) {
        Some(unit) => {
            format!("with renew's package, run `systemctl enable --now {}`", shell_word(unit))
        }
        None => format!(
            "add `*/3 * * * * {} -c {} sync` with `crontab -e`; or, for the daemon of renew's \
             package, move the file to {SYSTEM_FILE}, set repo.dir to {} and run \
             `systemctl enable --now renew`",
            shell_word(std::env::current_exe().unwrap_or_else(|_| "renew".into())),
            shell_word(&path),
            real(&config.repo.dir).display()
        ),
    };
    let mut message = format!("no unit, timer or cron job runs renew with {}", path.display());
    if matches!(control::live(&config.control_socket), Ok(Some(_))) {
        message =
            format!("a daemon runs now, but would stay down after an exit or a boot: {message}");
    }
    Problem::setup(Cause::UnitMissing, message, resolution)
}
