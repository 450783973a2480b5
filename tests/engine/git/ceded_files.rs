//! The main path of files that leave git and stay on the host.

use std::fs;

use super::ceding::{FILES, assert_web_has, cede, edit, notices, running, track};

#[test]
fn files_that_leave_git_stay_in_use_until_a_person_moves_them_aside() {
    let Some(sandbox) = running() else { return };
    edit(&sandbox, "mine");
    cede(&sandbox, "1");
    sandbox.renew(["plan"]).shows(&["they stay on this host"]);
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_web_has(&sandbox, "mine");
    sandbox.settled();

    let before = sandbox.ids();
    track(&sandbox, "new", "1");
    let advice = "take it out of git again";
    sandbox.plan_then_sync(1).trouble().says("untracked_in_the_way", &["git tracks"], advice);
    sandbox.only_changed(&before, &[]);
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.renew(["sync"]).expect(1);
    assert_web_has(&sandbox, "mine");

    for path in FILES {
        fs::remove_file(sandbox.host.join(path)).expect("to remove it");
    }
    sandbox.plan_then_sync(0).result("app", "changed");
    assert_web_has(&sandbox, "new");
    sandbox.settled();
    assert_eq!(notices(&sandbox), 1);
}
