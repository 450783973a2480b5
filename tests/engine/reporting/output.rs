//! The output of `renew sync` for cron, pipes, the journal and a terminal: each reports a change once.

use crate::support::Sandbox;
use crate::{THREE, three_running};

/// A sandbox with a pending change of the image of `web`.
fn with_a_change() -> Option<Sandbox> {
    let sandbox = three_running()?;
    change(&sandbox, 2);
    Some(sandbox)
}

fn change(sandbox: &Sandbox, tag: u32) {
    sandbox.publish(&format!("web:{tag}"));
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", &format!("web:{tag}")))], "Change");
}

fn count(text: &str, word: &str) -> usize {
    text.matches(word).count()
}

#[test]
fn a_change_is_printed_once_for_each_kind_of_output() {
    let Some(sandbox) = with_a_change() else { return };
    // Cron mails both streams as one, so only the table is printed.
    let mail = sandbox.renew_by_shell(r#""$@" 2>&1"#, ["sync"]).expect(0).stdout;
    assert_eq!((count(&mail, "recreate"), count(&mail, "INFO")), (1, 0), "{mail}");
    assert!(mail.contains("web:2") && mail.contains("app: changed"), "{mail}");

    // Separate streams: each is complete.
    change(&sandbox, 3);
    let apart = sandbox.renew(["sync"]).expect(0);
    assert_eq!(count(&apart.stdout, "recreate"), 1, "{apart}");
    assert!(apart.stderr.contains("INFO  app: recreate web (image: "), "{apart}");

    // The journal gets one line for each step, and no table.
    change(&sandbox, 4);
    let script =
        r#"JOURNAL_STREAM=$(stat -Lc %d:%i /proc/$$/fd/1); export JOURNAL_STREAM; "$@" 2>&1"#;
    let journal = sandbox.renew_by_shell(script, ["sync"]).expect(0).stdout;
    assert_eq!(count(&journal, "recreate"), 1, "{journal}");
    assert!(journal.contains("<6>app: recreate web (image: "), "{journal}");
    assert!(journal.ends_with("app: changed\n") && !journal.contains("SERVICE"), "{journal}");

    // On a terminal the lines show progress, and the table gives the reasons.
    change(&sandbox, 5);
    let script = r#"script -qec "$*" /dev/null"#;
    let seen = sandbox.renew_by_shell(script, ["sync"]).expect(0).stdout;
    assert!(seen.contains("app: recreate web\r\n"), "{seen}");
    assert_eq!((count(&seen, "SERVICE  COMPOSE"), count(&seen, "INFO")), (1, 0), "{seen}");
    sandbox.settled();

    // `RUST_LOG` turns the log lines on.
    change(&sandbox, 6);
    let asked = sandbox.renew_by_shell(r#"RUST_LOG=info "$@" 2>&1"#, ["sync"]).expect(0).stdout;
    assert_eq!((count(&asked, "INFO  app: recreate web (image: ")), 1, "{asked}");
    sandbox.settled();
}
