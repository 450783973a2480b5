//! The listening socket. It is created where only root and its group can reach it, is never taken
//! from a process that still listens, and is removed on drop.

use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketFlags, SocketType};

use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::{Lock, LockError};
use renew_base::sys::disk::trust;

/// Its owner and its group may connect; to connect is to write (unix(7)).
const MODE: u32 = 0o660;

/// The bound control socket.
#[derive(Debug)]
pub struct Socket {
    /// The non-blocking listener.
    pub listener: UnixListener,
    path: PathBuf,
    /// The device and inode of the socket file that this process created.
    file_id: (u64, u64),
    /// Keeps two daemons that start together from treating each other's socket as stale.
    _lock: Lock,
}

impl Socket {
    /// Listens at `path`. A socket that nobody listens on any more is replaced.
    ///
    /// # Errors
    /// `already_running` if another process listens there; `control_socket` for any other failure.
    pub fn listen(path: &Path) -> Result<Socket, Problem> {
        let fail = |what: &str, cause: io::Error| {
            unusable(format!("cannot {what} {}: {cause}", path.display()))
        };
        let dir = path.parent().unwrap_or(Path::new("/"));
        check_folder(dir)?;
        Files::OWN.create_private_dirs(dir).map_err(|cause| fail("make the folder of", cause))?;
        check_folder(dir)?;
        let mut lock_path = path.as_os_str().to_owned();
        lock_path.push(".lock");
        let lock = Lock::try_take(Path::new(&lock_path)).map_err(|error| match error {
            LockError::Busy(holder) => taken(path, &format!("locked by {holder}")),
            LockError::Io(..) => unusable(error.to_string()),
        })?;
        remove_stale(path)?;
        let listener = UnixListener::bind(path).map_err(|cause| fail("listen on", cause))?;
        let file_id = set_up(&listener, dir, path).map_err(|cause| fail("set up", cause))?;
        Ok(Socket { listener, path: path.to_owned(), file_id, _lock: lock })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let found = fs::symlink_metadata(&self.path).map(|meta| (meta.dev(), meta.ino())).ok();
        if found == Some(self.file_id) {
            // If this fails, the next start replaces the stale socket.
            let _ = Files::OWN.remove(&self.path);
        }
    }
}

/// Sets the group and mode of a new socket, and returns its device and inode.
fn set_up(listener: &UnixListener, dir: &Path, path: &Path) -> io::Result<(u64, u64)> {
    // The group of the folder may connect.
    Files::OWN.copy_group(dir, path)?;
    Files::OWN.set_mode(path, MODE)?;
    listener.set_nonblocking(true)?;
    let meta = fs::symlink_metadata(path)?;
    Ok((meta.dev(), meta.ino()))
}

/// Refuses a folder in which somebody else could put another socket.
fn check_folder(dir: &Path) -> Result<(), Problem> {
    trust::check_before_making(dir).map_err(|distrust| {
        let message = format!("{} {}", dir.display(), distrust.why);
        let resolution = distrust.fix.unwrap_or_else(|| "name another control.socket".to_owned());
        Problem::setup(Cause::ControlSocket, message, resolution)
    })
}

/// Removes a socket that nobody listens on.
fn remove_stale(path: &Path) -> Result<(), Problem> {
    match fs::symlink_metadata(path) {
        Err(cause) if cause.kind() == io::ErrorKind::NotFound => return Ok(()),
        Ok(meta) if meta.file_type().is_socket() => {}
        Ok(_) => {
            let message = format!("{} is there, and is not a socket", path.display());
            let resolution = "move it away, or name another control.socket";
            return Err(Problem::setup(Cause::ControlSocket, message, resolution));
        }
        Err(cause) => return Err(unusable(format!("cannot look at {}: {cause}", path.display()))),
    }
    match try_connect(path) {
        Ok(()) => Err(taken(path, "the socket is in use")),
        Err(cause) if cause.kind() == io::ErrorKind::ConnectionRefused => {
            log::info!("{} is the socket of a daemon that is gone: replaced", path.display());
            Files::OWN
                .remove(path)
                .map_err(|cause| unusable(format!("cannot remove {}: {cause}", path.display())))
        }
        // The backlog is full or access is denied, so the socket counts as in use.
        Err(cause) => Err(taken(path, &cause.to_string())),
    }
}

/// Connects without blocking: with a full backlog, connect(2) could otherwise wait forever.
fn try_connect(path: &Path) -> io::Result<()> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    Ok(net::connect(&socket, &SocketAddrUnix::new(path)?)?)
}

fn taken(path: &Path, why: &str) -> Problem {
    Problem::setup(
        Cause::AlreadyRunning,
        format!("another renew listens on {} ({why})", path.display()),
        "stop that one first, or name another control.socket and state_dir",
    )
}

fn unusable(message: String) -> Problem {
    let resolution = "name another control.socket, or make its folder usable";
    Problem::setup(Cause::ControlSocket, message, resolution)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::net::UnixListener;

    use super::Socket;

    #[test]
    fn a_live_one_is_never_taken_and_a_stale_one_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("renew.sock");
        let first = Socket::listen(&path).unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode, 0o660);
        assert_eq!(Socket::listen(&path).unwrap_err().cause.key(), "already_running");
        drop(first);
        assert!(!path.exists());

        // One without a lock, such as another program's.
        let stranger = UnixListener::bind(&path).unwrap();
        assert_eq!(Socket::listen(&path).unwrap_err().cause.key(), "already_running");
        // One that takes no call until its queue is full.
        rustix::net::listen(&stranger, 0).unwrap();
        let callers: Vec<_> =
            std::iter::from_fn(|| super::try_connect(&path).ok()).take(64).collect();
        assert!(callers.len() < 64);
        assert_eq!(Socket::listen(&path).unwrap_err().cause.key(), "already_running");
        drop(stranger);
        assert!(path.exists(), "stale");
        let second = Socket::listen(&path).unwrap();
        // Somebody puts another one in its place: that one is not ours to remove.
        fs::remove_file(&path).unwrap();
        let _stranger = UnixListener::bind(&path).unwrap();
        drop(second);
        assert!(path.exists());
    }

    #[test]
    fn a_file_that_is_no_socket_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("renew.sock");
        fs::write(&path, "precious").unwrap();
        let problem = Socket::listen(&path).unwrap_err();
        assert!(problem.message.contains("is not a socket"), "{problem}");
        assert_eq!(fs::read(&path).unwrap(), b"precious");
        let below = path.join("renew.sock");
        assert_eq!(Socket::listen(&below).unwrap_err().cause.key(), "control_socket");
    }
}
