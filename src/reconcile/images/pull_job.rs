//! Describes one pull: which image to ask the registry for, and which name it gets on this host.
//!
//! Both may differ from the reference in the compose file. If `db:latest` has moved, the new image
//! is pulled by its digest and gets a private name, so that the local tag stays on the running
//! image until the containers are replaced.

use std::collections::BTreeSet;

use crate::observe::images::local_image::parse;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::sha256::sha256;
use renew_clients::docker::engine::WAITING_TAGS;
use renew_clients::docker::reference::{Named, Reference, listed};
use renew_core::decide::plan::{ImageFact, Policy, Registry};

/// The private name of a pulled image that waits to get the tag `reference`. Like the tag, this
/// name is shared by all services of the host.
pub fn waiting_name(reference: &str) -> String {
    format!("{WAITING_TAGS}:{:.16}", sha256(&listed(reference).unwrap_or_default()))
}

/// One pull.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PullJob {
    /// The reference as it is declared.
    pub reference: String,
    /// The platform, unless it is that of the host.
    pub platform: Option<String>,
    /// The image that has waited out `image_min_age`, as `NAME@DIGEST`. It is pulled by this
    /// digest, because the tag may move on to a younger image before the pull begins.
    pub aged_digest: Option<String>,
    /// The name that the image gets.
    pub naming: Naming,
}

/// The name that a pull gives its image.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Naming {
    /// The declared reference, such as `db:latest`.
    Public,
    /// A private name, so that the local tag stays. Has the registry's `NAME@DIGEST`, if that is
    /// known.
    Private(Option<String>),
}

/// The pulls of a run.
pub type PullJobs = BTreeSet<PullJob>;

impl PullJob {
    /// Asks for whatever a reference names, for this host.
    pub fn plain(reference: &str) -> PullJob {
        PullJob {
            reference: reference.to_owned(),
            platform: None,
            aged_digest: None,
            naming: Naming::Public,
        }
    }

    /// Asks for an image for a compose service with this `policy`.
    pub fn new(reference: &str, policy: &Policy, observed: Option<&ImageFact>) -> PullJob {
        // `image_min_age` applies to an update of an image that the host has already. The pull is
        // then fixed to the digest that the registry has reported.
        let has_aged = |fact: &&ImageFact| {
            !policy.image_min_age.is_zero()
                && fact.registry == Registry::Newer
                && fact.local_id.is_some()
        };
        let aged_digest = observed.filter(has_aged).and_then(|fact| fact.announced_digest.clone());
        PullJob { platform: policy.platform.clone(), aged_digest, ..PullJob::plain(reference) }
    }

    /// The `NAME@DIGEST` by which the image can be pulled without moving its tag.
    pub fn digest(&self) -> Option<&String> {
        match &self.naming {
            Naming::Public => self.aged_digest.as_ref(),
            Naming::Private(digest) => digest.as_ref(),
        }
    }

    /// The name that the image has after the pull.
    pub fn local_name(&self) -> String {
        match self.naming {
            Naming::Public => self.reference.clone(),
            Naming::Private(_) => waiting_name(&self.reference),
        }
    }

    /// The name to ask the registry for.
    ///
    /// # Errors
    /// Fails if the reference is not valid, or is an image id.
    pub fn name(&self) -> Result<Named, Problem> {
        let reference = self.digest().unwrap_or(&self.reference);
        match parse(reference)? {
            Reference::Named(name) => Ok(name),
            Reference::Id(_) => Err(Problem::engine(
                Cause::ImageNotFound,
                format!("{reference} is an image id, and this host has no such image"),
                "name an image that a registry has",
            )),
        }
    }

    /// Rewords a problem about a missing platform if `platform:` has asked for that platform, so
    /// that it does not point at the host's processor.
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
