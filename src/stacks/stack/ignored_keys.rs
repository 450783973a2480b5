//! Warns of keys that the installed compose, or renew, accepts silently and then does not act on.
//!
//! Compose normally rejects a key that is newer than itself. But a distribution may build it with a
//! newer parser, as Debian does with 2.26. A container with `gpus` then starts without its GPU, and
//! nothing says so.

use super::Stack;
use crate::model::views::ServiceView;
use renew_base::problem::{Cause, Problem};

/// A key, and the first version of compose that acts on it.
pub struct NewerKey {
    pub name: &'static str,
    since: (u32, u32),
    /// Returns true if a compose service of the stack uses the key.
    is_in: fn(&Stack, ServiceView<'_>) -> bool,
}

pub const GPUS: NewerKey =
    NewerKey { name: "gpus", since: (2, 30), is_in: |_, it| !it.0["gpus"].is_null() };

pub const CDI_DEVICES: NewerKey = NewerKey {
    name: "a CDI name in devices",
    since: (2, 30),
    is_in: |_, it| it.named_devices().next().is_some(),
};

const ALL: [NewerKey; 9] = [
    GPUS,
    CDI_DEVICES,
    NewerKey { name: "post_start", since: (2, 30), is_in: |_, it| !it.0["post_start"].is_null() },
    NewerKey { name: "pre_stop", since: (2, 30), is_in: |_, it| !it.0["pre_stop"].is_null() },
    NewerKey {
        name: "build.entitlements",
        since: (2, 27),
        is_in: |_, it| !it.0["build"]["entitlements"].is_null(),
    },
    NewerKey {
        name: "bind.recursive",
        since: (2, 30),
        is_in: |_, it| {
            let mut mounts = it.mounts();
            mounts.any(|mount| !mount.0["bind"]["recursive"].is_null())
        },
    },
    NewerKey {
        name: "driver_opts of its networks",
        since: (2, 27),
        is_in: |_, it| it.endpoints().any(|(_, joined)| !joined.0["driver_opts"].is_null()),
    },
    NewerKey {
        name: "gw_priority",
        since: (2, 33),
        // An older compose drops this key from the model, so the text of the files has to tell.
        is_in: |stack, it| {
            stack.resolved.names_gw_priority
                && it.endpoints().any(|(_, joined)| joined.0.is_object())
        },
    },
    NewerKey {
        name: "enable_ipv4",
        since: (2, 33),
        is_in: |stack, it| {
            it.endpoints().any(|(name, _)| stack.model().network(name).0["enable_ipv4"] == false)
        },
    },
];

impl NewerKey {
    /// Returns true if a compose service has this key, and its stack's compose does not act on it.
    pub fn is_ignored(&self, stack: &Stack, service: ServiceView<'_>) -> bool {
        stack.compose_is_before(self.since) && (self.is_in)(stack, service)
    }

    pub fn remedy(&self) -> String {
        format!("install compose {}.{} or newer", self.since.0, self.since.1)
    }
}

/// Warns of what containers will not get as the files intend: ignored keys, and references to
/// secrets that nothing has looked up.
pub fn misreadings(stack: &Stack) -> Vec<Problem> {
    let jobs = Vec::from_iter(unscheduled_jobs(stack));
    [stack.unresolved_references(), warnings(stack), jobs].concat()
}

fn unscheduled_jobs(stack: &Stack) -> Option<Problem> {
    let names = Vec::from_iter(stack.model().compose_jobs().cloned()).join(", ");
    let message = format!("renew neither runs nor schedules the `jobs` of a compose file: {names}");
    let resolution =
        "make each a compose service, and name it under `x-renew.jobs`, as docs/jobs.md shows";
    (!names.is_empty()).then(|| Problem::setup(Cause::KeyIgnored, message, resolution))
}

/// Warns of each compose service that has keys which the installed compose ignores.
fn warnings(stack: &Stack) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for (name, service) in stack.model().services() {
        let ignored = ALL.iter().filter(|key| key.is_ignored(stack, service));
        let Some(newest) = ignored.clone().max_by_key(|key| key.since) else { continue };
        let keys = Vec::from_iter(ignored.map(|key| key.name)).join(", ");
        let version = &stack.resolved.compose_version;
        warnings.push(Problem::setup(
            Cause::KeyIgnored,
            format!("compose {version} ignores this in {name}: {keys}"),
            newest.remedy(),
        ));
    }
    warnings
}
