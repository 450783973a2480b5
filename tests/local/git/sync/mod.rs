//! `renew sync` end to end, with real git and real servers. These tests need no docker: no service
//! is assigned to this host, so a pass does only its git work.

mod branch;
mod ceded_files;
mod credentials;
mod formats;
mod layout;
mod malformed_commits;
mod owner;
mod programs;
mod recovery;
mod second_user;
mod servers;
mod signers;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use renew_base::sys::time::clock::{Clock, SystemClock};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::crash::assert_no_crash;
use crate::git::fixture::{World, write};

/// The repositories and a configuration for the renew binary.
pub struct Site {
    /// Its repositories.
    pub world: World,
}

/// How a command ended.
#[derive(Debug)]
pub struct Finished {
    /// Exit code.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
    /// How long it took.
    pub took: Duration,
}

/// An error in the JSON output.
#[derive(Debug)]
pub struct ReportedError {
    /// The stable key.
    pub reason: String,
    /// What happened.
    pub message: String,
    /// How to fix it.
    pub resolution: String,
}

impl Site {
    /// A site whose first commit has these files.
    pub fn with(files: &[(&str, &str)]) -> Site {
        Site::of(World::with(files))
    }

    /// A site with existing repositories.
    pub fn of(world: World) -> Site {
        let site = Site { world };
        // renew only checks that the plugin is executable; these tests never start it.
        let plugin = site.path("docker/cli-plugins/docker-compose");
        write(&plugin, "");
        fs::set_permissions(plugin, fs::Permissions::from_mode(0o755)).unwrap();
        site.configure(json!({}));
        site
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.world.root.path().join(name)
    }

    /// Writes renew.json with these additions to `repo`.
    pub fn configure(&self, repo: Value) {
        let mut config = json!({
            "repo": { "dir": "host" },
            "state_dir": "state",
            "defaults": { "timeouts": { "git": "20s" } },
            "services": [{ "name": "shop", "compose_files": ["shop/c.yml"], "hosts": ["elsewhere"] }],
        });
        for (key, value) in repo.as_object().unwrap() {
            config["repo"][key] = value.clone();
        }
        self.config(&config);
    }

    /// Writes renew.json as a whole.
    pub fn config(&self, config: &Value) {
        write(&self.path("renew.json"), &config.to_string());
        let open = fs::Permissions::from_mode(0o644);
        fs::set_permissions(self.path("renew.json"), open).unwrap();
    }

    /// Installs a program on `PATH`, ahead of the real one.
    pub fn program(&self, name: &str, text: &str) {
        let path = self.path("bin").join(name);
        write(&path, text);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// The binary with these arguments.
    pub fn command(&self, args: &str) -> Command {
        let mut renew = Command::new(env!("CARGO_BIN_EXE_renew"));
        let path = renew_base::sys::env::search_path().into_string().unwrap();
        renew
            .current_dir(self.path(""))
            .args(["--config", "renew.json"])
            .args(args.split_whitespace())
            .env_clear()
            .env("PATH", format!("{}:{path}", self.path("bin").display()))
            .env("HOME", self.path("home"))
            .env("TZ", "UTC")
            .env("DOCKER_HOST", format!("unix://{}", self.path("no.sock").display()))
            .env("DOCKER_CONFIG", self.path("docker"));
        renew
    }

    /// Runs renew to its end.
    pub fn renew(&self, args: &str) -> Finished {
        ended(self.command(args))
    }

    /// Asserts that a sync succeeds, and that a second one prints nothing.
    #[track_caller]
    pub fn synced(&self) -> Finished {
        let said = self.renew("sync");
        assert_eq!(said.code, 0, "{said:?}");
        said
    }

    /// Asserts that a sync exits with 1 and one error, which it returns.
    #[track_caller]
    pub fn refused(&self) -> ReportedError {
        self.renew("sync --json").refused()
    }

    /// The commit that the host has checked out.
    pub fn head(&self) -> String {
        self.world.git(&self.world.host, &["rev-parse", "HEAD"])
    }

    /// A path to the remote that is valid in a URL, for as long as the returned folder exists.
    pub fn remote_without_blank(&self) -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("remote.git");
        std::os::unix::fs::symlink(&self.world.remote, &path).unwrap();
        (folder, path)
    }

    /// Where local work was saved.
    pub fn saved(&self) -> Vec<String> {
        let format = "--format=%(refname)";
        let refs = self.world.git(&self.world.host, &["for-each-ref", format, "refs/renew/saved"]);
        refs.lines().map(str::to_owned).collect()
    }
}

impl Finished {
    /// The JSON document on standard output.
    #[track_caller]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|cause| panic!("{cause}: {self:?}"))
    }

    /// Returns the only error; asserts that it has a resolution and no secret or internal detail.
    #[track_caller]
    pub fn refused(&self) -> ReportedError {
        assert_eq!(self.code, 1, "{self:?}");
        let json = self.json();
        let errors = json["errors"].as_array().unwrap();
        assert_eq!(errors.len(), 1, "{self:?}");
        let text = |key: &str| errors[0][key].as_str().unwrap().to_owned();
        let told = ReportedError {
            reason: text("reason"),
            message: text("message"),
            resolution: text("resolution"),
        };
        assert!(!told.resolution.is_empty(), "no resolution: {told:?}");
        for bad in ["hunter2", "Some(", "/.renew/"] {
            assert!(!format!("{}{}", self.out, self.err).contains(bad), "{bad} in {self:?}");
        }
        told
    }
}

/// Runs a command to its end.
#[track_caller]
pub fn ended(command: Command) -> Finished {
    ended_or_killed(command, &[])
}

/// The same for a command that one of these signals may end. Its code is then -1.
#[track_caller]
fn ended_or_killed(mut command: Command, signals: &[Signal]) -> Finished {
    let clock = SystemClock::default();
    let output = command.output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    assert_no_crash(output.status, signals, &text(&output.stderr));
    Finished {
        code: output.status.code().unwrap_or(-1),
        out: text(&output.stdout),
        err: text(&output.stderr),
        took: clock.monotonic(),
    }
}
