//! Random histories of a stack with a job, in which commits, runs of the job, pauses and kills overlap.
//!
//! - A job runs only a release that `web` runs too, and never more often than it is due.
//! - No change is made while it runs, unless that stops it.
//! - Once nothing holds them back, the last commit is deployed and the job that is due runs.

use std::fmt;
use std::str::FromStr;

use serde_json::json;

use super::shop::{Shop, stack};
use crate::chaos::{Point, Traps};
use crate::crossings::generator::{self, Breach, Checked, Stage};
use crate::support::{Random, wait_for};

#[test]
fn no_history_breaks_a_promise() {
    generator::assert_promises::<World>();
}

#[derive(Debug, Clone, Copy)]
enum Step {
    /// The job becomes due.
    Due,
    /// The job that runs ends.
    End,
    Good,
    Broken,
    /// A good commit, with `sync --now`.
    Urgent,
    /// The container of `web` is removed.
    Lose,
    /// A pause begins or ends.
    Pause,
}

const STEPS: [Step; 7] =
    [Step::Due, Step::End, Step::Good, Step::Broken, Step::Urgent, Step::Lose, Step::Pause];

struct World {
    shop: Shop,
    traps: Traps,
    /// The number of the last commit, which is the job's variable and the content of its file.
    level: u32,
    /// The version of the last good commit.
    version: u32,
    /// What a run notes under each good commit.
    good: Vec<String>,
    n_due: usize,
    is_paused: bool,
    transcript: String,
}

impl Stage for World {
    const NAME: &str = "jobs";
    const N_EFFECTS: usize = 5;
    const SAMPLE: &[u64] = &[1, 2];

    type Step = Step;

    fn draw_steps(seed: u64) -> Vec<Step> {
        let mut random = Random(seed);
        let rounds = (0..3).map(|_| [Step::Due, random.of(&STEPS), random.of(&STEPS[1..5])]);
        rounds.flatten().collect()
    }

    fn open(_: u64) -> Option<World> {
        let shop = Shop::open(json!({}))?;
        let (traps, good) = (Traps::install(&shop.sandbox, None), vec!["web:1 1 a".to_owned()]);
        let transcript = String::new();
        Some(World {
            shop,
            traps,
            level: 1,
            version: 1,
            good,
            n_due: 0,
            is_paused: false,
            transcript,
        })
    }

    fn begin(&mut self) -> Checked {
        self.shop.sandbox.write("out/gate", "");
        self.sync(&["sync"], None)
    }

    fn take(&mut self, step: Step, kill: Option<Point>) -> Checked {
        self.transcript += &format!("== {step}\n");
        match step {
            Step::Due => self.make_due(),
            Step::End => {
                self.shop.release();
                self.shop.sandbox.write("out/gate", "");
            }
            Step::Good | Step::Urgent => self.push_good(),
            Step::Broken => self.push(3),
            Step::Lose => {
                self.web().into_iter().for_each(|id| self.shop.sandbox.remove_by_force(&id))
            }
            Step::Pause => self.toggle_pause(),
        }
        let line: &[&str] =
            if matches!(step, Step::Urgent) { &["sync", "--now"] } else { &["sync"] };
        kill.map_or(Ok(()), |point| self.sync(line, Some(point)))?;
        self.sync(line, None)
    }

    fn end(&mut self) -> Checked {
        if self.is_paused {
            self.toggle_pause();
        }
        self.push_good();
        for _ in 0..2 {
            self.shop.release();
            self.sync(&["sync", "--now"], None)?;
        }
        self.shop.release();
        self.shop.sync(0);
        let n_runs = self.shop.runs().len();
        self.make_due();
        self.sync(&["sync"], None)?;
        self.shop.release();
        self.sync(&["sync"], None)?;
        self.check(
            self.shop.runs()[n_runs..] == self.good[self.good.len() - 1..],
            "the job must run the last commit",
        )?;
        self.check(
            self.shop.state().is_empty() && self.shop.job()["failure"].is_null(),
            "a success must leave nothing",
        )
    }
}

impl World {
    fn make_due(&mut self) {
        self.shop.skip(25);
        self.n_due += 1;
    }

    fn push_good(&mut self) {
        self.version = [2, 4, 0, 1][self.version as usize - 1];
        self.push(self.version);
        self.good.push(format!("web:{} {} {}", self.version, self.level, self.level));
    }

    fn push(&mut self, version: u32) {
        self.level += 1;
        let mut stack = stack(version);
        for name in ["web", "dump"] {
            stack["services"][name]["environment"]["LEVEL"] = json!(self.level.to_string());
        }
        self.shop.push_with(&stack, &self.level.to_string());
    }

    fn toggle_pause(&mut self) {
        self.is_paused = !self.is_paused;
        self.shop.sandbox.renew([if self.is_paused { "pause" } else { "resume" }, "app"]);
    }

    fn web(&self) -> Vec<String> {
        self.shop.sandbox.ids().remove("web").unwrap_or_default()
    }

    /// The number of the commit that `web` is made from, if it has a container.
    fn level_of_web(&self) -> Option<String> {
        let variables = self.shop.sandbox.inspect("web").pop()?["Config"]["Env"].take();
        variables.as_array()?.iter().map(ToString::to_string).find(|it| it.contains("LEVEL="))
    }

    /// The container of the job, if it runs.
    fn running(&self) -> Option<String> {
        let ids = self.shop.sandbox.ids().remove("dump");
        ids.filter(|_| self.shop.state() == "running")?.pop()
    }

    fn sync(&mut self, line: &[&str], kill: Option<Point>) -> Checked {
        let (sandbox, job, web) = (&self.shop.sandbox, self.running(), self.level_of_web());
        let output = match kill {
            Some(point) => {
                sandbox.amend_config(|config| {
                    config["docker"] = json!({ "host": self.traps.engine() })
                });
                let run = self.traps.run_with_fault(sandbox, line, point);
                sandbox.amend_config(|config| config["docker"] = json!({}));
                run.output
            }
            None => crate::support::run(sandbox.renew_command(line, &[])),
        };
        self.transcript += &format!("{line:?} {:?}\n{output}\n", kill.map(|it| it.to_string()));
        if kill.is_some() {
            return Ok(());
        }
        let (is_same_run, starts) = (
            job.is_some() && self.running() == job,
            self.running().filter(|it| Some(it) != job.as_ref()),
        );
        self.check(
            is_same_run || job.is_none() || line.contains(&"--now"),
            "only an urgent change may stop a job",
        )?;
        self.check(
            !is_same_run || web.is_none() || self.level_of_web() == web,
            "a change must not meet a job",
        )?;
        self.check(starts.is_none() || !self.is_paused, "no job may start during a pause")?;
        if let Some(id) = self.running() {
            wait_for("its note", 120, || {
                sandbox.docker(["logs", &id]).contains("dumping").then_some(())
            });
        }
        let runs = self.shop.runs();
        self.check(runs.len() <= self.n_due, "a job must not be repeated")?;
        self.check(runs.iter().all(|it| self.good.contains(it)), "a job must run one good commit")?;
        let agrees =
            starts.is_none() || runs.last().is_some_and(|it| it.starts_with(&self.shop.web()));
        self.check(agrees, "a job must run the release")
    }

    fn check(&self, holds: bool, promise: &'static str) -> Checked {
        let evidence = || {
            let status = self.shop.sandbox.renew(["status"]).stdout;
            format!("{}{:?}\n{status}", self.transcript, self.shop.runs())
        };
        if holds { Ok(()) } else { Err(Breach { promise, evidence: evidence() }) }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{self:?}")
    }
}

impl FromStr for Step {
    type Err = ();

    fn from_str(name: &str) -> Result<Step, ()> {
        STEPS.into_iter().find(|step| step.to_string() == name).ok_or(())
    }
}
