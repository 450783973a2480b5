//! Random histories of pushes, commands and kills on a random stack, while a customer keeps a ledger.
//! `make histories` runs more of them. Only every fifth seed has settings for its data; the others go by
//! the defaults.

mod openings;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use serde_json::{Value, json};

use super::shop::{
    Intruder, Intrusion, Rows, Shop, advice, db, migration, queue, queue_worker, sick, till, with,
};
use crate::chaos::{Point, Traps};
use crate::crossings::generator::{self, Breach, Checked, Stage};
use crate::no_harm::comparison::eventually;
use crate::support::{Output, Random, label, needs, text};
use openings::{Failure, OPENINGS, Opening, Part};

const STEPS: usize = 8;

#[derive(Debug, Clone, Copy)]
enum Step {
    /// A new image, whose tag has this end.
    Push(&'static str),
    Revert,
    Command(&'static str),
}

/// The tag of each image that can change.
type Tags = BTreeMap<&'static str, String>;

struct History {
    traps: Traps,
    shop: Shop,
    random: Random,
    parts: BTreeSet<Part>,
    opening: Option<Opening>,
    has_settings: bool,
    commits: Vec<Tags>,
    /// The rows that were out of the data after the last step.
    missing: Rows,
    discarded: Rows,
    /// True from a command that restores data until a run has finished it.
    is_restore_ordered: bool,
    /// True from a kill until the end of a whole run.
    is_cut_off: bool,
    worked: bool,
    log: String,
}

/// Leaves all that bears on data to the defaults.
fn unwrite(settings: &mut Value) {
    for name in ["snapshot", "on_failure", "heal", "update_order", "drain"] {
        settings[name] = Value::Null;
    }
}

impl History {
    fn draw(seed: u64) -> Option<History> {
        use Part::{
            Database, DatabasePort, Direct, Exporter, FrontEnd, Migration, Proxy, StartFirst,
            Tunnel, Uploads, Variable, Worker,
        };
        let mut random = Random(seed);
        let entrance = random.of(&[Direct, Proxy, FrontEnd, Tunnel, Tunnel]);
        // Half of the seeds have none, and 0 is one of those.
        let turn = seed.wrapping_sub(1) % (2 * OPENINGS.len() as u64);
        let opening = OPENINGS.get(usize::try_from(turn).expect("a small number")).copied();
        let (needs, lacks) = opening.map(|it| (it.needs, it.lacks)).unwrap_or_default();
        let entrance = needs.iter().all(|part| *part > Tunnel).then_some(entrance);
        let chances = [
            (Database, 7),
            (DatabasePort, 2),
            (Migration, 4),
            (Worker, 5),
            (Exporter, 6),
            (Uploads, 3),
            (Variable, 4),
            (StartFirst, 2),
        ];
        let mut parts: BTreeSet<Part> = chances
            .into_iter()
            .filter(|(part, tenths)| random.below(10) < *tenths && !lacks.contains(part))
            .map(|(it, _)| it)
            .chain(entrance)
            .chain(needs.iter().copied())
            .collect();
        if !parts.contains(&Database) {
            parts.retain(|part| *part < Database);
        }
        let mut settings = json!({
            "snapshot": if parts.contains(&Uploads) { vec!["./data", "./uploads"] } else { vec!["./data"] },
            "on_failure": random.of(&["auto", "auto", "auto", "keep"]),
            "heal": random.of(&["all", "crashed"]),
            "verify": { "timeout": "40s", "soak": "0s" },
            "update_order": if parts.contains(&StartFirst) { "start_first" } else { "together" },
            "drain": "0s",
            "env_file": "shop.env",
        });
        if !seed.is_multiple_of(5) {
            parts.remove(&StartFirst);
            unwrite(&mut settings);
        }
        History::open_with(parts, settings, opening)
    }

    fn open_with(
        parts: BTreeSet<Part>,
        settings: Value,
        opening: Option<Opening>,
    ) -> Option<History> {
        use Part::{Database, Exporter, Worker};
        let log = format!("{parts:?} {settings}\n");
        let has_settings = !settings["snapshot"].is_null();
        let shop = Shop::open(settings)?;
        shop.sandbox.write("shop.env", "");
        let traps = Traps::install(&shop.sandbox, None);
        shop.sandbox.amend_config(|config| config["docker"] = json!({ "host": traps.engine() }));
        let names = [(Database, "db"), (Worker, "worker"), (Exporter, "exporter")].into_iter();
        let names =
            names.filter(|(part, _)| parts.contains(part)).map(|(_, name)| name).chain(["web"]);
        let commits = vec![names.map(|name| (name, "1".to_owned())).collect()];
        let (missing, discarded, is_restore_ordered, is_cut_off, worked) = Default::default();
        Some(History {
            traps,
            shop,
            random: Random(0),
            parts,
            opening,
            has_settings,
            commits,
            missing,
            discarded,
            is_restore_ordered,
            is_cut_off,
            worked,
            log,
        })
    }

    fn stack(&self, tags: &Tags) -> Value {
        let image = |name| format!("{name}:{}", tags[name]);
        let mut stack = json!({ "web": self.shop.web_with_data(&tags["web"]) });
        for part in &self.parts {
            match part {
                Part::Proxy => stack["entrance"] = self.shop.front_end("nginx:1", "web"),
                Part::FrontEnd => stack["entrance"] = self.shop.front_end("front:1", "web"),
                Part::Tunnel => stack["entrance"] = self.shop.tunnel("web"),
                Part::Direct | Part::Variable | Part::StartFirst => {}
                Part::Database => {
                    (stack["db"], stack["web"]) = (db(&tags["db"]), self.shop.web(&tags["web"]))
                }
                Part::DatabasePort => stack["db"]["ports"] = json!(["127.0.0.1::80"]),
                Part::Migration => {
                    stack["migrate"] = migration(&image("web"));
                    stack["web"]["command"] = json!(["till", "check", "listen"]);
                    stack["web"]["depends_on"]["migrate"] =
                        json!({ "condition": "service_completed_successfully" });
                }
                Part::Worker => {
                    (stack["worker"], stack["queue"]) = (queue_worker(&image("worker")), queue())
                }
                Part::Exporter => {
                    let tie = json!({ "environment": { "UPSTREAM": self.owner() } });
                    stack["exporter"] = with(till(&image("exporter"), &[]), tie);
                }
                Part::Uploads => stack["web"]["volumes"] = json!(["./uploads:/uploads"]),
            }
        }
        // Such a `web` gets no snapshot, so its old version has to work on the new schema.
        if self.parts.is_superset(&[Part::StartFirst, Part::Database].into()) {
            let steps = stack["web"]["command"].as_array_mut().expect("its steps");
            steps.retain(|step| step != "check");
        }
        if tags["web"].ends_with("-sick") {
            stack["web"] = sick(stack["web"].take());
        }
        if !stack["entrance"].is_null() {
            stack["web"]["ports"] = json!([]);
        }
        stack
    }

    fn push(&mut self, tags: Tags) {
        writeln!(self.log, "== push {tags:?}").expect("a string");
        self.shop.push(&self.stack(&tags));
        self.commits.push(tags);
    }

    fn add_variable(&mut self) {
        if self.parts.contains(&Part::Variable) {
            writeln!(self.log, "== a new variable").expect("a string");
            self.shop.sandbox.write("shop.env", &format!("SINCE_{}=1\n", self.commits.len()));
        }
    }

    fn fail_first(&mut self, opening: Opening) -> Checked {
        if opening.needs.contains(&Part::Variable) {
            self.add_variable();
        }
        match opening.failure {
            Failure::Of(tags) => self.deploy(tags).map(drop),
            Failure::Beside(intruder) => self.fail_beside(intruder, None),
        }
    }

    /// Pushes some `new` tags, and syncs.
    fn deploy(&mut self, new: &[(&'static str, &str)]) -> Checked<Output> {
        let mut tags = self.commits[self.commits.len() - 1].clone();
        tags.extend(new.iter().map(|(name, tag)| (*name, (*tag).to_owned())));
        self.push(tags);
        self.run("sync", None)
    }

    /// Draws a step that suits the state of the shop, and makes its push. Returns its command.
    fn draw_step(&mut self) -> &'static str {
        use Step::{Command, Push, Revert};
        let (status, mut tags) = (self.shop.status(), self.commits[self.commits.len() - 1].clone());
        let mut steps =
            ["", "", "", "", "-brittle", "-brittle", "-brittle", "-bad"].map(Push).to_vec();
        steps.extend((self.commits.len() > 2).then_some([Revert; 2]).into_iter().flatten());
        steps.extend(
            ["rollback app", "rollback app --with-data"].repeat(2).into_iter().map(Command),
        );
        steps.extend(
            ["follow app", "pause app", "retry app", "discard app", "restore app"].map(Command),
        );
        for (key, line) in [("paused", "resume app"), ("held", "follow app")] {
            steps.extend(
                (!status[key].is_null()).then_some([Command(line); 14]).into_iter().flatten(),
            );
        }
        match self.random.of(&steps) {
            Command(line) => line,
            Revert => {
                self.push(self.commits[self.commits.len() - 2].clone());
                "sync"
            }
            Push(end) => {
                let (version, names) =
                    (self.commits.len(), Vec::from_iter(tags.keys().copied().chain(["web"])));
                for tag in tags.values_mut() {
                    if self.random.below(4) < if tag.contains('-') { 3 } else { 1 } {
                        *tag = version.to_string();
                    }
                }
                tags.insert(self.random.of(&names), format!("{version}{end}"));
                if self.random.below(2) == 0 {
                    self.add_variable();
                }
                self.push(tags);
                "sync"
            }
        }
    }

    /// Pushes a `web` that migrates and never listens, while somebody else writes a row.
    fn fail_beside(&mut self, by: Intruder, kill: Option<Point>) -> Checked {
        // Its schema has to differ from that of each earlier version.
        let (mut tags, version) =
            (self.commits[self.commits.len() - 1].clone(), self.commits.len() + 1);
        tags.insert("web", format!("{version}-stuck"));
        self.push(tags);
        writeln!(self.log, "== {by:?} writes meanwhile").expect("a string");
        let (History { shop, .. }, owner) = (&*self, self.owner());
        let output =
            shop.with_intrusion(Intrusion { by, owner, version }, || self.type_in("sync", kill));
        self.judge("sync", kill, output).map(drop)
    }

    /// The compose service that has the rows.
    fn owner(&self) -> &'static str {
        if self.parts.contains(&Part::Database) { "db" } else { "web" }
    }

    /// Stops the shop, empties its data, and unpacks a backup, while cron runs renew in between.
    fn restore_by_hand(&mut self, kill: Option<Point>) -> Checked {
        let History { shop, traps, .. } = &*self;
        let owner = self.owner();
        let mut stopped = Vec::from_iter(self.running().into_iter().map(|[name, ..]| name));
        stopped.sort_by_key(|name| name != owner);
        let docker = |verb: &str| {
            let ids = stopped.iter().flat_map(|name| shop.sandbox.ids().remove(name)).flatten();
            shop.sandbox.docker([verb.to_owned()].into_iter().chain(ids));
        };
        let in_data = |script: &str| {
            let script = format!("cd {}/data && {script}", shop.sandbox.id);
            shop.sandbox.renew_by_shell(&script, []).expect(0).stdout
        };
        docker("stop");
        in_data("tar -cf ../../backup.tar . && rm -f ./*");
        kill.map(|point| traps.run_with_fault(&shop.sandbox, &["sync"], point));
        let output = shop.renew("sync");
        let is_alone = in_data("ls").is_empty() && self.running().iter().all(|it| it[0] != owner);
        in_data("tar -xf ../../backup.tar");
        docker("start");
        eventually(|| shop.try_order().is_some());
        writeln!(self.log, "== a restore by hand\n{output}").expect("a string");
        self.check(is_alone, "nothing may start on data that is being restored", "")?;
        self.run("sync", None).map(drop)
    }

    fn check(&self, holds: bool, promise: &'static str, about: &str) -> Checked {
        if holds {
            Ok(())
        } else {
            Err(Breach { promise, evidence: format!("{}{about}", self.log) })
        }
    }

    /// Runs a command, and checks all that has to be true after it.
    fn run(&mut self, line: &str, kill: Option<Point>) -> Checked<Output> {
        let output = self.type_in(line, kill);
        self.judge(line, kill, output)
    }

    /// Runs a command while the customer orders.
    fn type_in(&self, line: &str, kill: Option<Point>) -> Output {
        let History { shop, traps, .. } = self;
        shop.with_customer(|| match kill {
            Some(point) => {
                traps.run_with_fault(&shop.sandbox, &Vec::from_iter(line.split(' ')), point).output
            }
            None => shop.renew(line),
        })
    }

    fn judge(&mut self, line: &str, kill: Option<Point>, output: Output) -> Checked<Output> {
        let (Output { code, stdout, stderr, .. }, status) = (&output, self.shop.status());
        let kill = kill.map(|point| point.to_string()).unwrap_or_default();
        write!(self.log, "== {line} {kill}: exit {code}\n{stderr}{stdout}").expect("a string");
        let has_run = status["paused"].is_null()
            && *code != 1
            && !["discard app", "resume app"].contains(&line);
        self.is_cut_off = *code == 137 || self.is_cut_off && !has_run;
        self.is_restore_ordered |= line.contains("--with-data") || line.starts_with("restore");
        if line == "discard app" {
            self.discarded.extend(self.missing.clone());
        }
        self.check_rows()?;
        if !self.is_cut_off {
            self.is_restore_ordered &= status["order"]["with_data"] == true;
            self.check_images(&status)?;
            self.check_service(&output)?;
        }
        Ok(output)
    }

    /// The name, image id and image of each container that runs.
    fn running(&self) -> Vec<[String; 3]> {
        let running =
            self.shop.sandbox.containers().into_iter().filter(|it| it["State"]["Running"] == true);
        let describe = |it: Value| {
            let image = label(&it, "version").and_then(|version| version.split(' ').next());
            [label(&it, "com.docker.compose.service"), it["Image"].as_str(), image]
                .map(|it| it.expect("a text").to_owned())
        };
        running.map(describe).collect()
    }

    fn check_rows(&mut self) -> Checked {
        let missing = self.shop.missing();
        let lost = &(&missing - &self.shop.in_copies()) - &self.discarded;
        self.check(
            lost.is_empty(),
            "each row must be in the data or a copy",
            &format!("{lost:?}"),
        )?;
        let removed = Vec::from_iter(missing.difference(&self.missing));
        self.check(
            removed.is_empty() || self.is_restore_ordered,
            "an automatic restore must remove no confirmed row",
            &format!("{removed:?}"),
        )?;
        self.missing = missing;
        Ok(())
    }

    fn check_images(&self, status: &Value) -> Checked {
        for [name, id, image] in self.running() {
            let mut named = status["images"].as_array().into_iter().flatten();
            let is_it = |it: &Value| it["compose_service"] == name && text(it, "/running") == id;
            self.check(named.any(is_it), "status must name the images that run", &image)?;
        }
        Ok(())
    }

    /// A shop that no longer works has to come with advice, and a restore that is offered has to help.
    fn check_service(&mut self, output: &Output) -> Checked {
        let works = (0..3).any(|_| self.shop.try_order().is_some());
        if !std::mem::replace(&mut self.worked, works) || works {
            return Ok(());
        }
        let way_back = ["--with-data", "restore", "rollback"]
            .into_iter()
            .find_map(|word| advice(output, word));
        let Some(line) = way_back.filter(|_| output.code != 0) else {
            return self.check(false, "an outage must come with advice", "");
        };
        if self.random.below(2) == 0 {
            self.run(&line, None)?;
            self.check(self.worked, "the advice must help", &line)?;
        }
        Ok(())
    }
}

impl Stage for History {
    const NAME: &str = "data";
    const N_EFFECTS: usize = 20;
    /// A version that serves and crashes, a worker with a queue, `docker exec`, and a job.
    const SAMPLE: &[u64] = &[1, 2, 3, 4];

    /// The seed of a step, whose choices depend on the state of the shop.
    type Step = u64;

    fn draw_steps(seed: u64) -> Vec<u64> {
        let mut random = Random(seed);
        (0..STEPS).map(|_| random.below(1_000_000) as u64).collect()
    }

    fn open(seed: u64) -> Option<History> {
        History::draw(seed)
    }

    fn begin(&mut self) -> Checked {
        self.push(self.commits[0].clone());
        self.run("sync", None)?.expect(0);
        self.opening.map_or(Ok(()), |opening| self.fail_first(opening))
    }

    fn take(&mut self, seed: u64, kill: Option<Point>) -> Checked {
        if seed.is_multiple_of(6) && !self.has_settings && self.worked && !self.is_cut_off {
            return self.restore_by_hand(kill);
        }
        self.random = Random(seed);
        if seed.is_multiple_of(5) && !self.has_settings && self.worked && !self.is_cut_off {
            let by = self.random.of(&[Intruder::Exec, Intruder::Job]);
            return self.fail_beside(by, kill);
        }
        let line = self.draw_step();
        self.run(line, kill.filter(|_| line != "discard app"))?;
        if line == "resume app" || self.is_cut_off && self.random.below(2) == 0 {
            self.run("sync", None)?;
        }
        Ok(())
    }

    fn end(&mut self) -> Checked {
        self.push(self.commits[0].keys().map(|name| (*name, "99".to_owned())).collect());
        self.run("resume app", None)?;
        // The first run after a kill may only finish a restore.
        if self.is_cut_off {
            self.run("sync", None)?;
        }
        let code = self.run("follow app", None)?.code;
        let fixed = self.running().into_iter().filter(|[.., image]| image.ends_with(":99")).count();
        self.check(code == 0 && self.worked && fixed == self.commits[0].len(), "a fix must run", "")
    }
}

#[test]
fn no_history_loses_a_confirmed_write() {
    generator::assert_promises::<History>();
}

#[test]
fn a_snapshot_from_beside_an_earlier_failure_is_offered() {
    use Part::{Database, Exporter, FrontEnd, Migration, Variable};
    let parts = [FrontEnd, Exporter, Variable, Database, Migration].into();
    let verify = json!({ "timeout": "40s", "soak": "0s" });
    let settings = json!({ "snapshot": ["./data"], "on_failure": "keep", "verify": verify });
    let Some(mut history) = History::open_with(parts, settings, None) else { return };
    if !needs::root() {
        return;
    }
    let mut live = || {
        history.begin()?;
        history.deploy(&[("web", "2"), ("exporter", "2-bad")])?.expect(2);
        let output = history.deploy(&[("web", "3-bad")])?.expect(2);
        let offer = advice(&output, "restore app --copy");
        history.check(offer.is_some(), "the snapshot must be offered", "")?;
        history.run(&offer.unwrap_or_default(), None)?;
        history.check(history.worked, "the advice must help", "")?;
        history.end()
    };
    if let Err(Breach { promise, evidence }) = live() {
        panic!("{evidence}\n{promise}");
    }
}
