//! Git settings that name programs: root runs none that another user could have configured.

use std::fs;
use std::os::unix::fs::{PermissionsExt, lchown};
use std::path::Path;

use serde_json::json;

use super::Site;
use crate::git::fixture::write;
use crate::git::ownership::SOMEBODY;

/// Sections of a configuration in which `RUN` stands for a program.
const NAMING: &[&str] = &[
    "[core]\n sshCommand = RUN",
    "[core]\n gitProxy = RUN",
    "[core]\n fsmonitor = RUN",
    "[core]\n hooksPath = RUN.d",
    "[core]\n alternateRefsCommand = RUN",
    "[core]\n pager = RUN\n[pager]\n ls-remote = true",
    "[core]\n editor = RUN\n[sequence]\n editor = RUN",
    "[core]\n askPass = RUN",
    "[filter \"x\"]\n smudge = RUN\n clean = RUN\n required = true",
    "[filter \"x\"]\n process = RUN",
    "[diff]\n external = RUN",
    "[diff \"x\"]\n textconv = RUN\n command = RUN",
    "[merge \"x\"]\n driver = RUN",
    "[credential]\n helper = !RUN",
    "[gpg]\n program = RUN\n[gpg \"ssh\"]\n program = RUN\n defaultKeyCommand = RUN",
    "[alias]\n fetch = !RUN\n ls-remote = !RUN\n lsx = !RUN",
    "[remote \"origin\"]\n uploadpack = RUN\n receivepack = RUN",
    "[remote \"origin\"]\n vcs = ext",
    "[url \"ext::RUN \"]\n insteadOf = ../\n[protocol]\n allow = always\n[protocol \"ext\"]\n allow = always",
    "[include]\n path = INCLUDED",
    "[includeIf \"gitdir:/**\"]\n path = INCLUDED",
    "[includeIf \"onbranch:main\"]\n path = INCLUDED",
];

/// A site whose files use filters, with a program that records being run.
fn site() -> Option<Site> {
    if !renew_test_kit::needs::root() {
        return None;
    }
    let site = Site::with(&[
        ("shop/c.yml", "services: {}"),
        (".gitattributes", "* filter=x diff=x merge=x"),
    ]);
    let seen = site.path("seen");
    let text = format!("#!/bin/sh\necho \"$0 $*\" >>'{}'\nexit 1\n", seen.display());
    for name in ["run", "run.d/post-checkout", "run.d/reference-transaction"] {
        site.program(name, &text);
    }
    Some(site)
}

/// Rewrites the git configuration of the host's repository with a section that names a program.
fn name_a_program(site: &Site, plain: &str, section: &str) {
    let run = site.path("bin/run").display().to_string().replace(' ', "\\\\ ");
    let included = site.path("included");
    write(&included, &format!("[remote \"origin\"]\n uploadpack = {run}\n"));
    let section = section.replace("RUN", &run).replace("INCLUDED", &included.display().to_string());
    write(&site.world.host.join(".git/config"), &format!("{plain}{section}\n"));
}

fn mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

#[test]
fn root_runs_no_program_that_another_user_could_configure() {
    let Some(site) = site() else { return };
    let folder = site.world.host.join(".git");
    let config = folder.join("config");
    let plain = fs::read_to_string(&config).unwrap();
    let elsewhere = json!({ "name": "shop", "compose_files": ["shop/c.yml"], "hosts": ["x"] });
    let observed = json!({ "name": "shop", "compose_files": ["shop/c.yml"], "mode": "observe" });
    for section in NAMING {
        name_a_program(&site, &plain, section);
        site.world.publish(&[("shop/more", section)]);
        for (path, uid, bits) in
            [(&config, 0, 0o664), (&config, SOMEBODY, 0o644), (&folder, SOMEBODY, 0o755)]
        {
            lchown(path, Some(uid), Some(SOMEBODY)).unwrap();
            mode(path, bits);
            for (command, service) in [
                ("plan", &elsewhere),
                ("sync", &elsewhere),
                ("plan", &observed),
                ("sync", &observed),
            ] {
                site.config(&json!({
                    "repo": { "dir": "host" }, "state_dir": "state", "services": [service],
                }));
                let said = site.renew(&format!("{command} --json"));
                let seen = fs::read_to_string(site.path("seen")).unwrap_or_default();
                assert_eq!(seen, "", "{section}, {path:?} of {uid}, {command}: {said:?}");
                // Their filter may fail before the refusal, but it runs as that user.
                let told = said.out.contains("git_config_open");
                let failed = section.contains("filter") && said.out.contains("git_failed");
                assert!(told || failed, "{section}, {path:?}: {said:?}");
            }
            lchown(path, Some(0), Some(0)).unwrap();
            mode(path, if path == &folder { 0o755 } else { 0o644 });
        }
    }
}

#[test]
fn programs_that_only_root_can_configure_are_run() {
    let Some(site) = site() else { return };
    let plain = fs::read_to_string(site.world.host.join(".git/config")).unwrap();
    let included = site.path("included");
    for section in ["[remote \"origin\"]\n uploadpack = RUN", "[include]\n path = INCLUDED"] {
        name_a_program(&site, &plain, section);
        let _ = fs::remove_file(site.path("seen"));
        site.renew("sync");
        assert!(site.path("seen").exists(), "{section}");
    }
    // Write access to an included file, or to its folder, is enough to name a program.
    fs::remove_file(site.path("seen")).unwrap();
    let refused = |what: &str| {
        let told = site.refused();
        assert_eq!(told.reason, "git_config_open", "{what}: {told:?}");
        assert!(!site.path("seen").exists(), "{what}");
    };
    mode(&included, 0o666);
    refused("an open file");
    mode(&included, 0o644);
    let folder = site.path("theirs");
    fs::create_dir(&folder).unwrap();
    lchown(&folder, Some(SOMEBODY), Some(SOMEBODY)).unwrap();
    name_a_program(&site, &plain, "[includeIf \"onbranch:x\"]\n path = ../../theirs/later");
    refused("a folder of somebody");
    // A `HOME` that sudo preserved is not root's.
    write(&site.world.host.join(".git/config"), &plain);
    write(&folder.join(".gitconfig"), &fs::read_to_string(&included).unwrap());
    let mut command = site.command("sync");
    command.env("HOME", &folder);
    assert_eq!(super::ended(command).code, 0);
    assert!(!site.path("seen").exists(), "settings of somebody's home");
}
