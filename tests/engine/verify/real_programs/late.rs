//! The rows in which a good update crashes for 40 seconds, for a cause that no compose file declares. It
//! must stay.

use serde_json::{Value, json};

use super::sync;
use crate::fixtures::shell;
use crate::support::{Program, Sandbox, needs, text, wait_for};

/// Redis, which listens and mostly sleeps while it loads its keys.
const SLOW_REDIS: &str = "exec redis-server --dir /data --protected-mode no --key-load-delay 10000 \
    --loading-process-events-interval-bytes 1024";
const KEYS: &str = "eval \"for i=1,4000 do redis.call('set',i,i) end\" 0";
/// The name `db`, as a program has it that was built for one place.
const PSQL: &str = "psql -U postgres -h d$(echo b)";
const STAY: &str = "trap 'exit 0' TERM; sleep 100000 & wait";

/// The cause of the crashes.
#[derive(Clone, Copy)]
pub enum Cause {
    /// A Redis that only a mounted file names loads its data.
    Loading(Place),
    /// The same for one that has only a socket in a shared volume.
    LoadingBehindSocket,
    /// That Redis has not opened its socket yet.
    NoSocketYet,
    /// A PostgreSQL that nothing names waits without its port.
    NoPortYet(Place),
    /// A job migrates, and waits for most of that time.
    Job,
    /// The worker migrates, which keeps only the database busy.
    Worker(Place),
}

/// The stack of the database.
#[derive(Clone, Copy, PartialEq)]
pub enum Place {
    SameStack,
    OtherStack,
}

impl Cause {
    pub fn undoes_no_good_version(self) {
        let Some(sandbox) = Sandbox::open().filter(|_| needs::root()) else { return };
        let program = if self.redis_cli().is_some() { Program::Redis } else { Program::Postgres };
        sandbox.publish_program(program, &["app:1", "app:2", "db:1", "db:2"]);
        sandbox.docker(["network", "create", &sandbox.fill("SANDBOX_shared")]);
        self.take_over(&sandbox);

        self.push(&sandbox, 2);
        sync(&sandbox).expect(0).shows(&["changed"]);
        let app = sandbox.fill("SANDBOX-b-app-1");
        let log = sandbox.docker(["logs", &app]);
        assert!(log.matches("crash").count() > 4 && log.ends_with("up"), "{log}");
        sync(&sandbox).expect(0);
        assert!(text(&sandbox.container("app"), "/Config/Image").ends_with("app:2"));
    }

    fn take_over(self, sandbox: &Sandbox) {
        self.push(sandbox, 1);
        sandbox.host_pull();
        let up = |folder: &str, names: &str| {
            shell(sandbox, &format!("cd SANDBOX/{folder} && docker compose up -d {names}"))
                .expect(0)
        };
        let stack = if self.place() == Place::SameStack { "SANDBOX-b" } else { "SANDBOX-a" };
        up(stack, "db");
        let prepare = match self.redis_cli() {
            Some(cli) => format!("{cli} {KEYS} && {cli} save"),
            None => format!("{PSQL} -c 'create table v1 ()'"),
        };
        let db = sandbox.fill(&format!("{stack}-db-1"));
        wait_for("the database", 120, || {
            (sandbox.try_docker(["exec", &db, "sh", "-c", &prepare]).code == 0).then_some(())
        });
        up("SANDBOX-b", "");
        shell(sandbox, "rm renew.json; cd SANDBOX; \"$@\" init -c ../renew.json").expect(0);
        sandbox.amend_config(|config| config["state_dir"] = "state".into());
        sync(sandbox).expect(0);
    }

    fn push(self, sandbox: &Sandbox, version: u32) {
        let probe = match self.redis_cli() {
            Some(cli) => format!("[ \"$({cli} get 1)\" = 1 ]"),
            None if matches!(self, Cause::NoPortYet(_)) => format!("{PSQL} -l >/dev/null"),
            None => format!("{PSQL} -c 'table v{version}' >/dev/null"),
        };
        let script = format!("{probe} || {{ echo crash; exit 1; }}; echo up; {STAY}");
        let mut own = json!({ "app": service("app", version, &script) });
        let migrate = |work: &str| match version {
            1 => "true".to_owned(),
            _ => format!("{PSQL} -c \"{work}\" -c 'create table v2 ()'"),
        };
        match self {
            Cause::Job => {
                own["migrate"] = service("app", version, &migrate("select pg_sleep(40)"));
                own["migrate"]["restart"] = "no".into();
            }
            Cause::Worker(_) => {
                let work =
                    "do 'begin while clock_timestamp() < now() + ''40s'' loop end loop; end'";
                own["worker"] = service("app", version, &format!("{}; {STAY}", migrate(work)));
            }
            _ => {}
        }
        let mut files = vec![("SANDBOX-b/host", "db".to_owned())];
        match self.place() {
            Place::SameStack => own["db"] = self.database(version),
            Place::OtherStack => {
                let other = json!({ "db": self.database(version) });
                files.push(("SANDBOX-a/compose.yaml", stack(&other)));
            }
        }
        match self {
            Cause::Loading(_) => own["app"]["volumes"] = json!(["./host:/host:ro"]),
            Cause::LoadingBehindSocket | Cause::NoSocketYet => {
                own["app"]["volumes"] = json!(["shared:/shared"]);
            }
            _ => {}
        }
        files.push(("SANDBOX-b/compose.yaml", stack(&own)));
        let files = Vec::from_iter(files.iter().map(|(path, text)| (*path, text.as_str())));
        sandbox.commit(&files, "Another version");
    }

    fn database(self, version: u32) -> Value {
        const SOCKET: &str = "--port 0 --unixsocket /shared/redis";
        const WAIT: &str = "! busybox grep -q ':2 ' /VERSION || sleep 40";
        let (version, script) = match self {
            Cause::Loading(_) => (version, SLOW_REDIS.to_owned()),
            Cause::LoadingBehindSocket => (version, format!("{SLOW_REDIS} {SOCKET}")),
            Cause::NoSocketYet => {
                (version, format!("{WAIT}; exec redis-server --dir /data {SOCKET}"))
            }
            Cause::NoPortYet(_) => (version, format!("{WAIT}; exec database")),
            Cause::Job | Cause::Worker(_) => (1, "exec database".to_owned()),
        };
        let mut db = service("db", version, &script);
        db["volumes"] = json!(["data:/data", "shared:/shared"]);
        db
    }

    /// The command that asks the database, if that is Redis.
    fn redis_cli(self) -> Option<&'static str> {
        match self {
            Cause::Loading(_) => Some("redis-cli -e -h $(cat /host || echo localhost)"),
            Cause::LoadingBehindSocket | Cause::NoSocketYet => {
                Some("redis-cli -e -s /shared/redis")
            }
            Cause::NoPortYet(_) | Cause::Job | Cause::Worker(_) => None,
        }
    }

    fn place(self) -> Place {
        match self {
            Cause::Loading(place) | Cause::NoPortYet(place) | Cause::Worker(place) => place,
            Cause::LoadingBehindSocket | Cause::NoSocketYet | Cause::Job => Place::SameStack,
        }
    }
}

fn service(image: &str, version: u32, script: &str) -> Value {
    json!({
        "image": format!("IMAGES/{image}:{version}"), "restart": "unless-stopped",
        "command": ["sh", "-c", script.replace('$', "$$")], "stop_grace_period": "2s",
    })
}

fn stack(services: &Value) -> String {
    let networks = json!({ "default": { "name": "SANDBOX_shared", "external": true } });
    let volumes = json!({ "data": {}, "shared": {} });
    format!("{:#}", json!({ "services": services, "networks": networks, "volumes": volumes }))
}
