//! The input and the result of a check.

use std::time::Duration;

use renew_base::problem::{Cause, Problem};
use renew_base::secrets::hide;
use renew_base::sys;
use renew_base::sys::exec::Job;
use renew_clients::connections::Clients;
use renew_core::config::Config;

/// The time limit of each program that a check starts. A person is waiting.
pub const DEADLINE: Duration = Duration::from_secs(20);

/// The host that is checked.
#[derive(Clone, Copy)]
pub struct Host<'a> {
    /// Its configuration.
    pub config: &'a Config,
    /// Its engine, compose and clock.
    pub clients: &'a Clients<'a>,
}

/// The weight of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// Nothing is wrong.
    Ok,
    /// renew works, but somebody should have a look.
    Warn,
    /// renew cannot do all of its work.
    Fail,
}

impl Severity {
    /// The public name.
    pub fn name(self) -> &'static str {
        match self {
            Severity::Ok => "ok",
            Severity::Warn => "warn",
            Severity::Fail => "fail",
        }
    }
}

/// One result of a check, without secrets.
#[derive(Debug, Clone)]
pub struct Finding {
    /// The public name of the check.
    pub check: &'static str,
    /// The service that it concerns, unless it concerns the host.
    pub service: Option<String>,
    /// Its weight.
    pub severity: Severity,
    /// The observation.
    pub message: String,
    /// The cause and the resolution, unless it is ok.
    pub remedy: Option<(Cause, String)>,
}

impl Finding {
    /// A check that passed.
    pub fn ok(check: &'static str, message: impl AsRef<str>) -> Finding {
        let message = hide(message.as_ref());
        Finding { check, service: None, severity: Severity::Ok, message, remedy: None }
    }

    /// A warning.
    pub fn warn(check: &'static str, problem: Problem) -> Finding {
        Finding { severity: Severity::Warn, ..Finding::fail(check, problem) }
    }

    /// A failure.
    pub fn fail(check: &'static str, problem: Problem) -> Finding {
        let parts = problem.into_parts();
        let remedy = Some((parts.cause, hide(&parts.resolution)));
        Finding { severity: Severity::Fail, remedy, ..Finding::ok(check, parts.message) }
    }

    /// A pass or a failure.
    pub fn of(check: &'static str, result: Result<String, Problem>) -> Finding {
        match result {
            Ok(message) => Finding::ok(check, message),
            Err(problem) => Finding::fail(check, problem),
        }
    }

    /// A warning for each problem, or a pass with the message `otherwise`.
    pub fn warnings(check: &'static str, problems: Vec<Problem>, otherwise: &str) -> Vec<Finding> {
        if problems.is_empty() {
            return vec![Finding::ok(check, otherwise)];
        }
        problems.into_iter().map(|problem| Finding::warn(check, problem)).collect()
    }

    /// Names the service that the finding concerns.
    #[must_use]
    pub fn about(self, service: &str) -> Finding {
        Finding { service: Some(service.to_owned()), ..self }
    }
}

/// The output of a program of the host; `None` if it is missing, fails or hangs.
pub fn output_of(clients: &Clients<'_>, program: &str, args: &[&str]) -> Option<String> {
    let job = Job::new(program, DEADLINE).env("PATH", sys::env::search_path()).args(args);
    let done = clients.exec.run(&job).ok()?;
    done.ok().then(|| done.text())
}
