//! What this process knows and must not say: for each run that is under way, and for good. A run hides what it
//! knows itself, so that what it says does not depend on who runs beside it; the log hides what anybody knows.

use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;

use super::{Secrets, hide_by, to_hide};

/// So much is known for good; the oldest is forgotten first.
const LASTING_MAX: usize = 256;
/// Shorter values are in too much by chance.
const CHARS_MIN: usize = 4;

struct Known {
    /// By the number of the run.
    runs: Vec<(u64, Secrets)>,
    lasting: VecDeque<Secrets>,
    last_run: u64,
}

static KNOWN: Mutex<Known> =
    Mutex::new(Known { runs: Vec::new(), lasting: VecDeque::new(), last_run: 0 });

thread_local! {
    /// The run that this thread is at.
    static RUN: Cell<Option<u64>> = const { Cell::new(None) };
}

fn known() -> MutexGuard<'static, Known> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A run on this thread: what becomes known in it is hidden in all that it says, and forgotten when this is dropped.
pub struct Scope {
    run: u64,
    around: Option<u64>,
}

impl Scope {
    /// Begins one; one around it goes on afterwards.
    #[must_use]
    pub fn open() -> Scope {
        let mut known = known();
        known.last_run += 1;
        let run = known.last_run;
        known.runs.push((run, Secrets::default()));
        Scope { run, around: RUN.replace(Some(run)) }
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        RUN.set(self.around);
        known().runs.retain(|(run, _)| *run != self.run);
    }
}

/// Takes down what must not be said: in the run of this thread, or for good where there is none.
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

/// The text without secrets: of the run of this thread, of the process, and in addresses.
#[must_use]
pub fn hide(text: &str) -> String {
    let (known, here) = (known(), RUN.get());
    let own = known.runs.iter().filter(|(run, _)| Some(*run) == here).map(|(_, own)| own);
    hide_by(&known.lasting.iter().chain(own).collect::<Vec<_>>(), text)
}

/// A line of the log without the secrets of anybody: whoever writes it may help several runs.
#[must_use]
pub fn hide_in_log(line: &str) -> String {
    let known = known();
    let runs = known.runs.iter().map(|(_, secrets)| secrets);
    hide_by(&known.lasting.iter().chain(runs).collect::<Vec<_>>(), line)
}

/// The secrets of this run that stand in the texts of a document.
#[must_use]
pub fn known_in(document: &Value) -> BTreeSet<String> {
    let mut texts = Vec::new();
    collect(document, &mut texts);
    let (known, here) = (known(), RUN.get());
    let own = known.runs.iter().filter(|(run, _)| Some(*run) == here).map(|(_, own)| own);
    let values = to_hide(&known.lasting.iter().chain(own).collect::<Vec<_>>());
    let stands = |value: &&str| {
        value.chars().count() >= CHARS_MIN && texts.iter().any(|text| text.contains(*value))
    };
    values.into_iter().filter(stands).map(str::to_owned).collect()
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

    use super::{Scope, hide, hide_in_log, know, known_in};
    use crate::secrets::Secrets;

    fn of(value: &str) -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add(value);
        secrets
    }

    #[test]
    fn a_run_hides_its_own_secrets_and_the_log_those_of_all() {
        let said = "first-canary-1 and second-canary-2";
        let outer = Scope::open();
        know(of("first-canary-1"));
        assert_eq!(hide(said), "*** and second-canary-2");
        {
            let _inner = Scope::open();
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
