//! The failures of compose services that one run has found.

use std::collections::BTreeSet;

use crate::decide::plan::ServiceKey;
use crate::state::record::faults::Fault;
use renew_base::problem::Problem;
use renew_base::secrets::hide;

/// All failures of compose services after a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings {
    pub all: Vec<Finding>,
    /// The compose services of which the run cannot say that they have recovered.
    pub unjudged: BTreeSet<ServiceKey>,
}

/// One failure, with its words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub fault: Fault,
    pub problem: Problem,
    pub role: Role,
}

/// The relation of a failure to the error of its run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The error tells of it.
    Error,
    /// The error is about something else.
    Beside,
    /// It is in the quarantine, and no action shows that. It stays known, but is never news.
    Dormant,
}

impl Findings {
    /// Hides the secrets in all messages.
    pub fn without_secrets(mut self) -> Findings {
        for finding in &mut self.all {
            finding.problem = finding.problem.clone().without_secrets();
        }
        self
    }
}

impl Finding {
    /// Describes it in one line, to stand beside the error.
    pub fn describe(&self) -> String {
        let message = hide(&self.problem.message);
        let headline = message.lines().next().unwrap_or_default();
        format!("{} fails too: {headline}", self.fault.key.service)
    }
}

#[cfg(test)]
impl Findings {
    /// Compose services that have exited, each as `NAME` or `NAME:TARGET`. The first is the error.
    pub fn exited(names: &[&str]) -> Findings {
        let mut findings = Findings::default();
        for name in names {
            let (name, target) = name.split_once(':').unwrap_or((name, ""));
            let cause = renew_base::problem::Cause::Exited;
            let key = ServiceKey::new("shop", name);
            let fault = Fault { key, reason: cause.to_string(), target: target.to_owned() };
            let problem = Problem::engine(cause, format!("{name} exited"), "look");
            let role = if findings.all.is_empty() { Role::Error } else { Role::Beside };
            findings.all.push(Finding { fault, problem, role });
        }
        findings
    }
}
