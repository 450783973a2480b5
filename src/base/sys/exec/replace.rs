//! Replaces this process with another renew. The process id stays, so a supervisor notices nothing.

use std::ffi::{CString, OsStr};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::sys::env;

/// Executes `program` with the arguments and the environment of this process, plus `variables`.
///
/// # Errors
/// Any failure of execve(2). Unlike `std`, this never hands an unknown format to a shell.
pub fn execute(program: &Path, variables: &[(&str, &OsStr)]) -> io::Result<!> {
    let mut all = env::all();
    all.retain(|(name, _)| variables.iter().all(|(new, _)| name != new));
    all.extend(variables.iter().map(|(name, value)| (name.into(), value.into())));
    let mut environment = Vec::new();
    for (name, value) in all {
        environment.push(CString::new([name.as_bytes(), b"=", value.as_bytes()].concat())?);
    }
    let args: Result<Vec<_>, _> =
        std::env::args_os().map(|arg| CString::new(arg.as_bytes())).collect();
    let program = CString::new(program.as_os_str().as_bytes())?;
    nix::unistd::execve(&program, &args?, &environment).map_err(io::Error::from)
}
