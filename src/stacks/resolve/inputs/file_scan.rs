//! Finds the files that compose will read for a stack, and which of them lie outside the commit.
//!
//! The resolved model does not mention env files, includes and `extends` templates, so this scan
//! follows the compose files themselves, before compose resolves the stack. Its answer tells which
//! files to copy from the commit, and which host paths a `contained` (restricted) service reaches.
//!
//! The scan lets compose parse the files, so that no YAML spelling is missed. It nests their text
//! below `x-` keys of a dummy compose file, which compose prints without opening anything that the
//! text names. Only `special` refuses a file.

mod special;
mod texts;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::referenced_files::{Variables, interpolated};
use crate::model::privileges::paths;
use crate::model::variables::plain;
use crate::resolve::spec::DEADLINE;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_base::sys::disk::fs::{read_bounded, real, text_or_empty};
use renew_base::sys::disk::path::normal;
use renew_base::text::decode::yaml_text;
use renew_base::text::dotenv::assignments;
use renew_clients::docker::compose::{Compose, Scope, TempFile, home, required_in_copy};
use texts::{documents, escape_dollars};

/// How far the authors of a stack are trusted. This matters when compose cannot parse the files one
/// by one, which usually means that the files are broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Authors {
    /// The authors may ask anything of the host. Compose gets the files and reports the error
    /// itself.
    Trusted,
    /// The service is `contained`. The scan fails, so that compose never gets the unchecked files.
    Contained,
}

/// Paths of the host, by the compose service that needs them. The empty name stands for all.
pub type Reached = BTreeMap<String, BTreeSet<String>>;

/// The prefix of the keys under which compose is given documents to parse. Compose interpolates
/// the values of `x-` keys and otherwise prints them unchanged.
const KEY_PREFIX: &str = "x-renew-text-";
/// The size limit of a compose file.
const BYTES_MAX: u64 = 1 << 20;
/// The limit on includes and templates. Only a malicious stack has more.
const PARTS_MAX: usize = 1_000;

/// A scan of the files of one stack.
pub struct FileScan<'a> {
    /// The compose that parses the files.
    pub compose: &'a Compose<'a>,
    /// The arguments that select the stack.
    pub scope: Scope,
    /// The root of the commit's files. A canonical path below it belongs to the commit.
    pub root: PathBuf,
    /// The folder for temporary files.
    pub temp: &'a Path,
    /// Is called for each path that the scan finds, before the scan looks at it, so that the caller
    /// can put the file in place.
    pub on_lead: &'a dyn Fn(Lead<'_>),
}

/// What the scan reports to its caller: a place to which the files of a stack lead compose.
#[derive(Clone, Copy)]
pub enum Lead<'p> {
    /// To this path, which need not exist.
    To(&'p Path),
    /// To files that the scan cannot tell.
    Unknown,
}

/// The paths that a scan has found so far.
#[derive(Default)]
pub struct NamedFiles {
    /// The paths outside the commit, with links resolved.
    pub outside: Reached,
    /// Everything that compose may open, existing or not, with the compose services that need it.
    pub files: BTreeMap<PathBuf, BTreeSet<String>>,
}

/// A group of files that compose merges: those of the stack, of one include, or of one `extends`
/// template. The scan goes from part to part.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    files: Vec<PathBuf>,
    /// The base of relative paths in the files.
    folder: PathBuf,
    /// True if variables may have other values here than in the stack: an include can set its own.
    has_own_variables: bool,
    /// The files that set its variables; the last one wins.
    env_files: Vec<PathBuf>,
    /// Set for `extends`, where only the template is followed. With `None`, all compose services in
    /// the files are.
    template: Option<Template>,
}

/// A compose service that another one extends.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Template {
    name: String,
    needed_by: String,
}

/// The variables of a stack, as far as they can be told without compose.
pub fn variables_of(scope: &Scope) -> Variables {
    Part::of_stack(scope).variables(scope)
}

impl Part {
    fn of_stack(scope: &Scope) -> Part {
        Part {
            files: scope.files.clone(),
            folder: scope.directory.clone(),
            has_own_variables: false,
            env_files: [&[scope.directory.join(".env")], &scope.env_files[..]].concat(),
            template: None,
        }
    }

    fn variables(&self, scope: &Scope) -> Variables {
        let pwd = scope.pwd.as_ref().unwrap_or(&scope.directory).display().to_string();
        let home = scope.home.clone().unwrap_or_else(home).display().to_string();
        let mut variables = Variables::from([("PWD".to_owned(), pwd), ("HOME".to_owned(), home)]);
        for file in &self.env_files {
            for assignment in assignments(&text_or_empty(file, BYTES_MAX)) {
                let value = interpolated(&assignment.value, &variables).unwrap_or_default();
                variables.insert(assignment.key, value);
            }
        }
        variables
    }
}

/// The parsed documents of each file, by its path and [`Part::has_own_variables`]. Files with their
/// own variables are not interpolated.
type Texts = BTreeMap<(PathBuf, bool), Vec<Value>>;

/// What compose has made of some files.
enum Parsing {
    Done,
    /// It has rejected this copy of their texts.
    Failed(TempFile),
}

impl FileScan<'_> {
    /// Follows the files of the stack and returns the paths that they reach.
    ///
    /// # Errors
    /// A file cannot be read, or compose cannot parse it.
    pub fn reached(&self) -> Result<NamedFiles, Problem> {
        self.run(Authors::Contained)
    }

    /// Has compose parse one file of the stack, without looking at what it names.
    pub fn document(&self, file: &Path) -> Result<Value, Problem> {
        let (part, mut texts) =
            (Part { files: vec![file.to_owned()], ..Part::of_stack(&self.scope) }, Texts::new());
        if let Parsing::Failed(_) = self.load_documents(std::slice::from_ref(&part), &mut texts)? {
            // A variable may be required and not set.
            self.load_documents(&[Part { has_own_variables: true, ..part }], &mut texts)?;
        }
        texts
            .into_values()
            .flatten()
            .last()
            .ok_or_else(|| inconclusive(&self.scope, "compose cannot parse them"))
    }

    /// Follows the files. Those of trusted authors are followed only as far as compose parses them.
    fn run(&self, authors: Authors) -> Result<NamedFiles, Problem> {
        let (mut found, mut texts, mut seen) =
            (NamedFiles::default(), Texts::new(), BTreeSet::new());
        let first = Part::of_stack(&self.scope);
        self.reach(&first, ".env", "", &mut found);
        let mut pending = vec![first];
        // Each round lets compose parse the pending parts in one call, and queues the includes and
        // templates that they name. Special files, such as FIFOs, are refused before that.
        while !pending.is_empty() {
            found.refuse_special()?;
            if let Parsing::Failed(copy) = self.load_documents(&pending, &mut texts)? {
                if authors == Authors::Contained {
                    return Err(self.unparsed(&copy)?);
                }
                (self.on_lead)(Lead::Unknown);
                return Ok(found);
            }
            for part in std::mem::take(&mut pending) {
                if seen.insert(part.clone()) {
                    pending.extend(self.follow(&part, &texts, &mut found));
                }
                if seen.len() + pending.len() > PARTS_MAX {
                    return Err(inconclusive(&self.scope, "they lead to too many others"));
                }
            }
        }
        found.refuse_special()?;
        Ok(found)
    }

    /// Records the files that `part` names, and returns its includes and templates.
    fn follow(&self, part: &Part, texts: &Texts, found: &mut NamedFiles) -> Vec<Part> {
        let mut next = Vec::new();
        let known = part.files.iter().map(|file| (file.clone(), part.has_own_variables));
        for document in known.filter_map(|key| texts.get(&key)).flatten() {
            for (name, service) in document["services"].as_object().into_iter().flatten() {
                // The files of a template count for the compose service that extends it.
                let needed_by = match &part.template {
                    None => name,
                    Some(template) if template.name == *name => &template.needed_by,
                    Some(_) => continue,
                };
                for key in ["env_file", "label_file"] {
                    for file in paths(&service[key]) {
                        self.reach(part, &file, needed_by, found);
                    }
                }
                next.extend(self.template(part, &service["extends"], needed_by, found));
            }
            for include in document["include"].as_array().into_iter().flatten() {
                next.push(self.included(part, include, found));
            }
        }
        next
    }

    /// The parts that may hold the template of a service: the same files, or another file.
    fn template(
        &self,
        part: &Part,
        extends: &Value,
        needed_by: &str,
        found: &mut NamedFiles,
    ) -> Vec<Part> {
        let Some(template_name) = extends.as_str().or(extends["service"].as_str()) else {
            return Vec::new();
        };
        // The template is named by a variable of an include, whose value compose does not reveal.
        if part.has_own_variables && template_name.contains('$') {
            (self.on_lead)(Lead::Unknown);
        }
        let template =
            Some(Template { name: plain(template_name), needed_by: needed_by.to_owned() });
        let Some(file) = extends["file"].as_str() else {
            return vec![Part { template, ..part.clone() }];
        };
        let files = self.reach(part, &plain(file), needed_by, found).into_iter();
        let parts = files.map(|file| Part {
            folder: file.parent().map(Path::to_path_buf).unwrap_or_default(),
            files: vec![file],
            template: template.clone(),
            ..part.clone()
        });
        parts.collect()
    }

    /// The part for one include. Its files count as needed by all services.
    fn included(&self, part: &Part, include: &Value, found: &mut NamedFiles) -> Part {
        let names = paths(include).into_iter();
        let files: Vec<PathBuf> =
            names.flat_map(|file| self.reach(part, &file, "", found)).collect();
        // Relative paths in an include start from its `project_directory`, or else from the folder
        // of its first file.
        let beside = files.first().and_then(|file| file.parent()).unwrap_or(&part.folder);
        let folder = match include["project_directory"].as_str().map(plain) {
            Some(folder) => {
                self.reach(part, &folder, "", found);
                normal(&part.folder.join(folder))
            }
            None => beside.to_path_buf(),
        };
        // Its variables come from its `env_file`, or else from the `.env` in that folder. The env
        // files of the including part come last, and so win.
        let env_files = paths(&include["env_file"]);
        let mut inner =
            Part { files, folder, has_own_variables: true, env_files: Vec::new(), template: None };
        inner.env_files = match env_files.is_empty() {
            true => self.reach(&inner, ".env", "", found),
            false => env_files.iter().flat_map(|file| self.reach(part, file, "", found)).collect(),
        };
        // Duplicates are dropped so that the scan of files that include each other ends.
        inner.env_files.retain(|file| !part.env_files.contains(file));
        inner.env_files.extend_from_slice(&part.env_files);
        // An include adds no variables if it names no env file and has no `.env` of its own.
        let shares_variables = env_files.is_empty()
            && (inner.folder == self.scope.directory || !inner.folder.join(".env").exists());
        inner.has_own_variables = part.has_own_variables || !shares_variables;
        inner
    }

    /// Records the paths that `name` may refer to, and returns those that are files. There can be
    /// several, because versions of compose differ in the base of a relative path. An empty
    /// `needed_by` stands for all compose services.
    fn reach(
        &self,
        part: &Part,
        name: &str,
        needed_by: &str,
        found: &mut NamedFiles,
    ) -> Vec<PathBuf> {
        // Compose does not reveal the values of an include's own variables. A name that uses one
        // counts as reaching `/`, and the scan goes on with a best guess.
        let is_guess = part.has_own_variables && name.contains('$');
        let guess = if is_guess { interpolated(name, &part.variables(&self.scope)) } else { None };
        let name = guess.as_deref().unwrap_or(name);
        let mut outside = Vec::new();
        // A relative name may start from the folder of a file, of the part or of the stack.
        let beside = part.files.iter().filter_map(|file| file.parent());
        let folders = beside.chain([part.folder.as_path(), &self.scope.directory]);
        let mut places: BTreeSet<PathBuf> =
            folders.map(|folder| normal(&folder.join(name))).collect();
        // An absolute path reaches the kernel unchanged, and that follows a link before `..`.
        places.extend(name.starts_with('/').then(|| PathBuf::from(name)));
        if let Some(rest) = name.strip_prefix('~') {
            let home = self.scope.home.clone().unwrap_or_else(home);
            places.insert(normal(&home.join(rest.trim_start_matches('/'))));
        }
        // Report each place, so that the caller can put the file there, and then see where it ends.
        let mut existing = Vec::new();
        for place in places.into_iter().filter(|place| place != Path::new("/dev/null")) {
            (self.on_lead)(Lead::To(&place));
            found.files.entry(place.clone()).or_default().insert(needed_by.to_owned());
            match fs::canonicalize(&place) {
                Ok(end) => {
                    outside.extend((!end.starts_with(&self.root)).then_some(end));
                    existing.extend(place.is_file().then_some(place));
                }
                // The file may be created later.
                Err(_) if Path::new(name).is_absolute() => outside.push(real(&place)),
                Err(_) => {}
            }
        }
        if is_guess {
            (self.on_lead)(Lead::Unknown);
            outside = vec![PathBuf::from("/")];
        }
        for path in outside {
            let path = path.to_string_lossy().into_owned();
            found.outside.entry(needed_by.to_owned()).or_default().insert(path);
        }
        existing
    }

    /// Lets compose parse the files of `parts` that are not in `texts`.
    fn load_documents(&self, parts: &[Part], texts: &mut Texts) -> Result<Parsing, Problem> {
        // Build the dummy compose file, with one numbered `x-` key for each YAML document.
        let mut yaml = format!("{}\nservices: {{one: {{image: one}}}}\n", self.name_line());
        let mut files_by_number = Vec::new();
        for part in parts {
            for file in &part.files {
                let key = (file.clone(), part.has_own_variables);
                if texts.contains_key(&key) {
                    continue;
                }
                texts.insert(key.clone(), Vec::new());
                let text = read_bounded(file, BYTES_MAX).map_err(|why| {
                    inconclusive(&self.scope, &format!("{}: {why}", file.display()))
                })?;
                let text = yaml_text(&text).into_owned();
                if text.contains("%TAG !") {
                    return Err(inconclusive(&self.scope, "they rename YAML tags with %TAG"));
                }
                let text = if part.has_own_variables { escape_dollars(&text) } else { text };
                for document in documents(&text) {
                    yaml.push_str(&format!(
                        "{KEY_PREFIX}{}:\n -\n{document}\n",
                        files_by_number.len()
                    ));
                    files_by_number.push(key.clone());
                }
            }
        }
        if files_by_number.is_empty() {
            return Ok(Parsing::Done);
        }
        let copy = TempFile::write(self.temp, "texts.yaml", yaml.as_bytes())?;
        let output = self.run_config(&copy)?;
        for (number, key) in files_by_number.into_iter().enumerate() {
            let Some(parsed) = output[format!("{KEY_PREFIX}{number}")].as_array() else {
                return Ok(Parsing::Failed(copy));
            };
            // A path may use the project's name as a variable. If a file sets a name that
            // `name_line` has missed, compose has filled in the wrong one.
            let has_other_name =
                |it: &Value| it["name"].is_string() && it["name"] != output["name"];
            let may_name = self.scope.project.is_none() && self.scope.files.contains(&key.0);
            if may_name && parsed.iter().any(has_other_name) {
                (self.on_lead)(Lead::Unknown);
            }
            texts.entry(key).or_default().extend(parsed.iter().cloned());
        }
        Ok(Parsing::Done)
    }

    /// The stack's `name:` line for the dummy compose file, since a path may use the project's name
    /// as a variable. Empty if the scope names the project, or no file has a plain line of that
    /// kind.
    fn name_line(&self) -> String {
        let mut files = self.scope.files.iter().rev().filter(|_| self.scope.project.is_none());
        let line = files.find_map(|file| {
            let text = yaml_text(&read_bounded(file, BYTES_MAX).ok()?).into_owned();
            text.lines()
                .find(|line| line.starts_with("name: ") && !line.contains(['*', '&', '|', '>']))
                .map(str::to_owned)
        });
        line.unwrap_or_default()
    }

    /// Says why compose has rejected a copy, as far as that can be told without quoting it.
    fn unparsed(&self, copy: &TempFile) -> Result<Problem, Problem> {
        Ok(match required_in_copy(self.compose, &self.scope, &self.scope_of(copy), self.temp)? {
            Some(unset) => Problem::setup(Cause::ComposeUntold, &unset.message, &unset.resolution),
            None => inconclusive(&self.scope, "compose cannot parse them one by one"),
        })
    }

    fn scope_of(&self, copy: &TempFile) -> Scope {
        Scope { files: vec![copy.path.clone()], profiles: Vec::new(), ..self.scope.clone() }
    }

    /// Runs `docker compose config` on a copy. Returns null if compose rejects it.
    fn run_config(&self, copy: &TempFile) -> Result<Value, Problem> {
        match self.compose.config(&self.scope_of(copy), DEADLINE) {
            Ok((output, _)) => Ok(serde_json::from_slice(&output).unwrap_or_default()),
            Err(problem) if problem.trouble == Trouble::Interrupted => Err(problem),
            Err(problem) if problem.cause == Cause::InputTooLarge => Err(problem),
            // The error is dropped because it may quote a value of an env file.
            Err(_) => Ok(Value::Null),
        }
    }
}

fn inconclusive(scope: &Scope, why: &str) -> Problem {
    let files: Vec<String> = scope.files.iter().map(|file| file.display().to_string()).collect();
    Problem::setup(
        Cause::ComposeUntold,
        format!("cannot tell which files {} lead to: {why}", files.join(", ")),
        "see whether `docker compose config` accepts them; if so, use simpler YAML",
    )
}
