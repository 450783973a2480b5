//! A real git server for a sandbox's remote, and a link to it that counts bytes, is slow or breaks.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::{Sandbox, free_address};

/// Ends when dropped.
pub struct GitServer {
    child: Child,
    port: u16,
}

impl GitServer {
    /// Serves the remote over loopback, and makes the host's checkout follow it there.
    pub fn start(sandbox: &Sandbox) -> GitServer {
        let port = free_address().port();
        let base: &Path = sandbox.root();
        let log = base.join("git-daemon.log");
        let child = Command::new("git")
            .args(["daemon", "--verbose", "--export-all", "--reuseaddr", "--listen=127.0.0.1"])
            .arg(format!("--port={port}"))
            .arg(format!("--base-path={}", base.display()))
            .arg(base)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(File::create(&log).expect("a log"))
            .spawn()
            .expect("git daemon");
        let server = GitServer::of(child, port);
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            sleep(Duration::from_millis(20));
        }
        follow(sandbox, port);
        server
    }

    /// Takes over a server that has been started on this `port`.
    pub fn of(child: Child, port: u16) -> GitServer {
        GitServer { child, port }
    }

    /// Makes the host's checkout follow the remote through a new link.
    pub fn link(&self, sandbox: &Sandbox) -> Arc<Link> {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        follow(sandbox, listener.local_addr().expect("an address").port());
        let (link, port) = (Arc::<Link>::default(), self.port);
        let shared = Arc::clone(&link);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(("127.0.0.1", port)) else { continue };
                let [to_client, to_server] =
                    [&client, &server].map(|it| it.try_clone().expect("a handle"));
                for (from, to) in [(client, to_server), (server, to_client)] {
                    let link = Arc::clone(&shared);
                    thread::spawn(move || link.carry(from, to));
                }
            }
        });
        link
    }
}

fn follow(sandbox: &Sandbox, port: u16) {
    let url = format!("git://127.0.0.1:{port}/remote.git");
    sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &url]);
}

/// The way to a [`GitServer`].
#[derive(Default)]
pub struct Link {
    quality: Mutex<Quality>,
    bytes: AtomicUsize,
}

#[derive(Clone, Copy, Default)]
pub enum Quality {
    #[default]
    Good,
    /// It carries so many bytes a second.
    Slow(usize),
    /// Each connection ends after so many bytes.
    BreaksAfter(usize),
}

impl Link {
    /// Takes effect at once, in open connections too.
    pub fn set(&self, quality: Quality) {
        *self.quality.lock().expect("the quality") = quality;
    }

    /// The bytes in both directions since the last call.
    pub fn take_bytes(&self) -> usize {
        self.bytes.swap(0, Ordering::SeqCst)
    }

    fn carry(&self, mut from: TcpStream, mut to: TcpStream) {
        let (mut chunk, mut carried) = ([0; 4096], 0);
        while let Ok(length @ 1..) = from.read(&mut chunk) {
            carried += length;
            let quality = *self.quality.lock().expect("the quality");
            match quality {
                Quality::BreaksAfter(most) if carried > most => break,
                Quality::Slow(rate) => sleep(Duration::from_secs_f64(length as f64 / rate as f64)),
                Quality::Good | Quality::BreaksAfter(_) => {}
            }
            self.bytes.fetch_add(length, Ordering::SeqCst);
            if to.write_all(&chunk[..length]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    }
}

impl Sandbox {
    /// Gives the remote this many pull requests, and as many tags.
    pub fn add_pull_requests_and_tags(&self, count: usize) {
        let id = self.git(&self.root().join("author"), &["rev-parse", "HEAD"]);
        let line = |n| format!("{id} refs/pull/{n}/head\n{id} refs/tags/v{n}\n");
        self.write("remote.git/packed-refs", &(0..count).map(line).collect::<String>());
    }
}

impl Drop for GitServer {
    fn drop(&mut self) {
        // `git` passes TERM on to the server, which is its child.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let _ = self.child.wait();
    }
}
