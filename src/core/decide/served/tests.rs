use core::net::IpAddr;

use chrono::{DateTime, TimeDelta, Utc};

use super::{ActivityLog, ContainerRun, Parties, Sight};
use crate::decide::needs::Keys;
use crate::decide::plan::ServiceKey;

fn keys(names: &str) -> Keys {
    names.split_whitespace().map(|name| ServiceKey::new("p", name)).collect()
}

fn at(milliseconds: i64) -> DateTime<Utc> {
    DateTime::UNIX_EPOCH + TimeDelta::milliseconds(milliseconds)
}

/// The address of a container is the first letter of its name.
fn address(name: &str) -> IpAddr {
    [10, 0, 0, name.as_bytes()[0]].into()
}

/// Reads runs like `web 0-900 +2 -1 ~db counted`: from 0 to 900 ms after the snapshot, `web` has accepted two
/// connections, opened one and exchanged packets with `db`, and only the counts are complete. A run without
/// times has lasted since before the snapshot.
fn log(runs: &str) -> ActivityLog {
    let mut log = ActivityLog::new(at(0), Keys::new());
    for line in runs.split(", ") {
        let mut words = line.split(' ');
        let name = words.next().unwrap();
        let mut run = ContainerRun {
            container: name.to_owned(),
            key: ServiceKey::new("p", name),
            prepared: at(-1000),
            started: at(-1000),
            ended: None,
            sight: Sight::Peers,
            addresses: [address(name)].into(),
            peers: [].into(),
            accepted: 0,
            opened: 0,
        };
        for word in words {
            match word.split_at(1) {
                ("+", count) => run.accepted = count.parse().unwrap(),
                ("-", count) => run.opened = count.parse().unwrap(),
                ("~", peer) => run.peers.extend([address(peer)]),
                ("&", provider) => run.sight = Sight::Inside(provider.to_owned()),
                _ if word == "counted" => run.sight = Sight::Connections,
                _ if word == "missed" => run.sight = Sight::Partial,
                _ if word == "udp" => run.sight = Sight::Untraceable,
                _ => {
                    let (start, end) = word.split_once('-').unwrap();
                    run.started = at(start.parse().unwrap());
                    run.prepared = run.started;
                    run.ended = end.parse().ok().map(at);
                }
            }
        }
        log.runs.push(run);
    }
    log
}

fn parties() -> Parties {
    Parties { members: keys("db migrate web side"), change: keys("migrate web"), data: keys("db") }
}

#[test]
fn a_failed_version_has_served_unless_its_runs_show_otherwise() {
    for (runs, expected) in [
        // It was over at once.
        ("web 0-500 missed", ""),
        ("web 0-501 missed", "renew has not watched web all the time"),
        ("web 0-20 missed, web 200-900 missed, web 1300-1320 missed", "renew has not watched"),
        ("web 0- missed", "renew has not watched"),
        ("web 0-100 +1 ~gateway", "an unknown caller at 10.0.0.103 has talked to web"),
        ("web 0-100 udp", "web has listened on UDP or on a shared socket"),
        ("web 0-100 -1 ~queue", "web has called something other than its data"),
        ("db +2, web 0-20 missed, web 200-300 -1 ~db ~gateway", ""),
        // It was watched.
        ("db +9, web 0-60000 -9 ~db", ""),
        ("web 0- +5 -5", ""),
        ("db +3, web 0-5000 +3 -3 ~db ~proxy", "an unknown caller at 10.0.0.112"),
        ("web 0-5000 +1 counted", "web has accepted a connection"),
        ("db +1, web 0- -2 ~db ~queue", "web has called something other"),
        ("side +1, web 0- -1 ~side", "web has called something other"),
        // Customers have found its port closed.
        ("web 0-60000 ~gateway", ""),
        ("db +9, web 0-60000 -9 ~db ~gateway", ""),
        ("db +9, web 0-60000 -9 counted", ""),
        ("db +9, web 0-60000 -10 ~db ~gateway", "web has called something other"),
        ("db +9, migrate 0-20 missed, web 100-60000 -1 ~db ~queue", "web has called something"),
        // Another container has got the address of a partner.
        ("migrate 0-900, web 1000-5000 +1 ~monitor", "an unknown caller"),
        // Shared networks.
        ("db +1 -1, web 0-60000 &db", ""),
        ("web 0-60000 &vpn", "renew has not watched"),
        ("side &web, web 0- +1 -1", "others can write to web through side"),
        ("side &web, web 0-", ""),
        // The old version is judged by other rules.
        ("web +7 ~gateway, web 0-20", ""),
    ] {
        let found = log(runs).writer(&parties()).map(|it| it.to_string()).unwrap_or_default();
        let is_right = found.starts_with(expected) && found.is_empty() == expected.is_empty();
        assert!(is_right, "{runs}: {found}");
    }
}

#[test]
fn a_command_in_a_member_and_a_job_are_writers() {
    let writer = |execs, jobs: &[&str]| {
        let jobs = jobs.iter().map(|name| (*name).to_owned()).collect();
        let log = ActivityLog { execs: keys(execs), jobs, ..log("web 0-20") };
        log.writer(&parties()).map(|writer| writer.to_string())
    };
    assert_eq!(writer("db", &[]).as_deref(), Some("somebody has run a command in db"));
    assert_eq!(writer("other", &[]), None);
    assert_eq!(writer("", &["import"]).as_deref(), Some("import has run, and could write to it"));
}

#[test]
fn only_a_run_explains_a_changed_file() {
    let log = log("db, web 100-200, web 400-");
    let times = [50, 100, 200, 300, 900];
    let explained = times.map(|time| log.has_run_at(&keys("web"), at(time)));
    assert_eq!(explained, [false, true, true, false, true]);
}

#[test]
fn a_call_during_the_stop_shows_in_the_counts() {
    let earlier = log("db +4, web 0- -1");
    for (runs, expected) in [
        ("db +4, web 0-900 -1", false),
        ("db +6 -1, web 0-900 -2", false),
        ("db +5, web 0-900 -1", true),
        ("db +5, web 0-900 -1, web 1000-1020 missed", false),
    ] {
        assert_eq!(log(runs).has_new_caller(&earlier, &parties().members), expected, "{runs}");
    }
}
