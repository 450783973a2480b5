//! The steps of a history. One that makes no sense at its place does nothing, so that any can be dropped.

use std::str::FromStr;
use std::{fmt, fs};

use serde_json::json;

use super::answers::Moment;
use super::repository::{Part, Version};
use super::world::{Quality, Wait, World};
use crate::change::asking::closed_window;
use crate::chaos::Point;
use crate::crossings::generator::Checked;
use crate::crossings::table::axis;
use crate::fixtures::shell;
use crate::support::{Random, text};

axis! {
    /// What happens to a stack. A sync follows.
    Kind {
        Minor,
        Major,
        Broken,
        /// A new version whose image is not published yet. The next such step publishes it.
        Late,
        /// A major that drops the cache, or brings it back.
        Rework,
        Setting,
        Rotation,
        /// A commit renames the variable and the base file everywhere.
        Rename,
        JobSetting,
        /// A commit edits a mount, and the next one accepts that.
        Move,
        /// This and the next three begin their wait, or end it.
        Window,
        Pause,
        Schedule,
        Hold,
        Approve,
        Retry,
        /// The recipe of the manual, with a new image and a setting.
        Hotfix,
        /// The container of `app` is removed.
        Loss,
        /// A script brings the stack up, and runs its job.
        ByHand,
    }
}

#[derive(Clone, Copy)]
pub struct Step {
    kind: Kind,
    pub stack: usize,
}

impl Step {
    /// Draws steps in rounds: a reason to wait, a change, and something that a person does. Most rounds
    /// stay with the stack of the one before, so that the waits overlap.
    pub fn draw(random: &mut Random, n_stacks: usize, n_rounds: usize) -> Vec<Step> {
        use Kind::*;
        const WAITS: &[Kind] =
            &[Major, Broken, Broken, Late, Rework, Window, Window, Pause, Schedule, Hold];
        const CHANGES: &[Kind] = &[
            Minor, Major, Rework, Setting, Rotation, Rotation, Rename, JobSetting, Hotfix, Hotfix,
            Move,
        ];
        const DEEDS: &[Kind] = &[ByHand, ByHand, ByHand, Loss, Loss, Approve, Retry];
        let mut stack = 0;
        let mut steps = Vec::new();
        for _ in 0..n_rounds {
            if random.below(3) == 0 {
                stack = random.below(n_stacks);
            }
            let round = [WAITS, CHANGES, DEEDS].map(|kinds| match random.below(6) {
                0 => Step { kind: random.of(Kind::ALL), stack: random.below(n_stacks) },
                _ => Step { kind: random.of(kinds), stack },
            });
            steps.extend(round);
            // Little happens to a stack without runs, so those waits mostly end with their round.
            if matches!(round[0].kind, Pause | Schedule) && random.below(4) > 0 {
                steps.push(round[0]);
            }
        }
        steps
    }
}

impl FromStr for Step {
    type Err = ();

    fn from_str(name: &str) -> Result<Step, ()> {
        let mut all =
            Kind::ALL.iter().flat_map(|&kind| (0..3).map(move |stack| Step { kind, stack }));
        all.find(|step| step.to_string() == name).ok_or(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}.{}", self.kind, self.stack)
    }
}

impl World {
    pub fn act(&mut self, step: Step) -> Checked {
        self.transcript += &format!("== {step}\n");
        let index = step.stack;
        let name = self.git.stacks[index].name;
        self.order(index);
        match step.kind {
            Kind::Window => self.toggle(index, Wait::Window),
            Kind::Pause => self.toggle(index, Wait::Pause),
            Kind::Schedule => self.toggle(index, Wait::Schedule),
            Kind::Hold | Kind::Approve | Kind::Retry if !self.has_runs(index) => {}
            Kind::Hold => self.toggle(index, Wait::Hold),
            Kind::Approve => self.approve(index),
            Kind::Retry => {
                self.known[index].started.retain(|start| start.quality == Quality::Good);
                self.known[index].waits.remove(&Wait::Hold);
                self.renew(&format!("retry {name}"));
            }
            Kind::Move => self.move_spool(index)?,
            Kind::Hotfix => self.hotfix(index)?,
            Kind::Loss => drop(shell(&self.sandbox, &format!("docker rm -f SANDBOX-{name}-app-1"))),
            Kind::ByHand => self.by_hand(index)?,
            change => {
                self.change(index, change);
                self.push();
            }
        }
        Ok(())
    }

    fn change(&mut self, index: usize, kind: Kind) {
        let is_late = self.target(index).quality == Quality::Missing;
        let stack = &mut self.git.stacks[index];
        let minor = Version { minor: stack.version.minor + 1, ..stack.version };
        let major = Version { major: stack.version.major + 1, minor: 0 };
        match kind {
            Kind::Late if is_late => self.publish(index, Quality::Good),
            Kind::Late if !stack.has(Part::MovingTag) => {
                self.release(index, minor, Quality::Missing)
            }
            Kind::Minor => self.release(index, minor, Quality::Good),
            Kind::Broken | Kind::Late => self.release(index, minor, Quality::Broken),
            Kind::Major => self.release(index, major, Quality::Good),
            Kind::Rework => {
                stack.settings.has_cache ^= true;
                self.release(index, major, Quality::Good);
            }
            Kind::Setting => stack.settings.level += 1,
            Kind::JobSetting => stack.destination += 1,
            Kind::Rotation => {
                for stack in self.git.sharing(index, Part::SharedVariables) {
                    stack.settings.token += 1;
                }
            }
            Kind::Rename => {
                shell(&self.sandbox, &format!("rm author/{}", self.git.base_file()));
                self.git.n_renames += 1;
            }
            other => panic!("{other:?} is no change"),
        }
    }

    fn release(&mut self, index: usize, version: Version, quality: Quality) {
        for stack in self.git.sharing(index, Part::SharedTag) {
            stack.version = version;
        }
        self.publish(index, quality);
    }

    fn toggle(&mut self, index: usize, wait: Wait) {
        let name = self.git.stacks[index].name;
        let ends = self.known[index].waits.remove(&wait);
        let begins = match (wait, ends) {
            (Wait::Window, _) => {
                let windows = if ends { "00:00-24:00".to_owned() } else { closed_window() };
                self.sandbox
                    .amend_config(|config| config["services"][index]["windows"] = json!(windows));
                !ends
            }
            (Wait::Schedule, _) => !ends,
            (Wait::Pause, false) => self.renew(&format!("pause {name}")).code == 0,
            // There may be no release to go back to.
            (Wait::Hold, false) => self.renew(&format!("rollback {name}")).code == 0,
            (Wait::Pause | Wait::Hold, true) => {
                self.renew(&format!(
                    "{} {name}",
                    if wait == Wait::Hold { "follow" } else { "resume" }
                ));
                false
            }
        };
        if begins {
            self.known[index].waits.insert(wait);
        }
    }

    fn approve(&mut self, index: usize) {
        let name = self.git.stacks[index].name;
        let status = self.renew(&format!("status {name} --json")).json();
        if let Some(id) = status["services"][0]["approval"]["id"].as_str() {
            self.known[index].approved_major = self.git.stacks[index].version.major;
            self.renew(&format!("approve {name} {id}"));
        }
    }

    /// Leaves the accepted change to the sync of this step, which may be killed.
    fn move_spool(&mut self, index: usize) -> Checked {
        if self.answers().is_none() {
            return Ok(());
        }
        self.git.stacks[index].spool ^= 1;
        self.push();
        if self.has_runs(index) {
            self.renew(&format!("sync {}", self.git.stacks[index].name));
            self.accept_by_commit();
        }
        self.check_starts()
    }

    /// Commits each line that `status` offers. Returns true if there was one.
    fn accept_by_commit(&mut self) -> bool {
        let (status, mut has_any) = (self.answers().unwrap_or_default(), false);
        for index in Vec::from_iter((0..self.known.len()).filter(|it| self.has_runs(*it))) {
            let Some(id) = status["services"][index]["acceptance"]["id"].as_str() else { continue };
            let stack = &mut self.git.stacks[index];
            self.transcript += &format!("{} accepts {id}\n", stack.name);
            self.known[index].accepted_spool = Some(stack.spool);
            stack.accepted.push(id.to_owned());
            has_any = true;
        }
        if has_any {
            self.push();
        }
        has_any
    }

    /// Follows the recipe, unless something of that stack waits.
    fn hotfix(&mut self, index: usize) -> Checked {
        let name = self.git.stacks[index].name;
        let is_clean = self.sandbox.git(&self.sandbox.host, &["status", "--porcelain"]).is_empty();
        let is_free = self.known[index].waits.iter().all(|wait| *wait == Wait::Window);
        if !is_clean || !is_free || !self.has_target(index) {
            return Ok(());
        }
        self.toggle(index, Wait::Pause);
        self.change(index, Kind::Setting);
        if !self.git.stacks[index].has(Part::MovingTag) {
            self.change(index, Kind::Minor);
        }
        let edited = self.sandbox.fill(&self.git.compose_file(&self.git.stacks[index]));
        fs::write(self.sandbox.host.join(name).join("compose.yaml"), edited).expect("an edit");
        if let Some((path, text)) = self.git.stacks[index].mounted_file() {
            fs::write(self.sandbox.host.join(path), text).expect("a new file");
        }
        let fixed = self.target(index);
        self.known[index].started.insert(fixed);
        self.renew(&format!("compose {name} -- up -d"));
        self.push();
        self.toggle(index, Wait::Pause);
        self.check_starts()?;
        self.check(self.app(index) == Some(fixed), "a hotfix must run as it was typed")
    }

    /// Uses plain compose, unless renew has warned of that or could not.
    fn by_hand(&mut self, index: usize) -> Checked {
        let stack = self.git.stacks[index].clone();
        let warnings = self.renew("status --json").json()["warnings"].take();
        let mut warnings = warnings.as_array().into_iter().flatten();
        let is_warned =
            warnings.any(|it| it["service"] == stack.name && it["reason"] == "starts_by_hand");
        let shares_files = stack.has(Part::SharedVariables) || stack.has(Part::SharedBase);
        let is_unwatched = shares_files && !self.has_runs(index);
        let up = match is_warned || is_unwatched {
            true => self.renew(&format!("compose {} -- up -d", stack.name)),
            false => self.compose(index, "up -d"),
        };
        self.check(up.code == 0, "compose by hand must succeed")?;
        self.check_starts()?;
        let job = self.renew(&format!("compose {} -- run --rm -T job", stack.name));
        let version = job.stdout.split_whitespace().last().map(|number| self.image(number).0);
        let released = self.app(index).map(|app| app.version);
        self.check(
            job.code == 0 && version == released,
            "the job must get the image of the release",
        )
    }

    /// Kills a sync of one stack. What that has started has no verdict, and so may start once more.
    pub fn sync_until(&mut self, index: usize, point: Point) -> Checked {
        if !self.has_runs(index) {
            return Ok(());
        }
        self.check_starts()?;
        let judged = self.known[index].started.clone();
        let line = ["sync", self.git.stacks[index].name];
        // Only this run goes through the proxy, which would drop the output of a job.
        self.sandbox
            .amend_config(|config| config["docker"] = json!({ "host": self.traps.engine() }));
        let run = self.traps.run_with_fault(&self.sandbox, &line, point);
        self.sandbox.amend_config(|config| config["docker"] = json!({}));
        self.note(&format!("renew {}, until {point}", line.join(" ")), &run.output);
        self.check_starts()?;
        if run.fired {
            self.known[index]
                .started
                .retain(|it| it.quality == Quality::Good || judged.contains(it));
        }
        self.check_answers(Moment::AfterKill)
    }

    /// Syncs the stacks that are due. Three things take a further run: the second try of a change beside a
    /// failed tag, the pull of a tag that moved while its container was lost, and a change that is refused.
    pub fn sync(&mut self) -> Checked {
        let stacks = self.git.stacks.iter().zip(&self.known);
        let due = stacks.filter(|(_, known)| !known.waits.contains(&Wait::Schedule));
        let names = Vec::from_iter(due.map(|(stack, _)| stack.name));
        self.check_starts()?;
        let n_syncs_max = if names.is_empty() { 0 } else { 5 };
        for _ in 0..n_syncs_max {
            let was_down = Vec::from_iter((0..self.known.len()).map(|it| self.app(it).is_none()));
            let report = self.watched_sync(&format!("sync {} --json", names.join(" ")))?.json();
            let mut is_over = true;
            for service in report["services"].as_array().into_iter().flatten() {
                let index = self.index_of(text(service, "/name"));
                let result = text(service, "/result");
                self.transcript +=
                    &format!("{}: {result} {}\n", service["name"], service["error"]["message"]);
                let is_healed = was_down[index] && self.app(index).is_some();
                let may_skip_pull = is_healed && self.git.stacks[index].has(Part::MovingTag);
                if may_skip_pull || result == "rolled_back" {
                    is_over = false;
                } else {
                    self.check_result(index, result)?;
                }
            }
            if !self.accept_by_commit() && is_over {
                break;
            }
        }
        (0..self.known.len()).try_for_each(|index| self.check_stack(index))?;
        self.check_answers(Moment::AfterSync)
    }

    /// Ends every wait and pushes good versions. Then nothing may tell the host from a fresh one.
    pub fn end_all_waits(&mut self) -> Checked {
        self.transcript += "== the end\n";
        let indexes = 0..self.known.len();
        for index in indexes.clone() {
            if self.target(index).quality != Quality::Good {
                self.change(index, Kind::Minor);
            }
        }
        self.push();
        for index in indexes.clone() {
            for wait in self.known[index].waits.clone() {
                self.toggle(index, wait);
            }
        }
        self.sync()?;
        indexes.for_each(|index| self.approve(index));
        self.check_end()
    }
}
