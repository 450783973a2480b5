//! The bounds within which compose reads a commit. Ten lines of nested YAML aliases, or of variables that
//! double each other, would otherwise take all the memory of an unattended host.

use renew_base::problem::{Cause, Problem, foreign};
use renew_base::sys::exec::{Done, ExecError};
use renew_base::sys::process::pipes::STDOUT_BYTES_MAX;

/// A file of 1 MiB with a thousand compose services takes less than half of this.
pub(super) const DATA_BYTES: u64 = 512 << 20;

/// The refusal of files for which compose has exceeded a bound.
pub(super) fn exceeded(result: &Result<Done, ExecError>) -> Option<Problem> {
    let mut resolution =
        "look for YAML aliases or variables that multiply each other, or split the stack"
            .to_owned();
    let message = match result {
        Ok(done) if !done.ok() && foreign::compose::was_aborted(&done.complaint()) => {
            format!(
                "compose ran out of memory while it read the files; it may take {} MiB",
                DATA_BYTES >> 20
            )
        }
        Err(ExecError::Deadline(_, limit, _)) => {
            resolution += "; if the host was only overloaded, the next run passes";
            format!("compose has not read the files within {} s", limit.as_secs())
        }
        Err(ExecError::TooMuchOutput(_)) => {
            format!(
                "compose makes a model of more than {} MiB of the files",
                STDOUT_BYTES_MAX >> 20
            )
        }
        Ok(_) | Err(_) => return None,
    };
    Some(Problem::setup(Cause::InputTooLarge, message, resolution))
}
