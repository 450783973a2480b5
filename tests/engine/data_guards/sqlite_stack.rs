//! A stack whose containers can write SQLite anywhere, and a watch on the searches for that.

use std::path::Path;

use serde_json::{Value, json};

use crate::change::asking::{configure, push, web};
use crate::fixtures::shell;
use crate::support::{Front, Program, Sandbox, Turn, needs};

/// More of a `web` that stops at once.
pub const QUICK: &str = "    stop_grace_period: 0s\n";

/// A `web` beside another compose service.
pub fn pair(tag: &str, side_tag: &str, of_side: &str) -> String {
    web(tag, &format!("{QUICK}  side:\n    image: IMAGES/web:{side_tag}\n{QUICK}{of_side}"))
}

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

/// Hides the upper directories of containers from renew, so that it asks the engine for listings, and
/// answers those requests in this way.
pub fn watch_listings(sandbox: &Sandbox, turn: impl Fn() -> Turn + Send + Sync + 'static) -> Front {
    let unseen = r#"{"Driver":"overlay2","GraphDriver":{"Data":{"UpperDir":"/nowhere/diff"}}}"#;
    watch_engine(sandbox, move |line| {
        if line.contains("/json?size=false") {
            let length = unseen.len();
            return Turn::Answer(format!(
                "HTTP/1.0 200 OK\r\nContent-Length: {length}\r\n\r\n{unseen}"
            ));
        }
        if line.contains("/changes") { turn() } else { Turn::Pass }
    })
}

/// Puts a proxy between renew and the engine, which chooses its turn by the line of each request.
pub fn watch_engine(
    sandbox: &Sandbox,
    turn: impl Fn(&str) -> Turn + Send + Sync + 'static,
) -> Front {
    let socket = sandbox.root().join("front.sock");
    let front =
        Front::unix(&socket, Path::new(&sandbox.engine_socket()), move |line, _| turn(line));
    let host = format!("unix://{}", socket.display());
    sandbox.amend_config(|config| config["docker"] = json!({ "host": host }));
    front
}

pub fn n_listings(front: &Front) -> usize {
    front.asked().iter().filter(|line| line.contains("/changes")).count()
}
