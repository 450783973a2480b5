//! The helper through which root starts a program as another user. It is renew itself, started
//! again: it leaves root's session, takes on the identity, and becomes the program. Without a
//! controlling terminal, nothing of that user can type into root's shell (ioctl_tty(2), `TIOCSTI`).
//! It reads no configuration.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use crate::sys::disk::files::Files;
use crate::sys::process::identity::Identity;

/// The first argument, by which renew knows that it is the helper.
const FLAG: &str = "--helper-as-user";

/// This very program, also after an upgrade has replaced its file (proc(5)).
pub const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// The arguments of the helper that come before those of `program`.
pub(super) fn arguments(identity: Identity, program: &Path) -> [OsString; 4] {
    [FLAG.into(), identity.uid.to_string().into(), identity.gid.to_string().into(), program.into()]
}

/// Replaces this process with the requested program if `args` (without the program name) are the
/// helper's. Otherwise returns at once.
///
/// # Errors
/// Fails if the program cannot be started as the requested user.
pub fn take_over(mut args: impl Iterator<Item = OsString>) -> io::Result<()> {
    if args.next().is_some_and(|first| first == FLAG) {
        become_program(args)?;
    }
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "the second half of starting a process")]
fn become_program(mut args: impl Iterator<Item = OsString>) -> io::Result<!> {
    let mut id = || args.next()?.to_str()?.parse::<u32>().ok();
    let (Some(uid), Some(gid), Some(program)) = (id(), id(), args.next()) else {
        return Err(io::Error::other(format!("{FLAG} is for renew itself")));
    };
    // While still root: afterwards the other user could trace this process and skip the call.
    rustix::process::setsid()?;
    close_inherited()?;
    let cause = Command::new(&program).args(args).uid(uid).gid(gid).exec();
    Err(io::Error::other(format!("cannot run {} as user {uid}: {cause}", program.display())))
}

/// Closes what renew's caller left open beside the three standard streams: a lock, a log, or the
/// terminal.
pub(super) fn close_inherited() -> io::Result<()> {
    for path in Files::OWN.list(Path::new("/proc/self/fd"))? {
        let number = path.file_name().and_then(|name| name.to_str()?.parse::<i32>().ok());
        if let Some(descriptor @ 3..) = number {
            // The descriptor of the listing itself is closed already.
            let _ = nix::unistd::close(descriptor);
        }
    }
    Ok(())
}
