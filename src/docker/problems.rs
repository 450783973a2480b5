//! From what docker's clients say to what a person can act on: the key and the way out of each.

use super::credentials::CredentialsError;
use super::engine::{EngineError, PullError, PullFailure};
use crate::problem::foreign::hints::diagnose;
use crate::problem::{Cause, Problem};

impl From<EngineError> for Problem {
    fn from(error: EngineError) -> Problem {
        if let EngineError::Cancelled = error {
            return Problem::interrupted();
        }
        let reason = match &error {
            EngineError::BadHost(_) => Cause::DockerHost,
            EngineError::NotRunning(_) => Cause::EngineNotRunning,
            EngineError::Denied(_) => Cause::EngineDenied,
            EngineError::TooOld { .. } => Cause::EngineTooOld,
            EngineError::Refused { message, .. } => {
                diagnose(message).map_or(Cause::EngineRefused, |(reason, _)| reason)
            }
            _ => Cause::Engine,
        };
        Problem::engine(reason, error.to_string(), error.way_out())
    }
}

impl From<PullError> for Problem {
    fn from(error: PullError) -> Problem {
        if let PullFailure::Cancelled = error.failure {
            return Problem::interrupted();
        }
        if let PullFailure::Engine(cause) = error.failure {
            return cause.into();
        }
        let (reason, resolution) = match &error.failure {
            PullFailure::NotFound(_) => {
                (Cause::ImageNotFound, "correct `image:` in git, or push the image")
            }
            PullFailure::OtherPlatform(_) => {
                (Cause::ImagePlatform, "push the image for this host's processor too")
            }
            PullFailure::Denied(_) => (
                Cause::PullDenied,
                "check the name, or log in with `docker login` as the user that renew runs as",
            ),
            PullFailure::RateLimited(_) => (
                Cause::PullRateLimited,
                "it passes, and renew tries again by itself; or log in for more",
            ),
            PullFailure::Network(_) => (
                Cause::PullNetwork,
                "check the network and the registry; renew tries again by itself",
            ),
            PullFailure::NoSpace(_) => (
                Cause::DiskFull,
                "free space under docker's root directory: see `docker system df` and \
                 `docker image prune`",
            ),
            PullFailure::Stalled(_) => {
                (Cause::PullStalled, "check the network and the registry, or raise timeouts.pull")
            }
            PullFailure::Other(_) | PullFailure::Engine(_) | PullFailure::Cancelled => {
                (Cause::PullFailed, "try `docker pull` by hand")
            }
        };
        Problem::engine(reason, error.to_string(), resolution)
    }
}

impl From<CredentialsError> for Problem {
    fn from(error: CredentialsError) -> Problem {
        Problem::engine(Cause::Credentials, error.to_string(), "check docker's config.json")
    }
}
