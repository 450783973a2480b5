//! The harness of the engine tests. Each test gets a [`Sandbox`] with its own git remote, checkout,
//! registry and containers, which is removed afterwards. The harness never touches a container,
//! image, network or volume that it did not create.

pub mod binary;
mod certificates;
mod clearing;
mod crash;
mod daemon;
pub mod default_states;
mod endpoint;
mod engine;
mod etcd;
pub mod far_registry;
mod fleet;
mod front;
mod git_server;
pub mod http;
pub mod image;
mod loop_disk;
mod machine;
pub mod markdown;
mod pace;
mod parity;
pub mod port;
pub mod prerequisites;
mod process;
mod programs;
mod random;
mod registry;
mod report;
mod sandbox;
mod small_engine;
mod snapshot;
mod stored;
mod terminal;
mod three_hosts;
mod turn;
mod wrappers;

use std::time::{Duration, Instant};

pub use binary::{binary, project};
pub use certificates::{certificates, ciphers};
pub use endpoint::Endpoint;
pub use engine::{label, text};
pub use etcd::EtcdCluster;
pub use front::{Front, Turn};
pub use git_server::{GitServer, Link, Quality};
pub use image::LABEL;
pub use loop_disk::{Journal, LoopDisk};
pub use machine::Machine;
pub use process::{Output, Running, run};
pub use programs::Program;
pub use random::Random;
pub use registry::Registry;
pub use renew_test_kit::needs;
pub use sandbox::{Form, Sandbox};
pub use small_engine::{Freeze, OwnEngine};
pub use three_hosts::{HOSTS, ThreeHosts, trials};

/// Polls until `look` finds something; panics with `what` after `limit_s` seconds.
pub fn wait_for<T>(what: &str, limit_s: u64, mut look: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + Duration::from_secs(limit_s);
    loop {
        let began = Instant::now();
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < end, "waited {limit_s} s in vain for {what}");
        // An expensive poll is repeated less often: it competes with the work that is waited for.
        let pause = began.elapsed() * 10;
        std::thread::sleep(pause.clamp(Duration::from_millis(20), Duration::from_millis(200)));
    }
}

/// Returns a free port on a loopback address that no other test uses, so that it stays free until
/// the caller binds it.
pub fn free_address() -> std::net::SocketAddrV4 {
    static ASKED: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let asked = ASKED.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
    let seed = image::digest(format!("{} {asked}", std::process::id()).as_bytes());
    let octet = |at: usize| u8::from_str_radix(&seed[at..at + 2], 16).expect("hex") % 254 + 1;
    let own = std::net::Ipv4Addr::new(127, octet(8), octet(10), octet(12));
    let listener = std::net::TcpListener::bind((own, 0)).expect("a port");
    let port = listener.local_addr().expect("an address").port();
    std::net::SocketAddrV4::new(own, port)
}
