//! The secrets known to this process, per run and process-wide. A run hides only what it has
//! registered itself, so its output does not depend on other runs. The log hides the secrets of all runs.

use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::Value;

use super::set::{Secrets, hide_by, hide_in_output_by, to_hide};

/// The most process-wide sets. The oldest is dropped first.
const LASTING_MAX: usize = 256;
/// Shorter values occur in a document by chance too often.
const CHARS_MIN: usize = 4;

struct Known {
    /// The secrets of each active run, with its number.
    runs: Vec<(u64, Secrets)>,
    lasting: VecDeque<Secrets>,
    last_run: u64,
}

impl Known {
    /// Returns the process-wide sets and the set of this thread's run.
    fn for_this_thread(&self) -> Vec<&Secrets> {
        let own = self.runs.iter().find(|(run, _)| Some(*run) == RUN.get());
        self.lasting.iter().chain(own.map(|(_, secrets)| secrets)).collect()
    }
}

static KNOWN: Mutex<Known> =
    Mutex::new(Known { runs: Vec::new(), lasting: VecDeque::new(), last_run: 0 });

thread_local! {
/// The number of this thread's current run.
    static RUN: Cell<Option<u64>> = const { Cell::new(None) };
}

fn known() -> MutexGuard<'static, Known> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The secrets of one run, which may move between threads. They are forgotten when this value and
/// its scopes are dropped.
#[derive(Default)]
pub struct RunSecrets(Arc<Registration>);

impl RunSecrets {
    /// Makes this the run of the present thread until the scope ends.
    #[must_use]
    pub fn enter(&self) -> SecretScope {
        SecretScope { _run: Arc::clone(&self.0), around: RUN.replace(Some(self.0.number)) }
    }

    /// Hides the secrets of this run and of the process.
    pub fn hide(&self, text: &str) -> String {
        let _scope = self.enter();
        hide(text)
    }
}

/// An entry among the active runs.
struct Registration {
    number: u64,
}

impl Default for Registration {
    fn default() -> Registration {
        let mut known = known();
        known.last_run += 1;
        let number = known.last_run;
        known.runs.push((number, Secrets::default()));
        Registration { number }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        known().runs.retain(|(run, _)| *run != self.number);
    }
}

/// A guard for a run on this thread. An enclosing scope resumes when it is dropped.
pub struct SecretScope {
    _run: Arc<Registration>,
    around: Option<u64>,
}

impl SecretScope {
    /// Opens the scope of a run that ends with it.
    #[must_use]
    pub fn open() -> SecretScope {
        RunSecrets::default().enter()
    }

    /// Opens a scope unless this thread is in one, so that what it learns does not stay in the process.
    #[must_use]
    pub fn unless_open() -> Option<SecretScope> {
        RUN.get().is_none().then(SecretScope::open)
    }
}

impl Drop for SecretScope {
    fn drop(&mut self) {
        RUN.set(self.around);
    }
}

/// Registers secrets for this thread's run, or process-wide outside a run.
pub fn know(secrets: Secrets) {
    let mut known = known();
    let here = RUN.get();
    if let Some((_, own)) = known.runs.iter_mut().find(|(run, _)| Some(*run) == here) {
        return own.join(secrets);
    }
    if secrets != Secrets::default() && !known.lasting.contains(&secrets) {
        known.lasting.push_back(secrets);
    }
    if known.lasting.len() > LASTING_MAX {
        known.lasting.pop_front();
    }
}

/// Hides the secrets of this thread's run and of the process, and credentials in URLs.
pub fn hide(text: &str) -> String {
    hide_by(&known().for_this_thread(), text)
}

/// The same in the output of a container, a build or a script, and what follows the name of a secret there.
pub fn hide_in_output(output: &str) -> String {
    hide_in_output_by(&known().for_this_thread(), output)
}

/// A copy of the secrets of this thread's run and of the process. A long text can be searched with it
/// while runs go on hiding theirs.
pub fn copy_of_known() -> Secrets {
    let mut copy = Secrets::default();
    known().for_this_thread().into_iter().for_each(|set| copy.join(set.clone()));
    copy
}

/// Hides the secrets of all runs in a log line, since its thread may serve several runs.
pub fn hide_in_log(line: &str) -> String {
    let known = known();
    let runs = known.runs.iter().map(|(_, secrets)| secrets);
    hide_by(&known.lasting.iter().chain(runs).collect::<Vec<_>>(), line)
}

/// Returns true if a path or a name gives away no secret of this run.
pub fn may_show(place: &str) -> bool {
    super::set::may_show_by(&known().for_this_thread(), place)
}

/// Returns the secrets of this run that occur in the strings of a document.
pub fn known_in(document: &Value) -> BTreeSet<String> {
    let mut texts = Vec::new();
    collect(document, &mut texts);
    let known = known();
    let mut found = BTreeSet::new();
    for value in to_hide(&known.for_this_thread()) {
        if value.chars().count() >= CHARS_MIN && texts.iter().any(|text| text.contains(value)) {
            found.insert(value.to_owned());
        }
    }
    found
}

fn collect<'v>(document: &'v Value, texts: &mut Vec<&'v str>) {
    match document {
        Value::String(text) => texts.push(text),
        Value::Array(all) => all.iter().for_each(|one| collect(one, texts)),
        Value::Object(all) => all.values().for_each(|one| collect(one, texts)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{RunSecrets, SecretScope, hide, hide_in_log, know, known_in};
    use crate::secrets::Secrets;

    fn of(value: &str) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add(value);
        secrets
    }

    #[test]
    fn a_waiting_run_keeps_its_secrets_and_takes_them_to_another_thread() {
        let (run, secret) = (RunSecrets::default(), "fourth-canary-4");
        let scope = run.enter();
        know(of(secret));
        drop(scope);
        assert_eq!([hide(secret), hide_in_log(secret)], [secret, "***"]);
        let resumed = std::thread::spawn(move || {
            let _scope = run.enter();
            hide(secret)
        });
        assert_eq!([resumed.join().unwrap(), hide_in_log(secret)], ["***", secret]);
    }

    #[test]
    fn a_scope_is_opened_only_outside_of_one() {
        let (secret, outer) = ("fifth-canary-5", SecretScope::unless_open());
        let inner = SecretScope::unless_open();
        know(of(secret));
        drop(inner);
        assert_eq!(hide(secret), "***", "the run keeps what a part of it has learned");
        drop(outer);
        assert_eq!(hide_in_log(secret), secret);
    }

    #[test]
    fn a_run_hides_its_own_secrets_and_the_log_those_of_all() {
        let said = "first-canary-1 and second-canary-2";
        let outer = SecretScope::open();
        know(of("first-canary-1"));
        assert_eq!(hide(said), "*** and second-canary-2");
        {
            let _inner = SecretScope::open();
            know(of("second-canary-2"));
            assert_eq!(hide(said), "first-canary-1 and ***");
            assert_eq!(hide_in_log(said), "*** and ***");
            let known = known_in(&json!({ "a": [said, "first-canary-1"] }));
            assert_eq!(known.into_iter().collect::<Vec<_>>(), ["second-canary-2"]);
        }
        assert_eq!(hide(said), "*** and second-canary-2", "the run around it goes on");
        let elsewhere = std::thread::spawn(move || (hide(said), hide_in_log(said))).join().unwrap();
        assert_eq!(elsewhere, (said.to_owned(), "*** and second-canary-2".to_owned()));
        drop(outer);
        assert_eq!(hide(said), said, "what a run knew ends with it");
        know(of("third-canary-3"));
        assert_eq!(hide("third-canary-3"), "***", "for good");
    }
}
