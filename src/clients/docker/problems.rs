//! Conversion of the errors of docker's clients into problems.

use super::credentials::CredentialsError;
use super::engine::{EngineError, PullError, PullFailure};
use super::login::{as_renews_user, login_for};
use renew_base::problem::foreign::hints::diagnose;
use renew_base::problem::{Cause, Problem};

impl From<EngineError> for Problem {
    fn from(error: EngineError) -> Problem {
        let cause = match &error {
            EngineError::Cancelled => return Problem::interrupted(),
            EngineError::BadHost(_) => Cause::DockerHost,
            EngineError::NotRunning(_) => Cause::EngineNotRunning,
            EngineError::Denied(_) => Cause::EngineDenied,
            EngineError::TooOld { .. } => Cause::EngineTooOld,
            EngineError::Refused { message, .. } => {
                diagnose(message).map_or(Cause::EngineRefused, |(cause, _)| cause)
            }
            _ => Cause::Engine,
        };
        Problem::engine(cause, error.to_string(), error.way_out())
    }
}

impl From<PullError> for Problem {
    fn from(error: PullError) -> Problem {
        let message = error.to_string();
        let (login, as_renew) = (login_for(&error.reference), as_renews_user());
        let denied = format!("check the name, or log in with {login}{as_renew}");
        let limited = format!("renew tries again by itself; {login} may raise the limit");
        let (cause, resolution) = match error.failure {
            PullFailure::Cancelled => return Problem::interrupted(),
            PullFailure::Engine(error) => return error.into(),
            PullFailure::NotFound(_) => {
                (Cause::ImageNotFound, "correct `image:` in git, or push the image")
            }
            PullFailure::OtherPlatform(_) => {
                (Cause::ImagePlatform, "push the image for this host's processor too")
            }
            PullFailure::Denied(_) => (Cause::PullDenied, denied.as_str()),
            PullFailure::RateLimited(_) => (Cause::PullRateLimited, limited.as_str()),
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
            PullFailure::Other(_) => (Cause::PullFailed, "try `docker pull` by hand"),
        };
        Problem::engine(cause, message, resolution)
    }
}

impl From<CredentialsError> for Problem {
    fn from(error: CredentialsError) -> Problem {
        Problem::engine(Cause::Credentials, error.to_string(), "check docker's config.json")
    }
}
