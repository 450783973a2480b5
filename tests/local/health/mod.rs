//! The quorum gate against real endpoints on loopback: 127.0.0.1 is this host, 127.0.0.2 stands for
//! a peer. No request leaves this machine.

mod server;

use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::sync::Barrier;
use std::time::{Duration, Instant};

use renew_base::sys::env;
use renew_base::sys::exec::Cancel;
use renew_base::sys::net::dns::{BoundedResolver, NameError, Permits};
use renew_base::sys::net::http::{Client, Via};
use renew_base::sys::time::clock::{Clock, SystemClock};
use renew_clients::health::{
    GateQuery, HealthUrl, HostIdentity, Peers, ProbeFailure, ProbeResult, Prober, UrlHistory,
    own::OwnBy,
};
use renew_core::decide::gate::{Judgement, LocalUrl, Stopping, Works};
use server::{Behaviour, Endpoint, OK, nobody};

const PEER: &str = "127.0.0.2";
const SHORT: Duration = Duration::from_millis(400);
/// A timeout that tests wait out, but long enough for a busy machine to start a few threads.
const MEDIUM: Duration = Duration::from_secs(2);
const LONG: Duration = Duration::from_secs(20);

/// The system clock, without the sleeps between probes.
struct NoSleep(SystemClock);

impl Clock for NoSleep {
    fn now(&self) -> chrono::DateTime<chrono::Utc> {
        self.0.now()
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    fn sleep(&self, _: Duration) {}
}

/// Calls `work` with a prober that trusts the authorities in `roots`.
fn with_prober<T>(roots: &str, names: &BoundedResolver, work: impl FnOnce(Prober) -> T) -> T {
    let http = Client::tcp_with_roots(Path::new(roots), Via::Direct).unwrap();
    work(Prober {
        http: &http,
        names,
        clock: &NoSleep(SystemClock::default()),
        cancel: &Cancel::default(),
        identity: &HostIdentity::read(),
    })
}

fn probe_with(roots: &str, url: &str, timeout: Duration) -> ProbeResult {
    let names = BoundedResolver::system();
    with_prober(roots, &names, |prober| prober.probe(&HealthUrl::new(url), timeout)).verdict
}

fn probe(url: &str, timeout: Duration) -> ProbeResult {
    probe_with("/nonexistent", url, timeout)
}

fn peers(urls: &[String], timeout: Duration) -> Peers {
    let targets: Vec<HealthUrl> = urls.iter().map(|url| HealthUrl::new(url)).collect();
    let names = BoundedResolver::system();
    with_prober("/nonexistent", &names, |prober| prober.peers(&targets, timeout)).unwrap()
}

fn judge(required: usize, urls: &[String], local: Option<(&str, UrlHistory)>) -> Judgement {
    let targets: Vec<HealthUrl> = urls.iter().map(|url| HealthUrl::new(url)).collect();
    let own = local.map(|(url, _)| HealthUrl::new(url));
    let question = GateQuery {
        required,
        peers: &targets,
        local: own.as_ref(),
        history: local.map_or(UrlHistory::NeverAnswered, |(_, history)| history),
        stopping: &[Stopping { name: "web-1".into(), works: Works::Yes }],
        timeout: LONG,
    };
    let names = BoundedResolver::system();
    with_prober("/nonexistent", &names, |prober| prober.ask(&question)).unwrap().judgement
}

#[test]
fn success_responses_are_healthy() {
    for text in [
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok",
        "HTTP/1.1 204 No Content\r\n\r\n",
        "HTTP/1.0 200 OK\r\n\r\nuntil the end",
        // The body is ignored, even if it is truncated or malformed.
        "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\nx",
        "HTTP/1.1 299 Fine\r\nTransfer-Encoding: chunked\r\n\r\nno chunk",
    ] {
        let endpoint = Endpoint::start(PEER, Behaviour::Says(text));
        let verdict = probe(&endpoint.url("http"), LONG);
        assert!(matches!(verdict, ProbeResult::Healthy(200..=299)), "{text:?}: {verdict:?}");
    }
    let drips = Behaviour::Drips("HTTP/1.1 200 OK\r\nContent-Length: 100000000\r\n\r\n");
    let verdict = probe(&Endpoint::start(PEER, drips).url("http"), LONG);
    assert_eq!(verdict, ProbeResult::Healthy(200), "a body without end");
}

#[test]
fn errors_redirects_and_broken_responses_are_unhealthy() {
    let elsewhere = Endpoint::start(PEER, OK);
    let redirect = format!(
        "HTTP/1.1 302 Found\r\nLocation: {}\r\nContent-Length: 0\r\n\r\n",
        elsewhere.url("http")
    );
    let redirect: &'static str = redirect.leak();
    for (behaviour, expected) in [
        (Behaviour::Says("HTTP/1.1 500 X\r\nContent-Length: 0\r\n\r\n"), "status 500"),
        (Behaviour::Says("HTTP/1.1 404 X\r\nContent-Length: 0\r\n\r\n"), "status 404"),
        (Behaviour::Says(redirect), "status 302, and redirects are not followed"),
        (Behaviour::Says("HTTP/1.1 304 Not Modified\r\n\r\n"), "status 304, and redirects"),
        (Behaviour::Says("SSH-2.0-OpenSSH_9.2\r\n\r\n"), "the answer is not HTTP: "),
        (Behaviour::Says("HTTP/1.1 200 OK\r\nContent-Le"), "the connection failed: "),
        (Behaviour::Closes, "the connection failed: "),
    ] {
        let endpoint = Endpoint::start(PEER, behaviour);
        let ProbeResult::Unhealthy(why) = probe(&endpoint.url("http"), LONG) else {
            panic!("healthy: {behaviour:?}")
        };
        assert!(why.to_string().starts_with(expected), "{behaviour:?}: {why}");
        assert_eq!(endpoint.asked(), 1, "{behaviour:?}");
    }
    assert_eq!(elsewhere.asked(), 0, "a redirect was followed");
    let refused = probe(&format!("http://{}/", nobody(PEER)), LONG);
    assert_eq!(refused, ProbeResult::Unhealthy(ProbeFailure::Refused));
}

#[test]
fn slow_endpoints_time_out() {
    // A listener whose queue is full: connecting to it gets no answer.
    let full = TcpListener::bind((PEER, 0)).unwrap();
    rustix::net::listen(&full, 0).unwrap();
    let address = full.local_addr().unwrap();
    let held: Vec<_> =
        (0..4).map_while(|_| TcpStream::connect_timeout(&address, SHORT / 4).ok()).collect();
    assert!(held.len() < 4, "the queue could not be filled");
    let slow = [
        ("silence", Endpoint::start(PEER, Behaviour::Silent).url("http")),
        ("no status", Endpoint::start(PEER, Behaviour::Drips("HTTP/1.1 200 O")).url("http")),
        ("a header", Endpoint::start(PEER, Behaviour::Drips("HTTP/1.1 200 OK\r\nA: ")).url("http")),
        ("no TLS greeting", Endpoint::start(PEER, Behaviour::Silent).url("https")),
        ("no connection", format!("http://{address}/")),
    ];
    for (what, url) in slow {
        let start = Instant::now();
        let verdict = probe(&url, SHORT);
        let took = start.elapsed();
        assert_eq!(verdict, ProbeResult::Unhealthy(ProbeFailure::Timeout(SHORT)), "{what}");
        assert!(took < LONG / 2, "{what}: {took:?}");
    }
}

#[test]
fn peers_are_probed_concurrently() {
    static ALL_ASKED: Barrier = Barrier::new(5);
    let urls = [(); 5].map(|()| Endpoint::start(PEER, Behaviour::Together(&ALL_ASKED)).url("http"));
    assert_eq!(peers(&urls, LONG).healthy(), 5);
}

#[test]
fn the_gate_requires_a_quorum_of_healthy_peers() {
    let (good, other) = (Endpoint::start(PEER, OK), Endpoint::start("127.0.0.3", OK));
    let bad = Endpoint::start(
        PEER,
        Behaviour::Says("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n"),
    );
    let gone = format!("http://u:hunter2@{}/health?token=hunter2", nobody(PEER));
    let all = [good.url("http"), bad.url("http"), gone.clone(), other.url("http")];
    assert_eq!(judge(1, &all, None), Judgement::Open);
    assert_eq!(judge(2, &all, None), Judgement::Open);
    let Judgement::Refused { healthy, required, detail } = judge(3, &all, None) else {
        panic!("two are not three")
    };
    assert_eq!((healthy, required), (2, 3));
    let shown = gone.replace("u:hunter2@", "").replace("token=hunter2", "…");
    let expected = format!("{}: status 503; {shown}: connection refused", bad.url("http"));
    assert_eq!(detail, expected);
}

#[test]
fn the_gate_is_bypassed_only_if_the_local_url_stopped_answering() {
    let peer = [format!("http://{}/", nobody(PEER))];
    let good = Endpoint::start("127.0.0.1", OK).url("http");
    let shaky = Endpoint::start("127.0.0.1", Behaviour::LosesOne);
    let dead = format!("http://{}/", nobody("127.0.0.1"));
    let refused = |judgement| matches!(judgement, Judgement::Refused { .. });
    assert!(refused(judge(1, &peer, Some((&good, UrlHistory::Answered)))));
    assert!(refused(judge(1, &peer, Some((&shaky.url("http"), UrlHistory::Answered)))));
    assert_eq!(shaky.asked(), 2, "one lost probe is not down");
    assert!(refused(judge(1, &peer, Some((&dead, UrlHistory::NeverAnswered)))));
    let Judgement::Bypassed { why } = judge(1, &peer, Some((&dead, UrlHistory::Answered))) else {
        panic!("it answered before and does not any more")
    };
    assert_eq!(why, format!("{dead} failed 3 probes in a row: connection refused"));
}

#[test]
fn this_host_is_no_peer_of_itself() {
    let own = Endpoint::start("127.0.0.1", OK);
    let peer = Endpoint::start(PEER, OK);
    let port = own.address.port();
    let mut listed = vec![
        own.url("http"),
        format!("http://localhost:{port}/"),
        format!("http://[::1]:{port}/"),
        format!("http://{}:{port}/", env::hostname()),
    ];
    // No packet is sent: it only asks the kernel which address it would use.
    let route = UdpSocket::bind("0.0.0.0:0").unwrap();
    if route.connect("198.51.100.1:9").is_ok() {
        listed.push(format!("http://{}:{port}/", route.local_addr().unwrap().ip()));
    }
    let all = [listed.clone(), vec![peer.url("http")]].concat();
    let seen = peers(&all, LONG);
    assert_eq!(seen.own.iter().map(|own| own.url.clone()).collect::<Vec<_>>(), listed);
    assert_eq!(seen.own[0].by, OwnBy::Address("127.0.0.1".parse().unwrap()));
    assert_eq!(seen.own[1].by, OwnBy::Name);
    assert_eq!((seen.probes.len(), seen.healthy()), (1, 1));
    assert_eq!((own.asked(), peer.asked()), (0, 1));
    let alone = judge(1, &listed, None);
    let Judgement::Refused { healthy: 0, detail, .. } = alone else { panic!("{alone:?}") };
    assert_eq!(detail, "no peer but this host is listed");
}

#[test]
fn a_resolver_that_never_answers_costs_no_more_than_the_timeout() {
    let names = BoundedResolver::new(
        |_| {
            std::thread::sleep(LONG * 3);
            Ok(Vec::new())
        },
        Permits::new(3).into(),
    );
    let urls = ["http://a.test/", "http://b.test/", "http://c.test/", "http://d.test/"];
    let targets: Vec<HealthUrl> = urls.iter().map(|url| HealthUrl::new(url)).collect();
    let start = Instant::now();
    let seen = with_prober("/nonexistent", &names, |prober| prober.peers(&targets, MEDIUM));
    assert!(start.elapsed() < LONG, "{:?}", start.elapsed());
    let seen = seen.unwrap().probes;
    let with = |cause: NameError| {
        let verdict = ProbeResult::Unhealthy(ProbeFailure::Name(cause));
        seen.iter().filter(|probe| probe.verdict == verdict).count()
    };
    assert_eq!((with(NameError::Timeout(MEDIUM)), with(NameError::Busy(3))), (3, 1), "{seen:?}");
}

#[cfg(feature = "tls")]
#[test]
fn https_needs_an_authority_that_this_host_trusts() {
    let roots = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/tls/authority.pem");
    let good = Endpoint::start_tls(PEER, OK);
    assert_eq!(probe_with(roots, &good.url("https"), LONG), ProbeResult::Healthy(200));
    let other_name = Endpoint::start_tls("127.0.0.3", OK);
    let plain = Endpoint::start(PEER, OK);
    for (what, roots, url) in [
        ("an unknown authority", "/nonexistent", good.url("https")),
        ("the name of another", roots, other_name.url("https")),
        ("no TLS at all", roots, plain.url("https")),
    ] {
        let verdict = probe_with(roots, &url, LONG);
        assert!(
            matches!(verdict, ProbeResult::Unhealthy(ProbeFailure::Tls(_))),
            "{what}: {verdict:?}"
        );
    }
    let silent = Endpoint::start_tls(PEER, Behaviour::Drips("HTTP/1.1 200 OK\r\nA: "));
    let verdict = probe_with(roots, &silent.url("https"), SHORT);
    assert_eq!(
        verdict,
        ProbeResult::Unhealthy(ProbeFailure::Timeout(SHORT)),
        "a header without end"
    );
    // The handshake and the response each meet the timeout, but their sum does not.
    let late = Endpoint::start_tls(PEER, Behaviour::LateTwice(SHORT * 3 / 4)).url("https");
    let verdict = probe_with(roots, &late, SHORT);
    assert_eq!(
        verdict,
        ProbeResult::Unhealthy(ProbeFailure::Timeout(SHORT)),
        "one deadline for all of it"
    );
    assert_eq!(probe_with(roots, &late, LONG), ProbeResult::Healthy(200));
    // The file has no certificate, so only the built-in authorities apply, and they reject it.
    let broken = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    let verdict = probe_with(broken, &good.url("https"), LONG);
    assert!(matches!(verdict, ProbeResult::Unhealthy(ProbeFailure::Tls(_))), "{verdict:?}");
}

#[test]
fn the_first_answer_of_a_local_url_is_reported() {
    let good = Endpoint::start("127.0.0.1", OK);
    let names = BoundedResolver::system();
    let said = with_prober("/nonexistent", &names, |prober| {
        prober.local(&HealthUrl::new(&good.url("http")), UrlHistory::NeverAnswered, LONG)
    });
    assert_eq!(said.unwrap(), LocalUrl::Answers);
}
