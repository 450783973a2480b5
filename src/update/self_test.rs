//! Tries a new binary as a child, with commands that change nothing.

use std::io::ErrorKind;
use std::path::Path;

use semver::Version;

use super::process::renew_job;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::hide;
use renew_base::sys::exec::helper::OWN_EXECUTABLE;
use renew_base::sys::exec::{Exec, ExecError, Exit, Job};
use renew_base::text::sanitize::one_line;
use renew_core::config::{self, ConfigFile};

/// Returns the fault of a binary that does not run, is not `version`, or rejects the configuration.
/// Fails if the test says nothing about the binary.
pub fn find_fault(
    binary: &Path,
    version: &Version,
    config: &Path,
    exec: &dyn Exec,
) -> Result<Option<String>, Problem> {
    match ask(&renew_job(binary).arg("--version"), exec)? {
        Ok(name) if name == format!("renew {version}") => {}
        Ok(name) => return Ok(Some(format!("it calls itself `{name:.100}`"))),
        Err(why) => return Ok(Some(format!("it does not run: {why}"))),
    }
    let validate = |program| renew_job(program).arg("--config").arg(config).arg("validate");
    let Err(why) = ask(&validate(binary), exec)? else { return Ok(None) };
    if config::load(&ConfigFile::named(config)).is_err() {
        let message = format!("renew {version} cannot be tested: the configuration does not load");
        return Err(Problem::setup(Cause::Config, message, "`renew validate` says what is wrong"));
    }
    // `validate` also fails for a missing compose file, whichever version is asked.
    let is_new = ask(&validate(Path::new(OWN_EXECUTABLE)), exec)?.is_ok();
    Ok(is_new.then(|| format!("it rejects the configuration: {why}")))
}

/// Returns the output of a child, or the way in which it failed.
fn ask(job: &Job, exec: &dyn Exec) -> Result<Result<String, String>, Problem> {
    let passing = [ErrorKind::ExecutableFileBusy, ErrorKind::OutOfMemory, ErrorKind::WouldBlock];
    let done = match exec.run(job) {
        Ok(done) => done,
        Err(ExecError::Cancelled) => return Err(Problem::interrupted()),
        Err(ExecError::Io(_, cause)) if passing.contains(&cause.kind()) => {
            let message = format!("cannot start the self-test: {cause}");
            return Err(Problem::setup(Cause::Threads, message, "try again"));
        }
        Err(error) => return Ok(Err(error.to_string())),
    };
    let text = format!("{}\n{}", done.complaint(), done.text());
    let line = text.lines().find(|line| !line.is_empty() && !line.ends_with(':'));
    // A value that `validate` quotes may be a token.
    let said = one_line(&hide(line.and_then(|line| line.split('"').next()).unwrap_or_default()));
    Ok(match done.exit {
        Exit::Code(0) => Ok(one_line(done.text().trim())),
        Exit::Code(code) if said.is_empty() => Err(format!("exit {code}")),
        Exit::Code(code) => Err(format!("exit {code}, {said:.200}")),
        Exit::Signal(signal) => Err(format!("signal {signal}")),
    })
}
