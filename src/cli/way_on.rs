//! Five commands let a service go on, each after another kind of stop. Whoever types one of them hears
//! which of the others the service needs: from the sync that ends `retry` and `follow`, and otherwise from here.

use super::command::{Args, JSON};
use super::screen::Screen;
use super::{load, output};
use crate::config::ConfigFile;
use crate::decide::outcome::{Gate, Outcome};
use crate::problem::{Cause, Problem};
use crate::state::StoredKey::Known;
use crate::state::{History, StateDir, pause};
use crate::sys::clock::{Clock, SystemClock};

/// What keeps a service from following git, until a person ends it.
#[derive(Clone, Copy, PartialEq)]
pub enum Standstill {
    Pause,
    Hold,
    Failure,
    Approval,
    Refusal,
}

impl Standstill {
    /// Names the command that ends it.
    fn advice(self, name: &str) -> String {
        let advice = match self {
            Standstill::Pause => format!("is paused: nothing is done until `renew resume {name}`"),
            Standstill::Hold => format!("is held by a rollback: `renew follow {name}` ends that"),
            Standstill::Failure => {
                format!("has a failed change: `renew retry {name}` tries it again")
            }
            Standstill::Approval => format!("waits for approval: `renew approve {name}` gives it"),
            Standstill::Refusal => format!(
                "has a refused change: `renew plan {name}` says why, and `renew accept {name}` allows it"
            ),
        };
        format!("  -> {name} {advice}")
    }

    /// Lists those of a service, as its last run has left it.
    ///
    /// # Errors
    /// Fails if the state cannot be read.
    fn of(state: &StateDir, name: &str) -> Result<Vec<Standstill>, Problem> {
        let record = state.record(name)?;
        let pause = pause::active(state, name, SystemClock::default().now())?;
        let mut found = Vec::from_iter(pause.map(|_| Standstill::Pause));
        found.extend(record.hold.as_ref().map(|_| Standstill::Hold));
        found.extend(record.approvals.request.as_ref().map(|_| Standstill::Approval));
        // A history that is damaged must not stop the command.
        let Ok(History { last: Some(last), .. }) = History::read(state, name) else {
            return Ok(found);
        };
        let cause = last.error.map(|error| Cause::from_key(&error.reason));
        let has_failed = last.result == Known(Outcome::RolledBack)
            || matches!(cause, Some(Cause::Quarantined | Cause::RetriedLater));
        if has_failed && !record.quarantine.is_empty() {
            found.push(Standstill::Failure);
        }
        let is_refused =
            last.result == Known(Outcome::Refused) && last.gate != Known(Gate::Refused);
        if is_refused && cause.is_none() && record.accepted.is_empty() {
            found.push(Standstill::Refusal);
        }
        Ok(found)
    }
}

/// Follows up on a command that ends the `typed` kind, and has this exit `code`. Returns the exit code.
pub fn name_others(file: Option<&ConfigFile>, args: &Args, typed: Standstill, code: u8) -> u8 {
    if code != 0 || args.has(JSON) {
        return code;
    }
    let Ok(usable) = load::load(file) else { return code };
    let state = StateDir::at(&usable.config.state_dir);
    let mut lines = Vec::new();
    for name in args.operands.iter().filter(|word| usable.config.service(word).is_some()) {
        let others = Standstill::of(&state, name).into_iter().flatten().filter(|it| *it != typed);
        lines.extend(others.map(|other| other.advice(name)));
    }
    output::print_text(&Screen::unwrapped_in_pipes().say(&lines), Vec::new())
}
