//! Tries the verdict on real programs. Each shape is started by hand, and taken over with the settings of
//! `init`. It then gets a good update, which must stay, and a bad one, which must not be called well.

pub mod late;
pub mod shapes;

use std::time::{Duration, Instant};

use serde_json::Value;

use crate::fixtures::shell;
use crate::support::{Output, Program, Sandbox, needs, text, wait_for};

/// The default of `verify.timeout`.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A stack around the compose service `app`.
pub struct Shape {
    program: Program,
    /// The lines of `app` after its image and its restart policy.
    app: &'static [&'static str],
    /// The rest of the compose file. `TAG` stands for the tag of `app`.
    rest: &'static [&'static str],
    usage: Usage,
    /// The end of the bad update, and words from its error.
    fate: (Fate, &'static str),
}

/// What happens after a start, before renew looks again.
#[derive(Clone, Copy, PartialEq)]
enum Usage {
    /// `app` answers at port 8080.
    Requests,
    /// The same, and it turns unhealthy.
    RequestsWhileUnhealthy,
    /// This command succeeds in `app`.
    Command(&'static str),
    /// `app` takes four jobs, and then has nothing to do for a while.
    Jobs,
    /// `app` reaches its time limit three times.
    TimeLimit,
}

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    /// It is rolled back before the default timeout is over.
    UndoneAtOnce,
    /// It is rolled back after a timeout, which the test shortens for it and for the following.
    Undone,
    NeedsHuman,
    /// The speed of the machine decides between the two before.
    Either,
}

impl Shape {
    pub fn is_judged_rightly(&self) {
        let Some(sandbox) = Sandbox::open().filter(|_| needs::root()) else { return };
        self.take_over(&sandbox);

        self.push(&sandbox, "good");
        sync(&sandbox).expect(0).shows(&["changed"]);
        let good = sandbox.ids();
        self.put_to_use(&sandbox);
        sync(&sandbox).expect(0);
        sandbox.only_changed(&good, &[]);
        assert_runs(&sandbox, "good");

        self.fail(&sandbox);
    }

    fn take_over(&self, sandbox: &Sandbox) {
        sandbox.publish_program(self.program, &["app:first", "app:good", "app:bad"]);
        for (program, image) in [(Program::Redis, "redis:1"), (Program::Postgres, "db:1")] {
            if self.rest.concat().contains(image) {
                sandbox.publish_program(program, &[image]);
            }
        }
        self.push(sandbox, "first");
        sandbox.host_pull();
        sandbox.compose(["up", "-d"]);
        if self.usage != Usage::TimeLimit {
            self.put_to_use(sandbox);
        }
        let by_hand = sandbox.ids();
        shell(sandbox, "rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json").expect(0);
        sandbox.amend_config(|config| config["state_dir"] = "state".into());
        sync(sandbox).expect(0);
        sandbox.only_changed(&by_hand, &[]);
    }

    fn fail(&self, sandbox: &Sandbox) {
        let (fate, words) = self.fate;
        if fate != Fate::UndoneAtOnce {
            sandbox.amend_config(|config| config["defaults"]["verify"]["timeout"] = "30s".into());
        }
        self.push(sandbox, "bad");
        if self.usage == Usage::Jobs {
            sync(sandbox).expect(0);
            self.put_to_use(sandbox);
        }
        let began = Instant::now();
        let run = sync(sandbox).expect(2).shows(&[words]);
        assert!(fate != Fate::UndoneAtOnce || began.elapsed() < TIMEOUT, "it has waited\n{run}");
        let report = run.json()["services"][0].clone();
        match (text(&report, "/result"), fate) {
            ("rolled_back", Fate::UndoneAtOnce | Fate::Undone | Fate::Either) => {
                assert_runs(sandbox, "good");
            }
            ("failed", Fate::NeedsHuman | Fate::Either) => {
                assert_runs(sandbox, "bad");
                let advice = text(&report, "/error/resolution");
                assert!(advice.starts_with("look at `docker logs"), "{run}");
                sync(sandbox).expect(2);
                sandbox.renew(["status"]).shows(&["Needs a human:"]);
                for command in advice.split('`').skip(1).step_by(2) {
                    shell(sandbox, &command.replacen("renew ", "\"$@\" ", 1)).expect(0);
                }
                assert_runs(sandbox, "good");
            }
            _ => panic!("{run}"),
        }
    }

    fn push(&self, sandbox: &Sandbox, tag: &str) {
        let app = ["image: IMAGES/app:TAG", "restart: unless-stopped", "stop_grace_period: 1s"];
        let app = [&app, self.app].concat().join("\n    ");
        let file = format!("services:\n  app:\n    {app}\n{}\n", self.rest.join("\n"));
        sandbox.commit(
            &[("compose.yaml", &file.replace("TAG", tag)), (".gitignore", "config\n")],
            tag,
        );
    }

    fn put_to_use(&self, sandbox: &Sandbox) {
        let succeeds = |service: &str, command: &str| {
            let container = sandbox.fill(&format!("SANDBOX-{service}-1"));
            wait_for(command, 120, || {
                (sandbox.try_docker(["exec", &container, "sh", "-c", command]).code == 0)
                    .then_some(())
            });
        };
        let comes_to = |what: &str, is_it: &dyn Fn(&Value) -> bool| {
            wait_for(what, 120, || is_it(&sandbox.container("app")).then_some(()));
        };
        match self.usage {
            Usage::Requests => succeeds("app", shapes::REQUEST),
            Usage::RequestsWhileUnhealthy => {
                succeeds("app", shapes::REQUEST);
                comes_to("a failed check", &|app| app["State"]["Health"]["Status"] == "unhealthy");
            }
            Usage::Command(command) => succeeds("app", command),
            Usage::Jobs => {
                succeeds("redis", "redis-cli lpush jobs job job job job");
                succeeds("redis", "[ $(redis-cli llen jobs) = 0 ]");
                succeeds("app", "sleep 6");
            }
            Usage::TimeLimit => {
                for count in 1..=3 {
                    comes_to("a restart", &|app| app["RestartCount"].as_u64() >= Some(count));
                    sync(sandbox).expect(0);
                }
            }
        }
    }
}

fn sync(sandbox: &Sandbox) -> Output {
    sandbox.renew(["sync", "--json"])
}

#[track_caller]
fn assert_runs(sandbox: &Sandbox, tag: &str) {
    let app = sandbox.container("app");
    assert!(text(&app, "/Config/Labels/version").starts_with(&format!("app:{tag} ")), "{app:#}");
    assert_eq!(app["State"]["Running"], true);
}
