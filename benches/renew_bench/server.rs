//! A git server for a sandbox's remote, so that what the server does is not counted.

use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::support::Sandbox;

/// Ends when dropped.
pub struct Server {
    child: Child,
    log: PathBuf,
}

impl Server {
    /// Serves the remote over loopback, and makes the host's checkout follow it there.
    pub fn start(sandbox: &Sandbox) -> Server {
        let port = {
            let probe = TcpListener::bind("127.0.0.1:0").expect("a port");
            probe.local_addr().expect("an address").port()
        };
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
        let server = Server { child, log };
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            sleep(Duration::from_millis(20));
        }
        let url = format!("git://127.0.0.1:{port}/remote.git");
        sandbox.git(&sandbox.host, &["remote", "set-url", "origin", &url]);
        server
    }

    /// The number of requests so far.
    pub fn requests(&self) -> u32 {
        let log = fs::read_to_string(&self.log).expect("the log");
        log.matches("Request upload-pack").count().try_into().expect("a small number")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // `git` passes TERM on to the server, which is its child.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let _ = self.child.wait();
    }
}
