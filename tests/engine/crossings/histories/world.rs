//! The host of a history, and what its people know: what they have pushed, and which waits they have begun.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use serde_json::Value;

use super::customer::{PAGE, Place};
use super::repository::{Part, Repository, Settings, Version};
use crate::chaos::Traps;
use crate::crossings::ledger::Ledger;
use crate::fixtures::{shell, subnet};
use crate::support::{Output, Sandbox, label, run, text, wait_for};

/// A wait that a person has begun for a whole stack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    Window,
    Pause,
    Hold,
    /// The syncs leave it out, as with a weekly schedule.
    Schedule,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quality {
    Good,
    Broken,
    /// Git names it, and the registry lacks it.
    Missing,
}

/// One start of an `app`, as its program has seen it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Start {
    pub version: Version,
    pub quality: Quality,
    pub settings: Settings,
}

/// What is known of one stack.
#[derive(Default)]
pub struct Known {
    pub waits: BTreeSet<Wait>,
    /// What its commits and hotfixes have declared. A moving tag has no version.
    pub declared: BTreeSet<(Option<Version>, Settings)>,
    /// Its starts, without the failures before the last `retry`.
    pub started: BTreeSet<Start>,
    /// The versions that have run beside `cache`, other than in a hold.
    pub versions_with_cache: BTreeSet<Version>,
    /// True once something may have held `app` alone, while its twin went ahead.
    pub may_be_split: bool,
    pub approved_major: u32,
    /// A spool to which a person has agreed that `app` moves, until it has started there.
    pub accepted_spool: Option<u8>,
    /// The confirmed rows that nobody has given up.
    pub rows: Vec<(Place, String)>,
    /// A good version that has crashed once, and so may have failed its probation.
    pub relapsed: Option<Version>,
    /// The spool and the settings that it had then, until the end of that step.
    pub before_relapse: Option<(u8, Settings)>,
}

pub struct World {
    pub sandbox: Sandbox,
    pub traps: Traps,
    pub git: Repository,
    pub last_commit: String,
    pub known: Vec<Known>,
    /// The images in the order of their pushes, with their names and tags.
    images: Vec<(String, Version, Quality)>,
    ledger: Ledger,
    n_lines_read: usize,
    /// The containers that ran at the last look.
    running: Vec<Value>,
    /// The last start of each container, by its host name.
    starts: BTreeMap<String, Start>,
    /// The steps and commands so far, with their output.
    pub transcript: String,
}

impl World {
    /// A host before its first sync.
    pub fn with(mut git: Repository) -> World {
        let sandbox = Sandbox::open().expect("a sandbox");
        git.subnets = subnet(&sandbox, 0);
        shell(&sandbox, "mkdir -p ledger/cgi-bin data; mkfifo ledger/starts");
        sandbox.write("page", PAGE);
        shell(&sandbox, "install page ledger/cgi-bin/rows");
        sandbox.config(git.stacks.iter().map(|stack| stack.entry()).collect());
        for stack in &git.stacks {
            shell(
                &sandbox,
                &format!("mkdir author/{0} data/{0} data/{0}-spool-0 data/{0}-spool-1", stack.name),
            );
            if stack.has(Part::SharedVariables) {
                shell(&sandbox, &format!("ln -s ../.env author/{}/.env", stack.name));
            }
        }
        let mut world = World {
            transcript: format!("{git:?}\n"),
            traps: Traps::install(&sandbox, None),
            ledger: Ledger::open(&sandbox.root().join("ledger/starts")),
            known: git
                .stacks
                .iter()
                .map(|_| Known { approved_major: 1, ..Known::default() })
                .collect(),
            sandbox,
            git,
            last_commit: String::new(),
            images: Vec::new(),
            n_lines_read: 0,
            running: Vec::new(),
            starts: BTreeMap::new(),
        };
        world.push_image("side:1".to_owned(), world.git.stacks[0].version, Quality::Good);
        for index in 0..world.known.len() {
            world.publish(index, Quality::Good);
        }
        world.push();
        world
    }

    /// Publishes the images of the present version of a stack.
    pub fn publish(&mut self, index: usize, quality: Quality) {
        let stack = self.git.stacks[index].clone();
        if stack.has(Part::Twin) {
            self.push_image(stack.twin_image(), stack.version, Quality::Good);
        }
        if quality != Quality::Missing {
            self.push_image(stack.image(), stack.version, quality);
        }
    }

    fn push_image(&mut self, image: String, version: Version, quality: Quality) {
        if self.images.iter().any(|(name, known, _)| *name == image && *known == version) {
            return;
        }
        self.sandbox.publish_version(&image, &version.to_string());
        self.images.push((image, version, quality));
        if quality == Quality::Broken {
            self.sandbox.write(&format!("ledger/broken-{}", self.images.len()), "");
        }
    }

    /// The version of the image that the sandbox has given this number.
    pub fn image(&self, number: &str) -> (Version, Quality) {
        let (_, version, quality) = self.images[number.parse::<usize>().expect("a number") - 1];
        (version, quality)
    }

    /// What a fresh checkout of a stack would start.
    pub fn target(&self, index: usize) -> Start {
        let stack = &self.git.stacks[index];
        let image = self.images.iter().rfind(|(name, ..)| *name == stack.image());
        let quality = image.map_or(Quality::Missing, |(.., quality)| *quality);
        Start { version: stack.version, quality, settings: stack.settings }
    }

    /// Notes what the stacks declare now.
    pub fn declare(&mut self) {
        for (stack, known) in self.git.stacks.iter().zip(&mut self.known) {
            let version = (!stack.has(Part::MovingTag)).then_some(stack.version);
            known.declared.insert((version, stack.settings));
        }
    }

    pub fn push(&mut self) {
        self.declare();
        shell(&self.sandbox, "rm -f author/*/level-* author/*/live/rows");
        let mut files = self.git.files();
        files.push(("README".to_owned(), self.transcript.len().to_string()));
        let files = Vec::from_iter(files.iter().map(|(path, text)| (path.as_str(), text.as_str())));
        self.last_commit = self.sandbox.commit(&files, "Change the stacks");
    }

    pub fn renew(&mut self, line: &str) -> Output {
        let command = self.sandbox.renew_command(&Vec::from_iter(line.split(' ')), &[]);
        self.typed(&format!("renew {line}"), command)
    }

    /// Runs compose in the folder of a stack.
    pub fn compose(&mut self, index: usize, line: &str) -> Output {
        let name = self.git.stacks[index].name;
        let mut command = Command::new(self.sandbox.real_compose());
        command.current_dir(self.sandbox.host.join(name)).args(line.split(' '));
        self.typed(&format!("cd {name}; docker compose {line}"), command)
    }

    fn typed(&mut self, line: &str, command: Command) -> Output {
        let output = run(command);
        self.note(line, &output);
        output
    }

    /// Adds a command to the transcript.
    pub fn note(&mut self, line: &str, Output { code, stdout, stderr, .. }: &Output) {
        let stdout = if line.ends_with("json") { "" } else { stdout };
        self.transcript += &format!("$ {line}\n{stderr}{stdout}(exit code {code})\n");
    }

    /// Looks at the engine. Returns the starts since the last look, each with the index of its stack.
    pub fn look(&mut self) -> Vec<(usize, Start)> {
        let ledger = wait_for("each stand-in to note its start", 120, || {
            self.running = self.sandbox.containers();
            self.running.retain(|it| it["State"]["Running"] == true);
            let ledger = self.ledger.text();
            let mut apps = self.running.iter().filter(|it| label(it, "level").is_some());
            apps.all(|it| ledger.contains(text(it, "/Config/Hostname"))).then_some(ledger)
        });
        let mut starts = Vec::new();
        for line in ledger.lines().skip(self.n_lines_read) {
            let words = Vec::from_iter(line.split(' '));
            let [host, stack, image, level, token, cached, spool] = words[..] else {
                panic!("{line}")
            };
            let [level, token] = [level, token].map(|it| it.parse().expect("a number"));
            let (version, quality) = self.image(image);
            let start = Start {
                version,
                quality,
                settings: Settings { level, token, has_cache: cached == "true" },
            };
            self.transcript += &format!("{stack}: {start:?}\n");
            self.starts.insert(host.to_owned(), start);
            let index = self.index_of(stack);
            if self.known[index].accepted_spool.take_if(|it| it.to_string() == spool).is_some() {
                self.give_up(index, Place::Spool);
            }
            starts.push((index, start));
        }
        self.n_lines_read += starts.len();
        starts
    }

    pub fn n_starts(&self) -> usize {
        self.ledger.text().lines().count()
    }

    pub fn index_of(&self, stack: &str) -> usize {
        self.git.stacks.iter().position(|it| it.name == stack).expect("a stack")
    }

    /// The running container of a compose service.
    pub fn container(&self, index: usize, compose_service: &str) -> Option<&Value> {
        let end = format!("-{}-{compose_service}-1", self.git.stacks[index].name);
        self.running.iter().find(|it| text(it, "/Name").ends_with(&end))
    }

    /// The `app` of a stack that runs.
    pub fn app(&self, index: usize) -> Option<Start> {
        Some(self.starts[text(self.container(index, "app")?, "/Config/Hostname")])
    }

    /// The spool that the `app` of a stack mounts.
    pub fn spool(&self, index: usize) -> Option<u8> {
        Some(self.container(index, "app")?["Mounts"].to_string().contains("-spool-1").into())
    }

    /// Returns true if a stack takes part in the syncs.
    pub fn has_runs(&self, index: usize) -> bool {
        self.known[index].waits.is_disjoint(&[Wait::Pause, Wait::Schedule].into())
    }
}
