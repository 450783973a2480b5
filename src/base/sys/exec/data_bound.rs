//! Bounds the memory that a child can allocate for data (`RLIMIT_DATA`). Its address space stays free,
//! since a program in Go reserves far more than it uses.
//!
//! The bound is set from outside, just after the start. That needs no fork, and systemd's filter of
//! `@resources` forbids setrlimit(2) but not prlimit(2).

use std::num::NonZero;
use std::thread::available_parallelism;

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

/// The most that the C library gives a thread's stack where their size has no limit.
const STACK_BYTES: u64 = 8 << 20;
/// The threads that a child may have beside one for each core.
const SPARE_THREADS: u64 = 8;

/// Leaves a `child` room for so many `bytes`, unless renew itself has less. The stacks of its threads
/// count as data although they stay almost untouched, so they come on top.
pub(super) fn set(child: Pid, bytes: u64) -> rustix::io::Result<()> {
    let n_threads = available_parallelism().map_or(1, NonZero::get) as u64 + SPARE_THREADS;
    let stack = getrlimit(Resource::Stack).current.unwrap_or(STACK_BYTES);
    let wanted = stack.saturating_mul(n_threads).saturating_add(bytes);
    let Rlimit { current, maximum } = getrlimit(Resource::Data);
    let current = Some(current.map_or(wanted, |own| own.min(wanted)));
    prlimit(Some(child), Resource::Data, Rlimit { current, maximum }).map(drop)
}
