//! The FleetLock client and the journal against recorded and scripted answers. The tests in
//! `tests/engine/fleet/lease.rs` have the real etcd.

use std::io::Write;
use std::path::Path;
use std::sync::Mutex;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Slot, derived_id};
use renew_base::problem::Problem;
use renew_base::sys::exec::Cancel;
use renew_base::sys::time::clock::SystemClock;
use renew_core::config::{self, Lease};
use renew_core::state::{StateDir, leases};
use renew_test_kit::fake_http;
use renew_test_kit::fake_http::{Asked, Log};

const RECORDED: &str = include_str!("../../../tests/golden/fleetlock-answers.json");
/// The status that stands for a connection which is closed without an answer.
const LOST: u16 = 0;

struct Fixture {
    dir: TempDir,
    lease: Lease,
    log: Log,
}

impl Fixture {
    fn new(script: impl Fn(&Asked, &mut dyn Write) + Send + Sync + 'static) -> Fixture {
        let (port, log) = fake_http::tcp(script);
        let url = format!("http://ada:hunter2@127.0.0.1:{port}/base/");
        let lease = json!({ "url": url, "timeout": "1m" });
        let service = json!({ "name": "my_shop", "compose_files": ["c.yml"], "lease": lease });
        let text = json!({ "services": [service] }).to_string();
        let mut config = config::parse(text.as_bytes(), Path::new("/renew.json")).unwrap().config;
        let lease = config.services.remove(0).lease.unwrap();
        let fixture = Fixture { dir: tempfile::tempdir().unwrap(), lease, log };
        fixture.state().prepare().unwrap();
        fixture
    }

    fn answering(statuses: &'static [u16]) -> Fixture {
        let statuses = Mutex::new(statuses.iter());
        Fixture::new(move |_, out| match *statuses.lock().unwrap().next().unwrap() {
            LOST => {}
            status => fake_http::answer(out, status, &[("Location", "/elsewhere")], ""),
        })
    }

    fn state(&self) -> StateDir {
        StateDir::at(&self.dir.path().join("state"))
    }

    fn ask(&self, ask: impl FnOnce(Slot<'_>) -> Result<(), Problem>) -> String {
        let (state, clock, cancel) = (&self.state(), &SystemClock::default(), &Cancel::default());
        let answer = ask(Slot {
            state,
            state_name: state.root(),
            name: "my_shop",
            lease: Some(&self.lease),
            clock,
            cancel,
        });
        assert!(!format!("{answer:?}").contains("hunter2"));
        answer.map_or_else(|problem| problem.cause.to_string(), |()| "yes".to_owned())
    }

    fn take(&self) -> String {
        self.ask(|slot| slot.take())
    }

    fn release(&self) -> String {
        self.ask(|slot| slot.release())
    }

    fn may_hold(&self) -> bool {
        !leases::names(&self.state()).is_empty()
    }

    fn requests(&self) -> String {
        let lines = self.log.lines().join(" ").replace("POST /base/v1/", "");
        lines.replace("pre-reboot", "lock").replace("steady-state", "unlock")
    }
}

#[test]
fn every_recorded_answer_of_real_servers_is_understood() {
    let recorded: Value = serde_json::from_str(RECORDED).unwrap();
    let servers = recorded["servers"].as_array().unwrap();
    assert_eq!(servers.len(), 3);
    for answer in servers.iter().flat_map(|server| server["answers"].as_array().unwrap()) {
        let (case, body) = (answer["case"].as_str().unwrap(), answer["body"].clone());
        let status = u16::try_from(answer["status"].as_u64().unwrap()).unwrap();
        let expected = match (case.split([' ', ':']).next().unwrap(), status) {
            (_, 200) => "yes",
            ("full" | "id", _) => "lease_taken",
            _ if case == "group of two slots: three" => "lease_taken",
            ("etcd", _) | ("unknown", 500) => "lease_unreachable",
            _ => "lease_misconfigured",
        };
        let fixture =
            Fixture::new(move |_, out| fake_http::answer(out, status, &[], body.as_str().unwrap()));
        assert_eq!(fixture.take(), expected, "{answer}");
        if case == "GET" {
            assert_eq!(fixture.ask(|slot| slot.probe().map(drop)), "yes");
        }
    }
}

#[test]
fn a_request_follows_the_protocol() {
    let fixture = Fixture::answering(&[200]);
    assert_eq!(fixture.take(), "yes");
    let asked = &fixture.log.all()[0];
    assert_eq!(asked.header("fleet-lock-protocol"), Some("true"));
    assert_eq!(asked.header("authorization"), Some("Basic YWRhOmh1bnRlcjI="));
    let id = &leases::load(&fixture.state(), "my_shop").unwrap().slots[0].id;
    let body: Value = serde_json::from_slice(&asked.body).unwrap();
    assert_eq!(body, json!({ "client_params": { "id": id, "group": "my-shop" } }));
}

#[test]
fn only_a_slot_that_is_surely_ours_is_unlocked() {
    for (statuses, taken, requests, may_hold) in [
        (&[200, 200, 200][..], "yes", "lock lock unlock", false),
        (&[200, 423], "yes", "lock lock", false),
        (&[200, 200, LOST], "yes", "lock lock unlock", true),
        (&[423], "lease_taken", "lock", false),
        (&[409], "lease_taken", "lock", false),
        (&[307], "lease_misconfigured", "lock", false),
        (&[LOST, 200, 200], "lease_unreachable", "lock lock unlock", false),
        (&[LOST, 423], "lease_unreachable", "lock lock", false),
        (&[LOST, 500], "lease_unreachable", "lock lock", true),
        (&[202, 202], "lease_unreachable", "lock lock", true),
        (&[204, 401], "lease_unreachable", "lock lock", true),
    ] {
        let fixture = Fixture::answering(statuses);
        assert_eq!(fixture.take(), taken, "{statuses:?}");
        assert_eq!(fixture.release() != "yes", may_hold, "{statuses:?}");
        assert_eq!(
            (fixture.requests().as_str(), fixture.may_hold()),
            (requests, may_hold),
            "{statuses:?}"
        );
    }
}

#[test]
fn garbage_and_silence_leave_the_slot_in_the_journal() {
    let garbage = Fixture::new(|_, out| drop(out.write_all(b"\x00\xff200 OK\r\n\r\n")));
    let mut silent = Fixture::new(|_, _| std::thread::park());
    silent.lease.timeout = std::time::Duration::from_secs(1);
    for fixture in [garbage, silent] {
        assert_eq!((fixture.take().as_str(), fixture.may_hold()), ("lease_unreachable", true));
    }
}

#[test]
fn nothing_is_requested_unless_the_intent_is_stored() {
    let fixture = Fixture::answering(&[200]);
    std::fs::remove_dir(fixture.state().root().join("leases")).unwrap();
    assert_eq!((fixture.take().as_str(), fixture.requests().as_str()), ("state_write", ""));
}

#[test]
fn a_damaged_journal_and_a_former_group_lose_no_slot() {
    let mut fixture = Fixture::answering(&[200; 6]);
    fixture.take();
    fixture.lease.group = "other".to_owned();
    fixture.take();
    assert_eq!(fixture.requests(), "lock lock unlock lock");
    assert_eq!(fixture.log.all()[2].body, fixture.log.all()[0].body);
    std::fs::write(leases::path(&fixture.state(), "my_shop"), "{").unwrap();
    fixture.release();
    assert_eq!(fixture.log.all()[5].body, fixture.log.all()[3].body);
    assert!(!fixture.may_hold());
}

#[test]
fn an_operator_forgets_only_the_unanswered_requests_to_a_former_address() {
    for (statuses, is_former, may_hold) in
        [(&[LOST, LOST][..], true, false), (&[LOST], false, true), (&[200], true, true)]
    {
        let mut fixture = Fixture::answering(statuses);
        fixture.take();
        if is_former {
            fixture.lease = Fixture::answering(&[]).lease;
        }
        assert_eq!(fixture.ask(|slot| slot.forget_unanswered()), "yes");
        assert_eq!(fixture.may_hold(), may_hold, "{statuses:?}");
    }
}

#[test]
fn the_derived_id_is_pinned() {
    let id = derived_id("0123", "node1", Path::new("/var/lib/renew"), "shop");
    assert_eq!(id, "d828ee540044daf9873cfa312788e080");
}
