//! The steps of a history. One that makes no sense at its place does nothing, so that any can be dropped.

use std::fmt;
use std::process::Command;
use std::str::FromStr;

use serde_json::Value;

use super::repository::{FIRST_MOVER, Quality, ROLES, Repository, STACKS};
use super::world::{Container, Place, Wait, World};
use crate::chaos::Point;
use crate::crossings::generator::Checked;
use crate::crossings::table::axis;
use crate::support::{Random, run, text, wait_for};

/// A handover between stacks and a change that was rolled back may each take a further run.
const N_SYNCS_MAX: usize = 4;

axis! {
    /// What happens to a role. A sync follows. Each commit but a revert mends what was broken.
    Kind {
        Update,
        /// Its compose service gets another name and version.
        Rename,
        /// Its compose service goes to the other stack.
        Move,
        /// Git drops its compose service, or brings that back.
        Drop,
        /// The next role gets its stores instead of it.
        Pass,
        /// The next role gets its stores too.
        Share,
        /// Git has other content for its tracked files.
        Reseed,
        /// They leave git, or return.
        Untrack,
        Revert,
        /// `renew accept` for both stacks.
        Accept,
        /// A commit has the lines that `status` offers.
        AcceptInGit,
        /// A rollback of the stack in which it began, or the end of that hold.
        Hold,
        /// The same for the other stack.
        HoldOther,
        Pause,
        PauseOther,
        /// Its container is removed.
        Loss,
        /// Its container is stopped, as for a backup.
        Stop,
        /// Its container crashes once, which fails a probation.
        Relapse,
        /// Only the sync.
        Idle,
    }
}

axis! {
    /// What a commit breaks besides.
    Flaw {
        None,
        /// The compose service of the role. The name of the step has a `+`.
        Own,
        /// The `web` of the stack that the role was in. The name has a `-`.
        Web,
    }
}

#[derive(Clone, Copy)]
pub struct Step {
    kind: Kind,
    role: usize,
    flaw: Flaw,
}

impl Step {
    /// Draws rounds of a change, something that happens on the host, and a way back or on. A pause may
    /// surround the first two.
    pub fn draw(random: &mut Random, git: &Repository, n_rounds: usize) -> Vec<Step> {
        use Kind::*;
        let mut steps = Vec::new();
        for _ in 0..n_rounds {
            let role = FIRST_MOVER + random.below(git.members.len() - FIRST_MOVER);
            let mut changes = vec![Rename, Rename, Move, Move, Move, Drop, Update];
            if git.stores[role].is_some() {
                changes.extend([Pass, Pass, Share]);
            }
            if git.placeholder(role).is_some() {
                changes.extend([Reseed, Reseed, Reseed, Untrack, Update]);
            }
            let step = |kind| Step { kind, role, flaw: Flaw::None };
            let flaw = random.of(&[Flaw::None, Flaw::None, Flaw::None, Flaw::Own, Flaw::Web]);
            let change = Step { flaw, ..step(random.of(&changes)) };
            let event = step(random.of(&[Loss, Loss, Stop, Relapse, Idle, Update]));
            let sequel = step(match change.kind {
                Pass | Reseed => {
                    random.of(&[Accept, AcceptInGit, Accept, AcceptInGit, Revert, Hold])
                }
                _ => random.of(&[Revert, Revert, Revert, Hold, HoldOther, change.kind]),
            });
            let pause = (random.below(5) == 0).then(|| step(random.of(&[Pause, PauseOther])));
            steps.extend(pause);
            steps.push(change);
            steps.extend((random.below(3) > 0).then_some(event));
            steps.extend(pause);
            steps.push(sequel);
            // A hold would keep all further changes away.
            let ends_hold = matches!(sequel.kind, Hold | HoldOther) && random.below(4) > 0;
            steps.extend(ends_hold.then_some(sequel));
        }
        steps
    }
}

impl FromStr for Step {
    type Err = ();

    fn from_str(name: &str) -> Result<Step, ()> {
        for &kind in Kind::ALL {
            for &flaw in Flaw::ALL {
                let mut steps = (FIRST_MOVER..ROLES.len()).map(|role| Step { kind, role, flaw });
                if let Some(step) = steps.find(|step| step.to_string() == name) {
                    return Ok(step);
                }
            }
        }
        Err(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.flaw {
            Flaw::None => "",
            Flaw::Own => "+",
            Flaw::Web => "-",
        };
        write!(out, "{:?}{sign}.{}", self.kind, ROLES[self.role])
    }
}

impl World {
    /// Starts the stacks. Those that are taken over have written their rows before renew's first run.
    pub fn deploy(&mut self) -> Checked {
        if self.git.is_taken_over {
            self.sandbox.host_pull();
            for stack in STACKS {
                let mut compose = Command::new(self.sandbox.real_compose());
                compose.current_dir(self.sandbox.host.join(stack)).args(["up", "-d"]);
                run(compose).expect(0);
            }
            self.check_data()?;
            self.check_rows()?;
        }
        self.sync()
    }

    pub fn take_step(&mut self, step: Step, mut kill: Option<Point>) -> Checked {
        self.transcript += &format!("== {step}\n");
        let Step { kind, role, .. } = step;
        let (home, other) = (role % STACKS.len(), (role + 1) % STACKS.len());
        let before = Vec::from_iter(self.running().cloned());
        let was_at_rest = self.is_free(0) && self.is_free(1);
        match kind {
            Kind::Idle => {}
            Kind::Accept => self.accept(),
            Kind::AcceptInGit => self.accept_in_git(),
            Kind::Hold => self.roll_back_or_follow(home, kill.take())?,
            Kind::HoldOther => self.roll_back_or_follow(other, kill.take())?,
            Kind::Pause => self.pause_or_resume(home),
            Kind::PauseOther => self.pause_or_resume(other),
            Kind::Loss | Kind::Stop | Kind::Relapse => self.harm(role, kind),
            _ => self.commit(step),
        }
        if let Some(point) = kill {
            self.renew_until("sync", point);
            self.check_data()?;
        }
        self.sync()?;
        let is_same = self.running().eq(&before);
        let has_cause = kind != Kind::Idle || !was_at_rest;
        self.check(is_same || has_cause, "written data must restart nothing", "")
    }

    fn commit(&mut self, Step { kind, role, flaw }: Step) {
        let stack = self.git.members[role].stack;
        if kind == Kind::Revert {
            self.git = self.commits[self.commits.len().saturating_sub(2)].clone();
            return self.push();
        }
        self.mend();
        self.change(role, kind);
        match flaw {
            Flaw::None => {}
            Flaw::Own => self.git.members[role].quality = Quality::Broken,
            Flaw::Web => self.git.members[stack].quality = Quality::Broken,
        }
        self.push();
    }

    fn mend(&mut self) {
        for member in self.git.members.iter_mut().filter(|it| it.quality == Quality::Broken) {
            (member.quality, member.version) = (Quality::Good, member.version + 1);
        }
    }

    fn change(&mut self, role: usize, kind: Kind) {
        let next = (role + 1..self.git.members.len()).next().unwrap_or(FIRST_MOVER);
        let member = &mut self.git.members[role];
        let stores = member.stores.clone();
        match kind {
            Kind::Update => member.version += 1,
            Kind::Rename => {
                member.n_renames += 1;
                member.version += 1;
            }
            Kind::Move => member.stack = 1 - member.stack,
            Kind::Drop => member.is_declared ^= true,
            Kind::Pass => {
                member.stores.clear();
                self.git.members[next].stores.extend(stores);
            }
            Kind::Share => self.git.members[next].stores.extend(stores),
            Kind::Reseed => {
                let edition = 1 + self.commits.len() as u32;
                for store in stores {
                    self.git.change_placeholder(store, |it| it.edition = edition);
                }
            }
            Kind::Untrack => {
                // Docker would make a folder for a file that has been deleted.
                let is_written = |store: &usize| self.content(*store).lines().count() > 1;
                for store in Vec::from_iter(stores.into_iter().filter(is_written)) {
                    self.git.change_placeholder(store, |it| it.is_tracked ^= true);
                }
            }
            other => panic!("{other:?} is no change"),
        }
    }

    fn accept(&mut self) {
        for (stack, name) in STACKS.iter().enumerate() {
            if self.renew(&format!("accept {name}")).code == 0 {
                self.note_consent(stack);
            }
        }
    }

    fn accept_in_git(&mut self) {
        let status = self.renew("status --json").json();
        for (stack, name) in STACKS.iter().enumerate() {
            if let Some(id) = status["services"][stack]["acceptance"]["id"].as_str() {
                self.transcript += &format!("{name} accepts {id}\n");
                self.accepted[stack].push(id.to_owned());
                self.note_consent(stack);
            }
        }
        self.push();
    }

    /// Notes that the contested files which a stack uses, or is to use, may be replaced.
    fn note_consent(&mut self, stack: usize) {
        for store in self.contested() {
            let mut writers = self.git.writers(store).into_iter();
            let is_declared = writers.any(|role| self.git.members[role].stack == stack);
            let is_used = self.running().any(|it| it.stack == stack && it.stores.contains(&store));
            if is_declared || is_used {
                self.consents.insert(store);
            }
        }
    }

    fn roll_back_or_follow(&mut self, stack: usize, kill: Option<Point>) -> Checked {
        let name = STACKS[stack];
        let verb = if self.waits[stack].contains(&Wait::Hold) { "follow" } else { "rollback" };
        match kill {
            Some(point) => self.renew_until(&format!("{verb} {name}"), point),
            None => drop(self.renew(&format!("{verb} {name}"))),
        }
        // There may be no release to go back to, and a kill may have come before the order.
        let status = self.renew(&format!("status {name} --json")).json();
        self.waits[stack].remove(&Wait::Hold);
        if ["held", "order"].iter().any(|key| !status["services"][0][key].is_null()) {
            self.waits[stack].insert(Wait::Hold);
        }
        self.check_data()?;
        self.give_up_additions();
        Ok(())
    }

    /// Going back from a release removes the compose services that it has added, as the manual says.
    fn give_up_additions(&mut self) {
        let places = Vec::from_iter(self.containers.iter().flat_map(Container::places));
        self.rows.retain(|(place, _)| match place {
            Place::Own(stack, _) => {
                let went_back = self.waits[*stack].iter().any(|wait| *wait != Wait::Pause);
                places.contains(place) || !went_back
            }
            Place::Store(_) => true,
        });
    }

    fn pause_or_resume(&mut self, stack: usize) {
        let ends = self.waits[stack].remove(&Wait::Pause);
        self.renew(&format!("{} {}", if ends { "resume" } else { "pause" }, STACKS[stack]));
        self.waits[stack].extend((!ends).then_some(Wait::Pause));
    }

    /// Does to the container of a role what `heal` has to mend.
    fn harm(&mut self, role: usize, kind: Kind) {
        let Some(container) = self.running().find(|it| it.role == role).cloned() else { return };
        let Container { id, stack, name, restart, .. } = container.clone();
        match kind {
            Kind::Relapse if restart == "no" => {
                // Before the stand-in has noted its start, it ignores the signal.
                wait_for("the crash", 120, || {
                    self.sandbox.trigger(&id, "kill -USR1 1");
                    let runs = self.sandbox.docker(["inspect", "-f", "{{.State.Running}}", &id]);
                    (runs == "false").then_some(())
                });
                self.waits[stack].insert(Wait::Relapse);
            }
            _ if self.git.heal != "all" => {}
            Kind::Loss => {
                self.sandbox.docker(["rm", "-fv", &id]);
                self.lost.push(container);
                self.rows.retain(|(place, _)| *place != Place::Own(stack, name.clone()));
            }
            _ => drop(self.sandbox.docker(["stop", &id])),
        }
    }

    /// Syncs until all has arrived that can, or a run has changed nothing. Then it checks the host.
    fn sync(&mut self) -> Checked {
        let mut results = Vec::new();
        for _ in 0..N_SYNCS_MAX {
            let before = Vec::from_iter(self.running().cloned());
            let report = self.sync_allowing_heirs()?;
            results.clear();
            for name in STACKS {
                let mut services = report["services"].as_array().into_iter().flatten();
                let service = services.find(|it| it["name"] == name).expect("each stack");
                let result = text(service, "/result");
                self.transcript += &format!("{name}: {result} {}\n", service["error"]["message"]);
                results.push(result.to_owned());
            }
            self.check_data()?;
            let is_green = results.iter().all(|it| it == "ok" || it == "changed");
            let was_rolled_back = results.iter().any(|it| it == "rolled_back");
            if is_green || self.running().eq(&before) && !was_rolled_back {
                break;
            }
        }
        self.give_up_additions();
        for (stack, result) in results.iter().enumerate() {
            self.check_stack(stack, result)?;
        }
        self.check_rows()
    }

    /// Syncs once. A person allows at once that a compose service starts without the anonymous volume of
    /// a dropped one, so that the history goes on.
    fn sync_allowing_heirs(&mut self) -> Checked<Value> {
        let report = self.renew("sync --json").json();
        let services = report["services"].as_array().into_iter().flatten();
        let asking =
            services.filter(|it| it["actions"].to_string().contains("would start without"));
        let names = Vec::from_iter(asking.map(|it| text(it, "/name").to_owned()));
        if names.is_empty() {
            return Ok(report);
        }
        self.check_data()?;
        for (stack, name) in
            STACKS.iter().enumerate().filter(|(_, it)| names.contains(&it.to_string()))
        {
            if self.renew(&format!("accept {name}")).code == 0 {
                self.note_consent(stack);
            }
        }
        Ok(self.renew("sync --json").json())
    }

    /// Ends every wait and pushes good versions. Then all has to run as git declares it, and to stay so.
    pub fn end_all_waits(&mut self) -> Checked {
        self.transcript += "== the end\n";
        self.mend();
        for stack in 0..STACKS.len() {
            if self.waits[stack].contains(&Wait::Relapse) {
                // After a revert, the next number would be that of the version which has failed.
                let pushed = self.commits.iter().flat_map(|commit| &commit.members);
                let newest = pushed.map(|member| member.version).max().unwrap_or_default();
                self.git.members.iter_mut().for_each(|member| member.version += newest);
            }
        }
        // The advice for a file that git tracks again is to take it out again.
        for store in self.contested().into_iter().filter(|store| self.ceded.contains(store)) {
            self.git.change_placeholder(store, |it| it.is_tracked = false);
        }
        self.push();
        for stack in 0..STACKS.len() {
            if self.waits[stack].contains(&Wait::Pause) {
                self.pause_or_resume(stack);
            }
            if self.waits[stack].contains(&Wait::Hold) {
                self.roll_back_or_follow(stack, None)?;
            }
        }
        self.accept_all()?;
        self.waits = Default::default();
        if self.is_swapping() {
            self.free_all_data()?;
        }
        let before = Vec::from_iter(self.running().cloned());
        self.sync()?;
        self.check(self.is_free(0) && self.is_free(1), "a consent must end each wait", "")?;
        self.check(self.running().eq(&before), "written data must restart nothing", "")?;
        let code = self.renew("wait --timeout 1m").code;
        self.check(code == 0, "the last commit must be a success", "")
    }

    /// Accepts what is refused. One consent may bring up the next refusal. A taker may also wait for a file with
    /// which its giver has failed, and the advice for that is a retry.
    fn accept_all(&mut self) -> Checked {
        self.sync()?;
        for name in STACKS {
            let status = self.renew("status").stdout;
            if status.contains(&format!("of {name}, which failed with")) {
                self.renew(&format!("retry {name}"));
                self.sync()?;
            }
        }
        for _ in 0..2 {
            if !self.is_free(0) || !self.is_free(1) {
                self.accept();
                self.sync()?;
            }
        }
        Ok(())
    }

    /// Follows the advice for stacks that wait for each other, which is to free the data in a separate push.
    fn free_all_data(&mut self) -> Checked {
        let target = self.git.clone();
        self.git.members[FIRST_MOVER..].iter_mut().for_each(|member| member.is_declared = false);
        self.push();
        self.sync()?;
        self.git = target;
        self.push();
        self.accept_all()
    }
}
