//! The options of `renew push`.

use crate::cli::common::command::Flag;

pub const EXCEPT: Flag = Flag::with_value(
    "--except",
    "HOST",
    "the name of a host",
    "with --all, leave this host out; may be repeated",
);
pub const EXIT_CODE: Flag = Flag::switch("--exit-code", "with --plan, fail if the push would");
pub const COMMIT: Flag = Flag::with_value(
    "--commit",
    "REV",
    "a revision",
    "ship this commit instead of the working tree",
);
pub const BATCH: Flag = Flag::with_value(
    "--batch",
    "N",
    "a number",
    "hosts at a time after the first one; 1 by default",
);
pub const INCLUDE_SELF: Flag = Flag::switch(
    "--include-self",
    "afterwards have the good hosts update renew; waits for each trial",
);
pub const DRY_RUN: Flag = Flag::switch("--dry-run", "list what would ship, and ask no host");
pub const PLAN: Flag = Flag::switch("--plan", "ask each host what it would do, and change nothing");
pub const TIMEOUT: Flag = Flag::with_value(
    "--timeout",
    "DURATION",
    "a duration like 2m",
    "how long to keep asking a host that stopped answering; 2m by default",
);
pub const TO: Flag =
    Flag::with_value("--to", "ID", "the number of a release", "the release to roll back to");
