//! A database in a container's own layer is not deleted before somebody has accepted that.

use serde_json::json;

use super::sqlite_stack::{QUICK, n_listings, running, watch_listings, write_row};
use crate::change::asking::{events, push, web};
use crate::fixtures::shell;
use crate::support::{Program, Turn, text};

#[test]
fn a_moved_tag_waits_for_one_consent_and_the_advice_saves_the_rows() {
    let stack = |tag| web(tag, &format!("{QUICK}    volumes: [../kept:/data]\n"));
    let settings = json!({ "acknowledge": ["data_in_container"], "heal": "crashed" });
    let Some(sandbox) = running(settings, &stack("1")) else { return };
    let (before, front) = (sandbox.ids(), watch_listings(&sandbox, || Turn::Pass));
    for path in ["/app/data/app.db", "/data/mounted.db", "/tmp/scratch.db"] {
        write_row(&sandbox, "web-1", path);
    }
    sandbox.renew(["sync"]).expect(0);
    assert_eq!(n_listings(&front), 0, "a settled round searches nothing");

    sandbox.publish_program(Program::NotesOnSqlite, &["web:1"]);
    sandbox.plan_then_sync(3).assert_actions("web none refused");
    assert_eq!(n_listings(&front), 2, "the plan and the sync search once each");
    sandbox.only_changed(&before, &[]);
    let notice = events(&sandbox, "refused").pop().expect("a notice");
    let told = text(&notice, "/msg");
    assert!(told.contains("data_in_container: SQLite in /app/data/app.db"), "{told}");
    assert!(!told.contains("mounted.db") && !told.contains("scratch.db"), "{told}");
    let commands = Vec::from_iter(told.split('`').filter(|it| it.starts_with("docker ")));
    let saved =
        shell(&sandbox, &(commands.join("; ") + "; sqlite3 data/app.db 'select * from notes'"));
    saved.shows(&["kept"]);

    sandbox.renew(["accept", "app"]).expect(0).shows(&["/app/data/app.db"]);
    sandbox.docker(["start", &before["web"][0]]);
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(0);
    sandbox.only_changed(&before, &["web"]);

    write_row(&sandbox, "web-1", "/app/data/app.db");
    push(&sandbox, &stack("2"));
    sandbox.plan_then_sync(0).assert_actions("web recreate image");

    write_row(&sandbox, "web-1", "/app/data/other.db");
    push(&sandbox, &stack("3"));
    sandbox.renew(["sync", "--json"]).expect(3).shows(&["other.db"]);
    sandbox.renew(["rollback", "app"]).expect(0);
    assert!(sandbox.version("web").starts_with("web:1 "), "a rollback needs no consent");
}

#[test]
fn a_commit_gives_the_consent_for_good() {
    let Some(sandbox) = running(json!({}), &web("1", QUICK)) else { return };
    write_row(&sandbox, "web-1", "/app/app.db");
    push(&sandbox, &web("2", QUICK));
    sandbox.renew(["sync"]).expect(3);
    let status = sandbox.renew(["status", "--json"]).json();
    let line = format!("accepted: [{}]", text(&status, "/services/0/acceptance/id"));
    assert!(text(&events(&sandbox, "refused")[0], "/resolution").contains(&line));
    push(&sandbox, &format!("{}x-renew:\n  {line}\n", web("2", QUICK)));
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    sandbox.renew(["history", "app"]).shows(&["accepted by commit"]);

    write_row(&sandbox, "web-1", "/app/app.db");
    push(&sandbox, &web("3", QUICK));
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
}
