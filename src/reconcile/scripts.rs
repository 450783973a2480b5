//! Runs the user's scripts around a change: `pre_script`, which may object before a running
//! container stops, and `clean_script`, which cleans up afterwards. A typical pair drains a host
//! and puts it back into service.
//!
//! Both scripts come from a private copy (the export) of the commit being deployed, because the
//! working tree still has the old files when `pre_script` runs. This module changes no container
//! itself.

use std::ffi::OsString;
use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};

use crate::context::Context;
use crate::report::Outcome;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::secrets;
use renew_base::sys;
use renew_base::sys::disk::files::Files;
use renew_base::sys::exec::{ExecError, Job, Output};
use renew_base::text::sanitize::uncoloured;
use renew_clients::connections::tracker::Doing;
use renew_clients::docker::reference::Reference;
use renew_clients::git::{EntryKind, Unsupported};
use renew_core::config::Service;
use renew_core::decide::answers::Phase;
use renew_core::decide::plan::{Action, Observed};
use renew_stacks::source::target::short;
use renew_stacks::stack::{Stacks, credentials};

/// Number of last lines that are reported when a script fails.
const LINES_MAX: usize = 5;
/// Longer lines are cut.
const LINE_CHARS_MAX: usize = 200;

/// The scripts around one run of one service.
pub struct Scripts<'a> {
    cx: &'a Context<'a>,
    service: &'a Service,
    /// The commit of the current release; empty before the first.
    previous: String,
}

impl<'a> Scripts<'a> {
    /// The scripts of a service.
    pub fn new(cx: &'a Context<'a>, service: &'a Service, previous: &str) -> Scripts<'a> {
        Scripts { cx, service, previous: previous.to_owned() }
    }

    /// Asks `pre_script` whether the actions may be carried out, and returns its objection.
    pub fn before(
        &self,
        stacks: &Stacks,
        actions: &[Action],
        observed: &Observed,
    ) -> Result<Option<Problem>, Problem> {
        if let Some(problem) = self.forbidden() {
            return Ok(Some(problem));
        }
        let Some(path) = &self.service.pre_script else { return Ok(None) };
        let mut env = self.env("pre_script", actions);
        env.push(("RENEW_IMAGES", new_images(actions, observed).into()));
        match self.run("pre_script", path, env, stacks) {
            Ok(()) => Ok(None),
            Err(problem) if problem.trouble == Trouble::Interrupted => Err(problem),
            Err(problem) => Ok(Some(problem)),
        }
    }

    /// The problem of a service that has scripts although the setting `contained`, which limits its
    /// access to the host, forbids them.
    fn forbidden(&self) -> Option<Problem> {
        let scripts = [&self.service.pre_script, &self.service.clean_script];
        let path =
            scripts.into_iter().flatten().next().filter(|_| !self.service.may_run_scripts())?;
        Some(Problem::new(
            Trouble::Refused,
            Cause::NotAllowed,
            format!("{} would run on this host, which `contained` does not allow", path.display()),
            "leave the scripts out of renew.json, or add \"scripts\" to `contained.allow`",
        ))
    }

    /// The problem that would keep `pre_script` from starting.
    pub fn unusable(&self) -> Option<Problem> {
        if let Some(problem) = self.forbidden() {
            return Some(problem);
        }
        let path = self.service.pre_script.as_ref()?;
        self.export("pre_script", path).err()
    }

    /// Runs `clean_script` after a change. A failure is returned as a note and has no other effect.
    pub fn after(&self, stacks: &Stacks, actions: &[Action], result: Outcome) -> Option<String> {
        let path = self.service.clean_script.as_ref()?;
        if let Some(problem) = self.forbidden() {
            return Some(problem.into_parts().message);
        }
        let mut env = self.env("clean_script", actions);
        env.push(("RENEW_RESULT", result.name().into()));
        let problem = self.run("clean_script", path, env, stacks).err()?;
        let note = match problem.trouble {
            Trouble::Interrupted => format!("clean_script {}: {problem}", path.display()),
            _ => problem.into_parts().message,
        };
        log::warn!("{}: {note}", self.service.name.as_str());
        Some(note)
    }

    /// The whole environment of a script. It inherits nothing from renew.
    fn env(&self, setting: &str, actions: &[Action]) -> Vec<(&'static str, OsString)> {
        let mut list = String::new();
        for action in actions {
            let (step, reason) = (action.verb(), action.reason.name());
            // Writing to a string cannot fail.
            let _ = writeln!(list, "{step} {} {} {reason}", action.project, action.compose_service);
        }
        let mut env = vec![
            ("PATH", sys::env::search_path()),
            ("HOME", sys::disk::trust::home().into()),
            ("LANG", "C.UTF-8".into()),
            ("RENEW_SCRIPT", setting.into()),
            ("RENEW_SERVICE", self.service.name.as_str().into()),
            ("RENEW_COMMIT", self.cx.target.id.as_str().into()),
            ("RENEW_PREVIOUS_COMMIT", self.previous.as_str().into()),
            ("RENEW_ACTIONS", list.into()),
        ];
        env.extend(self.cx.clients.docker_env());
        env
    }

    /// Runs the script at `path`, which a `setting` such as `pre_script` names. A failure carries
    /// the last lines of the script's output.
    fn run(
        &self,
        setting: &str,
        path: &Path,
        env: Vec<(&'static str, OsString)>,
        stacks: &Stacks,
    ) -> Result<(), Problem> {
        let program = self.export(setting, path)?;
        // The script may print secrets from the files beside it.
        stacks.keep_secret(self.cx.git.top(), self.cx.resolver.export()?.root());
        secrets::know(credentials::of_host(self.cx.config));
        log::info!("{}: running {setting} {}", self.service.name.as_str(), path.display());
        self.cx.clients.show(Doing::new(Phase::Running, setting));
        let mut job = Job::new(&program, self.service.timeouts.script);
        job.cwd = Some(self.cx.git.top().join(self.cx.git.base()));
        job.output = Output::Together;
        job.record = Some(self.cx.state.running(self.service.name.as_str()));
        job = env.into_iter().fold(job, |job, (name, value)| job.env(name, value));
        let (ending, output) = match self.cx.clients.exec.run(&job) {
            Ok(done) if done.ok() => {
                log::debug!("{setting} said: {}", secrets::hide_in_output(&done.complaint()));
                return Ok(());
            }
            Ok(done) => (done.exit.to_string(), done.complaint()),
            Err(ExecError::Deadline(_, limit, output)) => {
                (format!("did not finish within {} s (timeouts.script)", limit.as_secs()), output)
            }
            Err(ExecError::Cancelled) => return Err(Problem::interrupted()),
            Err(error) => return Err(self.cannot_run(setting, path, &program, &error)),
        };
        // Secrets are hidden first, because a secret that is cut in half would not be recognised.
        let output = match last_lines(&secrets::hide_in_output(&uncoloured(&output))) {
            lines if lines.is_empty() => "; it said nothing".to_owned(),
            lines => format!("; it said: {lines}"),
        };
        Err(Problem::new(
            Trouble::Refused,
            Cause::PreScript,
            format!("{setting} {} {ending}{output}", self.label(path)),
            "nothing was stopped, and the next run calls the script again; \
             if the script is wrong, fix it in git",
        ))
    }

    /// Exports a script of the target with the files beside it, and returns its executable path.
    fn export(&self, setting: &str, path: &Path) -> Result<PathBuf, Problem> {
        let fail = |reason: Cause, what: &str, resolution: String| {
            let message = format!("{setting} {} {what}", self.label(path));
            Err(Problem::setup(reason, message, resolution))
        };
        let export = self.cx.resolver.export()?;
        // Links are followed as in the working tree, so the script runs from its real directory.
        let path = export.links().inside(&self.cx.git.base().join(path))?;
        export.refuse_submodule(&path)?;
        let name = path.to_string_lossy();
        let Some(entry) = export.entry(&name) else {
            let resolution = format!("correct {setting}, or push the file");
            return fail(Cause::ScriptMissing, "is not there", resolution);
        };
        self.cx.resolver.whole_export(&name)?;
        let place = export.root().join(&path);
        if matches!(entry.kind, EntryKind::Folder | EntryKind::Submodule | EntryKind::Link) {
            let resolution = format!("name the file itself in {setting}");
            return fail(Cause::ScriptUnusable, "is a folder, not a file", resolution);
        }
        if entry.kind == EntryKind::LeftOut {
            return Err(Unsupported::LeftOut(name.into_owned()).problem());
        }
        if entry.kind == EntryKind::Program && place.is_file() {
            return Ok(place);
        }
        // The script is too large for the export, or lacks the executable bit.
        let content = self.cx.git.content(entry)?;
        if entry.kind == EntryKind::File && !content.starts_with(b"#!") {
            let what = "is not executable and does not begin with `#!`";
            let resolution = format!("run `git update-index --chmod=+x {name}` and push that");
            return fail(Cause::ScriptUnusable, what, resolution);
        }
        write_program(&place, &content).map_err(|cause| {
            let message = format!("cannot write {setting} to {}: {cause}", place.display());
            Problem::setup(Cause::Export, message, "free space there, or make it writable")
        })?;
        Ok(place)
    }

    fn cannot_run(&self, setting: &str, path: &Path, program: &Path, error: &ExecError) -> Problem {
        let dir = self.cx.state.temp();
        let (why, resolution) = match error {
            ExecError::NotFound(_) => (
                "the interpreter in its `#!` line is not installed".to_owned(),
                "install that program, or name another in the script",
            ),
            _ if sys::disk::fs::is_noexec(program) => (
                format!("{} is on a file system mounted noexec", dir.display()),
                "set state_dir to a place from which programs may be run",
            ),
            ExecError::Io(_, cause) => {
                (cause.to_string(), "a script must begin with a line like `#!/bin/sh`")
            }
            other => (other.to_string(), ""),
        };
        let message = format!("{setting} {} cannot be run: {why}", self.label(path));
        Problem::setup(Cause::ScriptUnusable, message, resolution)
    }

    /// The name of a script in messages.
    fn label(&self, path: &Path) -> String {
        format!("{} of commit {}", path.display(), short(&self.cx.target.id))
    }
}

/// A line `PROJECT SERVICE NAME@DIGEST` for each action that brings another image from a registry.
fn new_images(actions: &[Action], observed: &Observed) -> String {
    let line = |action: &Action| {
        let reference = action.image.declared.as_ref().filter(|_| action.makes())?;
        let image = observed.image_of(&action.key(), reference)?;
        let name = Reference::parse(reference).ok()?.named()?.familiar_name();
        // Choose a digest that the local image has under this name. The one that the registry has
        // reported for the tag is preferred.
        let mut digests = image.announced_digest.iter().chain(&image.digests);
        let digest = digests
            .find(|it| image.digests.contains(*it) && it.split('@').next() == Some(&name))?;
        // An image that is running already, or that is built on this host, gets no line.
        (image.local_id != action.image.running && image.build.is_none())
            .then(|| format!("{} {} {digest}\n", action.project, action.compose_service))
    };
    actions.iter().filter_map(line).collect()
}

/// Writes a file that its owner, and nobody else, may run.
fn write_program(place: &Path, content: &[u8]) -> io::Result<()> {
    Files::OWN.write(place, content)?;
    Files::OWN.set_mode(place, 0o700)
}

/// The last lines of a script's output, joined into one line.
fn last_lines(output: &str) -> String {
    let lines: Vec<&str> = output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let mut last = Vec::new();
    for line in &lines[lines.len().saturating_sub(LINES_MAX)..] {
        last.push(match line.char_indices().nth(LINE_CHARS_MAX) {
            Some((end, _)) => format!("{}…", &line[..end]),
            None => (*line).to_owned(),
        });
    }
    last.join("; ")
}

#[cfg(test)]
mod tests {
    use super::last_lines;

    #[test]
    fn only_the_end_of_the_output_is_reported() {
        let long = "x".repeat(300);
        for (output, expected) in [
            ("", String::new()),
            ("\n  \n", String::new()),
            ("one\n", "one".to_owned()),
            ("1\n2\n\n 3 \n4\n5\n6", "2; 3; 4; 5; 6".to_owned()),
            (long.as_str(), format!("{}…", "x".repeat(200))),
        ] {
            assert_eq!(last_lines(output), expected, "{output:?}");
        }
    }
}
