//! The steps of a history. One that makes no sense at its place does nothing, so that any can be dropped.

use std::str::FromStr;
use std::{fmt, fs};

use serde_json::json;

use super::answers::Moment;
use super::customer::Place;
use super::repository::{Part, Stack, Version};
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
        /// The same for the subnet of its network.
        Renumber,
        /// It joins the network of the first stack, or leaves that.
        Guest,
        /// Its live file leaves git, or returns.
        Untrack,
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
        /// A person stops `app`, a setting is pushed, and `renew start` follows.
        Stop,
        /// The same, and its container is removed too.
        Down,
        /// A script brings the stack up, and runs its job.
        ByHand,
        /// `app` crashes once, which fails a probation.
        Relapse,
        /// Somebody makes a network.
        Network,
        /// The recipe of the manual with another setting, which is taken back instead of pushed.
        Unpushed,
        /// An untracked file overrides a setting for some time.
        Override,
    }
}

impl Kind {
    /// Those that leave the host as they found it. Each history has one of each, beside its rounds.
    const DETOURS: [Kind; 2] = [Kind::Unpushed, Kind::Override];

    /// Returns false if a stack lacks the part that this is about.
    fn suits(self, stack: &Stack) -> bool {
        match self {
            Kind::Renumber | Kind::Guest | Kind::Network => stack.has(Part::Network),
            Kind::Untrack => stack.has(Part::LiveFile),
            _ => true,
        }
    }
}

#[derive(Clone, Copy)]
pub struct Step {
    kind: Kind,
    pub stack: usize,
    /// A commit of the step brings a broken image too. Its name then has a `+`.
    is_spoilt: bool,
}

impl Step {
    /// Draws steps in rounds of two sorts. Most rounds stay with the stack of the one before, so that they
    /// overlap.
    pub fn draw(random: &mut Random, stacks: &[Stack], n_rounds: usize) -> Vec<Step> {
        let mut stack = 0;
        let mut steps = Vec::new();
        for _ in 0..n_rounds {
            if random.below(3) == 0 {
                stack = random.below(stacks.len());
            }
            let draw_round = random.of(&[Step::draw_wait, Step::draw_regret]);
            steps.extend(draw_round(random, stacks, stack));
        }
        for kind in Kind::DETOURS {
            let step = Step::of(random, &[kind], stacks, None);
            steps.insert(random.below(steps.len() / 2), step);
        }
        steps
    }

    /// A reason to wait, a change, and something that a person does.
    fn draw_wait(random: &mut Random, stacks: &[Stack], stack: usize) -> Vec<Step> {
        use Kind::*;
        const WAITS: &[Kind] =
            &[Major, Broken, Broken, Late, Rework, Window, Window, Pause, Schedule, Hold];
        const CHANGES: &[Kind] = &[
            Minor, Major, Rework, Setting, Rotation, Rotation, Rename, JobSetting, Hotfix, Hotfix,
            Move, Renumber, Untrack,
        ];
        const DEEDS: &[Kind] = &[ByHand, ByHand, ByHand, Loss, Loss, Approve, Retry, Stop, Down];
        let mut round = Vec::from([WAITS, CHANGES, DEEDS].map(|kinds| match random.below(6) {
            0 => {
                Step::of(random, &Kind::ALL[..Kind::ALL.len() - Kind::DETOURS.len()], stacks, None)
            }
            _ => Step::of(random, kinds, stacks, Some(stack)),
        }));
        // Little happens to a stack without runs, so those waits mostly end with their round.
        if matches!(round[0].kind, Pause | Schedule) && random.below(4) > 0 {
            round.push(round[0]);
        }
        round
    }

    /// A change that concerns data or a network, something that happens on the host, and a way back or on.
    fn draw_regret(random: &mut Random, stacks: &[Stack], stack: usize) -> Vec<Step> {
        use Kind::*;
        let mut change = Step::of(random, &[Rework, Move, Renumber, Untrack], stacks, Some(stack));
        change.is_spoilt = random.below(3) == 0;
        let event = Step::of(random, &[Network, Network, Guest, Loss, Minor], stacks, Some(stack));
        let sequel = Step::of(random, &[change.kind, Relapse, Hold], stacks, Some(stack));
        let mut round = vec![change, event, sequel];
        // A hold would keep all further changes away.
        round.extend((sequel.kind == Hold && random.below(4) > 0).then_some(sequel));
        round
    }

    /// One of the `kinds` that suit this `stack`, or any.
    fn of(random: &mut Random, kinds: &[Kind], stacks: &[Stack], stack: Option<usize>) -> Step {
        let stack = stack.unwrap_or_else(|| random.below(stacks.len()));
        let kinds = Vec::from_iter(kinds.iter().copied().filter(|it| it.suits(&stacks[stack])));
        Step { kind: random.of(&kinds), stack, is_spoilt: false }
    }
}

impl FromStr for Step {
    type Err = ();

    fn from_str(name: &str) -> Result<Step, ()> {
        let is_spoilt = name.contains('+');
        let steps = |&kind| (0..3).map(move |stack| Step { kind, stack, is_spoilt });
        Kind::ALL.iter().flat_map(steps).find(|step| step.to_string() == name).ok_or(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}{}.{}", self.kind, if self.is_spoilt { "+" } else { "" }, self.stack)
    }
}

impl World {
    pub fn act(&mut self, step: Step) -> Checked {
        self.transcript += &format!("== {step}\n");
        let index = step.stack;
        let name = self.git.stacks[index].name;
        self.order(index);
        match step.kind {
            kind if !kind.suits(&self.git.stacks[index]) => {}
            Kind::Window => self.toggle(index, Wait::Window),
            Kind::Pause => self.toggle(index, Wait::Pause),
            Kind::Schedule => self.toggle(index, Wait::Schedule),
            Kind::Hold | Kind::Approve | Kind::Retry | Kind::Relapse if !self.has_runs(index) => {}
            Kind::Hold => self.roll_back_or_follow(index)?,
            Kind::Approve => self.approve(index),
            Kind::Retry => {
                self.known[index].started.retain(|start| start.quality == Quality::Good);
                self.known[index].waits.remove(&Wait::Hold);
                self.known[index].relapsed = None;
                self.renew(&format!("retry {name}"));
            }
            Kind::Move | Kind::Renumber if self.answers().is_none() => {}
            Kind::Relapse => self.relapse(index),
            Kind::Network => self.add_foreign_network(),
            Kind::Hotfix => self.hotfix(index)?,
            Kind::Unpushed | Kind::Override if !self.is_at_rest(index) => {}
            Kind::Unpushed => self.leave_unpushed(index)?,
            Kind::Override => self.override_setting(index)?,
            Kind::Loss => self.sandbox.remove_by_force(&format!("SANDBOX-{name}-app-1")),
            Kind::Stop | Kind::Down => self.stop_for_a_while(index, step.kind)?,
            Kind::ByHand => self.by_hand(index)?,
            change => {
                self.change(index, change);
                if step.is_spoilt {
                    self.change(index, Kind::Broken);
                }
                self.push();
                if matches!(change, Kind::Move | Kind::Renumber) {
                    self.ask_for_consent(index)?;
                }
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
            other => self.rearrange(index, other),
        }
    }

    /// Changes mounts, networks or files. The new level tells the starts of this commit from earlier ones.
    fn rearrange(&mut self, index: usize, kind: Kind) {
        // The first stack is not its own guest.
        let index = if kind == Kind::Guest { index.max(1) } else { index };
        match kind {
            Kind::Move => self.git.stacks[index].spool ^= 1,
            Kind::Renumber => self.git.stacks[index].subnet = self.free_subnet(),
            Kind::Guest => self.git.stacks[index].is_guest ^= true,
            Kind::Untrack => self.git.stacks[index].tracks_live_file ^= true,
            other => panic!("{other:?} is no change"),
        }
        self.known[index].may_be_split |= matches!(kind, Kind::Move | Kind::Untrack);
        self.change(index, Kind::Setting);
    }

    fn roll_back_or_follow(&mut self, index: usize) -> Checked {
        let (ran, spool) = (self.app(index).is_some(), self.spool(index));
        let is_rollback = !self.known[index].waits.contains(&Wait::Hold);
        self.toggle(index, Wait::Hold);
        self.check_starts()?;
        // The command says that the later writes stay where they are.
        if is_rollback && self.spool(index) != spool {
            self.give_up(index, Place::Spool);
        }
        self.check(
            !ran || self.app(index).is_some(),
            "what ran before a rollback must run after it",
        )
    }

    /// No sync may start `app` before the person does, not even for a commit.
    fn stop_for_a_while(&mut self, index: usize, kind: Kind) -> Checked {
        // A commit does start a container that has failed.
        if !self.has_runs(index)
            || self.app(index).is_none()
            || self.known[index].relapsed.is_some()
        {
            return Ok(());
        }
        let name = self.git.stacks[index].name;
        shell(&self.sandbox, &format!("docker stop SANDBOX-{name}-app-1"));
        if kind == Kind::Down {
            shell(&self.sandbox, &format!("docker rm SANDBOX-{name}-app-1"));
        }
        self.change(index, Kind::Setting);
        self.push();
        self.renew(&format!("sync {name}"));
        self.check_starts()?;
        self.check(self.app(index).is_none(), "what a person has stopped must stay so")?;
        let code = self.renew(&format!("wait {name} --timeout 0s")).code;
        self.check(code != 0, "what is stopped must not count as well")?;
        self.renew(&format!("start {name}"));
        Ok(())
    }

    fn relapse(&mut self, index: usize) {
        let Some((app, container)) = self.app(index).zip(self.container(index, "app")) else {
            return;
        };
        let id = text(container, "/Id");
        self.sandbox.trigger(id, "kill -USR1 1");
        self.sandbox.docker(["wait", id]);
        self.known[index].relapsed = Some(app.version);
        self.known[index].before_relapse = self.spool(index).zip(Some(app.settings));
    }

    fn release(&mut self, index: usize, version: Version, quality: Quality) {
        for stack in self.git.sharing(index, Part::SharedTag) {
            stack.version = version;
        }
        self.publish(index, quality);
    }

    pub fn toggle(&mut self, index: usize, wait: Wait) {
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
        // The engine may have forgotten how a container went while no run looked.
        let was_unwatched = ends && matches!(wait, Wait::Pause | Wait::Schedule);
        if was_unwatched && self.has_runs(index) && self.app(index).is_none() {
            self.renew(&format!("start {name}"));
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
    fn ask_for_consent(&mut self, index: usize) -> Checked {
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
            let request = &status["services"][index]["acceptance"];
            let Some(id) = request["id"].as_str() else { continue };
            let stack = &mut self.git.stacks[index];
            self.transcript += &format!("{} accepts {id}\n", stack.name);
            if request["changes"].to_string().contains("mount_moved") {
                self.known[index].accepted_spool = Some(stack.spool);
            }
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

    /// Syncs the stacks that are due. Four things take a further run: the second try of a change beside a
    /// failed tag, the pull of a tag that moved while its container was lost, a change that is refused, and one
    /// that a later stack has made way for.
    pub fn sync(&mut self) -> Checked {
        let stacks = self.git.stacks.iter().zip(&self.known);
        let due = stacks.filter(|(_, known)| !known.waits.contains(&Wait::Schedule));
        let names = Vec::from_iter(due.map(|(stack, _)| stack.name));
        self.check_starts()?;
        let n_syncs_max = if names.is_empty() { 0 } else { 8 };
        for _ in 0..n_syncs_max {
            let was_down = Vec::from_iter((0..self.known.len()).map(|it| self.app(it).is_none()));
            let held_back = self.held_back();
            let report = self.watched_sync(&format!("sync {} --json", names.join(" ")))?.json();
            let mut is_over = self.held_back() == held_back;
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
        (0..self.known.len()).for_each(|index| self.end_relapse(index));
        (0..self.known.len()).try_for_each(|index| self.check_stack(index))?;
        self.check_answers(Moment::AfterSync)
    }

    fn held_back(&self) -> Vec<usize> {
        (0..self.known.len()).filter(|index| self.is_held_back(*index)).collect()
    }

    /// A failed probation takes a moved mount back and removes an addition, as the manual says.
    fn end_relapse(&mut self, index: usize) {
        let Some((spool, settings)) = self.known[index].before_relapse.take() else { return };
        if self.spool(index) != Some(spool) {
            self.give_up(index, Place::Spool);
        }
        if settings.has_cache && self.container(index, "cache").is_none() {
            self.give_up(index, Place::Cache);
        }
    }

    /// Ends every wait and pushes good versions. Then nothing may tell the host from a fresh one.
    pub fn end_all_waits(&mut self) -> Checked {
        self.transcript += "== the end\n";
        let indexes = 0..self.known.len();
        for index in indexes.clone() {
            let has_relapsed = self.known[index].relapsed.is_some();
            if has_relapsed || self.target(index).quality != Quality::Good {
                self.change(index, Kind::Minor);
            }
            if self.git.stacks[index].is_guest {
                self.change(index, Kind::Guest);
            }
            self.move_contested_file_aside(index);
        }
        self.push();
        for index in indexes.clone() {
            for wait in self.known[index].waits.clone() {
                self.toggle(index, wait);
            }
        }
        // A failed probation may leave a container whose mount no commit explains, so none can accept its move.
        for index in indexes.clone() {
            let (stack, known) = (&self.git.stacks[index], &self.known[index]);
            if known.relapsed.is_some() && known.accepted_spool == Some(stack.spool) {
                self.renew(&format!("accept {}", stack.name));
            }
        }
        self.sync()?;
        indexes.for_each(|index| self.approve(index));
        self.known.iter_mut().for_each(|known| known.relapsed = None);
        self.sync()?;
        self.check_end()
    }
}
