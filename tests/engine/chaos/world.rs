//! The sandbox in which the matrix runs: its stacks, the change that starts each route, and the running of
//! one point.

mod ceded;
mod data;
mod pushed;
mod rest;

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use self::ceded::{Ceded, WRITTEN};
use self::data::Data;
use super::point::{Point, Route, Source, Victim};
use super::traps::Traps;
use crate::support::{Journal, LoopDisk, Output, Sandbox, text};

/// A commit changes only `web`. It leaves `db` alone, and `cache`, which belongs to another service.
const APP: &str = "\
services:
  db:
    image: IMAGES/db:1
    OTHER_KEYS
    environment: {TOKEN: \"${TOKEN}\"}
  web:
    image: IMAGES/web:IMAGE
    environment: {TOKEN: \"${TOKEN}\", RELEASE: \"TURN\"}
    WEB_KEYS
    volumes: [\"./web.conf:/web.conf:ro\", \"./conf.d:/conf.d:ro\", \"./kept:/kept:ro\"WRITABLE]
";
const SIDE: &str = "services:\n  cache:\n    image: IMAGES/cache:1\n    OTHER_KEYS\n";

/// Whether a commit passes verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Push {
    Good,
    Bad,
}

/// Settings for a private engine, which has no network.
const OTHERS: &str = "network_mode: none\n    restart: unless-stopped";
const GOOD_WEB: &str =
    "network_mode: none\n    command: [\"sleep\", \"100000\"]\n    stop_grace_period: 1s";
/// Lets `web` start first.
const CHECKED: &str =
    "\n    healthcheck: {test: '[ ! -e /draining ]', interval: 500ms, retries: 3, timeout: 30s}";
const BAD_WEB: &str = "network_mode: none\n    command: [\"false\"]";

/// The size of a private engine's disk.
const ENGINE_MEBIBYTES: u64 = 96;

/// The tag of `web` for a commit. The commits alternate between two.
fn image(push: usize) -> usize {
    push % 2 + 1
}

/// The routes with data stop and create the most containers, and would queue at a shared engine.
fn needs_own_engine(route: Route, victim: Victim) -> bool {
    victim.is_engine() || route.has_data()
}

/// A sandbox with running stacks and installed traps.
pub struct World {
    sandbox: Sandbox,
    traps: Traps,
    /// Whether it has a private engine, which may be stopped or killed.
    own_engine: bool,
    /// The disk of the clone and the state, if its power may be cut.
    disk: Option<LoopDisk>,
    /// Whether `web` starts first. Its mounted files then stay those of the first commit.
    starts_first: bool,
    /// The data of `app`, if it has a `snapshot`.
    data: Option<Data>,
    /// The files that leave git and come back, on the routes that have the effects of git.
    ceded: Option<Ceded>,
    /// The numbers of commits and of versions of the env file so far.
    pushes: usize,
    tokens: usize,
    /// The commit of the current release: the last good one.
    current: usize,
    /// The containers by name, as they were before the current point.
    before: BTreeMap<String, String>,
}

/// The outcome of a point that passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// The fault was injected, and the host recovered after this many more runs.
    Recovered(usize),
    /// There was no child process to kill.
    NoVictim,
    /// The run had fewer effects.
    PastLastEffect,
}

impl World {
    /// Creates a settled host for points of this route and victim. Returns `None` without an engine.
    pub fn begin(route: Route, victim: Victim) -> Option<World> {
        let mut sandbox = Sandbox::open()?;
        let own_engine = needs_own_engine(route, victim);
        let disk = if victim == Victim::Power { Some(LoopDisk::under(&sandbox)?) } else { None };
        if own_engine {
            sandbox.on_a_small_engine(ENGINE_MEBIBYTES);
        }
        let traps = Traps::install(&sandbox, own_engine.then(|| sandbox.own_engine()));
        for image in ["db:1", "web:1", "web:2", "cache:1"] {
            sandbox.publish(image);
        }
        let script = format!("#!/bin/sh\nexec '{}'\n", traps.script().display());
        sandbox.commit(&[("script", &script)], "A script");
        if route.has_data() {
            sandbox.commit(&[(".gitignore", "/data/\n")], "Data is not tracked");
        }
        let order = if route.starts_first() { "start_first" } else { "together" };
        let mut config = json!({
            "repo": { "dir": "SANDBOX" },
            "state_dir": "state",
            "docker": { "host": traps.engine() },
            "disk_floor": "0",
            // A short soak: bad commits here fail at once, and thousands of runs wait for it.
            "defaults": { "verify": { "timeout": "20s", "soak": "1300ms" } },
            "services": [
                { "name": "app", "compose_files": ["compose.yaml"], "env_file": "secret.env",
                  "pre_script": "script", "clean_script": "script",
                  "per_service": { "web": { "update_order": order, "drain": "200ms",
                                            "drain_command": ["sh", "-c", ": >/draining"] } } },
                { "name": "side", "compose_files": ["side/compose.yaml"],
                  "compose_project_name": "SANDBOX-side" },
            ],
        });
        if route.has_data() && route != Route::Live {
            config["services"][0]["snapshot"] = json!(["vol", "./data"]);
            traps.wrap_copies();
        }
        sandbox.write("renew.json", &sandbox.fill(&config.to_string()));
        let mut world = World {
            ceded: (!route.starts_first() && !route.has_data()).then(|| Ceded::begin(&sandbox)),
            sandbox,
            traps,
            own_engine,
            disk,
            starts_first: route.starts_first(),
            data: route.has_data().then(|| Data::on(route)),
            pushes: 0,
            tokens: 0,
            current: 0,
            before: BTreeMap::new(),
        };
        world.write_token();
        world.push(Push::Good);
        let output = world.sync();
        assert_eq!(output.code, 0, "{output}");
        world.check_invariants().unwrap_or_else(|why| panic!("{why}\n{output}"));
        Some(world)
    }

    /// Whether points of this route and victim can run here.
    pub fn is_for(&self, route: Route, victim: Victim) -> bool {
        self.own_engine == needs_own_engine(route, victim)
            && self.disk.is_some() == (victim == Victim::Power)
            && self.starts_first == route.starts_first()
            && self.data.as_ref().map(|it| it.is_live)
                == route.has_data().then_some(route == Route::Live)
    }

    /// Causes the drift of the point's route, injects its fault into the next run, and checks the recovery.
    ///
    /// # Errors
    /// What is wrong with the host after two more runs.
    pub fn run(&mut self, point: Point) -> Result<Ended, String> {
        if self.current != self.pushes && !point.route.fails() {
            self.push(Push::Good);
            let output = self.sync();
            self.check_invariants()
                .map_err(|why| format!("after a bad push a good one: {why}\n{output}"))?;
        }
        self.before = self.containers()?;
        self.cause_drift(point.route);
        self.disk.iter().for_each(LoopDisk::settle);
        let faulted = match point.route {
            Route::Push => self.run_push_route(point)?,
            _ => self.traps.sync_with_fault(&self.sandbox, point),
        };
        self.cut_power(point);
        self.edit_again_after(&faulted.output)?;
        let may_stay = self.was_cut_off_before_restore();
        let mut transcript = format!("the run with the fault:\n{}", faulted.output);
        for runs in 1..=2 {
            let is_safe = self.is_served().and_then(|()| self.data_is_whole());
            is_safe.map_err(|why| format!("{why}\n{transcript}"))?;
            self.end_backoff_of_copy();
            let output = self.sync();
            transcript = format!("{transcript}\nrun {runs} after it:\n{output}");
            let checked = self.check_invariants().and_then(|()| self.untouched(point.route));
            match checked.and_then(|()| self.data_is_of_the_release(may_stay)) {
                Ok(()) => {
                    let settled = self.settled().and_then(|()| self.discard());
                    settled.map_err(|why| format!("{why}\n{transcript}"))?;
                    return Ok(match (faulted.fired, faulted.reached) {
                        (true, _) => Ended::Recovered(runs),
                        (false, true) => Ended::NoVictim,
                        (false, false) => Ended::PastLastEffect,
                    });
                }
                Err(why) if runs == 2 => return Err(format!("{why}\n{transcript}")),
                Err(_) => {}
            }
        }
        unreachable!("the second run returns")
    }

    /// Cuts the power where the run has ended, and boots. Every other cut finds the journal committed.
    fn cut_power(&mut self, point: Point) {
        let Some(disk) = &self.disk else { return };
        disk.cut([Journal::AsItIs, Journal::Committed][point.nth % 2]);
        self.sandbox.kill_engine();
        disk.boot();
        self.sandbox.on_a_small_engine(ENGINE_MEBIBYTES);
    }

    /// How many effects of each source a run on this route has.
    pub fn count(&mut self, route: Route) -> Vec<(Source, usize)> {
        self.cause_drift(route);
        let (output, counts) = self.traps.count(&self.sandbox);
        assert_eq!(output.code, self.code(), "{output}");
        self.check_invariants().unwrap_or_else(|why| panic!("{why}\n{output}"));
        counts
    }

    fn cause_drift(&mut self, route: Route) {
        self.write_data();
        match route {
            Route::Change | Route::Overlap | Route::Snapshot => self.push(Push::Good),
            Route::Push => {
                // The remote must not have the commit.
                let before = self.sandbox.author("rev-parse origin/main");
                self.push(Push::Good);
                self.sandbox.author(&format!("push --force origin {before}:main"));
            }
            Route::Rollback | Route::Retreat | Route::Restore | Route::Live => self.push(Push::Bad),
            Route::Rotation => self.write_token(),
            Route::Heal => {
                let [db, web] = ["db", "web"].map(|name| format!("{}-{name}-1", self.sandbox.id));
                self.sandbox.docker(["kill", &db]);
                self.sandbox.docker(["rm", "-f", &web]);
            }
        }
    }

    fn push(&mut self, push: Push) {
        self.pushes += 1;
        if push == Push::Good {
            self.current = self.pushes;
        }
        // `web` has no restart policy, so only renew starts it after an engine restart. The engine starts
        // the others.
        let (web_keys, how) = match (push, self.own_engine) {
            (Push::Bad, false) => ("command: [\"false\"]", "init: false"),
            (Push::Good, false) => ("init: false", "init: false"),
            (Push::Bad, true) => (BAD_WEB, OTHERS),
            (Push::Good, true) => (GOOD_WEB, OTHERS),
        };
        let turn = self.pushes.to_string();
        let image = format!("web:{}", image(self.pushes));
        let app = APP.replace("web:IMAGE", &image).replace("TURN", &turn);
        let web_keys = format!("{web_keys}{}", if self.starts_first { CHECKED } else { "" });
        let app = app.replace("WEB_KEYS", &web_keys).replace("OTHER_KEYS", how);
        let writable = self.ceded.as_ref().map(|_| format!(", ./{WRITTEN}:/{WRITTEN}"));
        let app = app.replace("WRITABLE", &writable.unwrap_or_default());
        let app = if self.data.is_some() { self.stack_with_data(push) } else { app };
        let mounted = self.mounted(self.pushes);
        // Remove the files of the previous commit, or each commit would have more effects than the last.
        for folder in ["notes", "conf.d"] {
            let _ = fs::remove_dir_all(self.sandbox.root().join("author").join(folder));
        }
        if let Some(ceded) = &mut self.ceded {
            ceded.draft(&self.sandbox, self.pushes, push);
        }
        let files = [
            ("compose.yaml", app.as_str()),
            ("web.conf", &format!("release {mounted}\n")),
            ("side/compose.yaml", &SIDE.replace("OTHER_KEYS", how)),
            // Each commit adds new files.
            (&format!("notes/{turn}"), "Nobody uses it.\n"),
            (&format!("conf.d/{mounted}"), "Everybody of app does.\n"),
        ];
        self.sandbox.commit(&files, &format!("Release {turn}"));
    }

    /// The number in the mounted files of a commit.
    fn mounted(&self, push: usize) -> usize {
        if self.starts_first { 1 } else { push }
    }

    /// Checks that a `web` which starts first has a healthy container, unless its engine has ended.
    fn is_served(&self) -> Result<(), String> {
        let states = || self.sandbox.inspect("web").into_iter().map(|one| one["State"].clone());
        let serves =
            |state: Value| state["Running"] == true && state["Health"]["Status"] == "healthy";
        match !self.starts_first || self.own_engine || states().any(serves) {
            true => Ok(()),
            false => Err(format!("no container of web serves: {:?}", states().collect::<Vec<_>>())),
        }
    }

    /// The exit code of a run that has nothing to do: 2 while the target is quarantined.
    fn code(&self) -> i32 {
        if self.current == self.pushes { 0 } else { 2 }
    }

    fn write_token(&mut self) {
        self.tokens += 1;
        self.sandbox.write("secret.env", &format!("TOKEN=token-{}\n", self.tokens));
    }

    fn sync(&self) -> Output {
        self.sandbox.renew(["sync"])
    }

    /// Checks that a further run finds nothing to do.
    fn settled(&self) -> Result<(), String> {
        let before = self.containers()?;
        self.sandbox.forget_started();
        let output = self.sync();
        let started = self.sandbox.started();
        let quiet = self.code() == 2 || output.stdout.is_empty() && output.stderr.is_empty();
        if output.code != self.code()
            || !quiet
            || !started.is_empty()
            || self.containers()? != before
        {
            return Err(format!("it is not settled: {started:#?}\n{output}"));
        }
        Ok(())
    }

    /// The id and start time of each container by name, which show a replacement and a restart.
    fn containers(&self) -> Result<BTreeMap<String, String>, String> {
        let pairs = self.sandbox.containers().into_iter().map(|one| {
            let facts = [text(&one, "/Id"), text(&one, "/State/StartedAt")].join(" ");
            (text(&one, "/Name").trim_start_matches('/').to_owned(), facts)
        });
        Ok(pairs.collect())
    }

    /// Checks that the containers which the route does not affect still run as before.
    fn untouched(&self, route: Route) -> Result<(), String> {
        let after = self.containers()?;
        let id = &self.sandbox.id;
        let mut names = vec![format!("{id}-side-cache-1")];
        if !matches!(route, Route::Rotation | Route::Heal) && !route.has_data() {
            names.push(format!("{id}-db-1"));
        }
        if route == Route::Retreat {
            names.push(format!("{id}-web-1"));
        }
        for name in names {
            // A container stops with its engine. It may be restarted then, but not replaced.
            let known = |facts: &String| match self.own_engine {
                true => facts.split(' ').next().map(str::to_owned),
                false => Some(facts.clone()),
            };
            let (before, after) =
                (self.before.get(&name).and_then(known), after.get(&name).and_then(known));
            if before != after {
                return Err(format!("{name} was touched: {before:?} became {after:?}"));
            }
        }
        // A container that had only stopped is started, not replaced.
        let db = format!("{id}-db-1");
        let [was, is] = [self.before.get(&db), after.get(&db)]
            .map(|facts| facts.and_then(|facts| facts.split_once(' ')).map(|(id, _)| id));
        if matches!(route, Route::Heal | Route::Snapshot) && was != is {
            return Err(format!("{db} was replaced: {was:?} became {is:?}"));
        }
        Ok(())
    }
}
