//! Has compose read one stack in the copy of a clone, for `renew validate --compose`.
//!
//! Compose fails on things that only a host has. After each try, the loop in `search` makes up what
//! compose misses (a stand-in value for a variable, or an empty file), or swaps a stand-in that
//! compose rejects, and tries again. An error that remains is traced to a file and line.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::copy::{CloneCopy, unwritable};
use super::sources::{Sources, finding};
use super::stand_ins::StandIns;
use crate::model::parse;
use crate::resolve::export::selection::check_size;
use crate::resolve::inputs::file_scan::{Authors, FileScan, Lead};
use crate::resolve::spec::DEADLINE;
use renew_base::problem::foreign::compose::{self as foreign, Fault};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::path::normal;
use renew_base::text::yaml::lines;
use renew_clients::docker::compose::{Compose, Scope, rejection};
use renew_core::config::Diagnostic;
use renew_core::config::value::ValueError;

/// The most tries for one stack. Each missing env file takes a try.
const TRIES_MAX: usize = 300;

/// One stack, and what has been made up for it.
pub(super) struct Reading<'a> {
    copy: &'a CloneCopy<'a>,
    /// Finds the files that compose may open, and holds the arguments for compose.
    pub scan: FileScan<'a>,
    /// The texts of those files, as of the latest try.
    pub sources: Sources,
    pub stand_ins: StandIns,
    /// The files that are missing, and count as empty.
    pub absent: Vec<String>,
}

/// The error with which compose has rejected a stack.
pub(super) struct Rejection {
    /// The kind of error, such as broken YAML or an unknown key.
    pub fault: Fault,
    /// The message for the user, with its file and line.
    pub finding: Box<Diagnostic>,
    /// The reason why a real host may not meet this error, if there is one.
    pub doubt: Option<String>,
}

impl<'a> Reading<'a> {
    /// Prepares to read the stack that `scope` selects. Does not run compose yet.
    pub fn new(compose: &'a Compose<'a>, copy: &'a CloneCopy<'a>, mut scope: Scope) -> Self {
        // The env file with the stand-ins is listed twice: first so that other env files can use
        // them, and last so that they replace a blank value.
        let stand_ins = vec![stand_in_file(copy)];
        scope.env_files = [stand_ins.clone(), scope.effective_env_files(), stand_ins].concat();
        let (root, temp) = (copy.root.clone(), copy.space());
        let scan = FileScan { compose, scope, root, temp, on_lead: &|_| () };
        let (sources, stand_ins, absent) = Default::default();
        Reading { copy, scan, sources, stand_ins, absent }
    }

    /// The stack's first compose file.
    pub fn main(&self) -> &Path {
        self.scan.scope.files.first().unwrap_or(&self.scan.scope.directory)
    }

    /// Returns the model of the stack, or the error that nothing made up could cure.
    pub fn resolve(&mut self) -> Result<Value, Rejection> {
        self.absent.clear();
        let result = self.search();
        // Remove the made-up files, so that another stack that needs them reports them too.
        self.absent.iter().for_each(|path| self.copy.remove(path.as_ref()));
        result.unwrap_or_else(|problem| {
            let finding = Box::new(Diagnostic::of_problem(self.main(), &problem));
            Err(Rejection { fault: Fault::Unread, finding, doubt: None })
        })
    }

    /// Runs compose again and again, and makes up one more thing after each failure. The inner
    /// result is compose's answer. The outer error means that the check itself could not go on.
    fn search(&mut self) -> Result<Result<Value, Rejection>, Problem> {
        let (mut error, mut doubt) = (String::new(), None);
        for _ in 0..TRIES_MAX {
            self.prepare()?;
            let (model, output) = self.scan.compose.attempt(&self.scan.scope, DEADLINE)?;
            // Compose has met unset variables, which have stand-ins now. If it accepted the stack
            // even without them, a later error may be only the fault of a stand-in.
            if self.stand_ins.add_missing(&output, &self.sources) {
                doubt = doubt.or(model.map(|_| "it passes with blank variables".to_owned()));
                continue;
            }
            if let Some(model) = model {
                return Ok(Ok(parse::read(&model, str::to_owned)?));
            }
            error = foreign::without_warnings(&output);
            let missing = foreign::missing_env_file(&error).or(foreign::missing_file(&error));
            let supply = |path: &str| self.copy.supply(&self.scan.scope.directory.join(path));
            if missing.is_some_and(supply) || self.make_up_file(&error)? {
                continue;
            }
            // No variable can cause broken YAML or an unknown key, so every host would fail too.
            if !Fault::of(&error).may_lie_in_value() {
                doubt = None;
                break;
            }
            // Another file is missing, such as an included compose file. If a host may have it, put
            // an empty compose file in its place.
            if let Some(path) = foreign::missing_file(&error)
                && self.copy.may_be_on_host(path.as_ref())
            {
                doubt = Some(format!("only a host can have {path}"));
                if self.copy.write(path.as_ref(), "services: {}").is_ok() {
                    self.absent.push(path.to_owned());
                    continue;
                }
            }
            // Find the stand-ins that may have caused the error, and try other values for them.
            let suspects = self.stand_ins.suspects(&self.copy.shown(&error), &self.sources);
            if suspects.is_empty() {
                break;
            }
            if !self.stand_ins.replace(&suspects, &error) {
                doubt = Some("a stand-in may have caused this".to_owned());
                break;
            }
        }
        Ok(Err(Rejection { fault: Fault::of(&error), finding: self.explain(&error).into(), doubt }))
    }

    /// Prepares one try: writes the env file with the stand-ins, and reads the stack's files anew,
    /// since a new stand-in may change the path of an included file.
    fn prepare(&mut self) -> Result<(), Problem> {
        let (stand_in_path, scope) = (stand_in_file(self.copy), &self.scan.scope);
        self.copy.write(&stand_in_path, &self.stand_ins.env_text()).map_err(unwritable)?;
        let on_lead = &|lead: Lead<'_>| {
            if let Lead::To(path) = lead {
                self.copy.supply(path);
            }
        };
        let scan =
            FileScan { scope: scope.clone(), root: self.scan.root.clone(), on_lead, ..self.scan };
        let mut files = scan.checked_files(Authors::Trusted)?;
        files.extend(scope.env_files.iter().filter(|it| **it != stand_in_path).cloned());
        self.sources = Sources::read(&scope.files, files.into_iter());
        // Refuse a file of the clone that is larger than a run would accept.
        for (file, _) in &self.sources.texts {
            if let (Ok(inside), Ok(meta)) =
                (normal(file).strip_prefix(&self.copy.root), file.metadata())
            {
                check_size(&inside.to_string_lossy(), meta.len())?;
            }
        }
        Ok(())
    }

    /// Creates an empty file for the missing env file that an error names. Returns false if the
    /// error names none, or if the file has been made up before without success.
    fn make_up_file(&mut self, error: &str) -> Result<bool, Problem> {
        let missing = foreign::missing_file(error).filter(|it| self.is_env_file(it.as_ref()));
        let Some(path) = foreign::missing_env_file(error).or(missing) else { return Ok(false) };
        if self.absent.iter().any(|it| it == path) {
            return Ok(false);
        }
        self.absent.push(path.to_owned());
        if self.copy.write(&self.scan.scope.directory.join(path), "").is_ok() {
            return Ok(true);
        }
        // The path leads out of the copy, where nothing may be written. So rewrite the copied
        // compose files to name a path inside the copy.
        for (file, text) in &self.sources.texts {
            let mut rows = Vec::from_iter(lines(text).map(str::to_owned));
            for (_, named) in self.sources.scalars().filter(|(it, _)| it == file) {
                // Redirect each `env_file` whose path is or may become absolute, unless an earlier
                // try has redirected it already.
                if named.keys.iter().any(|key| key == "env_file")
                    && named.value.starts_with(['/', '$', '~'])
                    && !Path::new(&named.value).starts_with(self.copy.space())
                    && let Some(row) = rows.get_mut(named.line - 1)
                {
                    let inside = self.copy.space().join(named.value.trim_start_matches('/'));
                    *row = row.replacen(&named.value, &inside.to_string_lossy(), 1);
                    self.copy.write(file, &rows.join("\n")).map_err(unwritable)?;
                }
            }
        }
        Ok(true)
    }

    /// Returns true if `path` is the env file of an `include`, which compose's error does not call
    /// an env file.
    fn is_env_file(&self, path: &Path) -> bool {
        self.sources.scalars().any(|(_, it)| {
            it.keys == ["include", "env_file"]
                && Path::new(&it.value).file_name() == path.file_name()
        })
    }

    /// Turns an error of compose into a finding with a file, a line and a hint.
    fn explain(&self, error: &str) -> Diagnostic {
        // The stack names a file by its URL. `rejection` has the message for that.
        if foreign::is_remote_refused(error) {
            return Diagnostic::of_problem(self.main(), &rejection(&self.scan.scope, error));
        }
        let mut message =
            foreign::in_plain_words(&Vec::from_iter(error.split_whitespace()).join(" "));
        let mut file = self.sources.blamed_file(error);
        let mut line = foreign::line_number(error);
        // For broken YAML, blame the file that the error names, or else the first that compose
        // cannot parse by itself. For other errors, look for the key or value that they mention.
        if Fault::of(error) == Fault::Syntax {
            let mut files = self.sources.documents.iter().map(|(it, _)| it.as_path());
            let is_broken = |it: &&Path| !self.scan.document(it).is_ok_and(|it| it.is_object());
            let broken = file.or_else(|| files.find(is_broken)).unwrap_or(self.main());
            let (number, prefix) = self.locate_yaml_error(broken, line.unwrap_or(1));
            message.insert_str(0, prefix);
            file = Some(broken);
            line = Some(number);
        } else if let Some((blamed_file, scalar)) = self.sources.blamed_value(error) {
            file = Some(blamed_file);
            line = Some(scalar.line);
        }
        // A key that this compose does not know may be valid for the version on the hosts.
        let hint = match foreign::is_beyond_schema(error) {
            true => "fix the file, or check with the version of compose that your hosts have",
            false => "fix the file; no host would deploy it",
        };
        let problem = ValueError::new(message, hint);
        finding(file.unwrap_or(self.main()), line, problem).because(&Cause::ComposeConfig)
    }

    /// Looks for the usual causes of broken YAML, a conflict marker or a tab, since the parser only
    /// names some line `near` them. Returns the line and a prefix for the message.
    fn locate_yaml_error(&self, file: &Path, near: usize) -> (usize, &'static str) {
        let texts = self.sources.texts.iter().filter(|(it, _)| it == file);
        for (number, line) in (1_usize..).zip(texts.flat_map(|(_, text)| lines(text))) {
            if ["<<<<<<<", "=======", ">>>>>>>"].iter().any(|marker| line.starts_with(marker)) {
                return (number, "a conflict marker of git: ");
            }
            if number.abs_diff(near) <= 1 && line.trim_start_matches(' ').starts_with('\t') {
                return (number, "a tab in the indentation: ");
            }
        }
        (near, "")
    }
}

/// The path of the env file that sets the stand-ins. It lies outside the copied clone.
fn stand_in_file(copy: &CloneCopy<'_>) -> PathBuf {
    copy.space().join("stand-ins.env")
}
