//! The peer-health gate: decides whether a running container may stop now. Sends no request.

use std::fmt;

/// A container that would be stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stopping {
    /// Its name, for messages.
    pub name: String,
    /// Its condition.
    pub works: Works,
}

/// The condition of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Works {
    /// It is running and, if it has a health check, healthy.
    Yes,
    /// It is in this other state, such as `exited` or `unhealthy`.
    No(String),
}

/// The result of probing this host's own health URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalUrl {
    /// No URL is configured.
    NotSet,
    /// It has never answered 2xx, so perhaps nothing serves it.
    NeverAnswered,
    /// It answered 2xx just now. The caller records that.
    Answers,
    /// It answered 2xx before, and now failed every probe for this reason.
    Fails(String),
}

/// The condition of the service on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalCondition {
    /// It works, as far as this host can tell.
    Up,
    /// It does not work, so stopping it does no harm.
    Down {
        /// The evidence.
        why: String,
    },
    /// Nothing shows that it is down, and its health address never answered.
    Unproven,
}

/// A peer and its answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Its address, safe to print.
    pub name: String,
    /// The result of the probe.
    pub answer: PeerAnswer,
}

/// The result of probing a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerAnswer {
    /// A 2xx answer in time.
    Healthy,
    /// Any other result, described.
    Unhealthy(String),
}

/// The inputs of the gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GateFacts {
    /// `health.peers_required`; 0 is no gate.
    pub required: usize,
    /// Every peer that was asked; this host is not among them.
    pub peers: Vec<Peer>,
    /// The condition of the service on this host.
    pub local: LocalCondition,
}

/// The decision.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub enum Judgement {
    /// Enough peers are healthy, or none has to be.
    Open,
    /// The service is down on this host, so the peers do not matter.
    Bypassed {
        /// The evidence that it is down.
        why: String,
    },
    /// No running container may be stopped now.
    Refused {
        /// Healthy peers.
        healthy: usize,
        /// Healthy peers required.
        required: usize,
        /// The unhealthy peers with their errors, and any other reason for the refusal.
        detail: String,
    },
}

impl fmt::Display for Judgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Judgement::Open => write!(f, "enough peers are healthy"),
            Judgement::Bypassed { why } => write!(f, "the service is down here: {why}"),
            Judgement::Refused { healthy, required, detail } => {
                write!(f, "{healthy} of {required} required peers healthy: {detail}")
            }
        }
    }
}

/// Decides whether a running container may be stopped.
///
/// A service that is down here passes always: a restart cannot make it worse, and an outage of the
/// whole fleet would otherwise never end.
pub fn decide(facts: &GateFacts) -> Judgement {
    if facts.required == 0 {
        return Judgement::Open;
    }
    if let LocalCondition::Down { why } = &facts.local {
        return Judgement::Bypassed { why: why.clone() };
    }
    let healthy = facts.peers.iter().filter(|peer| peer.answer == PeerAnswer::Healthy).count();
    if healthy >= facts.required {
        return Judgement::Open;
    }
    Judgement::Refused { healthy, required: facts.required, detail: detail(facts) }
}

fn detail(facts: &GateFacts) -> String {
    let mut parts: Vec<String> = facts
        .peers
        .iter()
        .filter_map(|peer| match &peer.answer {
            PeerAnswer::Healthy => None,
            PeerAnswer::Unhealthy(why) => Some(format!("{}: {why}", peer.name)),
        })
        .collect();
    if facts.peers.is_empty() {
        parts.push("no peer but this host is listed".to_owned());
    } else if facts.peers.len() < facts.required {
        parts.push(format!("only {} listed besides this host", facts.peers.len()));
    }
    match facts.local {
        LocalCondition::Unproven => parts.push(
            "local_url never answered 2xx, so it does not show that the service is down".to_owned(),
        ),
        LocalCondition::Up | LocalCondition::Down { .. } => {}
    }
    parts.join("; ")
}

/// Derives the local condition from the containers that would be stopped and the health URL.
///
/// The service is down if none of the containers works, or if the URL answered before and fails
/// now. An empty list of containers proves nothing.
pub fn local_condition(stopping: &[Stopping], url: &LocalUrl) -> LocalCondition {
    if let Some(why) = none_works(stopping) {
        return LocalCondition::Down { why };
    }
    match url {
        LocalUrl::Fails(why) => LocalCondition::Down { why: why.clone() },
        LocalUrl::NeverAnswered => LocalCondition::Unproven,
        LocalUrl::NotSet | LocalUrl::Answers => LocalCondition::Up,
    }
}

/// Describes the containers if none of them works.
fn none_works(stopping: &[Stopping]) -> Option<String> {
    let mut states = Vec::new();
    for container in stopping {
        match &container.works {
            Works::Yes => return None,
            Works::No(state) => states.push(format!("{} is {state}", container.name)),
        }
    }
    if states.is_empty() { None } else { Some(states.join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::{
        GateFacts, Judgement, LocalCondition, LocalUrl, Peer, PeerAnswer, Stopping, Works, decide,
        local_condition,
    };

    /// `+` is a healthy peer, `-` one that is not.
    fn judge(required: usize, peers: &str, local: LocalCondition) -> String {
        let peer = |sign| match sign {
            '+' => PeerAnswer::Healthy,
            _ => PeerAnswer::Unhealthy("status 503".into()),
        };
        let peers = peers.chars().enumerate();
        let peers = peers.map(|(n, sign)| Peer { name: format!("n{n}"), answer: peer(sign) });
        match decide(&GateFacts { required, peers: peers.collect(), local }) {
            Judgement::Open => "open".into(),
            Judgement::Bypassed { why } => format!("bypassed {why}"),
            Judgement::Refused { healthy, required, detail } => {
                format!("refused {healthy}/{required} {detail}")
            }
        }
    }

    #[test]
    fn decisions() {
        let down = || LocalCondition::Down { why: "gone".into() };
        let bad = |n: usize| format!("n{n}: status 503");
        let nobody = "no peer but this host is listed";
        let unproven = "local_url never answered 2xx, so it does not show that the service is down";
        for (required, peers, local, expected) in [
            (1, "+", LocalCondition::Up, "open".to_owned()),
            (1, "-+", LocalCondition::Up, "open".into()),
            (2, "++-", LocalCondition::Up, "open".into()),
            (2, "++", LocalCondition::Unproven, "open".into()),
            (1, "-", LocalCondition::Up, format!("refused 0/1 {}", bad(0))),
            (2, "+-", LocalCondition::Up, format!("refused 1/2 {}", bad(1))),
            (2, "--", LocalCondition::Up, format!("refused 0/2 {}; {}", bad(0), bad(1))),
            (1, "-", LocalCondition::Unproven, format!("refused 0/1 {}; {unproven}", bad(0))),
            (1, "", LocalCondition::Up, format!("refused 0/1 {nobody}")),
            (3, "+", LocalCondition::Up, "refused 1/3 only 1 listed besides this host".into()),
            (1, "-", down(), "bypassed gone".into()),
            (1, "+", down(), "bypassed gone".into()),
            (1, "", down(), "bypassed gone".into()),
            (0, "", LocalCondition::Up, "open".into()),
            (0, "--", LocalCondition::Unproven, "open".into()),
            (0, "-", down(), "open".into()),
        ] {
            let case = format!("{required} of {peers:?}, {local:?}");
            assert_eq!(judge(required, peers, local), expected, "{case}");
        }
    }

    /// Containers by their state; `up` is one that works.
    fn stand(states: &str, url: LocalUrl) -> LocalCondition {
        let works = |state: &str| match state {
            "up" => Works::Yes,
            other => Works::No(other.into()),
        };
        let states = states.split_whitespace().enumerate();
        let containers = states.map(|(n, s)| Stopping { name: format!("c{n}"), works: works(s) });
        local_condition(&containers.collect::<Vec<_>>(), &url)
    }

    #[test]
    fn standings() {
        let down = |why: &str| LocalCondition::Down { why: why.into() };
        let fails = || LocalUrl::Fails("3 probes in vain".into());
        for (states, url, expected) in [
            ("up", LocalUrl::NotSet, LocalCondition::Up),
            ("up", LocalUrl::Answers, LocalCondition::Up),
            ("up", LocalUrl::NeverAnswered, LocalCondition::Unproven),
            ("up", fails(), down("3 probes in vain")),
            ("up exited", LocalUrl::NotSet, LocalCondition::Up),
            ("exited", LocalUrl::NotSet, down("c0 is exited")),
            ("exited unhealthy", LocalUrl::NotSet, down("c0 is exited, c1 is unhealthy")),
            ("exited", LocalUrl::Answers, down("c0 is exited")),
            ("starting", LocalUrl::NeverAnswered, down("c0 is starting")),
            ("exited", fails(), down("c0 is exited")),
            ("", LocalUrl::NotSet, LocalCondition::Up),
            ("", LocalUrl::NeverAnswered, LocalCondition::Unproven),
            ("", fails(), down("3 probes in vain")),
        ] {
            let case = format!("{states:?}, {url:?}");
            assert_eq!(stand(states, url), expected, "{case}");
        }
    }
}
