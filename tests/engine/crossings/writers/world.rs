//! The host of a history as it can be seen from outside, and what its people know.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::{Value, json};

use super::repository::{ROLES, Repository, STACKS, Store, path_of};
use crate::chaos::{Point, Traps};
use crate::crossings::ledger::Ledger;
use crate::fixtures::shell;
use crate::support::{Output, Sandbox, label, run, text};

/// A reason, beside those in git, why a stack may run something else than git declares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    Pause,
    Hold,
    /// A container has crashed, and so may have failed its probation.
    Relapse,
}

/// Where a row is kept.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    Store(usize),
    /// The anonymous volume of the compose service with this stack and name.
    Own(usize, String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Container {
    pub id: String,
    pub stack: usize,
    /// The name of its compose service.
    pub name: String,
    pub role: usize,
    pub edition: String,
    pub runs: bool,
    pub started_at: String,
    pub restart: String,
    pub stores: BTreeSet<usize>,
    pub has_anonymous_volume: bool,
    /// The compose services that it depends on.
    pub needs: Vec<String>,
}

pub struct World {
    pub sandbox: Sandbox,
    traps: Traps,
    pub ledger: Ledger,
    pub git: Repository,
    pub commits: Vec<Repository>,
    /// The IDs under `accepted`, by stack. Nobody removes an old one.
    pub accepted: [Vec<String>; 2],
    pub waits: [BTreeSet<Wait>; 2],
    /// The containers at the last look.
    pub containers: Vec<Container>,
    /// Those that a person has removed.
    pub lost: Vec<Container>,
    /// The confirmed rows that nobody has given up.
    pub rows: BTreeSet<(Place, String)>,
    /// The tracked stores that a person has agreed to replace, until that has happened.
    pub consents: BTreeSet<usize>,
    /// The tracked stores that renew has had a reason to save.
    pub saveable: BTreeSet<usize>,
    /// The stores that git has given up while they were written, until they are replaced.
    pub ceded: BTreeSet<usize>,
    n_lines_read: usize,
    /// The steps and commands so far, with their output.
    pub transcript: String,
}

impl World {
    /// A host before its first sync.
    pub fn with(git: Repository) -> Option<World> {
        let sandbox = Sandbox::open()?;
        shell(&sandbox, "mkdir ledger; mkfifo ledger/lives");
        for (name, store) in ROLES.iter().zip(&git.stores) {
            match store {
                Some(Store::Folder) => shell(&sandbox, &format!("mkdir -p data/{name}")),
                Some(Store::Volume) => {
                    shell(&sandbox, &format!("docker volume create SANDBOX-{name}"))
                }
                Some(Store::File(_) | Store::FileInFolder(_)) | None => continue,
            };
        }
        sandbox.publish("side:1");
        sandbox.publish("side:2");
        sandbox.config(git.entries());
        let mut world = World {
            transcript: format!("{git:?}\n"),
            traps: Traps::install(&sandbox, None),
            ledger: Ledger::open(&sandbox.root().join("ledger/lives")),
            sandbox,
            git,
            commits: Vec::new(),
            accepted: Default::default(),
            waits: Default::default(),
            containers: Vec::new(),
            lost: Vec::new(),
            rows: BTreeSet::new(),
            consents: BTreeSet::new(),
            saveable: BTreeSet::new(),
            ceded: BTreeSet::new(),
            n_lines_read: 0,
        };
        world.push();
        Some(world)
    }

    pub fn push(&mut self) {
        if self.commits.last() != Some(&self.git) {
            self.commits.push(self.git.clone());
        }
        let untracked = self.git.placeholders().filter(|(_, it)| !it.is_tracked);
        self.ceded.extend(untracked.map(|(store, _)| store));
        shell(&self.sandbox, "rm -f author/*/*/rows");
        let root = self.sandbox.root().display().to_string();
        let mut files = self.git.files(&self.accepted);
        files.iter_mut().for_each(|(_, text)| *text = text.replace("ROOT", &root));
        files.push(("README".to_owned(), self.transcript.len().to_string()));
        let files = Vec::from_iter(files.iter().map(|(path, text)| (path.as_str(), text.as_str())));
        self.sandbox.commit(&files, "Change the stacks");
    }

    pub fn renew(&mut self, line: &str) -> Output {
        let output = run(self.sandbox.renew_command(&Vec::from_iter(line.split(' ')), &[]));
        self.note(line, &output);
        output
    }

    /// Runs renew through the proxy of the engine, and kills it at `point`.
    pub fn renew_until(&mut self, line: &str, point: Point) {
        let host = self.traps.engine();
        self.sandbox.amend_config(|config| config["docker"] = json!({ "host": host }));
        let run = self.traps.run_with_fault(&self.sandbox, &Vec::from_iter(line.split(' ')), point);
        self.sandbox.amend_config(|config| config["docker"] = json!({}));
        self.note(&format!("{line}, until {point}"), &run.output);
    }

    fn note(&mut self, line: &str, Output { code, stdout, stderr, .. }: &Output) {
        let stdout = if line.ends_with("json") { "" } else { stdout };
        self.transcript += &format!("$ renew {line}\n{stderr}{stdout}(exit code {code})\n");
    }

    /// Looks at the engine, and notes the rows that the ledger has confirmed since the last look.
    pub fn look(&mut self) {
        self.containers = self.sandbox.containers().iter().map(Container::from).collect();
        self.containers.sort_by_key(|it| (it.stack, it.name.clone()));
        for Container { stack, name, edition, runs, restart, .. } in &self.containers {
            let state = if *runs { "runs" } else { "is down" };
            let stack = STACKS[*stack];
            self.transcript += &format!("  {stack}/{name} {state}: {edition}, restart {restart}\n");
        }
        for line in self.ledger.text().lines().skip(self.n_lines_read) {
            let Entry { event, life, stores, .. } = Entry::from(line);
            let row = format!("{event}-{life}");
            self.rows.extend(stores.iter().map(|store| (Place::Store(*store), row.clone())));
            self.transcript += &format!("  ledger: {line}\n");
            self.n_lines_read += 1;
        }
    }

    /// Has a container write a row to each of its places. Returns all the rows that it then finds there, or
    /// `None` if it does not answer.
    pub fn ask(&self, container: &Container, row: &str) -> Option<BTreeSet<(Place, String)>> {
        let files = BTreeMap::from_iter(container.places().into_iter().map(|place| match place {
            Place::Store(store) => (format!("/stores/{store}/rows"), place),
            Place::Own(..) => ("/own/rows".to_owned(), place),
        }));
        let names = Vec::from_iter(files.keys().cloned()).join(" ");
        let script =
            format!("set -e; for f in {names}; do echo {row} >>$f; busybox grep -H . $f; done");
        let answer = self.sandbox.try_docker(["exec", &container.id, "sh", "-c", &script]);
        let rows = answer.stdout.lines().filter_map(|line| line.split_once(':'));
        let rows = rows.filter_map(|(file, row)| Some((files.get(file)?.clone(), row.to_owned())));
        (answer.code == 0).then(|| rows.collect())
    }

    pub fn running(&self) -> impl Iterator<Item = &Container> {
        self.containers.iter().filter(|it| it.runs)
    }

    /// Returns true if git has a compose service for a container.
    pub fn is_declared(&self, container: &Container) -> bool {
        let member = &self.git.members[container.role];
        member.is_declared
            && member.stack == container.stack
            && self.git.name(container.role) == container.name
    }

    /// The content of a tracked store in the working tree.
    pub fn content(&self, store: usize) -> String {
        fs::read_to_string(self.sandbox.host.join(path_of(store))).unwrap_or_default()
    }

    /// The tracked stores that have been written, and for which git has other content than they began with.
    pub fn contested(&self) -> Vec<usize> {
        let mut contested = Vec::new();
        for (store, placeholder) in self.git.placeholders().filter(|(_, it)| it.is_tracked) {
            let content = self.content(store);
            let is_other = !content.starts_with(&placeholder.content());
            if content.lines().count() > 1 && (is_other || self.ceded.contains(&store)) {
                contested.push(store);
            }
        }
        contested
    }

    /// All that the saved commits have had in a tracked store.
    pub fn saved(&self, store: usize) -> String {
        let log =
            ["log", "--patch", "-m", "--glob=refs/renew/saved", "HEAD", "--", &path_of(store)];
        self.sandbox.git(&self.sandbox.host, &log)
    }
}

impl Container {
    pub fn places(&self) -> Vec<Place> {
        let own = self.has_anonymous_volume.then(|| Place::Own(self.stack, self.name.clone()));
        self.stores.iter().map(|store| Place::Store(*store)).chain(own).collect()
    }
}

impl From<&Value> for Container {
    fn from(inspected: &Value) -> Container {
        let labelled = |name| label(inspected, name).unwrap_or_default();
        let mounts = inspected["Mounts"].as_array().into_iter().flatten();
        let targets = Vec::from_iter(mounts.map(|mount| text(mount, "/Destination")));
        let store_at = |target: &&str| target.strip_prefix("/stores/")?[..1].parse().ok();
        let project = labelled("com.docker.compose.project");
        Container {
            id: text(inspected, "/Id").to_owned(),
            stack: STACKS.iter().position(|it| project.ends_with(it)).expect("a stack"),
            name: labelled("com.docker.compose.service").to_owned(),
            role: labelled("role").parse().expect("a role"),
            edition: labelled("edition").to_owned(),
            runs: inspected["State"]["Running"] == true,
            started_at: text(inspected, "/State/StartedAt").to_owned(),
            restart: text(inspected, "/HostConfig/RestartPolicy/Name").to_owned(),
            stores: targets.iter().filter_map(store_at).collect(),
            has_anonymous_volume: targets.contains(&"/own"),
            needs: labelled("needs").split_whitespace().map(str::to_owned).collect(),
        }
    }
}

/// A line of the ledger.
pub struct Entry<'a> {
    /// `start` or `stop`.
    pub event: &'a str,
    /// The same for a start and its stop.
    pub life: &'a str,
    pub role: usize,
    pub stores: BTreeSet<usize>,
}

impl<'a> From<&'a str> for Entry<'a> {
    fn from(line: &'a str) -> Entry<'a> {
        let words = Vec::from_iter(line.split(' '));
        let [event, life, role, ref stores @ ..] = words[..] else { panic!("{line}") };
        let number = |word: &str| word.parse().expect("a number");
        Entry {
            event,
            life,
            role: number(role),
            stores: stores.iter().map(|it| number(it)).collect(),
        }
    }
}
