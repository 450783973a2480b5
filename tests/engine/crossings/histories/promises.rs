//! What has to be true in a history. It knows the promises, and nothing of how renew keeps them.

use std::path::Path;

use super::repository::Part;
use super::world::{Quality, Wait, World};
use crate::crossings::generator::{Breach, Checked};
use crate::support::{label, text};

impl World {
    pub fn check(&self, holds: bool, promise: &'static str) -> Checked {
        if holds {
            return Ok(());
        }
        let status = self.sandbox.renew(["status"]).stdout;
        Err(Breach { promise, evidence: format!("{}{status}", self.transcript) })
    }

    /// Checks the starts since the last look.
    pub fn check_starts(&mut self) -> Checked {
        let starts = self.look();
        for &(index, start) in &starts {
            let stack = &self.git.stacks[index];
            let known = &self.known[index];
            let version = (!stack.has(Part::MovingTag)).then_some(start.version);
            let is_declared = known.declared.contains(&(version, start.settings));
            self.check(is_declared, "a commit or a hotfix must have declared each start")?;
            let is_new = !known.started.contains(&start);
            self.check(is_new || start.quality == Quality::Good, "what has failed must not start")?;
            self.check(!is_new || known.waits.is_empty(), "what waits must not start")?;
            let is_approved =
                !stack.has(Part::Approval) || start.version.major <= known.approved_major;
            self.check(is_approved, "what needs approval must not start")?;
        }
        for (index, start) in starts {
            self.known[index].started.insert(start);
        }
        Ok(())
    }

    /// Checks what a sync has said of a stack.
    pub fn check_result(&self, index: usize, result: &str) -> Checked {
        let is_green = ["ok", "changed"].contains(&result);
        self.check(!is_green || self.has_target(index), "`ok` must mean that the target runs")
    }

    /// Checks a stack after a step and its sync.
    pub fn check_stack(&mut self, index: usize) -> Checked {
        let stack = self.git.stacks[index].clone();
        if self.app(index).is_some() {
            self.check_rows(index)?;
        }
        if !self.has_runs(index) {
            return Ok(());
        }
        let Some(app) = self.app(index) else {
            return self.check(false, "the stack must be healed");
        };
        let has_cache = self.container(index, "cache").is_some();
        self.check(
            has_cache || !app.settings.has_cache,
            "a container must keep what it depends on",
        )?;
        if has_cache && !self.known[index].waits.contains(&Wait::Hold) {
            self.known[index].versions_with_cache.insert(app.version);
        }
        self.check(
            !has_cache
                || app.settings.has_cache
                || stack.has(Part::AnonymousVolume)
                || self.known[index].versions_with_cache.contains(&app.version),
            "a rollback must remove what its release never had",
        )?;
        if stack.has(Part::Twin) && !self.known[index].may_be_split {
            let web = self.container(index, "web");
            let version = web.and_then(|it| label(it, "org.opencontainers.image.version"));
            self.check(
                version == Some(&app.version.to_string()),
                "a release must not run by halves",
            )?;
        }

        let config = self.compose(index, "--profile tools config --format json");
        self.check(config.code == 0, "compose by hand must succeed")?;
        let in_tree = config.json()["services"].take();
        let has_token = in_tree["app"]["environment"]["TOKEN"] != "0";
        self.check(has_token, "the files of a stack must be of one commit")?;
        let mut mounts = in_tree["app"]["volumes"].as_array().into_iter().flatten();
        let has_sources = mounts.all(|mount| Path::new(text(mount, "/source")).exists());
        // The rules name this limit.
        let may_be_older = self.known[index].waits.contains(&Wait::Hold)
            && stack.has(Part::MovingTag)
            && stack.has(Part::Approval);
        self.check(has_sources || may_be_older, "compose by hand must find what it mounts")?;
        if !self.known[index].waits.is_empty() || self.is_held_back(index) {
            return Ok(());
        }

        let target = self.target(index);
        let may_ask = stack.has(Part::Approval) && app.version.major != target.version.major;
        if target.quality == Quality::Good && !may_ask {
            self.check(self.has_target(index), "a version that nothing holds back must arrive")?;
        } else if stack.has(Part::MovingTag) {
            self.check(app.settings == target.settings, "a moved tag must hold back no setting")?;
        }
        let destination = text(&in_tree, "/job/environment/DESTINATION");
        self.check(destination == stack.destination.to_string(), "the change of a job must arrive")
    }

    /// Checks the host once all waits have ended and the last commit is good.
    pub fn check_end(&mut self) -> Checked {
        let code = self.renew("sync").code;
        self.check_starts()?;
        let has_targets = (0..self.known.len()).all(|index| self.has_target(index));
        self.check(code == 0 && has_targets, "the containers must equal those of a fresh start")?;
        let code = self.renew("wait --timeout 1m").code;
        self.check(code == 0 || self.answers().is_none(), "the last commit must be a success")?;
        let edits = self.sandbox.git(&self.sandbox.host, &["status", "--porcelain"]);
        self.check(edits.is_empty(), "the files must equal those of a fresh checkout")?;
        let status = self.renew("status").stdout;
        self.check(!status.contains("starts_by_hand"), "no warning may outlast its wait")?;
        for index in 0..self.known.len() {
            let code = self.compose(index, "up -d").code;
            self.check_starts()?;
            self.check(code == 0 && self.has_target(index), "compose by hand must agree")?;
        }
        Ok(())
    }

    pub fn has_target(&self, index: usize) -> bool {
        let target = self.target(index);
        self.app(index) == Some(target)
            && self.spool(index) == Some(self.git.stacks[index].spool)
            && self.has_declared_subnet(index)
            && self.has_declared_cache(index)
    }

    /// Returns true if `cache` runs just if git declares it.
    pub fn has_declared_cache(&self, index: usize) -> bool {
        self.container(index, "cache").is_some() == self.git.stacks[index].settings.has_cache
    }
}
