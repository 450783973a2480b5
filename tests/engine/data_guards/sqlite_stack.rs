//! A stack whose containers can write SQLite anywhere, and a watch on the searches for that.

use std::path::Path;

use serde_json::{Value, json};

use crate::change::asking::{configure, push};
use crate::fixtures::shell;
use crate::support::{Front, Program, Sandbox, Turn, needs};

/// More of a `web` that stops at once.
pub const QUICK: &str = "    stop_grace_period: 0s\n";

/// A sandbox in which this stack runs. The images of `web` have sqlite3.
pub fn running(settings: Value, stack: &str) -> Option<Sandbox> {
    let sandbox = needs::programs(&["sqlite3"]).then(Sandbox::open).flatten()?;
    sandbox.publish_program(Program::NotesOnSqlite, &["web:1", "web:2", "web:3"]);
    configure(&sandbox, settings);
    push(&sandbox, stack);
    sandbox.renew(["sync"]).expect(0);
    Some(sandbox)
}

/// Writes a row to the database at `path` in the container `SANDBOX-NAME`.
pub fn write_row(sandbox: &Sandbox, name: &str, path: &str) {
    let sql = "create table if not exists notes (word); insert into notes values ('kept')";
    let exec = format!("docker exec SANDBOX-{name}");
    shell(sandbox, &format!("{exec} mkdir -p $(dirname {path}); {exec} sqlite3 {path} \"{sql}\""));
}

/// Puts a proxy between renew and the engine, which answers the requests for a listing in this way.
pub fn watch_listings(sandbox: &Sandbox, turn: impl Fn() -> Turn + Send + Sync + 'static) -> Front {
    let socket = sandbox.root().join("front.sock");
    let front = Front::unix(&socket, Path::new(&sandbox.engine_socket()), move |line, _| {
        if line.contains("/changes") { turn() } else { Turn::Pass }
    });
    let host = format!("unix://{}", socket.display());
    sandbox.amend_config(|config| config["docker"] = json!({ "host": host }));
    front
}

pub fn n_listings(front: &Front) -> usize {
    front.asked().iter().filter(|line| line.contains("/changes")).count()
}
