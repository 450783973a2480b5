//! The two answers in the JSON documents.

use std::collections::BTreeSet;

use chrono::{DateTime, Utc};
use serde::Serialize;

use renew_core::answers::{ComposeAnswer, ServiceAnswers};
use renew_core::state::runs::running_change::ChangeStep;

/// The answers for a service.
#[derive(Debug, Serialize)]
pub struct AnswersPart<'s> {
    /// Its [answer against git](monitoring.md#two-answers): `matches`, `deploying`, `waiting`, `failed` or
    /// `not_compared`.
    git: &'static str,
    /// Its [health](monitoring.md#two-answers): `healthy`, `running`, `starting`, `unhealthy`, `crashing`,
    /// `down`, `finished`, `stopped` or `unknown`.
    health: &'static str,
    /// The same for each compose service.
    compose_services: Vec<ComposePart<'s>>,
    /// The compose files in use that only this host has; absent if there are none.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    overrides: &'s BTreeSet<String>,
    /// The tracked files that [have been written](rules/git.md#a-file-that-a-container-writes) in a writable
    /// mount, and keep this host's content; absent if there are none.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    written_files: &'s BTreeSet<String>,
    /// What a run is doing now.
    deployment: Option<DeploymentPart<'s>>,
}

#[derive(Debug, Serialize)]
struct ComposePart<'s> {
    /// Its compose project.
    project: &'s str,
    /// Its name in the compose file.
    compose_service: &'s str,
    /// Its answer against git.
    git: &'static str,
    /// A person, for `approval`, `accept`, `follow`, `resume`, `build`, `recreate`, `mode`, `start` or `writer`; or else `pause`,
    /// `window`, `peers`, `tool`, `image`, `other_change`, `verification` or `next_run`.
    waits_for: Option<String>,
    /// An explanation of that answer, whose wording may change.
    detail: Option<String>,
    /// Its health.
    health: &'static str,
}

#[derive(Debug, Serialize)]
struct DeploymentPart<'s> {
    /// The present step in one line, whose wording may change.
    progress: String,
    /// The steps so far, the present one last.
    steps: &'s [ChangeStep],
}

/// The newest commit.
#[derive(Debug, Clone, Serialize)]
pub struct HeadPart {
    /// Its id.
    pub commit: String,
    /// The first line of its message.
    pub subject: String,
    /// Its author.
    pub author: String,
    /// Its time.
    pub at: Option<DateTime<Utc>>,
    /// Its page at the forge.
    pub url: Option<String>,
}

impl<'s> AnswersPart<'s> {
    pub fn of(service: &'s ServiceAnswers) -> AnswersPart<'s> {
        let part = |answer: ComposeAnswer<'s>| {
            Some(ComposePart {
                project: &answer.key?.project,
                compose_service: &answer.key?.service,
                git: answer.git.name(),
                waits_for: answer.waits_for().map(ToString::to_string),
                detail: answer.detail(&service.name),
                health: answer.health.name(),
            })
        };
        let deployment = service.change.as_ref().zip(service.progress());
        AnswersPart {
            git: service.git().name(),
            health: service.health().name(),
            compose_services: service.all().into_iter().filter_map(part).collect(),
            overrides: &service.overrides,
            written_files: &service.written_files,
            deployment: deployment
                .map(|(it, progress)| DeploymentPart { progress, steps: &it.steps }),
        }
    }
}
