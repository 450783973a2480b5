//! The invariants that must hold once the host has recovered from a fault.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{World, image};
use crate::support::{label, text};

impl World {
    /// Checks all invariants.
    pub(super) fn check_invariants(&self) -> Result<(), String> {
        self.runs_the_release()?;
        self.tree_is_clean()?;
        self.host_keeps_its_content()?;
        state_is_intact(&self.sandbox.state())?;
        self.no_process_is_left()
    }

    fn runs_the_release(&self) -> Result<(), String> {
        let (holders, found) = (self.sandbox.holders(), self.sandbox.containers());
        self.holders_match_record(&holders, &found)?;
        let id = &self.sandbox.id;
        let mut names: Vec<&str> = found.iter().map(|one| text(one, "/Name")).collect();
        names.sort_unstable();
        let expected = ["db-1", "side-cache-1", "web-1"].map(|name| format!("/{id}-{name}"));
        if names != expected {
            return Err(format!("the containers are {names:?}"));
        }
        for one in &found {
            let (name, state) = (text(one, "/Name"), text(one, "/State/Status"));
            if state != "running" {
                return Err(format!("{name} is {state}"));
            }
            if !name.ends_with("-cache-1") {
                self.has(one, &format!("TOKEN=token-{}", self.tokens))?;
            }
            if name.ends_with("-web-1") {
                self.has(one, &format!("RELEASE={}", self.current))?;
                let version = label(one, "version").unwrap_or_default();
                let image = image(self.current);
                if !version.starts_with(&format!("web:{image} ")) {
                    return Err(format!("{name} has image {version}, not web:{image}"));
                }
                let see = "cat /web.conf; echo /conf.d/*";
                let seen = self.sandbox.docker(["exec", &name[1..], "sh", "-c", see]);
                let release = self.mounted(self.current);
                if seen != format!("release {release}\n/conf.d/{release}") {
                    return Err(format!("{name} has {seen} mounted, not release {release}"));
                }
            }
        }
        self.no_image_is_left()
    }

    /// Checks that the containers which retain images match the record, and retain no image that is in use.
    fn holders_match_record(&self, holders: &[Value], others: &[Value]) -> Result<(), String> {
        let record = fs::read(self.sandbox.state().join("services/app.json")).unwrap_or_default();
        let record: Value = serde_json::from_slice(&record).unwrap_or_default();
        let said = record.pointer("/images/held").and_then(Value::as_object);
        let mut said: Vec<&str> =
            said.into_iter().flatten().filter_map(|(_, v)| v.as_str()).collect();
        let mut names: Vec<&str> =
            holders.iter().map(|one| text(one, "/Name").trim_start_matches('/')).collect();
        said.sort_unstable();
        names.sort_unstable();
        let image = |one: &Value| text(one, "/Image").to_owned();
        let idle = holders.iter().all(|one| {
            text(one, "/State/Status") == "created"
                && !others.iter().any(|o| image(o) == image(one))
        });
        match said == names && names.len() <= 1 && idle {
            true => Ok(()),
            false => Err(format!("images are held by {names:?}, the record has {said:?}")),
        }
    }

    fn has(&self, container: &Value, setting: &str) -> Result<(), String> {
        let env = container.pointer("/Config/Env").and_then(Value::as_array);
        match env.is_some_and(|env| env.iter().any(|one| one == setting)) {
            true => Ok(()),
            false => Err(format!("{} lacks {setting}: {env:?}", text(container, "/Name"))),
        }
    }

    fn no_image_is_left(&self) -> Result<(), String> {
        let ours = self.sandbox.fill("IMAGES/");
        for image in self.sandbox.labelled("images") {
            let names = ["RepoTags", "RepoDigests"].map(|key| image[key].as_array());
            let names = names.into_iter().flatten().flatten().filter_map(Value::as_str);
            let mut names = names.filter(|name| !name.starts_with("<none>")).peekable();
            let is_expected =
                |name: &str| name.starts_with(&ours) || name.starts_with("renew-kept");
            if names.peek().is_none() || !names.all(is_expected) {
                return Err(format!("an image was left: {image}"));
            }
        }
        Ok(())
    }

    fn tree_is_clean(&self) -> Result<(), String> {
        let (host, author) = (&self.sandbox.host, self.sandbox.root().join("author"));
        let git = |dir: &Path, args: &[&str]| self.sandbox.git(dir, args);
        let status = git(host, &["status", "--porcelain"]);
        if git(host, &["rev-parse", "HEAD"]) != git(&author, &["rev-parse", "HEAD"]) {
            return Err("the tree is not at the target".to_owned());
        }
        // After a rollback, the compose file and the mounted files of the release differ from `HEAD`.
        let stays = |line: &str| {
            // The output is trimmed, so its first line may lack the leading space.
            let path = line.rsplit(' ').next().unwrap_or_default();
            let is_mounted =
                path == "web.conf" || path.starts_with("conf.d/") || path.starts_with("kept/");
            let is_behind = self.current != self.pushes && (is_mounted || path == "compose.yaml");
            is_behind || path == super::WRITTEN
        };
        if !status.lines().all(stays) {
            return Err(format!("the tree is not clean: {status}"));
        }
        let mut left = Vec::new();
        walk(&host.join(".git"), &mut |path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            let lock = name.ends_with(".lock") && name != "renew.lock";
            if lock || name.contains("tmp_") || name == "renew-mend" {
                left.push(path.display().to_string());
            }
        });
        match left.is_empty() {
            true => Ok(()),
            false => Err(format!("git left {left:?}")),
        }
    }

    /// Checks that no process except those of the harness still works on this sandbox.
    fn no_process_is_left(&self) -> Result<(), String> {
        let root = self.sandbox.root().display().to_string();
        let entries = fs::read_dir("/proc").expect("processes").flatten();
        // A private engine has its own pids. There `runc init` names the sandbox for each health check.
        let pids_of = |proc: &Path| fs::read_link(proc.join("ns/pid")).ok();
        let ours = pids_of(Path::new("/proc/self"));
        for proc in entries.map(|entry| entry.path()).filter(|proc| pids_of(proc) == ours) {
            let read = |name: &str| fs::read(proc.join(name)).unwrap_or_default();
            let line = String::from_utf8_lossy(&read("cmdline")).replace('\0', " ");
            let of_the_harness = ["reaper", "registry", &format!("{root}/engine")];
            let of_the_harness = of_the_harness.iter().any(|name| line.contains(name));
            let env = String::from_utf8_lossy(&read("environ")).into_owned();
            if !of_the_harness && (line.contains(&root) || env.contains(&root)) {
                return Err(format!("{} was left: {line}", proc.display()));
            }
        }
        Ok(())
    }
}

/// Every file of the state parses, and nothing temporary is there.
fn state_is_intact(state: &Path) -> Result<(), String> {
    let mut wrong = None;
    walk(state, &mut |path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let content = fs::read(path).unwrap_or_default();
        let json = name.ends_with(".json");
        let broken = json && serde_json::from_slice::<Value>(&content).is_err();
        let folder = path.parent().and_then(Path::file_name).unwrap_or_default();
        if broken || name.contains('~') || name.ends_with(".corrupt") || folder == "running" {
            wrong.get_or_insert(format!("{} was left", path.display()));
        }
    });
    wrong.map_or(Ok(()), Err)
}

pub(super) fn walk(dir: &Path, look: &mut dyn FnMut(&Path)) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let path = entry.path();
        look(&path);
        if path.is_dir() && !path.is_symlink() {
            walk(&path, look);
        }
    }
}
