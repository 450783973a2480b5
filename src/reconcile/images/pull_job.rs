//! The exact image that a pull is to bring.

use std::collections::BTreeSet;

use crate::decide::plan::{ImageFact, Policy, Registry};
use crate::docker::reference::{Named, Reference};
use crate::problem::{Cause, Problem};
use crate::reconcile::observe::local_image::parse;

/// One pull.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PullJob {
    /// The reference as it is declared.
    pub reference: String,
    /// The platform, unless it is that of the host.
    pub platform: Option<String>,
    /// The image that has aged, as `NAME@DIGEST`. The tag may move on before the pull begins.
    pub aged: Option<String>,
}

/// The pulls of a run.
pub type PullJobs = BTreeSet<PullJob>;

impl PullJob {
    /// Asks for whatever a reference names, for this host.
    pub fn plain(reference: &str) -> PullJob {
        PullJob { reference: reference.to_owned(), platform: None, aged: None }
    }

    /// Asks for an image for a compose service with this `policy`.
    pub fn new(reference: &str, policy: &Policy, fact: Option<&ImageFact>) -> PullJob {
        let has_aged = |fact: &&ImageFact| {
            !policy.image_min_age.is_zero()
                && fact.registry == Registry::Newer
                && fact.local_id.is_some()
        };
        let aged = fact.filter(has_aged).and_then(|fact| fact.meant.clone());
        PullJob { reference: reference.to_owned(), platform: policy.platform.clone(), aged }
    }

    /// The name to ask the registry for.
    ///
    /// # Errors
    /// Fails if the reference is not valid, or is an image id.
    pub fn name(&self) -> Result<Named, Problem> {
        let reference = self.aged.as_ref().unwrap_or(&self.reference);
        match parse(reference)? {
            Reference::Named(name) => Ok(name),
            Reference::Id(_) => Err(Problem::engine(
                Cause::ImageNotFound,
                format!("{reference} is an image id, and this host has no such image"),
                "name an image that a registry has",
            )),
        }
    }

    /// Says in a problem with the processor that it is the one which `platform:` asks for.
    pub fn explain(&self, problem: Problem) -> Problem {
        if self.platform.is_some() && problem.cause == Cause::ImagePlatform {
            return self.other_platform("the registry does not have it for that platform");
        }
        problem
    }

    /// The problem of an image that is not to be had for the platform.
    pub fn other_platform(&self, why: &str) -> Problem {
        let platform = self.platform.as_deref().unwrap_or("this host's processor");
        Problem::engine(
            Cause::ImagePlatform,
            format!("cannot pull {} for {platform}: {why}", self.reference),
            "correct `platform:` in git, or push the image for it",
        )
    }
}
