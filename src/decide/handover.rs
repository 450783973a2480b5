//! What one service has and another one wants: both do their half, or neither does. Pure.

use std::collections::BTreeSet;

use crate::decide::plan::ServiceKey;

/// One who has a half: a service of the configuration, and a compose service of it.
pub type Side = (String, ServiceKey);

/// One thing that a container has and another service wants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandOver<T> {
    /// What it is.
    pub thing: T,
    /// Who has it.
    pub giver: Side,
    /// Whether the action that is planned for the giver gives it up.
    pub is_given: bool,
    /// Who wants it.
    pub taker: Side,
}

/// Those of `able` who do their half. Nobody takes what is not given, and nobody gives what nobody can take.
/// Services run one after the other: where two wait for each other, neither begins.
#[must_use]
pub fn agree<T: PartialEq>(all: &[HandOver<T>], able: BTreeSet<Side>) -> BTreeSet<Side> {
    let mut agreed = able;
    loop {
        let happens = |one: &&HandOver<T>| {
            one.is_given && agreed.contains(&one.giver) && agreed.contains(&one.taker)
        };
        let happen: Vec<&HandOver<T>> = all.iter().filter(happens).collect();
        let takes_in_vain = |one: &&HandOver<T>| !happens(one) && agreed.contains(&one.taker);
        let gives_in_vain = |one: &&HandOver<T>| {
            let same = |other: &&&HandOver<T>| other.thing == one.thing && other.giver == one.giver;
            one.is_given && agreed.contains(&one.giver) && !happen.iter().any(|one| same(&one))
        };
        let in_vain = all.iter().find(takes_in_vain).map(|one| vec![one.taker.clone()]);
        let in_vain = in_vain
            .or_else(|| Some(vec![all.iter().find(gives_in_vain)?.giver.clone()]))
            .or_else(|| {
                let one = happen.iter().find(|one| reaches(&happen, &one.taker.0, &one.giver.0))?;
                Some(vec![one.giver.clone(), one.taker.clone()])
            });
        let Some(in_vain) = in_vain else { return agreed };
        for side in in_vain {
            agreed.remove(&side);
        }
    }
}

/// Whether a service gives something to another one, directly or through others.
fn reaches<T>(all: &[&HandOver<T>], from: &str, to: &str) -> bool {
    let mut reached = BTreeSet::from([from]);
    loop {
        let before = reached.len();
        for one in all.iter().filter(|one| one.giver.0 != one.taker.0) {
            if reached.contains(one.giver.0.as_str()) {
                reached.insert(&one.taker.0);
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
        (service.to_owned(), ServiceKey::new("p", name))
    }

    #[test]
    fn both_halves_or_none() {
        // `1a>2b:80` is given by `1a` and wanted by `2b`, `1a|2b:80` is kept; who is able; who does it.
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
            // Whoever only stands beside a circle has its own.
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
