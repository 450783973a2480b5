//! Problems with the repository never keep a service down: a silent remote, git locks and damaged objects.
//! Submodules and git LFS are either supported or refused.

use std::fs;
use std::net::TcpListener;

use serde_json::json;

use crate::support::Sandbox;
use crate::{THREE, three_running};

const WEB_IS_DOWN: &str = "
    cache  none   settled
    db     none   settled
    web    start  missing
";

fn configure(sandbox: &Sandbox) {
    sandbox.config(json!([{
        "name": "app",
        "compose_files": ["compose.yaml"],
        "timeouts": { "git": "5s" },
    }]));
}

#[test]
fn a_remote_that_never_answers_does_not_block_healing() {
    let Some(sandbox) = three_running() else { return };
    configure(&sandbox);
    let before = sandbox.ids();
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/x.git", silent.local_addr().expect("an address"));
    let remote = sandbox.git(&sandbox.host, &["remote", "get-url", "origin"]);
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &url]);
    sandbox.remove_by_force(&before["web"][0]);
    sandbox.plan_then_sync(1).assert_actions(WEB_IS_DOWN);
    let left = fs::read_dir("/proc").expect("processes").flatten().filter(|process| {
        let line = fs::read(process.path().join("cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&line).contains(&url)
    });
    assert_eq!(left.count(), 0, "git was left behind");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &["web"]);
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &remote]);
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"] }]));
    sandbox.settled();
}

#[test]
fn a_git_lock_does_not_block_healing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "Web 2");
    let lock = sandbox.host.join(".git/index.lock");
    fs::write(&lock, "").expect("a lock");
    sandbox.docker(["kill", &before["db"][0]]);
    let output = sandbox.renew(["sync"]).expect(1);
    assert!(output.stderr.contains("index.lock is"), "{output}");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &[]);
    fs::remove_file(&lock).expect("removed");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["web"]);
    sandbox.settled();
}

#[test]
fn a_git_lock_blocks_a_pending_change_but_not_healing() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    // The change fails at first, because its image does not exist yet.
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "Web 2");
    sandbox.plan_then_sync(2);
    sandbox.publish("web:2");
    // Pull by hand, or the run would heal early, ahead of its own pull.
    sandbox.docker(["pull", &sandbox.fill("IMAGES/web:2")]);
    let lock = sandbox.host.join(".git/index.lock");
    fs::write(&lock, "").expect("a lock");
    sandbox.docker(["kill", &before["db"][0]]);
    sandbox.remove_by_force(&before["cache"][0]);
    let output = sandbox.renew(["sync"]).expect(1);
    assert!(output.stderr.contains("index.lock is"), "{output}");
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &["cache"]);
    fs::remove_file(&lock).expect("removed");
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &["cache", "web"]);
    sandbox.settled();
}

#[test]
fn a_damaged_git_object_is_fetched_again() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    sandbox.publish("web:2");
    sandbox.commit(&[("compose.yaml", &THREE.replace("web:1", "web:2"))], "Web 2");
    sandbox.git(&sandbox.host, &["fetch", "-q", "origin"]);
    let id = sandbox.git(&sandbox.host, &["rev-parse", "origin/main:compose.yaml"]);
    let object = sandbox.host.join(".git/objects").join(&id[..2]).join(&id[2..]);
    fs::remove_file(&object).expect("a loose object");
    fs::write(&object, "").expect("a damaged one");
    fs::write(sandbox.host.join("mine"), "untracked").expect("a file");
    let planned = sandbox.renew(["plan", "--json"]);
    assert!(planned.stdout.contains("git_corrupt"), "{planned}");
    assert!(planned.stdout.contains("`renew sync` fetches the damaged objects again"), "{planned}");
    let output = sandbox.renew(["sync"]).expect(0);
    assert!(output.stderr.contains("fetching main again"), "{output}");
    sandbox.only_changed(&before, &["web"]);
    let mine = fs::read_to_string(sandbox.host.join("mine")).expect("a file");
    assert_eq!(mine, "untracked");
    sandbox.settled();
}

fn mounting(path: &str) -> String {
    THREE.replace(
        "image: IMAGES/web:1",
        &format!("image: IMAGES/web:1\n    volumes: [./{path}:/in]"),
    )
}

/// Pushes a submodule whose commit exists nowhere.
fn add_submodule(sandbox: &Sandbox, path: &str) {
    let author = sandbox.root().join("author");
    let entry = format!("160000,{},{path}", "1".repeat(40));
    sandbox.git(&author, &["update-index", "--add", "--cacheinfo", &entry]);
    sandbox.git(&author, &["commit", "-q", "-m", "A submodule"]);
    sandbox.git(&author, &["push", "-q", "origin", "HEAD:main"]);
    fs::create_dir_all(author.join(path)).expect("its folder");
}

#[test]
fn a_submodule_is_refused_where_a_service_uses_it() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    add_submodule(&sandbox, "lib/x");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    for used in ["lib/x/conf", "lib/x", "lib"] {
        sandbox.commit(&[("compose.yaml", &mounting(used))], "Use it");
        sandbox.remove_by_force(&sandbox.ids()["web"][0]);
        let run = sandbox.plan_then_sync(1);
        run.assert_actions(WEB_IS_DOWN);
        assert!(run.output.stdout.contains("lib/x is a submodule"), "{}", run.output);
        assert!(run.output.stdout.contains("unsupported_submodule"), "{}", run.output);
    }
    let address = "https://github.com/team/parts.git#main:web/compose.yaml";
    let including = format!("include: ['{address}']\n{THREE}");
    sandbox.commit(&[("compose.yaml", &including)], "Use what is in no commit");
    let run = sandbox.plan_then_sync(1);
    assert_eq!(run.trouble().reason, "remote_include");
    assert!(run.trouble().message.contains(address), "{}", run.output);
    sandbox.only_changed(&before, &["web"]);
    sandbox.commit(&[("compose.yaml", &mounting("site")), ("site/a", "1")], "Keep it here");
    sandbox.plan_then_sync(0);
    sandbox.settled();
}

#[test]
fn a_submodule_that_was_checked_out_by_hand_is_refused_too() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    add_submodule(&sandbox, "lib");
    let author = sandbox.root().join("author");
    for (link, target) in [("linked.env", "lib/app.env"), ("linked", "lib/conf")] {
        std::os::unix::fs::symlink(target, author.join(link)).expect("a link");
    }
    sandbox.commit(&[], "Links into it");
    sandbox.renew(["sync"]).expect(0);
    let lib = sandbox.host.join("lib");
    fs::create_dir_all(lib.join("conf")).expect("a folder");
    fs::write(lib.join("app.env"), "A=1\n").expect("a file");
    fs::write(lib.join("part.yaml"), "services: {part: {image: none}}\n").expect("a file");
    std::os::unix::fs::symlink("lib/app.env", sandbox.host.join("host.env")).expect("a link");
    for used in [
        "    env_file: ./lib/app.env",
        "    env_file: [{path: lib/absent.env, required: false}]",
        "    env_file: linked.env",
        "    env_file: host.env",
        &format!("    env_file: {}/app.env", lib.display()),
        "    extends: {file: lib/part.yaml, service: part}",
        "    volumes: [./linked:/in]",
        "include: [lib/part.yaml]",
    ] {
        sandbox.commit(&[("compose.yaml", &format!("{THREE}{used}\n"))], "Use it");
        let output = sandbox.renew(["sync", "--json"]);
        assert!(output.stdout.contains("unsupported_submodule"), "{used}\n{output}");
    }
    sandbox.only_changed(&before, &[]);
}

#[test]
fn files_of_an_enabled_submodule_are_deployed_and_rolled_back() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let config = fs::read_to_string(sandbox.root().join("renew.json")).expect("a config");
    sandbox.write("renew.json", &config.replace("\"repo\":{", "\"repo\":{\"submodules\":true,"));
    let (top, author) = (sandbox.root(), sandbox.root().join("author"));
    let part = top.join("part");
    sandbox.git(top, &["init", "-q", "--initial-branch=main", "part"]);
    let publish = |text: &str| {
        fs::write(part.join("conf"), text).expect("a file");
        sandbox.git(&part, &["add", "-A"]);
        sandbox.git(&part, &["commit", "-q", "-m", text]);
    };
    publish("one");
    let local = ["-c", "protocol.file.allow=always", "submodule", "--quiet"];
    sandbox.git(&author, &[&local[..], &["add", "../part", "lib/x"]].concat());
    let mounting = mounting("lib/x/conf");
    sandbox.commit(&[("compose.yaml", &mounting)], "Use it");
    // Local submodule URLs are refused, or whoever can push could read any repository of the host.
    let run = sandbox.plan_then_sync(1);
    assert!(run.output.stdout.contains("protocol.file.allow"), "{}", run.output);
    sandbox.only_changed(&before, &[]);
    sandbox.write("home/.gitconfig", "[protocol \"file\"]\n\tallow = always\n");
    let web_changes = |reason: &str| {
        let did = format!("cache none settled\ndb none settled\nweb recreate {reason}\n");
        sandbox.plan_then_sync(0).assert_actions(&did);
        sandbox.settled();
        let web = &sandbox.ids()["web"][0];
        sandbox.docker(["exec", web, "cat", "/in"])
    };
    assert_eq!(web_changes("config").trim(), "one");
    publish("two");
    sandbox.git(&author, &[&local[..], &["update", "--remote", "lib/x"]].concat());
    sandbox.commit(&[], "A newer part");
    assert_eq!(web_changes("files").trim(), "two");
    // A rollback also restores the files of the submodule.
    publish("three");
    sandbox.git(&author, &[&local[..], &["update", "--remote", "lib/x"]].concat());
    let bad = mounting.replace("web:1", "web:1\n    command: [/bin/false]");
    sandbox.commit(&[("compose.yaml", &bad)], "A newer part, and a bad command");
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    let conf = || fs::read_to_string(sandbox.host.join("lib/x/conf")).expect("a file");
    assert_eq!(conf(), "two");
    assert_eq!(sandbox.docker(["exec", &sandbox.ids()["web"][0], "cat", "/in"]), "two");
    sandbox.commit(&[("compose.yaml", &mounting)], "A good command");
    assert_eq!(web_changes("files").trim(), "three");
    assert_eq!(conf(), "three");
    sandbox.only_changed(&before, &["web"]);
}

#[test]
fn git_lfs_files_are_deployed_if_git_lfs_is_installed() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    let author = sandbox.root().join("author");
    let filters = "\
        [filter \"lfs\"]\n\tclean = git-lfs clean -- %f\n\tsmudge = git-lfs smudge -- %f\n\
        \tprocess = git-lfs filter-process\n\trequired = true\n";
    sandbox.write("home/.gitconfig", filters);
    let config = author.join(".git/config");
    let own = fs::read_to_string(&config).expect("a config");
    fs::write(&config, format!("{own}{filters}")).expect("a config");
    sandbox.git(&author, &["lfs", "install", "--local", "--force"]);
    let files =
        [(".gitattributes", "*.png filter=lfs diff=lfs -text\n"), ("art/a, [b].png", "one")];
    sandbox.commit(&files, "A picture");
    sandbox.commit(&[("compose.yaml", &mounting("art"))], "Use it");
    let web_changes = |reason: &str| {
        let did = format!("cache none settled\ndb none settled\nweb recreate {reason}\n");
        sandbox.plan_then_sync(0).assert_actions(&did);
        sandbox.settled();
        sandbox.docker(["exec", &sandbox.ids()["web"][0], "cat", "/in/a, [b].png"])
    };
    assert_eq!(web_changes("config"), "one");
    sandbox.commit(&[("art/a, [b].png", "two")], "Another picture");
    assert_eq!(web_changes("files"), "two");
    let clean = ["-c", "filter.lfs.clean=git-lfs clean -- %f", "status", "--porcelain"];
    assert_eq!(sandbox.git(&sandbox.host, &clean), "");
    // An object that is missing from the storage fails the change, and stops no container.
    sandbox.commit(&[("art/a, [b].png", "three")], "A picture that gets lost");
    let storage = sandbox.root().join("remote.git/lfs");
    fs::rename(&storage, sandbox.root().join("lost")).expect("to lose it");
    let output = sandbox.renew(["sync"]).expect(1);
    assert!(output.stderr.contains("in git LFS is not available"), "{output}");
    sandbox.runs(&["cache", "db", "web"]);
    // The standalone agent of git lfs has created an empty storage meanwhile.
    fs::remove_dir_all(&storage).expect("no storage");
    fs::rename(sandbox.root().join("lost"), &storage).expect("to find it");
    assert_eq!(web_changes("files"), "three");
    sandbox.only_changed(&before, &["web"]);
}

#[test]
fn a_mounted_git_lfs_file_is_refused_without_git_lfs() {
    let Some(sandbox) = three_running() else { return };
    let before = sandbox.ids();
    // As on a host where `git lfs install` was never run.
    for (key, value) in [("process", ""), ("smudge", ""), ("required", "false")] {
        sandbox.git(&sandbox.host, &["config", &format!("filter.lfs.{key}"), value]);
    }
    let pointer = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 12345\n";
    let files =
        [("art/logo.png", pointer), (".gitattributes", "*.png filter=lfs diff=lfs -text\n")];
    sandbox.commit(&files, "A picture that nobody uses");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    sandbox.commit(&[("compose.yaml", &mounting("art"))], "Use it");
    sandbox.docker(["kill", &before["db"][0]]);
    let run = sandbox.plan_then_sync(1);
    run.assert_actions(
        "
        cache  none   settled
        db     start  stopped
        web    none   settled
    ",
    );
    assert!(run.output.stdout.contains("art/logo.png is kept in git LFS"), "{}", run.output);
    assert!(run.output.stdout.contains("git lfs install"), "{}", run.output);
    sandbox.runs(&["cache", "db", "web"]);
    sandbox.only_changed(&before, &[]);
    sandbox.commit(&[("compose.yaml", pointer)], "A compose file in it");
    let run = sandbox.plan_then_sync(1);
    assert!(run.output.stdout.contains("compose.yaml is kept in git LFS"), "{}", run.output);
    sandbox.only_changed(&before, &[]);
    // A folder with a file whose filter fails would be mounted without it.
    for (key, value) in [("smudge", "false"), ("required", "true")] {
        sandbox.git(&sandbox.host, &["config", &format!("filter.crypt.{key}"), value]);
    }
    let files = [
        (".gitattributes", "*.key filter=crypt\n"),
        ("site/a.key", "1"),
        ("compose.yaml", &mounting("site")),
    ];
    sandbox.commit(&files, "A file behind a filter");
    let run = sandbox.plan_then_sync(1);
    assert!(
        run.output.stdout.contains("site/a.key is checked out through a filter"),
        "{}",
        run.output
    );
    sandbox.only_changed(&before, &[]);
}
