//! Random histories of two apps behind Traefik, with good changes, wrong routes and kills. After each
//! step every site answers, with the last good version of its app.

mod mishaps;
mod together;

use std::time::Duration;

use serde_json::Value;

use super::host::{Host, app, impatient, port_label, router, with};
use crate::crossings::search::seeds;
use crate::support::Random;

const APPS: [&str; 2] = ["shop", "blog"];
const STEPS: u16 = 4;

#[derive(Clone, Copy, Debug)]
enum Step {
    Update,
    /// The app gets another host name.
    Rename,
    UpdateProxy,
    /// The proxy and both apps, in one commit.
    UpdateAll,
    WrongPort,
    WrongEntrypoint,
    Only500,
    LoseSocket,
}

/// The last good version of an app: the first word of its site, and the status that tells it apart.
#[derive(Clone)]
struct Version {
    site: String,
    status: u16,
}

impl Version {
    fn of(&self, name: &str) -> Value {
        let rule = format!("/labels/{}", router(name, "rule"));
        with(&app(name, self.status), &rule, format!("Host(`{}.test`)", self.site))
    }
}

fn live(seed: u64) {
    use Step::*;
    let Some(host) = Host::with_traefik(&APPS) else { return };
    let mut random = Random(seed);
    let mut good = APPS.map(|name| Version { site: name.to_owned(), status: 200 });
    let mut proxy = host.traefik(&[]);
    for number in 1..=STEPS {
        let kinds = [
            Update,
            Rename,
            UpdateProxy,
            UpdateAll,
            WrongPort,
            WrongEntrypoint,
            Only500,
            LoseSocket,
        ];
        let (step, at, kill_after_ms) =
            (random.of(&kinds), random.below(2), random.of(&[0, 0, 1500, 4000, 9000]));
        eprintln!("seed {seed}: {step:?} of {}, killed after {kill_after_ms} ms", APPS[at]);
        let (name, mark) = (APPS[at], number.to_string());
        match step {
            Update => good[at].status = 210 + number,
            Rename => good[at].site = format!("{name}{number}"),
            UpdateProxy | UpdateAll => proxy = with(&proxy, "/environment/MARK", &*mark),
            WrongPort | WrongEntrypoint | Only500 | LoseSocket => {}
        }
        if matches!(step, UpdateAll) {
            good.iter_mut().for_each(|version| version.status = 210 + number);
        }
        // Each commit also reverts the bad version of the step before it.
        host.write("proxy", &proxy, &Value::Null);
        APPS.iter().zip(&good).for_each(|(name, it)| host.write(name, &it.of(name), &Value::Null));
        let own = good[at].of(name);
        let bad = match step {
            WrongPort => Some((name, with(&own, &format!("/labels/{}", port_label(name)), "81"))),
            WrongEntrypoint => Some((
                name,
                with(&own, &format!("/labels/{}", router(name, "entrypoints")), "none"),
            )),
            Only500 => Some((name, with(&own, "/environment/STATUS", "500"))),
            LoseSocket => {
                Some(("proxy", host.traefik(&["--providers.docker.endpoint=unix:///wrong.sock"])))
            }
            Update | Rename | UpdateProxy | UpdateAll => None,
        };
        if let Some((name, bad)) = &bad {
            host.write(name, &with(bad, "/environment/MARK", mark), &impatient());
        }
        host.push();
        if kill_after_ms > 0 {
            let sync = host.sandbox.start_renew(["sync"]);
            std::thread::sleep(Duration::from_millis(kill_after_ms));
            sync.kill_alone();
        }
        host.sync(if bad.is_some() { 2 } else { 0 });
        host.await_routes();
        good.iter().for_each(|version| host.serves(&version.site, version.status));
    }
    eprintln!("seed {seed} holds");
}

#[test]
fn every_site_answers_after_each_step() {
    seeds(&[1]).into_iter().for_each(live);
}
