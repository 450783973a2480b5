//! The queues of notices. Each receiver has its own, with a thread for as long as it is not empty:
//! a slow receiver delays no other, and an idle daemon has no thread for notices.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::courier;
use super::deliver::{PAUSES, Post, daemon_pauses};
use super::preset::Notice;
use super::select::{is_told_by, is_wanted};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::lock::Lock;
use renew_base::sys::exec::SystemExec;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::time::clock::Clock;
use renew_core::answers::is_forge;
use renew_core::config::{Config, Notify, NotifyTarget};
use renew_core::events::{self, Concern, Event, EventLine, EventName};
use renew_core::state::StateDir;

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
    /// The line that was posted last, if it tells of a change.
    last_change: Mutex<Option<EventLine>>,
    clock: Arc<dyn Clock>,
    exec: SystemExec,
    owner: Owner,
}

/// The kind of process that has the outbox.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// It ends soon, so a notice gets three tries.
    Command,
    Daemon,
}

struct Queue {
    config: Arc<Config>,
    waiting: VecDeque<Notice>,
    dropped: usize,
    /// True while a notice is being sent.
    is_sending: bool,
    /// True if a catch-up follows the notices.
    catches_up: bool,
}

/// The next work of a queue's thread.
enum Job {
    /// A notice, and the number of those dropped before it.
    Send(Box<Notice>, usize),
    CatchUp,
}

impl Outbox {
    /// Creates an empty outbox. `clock` times the pauses between tries.
    pub fn new(clock: Arc<dyn Clock>) -> Arc<Outbox> {
        Outbox::of(Owner::Command, clock)
    }

    /// The same for a daemon, which can try a notice for longer.
    pub fn for_daemon(clock: Arc<dyn Clock>) -> Arc<Outbox> {
        Outbox::of(Owner::Daemon, clock)
    }

    fn of(owner: Owner, clock: Arc<dyn Clock>) -> Arc<Outbox> {
        Arc::new(Outbox {
            owner,
            queues: Mutex::default(),
            last_change: Mutex::default(),
            emptied: Condvar::new(),
            clock,
            exec: SystemExec::default(),
        })
    }

    /// Queues a line for the receivers that want it, and returns at once.
    pub fn post(self: &Arc<Self>, config: &Config, line: &EventLine) {
        let mut shared = None;
        let change = line.is(EventName::Changed).then(|| line.clone());
        let before = std::mem::replace(&mut *locked(&self.last_change), change);
        for (index, receiver) in config.notify.iter().enumerate() {
            let is_told = before.as_ref().is_some_and(|change| is_told_by(receiver, change, line));
            if is_wanted(receiver, line) && !is_told {
                let (receiver, line) = (receiver.clone(), line.clone());
                let notice = Notice { receiver, line, config: config.path.clone() };
                self.enqueue(
                    index,
                    shared.get_or_insert_with(|| Arc::new(config.clone())),
                    |queue| {
                        if queue.waiting.len() >= QUEUE_MAX {
                            queue.waiting.pop_front();
                            queue.dropped += 1;
                        }
                        queue.waiting.push_back(notice);
                    },
                );
            }
        }
    }

    /// Has the receivers that keep state brought in step with the host, and returns at once.
    pub fn catch_up(self: &Arc<Self>, config: &Arc<Config>) {
        for (index, receiver) in config.notify.iter().enumerate() {
            // The notices in a queue may change what is due.
            let is_busy =
                courier::keeps_state(receiver) && locked(&self.queues).contains_key(&index);
            if is_busy || courier::is_behind(config, receiver, self.clock.as_ref()) {
                self.enqueue(index, config, |queue| queue.catches_up = true);
            }
        }
    }

    /// The same for the forges, whose own threads find out if anything is due.
    pub fn wake_forges(self: &Arc<Self>, config: &Arc<Config>) {
        for (index, _) in config.notify.iter().enumerate().filter(|(_, it)| is_forge(it)) {
            self.enqueue(index, config, |queue| queue.catches_up = true);
        }
    }

    /// Waits at most `timeout` for the queues, then gives up the rest. For the end of the process.
    pub fn close(&self, timeout: Duration) {
        self.wait(timeout);
        self.exec.cancel.set();
        let mut unsent = Vec::new();
        for (index, queue) in locked(&self.queues).iter_mut() {
            let count = queue.waiting.drain(..).count() + std::mem::take(&mut queue.dropped);
            queue.catches_up = false;
            if let count @ 1.. = count + usize::from(queue.is_sending) {
                unsent.push((*index, Arc::clone(&queue.config), count));
            }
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

    /// Changes the queue of a receiver, and starts its thread if it has none.
    fn enqueue(self: &Arc<Self>, index: usize, config: &Arc<Config>, add: impl FnOnce(&mut Queue)) {
        let (mut queues, config) = (locked(&self.queues), Arc::clone(config));
        if let Some(queue) = queues.get_mut(&index) {
            queue.config = config;
            return add(queue);
        }
        let (outbox, state) = (Arc::clone(self), StateDir::at(&config.state_dir));
        let builder = thread::Builder::new().name(format!("notify {index}"));
        if let Err(cause) = builder.spawn(move || outbox.serve(index, &state)) {
            return log::warn!("notify[{index}]: no thread to send a notice: {cause}");
        }
        let waiting = VecDeque::new();
        let empty = Queue { config, waiting, dropped: 0, is_sending: false, catches_up: false };
        add(queues.entry(index).or_insert(empty));
    }

    fn serve(&self, index: usize, state: &StateDir) {
        let turn = self.take_turn(index, state);
        while let Some((config, job)) = self.next(index) {
            match job {
                Job::Send(notice, dropped) => self.send(&config, index, &notice, dropped),
                // Without the turn, another process is at work on this receiver's state.
                Job::CatchUp if turn.is_none() => {}
                Job::CatchUp => self.send_state(&config, index),
            }
        }
    }

    fn send(&self, config: &Config, index: usize, notice: &Notice, dropped: usize) {
        if dropped > 0 {
            let why = format!("the queue was full; notices dropped: {dropped}");
            self.report(config, index, Some(&why));
        }
        let pauses = self.pauses_for(notice);
        let post = self.post_to(config, &notice.receiver, &pauses);
        let result = courier::deliver(config, &post, notice);
        let EventLine { seq, event, .. } = &notice.line;
        let failure = result
            .err()
            .map(|miss| format!("event {seq} ({event}) was not delivered: {}", miss.why));
        if !self.exec.cancel.is_set() {
            self.report(config, index, failure.as_deref());
        }
    }

    /// Alerts need no long tries, since a catch-up repeats them. A command gets none, since it may
    /// have sent the notice before it failed.
    fn pauses_for(&self, Notice { receiver, line, .. }: &Notice) -> Vec<Duration> {
        let is_command = matches!(receiver.target, NotifyTarget::Command(_));
        if self.owner == Owner::Command || is_command || courier::keeps_state(receiver) {
            return PAUSES.to_vec();
        }
        daemon_pauses((self.clock.now() - line.ts).to_std().unwrap_or_default())
    }

    /// A catch-up has one try, since the next one comes soon. Only the first failure is an event.
    fn send_state(&self, config: &Config, index: usize) {
        let is_behind = |it: &&Notify| courier::is_behind(config, it, self.clock.as_ref());
        let Some(receiver) = config.notify.get(index).filter(is_behind) else { return };
        match courier::catch_up(config, &self.post_to(config, receiver, &[])) {
            Ok(()) => self.report(config, index, None),
            Err(_)
                if events::own_problems(config)
                    .iter()
                    .any(|it| it.concern == Concern::Receiver(index)) => {}
            Err(_) if self.exec.cancel.is_set() => {}
            Err(miss) => {
                let what = match is_forge(receiver) {
                    true => "the forge did not take the status of a commit",
                    false => "it did not take the present alerts",
                };
                self.report(config, index, Some(&format!("{what}: {}", miss.why)))
            }
        }
    }

    fn post_to<'a>(
        &'a self,
        config: &'a Config,
        receiver: &'a Notify,
        pauses: &'a [Duration],
    ) -> Post<'a> {
        Post { pauses, ..Post::new(config, receiver, &self.exec, self.clock.as_ref()) }
    }

    /// Lets an earlier process finish, so that `recovered` does not overtake a retried `failed`.
    fn take_turn(&self, index: usize, state: &StateDir) -> Option<Lock> {
        state.check().ok()?;
        let path = state.root().join("locks").join(format!("notify@{index}"));
        Lock::take(&path, Files::OWN, TURN_TIMEOUT, self.clock.as_ref(), &self.exec.cancel).ok()
    }

    /// Takes the next job, or removes the empty queue.
    fn next(&self, index: usize) -> Option<(Arc<Config>, Job)> {
        let mut queues = locked(&self.queues);
        let queue = queues.get_mut(&index)?;
        let (config, notice) = (Arc::clone(&queue.config), queue.waiting.pop_front());
        queue.is_sending = notice.is_some();
        if let Some(notice) = notice {
            return Some((config, Job::Send(Box::new(notice), std::mem::take(&mut queue.dropped))));
        }
        if std::mem::take(&mut queue.catches_up) {
            return Some((config, Job::CatchUp));
        }
        queues.remove(&index);
        self.emptied.notify_all();
        None
    }

    fn report(&self, config: &Config, receiver: usize, failure: Option<&str>) {
        events::publish(config, self.clock.now(), None, Event::Delivery { receiver, failure });
    }
}
