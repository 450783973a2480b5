//! The main path of files that leave git and stay on the host.

use super::ceding::{assert_web_has, cede, edit, notices, running, track};

#[test]
fn files_that_leave_git_stay_in_use_until_it_tracks_them_again() {
    let Some(sandbox) = running() else { return };
    edit(&sandbox, "mine");
    cede(&sandbox, "1");
    sandbox.renew(["plan"]).shows(&["they stay on this host"]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_web_has(&sandbox, "mine");
    sandbox.settled();

    track(&sandbox, "new", "1");
    sandbox.renew(["plan"]).shows(&["a sync puts that aside"]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_web_has(&sandbox, "new");
    sandbox.renew(["status"]).shows(&["refs/renew/saved", "data/db.json"]);
    sandbox.settled();
    assert_eq!(notices(&sandbox), 1);
}
