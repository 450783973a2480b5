//! The test notice. It takes the way of any other, but passes by the event stream and the queues, so
//! it needs no lock and stores nothing.

use std::{panic, thread};

use super::courier::{Keeps, keeps};
use super::deliver::Post;
use super::preset::Notice;
use super::select::is_for_people;
use renew_base::secrets::hide;
use renew_base::sys::env::hostname;
use renew_base::sys::exec::Exec;
use renew_base::sys::time::clock::Clock;
use renew_core::config::{Config, Notify};
use renew_core::events::{EventLevel, EventLine, EventName};

/// The end of one receiver's test, with words that hold no secret.
pub enum TestResult {
    Delivered(String),
    Failed(String),
    Skipped(&'static str),
}

/// Tests all receivers at once. The results are in the order of `notify`.
pub fn test_receivers(config: &Config, exec: &dyn Exec, clock: &dyn Clock) -> Vec<TestResult> {
    thread::scope(|scope| {
        let mut threads = Vec::new();
        for (index, receiver) in config.notify.iter().enumerate() {
            let post = Post::new(config, receiver, exec, clock);
            threads.push(scope.spawn(move || test(config, index, &post)));
        }
        let ends = threads.into_iter().map(|thread| thread.join());
        ends.map(|end| end.unwrap_or_else(|cause| panic::resume_unwind(cause))).collect()
    })
}

fn test(config: &Config, index: usize, post: &Post<'_>) -> TestResult {
    match keeps(post.receiver) {
        Keeps::Alerts => return TestResult::Skipped("a test would raise a real alert"),
        Keeps::Statuses => return TestResult::Skipped("a forge takes only the status of a commit"),
        Keeps::Nothing => {}
    }
    let notice = Notice {
        receiver: post.receiver.clone(),
        line: line(config, index, post.receiver, post.clock),
        config: config.path.clone(),
    };
    match post.send_once(&notice.message()) {
        Ok(receipt) => TestResult::Delivered(receipt.to_string()),
        Err(miss) => TestResult::Failed(hide(&miss.why)),
    }
}

fn line(config: &Config, index: usize, receiver: &Notify, clock: &dyn Clock) -> EventLine {
    let message = format!("This is a test of notify[{index}].");
    EventLine {
        // A phone shows mere information in silence, which would look like a failed test.
        level: if is_for_people(receiver) { EventLevel::Warn } else { EventLevel::Info },
        reason: "test_notice".to_owned(),
        title: Some("sends a test notice".to_owned()),
        resolution: "nothing needs to be done".to_owned(),
        ..EventLine::new(EventName::Note, &message, config, &hostname(), clock.now())
    }
}
