//! Files that compose reads while it resolves a stack and that are not of the commit. A model has no word of env
//! files, includes and templates, so the compose files themselves are asked: compose reads them for us and tells what
//! they say, whatever way it is written in. Only `special` refuses anything.

mod special;
mod texts;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::referenced_files::{Variables, interpolated};
use super::spec::DEADLINE;
use crate::docker::compose::{Compose, Scope, home};
use crate::docker::dotenv::assignments;
use crate::problem::{Cause, Problem, Trouble};
use crate::reconcile::model::privileges::paths;
use crate::reconcile::model::variables::plain;
use crate::sys::fs::{read_bounded, real, replace};
use crate::sys::path::normal;
use crate::sys::temp::TempDir;
use texts::{as_written, decode, documents};

pub use special::Authors;

/// Paths of this host, by the compose service that needs them; those of an empty name are needed by all.
pub type Reached = BTreeMap<String, BTreeSet<String>>;

/// Under such keys compose is given texts. It keeps what begins with `x-` as it is, with variables put in.
const TEXT: &str = "x-renew-text-";
/// No compose file is larger.
const BYTES_MAX: u64 = 1 << 20;
/// A stack of more files than this was made to keep somebody busy.
const PARTS_MAX: usize = 1_000;

/// How compose reads a stack, and where its files are.
pub struct Reading<'a> {
    /// Who reads.
    pub compose: &'a Compose<'a>,
    /// How it is asked for the stack.
    pub scope: Scope,
    /// Where the tree is laid out: what lies in there, links followed, is of the commit.
    pub root: PathBuf,
    /// Below which texts may be written.
    pub temp: &'a Path,
}

/// What the files of a stack lead to.
#[derive(Default)]
struct Found {
    /// What is not of the commit.
    outside: Reached,
    /// Everything that compose may open.
    files: BTreeSet<PathBuf>,
}

/// Files that compose merges, and for whom it reads them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    files: Vec<PathBuf>,
    /// From where they name others.
    folder: PathBuf,
    /// Whether variables may mean something else in them than in the files of the stack: an include can bring
    /// its own.
    has_own_variables: bool,
    /// The files that set its variables; the last one wins.
    env_files: Vec<PathBuf>,
    /// The service of it that is a template, and whose; else all services count.
    template: Option<(String, String)>,
}

impl Part {
    fn variables(&self, scope: &Scope) -> Variables {
        let pwd = scope.pwd.as_ref().unwrap_or(&scope.directory).display().to_string();
        let mut variables = Variables::from([
            ("PWD".to_owned(), pwd),
            ("HOME".to_owned(), home().display().to_string()),
        ]);
        for file in &self.env_files {
            let text = read_bounded(file, BYTES_MAX).unwrap_or_default();
            for one in assignments(&String::from_utf8_lossy(&text)) {
                let value = interpolated(&one.value, &variables).unwrap_or_default();
                variables.insert(one.key, value);
            }
        }
        variables
    }
}

/// What files say, one value a document. Those with their own variables keep them as they are written.
type Texts = BTreeMap<(PathBuf, bool), Vec<Value>>;

impl Reading<'_> {
    /// Reads the files of the stack, and all that they lead to.
    ///
    /// # Errors
    /// When a file cannot be read, or compose does not tell what it says.
    pub fn reached(&self) -> Result<Reached, Problem> {
        self.survey()?.ok_or_else(|| untold(&self.scope, "compose does not read them one by one"))
    }

    /// As [`Reading::reached`]; nothing if compose finds fault with the files.
    fn survey(&self) -> Result<Option<Reached>, Problem> {
        let (mut found, mut texts, mut seen) = (Found::default(), Texts::new(), BTreeSet::new());
        let first = Part {
            files: self.scope.files.clone(),
            folder: self.scope.directory.clone(),
            has_own_variables: false,
            env_files: [&[self.scope.directory.join(".env")], &self.scope.env_files[..]].concat(),
            template: None,
        };
        self.reach(&first, ".env", "", &mut found);
        let mut open = vec![first];
        while !open.is_empty() {
            found.refuse_special()?;
            if !self.learn(&open, &mut texts)? {
                return Ok(None);
            }
            for part in std::mem::take(&mut open) {
                if seen.insert(part.clone()) {
                    open.extend(self.follow(&part, &texts, &mut found));
                }
                if seen.len() + open.len() > PARTS_MAX {
                    return Err(untold(&self.scope, "they lead to too many others"));
                }
            }
        }
        found.refuse_special()?;
        Ok(Some(found.outside))
    }

    /// Takes down what one part names, and returns the parts to which that leads.
    fn follow(&self, part: &Part, texts: &Texts, found: &mut Found) -> Vec<Part> {
        let mut next = Vec::new();
        let known = part.files.iter().map(|file| (file.clone(), part.has_own_variables));
        for document in known.filter_map(|key| texts.get(&key)).flatten() {
            for (name, service) in document["services"].as_object().into_iter().flatten() {
                let user = match &part.template {
                    None => name,
                    Some((used, user)) if used == name => user,
                    Some(_) => continue,
                };
                for key in ["env_file", "label_file"] {
                    for file in named(&service[key]) {
                        self.reach(part, &file, user, found);
                    }
                }
                next.extend(self.template(part, &service["extends"], user, found));
            }
            for include in document["include"].as_array().into_iter().flatten() {
                next.push(self.included(part, include, found));
            }
        }
        next
    }

    /// Where the template of a service is: in the same files, or in another one.
    fn template(&self, part: &Part, extends: &Value, user: &str, found: &mut Found) -> Vec<Part> {
        let Some(used) = extends.as_str().or(extends["service"].as_str()) else {
            return Vec::new();
        };
        let template = Some((plain(used), user.to_owned()));
        let Some(file) = extends["file"].as_str() else {
            return vec![Part { template, ..part.clone() }];
        };
        let files = self.reach(part, &plain(file), user, found).into_iter();
        let of = |file: PathBuf| Part {
            folder: file.parent().map(Path::to_path_buf).unwrap_or_default(),
            files: vec![file],
            template: template.clone(),
            ..part.clone()
        };
        files.map(of).collect()
    }

    /// The files of one include. What they need, all services need.
    fn included(&self, part: &Part, include: &Value, found: &mut Found) -> Part {
        let names = named(include).into_iter();
        let files: Vec<PathBuf> =
            names.flat_map(|file| self.reach(part, &file, "", found)).collect();
        let beside = files.first().and_then(|file| file.parent()).unwrap_or(&part.folder);
        let folder = match include["project_directory"].as_str().map(plain) {
            Some(folder) => {
                self.reach(part, &folder, "", found);
                normal(&part.folder.join(folder))
            }
            None => beside.to_path_buf(),
        };
        let env_files = named(&include["env_file"]);
        let mut inner =
            Part { files, folder, has_own_variables: true, env_files: Vec::new(), template: None };
        inner.env_files = match env_files.is_empty() {
            true => self.reach(&inner, ".env", "", found),
            false => env_files.iter().flat_map(|file| self.reach(part, file, "", found)).collect(),
        };
        // Each once, so that files that include each other come to an end.
        inner.env_files.retain(|file| !part.env_files.contains(file));
        inner.env_files.extend_from_slice(&part.env_files);
        let is_alike = env_files.is_empty()
            && (inner.folder == self.scope.directory || !inner.folder.join(".env").exists());
        inner.has_own_variables = part.has_own_variables || !is_alike;
        inner
    }

    /// Takes down where a name leads, if that is not of the commit, and returns the files that it may mean:
    /// versions of compose differ in what a name is relative to.
    fn reach(&self, part: &Part, name: &str, user: &str, found: &mut Found) -> Vec<PathBuf> {
        // Compose does not tell what such a name means: it may be anything, and is followed as far as we can tell.
        let is_guess = part.has_own_variables && name.contains('$');
        let guess = if is_guess { interpolated(name, &part.variables(&self.scope)) } else { None };
        let name = guess.as_deref().unwrap_or(name);
        let mut outside = Vec::new();
        let beside = part.files.iter().filter_map(|file| file.parent());
        let folders = beside.chain([part.folder.as_path(), &self.scope.directory]);
        let mut places: BTreeSet<PathBuf> =
            folders.map(|folder| normal(&folder.join(name))).collect();
        // An absolute name goes to the kernel as it is written, which follows a link before it climbs.
        places.extend(name.starts_with('/').then(|| PathBuf::from(name)));
        places.extend(
            name.strip_prefix('~').map(|rest| normal(&home().join(rest.trim_start_matches('/')))),
        );
        let mut there = Vec::new();
        for place in places.into_iter().filter(|place| place != Path::new("/dev/null")) {
            found.files.insert(place.clone());
            match fs::canonicalize(&place) {
                Ok(end) => {
                    outside.extend((!end.starts_with(&self.root)).then_some(end));
                    there.extend(place.is_file().then_some(place));
                }
                // It may come to be there.
                Err(_) if Path::new(name).is_absolute() => outside.push(real(&place)),
                Err(_) => {}
            }
        }
        if is_guess {
            outside = vec![PathBuf::from("/")];
        }
        for path in outside {
            found
                .outside
                .entry(user.to_owned())
                .or_default()
                .insert(path.to_string_lossy().into_owned());
        }
        there
    }

    /// Has compose read the files of some parts that were not read yet. Says whether it did.
    fn learn(&self, parts: &[Part], texts: &mut Texts) -> Result<bool, Problem> {
        let mut question = format!("{}\nservices: {{one: {{image: one}}}}\n", self.name_line());
        let mut asked = Vec::new();
        for part in parts {
            for file in &part.files {
                let key = (file.clone(), part.has_own_variables);
                if texts.contains_key(&key) {
                    continue;
                }
                texts.insert(key.clone(), Vec::new());
                let text = read_bounded(file, BYTES_MAX)
                    .map_err(|why| untold(&self.scope, &format!("{}: {why}", file.display())))?;
                let text = decode(&text);
                if text.contains("%TAG !") {
                    return Err(untold(&self.scope, "they give tags of YAML other names"));
                }
                let text = if part.has_own_variables { as_written(&text) } else { text };
                for document in documents(&text) {
                    question.push_str(&format!("{TEXT}{}:\n -\n{document}\n", asked.len()));
                    asked.push(key.clone());
                }
            }
        }
        if asked.is_empty() {
            return Ok(true);
        }
        let answer = self.ask(&question)?;
        for (number, key) in asked.into_iter().enumerate() {
            let Some(said) = answer[format!("{TEXT}{number}")].as_array() else { return Ok(false) };
            texts.entry(key).or_default().extend(said.iter().cloned());
        }
        Ok(true)
    }

    /// The line that names the project in the files of the stack, if it counts: paths may have that name in them.
    fn name_line(&self) -> String {
        let mut files = self.scope.files.iter().rev().filter(|_| self.scope.project.is_none());
        let line = files.find_map(|file| {
            let text = decode(&read_bounded(file, BYTES_MAX).ok()?);
            let is_plain =
                |line: &&str| line.starts_with("name: ") && !line.contains(['*', '&', '|', '>']);
            text.lines().find(is_plain).map(str::to_owned)
        });
        line.unwrap_or_default()
    }

    fn ask(&self, question: &str) -> Result<Value, Problem> {
        let write = || {
            let folder = TempDir::create_in(self.temp)?;
            let path = folder.path().join("texts.yaml");
            replace(&path, question.as_bytes())?;
            std::io::Result::Ok((folder, path))
        };
        let (_folder, path) = write().map_err(|cause| {
            let message = format!("cannot write below {}: {cause}", self.temp.display());
            Problem::setup(Cause::TempDir, message, "free space or make it writable")
        })?;
        let scope = Scope { files: vec![path], profiles: Vec::new(), ..self.scope.clone() };
        match self.compose.config(&scope, DEADLINE) {
            Ok((answer, _)) => Ok(serde_json::from_slice(&answer).unwrap_or_default()),
            Err(problem) if problem.trouble == Trouble::Interrupted => Err(problem),
            // What compose complains of may be a value of an env file.
            Err(_) => Ok(Value::Null),
        }
    }
}

/// The names of files in a value of a compose file, or in one object with a `path`.
fn named(value: &Value) -> Vec<String> {
    let all = paths(value);
    let texts = all.as_array().into_iter().flatten().filter_map(Value::as_str);
    texts.map(plain).collect()
}

fn untold(scope: &Scope, why: &str) -> Problem {
    let files: Vec<String> = scope.files.iter().map(|file| file.display().to_string()).collect();
    Problem::setup(
        Cause::ComposeUntold,
        format!("cannot tell which files {} lead to: {why}", files.join(", ")),
        "see whether `docker compose config` takes them; if so, write them more plainly",
    )
}
