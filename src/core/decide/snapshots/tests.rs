use std::collections::BTreeMap;

use super::writers::{Contact, Neighbour, Outsider, Ran, SinceSnapshot};
use super::{DataTies, Keys, Member, Parts, Reach, Role, ServiceKey, SnapshotFor};
use crate::decide::needs::{Edge, Graph};

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("p", name)
}

fn keys(names: &str) -> Keys {
    names.split_whitespace().map(key).collect()
}

fn names(keys: &Keys) -> String {
    keys.iter().map(|key| key.service.as_str()).collect::<Vec<_>>().join(" ")
}

/// Reads compose services like `app /files >db ~cache &vpn port`: it owns `/files`, depends on `db`,
/// names `cache`, joins `vpn` and publishes a port.
fn stack(text: &str) -> DataTies {
    let (mut members, mut graph) = (BTreeMap::new(), Graph::default());
    for line in text.split(", ") {
        let (mut words, mut member) = (line.split(' '), Member::default());
        let name = words.next().unwrap();
        for word in words {
            match word.split_at(1) {
                ("/", _) => member.writes.extend([word.into()]),
                (">", other) => graph.add(&key(name), Edge::DependsOn, [key(other)]),
                ("~", other) => graph.add(&key(name), Edge::Names, [key(other)]),
                ("&", other) => graph.add(&key(name), Edge::Joins, [key(other)]),
                _ if word == "port" => member.reach = Some(Reach::Port),
                _ if word == "proxy" => member.role = Role::Proxy,
                _ if word == "job" => member.role = Role::Job,
                _ => panic!("{word}"),
            }
        }
        members.insert(key(name), member);
    }
    DataTies::new(members, graph)
}

#[test]
fn a_copy_takes_what_is_connected_and_holds_who_can_wait() {
    // The stack and its changes; the copied data, the order of the starts, and who is held.
    for (text, changed, places, order, held) in [
        ("db /d, app >db port, worker >db", "app worker", "/d", "db, app worker", ""),
        ("db /d, app >db port, backup ~db", "app", "/d", "db, app backup", "backup"),
        ("db /d, app >db port, backup ~db", "db", "/d", "db, app backup", ""),
        ("db /d, app >db, backup ~db /b", "app", "/b /d", "db, app backup", "backup"),
        ("db /d, shop >db port, exporter ~db", "exporter", "/d", "db, exporter shop", ""),
        ("db /d, shop >db >cache port, cache", "cache", "", "", ""),
        ("app /d, nginx >app port proxy", "app", "/d", "app", ""),
        ("app /d, nginx >app port proxy", "nginx", "", "", ""),
        ("db /d, a >db, b >db, nginx ~b proxy", "a", "/d", "db, a b", ""),
        ("db /d, a >db, other /e, b >other", "a", "/d", "db, a", ""),
        ("db /d, a >db, other /e, b >other >db", "a", "/d /e", "db other, a, b", "b"),
        ("a /d, b /d /e", "a", "/d /e", "a b", ""),
        ("db /d, pool >db, app >db >pool", "app", "/d", "db, pool, app", ""),
        ("db /d, queue >db, shop >db ~queue port, x >db", "x", "/d", "db, queue x, shop", ""),
        ("vpn /s, app &vpn /c, helper &vpn", "app", "/c /s", "vpn, app helper", "helper"),
        ("vpn /s port, app &vpn, helper &vpn", "app", "/s", "vpn, app helper", ""),
        ("db /d, a >db, b >db, side &b", "a", "/d", "db, a b, side", "b side"),
        ("db /d ~app ~backup, app >db /f, backup ~db", "app", "/d /f", "db, app backup", "backup"),
        ("app /d >init, init ~app", "init", "", "", ""),
        ("db /d, api >db, front >api port, x >db", "x", "/d", "db, api x", ""),
        ("db /d, nginx /c >db port proxy", "nginx", "/c /d", "db, nginx", ""),
        ("app /d, caddy /c >app port proxy", "app", "/d", "app", ""),
    ] {
        let (ties, changed) = (stack(text), keys(changed));
        let group = ties.group_of(&changed);
        let found: Vec<_> = group.places.iter().map(|it| it.display().to_string()).collect();
        let groups = ties.in_order(&ties.with_sidecars(&group.members));
        let groups: Vec<_> = groups.iter().map(names).collect();
        let running = ties.select(|_, _| true);
        let parts = Parts { acted_on: changed.clone(), changed, running, ..Parts::default() };
        let found = [found.join(" "), groups.join(", "), names(&ties.held(&group, &parts))];
        assert_eq!(found, [places, order, held], "{text}");
    }
}

#[test]
fn with_start_first_only_an_owner_takes_a_copy() {
    let ties = stack("db /d, web >db");
    assert_eq!(
        ["db", "web"].map(|it| ties.needs_snapshot(&key(it), SnapshotFor::Owners)),
        [true, false]
    );
}

#[test]
fn an_owner_that_keeps_its_image_holds_its_clients_unless_they_are_in_demand() {
    let ties = stack("db /d, app >db, worker >db");
    let group = ties.group_of(&keys("app"));
    let mut parts = Parts { acted_on: keys("app db"), changed: keys("app"), ..Parts::default() };
    assert_eq!(names(&ties.held(&group, &parts)), "worker");
    parts.in_demand = keys("worker");
    assert_eq!(names(&ties.held(&group, &parts)), "");
}

/// Reads who has run: unchanged, in the old version, well in a new one, and as a part of the failed
/// change. The compose services outside the group all run, in one network with its members.
fn since_snapshot(
    ties: &DataTies,
    ran: &str,
    contact: impl Fn(&str, &str) -> Contact,
) -> SinceSnapshot {
    let kinds = [Ran::Unchanged, Ran::Old, Ran::Updated, Ran::FailedChange];
    let mut since = SinceSnapshot::default();
    for (names, how) in ran.split('|').zip(kinds) {
        since.ran.extend(keys(names).into_iter().map(|key| (key, how)));
    }
    let up = Keys::from_iter(since.ran.keys().cloned());
    let members = ties.group_of(&up).members;
    since.down = &members - &up;
    since.beside = &ties.select(|_, _| true) - &members;
    for key in &up {
        let others = up.iter().chain(&since.beside).filter(|other| *other != key);
        let neighbours = others.map(|other| Neighbour {
            name: other.service.clone(),
            key: Some(other.clone()).filter(|it| it.service != "stranger"),
            contact: contact(&key.service, &other.service),
        });
        since.neighbours.insert(key.clone(), neighbours.collect());
    }
    since
}

#[test]
fn without_sight_data_stays_unless_the_ties_clear_everybody() {
    // The stack; who has run; the compose service through which others could write.
    for (text, ran, expected) in [
        ("db /d, app >db port, worker >db", "db | | worker | app", "worker"),
        ("db /d, app >db port, worker >db", "db | | app | worker", "app"),
        ("db /d, app >db port, migrate >db job", "db | | | migrate", ""),
        ("db /d port, app >db", "db | | | app", "db"),
        ("db /d port, app >db", "| | db | app", "db"),
        ("db /d port, app >db port", "app | | | db", ""),
        ("db /d, app >db, backup ~db", "db | | | app", ""),
        ("db /d, app >db, backup ~db", "db backup | | | app", "backup"),
        ("db /d, app >db, backup ~db", "backup | | db | app", "backup"),
        ("db /d, shop >db port, exporter ~db", "db shop | | | exporter", "shop"),
        ("db /d, app >db /f port", "app | | | db", "app"),
        ("app /d, nginx >app port proxy", "| | | app", ""),
        ("app /d, cron /d, nginx >app proxy", "app | | | cron", "app"),
        ("app /d, cron /d", "cron | | | app", ""),
        ("app /d, cron /d job", "cron | | | app", "cron"),
        ("app /d, migrate /d job", "| app | | migrate", "app"),
        ("db /d, app >db, migrate >db job", "db | app | | migrate", "app"),
        // A new version that works is a writer, whoever could call it.
        ("db /d, api >db, front >api port, x >db", "db | | api | x", "api"),
        ("db /d, api >db, tunnel >x, x >db >api port", "db | | api | x", "api"),
        ("db /d, app >db, worker >db", "| | db worker | app", "db"),
        ("db /d, app >db, migrate >db job", "| | db | migrate app", "db"),
        ("db /d, app >db, migrate >db job", "db | | | migrate app", ""),
        // Neighbours.
        ("wiki /d, backup >wiki, tunnel", "wiki | | | backup", "wiki"),
        ("db /d, app >db >cache, cache, tunnel >app", "db | | | app", ""),
        ("db /d, api >db >gate, gate port, x >db", "db | | api | x", "api"),
        ("db /d, app >db, cache", "db | | | app", "db"),
        ("db /d, app >db, stranger >app", "db | | | app", "db"),
        ("db /d, app >db, front >app, tunnel >front", "db | | | app", ""),
        ("db /d, app >db >nginx, nginx ~db proxy", "db | | | app", "db"),
        ("db /d, app >db >cache, cache /c, tunnel >app", "db cache | | | app", ""),
        ("db /d, app >db, migrate >db job, tunnel >app", "db | | | migrate", ""),
    ] {
        let ties = stack(text);
        let writer =
            ties.rule_out_writers(&since_snapshot(&ties, ran, |_, _| Contact::Unknown)).err();
        assert_eq!(writer.map(|it| it.key.service).unwrap_or_default(), expected, "{text}: {ran}");
    }
}

#[test]
fn sight_clears_a_stranger_and_overrules_a_tie() {
    use Contact::{Direct, Never, Seen};
    // The stack; who has run; the contact between `x` and each member; the silences, or the writer.
    for (text, ran, contact, expected) in [
        ("db /d, app >db, x", "db | | | app", Never, Ok(1)),
        ("db /d, app >db, x >app", "db | | | app", Never, Ok(0)),
        ("db /d, app >db, x", "db | | | app", Seen, Err("db")),
        ("wiki /d >x, backup >wiki, x", "wiki | | | backup", Seen, Err("wiki")),
        ("wiki /d &x, backup >wiki, x", "wiki | | | backup", Direct, Err("wiki")),
        ("db /d, app >db, x >db proxy", "db | | | app", Never, Err("db")),
        ("db /d, api >db, app >db, x", "db | | api | app", Never, Err("api")),
        ("db /d, app /f >db, worker /f >db, x", "db | | worker | app", Never, Err("worker")),
        ("app /d, worker /d &x, x", "| | worker | app", Direct, Err("worker")),
    ] {
        let ties = stack(text);
        let since =
            since_snapshot(&ties, ran, |_, other| if other == "x" { contact } else { Never });
        let found = ties.rule_out_writers(&since).map(|silences| silences.len());
        let expected = expected.map_err(str::to_owned);
        assert_eq!(found.map_err(|it| it.key.service), expected, "{text}: {ran}");
    }
}

#[test]
fn an_outsider_of_a_working_owner_counts() {
    let ties = stack("db /d, app >db");
    let gateway = Outsider::Gateway([10, 0, 0, 1].into());
    for (outsider, expected) in
        [(Outsider::Never, true), (Outsider::Unknown, true), (gateway, false)]
    {
        let mut since = since_snapshot(&ties, "db | | | app", |_, _| Contact::Unknown);
        since.outsiders.insert(key("db"), outsider.clone());
        assert_eq!(ties.rule_out_writers(&since).is_ok(), expected, "{outsider:?}");
    }
}

#[test]
fn the_data_of_a_change_is_that_which_it_calls_and_which_is_restored() {
    // The stack, in which `app` fails; the restored data; the owners with which `app` may talk.
    for (text, places, expected) in [
        ("db /d, app >db", "/d", "db"),
        ("db /d, queue /q, app >db >queue", "/d", "db"),
        ("db /d, pool >db, app >pool", "/d", "db"),
        ("app /d, cron /d ~app", "/d", "app"),
        ("db /d, caddy /c proxy, app >db >caddy", "/c /d", "db"),
    ] {
        let places = places.split(' ').map(Into::into).collect();
        assert_eq!(names(&stack(text).called_owners(&keys("app"), &places)), expected, "{text}");
    }
}

#[test]
fn only_a_one_shot_that_is_awaited_belongs_to_a_change() {
    let ties = stack("db /d, migrate >db job, import >db job, app >db >migrate");
    let found = ["db", "migrate", "import"].map(|name| ties.is_awaited_one_shot(&key(name)));
    assert_eq!(found, [false, true, false]);
}
