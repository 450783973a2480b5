//! What renew reports about a change afterwards: its cause, and the output of a container that failed.

use std::os::unix::fs::PermissionsExt;

use serde_json::json;

use crate::support::{Sandbox, wait_for};

const SECRET: &str = "hunter2-correct-horse";

/// `web` prints more lines than are kept, with colours and a secret, and then runs `end`. It sleeps between
/// stdout and stderr, because the engine reads the two separately and could reorder them.
fn web(more: &str, end: &str) -> String {
    format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    restart: unless-stopped\n    init: true\n    \
         environment: {{TOKEN: \"${{TOKEN}}\", LEVEL: \"${{LEVEL:-1}}\"}}\n{more}    command:\n      - sh\n      \
         - -c\n      - 'for n in $$(seq 30); do echo line $$n; done; sleep 0.3; \
         printf \"\\033[31mFATAL\\033[0m no table \\a of $$TOKEN \\342\\200\\256\\n\" >&2; {end}'\n"
    )
}

const STAYS: &str = "while :; do sleep 1; done";

/// Asserts that `sync`, `why`, `history` and the state file have the last lines of an unhealthy `web`,
/// without colours or secrets.
fn assert_output_is_reported(sandbox: &Sandbox, said_by_sync: &str) {
    let stored = sandbox.state().join("history/app.json");
    let kept = std::fs::read_to_string(&stored).expect("a history");
    for (place, text) in [
        ("sync", said_by_sync.to_owned()),
        ("why", sandbox.renew(["why", "app"]).expect(0).stdout),
        ("history", sandbox.renew(["history"]).expect(0).stdout),
        ("state", kept),
    ] {
        for part in ["line 12", "line 30", "FATAL no table", "no books"] {
            assert!(text.contains(part), "{place} lacks {part}\n{text}");
        }
        for part in [SECRET, "line 11", "\u{1b}", "\u{7}", "\u{202e}"] {
            assert!(!text.contains(part), "{place} has {part:?}\n{text}");
        }
    }
    let mode = std::fs::metadata(&stored).expect("a file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

/// A host whose service has a token in its env file.
fn with_a_secret() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    let verify = json!({ "timeout": "20s", "soak": "0s", "probation": "0s" });
    sandbox.config(json!([{
        "name": "app", "compose_files": ["compose.yaml"], "env_file": "secret.env", "verify": verify,
    }]));
    sandbox.write("secret.env", &format!("TOKEN={SECRET}\n"));
    Some(sandbox)
}

#[test]
fn the_output_of_a_failed_container_is_kept_and_the_cause_of_a_change_is_named() {
    let Some(sandbox) = with_a_secret() else { return };
    sandbox.commit(&[("compose.yaml", &web("", STAYS))], "A web");
    sandbox.renew(["sync"]).expect(0);
    let why = || sandbox.renew(["why", "app"]).expect(0).stdout;

    // A bad target with a failing health check: the output of the container and of the check is reported.
    let check = "    healthcheck: {test: \"echo no books; exit 1\", interval: 1s, retries: 1}\n";
    sandbox.commit(&[("compose.yaml", &web(check, STAYS))], "A sick web");
    let told = sandbox.renew(["sync"]).expect(2);
    assert_output_is_reported(&sandbox, &told.stderr);
    assert!(why().contains("by Ada: A sick web"), "{}", why());

    // A log driver that keeps nothing is reported as such.
    let mute = "    logging: {driver: none}\n";
    sandbox.commit(&[("compose.yaml", &web(mute, "exit 3"))], "A mute web");
    sandbox.renew(["sync"]).expect(2);
    assert!(why().contains("web left no output: its log driver (none)"), "{}", why());

    // A missing tag is reported as such, whatever failed before.
    sandbox.commit(&[("compose.yaml", &web("", STAYS).replace("web:1", "web:9"))], "No such tag");
    let run = sandbox.plan_then_sync(2);
    run.assert_actions("web none blocked").trouble().says("image_not_found", &["web:9"], "image");

    // Changes that no commit caused.
    sandbox.commit(&[("compose.yaml", &web("", STAYS)), ("notes", "1\n")], "The first web again");
    sandbox.renew(["sync"]).expect(0);
    let says = |what: &str, cause: &str| {
        sandbox.commit(&[("notes", what)], "Notes");
        sandbox.renew(["sync"]).expect(0);
        let told = why();
        assert!(told.contains(cause) && !told.contains("by Ada"), "{what}: {cause}\n{told}");
        assert!(!told.contains("Not caused by renew"), "{what}\n{told}");
    };
    sandbox.publish("web:1");
    says("a tag that moves", "the tag moved in the registry: ");
    let image = sandbox.fill("IMAGES/web:1");
    sandbox.publish("web:1");
    sandbox.docker(["pull", &image]);
    says("a tag that somebody has pulled", "the tag moved in the registry: ");
    sandbox.publish("web:0");
    let by_hand = sandbox.fill("services: {web: {image: IMAGES/web:0}}");
    sandbox.write("by-hand.yaml", &by_hand);
    let by_hand = sandbox.root().join("by-hand.yaml").display().to_string();
    sandbox.compose(["-f", "compose.yaml", "-f", &by_hand, "up", "-d"]);
    says("another version by hand", &sandbox.fill("somebody had started IMAGES/web:0 as web"));
    std::fs::write(sandbox.host.join(".env"), "LEVEL=2\n").expect("a file");
    says("a file beside git", ".env changed on this host");
    sandbox.docker(["kill", &sandbox.ids()["web"][0]]);
    says("a crash", "healed: web had stopped");
    sandbox.write("secret.env", "TOKEN=another-secret-word\n");
    says("a rotation", "the env file was given other content");

    // The report of a rollback shows two different image ids.
    sandbox.publish("web:1");
    let bad = web("", STAYS).replace("image: IMAGES/web:1", "image: IMAGES/web:2");
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &bad.replace(STAYS, "exit 4"))], "A bad image");
    sandbox.renew(["sync"]).expect(2);
    let told = why();
    let ids = told.lines().find(|line| line.contains("went back)")).expect("a line of images");
    let (before, after) = ids
        .split_once(" -> ")
        .and_then(|_| {
            let ids = ids.trim().trim_start_matches(|c| c != '(').trim_matches(['(', ')']);
            ids.strip_suffix(", went back")?.split_once(" -> ")
        })
        .unwrap_or_else(|| panic!("{told}"));
    assert_ne!(before, after, "{told}");
}

#[test]
fn the_output_of_a_crashed_container_is_kept_after_it_is_replaced() {
    let Some(sandbox) = with_a_secret() else { return };
    let crashes = web("", "exit 3").replace("unless-stopped", "\"no\"");
    sandbox.commit(&[("compose.yaml", &crashes)], "A web that crashes");
    sandbox.renew(["sync"]).expect(2);
    // Rotates the token, so that the next run no longer knows the one that was printed.
    sandbox.write("secret.env", "TOKEN=another-secret-word\n");
    sandbox.commit(&[("compose.yaml", &web("", STAYS))], "A web that stays");
    sandbox.renew(["sync"]).expect(0);
    let told = sandbox.renew(["why", "app"]).expect(0).stdout;
    assert!(told.contains("by sync: changed") && told.contains("FATAL no table"), "{told}");
    assert!(!told.contains(SECRET), "{told}");
}

#[test]
fn a_crash_loop_without_a_change_is_reported_with_its_output() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    std::fs::create_dir(sandbox.root().join("flag")).expect("a folder");
    sandbox.write("flag/up", "");
    let lives = "while [ -e /flag/up ]; do sleep 0.2; done; echo no books; exit 3";
    let stack = format!(
        "services:\n  web:\n    image: IMAGES/web:1\n    restart: unless-stopped\n    \
         volumes: [\"{}/flag:/flag\"]\n    command: [\"/bin/sh\", \"-c\", \"{lives}\"]\n",
        sandbox.root().display()
    );
    sandbox.commit(&[("compose.yaml", &stack)], "A web");
    sandbox.renew(["sync"]).expect(0);
    std::fs::remove_file(sandbox.root().join("flag/up")).expect("a file");
    let restarts = || sandbox.container("web")["RestartCount"].as_u64().filter(|count| *count > 3);
    wait_for("a crash loop", 300, restarts);
    // renew excuses a crash loop in the first two minutes of an engine.
    let failed = || Some(sandbox.renew(["sync", "--json"])).filter(|run| run.code == 2);
    let run = wait_for("a sync to see it", 300, failed);
    assert_eq!(run.json()["services"][0]["error"]["reason"], "restarting", "{run}");
    assert!(run.stdout.contains("no books"), "{run}");
}
