//! Checks the files of the receivers of notices, and describes the heartbeat. Sends nothing.

use std::time::Duration;

use super::finding::{Finding, Host};
use renew_base::problem::{Cause, Problem};
use renew_core::config::NotifyTarget;
use renew_core::config::sections::notify::{HeaderSource, read_secret};
use renew_core::config::value::duration::show;

/// The time by which a beat can be late: its tries. Uptime Kuma allows one second.
const BEAT_SLACK: Duration = Duration::from_secs(60);

/// Fails for each file that a receiver needs and cannot read.
pub(super) fn check(Host { config, .. }: Host<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, receiver) in config.notify.iter().enumerate() {
        let mut files = Vec::new();
        if let NotifyTarget::UrlFile(path) = &receiver.target {
            files.push(path);
        }
        for (_, source) in &receiver.headers {
            if let HeaderSource::File(path) = source {
                files.push(path);
            }
        }
        for why in files.into_iter().filter_map(|path| read_secret(path).err()) {
            let message = format!("notify[{index}] gets no notice: {why}");
            let problem = Problem::setup(Cause::NotifyAddress, message, "correct that file");
            findings.push(Finding::fail("notify", problem));
        }
    }
    findings.extend(config.heartbeat.as_ref().map(|beat| {
        let (every, least) = (show(beat.interval), show(beat.interval + BEAT_SLACK));
        let message =
            format!("sent every {every}; give its monitor an interval of {least} or more");
        Finding::ok("heartbeat", message)
    }));
    findings
}
