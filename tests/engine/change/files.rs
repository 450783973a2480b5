//! Changes to files of the repository that containers or compose read: bind mounts, configs and secrets,
//! also behind symbolic links and git filters.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use crate::support::Sandbox;

const STACK: &str = "\
services:
  db:
    image: IMAGES/db:1
  web:
    image: IMAGES/web:1
    volumes:
      - ./site:/etc/site:ro
  worker:
    image: IMAGES/web:1
    configs:
      - job
configs:
  job:
    file: ./job.conf
";

fn mounted() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("db:1");
    sandbox.publish("web:1");
    let files = [
        ("compose.yaml", STACK),
        ("site/site.conf", "colour = red\n"),
        ("job.conf", "every = day\n"),
        ("notes/site.conf", "not mounted\n"),
    ];
    sandbox.commit(&files, "A site");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    Some(sandbox)
}

#[test]
fn a_changed_mounted_file_recreates_its_service() {
    let Some(sandbox) = mounted() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("site/site.conf", "colour = blue\n")], "Blue");
    sandbox.plan_then_sync(0).assert_actions(
        "
        db      none      settled
        web     recreate  files
        worker  none      settled
    ",
    );
    sandbox.only_changed(&before, &["web"]);
    let web = sandbox.ids()["web"][0].clone();
    let seen = sandbox.docker(["exec", &web, "cat", "/etc/site/site.conf"]);
    assert_eq!(seen, "colour = blue");
    sandbox.settled();
}

#[test]
fn a_changed_config_recreates_its_service() {
    let Some(sandbox) = mounted() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("job.conf", "every = hour\n")], "Hourly");
    sandbox.plan_then_sync(0).assert_actions(
        "
        db      none      settled
        web     none      settled
        worker  recreate  files
    ",
    );
    sandbox.only_changed(&before, &["worker"]);
    let worker = sandbox.ids()["worker"][0].clone();
    assert_eq!(sandbox.docker(["exec", &worker, "cat", "/job"]), "every = hour");
    sandbox.settled();
}

#[test]
fn a_changed_file_that_nobody_mounts_recreates_nothing() {
    let Some(sandbox) = mounted() else { return };
    let before = sandbox.ids();
    sandbox.commit(&[("notes/site.conf", "still not mounted\n")], "Notes");
    sandbox.plan_then_sync(0).assert_actions(
        "
        db      none  settled
        web     none  settled
        worker  none  settled
    ",
    );
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

/// Puts a link into the author's clone.
fn link(sandbox: &Sandbox, path: &str, to: &str) {
    let path = sandbox.root().join("author").join(path);
    let _ = fs::remove_file(&path);
    symlink(to, path).expect("a link");
}

#[test]
fn a_change_behind_a_symbolic_link_recreates_its_service() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = "\
services:
  db: {image: 'IMAGES/web:1', volumes: ['./releases/two:/conf:ro']}
  web: {image: 'IMAGES/web:1', volumes: ['./current:/conf:ro', './a$$b/deep/site.conf:/site:ro']}
";
    link(&sandbox, "current", "releases/one");
    link(&sandbox, "a$b", "alias");
    link(&sandbox, "alias", "./shared/../shared");
    let files = [
        ("compose.yaml", stack),
        ("releases/one/conf", "one"),
        ("releases/two/conf", "two"),
        ("shared/deep/site.conf", "red"),
    ];
    sandbox.commit(&files, "A site behind links");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let sees = |path: &str| {
        let id = sandbox.ids()["web"][0].clone();
        sandbox.docker(["exec", &id, "cat", path])
    };
    let only_web = "\n db none settled\n web recreate files\n";
    sandbox.commit(&[("shared/deep/site.conf", "blue")], "Blue");
    sandbox.plan_then_sync(0).assert_actions(only_web);
    assert_eq!((sees("/site"), sees("/conf/conf")), ("blue".into(), "one".into()));
    link(&sandbox, "current", "releases/two");
    sandbox.commit(&[], "The next release");
    sandbox.plan_then_sync(0).assert_actions(only_web);
    assert_eq!(sees("/conf/conf"), "two");
    sandbox.settled();
}

#[test]
fn a_changed_file_mode_recreates_its_service() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack = |command: &str| {
        format!(
            "services:\n  web:\n    image: IMAGES/web:1\n    volumes: ['./start.sh:/start.sh:ro']\n\
             {command}    restart: always\n"
        )
    };
    let script = "#!/bin/sh\ntrap 'exit 0' TERM\nsleep 1000 & wait\n";
    sandbox.commit(&[("compose.yaml", &stack("")), ("start.sh", script)], "A script");
    sandbox.plan_then_sync(0);
    sandbox.settled();
    let uses = stack("    entrypoint: [/start.sh]\n");
    sandbox.commit(&[("compose.yaml", &uses)], "Use it");
    sandbox.renew(["sync"]).expect(2);
    let author = sandbox.root().join("author/start.sh");
    fs::set_permissions(&author, fs::Permissions::from_mode(0o755)).expect("a mode");
    sandbox.commit(&[], "It may be executed");
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.container("web")["Path"], "/start.sh");
    sandbox.settled();
    // A commit that changes nothing but the mode is a change too.
    fs::set_permissions(&author, fs::Permissions::from_mode(0o644)).expect("a mode");
    sandbox.commit(&[("compose.yaml", &stack(""))], "It need not");
    sandbox.plan_then_sync(0);
    fs::set_permissions(&author, fs::Permissions::from_mode(0o755)).expect("a mode");
    sandbox.commit(&[], "It may again");
    sandbox.plan_then_sync(0).assert_actions("web recreate files");
    sandbox.settled();
}

#[test]
fn compose_reads_files_through_the_filters_of_git() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    // A filter that applies ROT13, and fails unless the host has the key file.
    let crypt = sandbox.root().join("crypt");
    let script = "#!/bin/sh\n[ -f \"${0%/*}/key\" ] || exit 1\ntr a-zA-Z n-za-mN-ZA-M\n";
    fs::write(&crypt, script).expect("a program");
    fs::set_permissions(&crypt, fs::Permissions::from_mode(0o755)).expect("a mode");
    sandbox.write("key", "");
    for dir in [sandbox.root().join("author"), sandbox.host.clone()] {
        let crypt = crypt.display().to_string();
        for setting in ["clean", "smudge"] {
            sandbox.git(&dir, &["config", &format!("filter.crypt.{setting}"), &crypt]);
        }
        sandbox.git(&dir, &["config", "filter.crypt.required", "true"]);
    }
    let stack = "\
services:
  web: {image: 'IMAGES/web:1', environment: {PW: '${PW}'}, env_file: [more.secret], volumes: ['./key.secret:/key']}
";
    let files = [
        (".gitattributes", ".env filter=crypt\n*.secret filter=crypt\n"),
        ("compose.yaml", stack),
        (".env", "PW=first\n"),
        ("more.secret", "MORE=1\n"),
        ("key.secret", "key"),
    ];
    let commit = sandbox.commit(&files, "Secrets in git");
    let kept = sandbox.git(&sandbox.host, &["ls-remote", "origin", "main"]);
    assert!(kept.contains(&commit));
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("web", "PW=first") && sandbox.has_env("web", "MORE=1"));
    // The commit added a `.env` beside the compose file, so the next run resolves the stack once more.
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
    sandbox.commit(&[(".env", "PW=second\n")], "Another one");
    sandbox.plan_then_sync(0).assert_actions("web recreate config");
    assert!(sandbox.has_env("web", "PW=second"));
    sandbox.settled();
}

#[test]
fn files_are_converted_by_the_attributes_of_their_own_commit() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let stack =
        "services: {web: {image: 'IMAGES/web:1', env_file: [a/values], volumes: ['./a/key:/key']}}";
    let script = ("crypt", "tr a-zA-Z n-za-mN-ZA-M\n");
    sandbox
        .commit(&[script, ("compose.yaml", stack), ("a/.gitattributes", "# None\n")], "A filter");
    sandbox.host_pull();
    for dir in [sandbox.root().join("author"), sandbox.host.clone()] {
        for (setting, value) in
            [("clean", "sh crypt"), ("smudge", "sh crypt"), ("required", "true")]
        {
            sandbox.git(&dir, &["config", &format!("filter.crypt.{setting}"), value]);
        }
    }
    for (attributes, word) in [("[kv]* filter=crypt\n", "filtered"), ("# None again\n", "plain")] {
        let value = format!("WORD={word}");
        sandbox.commit(
            &[("a/.gitattributes", attributes), ("a/values", &value), ("a/key", word)],
            word,
        );
        sandbox.plan_then_sync(0);
        assert!(sandbox.has_env("web", &value));
        assert_eq!(sandbox.docker(["exec", &sandbox.ids()["web"][0], "cat", "/key"]), word);
    }
}
