//! Random rounds in which Traefik and two apps change together, under the daemon and under `sync`.
//! Real requests are the judge: once all is quiet, no site is dead under green, and no good round
//! was undone or has waited out a timeout. With an even seed, the apps have a login in a stack of its own.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::crossings::search::seeds;
use crate::sites::rounds::{LOGIN, Network, PATIENCE, PROXY, Rounds, Runner, doomed};
use crate::support::Random;

/// One sorts before the proxy, and one after it.
const APPS: [&str; 2] = ["blog", "shop"];
const N_ROUNDS: u16 = 2;

#[derive(Clone, Copy, Debug)]
enum Round {
    /// All stacks get a new image and nothing else. One of them may be bad.
    Images(Delivery, Option<&'static str>),
    /// The entrypoint gets another name, so neither side works without the other.
    Entrypoint,
    /// All stacks change more than their images, and this one gets a bad image too.
    BadBesideMore(&'static str),
    /// An app gets a wrong route, and a fix while renew waits for its site.
    FixInWait(&'static str, Fix),
    /// An app gets a wrong route that is not rolled back, and then another wrong one.
    WrongFix(&'static str),
    MoveProxy(Fix),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Delivery {
    OneCommit,
    Commits,
    MovedTags,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fix {
    Right,
    Wrong,
}

/// Draws a round for `all` stacks.
fn draw(random: &mut Random, network: Network, all: &[&'static str]) -> Round {
    use Delivery::*;
    let (app, any, fix) = (random.of(&APPS), random.of(all), random.of(&[Fix::Right, Fix::Wrong]));
    let delivery = random.of(&[OneCommit, Commits, MovedTags]);
    let rounds = [
        Round::Images(delivery, None),
        Round::Images(delivery, Some(if any == LOGIN { LOGIN } else { PROXY })),
        Round::Images(delivery, Some(app)),
        Round::Entrypoint,
        Round::BadBesideMore(any),
        Round::FixInWait(app, fix),
        Round::WrongFix(app),
        // The network of a project cannot go while the apps are in it.
        if network == Network::ByHand { Round::MoveProxy(fix) } else { Round::Entrypoint },
    ];
    match random.of(&rounds) {
        Round::Entrypoint if any == LOGIN => Round::Images(delivery, Some(LOGIN)),
        round => round,
    }
}

struct History {
    rounds: Rounds,
    random: Random,
    /// Makes each tag, mark and name a new one.
    number: u16,
}

impl History {
    fn all(&self) -> Vec<&'static str> {
        self.rounds.stacks.keys().copied().collect()
    }

    fn next(&mut self) -> u16 {
        self.number += 1;
        self.number
    }

    #[allow(clippy::disallowed_methods, reason = "a stopwatch")]
    fn live(&mut self, round: Round) {
        self.rounds.host.await_routes();
        let (n_alarms, stopwatch) = (self.rounds.host.n_alarms(), Instant::now());
        let is_good = match round {
            Round::Images(delivery, bad) => self.update_images(delivery, bad),
            Round::Entrypoint => self.rename_entrypoint(),
            Round::BadBesideMore(bad) => self.change_more(bad),
            Round::FixInWait(app, fix) => self.fix_in_wait(app, fix),
            Round::WrongFix(app) => self.fix_wrongly(app),
            Round::MoveProxy(fix) => self.move_proxy(fix),
        };
        assert!(stopwatch.elapsed() < PATIENCE, "{round:?} has waited out a timeout");
        self.judge_colours();
        if is_good {
            assert_eq!(self.rounds.host.n_alarms(), n_alarms, "{:#?}", self.rounds.host.messages());
        } else {
            self.repair();
        }
        APPS.iter().for_each(|name| self.rounds.host.serves(name, 200));
        self.rounds.host.sandbox.renew(["wait", "--timeout", "2m"]).expect(0);
        assert_eq!(self.rounds.red(), [""; 0], "all is well after {round:?}");
    }

    fn judge_colours(&self) {
        let (dead, red) = (self.rounds.dead(), self.rounds.red());
        for name in dead {
            let messages = self.rounds.host.messages();
            assert!(red.iter().any(|it| it == name), "{name} is dead under green: {messages:#?}");
            self.rounds.host.sandbox.renew(["wait", name, "--timeout", "2m"]).expect(2);
        }
    }

    /// Gives all stacks a good image and the right routes.
    fn repair(&mut self) {
        let (tag, entrypoint) = (self.next(), self.rounds.stacks[PROXY].entrypoint.clone());
        for name in self.all() {
            let stack = self.rounds.stack(name);
            (stack.tag, stack.entrypoint, stack.settings) = (tag, entrypoint.clone(), Value::Null);
            self.rounds.publish_good(name);
        }
        self.rounds.deploy();
        // A lost site is asked only once in a run, and Traefik may have been slower than that.
        APPS.iter().for_each(|name| self.rounds.host.serves(name, 200));
        self.rounds.deploy();
    }

    fn update_images(&mut self, delivery: Delivery, bad: Option<&str>) -> bool {
        let tag = self.next();
        let before = Vec::from_iter(self.all().iter().map(|name| self.rounds.image_of(name)));
        if let Some(bad) = bad {
            self.rounds.stack(bad).settings = doomed();
            self.rounds.push();
        }
        for name in self.all() {
            if delivery != Delivery::MovedTags {
                self.rounds.stack(name).tag = tag;
            }
            match bad == Some(name) {
                true => self.rounds.publish_bad(name),
                false => self.rounds.publish_good(name),
            }
            if delivery == Delivery::Commits {
                self.rounds.push();
            }
        }
        self.deploy_with_kill();
        self.judge_colours();
        for (name, before) in self.all().into_iter().zip(before) {
            let (is_old, messages) =
                (self.rounds.image_of(name) == before, self.rounds.host.messages());
            assert_eq!(is_old, bad == Some(name), "{name} has its old image: {messages:#?}");
        }
        bad.is_none()
    }

    fn rename_entrypoint(&mut self) -> bool {
        let entrypoint = format!("secure{}", self.next());
        self.all()
            .iter()
            .for_each(|name| self.rounds.stack(name).entrypoint.clone_from(&entrypoint));
        self.deploy_with_kill();
        true
    }

    fn change_more(&mut self, bad: &str) -> bool {
        let number = self.next();
        for name in self.all() {
            let stack = self.rounds.stack(name);
            (stack.mark, stack.settings) = (number, doomed());
        }
        self.rounds.stack(bad).tag = number;
        self.rounds.publish_bad(bad);
        self.deploy_with_kill();
        false
    }

    fn fix_in_wait(&mut self, app: &str, fix: Fix) -> bool {
        let (number, right) = (self.next(), self.rounds.stacks[app].entrypoint.clone());
        let stack = self.rounds.stack(app);
        stack.entrypoint = format!("wrong{number}");
        stack.settings = Value::Null;
        self.rounds.push();
        let sync = self.rounds.begin();
        self.rounds.host.await_wait_for(app);
        let stack = self.rounds.stack(app);
        match fix {
            Fix::Right => (stack.entrypoint, stack.mark) = (right, number),
            Fix::Wrong => (stack.entrypoint, stack.settings) = (format!("bad{number}"), doomed()),
        }
        self.rounds.push();
        self.rounds.finish(sync);
        assert_eq!(self.rounds.dead(), [""; 0], "the fix is held to the same sites");
        fix == Fix::Right
    }

    fn fix_wrongly(&mut self, app: &str) -> bool {
        for _ in 0..2 {
            let entrypoint = format!("wrong{}", self.next());
            let stack = self.rounds.stack(app);
            (stack.entrypoint, stack.settings) = (entrypoint, doomed());
            stack.settings["on_failure"] = json!("keep");
            self.rounds.deploy();
            assert_eq!(self.rounds.dead(), [app]);
            self.judge_colours();
        }
        false
    }

    fn move_proxy(&mut self, fix: Fix) -> bool {
        let number = self.next();
        self.rounds.move_proxy(&format!("gate{number}"));
        if fix == Fix::Wrong {
            self.rounds.stack(PROXY).tag = number;
            self.rounds.publish_bad(PROXY);
            self.rounds.apps().iter().for_each(|name| self.rounds.stack(name).settings = doomed());
        }
        self.rounds.deploy();
        fix == Fix::Right
    }

    /// Deploys what git has. A first sync may be killed.
    fn deploy_with_kill(&mut self) {
        self.rounds.push();
        let kill_after_ms = self.random.of(&[0, 0, 2500, 6000, 15000]);
        if kill_after_ms > 0
            && let Some(sync) = self.rounds.begin()
        {
            eprintln!("killed after {kill_after_ms} ms");
            std::thread::sleep(Duration::from_millis(kill_after_ms));
            sync.kill_alone();
        }
        self.rounds.deploy();
    }
}

fn live(seed: u64) {
    let mut random = Random(seed);
    let runner = random.of(&[Runner::Sync, Runner::Daemon]);
    let network = random.of(&[Network::ByHand, Network::ByProxy]);
    let apps = [&APPS[..], if seed.is_multiple_of(2) { &[LOGIN] } else { &[] }].concat();
    let Some(rounds) = Rounds::open(&apps, runner, network) else { return };
    let mut history = History { rounds, random, number: 1 };
    for _ in 0..N_ROUNDS {
        let all = history.all();
        let round = draw(&mut history.random, network, &all);
        eprintln!("seed {seed}: {round:?} under {runner:?}, network {network:?}");
        history.live(round);
    }
    eprintln!("seed {seed} holds");
}

#[test]
fn no_site_is_dead_under_green() {
    seeds(&[5]).into_iter().for_each(live);
}

#[test]
fn a_bad_login_goes_back_alone_among_new_images() {
    let apps = [&APPS[..], &[LOGIN]].concat();
    let Some(rounds) = Rounds::open(&apps, Runner::Sync, Network::ByHand) else { return };
    let mut history = History { rounds, random: Random(1), number: 1 };
    history.live(Round::Images(Delivery::OneCommit, Some(LOGIN)));
}
