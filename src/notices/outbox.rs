//! The queues of notices. Each receiver has its own, with a thread for as long as it is not empty:
//! a slow receiver delays no other, and an idle daemon has no thread for notices.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::deliver::deliver;
use super::preset::Notice;
use super::select::is_wanted;
use crate::config::{Config, NotifyKind};
use crate::events::{self, Event, EventLine};
use crate::state::{StateDir, pushed};
use crate::sys::clock::Clock;
use crate::sys::exec::SystemExec;
use crate::sys::files::Files;
use crate::sys::lock::Lock;
use crate::sys::mutex::locked;

/// The most notices that wait for one receiver. Beyond it, the oldest are dropped.
const QUEUE_MAX: usize = 100;
/// Time to wait for another process that sends to the same receiver: its pauses between tries.
const TURN_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that commands get to end after they were cancelled.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);

/// The notices of this process that have not been sent yet.
pub struct Outbox {
    /// The queues that have a thread, by the position of their receiver in `notify`.
    queues: Mutex<BTreeMap<usize, Queue>>,
    emptied: Condvar,
    clock: Arc<dyn Clock>,
    exec: SystemExec,
}

struct Queue {
    config: Arc<Config>,
    waiting: VecDeque<Notice>,
    dropped: usize,
}

impl Outbox {
    /// Creates an empty outbox. `clock` times the pauses between tries.
    pub fn new(clock: Arc<dyn Clock>) -> Arc<Outbox> {
        Arc::new(Outbox {
            queues: Mutex::default(),
            emptied: Condvar::new(),
            clock,
            exec: SystemExec::default(),
        })
    }

    /// Queues a line for the receivers that want it, and returns at once.
    pub fn post(self: &Arc<Self>, config: &Config, line: &EventLine) {
        let mut shared = None;
        for (index, receiver) in config.notify.iter().enumerate() {
            if is_wanted(receiver, line) {
                let context = status_context(config, line);
                let (receiver, line) = (receiver.clone(), line.clone());
                let notice = Notice { receiver, line, context, config: config.path.clone() };
                self.enqueue(index, notice, shared.get_or_insert_with(|| Arc::new(config.clone())));
            }
        }
    }

    /// Waits at most `timeout` for the queues, then gives up the rest. For the end of the process.
    pub fn close(&self, timeout: Duration) {
        self.wait(timeout);
        self.exec.cancel.set();
        let mut unsent = Vec::new();
        for (index, queue) in locked(&self.queues).iter_mut() {
            let count = queue.waiting.drain(..).count() + std::mem::take(&mut queue.dropped) + 1;
            unsent.push((*index, Arc::clone(&queue.config), count));
        }
        for (index, config, count) in unsent {
            let why = format!("renew ended with notices unconfirmed: {count}");
            self.report(&config, index, Some(&why));
        }
        self.wait(CANCEL_TIMEOUT);
    }

    fn wait(&self, timeout: Duration) {
        let waited =
            self.emptied.wait_timeout_while(locked(&self.queues), timeout, |all| !all.is_empty());
        drop(waited.unwrap_or_else(PoisonError::into_inner));
    }

    fn enqueue(self: &Arc<Self>, index: usize, notice: Notice, config: &Arc<Config>) {
        let (mut queues, config) = (locked(&self.queues), Arc::clone(config));
        if let Some(queue) = queues.get_mut(&index) {
            if queue.waiting.len() >= QUEUE_MAX {
                queue.waiting.pop_front();
                queue.dropped += 1;
            }
            queue.config = config;
            return queue.waiting.push_back(notice);
        }
        let (outbox, state) = (Arc::clone(self), StateDir::at(&config.state_dir));
        match thread::Builder::new()
            .name(format!("notify {index}"))
            .spawn(move || outbox.serve(index, &state))
        {
            Ok(_) => {
                drop(queues.insert(index, Queue { config, waiting: [notice].into(), dropped: 0 }))
            }
            Err(cause) => log::warn!("notify[{index}]: no thread to send a notice: {cause}"),
        }
    }

    fn serve(&self, index: usize, state: &StateDir) {
        let _turn = self.take_turn(index, state);
        while let Some((config, notice, dropped)) = self.next(index) {
            if dropped > 0 {
                let why = format!("the queue was full; notices dropped: {dropped}");
                self.report(&config, index, Some(&why));
            }
            if !notice.has_content() || is_unknown_to_forge(&notice, state) {
                continue;
            }
            let dir = config.path.parent().unwrap_or(Path::new("/"));
            let EventLine { seq, event, .. } = &notice.line;
            let failure = deliver(&notice, dir, &self.exec, self.clock.as_ref())
                .err()
                .map(|why| format!("event {seq} ({event}) was not delivered: {why}"));
            if !self.exec.cancel.is_set() {
                self.report(&config, index, failure.as_deref());
            }
        }
    }

    /// Lets an earlier process finish, so that `recovered` does not overtake a retried `failed`.
    fn take_turn(&self, index: usize, state: &StateDir) -> Option<Lock> {
        state.check().ok()?;
        let path = state.root().join("locks").join(format!("notify@{index}"));
        Lock::take(&path, Files::OWN, TURN_TIMEOUT, (self.clock.as_ref(), &self.exec.cancel)).ok()
    }

    /// Takes the next notice and the number of those dropped before it, or removes the empty queue.
    fn next(&self, index: usize) -> Option<(Arc<Config>, Notice, usize)> {
        let mut queues = locked(&self.queues);
        let queue = queues.get_mut(&index)?;
        if let Some(notice) = queue.waiting.pop_front() {
            return Some((Arc::clone(&queue.config), notice, std::mem::take(&mut queue.dropped)));
        }
        queues.remove(&index);
        self.emptied.notify_all();
        None
    }

    fn report(&self, config: &Config, receiver: usize, failure: Option<&str>) {
        events::publish(config, self.clock.now(), None, Event::Delivery { receiver, failure });
    }
}

/// Returns true for the status of a commit that came by `renew push`, which a forge would reject.
fn is_unknown_to_forge(notice: &Notice, state: &StateDir) -> bool {
    matches!(notice.receiver.kind, NotifyKind::Github | NotifyKind::Gitea | NotifyKind::Gitlab)
        && matches!(pushed::load(state), Ok(Some(push))
            if !push.in_branch && notice.line.commit.as_ref() == Some(&push.commit))
}

/// Several services get a status each, or one's success would hide another's failure.
fn status_context(config: &Config, line: &EventLine) -> String {
    match line.service.as_ref().filter(|_| config.here().count() > 1) {
        Some(service) => format!("renew/{}/{service}", line.host),
        None => format!("renew/{}", line.host),
    }
}
