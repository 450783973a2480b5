//! The promises:
//!
//! - After a rollback the old version runs with the config that it had, or the message names the file.
//!   Under `git_wins`, which the odd seeds have, it always runs so, and nobody is asked for a consent.
//! - A bad version is never called well, and a good one runs in the end.
//! - No written row is lost.

use std::fmt::{self, Display};
use std::fs;
use std::str::FromStr;

use serde_json::json;

use super::program::{CONFIG, Declared, Flaw, beside_autoheal, loaded, type_in};
use crate::chaos::{Point, Traps};
use crate::crossings::generator::{self, Breach, Checked, Stage};
use crate::support::{Output, Random, Sandbox, run};

const ROUNDS: usize = 4;

#[test]
fn a_rollback_brings_the_config_back_or_names_it() {
    generator::assert_promises::<World>();
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Step {
    Migrate,
    MigrateAndCrash,
    Sicken,
    Edit,
    EditBadly,
    AddBadFile,
    /// A good update that migrates, and then `renew rollback`.
    UndoUpdate,
    /// A good edit, and then `renew rollback`.
    UndoEdit,
}

const STEPS: [Step; 8] = {
    use Step::*;
    [Migrate, MigrateAndCrash, Sicken, Edit, EditBadly, AddBadFile, UndoUpdate, UndoEdit]
};

impl Display for Step {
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

struct World {
    sandbox: Sandbox,
    traps: Traps,
    /// The last good commit.
    good: Declared,
    /// The number of the last step. It also names versions, schemas, levels and rows.
    count: u32,
    rows: Vec<String>,
    transcript: String,
}

impl Stage for World {
    const NAME: &str = "configs";
    const N_EFFECTS: usize = 8;
    const SAMPLE: &[u64] = &[1, 2];

    type Step = Step;

    fn draw_steps(seed: u64) -> Vec<Step> {
        let mut random = Random(seed);
        (0..ROUNDS).map(|_| random.of(&STEPS)).collect()
    }

    fn open(seed: u64) -> Option<World> {
        let sandbox = Sandbox::open()?;
        sandbox.publish("web:1");
        let (traps, good) = (
            Traps::install(&sandbox, None),
            Declared { git_wins: seed % 2 == 1, ..Declared::FIRST },
        );
        Some(World { sandbox, traps, good, count: 1, rows: Vec::new(), transcript: String::new() })
    }

    fn begin(&mut self) -> Checked {
        self.deploy(self.good, None)
    }

    fn take(&mut self, step: Step, kill: Option<Point>) -> Checked {
        self.count += 1;
        self.transcript += &format!("\n=== {step}\n");
        self.rows.push(format!("row{}", self.count));
        type_in(&self.sandbox, &format!("row{}", self.count));
        let (count, good, had) = (self.count, self.good, loaded(&self.sandbox));
        let update = Declared { version: count, schema: count, ..good };
        let (edit, begin) = (Declared { level: count, ..good }, self.transcript.len());
        match step {
            Step::Migrate => return self.deploy(update, kill),
            Step::Edit => return self.deploy(edit, kill),
            Step::MigrateAndCrash => self.fail(Declared { flaw: Flaw::Crash, ..update }, kill)?,
            Step::Sicken => {
                self.fail(Declared { version: count, flaw: Flaw::Sick, ..good }, kill)?
            }
            Step::EditBadly => self.fail(Declared { flaw: Flaw::BadLevel, ..good }, kill)?,
            Step::AddBadFile => self.fail(Declared { flaw: Flaw::BadFile, ..good }, kill)?,
            Step::UndoUpdate => self.undo(update, kill)?,
            Step::UndoEdit => self.undo(edit, kill)?,
        }
        let (now, said) = (loaded(&self.sandbox), &self.transcript[begin..]);
        let file = if step == Step::AddBadFile { "conf/extra" } else { CONFIG };
        let is_named = ["did not go back", "went back to git's content"]
            .iter()
            .any(|words| said.contains(&format!("{file} {words}")));
        // Only the run that has added a file takes it away again.
        let may_stay = match step {
            Step::AddBadFile => kill.is_some(),
            Step::Sicken => false,
            _ => !good.git_wins,
        };
        self.transcript += &format!("it had {had:?}, and has {now:?}\n");
        self.require(now == had || may_stay && is_named, "the old config is back, or is named")?;
        self.go_on(now == had)
    }

    fn end(&mut self) -> Checked {
        self.count += 1;
        self.deploy(Declared { version: self.count, ..self.good }, None)
    }
}

impl World {
    fn require(&self, holds: bool, promise: &'static str) -> Checked {
        if holds { Ok(()) } else { Err(Breach { promise, evidence: self.transcript.clone() }) }
    }

    fn renew(&mut self, line: &str, kill: Option<Point>) -> Output {
        let (sandbox, words) = (&self.sandbox, Vec::from_iter(line.split(' ')));
        let output = beside_autoheal(sandbox, || {
            let Some(point) = kill else { return run(sandbox.renew_command(&words, &[])) };
            sandbox
                .amend_config(|config| config["docker"] = json!({ "host": self.traps.engine() }));
            let killed = self.traps.run_with_fault(sandbox, &words, point);
            sandbox.amend_config(|config| config["docker"] = json!({}));
            killed.output
        });
        let Output { code, stdout, stderr, .. } = &output;
        let until = kill.map(|point| format!(", until {point}")).unwrap_or_default();
        self.transcript += &format!("$ renew {line}{until}\n{stderr}{stdout}(exit code {code})\n");
        output
    }

    /// Runs a command to its end, and gives the consent that it asks for.
    fn with_consent(&mut self, line: &str, kill: Option<Point>) -> Checked<Output> {
        if kill.is_some() {
            self.renew(line, kill);
        }
        let output = self.renew(line, None);
        let said = format!("{}{}", output.stderr, output.stdout);
        if !said.contains("renew accept app") {
            return Ok(output);
        }
        self.require(!said.contains("revert that"), "nobody is told to revert a revert")?;
        self.require(!self.good.git_wins || !said.contains(CONFIG), "git wins without a consent")?;
        self.renew("accept app", None);
        if kill.is_some() {
            self.renew(line, kill);
        }
        Ok(self.renew(line, None))
    }

    fn deploy(&mut self, next: Declared, kill: Option<Point>) -> Checked {
        next.push(&self.sandbox);
        self.good = next;
        let code = self.with_consent("sync", kill)?.code;
        let runs = loaded(&self.sandbox).is_some_and(|(version, settings)| {
            version == next.version && settings.contains(&format!("level {}", next.level))
        });
        self.require(code == 0 && runs, "a good commit runs")?;
        let db = fs::read_to_string(self.sandbox.host.join("data/db")).unwrap_or_default();
        self.require(db.lines().skip(1).eq(&self.rows), "no row is lost")
    }

    fn fail(&mut self, next: Declared, kill: Option<Point>) -> Checked {
        next.push(&self.sandbox);
        let code = self.with_consent("sync", kill)?.code;
        self.require(code != 0, "a bad version is not called well")
    }

    fn undo(&mut self, next: Declared, kill: Option<Point>) -> Checked {
        let release = self.sandbox.record()["release"].clone();
        self.deploy(next, None)?;
        self.with_consent(&format!("rollback app --to {release}"), kill).map(|_| ())
    }

    /// Does what the owner would do next. A clean rollback needs only the end of its hold, and any other
    /// gets a fix that knows the migrated schema.
    fn go_on(&mut self, is_clean: bool) -> Checked {
        self.renew("follow app", None);
        if is_clean {
            return self.deploy(self.good, None);
        }
        let _ = fs::remove_file(self.sandbox.host.join("conf/extra"));
        self.count += 1;
        let count = self.count;
        self.deploy(Declared { version: count, schema: count, level: count, ..self.good }, None)
    }
}
