//! The status of each commit is about its own changes, at a forge on loopback.

use renew_test_kit::fake_http::{self, Log};
use serde_json::{Value, json};

use super::shop_and_blog::{crash, in_verification, pass, push, running, stack};
use crate::change::asking::closed_window;
use crate::fixtures::shell;
use crate::support::{Sandbox, text, wait_for};

/// A GitLab, which has a state of its own for an overtaken commit.
pub struct Forge<'a> {
    sandbox: &'a Sandbox,
    log: Log,
}

impl Forge<'_> {
    /// Adds it to the configuration.
    pub fn of(sandbox: &Sandbox) -> Forge<'_> {
        let (port, log) = fake_http::tcp(|_, out| fake_http::answer(out, 201, &[], ""));
        sandbox.amend_config(|config| {
            let url = format!("http://127.0.0.1:{port}/api/v4/projects/7");
            config["notify"] = json!([{ "kind": "gitlab", "url": url }]);
            config["instance"] = json!("main");
        });
        Forge { sandbox, log }
    }

    /// Syncs as a unit of systemd does, which waits for its notices.
    pub fn sync(&self) {
        self.sandbox.renew_with(["sync"], &[("INVOCATION_ID", "1")]);
    }

    /// The host's statuses on a commit, as in `pending: shop is being deployed`.
    fn all_on(&self, commit: &str) -> Vec<String> {
        let asked = self.log.all().into_iter().filter(|it| it.line.ends_with(commit));
        let bodies = asked.map(|it| serde_json::from_slice::<Value>(&it.body).expect("JSON"));
        let own = bodies.filter(|it| text(it, "/context").ends_with(":main"));
        own.map(|it| format!("{}: {}", text(&it, "/state"), text(&it, "/description"))).collect()
    }

    /// Checks the beginning of the last status, and that no other verdict than that has been sent.
    #[track_caller]
    pub fn shows(&self, commit: &str, words: &str) {
        let all = self.all_on(commit);
        assert!(all.last().is_some_and(|it| it.starts_with(words)), "not {words}: {all:#?}");
        let state = words.split(':').next().unwrap_or_default();
        assert!(
            all.iter().all(|it| it.starts_with(state) || it.starts_with("pending")),
            "{all:#?}"
        );
    }

    fn comes_to_show(&self, commit: &str, words: &str) {
        wait_for(words, 300, || self.all_on(commit).pop().filter(|it| it.starts_with(words)));
        self.shows(commit, words);
    }

    /// Commits one file, and syncs.
    pub fn deploy(&self, path: &str, content: &str) -> String {
        let commit = self.sandbox.commit(&[(path, content)], "A change");
        self.sync();
        commit
    }

    /// The same for a stack with one key on each line.
    fn deploy_stack(&self, name: &str, stack: &Value) -> String {
        self.deploy(&format!("{name}/compose.yaml"), &format!("{stack:#}"))
    }

    /// Replaces the last commit by one with another message, and syncs.
    fn amend(&self) -> String {
        let author = self.sandbox.root().join("author");
        self.sandbox.git(&author, &["commit", "-q", "--amend", "-m", "Other words"]);
        self.sandbox.git(&author, &["push", "-q", "--force", "origin", "HEAD:main"]);
        self.sync();
        self.sandbox.git(&author, &["rev-parse", "HEAD"])
    }
}

fn labelled(version: u32, label: &str) -> Value {
    let mut stack = stack("shop", version);
    stack["services"]["shop"]["labels"] = json!({ "a": label });
    stack
}

#[test]
fn an_older_failure_is_named_and_reddens_no_other_commit() {
    let Some(sandbox) = running(json!({})) else { return };
    let forge = Forge::of(&sandbox);
    crash(&sandbox, "blog", 2);
    let bad = forge.deploy_stack("blog", &stack("blog", 2));
    forge.shows(&forge.amend(), "failed: blog has failed");
    for path in ["README", "blog/README"] {
        forge.shows(&forge.deploy(path, "1"), "success: nothing to deploy; older failure in blog");
    }
    let commented = forge.deploy("blog/compose.yaml", &format!("{:#}\n# why", stack("blog", 2)));
    forge.shows(&commented, "success: nothing to deploy; older failure in blog");
    pass(&sandbox, "shop", 2);
    push(&sandbox, "shop", 2);
    forge.shows(&forge.deploy("README", "2"), "success: deployed to shop; older failure in blog");
    sandbox.renew(["wait", "--timeout", "0s"]).expect(2);
    sandbox.renew(["status", "--check"]).expect(2);

    let mut beside = stack("blog", 2);
    beside["services"]["shop"] = stack("shop", 1)["services"]["shop"].take();
    forge.shows(&forge.deploy_stack("blog", &beside), "success: deployed to blog; older failure");
    crash(&sandbox, "blog", 3);
    forge.shows(&forge.deploy_stack("blog", &stack("blog", 3)), "failed: blog has failed");
    forge.shows(&forge.deploy("blog/compose.yaml", "services: [\n#1"), "failed: blog");
    forge.shows(&forge.deploy("README", "3"), "success: nothing to deploy; older failure in blog");
    forge.shows(&forge.deploy("blog/compose.yaml", "services: [\n#2"), "failed: blog");
    forge.shows(&forge.deploy_stack("blog", &stack("blog", 1)), "success: deployed to blog");
    forge.shows(&bad, "failed: blog has failed");
}

#[test]
fn a_status_links_to_the_page_of_its_service_and_waits_for_a_window_or_an_approval() {
    let Some(sandbox) = running(json!({})) else { return };
    let forge = Forge::of(&sandbox);
    let web = json!({ "url": "https://renew.example.test", "listen": "127.0.0.1:1" });
    sandbox.amend_config(|config| config["web"] = web);
    let link = |commit: &str| {
        let last = forge.log.all().into_iter().rfind(|it| it.line.ends_with(commit));
        let body: Value = serde_json::from_slice(&last.expect("a status").body).expect("JSON");
        text(&body, "/target_url").replace("https://renew.example.test", "")
    };
    forge.sync();
    for (label, (key, value)) in
        [("1", ("windows", json!([closed_window()]))), ("2", ("approval", json!("always")))]
    {
        sandbox.amend_config(|config| config["services"][0][key] = value);
        let waiting = forge.deploy_stack("shop", &labelled(1, label));
        let readme = forge.deploy("README", label);
        forge.shows(&waiting, "pending: shop waits");
        forge.shows(&readme, "success: nothing to deploy");
        assert_eq!([link(&waiting), link(&readme)], ["/services/shop", "/"]);
        sandbox.renew(["approve", "shop"]).expect(0);
        sandbox.renew_with(["sync", "--now"], &[("INVOCATION_ID", "1")]).expect(0);
        forge.shows(&waiting, "success");
        sandbox.amend_config(|config| {
            config["services"][0].as_object_mut().expect("an entry").retain(|it, _| it != key)
        });
    }
}

#[test]
fn a_change_that_waits_gets_its_verdict_behind_later_commits() {
    let Some(sandbox) = running(json!({})) else { return };
    let forge = Forge::of(&sandbox);
    forge.deploy_stack("shop", &labelled(1, "1"));
    sandbox.renew(["pause", "shop"]).expect(0);
    let replaced = forge.deploy_stack("shop", &labelled(2, "1"));
    let kept = forge.deploy_stack("shop", &labelled(3, "1"));
    let last = forge.deploy_stack("shop", &labelled(3, "2"));
    forge.shows(&forge.deploy("README", "1"), "success: nothing to deploy");
    forge.shows(&replaced, "canceled: overtaken");
    forge.shows(&kept, "pending: shop waits for `renew resume shop`");
    pass(&sandbox, "shop", 3);
    sandbox.renew(["resume", "shop"]).expect(0);
    forge.sync();
    forge.shows(&kept, "success");
    forge.shows(&last, "success");

    sandbox.renew(["pause", "shop"]).expect(0);
    let bad = forge.deploy_stack("shop", &labelled(4, "2"));
    let innocent = forge.deploy("README", "2");
    crash(&sandbox, "shop", 4);
    sandbox.renew(["resume", "shop"]).expect(0);
    forge.sync();
    forge.shows(&bad, "failed: shop has failed");
    forge.shows(&innocent, "success");
    forge.shows(&last, "success");

    // No run sees the revert, so the failure seems never to have left.
    sandbox.renew(["pause", "shop"]).expect(0);
    forge.deploy_stack("shop", &labelled(3, "2"));
    let again = forge.deploy_stack("shop", &labelled(4, "2"));
    sandbox.renew(["resume", "shop"]).expect(0);
    forge.sync();
    forge.shows(&again, "failed: shop has failed");
}

#[test]
fn a_commit_that_is_overtaken_in_its_run_or_by_a_kill_turns_green() {
    let Some(sandbox) = running(json!({})) else { return };
    let forge = Forge::of(&sandbox);
    let (daemon, _) = sandbox.start_listening();
    sandbox.wait_for_runs(0);
    let sync = |name: &str| sandbox.control(&format!("POST /services/{name}/sync"), "");
    let outrun = push(&sandbox, "shop", 2);
    sync("shop");
    in_verification(&sandbox);
    let killed = push(&sandbox, "shop", 3);
    sync("blog");
    forge.comes_to_show(&killed, "pending");
    pass(&sandbox, "shop", 2);
    forge.comes_to_show(&outrun, "success");

    sync("shop");
    in_verification(&sandbox);
    let readme = sandbox.commit(&[("README", "1")], "Explain");
    sync("blog");
    forge.comes_to_show(&readme, "success");
    daemon.kill_alone();
    forge.shows(&killed, "pending");
    pass(&sandbox, "shop", 3);
    forge.sync();
    forge.shows(&killed, "success");
}

#[test]
fn a_shared_file_a_refused_folder_and_a_removal_belong_to_their_commits() {
    let Some(sandbox) = running(json!({ "on_removed": "down" })) else { return };
    let forge = Forge::of(&sandbox);
    let mut sharing = stack("shop", 1);
    sharing["services"]["shop"]["env_file"] = json!("../shared.env");
    sandbox.commit(&[("shared.env", "A=1\n")], "Share");
    sandbox.renew(["pause", "shop"]).expect(0);
    forge.deploy_stack("shop", &sharing);
    let unread = forge.deploy("shared.env", "A=2\n");
    forge.shows(&unread, "pending: shop waits");
    sandbox.renew(["resume", "shop"]).expect(0);
    forge.sync();
    forge.shows(&unread, "success");
    forge.shows(&forge.deploy("shared.env", "A=3\n"), "success: deployed to shop");

    let refused = "failed: the stack in - is not deployed";
    forge.shows(&forge.deploy_stack("-", &stack("wiki", 1)), refused);
    let older = "success: nothing to deploy; older failure in a refused folder";
    forge.shows(&forge.deploy("README", "1"), older);
    forge.shows(&forge.deploy_stack("-", &stack("wiki", 2)), refused);

    shell(&sandbox, "rm -r author/blog author/-");
    forge.shows(&forge.deploy("README", "2"), "success");
    pass(&sandbox, "wiki", 1);
    forge.shows(&forge.deploy_stack("wiki", &stack("wiki", 1)), "success: deployed to wiki");
}

#[test]
fn a_commit_that_the_host_has_refused_turns_green_once_it_runs() {
    let Some(sandbox) = running(json!({})) else { return };
    let forge = Forge::of(&sandbox);
    std::fs::write(sandbox.host.join("NOTES"), "of the host").expect("a file");
    let first = forge.deploy("NOTES", "of git");
    forge.shows(&first, "failed");
    pass(&sandbox, "shop", 2);
    let good = forge.deploy_stack("shop", &stack("shop", 2));
    crash(&sandbox, "blog", 2);
    let bad = forge.deploy_stack("blog", &stack("blog", 2));
    forge.shows(&good, "pending: this host stays on an older commit");
    std::fs::remove_file(sandbox.host.join("NOTES")).expect("a file");
    forge.shows(&forge.deploy("README", "1"), "success");
    forge.shows(&good, "success");
    forge.shows(&bad, "failed: blog has failed");
    assert!(forge.all_on(&first).pop().expect("a status").starts_with("success"));
}

#[test]
fn a_configuration_in_git_counts_for_the_commit_that_changes_it() {
    let Some(sandbox) = running(json!({})) else { return };
    let forge = Forge::of(&sandbox);
    let mut config: Value =
        serde_json::from_str(&shell(&sandbox, "cat renew.json").stdout).expect("JSON");
    config["repo"]["dir"] = json!(sandbox.host);
    config["state_dir"] = json!(sandbox.state());
    forge.deploy("renew.json", &config.to_string());
    let deploy = |path: &str, content: &str| {
        let commit = sandbox.commit(&[(path, content)], "A change");
        let file = sandbox.host.join("renew.json").display().to_string();
        sandbox.renew_with(["--config", &file, "sync"], &[("INVOCATION_ID", "1")]);
        commit
    };
    deploy("README", "1");
    crash(&sandbox, "blog", 2);
    forge.shows(&deploy("blog/compose.yaml", &stack("blog", 2).to_string()), "failed");
    config["defaults"]["verify"]["timeout"] = json!("30s");
    let older = "success: nothing to deploy; older failure in blog";
    forge.shows(&deploy("renew.json", &config.to_string()), older);
    let broken = deploy("renew.json", &config.to_string().replace("defaults", "typo"));
    forge.shows(&deploy("README", "2"), &format!("{older}, the configuration"));
    forge.shows(&deploy("renew.json", &config.to_string()), older);
    forge.shows(&broken, "failed: the configuration in this commit does not load");
}

#[test]
fn a_head_without_known_changes_keeps_its_status_and_the_next_commit_has_its_own() {
    let Some(sandbox) = running(json!({})) else { return };
    crash(&sandbox, "blog", 2);
    let first = push(&sandbox, "blog", 2);
    sandbox.renew(["sync"]).expect(2);
    let forge = Forge::of(&sandbox);
    forge.sync();
    forge.shows(&first, "failed: blog has failed");
    let sent = forge.all_on(&first);
    forge.shows(&forge.deploy("README", "1"), "success: nothing to deploy; older failure in blog");
    forge.shows(&forge.deploy_stack("blog", &stack("blog", 1)), "success: deployed to blog");
    assert_eq!(forge.all_on(&first), sent, "nothing is sent again");
}
