//! The inputs that lie in the repository or its working tree.

use serde_json::json;

use super::{Needs, PULL_AND_UP, Trial};

/// Writes `N` small files with a `text` into a `folder`, a hundred in each of its subfolders.
fn write(trial: &Trial, folder: &str, text: &str) {
    for n in 0..trial.size {
        let folder = trial.sandbox.root().join(format!("{folder}/{}", n / 100));
        std::fs::create_dir_all(&folder).expect("a folder");
        std::fs::write(folder.join(format!("{n}.txt")), format!("{n} {text}\n")).expect("a file");
    }
}

/// A text that no earlier call has given.
fn fresh(trial: &Trial) -> String {
    trial.version.set(trial.version.get() + 1);
    trial.version.get().to_string()
}

pub fn tracked(trial: &Trial) {
    write(trial, "author/docs0", "text");
    trial.bump("");
    trial.settled("a settled sync", Needs::Nothing);
    trial.view("validate --compose", Needs::Nothing, Some("docker compose config"));
    trial.change("their folder is renamed", Needs::All, 1, "git pull", &|| {
        trial.sh(&format!("cd author; git mv docs* docs{}", fresh(trial)));
        trial.sandbox.commit(&[], "Another name");
    });

    let stack = "services:\n  web: {build: ., network_mode: none}\n";
    let dockerfile = "FROM IMAGES/web:1\nCOPY page /\n";
    let files =
        [("compose.yaml", stack), ("Dockerfile", dockerfile), (".dockerignore", "docs*\n.git\n")];
    trial.sandbox.commit(&[&files[..], &[("page", "")]].concat(), "A build");
    trial.sandbox.amend_config(|config| config["defaults"]["build"] = json!(true));
    trial.sync();
    let build = format!("{PULL_AND_UP} --build");
    trial.change("a build that ignores them", Needs::Nothing, 1, &build, &|| {
        trial.sandbox.commit(&[("page", &fresh(trial))], "Another page");
    });

    let daemon = trial.sandbox.start_enrolled();
    trial.daemon.set(Some(daemon.pid()));
    let push = || {
        trial.sandbox.draft("README", &fresh(trial));
        trial.cost(&|| drop(trial.sandbox.as_operator("push web1").expect(0)))
    };
    push();
    trial.add("renew push, both sides", Needs::Nothing, push(), None);
}

pub fn commits(trial: &Trial) {
    trial.sh(r#"cd author
        seq $N | awk '{ print "commit refs/heads/main\ncommitter a <a@b> " $1 " +0000\ndata 0"
            if ($1 == 1) print "from refs/heads/main^0"
            print "M 644 inline README\ndata <<.\n" $1 "\n." }' | git fast-import
        git reset --hard"#);
    trial.bump("");
    trial.view("history", Needs::Nothing, Some("git log -10"));
}

pub fn branches(trial: &Trial) {
    trial.sh(
        r#"seq $N | sed 's,.*,create refs/heads/topic-& main,' | git -C remote.git update-ref --stdin
        git -C remote.git pack-refs --all; git -C SANDBOX fetch; git -C SANDBOX pack-refs --all"#,
    );
    trial.bump("");
    trial.settled("a settled sync", Needs::Nothing);
}

pub fn mounted(trial: &Trial) {
    const MOUNT: &str = "volumes: ['./conf:/conf']";
    write(trial, "author/conf", "first");
    trial.bump(MOUNT);
    trial.change("all change", Needs::All, 1, &format!("{PULL_AND_UP} --force-recreate"), &|| {
        write(trial, "author/conf", &fresh(trial));
        trial.sandbox.commit(&[], "Other content");
    });
    trial.settled("a settled sync", Needs::Nothing);
    trial.sandbox.amend_config(|config| config["defaults"]["verify"]["soak"] = json!("2s"));
    write(trial, "author/conf", "bad");
    trial.push(&format!("{MOUNT}, command: [sh, -c, 'exit 3']"));
    let rollback = trial.cost(&|| drop(trial.sandbox.renew(["sync"]).expect(2)));
    trial.add("their rollback", Needs::All, rollback, None);
    trial.settled("a sync after their rollback", Needs::Nothing);
}

pub fn untracked(trial: &Trial) {
    trial.sandbox.commit(&[("data/.gitkeep", "")], "A folder for uploads");
    trial.sandbox.host_pull();
    trial.sh("cd SANDBOX/data; seq -f %g.jpg $N | xargs touch");
    trial.bump("volumes: ['./data:/data:ro']");
    trial.view("validate --compose", Needs::Nothing, Some("git status && docker compose config"));
    trial.push("volumes: ['.:/repository:ro']");
    trial.sync();
    let restart = format!("{PULL_AND_UP} --force-recreate");
    trial.change("a commit, with the repository mounted", Needs::Nothing, 1, &restart, &|| {
        trial.sandbox.commit(&[("README", &fresh(trial))], "Another text");
    });
    trial.push("");
    trial
        .sandbox
        .amend_config(|config| config["services"][0]["env_command"] = json!(["echo", "A=b"]));
    trial.settled("a settled sync with env_command", Needs::Nothing);
}
