//! The recipes of docs/postgresql.md, from the page's own text, beside a daemon that ticks all the time.

use std::collections::BTreeSet;
use std::fs;

use super::nas::Nas;
use crate::support::markdown::blocks;
use crate::support::{Program, wait_for};

const PAGE: &str = include_str!("../../../docs/postgresql.md");
const UPGRADE: &str = "upgrade-to-a-new-major-version";

/// The shop takes an order five times a second, and notes each that the database has confirmed.
const SHOP: &str = r#"    restart: always
    volumes: [ROOT/orders:/orders]
    stop_signal: SIGKILL
    command:
      - sh
      - -c
      - |
        while sleep 0.2; do
          psql -U postgres -qtA -c 'create table if not exists orders (id uuid)' \
            -c 'insert into orders values (gen_random_uuid()) returning id' >>/orders/confirmed
        done
"#;

fn block(name: &str) -> String {
    let found = blocks(PAGE).into_iter().find(|block| block.name == name);
    found.unwrap_or_else(|| panic!("the page has no block {name}")).code
}

/// A compose file after a diff of the page, in which each removed line is followed by its replacement.
fn patched(stack: &str, diff: &str) -> String {
    let mut stack = stack.to_owned();
    let lines: Vec<&str> = diff.lines().collect();
    for pair in lines.windows(2).filter(|pair| pair[1].starts_with('+')) {
        let (before, new) = (format!("\n{}\n", &pair[0][1..]), &pair[1][1..]);
        assert!(stack.contains(&before), "{before} is not in {stack}");
        let kept = if pair[0].starts_with('-') { "\n" } else { &before };
        stack = stack.replace(&before, &format!("{kept}{new}\n"));
    }
    stack
}

/// Pushes a compose file of the page, with the images of the sandbox.
fn push(nas: &Nas, stack: &str) {
    let stack = stack
        .replace("registry.example.com/shop:1\n", &format!("IMAGES/shop:1\n{SHOP}"))
        .replace("    image: postgres:", "    command: [database]\n    image: IMAGES/postgres:")
        .replace("interval: 5s", "interval: 1s");
    let stack = nas.fill(&format!("name: SANDBOX\n{stack}"));
    nas.sandbox.commit(&[("stacks/shop/compose.yaml", &stack)], "A step of the recipe");
}

fn confirmed(nas: &Nas) -> BTreeSet<String> {
    let text = fs::read_to_string(nas.sandbox.root().join("orders/confirmed")).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Waits for further orders, and fails if the database lacks one that it has ever confirmed.
#[track_caller]
fn assert_takes_orders_and_has_all(nas: &Nas) {
    let n_before = confirmed(nas).len();
    wait_for("new orders", 600, || (confirmed(nas).len() > n_before + 3).then_some(()));
    let all = confirmed(nas);
    let query = "renew compose shop -- exec -T db psql -U postgres -tAc 'select id from orders'";
    let stored = nas.types(query).expect(0).stdout;
    let lost: Vec<&String> = all.iter().filter(|id| !stored.contains(*id)).collect();
    assert!(lost.is_empty(), "{} of {} orders are lost", lost.len(), all.len());
}

#[test]
fn no_confirmed_row_is_lost_in_an_upgrade_or_a_change_of_the_password() {
    let Some(nas) = Nas::open() else { return };
    nas.sandbox.publish_program(Program::PostgresWithPassword, &["postgres:16", "postgres:17"]);
    nas.sandbox.publish_program(Program::NotesOnPostgres, &["shop:1"]);
    let stack = block("postgresql.1");
    push(&nas, &stack);
    nas.types("umask 077; echo DB_PASSWORD=first-one >shop.env").expect(0);
    nas.init("", "ROOT/remote.git").expect(0);
    nas.adapt();
    nas.link_command();
    nas.amend(|config| {
        config["defaults"]["schedule"] = "@every 2s".into();
        config["defaults"]["approval"] = "major".into();
        config["services"][0]["env_file"] = nas.fill("ROOT/renew/shop.env").into();
    });
    nas.types("docker compose up -d").expect(0);
    assert_takes_orders_and_has_all(&nas);

    let [stop, dump, switch, load, check] =
        [1, 2, 3, 4, 5].map(|number| block(&format!("{UPGRADE}.{number}")));
    // A shell keeps the functions of the blocks before.
    let all = [&*dump, &load].concat();
    let functions: Vec<&str> = all.lines().filter(|line| line.contains("() {")).collect();
    let types = |code: &str| nas.types(&format!("{}\n{code}", functions.join("\n")));
    assert!(!types(&dump).stdout.contains("dumped"), "the shop still writes");
    let stopped = patched(&stack, &stop);
    push(&nas, &stopped);
    types(&dump).expect(0).shows(&["dumped"]);
    assert_ne!(types(&load).code, 0, "the old database is not empty");
    // The old server also answers once renew has gone back from a new one that failed.
    assert!(
        !types(&check).stdout.contains("loaded"),
        "the old server has the rows of its own dump"
    );

    let switched = patched(&stopped, &switch);
    push(&nas, &switched);
    types(&load.replace("<shop.sql", "</dev/null")).expect(0);
    assert!(!types(&check).stdout.contains("loaded"), "nothing was loaded");
    types(&load).expect(0);
    types(&check).expect(0).shows(&["loaded"]);
    let altered = format!("sed -i.whole -E 's/^[0-9a-f]{{8}}-/00000000-/' shop.sql\n{check}");
    types(&altered).shows(&["differs"]);
    push(&nas, &switched.replace("    scale: 0\n", ""));
    assert_takes_orders_and_has_all(&nas);
    assert!(nas.sandbox.version("db").contains("postgres:17"));

    let answers = [("Enter new password", "second-one"), ("Enter it again", "second-one")];
    nas.types_on_terminal(&block("change-the-password.1"), &answers).expect(0);
    nas.types("echo DB_PASSWORD=second-one >shop.env").expect(0);
    nas.types(&block("change-the-password.2")).expect(0);
    assert!(nas.sandbox.has_env("web", "PGPASSWORD=second-one"));
    assert_takes_orders_and_has_all(&nas);
}
