//! Checks what `renew status` answers against the ledger.

use serde_json::Value;

use super::repository::Part;
use super::world::{Quality, World};
use crate::crossings::generator::Checked;
use crate::support::{Output, Running, run, text, wait_for};

/// What has happened last.
#[derive(Clone, Copy, PartialEq)]
pub enum Moment {
    AfterSync,
    AfterKill,
}

impl World {
    /// Checks the answers while no run is at work.
    pub fn check_answers(&mut self, moment: Moment) -> Checked {
        let Some(status) = self.answers() else { return Ok(()) };
        for index in 0..self.known.len() {
            let service = &status["services"][index];
            let git = text(service, "/git");
            self.check(
                git != "deploying" && service["deployment"].is_null(),
                "only a run may be deploying",
            )?;
            if moment == Moment::AfterKill {
                // A compose that has survived may still be at work.
                continue;
            }
            let health = app_in(service)["health"].as_str().unwrap_or_default();
            let runs = self.app(index).is_some();
            self.check(
                ["running", "healthy", "starting"].contains(&health) == runs,
                "the health must be that of the container",
            )?;
            if !self.is_about_last_commit(&status) || !runs {
                continue;
            }
            let is_declared = self.runs_as_declared(index);
            self.check(
                git != "matches" || is_declared,
                "`matches` must mean that the commit runs",
            )?;
            self.check(
                status["result"] != "success" || git == "matches",
                "a success needs every stack",
            )?;
            if self.has_runs(index) && !self.is_held_back(index) {
                let is_good = self.target(index).quality == Quality::Good;
                let is_free = self.known[index].waits.is_empty();
                self.check(git != "not_compared", "a run must compare")?;
                self.check(git != "failed" || !is_good, "only what is broken may have failed")?;
                self.check(
                    git == "matches" || !is_declared || !is_free,
                    "what runs as declared must match",
                )?;
            }
        }
        if moment == Moment::AfterSync { self.check_colour() } else { Ok(()) }
    }

    /// Checks the exit code of `renew wait` against what the customers get.
    pub fn check_colour(&mut self) -> Checked {
        let answer = self.renew(&format!("wait --timeout 0s --commit {}", self.last_commit));
        let mut stacks = 0..self.known.len();
        if answer.code == 2 {
            let has_failed = stacks.any(|index| {
                self.target(index).quality != Quality::Good
                    || self.known[index].relapsed.is_some()
                    || self.app(index).is_none()
                    || self.is_held_back(index)
            });
            return self.check(has_failed, "red must mean that something of git has failed");
        }
        for index in stacks.filter(|_| answer.code == 0) {
            let file = format!("{}/compose.override.yaml", self.git.stacks[index].name);
            let is_named = self.override_of(index).exists() && answer.stdout.contains(&file);
            let is_true = self.runs_as_declared(index) || is_named;
            self.check(is_true, "green must mean that git's version serves, or name the override")?;
            self.check_rows(index)?;
        }
        Ok(())
    }

    /// Runs a sync, and checks the answers each time that it has started an `app`.
    pub fn watched_sync(&mut self, line: &str) -> Checked<Output> {
        let mut n_starts = self.n_starts();
        let sync =
            Running::start(self.sandbox.renew_command(&Vec::from_iter(line.split(' ')), &[]));
        let sync = std::thread::spawn(move || sync.finish());
        let mut seen = Vec::new();
        wait_for("the sync", 1200, || {
            if std::mem::replace(&mut n_starts, self.n_starts()) != n_starts {
                seen.extend(self.answers());
            }
            sync.is_finished().then_some(())
        });
        let output = sync.join().expect("the output");
        self.note(&format!("renew {line}"), &output);
        self.check_starts()?;
        for status in seen {
            self.check(self.is_about_last_commit(&status), "a change must come after its head")?;
            for (index, service) in status["services"].as_array().into_iter().flatten().enumerate()
            {
                let arrives = self.app(index).is_none() || self.runs_as_declared(index);
                let is_green = service["git"] == "matches" || status["result"] == "success";
                self.check(!is_green || arrives, "what does not arrive must never be green")?;
                let has_steps = service["deployment"]["steps"][0].is_object();
                self.check(
                    service["git"] != "deploying" || has_steps,
                    "a deployment must show its step",
                )?;
                let awaits_verdict = app_in(service)["waits_for"] == "verification" && has_steps;
                self.check(!awaits_verdict, "a change that a run attends must be deploying")?;
            }
        }
        Ok(output)
    }

    /// The status; `None` if `RENEW` names an earlier release, which has no answers.
    pub fn answers(&self) -> Option<Value> {
        let status = run(self.sandbox.renew_command(&["status", "--json"], &[])).json();
        let is_earlier = std::env::var_os("RENEW").is_some() && status["result"].is_null();
        (!is_earlier).then_some(status)
    }

    fn is_about_last_commit(&self, status: &Value) -> bool {
        status["head"]["commit"] == self.last_commit
    }

    /// Returns true if a stack has all that git declares. That does not include the image behind a moving tag.
    fn runs_as_declared(&self, index: usize) -> bool {
        let (target, has_moving_tag) =
            (self.target(index), self.git.stacks[index].has(Part::MovingTag));
        let app = self.app(index).filter(|app| app.settings == target.settings);
        app.is_some_and(|app| has_moving_tag || app.version == target.version)
            && self.has_declared_subnet(index)
            && self.has_declared_cache(index)
    }
}

fn app_in(service: &Value) -> &Value {
    let mut all = service["compose_services"].as_array().into_iter().flatten();
    all.find(|it| it["compose_service"] == "app").unwrap_or(&Value::Null)
}
