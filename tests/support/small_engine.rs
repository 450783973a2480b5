//! A private docker engine that a test can stop, kill and restart, with a disk small enough to
//! fill. It has its own pid and mount namespaces and no network, so its containers need
//! `network_mode: none`. The sandbox's guard ends it.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::{Value, json};

use super::{Sandbox, wait_for};

/// Executes unshare(1), which holds the engine's namespaces. Its arguments name the sandbox, so
/// that the guard recognises it. Only the disk is mounted where renew sees it too, as on any host.
const HOLDER: &str = r#"
own=$1 id=$2 bytes=$4
mkdir -p "$own/data"
mountpoint -q "$own/data" || mount -t tmpfs -o "size=$bytes" tmpfs "$own/data"
# As after a boot: nothing of an engine that was there before runs any more.
rm -rf "$own/exec" "$own/pid" "$own/docker.sock" "$own/again"
echo "$5" >"$own/daemon.json"
echo $$ >"$own/holder"
exec unshare --mount --pid --fork --kill-child --mount-proc /bin/sh -c "$3" engine "$own" "$id"
"#;

/// The init process of the namespace. Like systemd, it lets the engine's children outlive the
/// engine, and restarts it on request.
const INIT: &str = r#"
own=$1 id=$2
# Programs that a test puts there are visible to this engine only.
mkdir -p "$own/bin"
export PATH="$PATH:$own/bin"
while :; do
    dockerd --config-file "$own/daemon.json" --host "unix://$own/docker.sock" \
        --storage-driver overlay2 --data-root "$own/data" --exec-root "$own/exec" \
        --pidfile "$own/pid" --iptables=false --ip6tables=false \
        --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$id" &
    wait $! || :
    rm -f "$own/pid"
    # Pids are reused quickly here, and the engine takes any process with this pid for its containerd.
    held=$(cat "$own/exec/containerd/containerd.pid" 2>/dev/null || :)
    [ "$(cat "/proc/$held/comm" 2>/dev/null || :)" = containerd ] || rm -f "$own/exec/containerd/containerd.pid"
    until [ -e "$own/again" ]; do sleep 0.05; done
    rm -f "$own/again"
done
"#;

/// Whether the engine is frozen.
#[derive(Clone, Copy)]
pub enum Freeze {
    Begin,
    End,
}

/// A handle to control a sandbox's private engine.
#[derive(Clone)]
pub struct OwnEngine {
    own: PathBuf,
}

impl OwnEngine {
    /// Signals only the engine, and waits for its exit. TERM stops all containers first, as in an
    /// upgrade of docker; after KILL they keep running until the next engine starts.
    pub fn end(&self, signal: Signal) {
        let Some(engine) = self.process() else { return };
        // It may be ending already.
        let _ = kill_process(engine, signal);
        wait_for("the engine to end", 300, || (self.process() != Some(engine)).then_some(()));
    }

    /// Restarts the engine if it has ended, retrying as systemd does.
    pub fn start(&self) {
        wait_for("the engine to be back", 300, || {
            if self.process().is_none() {
                File::create(self.own.join("again")).expect("a file");
            }
            self.answers().then_some(())
        });
        // Another restart may have been requested while it was starting.
        let _ = fs::remove_file(self.own.join("again"));
    }

    /// Rewrites `daemon.json`, and makes the engine reload it.
    pub fn reconfigure(&self, config: &Value) {
        fs::write(self.own.join("daemon.json"), config.to_string()).expect("a file");
        kill_process(self.process().expect("an engine"), Signal::HUP).expect("to signal it");
    }

    /// Installs a program that only this engine finds.
    pub fn install(&self, program: &str, script: &str) {
        let path = self.own.join("bin").join(program);
        fs::write(&path, script).expect("a file");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("its mode");
    }

    /// An engine listens before it is ready and may still fail, so require an answer.
    fn answers(&self) -> bool {
        let ask = || -> std::io::Result<bool> {
            let mut engine = UnixStream::connect(self.own.join("docker.sock"))?;
            engine.set_read_timeout(Some(Duration::from_secs(2)))?;
            engine.write_all(b"GET /_ping HTTP/1.0\r\n\r\n")?;
            let mut answer = [0; 12];
            engine.read_exact(&mut answer)?;
            Ok(answer.ends_with(b" 200"))
        };
        ask().unwrap_or(false)
    }

    fn holder(&self) -> Pid {
        let holder = fs::read_to_string(self.own.join("holder")).expect("an engine");
        Pid::from_raw(holder.trim().parse().expect("a process id")).expect("a process")
    }

    /// The engine is a grandchild of the process that holds its namespaces.
    fn process(&self) -> Option<Pid> {
        let children = |of: &str| {
            fs::read_to_string(format!("/proc/{of}/task/{of}/children")).unwrap_or_default()
        };
        let init = children(&self.holder().as_raw_nonzero().to_string());
        let below = children(init.trim());
        let is_engine = |pid: &&str| {
            fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name == "dockerd\n")
        };
        let engine = below.split_whitespace().find(is_engine)?;
        Pid::from_raw(engine.parse().ok()?)
    }
}

impl Sandbox {
    /// Switches this sandbox to a private engine with a disk of this size. An engine that was
    /// killed restarts with its old disk.
    #[track_caller]
    pub fn on_a_small_engine(&mut self, mebibytes: u64) {
        self.on_an_engine_with(mebibytes, &json!({}));
    }

    /// The same, with this `daemon.json`.
    #[track_caller]
    pub fn on_an_engine_with(&mut self, mebibytes: u64, config: &Value) {
        self.on_an_engine_from(INIT, mebibytes, config);
    }

    /// The same, after the shell commands `prelude` have run in the engine's namespaces.
    #[track_caller]
    pub fn on_an_engine_after(&mut self, prelude: &str, mebibytes: u64, config: &Value) {
        self.on_an_engine_from(&format!("{prelude}\n{INIT}"), mebibytes, config);
    }

    /// The same, started by the script `init`, which gets the engine's folder and the sandbox's id.
    #[track_caller]
    pub fn on_an_engine_from(&mut self, init: &str, mebibytes: u64, config: &Value) {
        let own = self.root().join("engine");
        let log = self.root().join("engine.log");
        let out = File::create(&log).expect("a log");
        let mut holder = Command::new("/bin/sh");
        holder.args(["-euc", HOLDER, "holder"]).arg(&own).arg(&self.id).arg(init);
        holder.arg((mebibytes << 20).to_string()).arg(config.to_string()).stdin(Stdio::null());
        holder.stdout(out.try_clone().expect("a second handle")).stderr(out).process_group(0);
        let mut holder = holder.spawn().expect("a shell");
        self.engine = Some(own.join("docker.sock"));
        wait_for("an engine of its own (root, and the dockerd of scripts/setup)", 300, || {
            let said = || fs::read_to_string(&log).unwrap_or_default();
            let ended = holder.try_wait().expect("to ask for the engine");
            assert!(ended.is_none(), "no engine of its own: {}", said());
            self.own_engine().answers().then_some(())
        });
    }

    /// Returns a handle to the private engine.
    pub fn own_engine(&self) -> OwnEngine {
        assert!(self.engine.is_some(), "it has an engine of its own");
        OwnEngine { own: self.root().join("engine") }
    }

    /// Kills the engine and all its containers.
    pub fn kill_engine(&self) {
        let holder = self.own_engine().holder();
        kill_process_group(holder, Signal::KILL).expect("to kill the engine");
        wait_for("the engine to be gone", 300, || {
            let left = fs::read_dir(format!("/proc/{}", holder.as_raw_nonzero()));
            (left.is_err() || !self.own_engine().answers()).then_some(())
        });
    }

    /// Freezes or thaws the engine. A frozen engine keeps its sockets open but does not answer.
    pub fn freeze_engine(&self, freeze: Freeze) {
        let signal = match freeze {
            Freeze::Begin => Signal::STOP,
            Freeze::End => Signal::CONT,
        };
        kill_process(self.own_engine().process().expect("an engine"), signal)
            .expect("to signal it");
    }

    /// The address of this sandbox's engine, for other clients.
    pub(super) fn docker_host(&self) -> Option<OsString> {
        let own = |socket: &PathBuf| OsString::from(format!("unix://{}", socket.display()));
        self.engine.as_ref().map(own).or_else(|| std::env::var_os("DOCKER_HOST"))
    }

    /// The folder of its engine's data.
    pub fn engine_disk(&self) -> PathBuf {
        self.root().join("engine/data")
    }

    /// The free space on the engine's disk, in bytes.
    pub fn engine_disk_free(&self) -> u64 {
        let stat = rustix::fs::statvfs(self.engine_disk()).expect("the engine's disk");
        stat.f_bavail * stat.f_frsize
    }

    /// Fills the engine's disk except for this many bytes, replacing any earlier filler.
    pub fn fill_engine_disk(&self, but_bytes: u64) {
        self.free_engine_disk();
        let mut left = self.engine_disk_free().saturating_sub(but_bytes);
        let mut file = OpenOptions::new();
        let mut file = file.create(true).append(true).open(self.filler()).expect("a file");
        while left > 0 {
            let part = left.min(1 << 16);
            let bytes = vec![0; usize::try_from(part).expect("a small number")];
            if file.write_all(&bytes).is_err() {
                break;
            }
            left -= part;
        }
    }

    /// Removes the filler from the engine's disk.
    pub fn free_engine_disk(&self) {
        let _ = fs::remove_file(self.filler());
    }

    fn filler(&self) -> PathBuf {
        self.engine_disk().join("somebody-else's")
    }
}
