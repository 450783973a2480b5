//! Self-update, with real signatures, tags and processes. Another version of renew is a copy of this build
//! with its version number patched. A faulty version is a shell script that wraps such a copy.

use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use serde_json::{Value, json};

use crate::support::image::digest;
use crate::support::{Output, Running, Sandbox, binary, needs, project, run, text, wait_for};

pub const PACKAGE: &str = env!("CARGO_PKG_VERSION");
pub const WEB: &str = "services:\n  web: {image: IMAGES/web:1, network_mode: none, \
                   healthcheck: {test: [CMD, /bin/true], interval: 5s}}\n";

/// A version above the package, with the same length: only the first digit differs.
pub fn v(major: u32) -> String {
    format!("{major}{}", &PACKAGE[1..])
}

pub fn target() -> String {
    format!("{}-unknown-linux-musl", std::env::consts::ARCH)
}

/// This build as version `major`, made once per build.
pub fn patched(major: u32) -> PathBuf {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    // `RENEW` may name another binary than in the last run.
    let origin = &digest(binary().as_os_str().as_encoded_bytes())[7..15];
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(origin);
    fs::create_dir_all(&folder).expect("a folder");
    let path = folder.join(format!("renew-{major}"));
    let script = r#"[ "$2" -nt "$1" ] || {
        strip -o "$2.$$" "$1"; LC_ALL=C sed -i "s/$3/$4/g" "$2.$$"; mv "$2.$$" "$2"; }"#;
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, "sh"]).arg(binary()).arg(&path);
    shell.args([PACKAGE.replace('.', "\\."), v(major)]);
    run(shell).expect(0);
    path
}

/// A sandbox with a signing key, a folder of releases and a repository of tags.
pub struct Site(pub Sandbox);

impl Deref for Site {
    type Target = Sandbox;

    fn deref(&self) -> &Sandbox {
        &self.0
    }
}

impl Site {
    /// A host on which nothing has run.
    pub fn bare() -> Option<Site> {
        let sandbox = Sandbox::open()?;
        needs::programs(&["minisign", "strip"]).then(|| Site::of(sandbox))
    }

    /// A host with one container.
    pub fn open() -> Option<Site> {
        Some(Site::bare()?.deployed())
    }

    pub fn of(sandbox: Sandbox) -> Site {
        let site = Site(sandbox);
        site.sh("minisign -G -W -p key.pub -s key; git init -q source
                 git -C source commit -q --allow-empty -m Begin; touch starts");
        let root = site.root().display();
        site.amend_config(|config| {
            config["disk_floor"] = json!("0");
            config["defaults"]["schedule"] = json!("@yearly");
            config["defaults"]["verify"] =
                json!({ "soak": "0s", "probation": "0s", "timeout": "5m" });
            config["self_update"] = json!({
                "source": format!("{root}/source"),
                "url": format!("file://{root}/out/v{{version}}/renew-{{version}}-{{target}}"),
                "keys": [site.sh("tail -1 key.pub")],
                "channel": "pre", "splay": "0s", "interval": "1s",
            });
        });
        site
    }

    pub fn deployed(self) -> Site {
        self.publish("web:1");
        self.commit(&[("compose.yaml", WEB)], "Web");
        self.renew(["sync"]).expect(0);
        self
    }

    pub fn set(&self, key: &str, value: impl Into<Value>) {
        self.amend_config(|config| config["self_update"][key] = value.into());
    }

    /// Runs a script in the sandbox's folder.
    #[track_caller]
    pub fn sh(&self, script: &str) -> String {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(self.root()).env("GIT_CONFIG_GLOBAL", "/dev/null");
        shell.envs([("GIT_AUTHOR_NAME", "Ada"), ("GIT_COMMITTER_NAME", "Ada"), ("EMAIL", "a@b.c")]);
        run(shell).expect(0).stdout.trim().to_owned()
    }

    /// Signs, publishes and tags a file with the project's release script.
    pub fn release_file(&self, major: u32, file: &Path) {
        let (top, file, version) = (project().display(), file.display(), v(major));
        self.sh(&format!(
            "'{top}/scripts/publish' --key key --to out --repo source --binary '{file}' \
             --version {version}"
        ));
    }

    /// Releases a version that logs each `run` and `sync` to the file `starts`, and first runs the shell code
    /// `fault`. In that code `$renew` is the working binary.
    pub fn release(&self, major: u32, fault: &str) {
        let (root, real) = (self.root().display(), patched(major));
        self.sh(&format!("ln '{0}' . || cp '{0}' .", real.display()));
        let script = format!(
            "#!/bin/sh\nrenew={root}/renew-{major}\ncase \" $* \" in *' run '* | *' sync '*)\n\
             echo {major} >>{root}/starts\n{fault}\nesac\nexec $renew \"$@\"\n"
        );
        self.write("script", &script);
        self.release_file(major, Path::new("script"));
    }

    /// Releases a version and puts it on trial.
    #[track_caller]
    pub fn install(&self, major: u32, fault: &str) {
        self.release(major, fault);
        self.renew(["self-update"]).expect(0).shows(&[&v(major), "goes on trial"]);
    }

    /// Passes the current trial with two syncs, and a minute of recorded time between them.
    #[track_caller]
    pub fn pass_trial(&self) {
        let version = self.slots()["trial"]["version"].clone();
        self.renew(["sync"]).expect(0);
        self.spend(60);
        self.renew(["sync"]).expect(0);
        let slots = self.slots();
        assert!(slots["trial"].is_null() && slots["current"]["version"] == version, "{slots}");
    }

    /// Sets the age of the trial, since no test waits for an hour.
    pub fn spend(&self, seconds: u64) {
        self.amend_slots(|slots| slots["trial"]["spent_s"] = json!(seconds));
    }

    pub fn amend_slots(&self, change: impl FnOnce(&mut Value)) {
        let mut slots = self.slots();
        slots.as_object_mut().expect("an object").remove("seal");
        change(&mut slots);
        self.write("state/self/slots.json", &slots.to_string());
    }

    pub fn slots(&self) -> Value {
        self.read_json("state/self/slots.json")
    }

    pub fn read_json(&self, name: &str) -> Value {
        let text = fs::read(self.root().join(name));
        text.map_or(Value::Null, |text| serde_json::from_slice(&text).expect("whole JSON"))
    }

    /// Waits until the text at `pointer` in the slots has `part` in it.
    #[track_caller]
    pub fn await_slots(&self, pointer: &str, part: &str) {
        wait_for(&format!("{part:?} at {pointer}"), 600, || {
            self.slots().pointer(pointer)?.to_string().contains(part).then_some(())
        });
    }

    /// Asserts that version `major` is the last one marked bad, for the reason `why`.
    #[track_caller]
    pub fn assert_marked_bad(&self, major: u32, why: &str) {
        let slots = self.slots();
        let bad = slots["bad"].as_array().and_then(|all| all.last()).unwrap_or(&Value::Null);
        assert!(bad["version"] == v(major) && text(bad, "/why").contains(why), "{slots}");
        assert_eq!(bad["sha256"], self.sh(&format!("sha256sum {}", asset(major)))[..64]);
        assert!(slots["trial"].is_null(), "{slots}");
    }

    /// The scripted versions that have started since the last call, like `2 2 3`.
    pub fn starts(&self) -> String {
        self.sh("echo $(cat starts); : >starts")
    }

    pub fn count_events(&self, reason: &str) -> usize {
        let events = fs::read_to_string(self.state().join("events.jsonl")).unwrap_or_default();
        events.matches(&format!("\"reason\":\"{reason}\"")).count()
    }

    #[track_caller]
    pub fn await_event(&self, reason: &str) {
        wait_for(reason, 300, || (self.count_events(reason) > 0).then_some(()));
    }

    /// Starts the daemon, and waits until `version` runs.
    pub fn daemon(&self, version: &str) -> Running {
        let daemon = self.start_renew(["run"]);
        daemon.wait_for_log(&format!("renew {version} runs"));
        daemon
    }
}

/// The published file of a version.
pub fn asset(major: u32) -> String {
    format!("out/v{0}/renew-{0}-{1}", v(major), target())
}

#[track_caller]
pub fn stop(daemon: Running) -> Output {
    daemon.terminate();
    daemon.finish().expect(0)
}
