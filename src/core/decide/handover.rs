//! Handovers between services: either both the giver and the taker act, or neither does.

use std::collections::BTreeSet;

use crate::decide::plan::ServiceKey;

/// The giver or the taker of a handover.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Side {
    /// The service of the configuration.
    pub service: String,
    /// One of its compose services.
    pub key: ServiceKey,
}

/// A resource that a container has and another service wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandOver<T> {
    /// The resource.
    pub thing: T,
    /// The present owner.
    pub giver: Side,
    /// True if the giver's planned action releases the resource.
    pub is_given: bool,
    /// The next owner.
    pub taker: Side,
}

/// The sides among `able` that may act. A taker needs all its givers, and a giver needs a taker for
/// each resource. Services run one after the other, so sides in a cycle do not act.
pub fn agree<T: PartialEq>(all: &[HandOver<T>], able: BTreeSet<Side>) -> BTreeSet<Side> {
    let mut agreed = able;
    loop {
        let (complete, broken): (Vec<_>, Vec<_>) = all.iter().partition(|over| {
            over.is_given && agreed.contains(&over.giver) && agreed.contains(&over.taker)
        });
        let lacks_taker = |over: &&HandOver<T>| {
            let taken = complete.iter().any(|c| c.thing == over.thing && c.giver == over.giver);
            over.is_given && agreed.contains(&over.giver) && !taken
        };
        if let Some(over) = broken.iter().find(|over| agreed.contains(&over.taker)) {
            agreed.remove(&over.taker);
        } else if let Some(over) = all.iter().find(lacks_taker) {
            agreed.remove(&over.giver);
        } else if let Some(over) = complete
            .iter()
            .find(|over| reaches(&complete, &over.taker.service, &over.giver.service))
        {
            agreed.remove(&over.giver);
            agreed.remove(&over.taker);
        } else {
            return agreed;
        }
    }
}

/// Returns true if the service `from` gives something to `to`, directly or through others.
fn reaches<T>(all: &[&HandOver<T>], from: &str, to: &str) -> bool {
    let mut reached = BTreeSet::from([from]);
    loop {
        let before = reached.len();
        for over in all.iter().filter(|over| over.giver.service != over.taker.service) {
            if reached.contains(over.giver.service.as_str()) {
                reached.insert(&over.taker.service);
            }
        }
        if reached.contains(to) || reached.len() == before {
            return reached.contains(to);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::decide::plan::ServiceKey;
    use std::collections::BTreeSet;

    use super::{HandOver, Side, agree};

    /// `1a` is the compose service `a` of the service `1`.
    fn side(text: &str) -> Side {
        let (service, name) = text.split_at(1);
        Side { service: service.to_owned(), key: ServiceKey::new("p", name) }
    }

    #[test]
    fn a_handover_needs_both_sides() {
        // Columns: handovers, able sides, acting sides. In `1a>2b:80`, `1a` gives 80 to `2b`; in
        // `1a|2b:80` it keeps it.
        for (things, able, expected) in [
            ("1a>2b:80", "1a 2b", "1a 2b"),
            ("1a>2b:80", "1a", ""),
            ("1a>2b:80", "2b", ""),
            ("1a|2b:80", "1a 2b", "1a"),
            ("", "1a 2b", "1a 2b"),
            // Two things of one container: all of them are wanted, or none goes.
            ("1a>2b:80 1a>3c:443", "1a 2b 3c", "1a 2b 3c"),
            ("1a>2b:80 1a>3c:443", "1a 2b", ""),
            ("1a>2b:80 1a|2b:443", "1a 2b", ""),
            // One takes from two.
            ("1a>2b:80 3c>2b:443", "1a 2b 3c", "1a 2b 3c"),
            ("1a>2b:80 3c>2b:443", "1a 2b", ""),
            ("1a>2b:80 3c|2b:443 3c>4d:90", "1a 2b 3c 4d", "3c 4d"),
            // One of two who want the same is enough.
            ("1a>2b:80 1a>3c:80", "1a 2b", "1a 2b"),
            // A chain, its end missing, and a circle.
            ("1a>2b:80 2b>3c:90", "1a 2b 3c", "1a 2b 3c"),
            ("1a>2b:80 2b>3c:90", "1a 2b", ""),
            ("1a>2b:80 2b>1a:90", "1a 2b 3c", "3c"),
            ("1a>2b:80 2b>1c:90", "1a 2b 1c", ""),
            ("1a>2b:80 2b>3c:90 3c>1d:70", "1a 2b 3c 1d", ""),
            // A handover outside the cycle still happens.
            ("1a>2b:80 2b>1a:90 3c>4d:70", "1a 2b 3c 4d", "3c 4d"),
        ] {
            let all: Vec<HandOver<&str>> = things
                .split_whitespace()
                .map(|text| {
                    let (sides, thing) = text.split_once(':').unwrap();
                    let is_given = sides.contains('>');
                    let (giver, taker) = sides.split_once(['>', '|']).unwrap();
                    HandOver { thing, giver: side(giver), is_given, taker: side(taker) }
                })
                .collect();
            let of = |text: &str| text.split_whitespace().map(side).collect::<BTreeSet<Side>>();
            assert_eq!(agree(&all, of(able)), of(expected), "{things}, able: {able}");
        }
    }
}
