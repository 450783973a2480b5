use std::collections::BTreeMap;

use super::{CopyFor, DataTies, Keys, Member, Ran, Reach, Role, ServiceKey, is_proxy};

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
    let mut members = BTreeMap::new();
    for line in text.split(", ") {
        let (mut words, mut member) = (line.split(' '), Member::default());
        let name = words.next().unwrap();
        for word in words {
            match word.split_at(1) {
                ("/", _) => member.writes.extend([word.into()]),
                (">", other) => member.depends_on.extend([key(other)]),
                ("~", other) => member.names.extend([key(other)]),
                ("&", other) => member.joins.extend([key(other)]),
                _ if word == "port" => member.reach = Some(Reach::Port),
                _ if word == "proxy" => member.role = Role::Proxy,
                _ if word == "job" => member.role = Role::Job,
                _ => panic!("{word}"),
            }
        }
        members.insert(key(name), member);
    }
    DataTies::new(members)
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
    ] {
        let (ties, changed) = (stack(text), keys(changed));
        let circle = ties.circle(&changed);
        let found: Vec<_> = circle.places.iter().map(|it| it.display().to_string()).collect();
        let groups = ties.in_order(&ties.with_sidecars(&circle.members));
        let groups: Vec<_> = groups.iter().map(names).collect();
        let found = [found.join(" "), groups.join(", "), names(&ties.held(&circle, &changed))];
        assert_eq!(found, [places, order, held], "{text}");
    }
}

#[test]
fn with_start_first_only_an_owner_takes_a_copy() {
    let ties = stack("db /d, web >db");
    assert_eq!(["db", "web"].map(|it| ties.needs_copy(&key(it), CopyFor::Owners)), [true, false]);
}

#[test]
fn data_stays_if_anybody_but_the_failed_change_could_write() {
    // The stack; who has run unchanged, in the old version, well and badly; the other writer.
    for (text, ran, expected) in [
        ("db /d, app >db port, worker >db", "db | | worker | app", ""),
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
    ] {
        let groups = ran.split('|').zip([Ran::Unchanged, Ran::Old, Ran::Good, Ran::Failed]);
        let all =
            groups.flat_map(|(names, how)| keys(names).into_iter().map(move |key| (key, how)));
        let writer = stack(text).other_writer(&all.collect());
        assert_eq!(writer.map(|it| it.key.service).unwrap_or_default(), expected, "{text}: {ran}");
    }
}

#[test]
fn a_proxy_is_known_by_the_name_of_its_image() {
    for image in ["nginx", "r:5000/a/traefik:3", "caddy@sha256:0", "nginxinc/nginx-unprivileged:1"]
    {
        assert!(is_proxy(image), "{image}");
    }
    for image in ["traefik/whoami", "nginx/nginx-prometheus-exporter", "shop:nginx", "nginx-php"] {
        assert!(!is_proxy(image), "{image}");
    }
}
