//! Random histories of containers that hang. Each outage that nothing silences is told once, and so is its end.
//! No such notice comes without an outage, and none causes an action.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde_json::json;

use super::sick_host::{STACKS, SickHost, stack};
use crate::chaos::{Point, Source, Traps};
use crate::crossings::generator::{self, Breach, Checked, Stage};
use crate::support::Random;

#[test]
fn each_outage_is_told_once() {
    generator::assert_promises::<World>();
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    /// This and the next four begin their state, or end it.
    Web,
    Worker,
    Pause,
    Stop,
    Acknowledge,
    Deploy,
    /// Time passes.
    Later,
}

const KINDS: &[Kind] = {
    use Kind::*;
    &[Web, Web, Web, Worker, Pause, Stop, Acknowledge, Deploy, Later, Later]
};

#[derive(Clone, Copy)]
struct Step(Kind, usize);

/// What the people of a stack know.
#[derive(Default)]
struct Known {
    hung: BTreeSet<&'static str>,
    is_paused: bool,
    is_acknowledged: bool,
    /// True from the notice of an outage until that of its end.
    is_told: bool,
    version: u32,
}

struct World {
    host: SickHost,
    traps: Traps,
    known: [Known; 2],
    n_read: usize,
    /// True after a kill, which may repeat a notice rather than lose it.
    may_repeat: bool,
    transcript: String,
}

impl Stage for World {
    const NAME: &str = "reporting";
    const N_EFFECTS: usize = 3;

    type Step = Step;

    fn draw_steps(seed: u64) -> Vec<Step> {
        let mut random = Random(seed);
        (0..14).map(|_| Step(random.of(KINDS), random.of(&[0, 0, 0, 1]))).collect()
    }

    fn open(_: u64) -> Option<World> {
        let host = SickHost::open()?;
        let (traps, known) = (Traps::install(&host.sandbox, None), Default::default());
        Some(World { host, traps, known, n_read: 0, may_repeat: false, transcript: String::new() })
    }

    fn begin(&mut self) -> Checked {
        self.later()
    }

    fn take(&mut self, step: Step, kill: Option<Point>) -> Checked {
        self.transcript += &format!("== {step}\n");
        self.act(step);
        if let Some(point) = kill {
            self.sync_until(point)?;
        }
        let synced = self.host.sandbox.renew(["sync"]);
        self.transcript += &synced.stdout;
        self.check(synced.code == 0, "no outage may change the exit code")?;
        self.read_notices()?;
        if step.0 == Kind::Later || kill.is_some() { self.later() } else { Ok(()) }
    }

    fn end(&mut self) -> Checked {
        self.later()?;
        for (index, name) in STACKS.iter().enumerate() {
            for part in std::mem::take(&mut self.known[index].hung) {
                self.host.set(&format!("{name}-{part}"), "healthy");
            }
            self.host.sandbox.renew(["resume", name]);
            self.known[index].is_paused = false;
        }
        self.host.sandbox.renew(["sync"]);
        self.later()
    }
}

impl World {
    fn act(&mut self, Step(kind, index): Step) {
        let (name, is_stopped) = (STACKS[index], self.is_stopped(index));
        let (host, known) = (&self.host, &mut self.known[index]);
        match kind {
            Kind::Web | Kind::Worker => {
                let part = if kind == Kind::Web { "web" } else { "worker" };
                let hangs = !known.hung.remove(part) && known.hung.insert(part);
                host.set(&format!("{name}-{part}"), if hangs { "unhealthy" } else { "healthy" });
            }
            Kind::Pause if std::mem::take(&mut known.is_paused) => {
                host.sandbox.renew(["resume", name]).expect(0);
            }
            Kind::Pause => {
                host.sandbox.renew(["pause", name, "--for", "1h"]).expect(0);
                known.is_paused = true;
            }
            Kind::Stop => {
                let verb = if is_stopped { "start" } else { "stop" };
                host.sandbox.docker([verb, &host.name(&format!("{name}-db"))]);
            }
            Kind::Acknowledge => {
                known.is_acknowledged ^= true;
                let keys =
                    json!(Vec::from_iter(known.is_acknowledged.then_some("stays_unhealthy")));
                host.sandbox.amend_config(|config| config["services"][index]["acknowledge"] = keys);
            }
            Kind::Deploy => {
                known.version += 1;
                host.push(name, &stack(name, known.version + 1));
            }
            Kind::Later => {}
        }
    }

    /// Kills a sync. One that is killed at a file is a later one, and so may have a notice to store.
    fn sync_until(&mut self, point: Point) -> Checked {
        let is_at_file = point.source != Source::Engine;
        if is_at_file {
            // Compose must not go through that proxy.
            self.host.sandbox.renew(["sync"]);
        }
        let sandbox = &self.host.sandbox;
        let engine = if is_at_file { self.host.later.clone() } else { self.traps.engine() };
        sandbox.amend_config(|config| config["docker"] = json!({ "host": engine }));
        self.may_repeat = self.traps.run_with_fault(sandbox, &["sync"], point).fired;
        sandbox.amend_config(|config| config["docker"] = json!({}));
        self.read_notices()
    }

    /// Lets time pass, after which the owner must know what is true.
    fn later(&mut self) -> Checked {
        self.host.age_recoveries();
        let before = self.starts();
        let synced = self.host.sync_later();
        self.transcript += &format!("-- later\n{}", synced.stdout);
        self.check(synced.code == 0 && self.starts() == before, "a notice must cause no action")?;
        self.read_notices()?;
        self.may_repeat = false;
        for (index, Known { hung, is_paused, is_acknowledged, is_told, .. }) in
            self.known.iter().enumerate()
        {
            self.check(*is_told || !self.is_due(index), "an outage must be told")?;
            let is_over = !is_paused && (hung.is_empty() || *is_acknowledged);
            self.check(!is_told || !is_over, "its end must be told")?;
            let code = self.host.check(STACKS[index]);
            self.check(code == 2 || !self.is_due(index), "the status must agree")?;
            self.check(code == 0 || *is_told && !is_over, "the status must raise no false alarm")?;
        }
        Ok(())
    }

    fn read_notices(&mut self) -> Checked {
        for line in self.host.told().split_off(self.n_read) {
            self.transcript += &format!("{line}\n");
            self.n_read += 1;
            let (index, begins) =
                (usize::from(line.starts_with(STACKS[1])), line.ends_with("failed"));
            let Known { hung, is_acknowledged, is_told, .. } = &self.known[index];
            let is_true =
                if begins { self.is_due(index) } else { hung.is_empty() || *is_acknowledged };
            self.check(is_true, "a notice must be true")?;
            self.check(begins != *is_told || self.may_repeat, "a notice must come once")?;
            self.known[index].is_told = begins;
        }
        Ok(())
    }

    /// Returns true if a stack has an outage that nothing silences.
    fn is_due(&self, index: usize) -> bool {
        let Known { hung, is_paused, is_acknowledged, .. } = &self.known[index];
        !hung.is_empty() && !is_paused && !is_acknowledged && !self.is_stopped(index)
    }

    fn is_stopped(&self, index: usize) -> bool {
        let db = self.host.name(&format!("{}-db", STACKS[index]));
        self.host.sandbox.try_docker(["inspect", "-f", "{{.State.Running}}", &db]).stdout.trim()
            != "true"
    }

    fn starts(&self) -> BTreeSet<String> {
        self.host
            .sandbox
            .containers()
            .iter()
            .map(|it| it["State"]["StartedAt"].to_string())
            .collect()
    }

    fn check(&self, holds: bool, promise: &'static str) -> Checked {
        let evidence = || self.transcript.clone() + &self.host.sandbox.renew(["status"]).stdout;
        if holds { Ok(()) } else { Err(Breach { promise, evidence: evidence() }) }
    }
}

impl FromStr for Step {
    type Err = ();

    fn from_str(name: &str) -> Result<Step, ()> {
        let mut all = KINDS.iter().flat_map(|kind| [Step(*kind, 0), Step(*kind, 1)]);
        all.find(|step| step.to_string() == name).ok_or(())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?}.{}", self.0, self.1)
    }
}
