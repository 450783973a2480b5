//! The words in which renew says whether a compose service matches git, and whether it works.

use super::effective_version::Why;
use super::next_command::NextCommand;
use crate::decide::named::named_enum;

named_enum! {
    /// A compose service against the newest commit. Of several, the first one stands for all.
    #[derive(Default, PartialOrd, Ord)]
    pub enum AgainstGit {
        /// A run is changing it.
        Deploying = "deploying",
        /// Git's version has failed, or cannot be deployed.
        Failed = "failed",
        /// Git's version waits.
        Waiting = "waiting",
        /// No run has compared it with that commit yet.
        #[default]
        NotCompared = "not_compared",
        /// It is as git declares, and was verified.
        Matches = "matches",
    }
}

named_enum! {
    /// What the engine shows of a compose service. Of several, the first one stands for all.
    #[derive(Default, PartialOrd, Ord)]
    pub enum Health {
        /// It should run, and does not.
        Down = "down",
        /// Docker starts it again and again.
        Crashing = "crashing",
        /// Its health check fails, or some of its containers do.
        Unhealthy = "unhealthy",
        /// The engine has not answered.
        #[default]
        Unknown = "unknown",
        /// Its health check has no result yet.
        Starting = "starting",
        /// A person or a tool has stopped it, or git declares no container.
        Stopped = "stopped",
        /// It runs, and has no health check.
        Running = "running",
        /// It passes its health check.
        Healthy = "healthy",
        /// It is a one-shot that has succeeded.
        Finished = "finished",
        /// It is a [job](jobs.md), whose results are listed apart.
        Scheduled = "scheduled",
    }
}

named_enum! {
    /// What git's version waits for.
    pub enum WaitsFor {
        /// `renew approve`.
        Approval = "approval",
        /// `renew accept`.
        Accept = "accept",
        /// `renew follow`.
        Follow = "follow",
        /// `renew resume`.
        Resume = "resume",
        /// A build by hand.
        Build = "build",
        /// A recreate by hand, since `recreate_on` leaves the change out.
        Recreate = "recreate",
        /// Another `mode` than `observe`.
        Mode = "mode",
        /// A person who has stopped or frozen the container.
        Start = "start",
        /// A person, who has to remove or change [another writer of its data](rules/ordering.md#one-writer).
        Writer = "writer",
        /// The end of a pause.
        Pause = "pause",
        /// Its window.
        Window = "window",
        /// The quorum or the lease.
        Peers = "peers",
        /// A backup, a job or a script.
        Tool = "tool",
        /// An image.
        Image = "image",
        /// The start of any container, since [the engine has started neither version](rules/failures.md#a-host-that-starts-nothing) of one.
        Engine = "engine",
        /// The change of another compose service.
        OtherChange = "other_change",
        /// The verdict on containers that run already.
        Verification = "verification",
        /// The next run.
        NextRun = "next_run",
    }
}

named_enum! {
    /// What a deployment is doing.
    pub enum Phase {
        /// Compose builds an image.
        Building = "building",
        /// The engine pulls an image.
        Pulling = "pulling",
        /// The checks before a change are made.
        Checking = "checking",
        /// A script or a hook runs.
        Running = "running",
        /// A snapshot is taken.
        Copying = "copying",
        /// Data goes back.
        Restoring = "restoring",
        /// Containers are replaced or started.
        Starting = "starting",
        /// New containers have not been good yet.
        Verifying = "verifying",
        /// They have to stay good.
        Watching = "watching",
        /// Old containers are drained or stopped.
        Removing = "removing",
    }
}

named_enum! {
    /// The answer for a whole commit.
    pub enum CommitResult {
        /// Every service matches it, and works.
        Success = "success",
        /// It is on its way, or waits.
        Pending = "pending",
        /// Something has failed.
        Failure = "failure",
    }
}

impl AgainstGit {
    pub fn words(self) -> &'static str {
        if self == AgainstGit::NotCompared { "not compared" } else { self.name() }
    }
}

impl Health {
    /// Returns true if its users are hurt.
    pub fn is_bad(self) -> bool {
        matches!(self, Health::Down | Health::Crashing | Health::Unhealthy)
    }

    /// Returns true if it is known to be as somebody wants it.
    pub fn is_well(self) -> bool {
        self.is_idle() || matches!(self, Health::Running | Health::Healthy)
    }

    fn is_idle(self) -> bool {
        matches!(self, Health::Stopped | Health::Finished | Health::Scheduled)
    }

    /// The health that stands for several things. One that is idle on purpose says nothing about the others.
    pub fn gravest(all: impl Iterator<Item = Health>) -> Option<Health> {
        all.min_by_key(|health| (health.is_idle(), *health))
    }

    /// The health of a compose service whose `containers` are to be so many `replicas`.
    pub fn of_all(containers: &[Health], replicas: usize) -> Health {
        let lacking = (containers.len() < replicas).then_some(Health::Down);
        let worst = containers.iter().copied().chain(lacking).min().unwrap_or(Health::Stopped);
        let serving = containers.iter().find(|it| matches!(it, Health::Running | Health::Healthy));
        match (worst, serving) {
            (Health::Down | Health::Crashing, Some(_)) => Health::Unhealthy,
            (Health::Stopped, Some(serving)) => *serving,
            _ => worst,
        }
    }
}

impl WaitsFor {
    /// What ends the wait for a reason; `None` if only the action or its veto can tell.
    pub fn of(why: &Why) -> Option<WaitsFor> {
        use Why::*;
        Some(match why {
            Hold(_) => WaitsFor::Follow,
            Repaired => WaitsFor::Image,
            Approval(_) => WaitsFor::Approval,
            Rename(_) | EmptyHeir(_) | SharedImage(_) | Upgrade(_) | HostFile | LostState(_) => {
                WaitsFor::Accept
            }
            Window(_) => WaitsFor::Window,
            Pause => WaitsFor::Pause,
            LeaseSlot => WaitsFor::Peers,
            Frozen | Stop(_) => WaitsFor::Start,
            Job(_) | Tool(..) => WaitsFor::Tool,
            MissingImage(_) | Age | Pull => WaitsFor::Image,
            StartOutage(_) => WaitsFor::Engine,
            Companion(_) | FailedFile(_) | SharedFile(_) | NeededBy(_) | Dependency(_) => {
                WaitsFor::OtherChange
            }
            Order(_) | Restore | Build | Download | Rollback => WaitsFor::NextRun,
            Quarantine(_) | Retry(_) | Unusable(_) | Down | Obstacle => return None,
        })
    }

    /// Returns true if the wait does not end by itself.
    pub fn needs_person(self) -> bool {
        use WaitsFor::*;
        matches!(
            self,
            Approval | Accept | Follow | Resume | Build | Recreate | Mode | Start | Writer
        )
    }

    /// Continues the words "waits for", for a `service` of this name.
    pub fn words(self, service: &str) -> String {
        let words = match self {
            WaitsFor::Accept => return NextCommand::Accept.command(service),
            WaitsFor::Follow => return NextCommand::Follow.command(service),
            WaitsFor::Resume => return NextCommand::Resume.command(service),
            WaitsFor::Approval => {
                return format!("approval ({})", NextCommand::Approve.command(service));
            }
            WaitsFor::Build => "a build by hand",
            WaitsFor::Recreate => "a recreate by hand, as `recreate_on` says",
            WaitsFor::Mode => "a `mode` that applies changes",
            WaitsFor::Start => "somebody to start it",
            WaitsFor::Writer => "somebody to take another container off its data",
            WaitsFor::Pause => "the end of its pause",
            WaitsFor::Window => "its window",
            WaitsFor::Peers => "other hosts",
            WaitsFor::Tool => "a job, script or backup",
            WaitsFor::Image => "an image",
            WaitsFor::Engine => "the engine to start any container again",
            WaitsFor::OtherChange => "another change",
            WaitsFor::Verification => {
                return format!("a run to verify it (`renew sync {service}`)");
            }
            WaitsFor::NextRun => "the next run",
        };
        words.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::Health::{self, *};

    #[test]
    fn a_compose_service_is_down_only_if_no_container_serves() {
        for (containers, replicas, expected) in [
            (&[][..], 1, Down),
            (&[], 0, Stopped),
            (&[Healthy], 2, Unhealthy),
            (&[Healthy, Crashing], 2, Unhealthy),
            (&[Down, Crashing], 2, Down),
            (&[Stopped, Running], 2, Running),
            (&[Healthy, Starting], 1, Starting),
            (&[Healthy, Unknown], 2, Unknown),
            (&[Finished], 1, Finished),
        ] {
            assert_eq!(Health::of_all(containers, replicas), expected, "{containers:?}");
        }
    }
}
