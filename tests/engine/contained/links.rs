//! A contained stack must not reach host files through links, or through optional files that change after
//! the check.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::json;

use crate::support::Sandbox;

const WEB: &str = "services:\n  web:\n    image: IMAGES/web:1\n    restart: always\n";

/// A contained service whose state lies in the tree, as it does by default.
fn contained() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    sandbox.publish("web:1");
    sandbox.write("secret.env", "WORD=swordfish\n");
    sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"], "contained": {} }]));
    sandbox.amend_config(|config| config["state_dir"] = json!(sandbox.host.join(".renew")));
    Some(sandbox)
}

/// Replaces a path of the author's clone with a link, which the next commit includes.
fn link(sandbox: &Sandbox, path: &str, target: impl AsRef<Path>) {
    let path = sandbox.root().join("author").join(path);
    let _ = fs::remove_dir_all(&path);
    symlink(target, path).expect("a link");
}

#[track_caller]
fn is_refused(sandbox: &Sandbox, words: &str) {
    let before = sandbox.ids();
    let sync = sandbox.renew(["sync", "--json"]).expect(3);
    assert!(sync.stdout.contains("not_allowed") && sync.stdout.contains(words), "{words}: {sync}");
    assert!(!sync.to_string().to_lowercase().contains("swordfish"), "{sync}");
    sandbox.only_changed(&before, &[]);
}

#[test]
fn inputs_and_mounts_that_can_change_without_a_commit_are_refused() {
    let Some(sandbox) = contained() else { return };
    let web = format!("{WEB}    volumes:\n      - ./data:/data\n");
    let part = "services: {two: {image: 'IMAGES/web:1', cap_add: ['${WORD}']}}\n";
    sandbox.commit(&[("compose.yaml", &web), ("conf/a", "A=1\n"), ("part.yaml", part)], "A stack");
    sandbox.renew(["sync"]).expect(0);
    fs::write(sandbox.host.join(".renew/secret.env"), "WORD=swordfish\n").expect("a file");
    // A container could have made this link, and could point it elsewhere at any time.
    symlink("../conf", sandbox.host.join("data/harmless")).expect("a link");
    link(&sandbox, "through", "data/harmless");
    let optional = |path| format!("    env_file: [{{path: {path}, required: false}}]\n");
    for (more, path) in [
        (optional(".renew/secret.env"), "/.renew/secret.env"),
        (optional("data/later.env"), "/data/later.env"),
        (optional("data/harmless/a"), "/data/harmless/a"),
        (optional("through/a"), "/data/harmless/a"),
        ("      - ./data/harmless:/x:ro\n".to_owned(), "/data/harmless"),
        ("      - ./through:/x:ro\n".to_owned(), "/data/harmless"),
        ("include: [{path: part.yaml, env_file: ../secret.env}]\n".to_owned(), "/secret.env"),
    ] {
        let changed = web.replace("always", "unless-stopped");
        sandbox.commit(&[("compose.yaml", &format!("{changed}{more}"))], &more);
        is_refused(&sandbox, path);
    }
}

#[test]
fn a_link_that_appears_after_the_check_reaches_no_container() {
    let Some(sandbox) = contained() else { return };
    let late = sandbox.host.join("data/late.env");
    // The target of the second mount hides that the optional file is an input.
    let stack = format!(
        "{WEB}    env_file: [{{path: data/late.env, required: false}}]\n    \
         volumes: ['./data:/data', '{}']\n",
        late.display()
    );
    sandbox.commit(&[("compose.yaml", &stack), ("data/keep", "")], "Optional");
    sandbox.renew(["sync"]).expect(0);
    symlink(sandbox.root().join("secret.env"), late).expect("a link");
    sandbox.docker(["rm", "-fv", &sandbox.ids()["web"][0]]);
    sandbox.renew(["sync"]).expect(0);
    assert!(!sandbox.has_env("web", "WORD=swordfish"));
}

#[test]
fn a_commit_does_not_redirect_the_mount_of_an_old_container_or_volume() {
    let Some(sandbox) = contained() else { return };
    // The engine reads a relative device from its own folder, which is `/` only under systemd.
    let stack = format!(
        "{WEB}    volumes: ['./conf:/conf:ro', './current:/current:ro', 'bound:/bound:ro']\n\
         volumes: {{bound: {{driver_opts: {{type: none, o: bind, device: '{}{}/device'}}}}}}\n",
        [".."; 16].join("/"),
        sandbox.host.display()
    );
    let files = [("conf/a", "1"), ("v1/a", "1"), ("v2/a", "2"), ("device/a", "1")];
    link(&sandbox, "current", "v1");
    sandbox.commit(&[&files[..], &[("compose.yaml", &stack)]].concat(), "Mounts");
    sandbox.renew(["sync"]).expect(0);
    // Somebody else's container may write the whole tree.
    let (image, all) = (sandbox.fill("IMAGES/web:1"), format!("{}:/all", sandbox.root().display()));
    let project = format!("com.docker.compose.project={}-backup", sandbox.id);
    let service = "com.docker.compose.service=backup";
    sandbox.docker(["create", "-l", &project, "-l", service, "-v", &all, &image]);
    link(&sandbox, "current", "v2");
    link(&sandbox, "unused", "/etc");
    let good = sandbox.commit(&[], "Links that do no harm");
    sandbox.renew(["sync"]).expect(0);

    for (path, target, words) in [
        ("conf", "/etc", "path:/etc"),
        ("conf", "unused", "path:/etc"),
        ("current", ".renew", "/.renew"),
        ("v2", "..", "the container"),
        ("conf", "/proc/self/cwd", "path:/;"),
        ("device", "/etc", "the volume"),
    ] {
        let author = sandbox.root().join("author");
        sandbox.git(&author, &["read-tree", "--reset", "-u", &good]);
        let before = sandbox.host.join(path).read_link().ok();
        link(&sandbox, path, target);
        sandbox.commit(&[("compose.yaml", WEB)], "No mounts, and a link");
        is_refused(&sandbox, words);
        assert_eq!(sandbox.host.join(path).read_link().ok(), before, "{path}");
    }
}

#[test]
fn a_commit_that_changes_two_links_in_the_path_of_a_mount_is_refused() {
    let Some(sandbox) = contained() else { return };
    link(&sandbox, "current", "v1");
    let stack = format!("{WEB}    volumes: ['./current:/current:ro']\n");
    sandbox.commit(&[("compose.yaml", &stack), ("v1/a", "1"), ("v2/a", "2")], "A mount");
    sandbox.renew(["sync"]).expect(0);
    link(&sandbox, "current", "v2");
    link(&sandbox, "v1", "/etc");
    sandbox.commit(&[], "Harmless only once both have changed");
    is_refused(&sandbox, "path:/;");
}

#[test]
fn validate_and_sync_need_the_same_entry_for_an_untracked_input() {
    let Some(sandbox) = contained() else { return };
    let stack = format!("{WEB}    volumes: ['./app:/app']\n    env_file: [app/own, app/host]\n");
    sandbox.commit(&[("compose.yaml", &stack), ("app/own", "A=1\n")], "A stack");
    sandbox.host_pull();
    fs::write(sandbox.host.join("app/host"), "B=1\n").expect("a file");
    let entry = format!("path:{}/app/host", sandbox.host.display());
    is_refused(&sandbox, &entry);
    let said = sandbox.renew(["validate", "--json"]).stdout;
    assert!(said.contains(&entry) && !said.contains("app/own"), "{said}");
}

#[test]
fn a_rollback_does_not_redirect_the_mount_of_the_failed_container() {
    let Some(sandbox) = contained() else { return };
    link(&sandbox, "conf", "/etc");
    sandbox.commit(&[("compose.yaml", WEB)], "A link that nothing uses");
    sandbox.renew(["sync"]).expect(0);
    fs::remove_file(sandbox.root().join("author/conf")).expect("to remove the link");
    let bad = format!("{WEB}    volumes: ['./conf:/conf']\n    command: [/bin/sh, -c, 'exit 1']\n");
    sandbox.commit(&[("compose.yaml", &bad), ("conf/a", "1")], "A folder, and a failure");
    let sync = sandbox.renew(["sync"]).expect(2);
    assert!(sync.stderr.contains("path:/etc") && !sandbox.host.join("conf").is_symlink(), "{sync}");
}
