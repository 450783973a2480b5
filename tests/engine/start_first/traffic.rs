//! An application behind a proxy, set up from the recipes of `docs/start-first.md`, and a steady
//! load that counts the requests that a change loses.

use std::cell::Cell;
use std::io::{Read, Write};
use std::net::{SocketAddrV4, TcpStream};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use serde_json::{Value, json};

use crate::support::{
    LABEL, Program, Sandbox, free_address, markdown, needs, project, text, wait_for,
};

/// Twenty requests a second.
const INTERVAL: Duration = Duration::from_millis(50);
/// A request that takes longer is lost, unless the proxy is meant to hold it.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long the load goes on after a sync, since a proxy may still have an old address.
const AFTERMATH: Duration = Duration::from_secs(2);

/// A recipe of the page.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Proxy {
    Traefik,
    Caddy,
    Nginx,
    Haproxy,
    /// HAProxy, holding requests while nothing answers.
    Holding,
}

impl Proxy {
    /// Returns false, after saying so, if the test has to be left out.
    fn is_installed(self) -> bool {
        let needed = match self {
            Proxy::Traefik if Program::traefik().is_none() => {
                return needs::has("Traefik: make setup", false);
            }
            Proxy::Traefik | Proxy::Nginx => &["nginx"][..],
            Proxy::Caddy => &["nginx", "caddy"],
            Proxy::Haproxy | Proxy::Holding => &["nginx", "haproxy"],
        };
        needs::programs(needed)
    }

    /// The program, and the command with which its official image would start it.
    fn program(self) -> (Program, String) {
        let (program, command) = match self {
            Proxy::Traefik => {
                // It must not call home, nor route to the containers of other tests.
                let own = format!("'--providers.docker.constraints=Label(`{LABEL}`,`SANDBOX`)'");
                return (Program::Traefik, format!("traefik --global.checknewversion=false {own}"));
            }
            Proxy::Caddy => {
                (Program::Caddy, "caddy run --config /etc/caddy/Caddyfile --adapter caddyfile")
            }
            Proxy::Nginx => (Program::Nginx, "nginx -e stderr"),
            Proxy::Haproxy | Proxy::Holding => {
                (Program::Haproxy, "haproxy -f /usr/local/etc/haproxy/haproxy.cfg")
            }
        };
        (program, command.to_owned())
    }

    /// The block with its compose file; the name and the block of the file that this mounts.
    fn blocks(self) -> (&'static str, Option<(&'static str, &'static str)>) {
        match self {
            Proxy::Traefik => ("traefik.1", None),
            Proxy::Caddy => ("caddy.1", Some(("Caddyfile", "caddy.2"))),
            Proxy::Nginx => ("nginx.1", Some(("shop.conf", "nginx.2"))),
            Proxy::Haproxy => ("haproxy.1", Some(("haproxy.cfg", "haproxy.2"))),
            Proxy::Holding => ("haproxy.1", Some(("haproxy.cfg", "stacks-that-cannot-overlap.1"))),
        }
    }

    fn patience(self) -> Duration {
        if self == Proxy::Holding { Duration::from_secs(60) } else { PATIENCE }
    }
}

/// A code block of the page.
fn recipe(name: &str) -> String {
    let page = project().join("docs/start-first.md");
    let blocks = markdown::blocks(&std::fs::read_to_string(page).expect("the page"));
    let block = blocks.into_iter().find(|block| block.name == name);
    block.unwrap_or_else(|| panic!("docs/start-first.md has no block {name}")).code
}

/// The settings of `web` in the configuration at the top of the page.
pub fn documented_policy() -> Value {
    let config = recipe("starting-the-new-container-first.1");
    let config: Value = serde_json::from_str(&config).expect("JSON");
    config.pointer("/services/0/per_service/web").expect("the settings of web").clone()
}

/// What became of the requests of a load.
#[derive(Default)]
pub struct Tally {
    sent: usize,
    /// When each lost request was sent, and what happened to it.
    pub lost: Vec<String>,
    /// The longest that a request took which was not lost.
    pub slowest: Duration,
}

impl fmt::Display for Tally {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (lost, sent, slowest) = (self.lost.len(), self.sent, self.slowest);
        write!(out, "lost {lost} of {sent}, the slowest answer took {slowest:.1?}")
    }
}

/// The compose services `web` and `proxy`, running in a sandbox.
pub struct Site {
    pub sandbox: Sandbox,
    proxy: Proxy,
    address: SocketAddrV4,
    /// The seconds until a container of `web` listens.
    start: u32,
    release: Cell<u32>,
}

impl Site {
    /// Deploys a recipe, and waits until it answers. `None` if the test is left out.
    pub fn open(proxy: Proxy, start: u32) -> Option<Site> {
        let sandbox = proxy.is_installed().then(Sandbox::open).flatten()?;
        sandbox.publish_program(Program::Web, &["web:1"]);
        sandbox.publish_program(proxy.program().0, &["proxy:1"]);
        let address = free_address();
        let (stack, mounted) = proxy.blocks();
        let socket = format!("\"{}:", sandbox.engine_socket());
        let stack = recipe(stack).replace("\"/var/run/docker.sock:", &socket);
        assert!(stack.contains("\"80:80\""), "the port must be moved to loopback:\n{stack}");
        let stack = stack.replace("\"80:80\"", &format!("\"{address}:80\""));
        sandbox.commit(&[("web.yaml", &recipe("recipes.1")), ("proxy.yaml", &stack)], "A recipe");
        if let Some((file, block)) = mounted {
            sandbox.commit(&[(file, &recipe(block))], "Configure the proxy");
        }
        let site = Site { sandbox, proxy, address, start, release: Cell::new(0) };
        site.configure(json!({}), "0s");
        site.push(200);
        site.sandbox.renew(["sync"]).expect(0);
        site.wait_for_release();
        Some(site)
    }

    /// Sets the policy of `web`, and the soak.
    pub fn configure(&self, policy: Value, soak: &str) {
        self.sandbox.config(json!([{
            "name": "app",
            "compose_files": ["web.yaml", "proxy.yaml", "here.yaml"],
            "per_service": { "web": policy },
            "verify": { "timeout": "2m", "soak": soak },
        }]));
    }

    /// Pushes the next release, which answers with this status, in a file that also puts this
    /// machine's images in the place of the recipe's.
    fn push(&self, status: u16) {
        self.release.set(self.release.get() + 1);
        // With this `dns`, docker forwards no query to the outside.
        let mut web = json!({
            "image": "IMAGES/web:1", "entrypoint": "web", "dns": ["127.0.0.1"],
            "environment": { "RELEASE": self.release.get(), "STATUS": status, "START": self.start },
        });
        if status != 200 {
            web["healthcheck"] = json!({ "start_period": format!("{}s", self.start + 5) });
        }
        let command = self.proxy.program().1;
        let proxy =
            json!({ "image": "IMAGES/proxy:1", "entrypoint": command, "dns": ["127.0.0.1"] });
        let stack = json!({ "services": { "web": web, "proxy": proxy } });
        self.sandbox.commit(&[("here.yaml", &stack.to_string())], "Release");
    }

    fn wait_for_release(&self) {
        let release = format!("release {}", self.release.get());
        wait_for(&format!("{release} behind {:?}", self.proxy), 120, || {
            ask(self.address, "GET", PATIENCE).ok().filter(|body| *body == release)
        });
    }

    /// Deploys so many good releases under load. Each has to answer through the same proxy.
    pub fn good_changes(&self, count: usize) -> Tally {
        self.under_load(|| {
            for _ in 0..count {
                let before = self.sandbox.ids();
                self.push(200);
                self.sandbox.renew(["sync"]).expect(0);
                self.sandbox.only_changed(&before, &["web"]);
                self.sandbox.runs(&["web"]);
                self.wait_for_release();
            }
        })
    }

    /// Under load, tries a release that answers everything with 500, and so is never healthy.
    pub fn bad_change(&self) -> Tally {
        // An unhealthy container has until the timeout to recover.
        self.sandbox.amend_config(|all| all["services"][0]["verify"]["timeout"] = json!("30s"));
        self.under_load(|| {
            self.push(500);
            let report = self.sandbox.renew(["sync", "--json"]).expect(2).json();
            assert_eq!(text(&report, "/services/0/result"), "rolled_back", "{report:#}");
        })
    }

    /// Fails, with the proxy's output, if a request was lost.
    #[track_caller]
    pub fn assert_none_lost(&self, tally: &Tally) {
        let log = || {
            let proxy = self.sandbox.container("proxy");
            self.sandbox.try_docker(["logs", "-t", "--tail=40", text(&proxy, "/Id")])
        };
        assert!(tally.lost.is_empty(), "{tally}: {:#?}\n{}", tally.lost, log());
    }

    fn under_load(&self, work: impl FnOnce()) -> Tally {
        let (address, patience) = (self.address, self.proxy.patience());
        // The load also ends if `work` panics, since that drops the sender.
        let (working, done) = mpsc::channel::<()>();
        let load = thread::spawn(move || load(address, patience, &done));
        work();
        thread::sleep(AFTERMATH);
        drop(working);
        load.join().expect("the tally")
    }
}

/// Sends requests until `done` is closed, every third a POST. None waits for the one before.
fn load(address: SocketAddrV4, patience: Duration, done: &mpsc::Receiver<()>) -> Tally {
    let (began, mut tally) = (Instant::now(), Tally::default());
    let (report, outcomes) = mpsc::channel();
    let mut due = began;
    for method in ["GET", "GET", "POST"].into_iter().cycle() {
        let report = report.clone();
        thread::spawn(move || {
            let (at, sent) = (began.elapsed(), Instant::now());
            let outcome = match (ask(address, method, patience), sent.elapsed()) {
                (Ok(_), took) if took <= patience => Ok(took),
                (answer, took) => {
                    Err(format!("{method} at {at:.2?}, after {took:.2?}: {answer:?}"))
                }
            };
            report.send(outcome).expect("the load");
        });
        tally.sent += 1;
        due += INTERVAL;
        let pause = due.saturating_duration_since(Instant::now());
        if done.recv_timeout(pause) != Err(RecvTimeoutError::Timeout) {
            break;
        }
    }
    drop(report);
    for outcome in outcomes {
        match outcome {
            Ok(took) => tally.slowest = tally.slowest.max(took),
            Err(what) => tally.lost.push(what),
        }
    }
    tally
}

/// Returns the body of the application's answer, if that has status 200.
fn ask(address: SocketAddrV4, method: &str, patience: Duration) -> std::io::Result<String> {
    let mut stream = TcpStream::connect_timeout(&address.into(), patience)?;
    stream.set_read_timeout(Some(patience))?;
    let body = if method == "POST" { "item=1" } else { "" };
    let fields = format!("Host: shop.example.com\r\nContent-Length: {}\r\n", body.len());
    stream.write_all(format!("{method} / HTTP/1.0\r\n{fields}\r\n{body}").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
    if head.split(' ').nth(1) == Some("200") && body.starts_with("release ") {
        return Ok(body.to_owned());
    }
    Err(std::io::Error::other(head.lines().next().unwrap_or("no answer")))
}
