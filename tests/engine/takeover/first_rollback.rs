//! The first change of containers that come from the clone of another tool: its refusal names the files that the new
//! clone lacks, and its rollback has mounts that work.

use super::other_clone::{
    STACK, UNCOPIED, accepted, copy_and_accept, crash, failing, is_back, run_by_tool, stays_back,
    working,
};
use crate::fixtures::shell;
use crate::support::{Sandbox, text};

/// The paths below `tool` that the refusal of `app` names as lacking.
fn lacking(sandbox: &Sandbox) -> String {
    let run = sandbox.renew(["sync", "--json"]).expect(3).json();
    let detail = text(&run, "/services/0/actions/0/detail");
    let list = detail.split("; ").find_map(|part| part.strip_prefix("the new folder lacks "));
    list.unwrap_or_default().replace(&format!("{}/tool/", sandbox.root().display()), "")
}

#[test]
fn the_refusal_names_the_mounted_files_and_env_files_that_the_new_folder_lacks() {
    let Some(sandbox) = run_by_tool(STACK) else { return };
    sandbox.plan_then_sync(0);
    sandbox.settled();
    sandbox.commit(&[("compose.yaml", &working(STACK))], "The first change");
    let all = ".env, app.toml, conf/made, copied, copied.key, data, made.env, spool/job";
    assert_eq!(lacking(&sandbox), all);
    // An empty folder or file is no copy. The record knows the mounts of a container that is gone.
    shell(
        &sandbox,
        "cd SANDBOX; mkdir app.toml data; touch made.env; cp -a ../tool/copied* ../tool/.env .",
    );
    sandbox.remove_by_force(&sandbox.ids()["app"][0]);
    sandbox.renew(["sync"]);
    assert_eq!(lacking(&sandbox), "app.toml, conf/made, data, made.env, spool/job");
    shell(
        &sandbox,
        "cd tool; rmdir ../SANDBOX/app.toml; cp -a app.toml conf data spool ../SANDBOX",
    );
    assert_eq!(lacking(&sandbox), "made.env");
    sandbox.renew(["accept", "app"]).expect(0).shows(&["the new folder lacks", "tool/made.env"]);
}

#[test]
fn a_failed_first_change_returns_to_the_old_place_of_what_was_not_copied() {
    let Some(sandbox) = accepted(STACK, &failing(STACK)) else { return };
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert!(sandbox.host.join("data/starts").is_file(), "the failed version has written there");
    stays_back(&sandbox, 2, &UNCOPIED);

    // Neither what that version has left nor the folder that docker has made is a copy.
    let again = |n: &str| {
        sandbox.commit(&[("compose.yaml", &failing(STACK).replace("exit 3", n))], "No fix");
        sandbox.renew(["sync"]).expect(3).shows(&["both places have been used"]);
        sandbox.renew(["accept", "app"]).expect(0);
        sandbox.plan_then_sync(2).result("app", "rolled_back");
    };
    again("exit 4");
    is_back(&sandbox, &UNCOPIED);
    shell(&sandbox, "rmdir SANDBOX/app.toml; cp -a tool/app.toml tool/data SANDBOX");
    again("exit 5");
    is_back(&sandbox, &["/conf", "/spool"]);

    shell(&sandbox, "cp -a tool/conf tool/spool SANDBOX");
    sandbox.commit(&[("compose.yaml", &working(STACK))], "A fix");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("app recreate config");
    sandbox.settled();
    sandbox.renew(["rollback", "app"]).expect(0);
    is_back(&sandbox, &[]);
}

#[test]
fn renew_rollback_returns_to_the_old_places_that_still_exist() {
    let Some(sandbox) = accepted(STACK, &working(STACK)) else { return };
    sandbox.plan_then_sync(0).assert_actions("app recreate config");
    sandbox.settled();
    shell(&sandbox, "mv tool/conf/made SANDBOX/conf; rm -r tool/conf");
    sandbox.renew(["rollback", "app"]).expect(0).shows(&["tool/data; its later writes stay in"]);
    stays_back(&sandbox, 0, &["/app.toml", "/data", "/spool"]);
}

#[test]
fn a_failed_probation_returns_to_the_old_places() {
    let Some(sandbox) = accepted(STACK, &working(STACK)) else { return };
    sandbox.plan_then_sync(0).assert_actions("app recreate config");
    crash(&sandbox, "app");
    sandbox.kill_before_up(["sync"]);
    sandbox.renew(["sync"]).expect(2);
    stays_back(&sandbox, 2, &UNCOPIED);
}

#[test]
fn a_change_in_the_first_run_loses_neither_a_secret_nor_a_file_that_it_commits() {
    let stack = format!("{STACK}    secrets: [token]\nsecrets: {{token: {{file: ./made.env}}}}\n");
    let Some(sandbox) = run_by_tool(&stack) else { return };
    let files = [("app.toml", "new\n"), ("conf/made", "new\n"), ("made.env", "TOKEN=2\n")];
    sandbox.commit(&[&[("compose.yaml", &*failing(&stack))], &files[..]].concat(), "All in git");
    copy_and_accept(&sandbox);
    sandbox.renew(["sync"]).expect(2).shows(&["went back: app"]);
    stays_back(&sandbox, 2, &["/app.toml", "/conf", "/data", "/run/secrets/token", "/spool"]);
}
