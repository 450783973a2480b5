//! The worker threads. Each works on one run until it ends or has to wait; a panic ends only that
//! run.

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread;

use super::orders::Order;
use renew_base::sys::threads::doorbell::Doorbell;
use renew_base::sys::threads::mutex::locked;
use renew_base::sys::threads::stop::Stop;
use renew_core::config::Config;
use renew_core::decide::timing::scheduler::{Request, Trigger, Wakeup};
use renew_reconcile::{Report, Restart};

/// A run of one service.
#[derive(Debug, Clone)]
pub struct RunJob {
    /// The name of the service.
    pub service: String,
    /// The id of the run.
    pub run: String,
    /// An operator's order that is carried out first.
    pub order: Option<Order>,
    /// What else has asked for a run, and gets it even if the order leads to none.
    pub beside_order: Option<Trigger>,
    /// Who has asked for the run on a page, in words. It outlasts a restart of the run.
    pub attribution: Option<String>,
    /// The configuration of the run.
    pub config: Arc<Config>,
    /// The event that caused the run.
    pub trigger: Trigger,
    /// Allows or forbids a restart if the fetch brings a new configuration.
    pub restart: Restart,
    /// Set once any run with this configuration has fetched a new one.
    pub moved: Arc<AtomicBool>,
    /// The handle that stops the run.
    pub stop: Stop,
    /// Wakes the run while it is parked.
    pub doorbell: Doorbell,
    /// Set when the engine reports a fault of the service, before the run or during it.
    pub fault: Arc<AtomicBool>,
    /// The request that the run serves.
    pub request: Option<Request>,
}

/// A run that waits without a thread. It keeps its lock until it ends or is dropped.
pub trait ParkedRun: Debug + Send {
    /// Continues the run until it ends or has to wait again.
    fn resume(self: Box<Self>) -> JobResult;
}

/// One turn of a run on a worker.
enum Turn {
    First(Box<RunJob>),
    Later(Box<dyn ParkedRun>),
}

/// The result of one turn of a job.
#[derive(Debug)]
pub enum JobResult {
    /// The run has to wait.
    Parked(Wakeup, Box<dyn ParkedRun>),
    /// The run finished with this report.
    Done(Report),
    /// The job was only an order, which no run has followed.
    NoRun,
    /// The run fetched a new configuration file, which is in place now.
    ConfigMoved,
    /// The run found other stack folders than its configuration has.
    FoldersChanged,
    /// The run panicked with this message.
    Panicked(String),
}

/// A finished turn of a job.
#[derive(Debug)]
pub struct Ended {
    /// The name of the service.
    pub service: String,
    /// The result.
    pub outcome: JobResult,
}

/// The function that carries out a job.
pub type JobRunner = dyn Fn(&RunJob) -> JobResult + Send + Sync;

/// Worker threads that take jobs from one queue.
pub struct WorkerPool {
    jobs: SyncSender<(String, Turn)>,
    queue: Arc<Mutex<Receiver<(String, Turn)>>>,
    work: Arc<JobRunner>,
    size: usize,
}

/// Capacity of the queue. The scheduler never starts more jobs than there are workers.
const QUEUE_MAX: usize = 256;

impl WorkerPool {
    /// A pool without a worker.
    pub fn new(work: Arc<JobRunner>) -> WorkerPool {
        let (jobs, queue) = sync_channel(QUEUE_MAX);
        WorkerPool { jobs, queue: Arc::new(Mutex::new(queue)), work, size: 0 }
    }

    /// Starts workers until there are at least `size`. They send each finished job to `results`.
    ///
    /// # Errors
    /// Fails if a thread cannot be started.
    pub fn grow<T: From<Ended> + Send + 'static>(
        &mut self,
        size: usize,
        results: &SyncSender<T>,
    ) -> std::io::Result<()> {
        while self.size < size {
            let (queue, work, results) =
                (Arc::clone(&self.queue), Arc::clone(&self.work), results.clone());
            let builder = thread::Builder::new().name(format!("worker {}", self.size + 1));
            builder.spawn(move || serve(&queue, work.as_ref(), &results))?;
            self.size += 1;
        }
        Ok(())
    }

    /// The number of workers.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Hands a job to the next worker that is free.
    pub fn run(&self, job: RunJob) {
        self.send(job.service.clone(), Turn::First(Box::new(job)));
    }

    /// Hands the parked run of a service to the next worker that is free.
    pub fn resume(&self, service: String, run: Box<dyn ParkedRun>) {
        self.send(service, Turn::Later(run));
    }

    fn send(&self, service: String, turn: Turn) {
        // This should never fail: the queue has room for all jobs, and the pool owns its receiver.
        if self.jobs.try_send((service, turn)).is_err() {
            log::error!("a run was lost: more were begun than there are workers");
        }
    }
}

fn serve<T: From<Ended>>(
    queue: &Mutex<Receiver<(String, Turn)>>,
    work: &JobRunner,
    results: &SyncSender<T>,
) {
    loop {
        let next = locked(queue).recv();
        let Ok((service, turn)) = next else { return };
        let take_turn = || match turn {
            Turn::First(job) => work(&job),
            Turn::Later(run) => run.resume(),
        };
        let outcome = catch_unwind(AssertUnwindSafe(take_turn))
            .unwrap_or_else(|panic| JobResult::Panicked(panic_message(panic.as_ref())));
        if results.send(Ended { service, outcome }.into()).is_err() {
            return;
        }
    }
}

/// The message of a panic.
pub(super) fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "panic".to_owned())
}
