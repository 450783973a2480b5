//! A child that runs for long, attended by a thread of its own while its owner does other work.

use std::io;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use super::{Cancel, Done, ExecError, Job, SystemExec};
use crate::sys::threads::mutex::locked;

/// The most output that waits for a reader. Older lines are dropped.
const UNREAD_BYTES_MAX: usize = 64 << 10;

/// A running child. Dropping it ends the child.
pub struct Background {
    cancel: Cancel,
    unread: Arc<Mutex<Vec<u8>>>,
    result: Receiver<Result<Done, ExecError>>,
    thread: Option<JoinHandle<()>>,
}

impl Background {
    /// Starts a job.
    ///
    /// # Errors
    /// Fails if there is no thread for it.
    pub fn start(job: Job) -> io::Result<Background> {
        let (exec, unread) = (SystemExec::default(), Arc::<Mutex<Vec<u8>>>::default());
        let (cancel, written, (send, result)) = (exec.cancel.clone(), unread.clone(), channel());
        let thread = thread::Builder::new().spawn(move || {
            let done = exec.run_and_tell(&job, &|news| append(&mut locked(&written), news));
            // Nobody listens any more if the child was ended by a drop.
            let _ = send.send(done);
        })?;
        Ok(Background { cancel, unread, result, thread: Some(thread) })
    }

    /// The whole lines of standard error since the last call.
    pub fn take_lines(&self) -> String {
        let mut unread = locked(&self.unread);
        let end = unread.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
        String::from_utf8_lossy(unread.drain(..end).as_slice()).into_owned()
    }

    /// The result, once the child has ended.
    pub fn poll(&self) -> Option<Result<Done, ExecError>> {
        match self.result.try_recv() {
            Ok(done) => Some(done),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Disconnected) => Some(Err(ExecError::Cancelled)),
        }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.cancel.set();
        self.thread.take().map(JoinHandle::join);
    }
}

fn append(unread: &mut Vec<u8>, news: &[u8]) {
    unread.extend_from_slice(news);
    if unread.len() > UNREAD_BYTES_MAX {
        // A cut within a line could leave a piece of a secret that is no longer recognised.
        let last_break = unread.iter().rposition(|byte| *byte == b'\n');
        unread.drain(..last_break.map_or(unread.len(), |last| last + 1));
    }
}
