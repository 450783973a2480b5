//! Drives the application `tests/programs/notes.sh` on a host: its compose services `web` and `db`, and a
//! user's requests.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;

use serde_json::{Value, json};

use super::{Host, Outcome, answers, eventually, get, health_check, with_data};
use crate::support::{Program, free_address, text};

const SELECT: &str = "select word from notes";

/// Where the notes are kept.
#[derive(Clone, Copy)]
pub enum Store {
    /// In a volume of `web`.
    Sqlite,
    /// In `db`.
    Postgres,
}

pub struct Notes<'a> {
    host: &'a Host,
    store: Store,
    /// Where `web` is published.
    pub address: SocketAddrV4,
}

impl<'a> Notes<'a> {
    /// Publishes versions 1 and 2 of its images.
    pub fn publish(host: &'a Host, store: Store) -> Notes<'a> {
        let webs = ["web:1", "web:2"];
        match store {
            Store::Sqlite => host.sandbox.publish_program(Program::NotesOnSqlite, &webs),
            Store::Postgres => {
                host.sandbox.publish_program(Program::NotesOnPostgres, &webs);
                host.sandbox.publish_program(Program::Postgres, &["db:1", "db:2"]);
            }
        }
        Notes { host, store, address: free_address() }
    }

    /// `web`, without a health check.
    pub fn web(&self, version: u8) -> Value {
        let mut web = self.host.compose_service(&format!("web:{version}"), "notes");
        web["ports"] = json!([format!("{}:8080", self.address)]);
        match self.store {
            Store::Sqlite => with_data(web, "web"),
            Store::Postgres => {
                web["environment"] = json!({ "PGHOST": "db" });
                web
            }
        }
    }

    /// `web`, with a health check that does not allow for a migration.
    pub fn checked_web(&self, version: u8) -> Value {
        let mut web = self.web(version);
        web["healthcheck"] = health_check("wget -q -O /dev/null http://127.0.0.1:8080/version");
        web
    }

    /// `db`, without a health check.
    pub fn db(&self, version: u8) -> Value {
        let mut db = self.host.compose_service(&format!("db:{version}"), "database");
        db["stop_signal"] = "SIGINT".into();
        db["stop_grace_period"] = "2m".into();
        with_data(db, "db")
    }

    /// `db`, which is healthy once it takes connections.
    pub fn checked_db(&self) -> Value {
        let mut db = self.db(1);
        db["healthcheck"] = health_check("busybox grep -q ^ready /data/db/postmaster.pid");
        db["healthcheck"]["start_period"] = "4m".into();
        db
    }

    /// A stack in which `web` waits for a healthy `db`.
    pub fn behind_db(&self, mut web: Value) -> Value {
        web["depends_on"] = json!({ "db": { "condition": "service_healthy" } });
        json!({ "db": self.checked_db(), "web": web })
    }

    /// Adds a note, as soon as the application answers.
    pub fn write(&self, word: &str) {
        let path = format!("/cgi-bin/notes?{word}");
        let has_it = |notes: String| notes.lines().any(|note| note == word);
        let written = eventually(|| get(self.address, &path).is_some_and(has_it));
        assert!(written, "{:?}: cannot write {word}\n{}", self.host.operator, self.host.logs());
    }

    /// Waits until `web` has been restarted so many times in this version.
    pub fn wait_for_restarts(&self, version: &str, times: u64) {
        let count = || self.host.container("web", version)?["RestartCount"].as_u64();
        let reached = eventually(|| count() >= Some(times));
        assert!(reached, "{:?}: web does not restart\n{}", self.host.operator, self.host.logs());
    }

    /// The outcome for `web` and `others`, once `web` has come up and renew has run once more.
    pub fn outcome(&self, others: &[(&str, SocketAddrV4)]) -> Outcome {
        let serves = || eventually(|| get(self.address, "/cgi-bin/notes").is_some());
        if !(serves() && {
            self.host.next_run();
            serves()
        }) {
            eprintln!("{:?}: web does not answer\n{}", self.host.operator, self.host.logs());
        }
        let servers = others.iter().copied().chain([("web", self.address)]);
        Outcome { answers: answers(servers), rows: self.rows() }
    }

    /// The notes, read directly from the store.
    fn rows(&self) -> BTreeSet<String> {
        let sandbox = &self.host.sandbox;
        let rows = match self.store {
            Store::Sqlite => {
                let (volume, image) =
                    (sandbox.fill("SANDBOX-web:/data"), sandbox.fill("IMAGES/web:2"));
                let run = ["run", "--rm", "--network=none", "-v", &volume, &image];
                sandbox.docker(run.into_iter().chain(["sqlite3", "/data/notes.db", SELECT]))
            }
            Store::Postgres => self.rows_in(text(&sandbox.container("db"), "/Id")),
        };
        rows.lines().map(str::to_owned).collect()
    }

    /// The notes in a container of PostgreSQL, one a line, as soon as it answers.
    pub fn rows_in(&self, container: &str) -> String {
        let psql = ["exec", container, "psql", "-XAt", "-h127.0.0.1", "-Upostgres", "-c", SELECT];
        eventually(|| self.host.sandbox.try_docker(psql).code == 0);
        self.host.sandbox.docker(psql)
    }
}
