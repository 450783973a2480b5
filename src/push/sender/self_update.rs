//! Orders a host to update renew, and follows the update across restarts to the end of its trial.

use std::time::Duration;

use semver::Version;
use serde::Deserialize;

use super::upkeep::FleetMember;
use crate::push::protocol::{HostHealth, UpdateAnswer, UpdateRequest};
use renew_base::problem::{Cause, Problem};
use renew_base::sys::time::clock::{Clock, SystemClock};

const ASK_PAUSE: Duration = Duration::from_secs(1);
/// An hour for a build, an hour for the trial, and some slack.
const UPDATE_TIMEOUT: Duration = Duration::from_mins(130);

/// The end of an ordered update.
#[derive(Debug, Clone)]
pub enum UpdateEnd {
    /// This version has passed its trial.
    Updated(Version),
    /// There is no version above this one.
    Current(Version),
    /// The new version failed, and the one before runs.
    Returned(Problem),
    /// The host stopped answering.
    Silent(Problem),
    /// The host installed nothing.
    Refused(Problem),
}

impl UpdateEnd {
    /// The public name.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Updated(_) => "updated",
            Self::Current(_) => "current",
            Self::Returned(_) => "returned",
            Self::Silent(_) => "silent",
            Self::Refused(_) => "refused",
        }
    }

    /// The version that the host has reached.
    ///
    /// # Errors
    /// The reason why it has not reached the highest one.
    pub fn version(&self) -> Result<&Version, &Problem> {
        match self {
            Self::Updated(version) | Self::Current(version) => Ok(version),
            Self::Returned(problem) | Self::Silent(problem) | Self::Refused(problem) => {
                Err(problem)
            }
        }
    }
}

/// Updates a host. It is given up after `patience` without an answer.
pub fn carry_out(host: FleetMember<'_>, patience: Duration) -> UpdateEnd {
    let request = UpdateRequest { confirm: true };
    let sent = host.connect().and_then(|mut link| link.post_json("/v1/update-self", "", &request));
    let answer = match sent {
        Ok(answer) => answer,
        Err(problem) => return UpdateEnd::Silent(problem),
    };
    match (answer.status, UpdateAnswer::deserialize(&answer.document)) {
        (200, Ok(UpdateAnswer { version })) => UpdateEnd::Current(version),
        (202, Ok(UpdateAnswer { version })) => follow(host, &version, patience),
        _ => UpdateEnd::Refused(answer.refusal()),
    }
}

fn follow(host: FleetMember<'_>, version: &Version, patience: Duration) -> UpdateEnd {
    log::info!("{}: updating to renew {version}; its trial takes at least a minute", host.name);
    let (clock, mut heard_at) = (SystemClock::default(), Duration::ZERO);
    while clock.monotonic() < UPDATE_TIMEOUT {
        clock.sleep(ASK_PAUSE);
        let health = host.connect().and_then(|mut link| link.get("/v1/health", "")?.success());
        match health.map(|health| judge(health, version)) {
            Ok(Some(end)) => return end,
            Ok(None) => heard_at = clock.monotonic(),
            Err(_) if clock.monotonic() >= heard_at.saturating_add(patience) => break,
            Err(_) => {}
        }
    }
    UpdateEnd::Silent(Problem::engine(
        Cause::NoAnswer,
        format!("the host has not said how its update to renew {version} went"),
        "it returns by itself if the trial fails; see `renew status` there",
    ))
}

/// Returns `None` while the update is in progress.
fn judge(health: HostHealth, version: &Version) -> Option<UpdateEnd> {
    let (status, runs_it) = (health.self_update?, health.version == version.to_string());
    if let Some(bad) = status.bad.iter().find(|bad| bad.binary.version == *version) {
        return (!runs_it).then(|| UpdateEnd::Returned(bad.problem()));
    }
    if status.trial.is_some() || status.search.ordered.is_some() {
        return None;
    }
    if runs_it {
        return Some(UpdateEnd::Updated(version.clone()));
    }
    Some(UpdateEnd::Refused(status.search.error.map_or_else(
        || Problem::setup(Cause::Busy, "the update was called off", "see `renew status` there"),
        |error| Problem::setup(Cause::from_key(&error.reason), error.message, error.resolution),
    )))
}
