//! Each command and route at the usual size of an input and at ten times that, beside the same job by hand.
//! A figure is the processor time of renew with its children, of its daemon, and of the engine.

mod engine;
mod files;
mod pages;
mod stacks;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use rustix::process::Pid;

use crate::host::by_hand;
use crate::support::Sandbox;
use crate::table::{Table, middle, timed};
use crate::{cpu, memory};

/// An input by its name, with its usual size.
type Case = (&'static str, usize, fn(&Trial));

const CASES: [Case; 14] = [
    ("stacks", 30, stacks::many_stacks),
    ("compose-services", 10, stacks::compose_services),
    ("files", 2_000, files::tracked),
    ("commits", 2_000, files::commits),
    ("mounted-files", 500, files::mounted),
    ("untracked-files", 20_000, files::untracked),
    ("events", 2_000, stacks::events),
    ("snapshot-mb", 100, engine::snapshot),
    ("pinned-images", 60, engine::pinned_images),
    ("foreign-containers", 30, engine::foreign_containers),
    ("foreign-images", 100, engine::foreign_images),
    ("foreign-volumes", 100, engine::foreign_volumes),
    ("branches", 1_000, files::branches),
    ("secrets", 200, stacks::secrets),
];

/// Below this the ticks of the kernel's count decide.
const JUDGED_FROM: Duration = Duration::from_millis(50);
const PULL_AND_UP: &str = "git pull && docker compose up -d";

/// How much of the input a job needs.
#[derive(Clone, Copy)]
enum Needs {
    /// Ten times the input may cost twelve times as much.
    All,
    /// It may cost three times as much, or grow as by hand.
    Nothing,
}

struct Row {
    what: &'static str,
    needs: Needs,
    renew: Duration,
    by_hand: Option<Duration>,
}

/// One input at one size, on a host of its own.
struct Trial {
    sandbox: Sandbox,
    size: usize,
    daemon: Cell<Option<Pid>>,
    version: Cell<usize>,
    rows: RefCell<Vec<Row>>,
}

/// Measures all cases, or those that `CASES` names.
pub fn measure(_: &mut Table) {
    let named = std::env::var("CASES").unwrap_or_default();
    let is_wanted = |name: &str| named.is_empty() || named.split(' ').any(|it| it == name);
    for (name, size, case) in CASES.into_iter().filter(|(name, ..)| is_wanted(name)) {
        let [Some(usual), Some(large)] = [size, 10 * size].map(|size| Trial::run(size, case))
        else {
            return;
        };
        let title = format!("wide: {size} and {} {name}", 10 * size);
        println!("\n{title:<48}    usual    large   growth   budget  by hand    times");
        usual.iter().zip(&large).for_each(|(usual, large)| print(usual, large));
    }
}

fn print(usual: &Row, large: &Row) {
    let ratio = |one: Duration, other: Duration| one.as_secs_f64() / other.as_secs_f64().max(0.01);
    let by_hand = usual.by_hand.zip(large.by_hand).map(|(usual, large)| ratio(large, usual));
    let budget = match large.needs {
        Needs::All => 12.0,
        Needs::Nothing => by_hand.unwrap_or_default().max(3.0),
    };
    let growth = ratio(large.renew, usual.renew);
    let is_missed = ratio(large.renew, usual.renew.max(JUDGED_FROM)) > budget;
    let beside = large
        .by_hand
        .map(|it| format!("{:>7.2} s{:>9.1}", it.as_secs_f64(), ratio(large.renew, it)));
    println!(
        "{:<48}{:>7.2} s{:>7.2} s{growth:>9.1}{budget:>9.1}{}{}",
        large.what,
        usual.renew.as_secs_f64(),
        large.renew.as_secs_f64(),
        beside.unwrap_or_default(),
        if is_missed { "  missed" } else { "" }
    );
}

impl Trial {
    fn run(size: usize, case: fn(&Trial)) -> Option<Vec<Row>> {
        let (daemon, version, rows) = Default::default();
        let trial = Trial { sandbox: memory::sandbox()?, size, daemon, version, rows };
        trial.sandbox.publish("web:1");
        trial.sandbox.docker(["pull", &trial.sandbox.fill("IMAGES/web:1")]);
        // With an automatic repack a bump would cost either side a multiple, now and then.
        trial.sh("for it in author SANDBOX remote.git; do git -C $it config gc.auto 0; done");
        case(&trial);
        Some(trial.rows.take())
    }

    /// Runs a script in the folder of the sandbox, with `N` for the size.
    fn sh(&self, script: &str) {
        let script = format!("N={}\n{}", self.size, self.sandbox.fill(script));
        by_hand(&self.sandbox, self.sandbox.root(), &script);
    }

    /// Pushes the next version of the stack, with `more` keys for its compose service.
    fn push(&self, more: &str) {
        self.version.set(self.version.get() + 1);
        let tag = format!("web:v{}", self.version.get());
        self.sandbox.publish(&tag);
        self.sandbox.docker(["pull", &self.sandbox.fill(&format!("IMAGES/{tag}"))]);
        let stack =
            format!("services:\n  web: {{image: 'IMAGES/{tag}', network_mode: none, {more}}}\n");
        self.sandbox.commit(&[("compose.yaml", &stack)], "Another version");
    }

    fn sync(&self) {
        self.sandbox.renew(["sync"]).expect(0);
    }

    /// Syncs once more after the files are old enough to be told by their times.
    fn settle(&self) {
        self.sandbox.renew(["sync"]);
        std::thread::sleep(Duration::from_secs(3));
        self.sandbox.renew(["sync"]);
    }

    fn cost(&self, work: &dyn Fn()) -> Duration {
        let socket = self.sandbox.engine_socket();
        let of_daemon = || self.daemon.get().map(cpu::of).unwrap_or_default();
        let so_far = || cpu::children() + cpu::of_engine(&socket) + of_daemon();
        let before = so_far();
        work();
        so_far().saturating_sub(before)
    }

    /// The cost of work that changes nothing: the mean of as many runs as fit into half a second.
    fn mean_cost(&self, work: &dyn Fn()) -> Duration {
        let n_runs = Cell::new(0);
        let sum = self.cost(&|| {
            let mut spent = Duration::ZERO;
            while spent < Duration::from_millis(500) {
                spent += timed(work).0;
                n_runs.set(n_runs.get() + 1);
            }
        });
        sum / n_runs.get()
    }

    fn add(&self, what: &'static str, needs: Needs, renew: Duration, by_hand: Option<Duration>) {
        self.rows.borrow_mut().push(Row { what, needs, renew, by_hand });
    }

    /// Adds a command that changes nothing, with a `script` for the same job in the host's clone.
    fn view(&self, command: &'static str, needs: Needs, script: Option<&str>) {
        let words = Vec::from_iter(command.split(' '));
        let renew = self.mean_cost(&|| {
            let output = crate::support::run(self.sandbox.renew_command(&words, &[]));
            // Only `doctor` may have something against the machine.
            assert!(output.code == 0 || command == "doctor", "{output}");
        });
        self.add(
            command,
            needs,
            renew,
            script.map(|it| self.mean_cost(&|| self.type_in_clone(it))),
        );
    }

    /// Adds the median of some `rounds` of a `change`, which renew and the `script` deploy in turn.
    fn change(
        &self,
        what: &'static str,
        needs: Needs,
        rounds: usize,
        script: &str,
        change: &dyn Fn(),
    ) {
        let (mut renew, mut by_hand) = (Vec::new(), Vec::new());
        for _ in 0..rounds {
            change();
            renew.push(self.cost(&|| self.sync()));
            change();
            by_hand.push(self.cost(&|| self.type_in_clone(script)));
            self.sync();
        }
        self.add(what, needs, middle(&renew), Some(middle(&by_hand)));
    }

    /// Deploys the stack, and adds a new tag for it.
    fn bump(&self, more: &str) {
        self.push(more);
        self.sync();
        self.change("a new tag", Needs::Nothing, 3, PULL_AND_UP, &|| self.push(more));
    }

    /// Adds a sync with nothing to do.
    fn settled(&self, what: &'static str, needs: Needs) {
        self.settle();
        let by_hand = self.mean_cost(&|| self.type_in_clone("git fetch && git status -uno"));
        self.add(
            what,
            needs,
            self.mean_cost(&|| drop(self.sandbox.renew(["sync"]))),
            Some(by_hand),
        );
    }

    fn type_in_clone(&self, script: &str) {
        by_hand(&self.sandbox, &self.sandbox.host, &self.sandbox.fill(script));
    }
}
