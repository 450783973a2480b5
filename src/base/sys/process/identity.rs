//! Another user's identity, and how root takes it on. A program gets it from `exec::helper`;
//! renew's own work on files gets it on a thread that ends with the work. No thread ever goes back
//! to being root.

use std::os::unix::fs::MetadataExt;
use std::{io, thread};

use rustix::thread::{Gid, Uid, set_thread_groups, set_thread_res_gid, set_thread_res_uid};

/// A user and their primary group. No supplementary groups are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// User id.
    pub uid: u32,
    /// Primary group id.
    pub gid: u32,
}

impl Identity {
    /// The user that owns nothing (base-passwd of Debian).
    pub const NOBODY: Identity = Identity { uid: 65534, gid: 65534 };

    /// The identity of a file's owner. A user without an account gets the file's group, but never
    /// root's.
    pub fn of_owner(meta: &std::fs::Metadata) -> Identity {
        let gid = match (crate::sys::env::account(meta.uid()), meta.gid()) {
            (Some(account), _) => account.gid,
            (None, 0) => Identity::NOBODY.gid,
            (None, gid) => gid,
        };
        Identity { uid: meta.uid(), gid }
    }

    /// Does some work with this user's rights and no others, so the kernel refuses whatever it
    /// would refuse them.
    ///
    /// Linux keeps credentials for each thread (credentials(7)). Only the effective ids change:
    /// with root as its real and saved user, the thread cannot be signalled or traced by the other
    /// (kill(2), ptrace(2)).
    pub(in crate::sys) fn work<T: Send>(
        self,
        work: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        thread::scope(|threads| {
            let helper = thread::Builder::new().spawn_scoped(threads, || {
                set_thread_groups(&[])?;
                set_thread_res_gid(Gid::ROOT, Gid::from_raw(self.gid), Gid::ROOT)?;
                set_thread_res_uid(Uid::ROOT, Uid::from_raw(self.uid), Uid::ROOT)?;
                work()
            })?;
            helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}
