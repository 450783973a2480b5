//! Random histories in which a site is silenced by something else than the change of its own stack. Real
//! requests are the judge: once renew has had its time, exactly the dead sites are lost.
//!
//! `shop` is an ordinary app. The site of `vpn` is served by `guest`, which is a stack of its own in the
//! network of that container.

use std::time::Duration;

use serde_json::{Value, json};

use crate::crossings::search::seeds;
use crate::sites::host::{Host, app, breakable, plain_app, report, router, with, with_script};
use crate::sites::rounds::doomed;
use crate::support::{Random, wait_for};

#[derive(Clone, Copy, Debug)]
enum Mishap {
    /// `shop` begins to answer only errors.
    Death,
    /// A bad version of `shop` comes while the proxy is not up yet.
    BadBesideLateProxy,
    /// `shop` crashes on probation, and goes back to labels that the proxy no longer knows.
    RollbackOnProbation,
    /// `vpn` is replaced, which cuts `guest` off.
    BumpOfVpn,
}

struct History {
    host: Host,
    random: Random,
    /// Makes each version a new one.
    number: u16,
    /// The name of the entrypoint for https.
    entrypoint: String,
}

impl History {
    fn open(seed: u64) -> Option<History> {
        let host = Host::with_traefik(&["shop"])?;
        let names = ["proxy", "shop", "vpn", "guest"];
        host.sandbox.amend_config(|config| {
            config["services"] = Host::services(&names);
            // A released binary, which `RENEW=PATH` tries, asks no site without it.
            config["defaults"]["verify"]["sites"] = json!(true);
        });
        let mut guest = with(&plain_app(200), "/network_mode", "container:SANDBOX-vpn");
        guest.as_object_mut().expect("keys").retain(|key, _| key != "networks" && key != "dns");
        host.write("guest", &guest, &Value::Null);
        let mut history =
            History { host, random: Random(seed), number: 0, entrypoint: "https".to_owned() };
        history.write_vpn();
        history.repair();
        Some(history)
    }

    fn marked(&mut self, service: &Value) -> Value {
        self.number += 1;
        with(service, "/environment/MARK", self.number.to_string())
    }

    fn write_shop(&mut self, shop: &Value, settings: &Value) {
        let label = format!("/labels/{}", router("shop", "entrypoints"));
        let shop = with(&self.marked(shop), &label, &*self.entrypoint);
        self.host.write("shop", &shop, settings);
    }

    fn write_vpn(&mut self) {
        let vpn = self.marked(&with_script("vpn", "trap exit TERM; sleep 99999 & wait"));
        self.host.write("vpn", &with(&vpn, "/container_name", "SANDBOX-vpn"), &Value::Null);
    }

    fn repair(&mut self) {
        self.write_shop(&breakable("shop"), &Value::Null);
        self.host.push();
        self.host.sandbox.renew(["sync"]);
        self.host.await_routes();
        self.judge(&[]);
    }

    fn live(&mut self, mishap: Mishap) {
        match mishap {
            Mishap::Death => self.host.set_broken("shop", true),
            Mishap::BadBesideLateProxy => self.deploy_beside_late_proxy(),
            Mishap::RollbackOnProbation => self.crash_on_probation(),
            Mishap::BumpOfVpn => return self.bump_vpn(),
        }
        self.judge(&["shop"]);
        self.repair();
    }

    fn deploy_beside_late_proxy(&mut self) {
        let proxy = self.host.id("proxy");
        self.host.sandbox.docker(["stop", &proxy]);
        self.write_shop(&app("shop", 404), &doomed());
        let sync = self.host.begin_change("shop");
        self.host.sandbox.docker(["start", &proxy]);
        self.host.serves("vpn", 200);
        match self.random.of(&[0, 0, 4, 14]) {
            0 => drop(sync.finish()),
            seconds => {
                std::thread::sleep(Duration::from_secs(seconds));
                sync.kill_alone();
            }
        }
    }

    fn crash_on_probation(&mut self) {
        // The release to which it goes back does not wait long for its site.
        self.write_shop(&breakable("shop"), &doomed());
        self.host.push();
        self.host.sync(0);
        self.entrypoint = format!("secure{}", self.number);
        let proxy = self.host.traefik(&[]).to_string();
        let proxy = proxy.replace("entrypoints.https", &format!("entrypoints.{}", self.entrypoint));
        let proxy = proxy.replace("to=https", &format!("to={}", self.entrypoint));
        self.host.write("proxy", &serde_json::from_str(&proxy).expect("JSON"), &Value::Null);
        let frail = with_script("shop", "web & until [ -e /tmp/crash ]; do sleep 1; done; exit 1");
        self.write_shop(&frail, &json!({ "verify": { "timeout": "40s" } }));
        self.host.push();
        self.host.sync(0);
        let (sandbox, id) = (&self.host.sandbox, self.host.id("shop"));
        sandbox.docker(["exec", &id, "sh", "-c", ": >/tmp/crash"]);
        wait_for("the crashes", 120, || {
            (sandbox.container("shop")["RestartCount"].as_u64() > Some(3)).then_some(())
        });
        self.host.sync(2);
        assert_ne!(self.host.id("shop"), id, "{:#?}", self.host.messages());
    }

    fn bump_vpn(&mut self) {
        let n_alarms = self.host.n_alarms();
        self.write_vpn();
        self.host.push();
        report(&self.host.sync(0), "vpn", "changed");
        self.judge(&[]);
        assert_eq!(self.host.n_alarms(), n_alarms, "{:#?}", self.host.messages());
    }

    /// Gives renew two more looks, and compares its word with real requests.
    fn judge(&self, expected: &[&str]) {
        for _ in 0..2 {
            self.host.let_pass(300);
            self.host.sandbox.renew(["sync"]);
        }
        let is_dead = |name: &&str| self.host.status_of(&format!("https://{name}.test/")) != 200;
        let dead = Vec::from_iter(["shop", "vpn"].into_iter().filter(is_dead));
        assert_eq!(self.host.lost(), dead, "{:#?}", self.host.messages());
        assert_eq!(dead, expected, "{:#?}", self.host.messages());
    }
}

fn live(seed: u64) {
    use Mishap::*;
    let Some(mut history) = History::open(seed) else { return };
    for _ in 0..2 {
        let mishap =
            history.random.of(&[Death, BadBesideLateProxy, RollbackOnProbation, BumpOfVpn]);
        eprintln!("seed {seed}: {mishap:?}");
        history.live(mishap);
    }
    eprintln!("seed {seed} holds");
}

fn live_once(mishap: Mishap) {
    History::open(1).into_iter().for_each(|mut history| history.live(mishap));
}

#[test]
fn exactly_the_dead_sites_are_lost() {
    seeds(&[1]).into_iter().for_each(live);
}

#[test]
fn a_good_vpn_stays_although_it_cuts_its_guest_off() {
    live_once(Mishap::BumpOfVpn);
}

#[test]
fn one_missed_request_before_a_change_hides_no_bad_version() {
    live_once(Mishap::BadBesideLateProxy);
}

#[test]
fn a_rollback_on_probation_that_silences_a_site_loses_it() {
    live_once(Mishap::RollbackOnProbation);
}
