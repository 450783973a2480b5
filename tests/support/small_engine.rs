//! An engine of the sandbox's own: it can be stopped, killed and started again, and its disk is small
//! enough to be filled. It has processes and mounts of its own, and no network: containers on it say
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

/// Becomes unshare(1), the holder of the engine's namespaces; its arguments name the sandbox, so that
/// the guard knows it. Only the disk itself is mounted where renew sees it too, as on any host.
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

/// The first process there, as systemd is on a host: when the engine ends, whatever it leaves lives on, and
/// it is started again once it shall be.
const INIT: &str = r#"
own=$1 id=$2
# What a story puts there is installed for this engine alone.
mkdir -p "$own/bin"
export PATH="$PATH:$own/bin"
while :; do
    dockerd --config-file "$own/daemon.json" --host "unix://$own/docker.sock" \
        --storage-driver overlay2 --data-root "$own/data" --exec-root "$own/exec" \
        --pidfile "$own/pid" --iptables=false --ip6tables=false \
        --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$id" &
    wait $! || :
    rm -f "$own/pid"
    # Numbers come back soon here, and an engine takes any process that has this one for its containerd.
    held=$(cat "$own/exec/containerd/containerd.pid" 2>/dev/null || :)
    [ "$(cat "/proc/$held/comm" 2>/dev/null || :)" = containerd ] || rm -f "$own/exec/containerd/containerd.pid"
    until [ -e "$own/again" ]; do sleep 0.05; done
    rm -f "$own/again"
done
"#;

/// Whether an engine is to answer.
#[derive(Clone, Copy)]
pub enum Freeze {
    Begin,
    End,
}

/// An engine of a sandbox's own, apart from what it holds.
#[derive(Clone)]
pub struct OwnEngine {
    own: PathBuf,
}

impl OwnEngine {
    /// The engine alone gets a signal and ends. After TERM all containers have ended before it, as when
    /// docker is upgraded; after KILL they live on until there is another one.
    pub fn end(&self, signal: Signal) {
        let Some(engine) = self.process() else { return };
        // It may be ending already.
        let _ = kill_process(engine, signal);
        wait_for("the engine to end", 300, || (self.process() != Some(engine)).then_some(()));
    }

    /// Starts it again if it has ended, and as often as it takes, as systemd does.
    pub fn start(&self) {
        wait_for("the engine to be back", 300, || {
            if self.process().is_none() {
                File::create(self.own.join("again")).expect("a file");
            }
            self.answers().then_some(())
        });
        // It may have been asked for once more while it came.
        let _ = fs::remove_file(self.own.join("again"));
    }

    /// Somebody edits its `daemon.json` and has it read anew.
    pub fn reconfigure(&self, config: &Value) {
        fs::write(self.own.join("daemon.json"), config.to_string()).expect("a file");
        kill_process(self.process().expect("an engine"), Signal::HUP).expect("to signal it");
    }

    /// Somebody installs a program where only this engine finds it.
    pub fn install(&self, program: &str, script: &str) {
        let path = self.own.join("bin").join(program);
        fs::write(&path, script).expect("a file");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("its mode");
    }

    /// An engine listens before it is ready, and may still fail then: it has to say something.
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

    /// It is a grandchild of whoever holds its namespaces.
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
    /// From now on everything plays on an engine of this sandbox's own, whose disk has this size. One
    /// that was killed comes back with its disk.
    #[track_caller]
    pub fn on_a_small_engine(&mut self, mebibytes: u64) {
        self.on_an_engine_with(mebibytes, &json!({}));
    }

    /// The same, with this `daemon.json`.
    #[track_caller]
    pub fn on_an_engine_with(&mut self, mebibytes: u64, config: &Value) {
        self.on_an_engine_from(INIT, mebibytes, config);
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

    /// That engine by itself.
    pub fn own_engine(&self) -> OwnEngine {
        assert!(self.engine.is_some(), "it has an engine of its own");
        OwnEngine { own: self.root().join("engine") }
    }

    /// Its engine dies, and all its containers with it.
    pub fn kill_engine(&self) {
        let holder = self.own_engine().holder();
        kill_process_group(holder, Signal::KILL).expect("to kill the engine");
        wait_for("the engine to be gone", 300, || {
            let left = fs::read_dir(format!("/proc/{}", holder.as_raw_nonzero()));
            (left.is_err() || !self.own_engine().answers()).then_some(())
        });
    }

    /// Its engine stops working, or goes on: it holds its sockets and answers nobody.
    pub fn freeze_engine(&self, freeze: Freeze) {
        let signal = match freeze {
            Freeze::Begin => Signal::STOP,
            Freeze::End => Signal::CONT,
        };
        kill_process(self.own_engine().process().expect("an engine"), signal)
            .expect("to signal it");
    }

    /// Where docker is, for whatever is to talk to the same engine.
    pub(super) fn docker_host(&self) -> Option<OsString> {
        let own = |socket: &PathBuf| OsString::from(format!("unix://{}", socket.display()));
        self.engine.as_ref().map(own).or_else(|| std::env::var_os("DOCKER_HOST"))
    }

    /// The folder of its engine's data.
    pub fn engine_disk(&self) -> PathBuf {
        self.root().join("engine/data")
    }

    /// What its engine's disk has free, in bytes.
    pub fn engine_disk_free(&self) -> u64 {
        let stat = rustix::fs::statvfs(self.engine_disk()).expect("the engine's disk");
        stat.f_bavail * stat.f_frsize
    }

    /// Somebody fills its engine's disk, but for so many bytes; what was filled before is freed.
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

    /// And gives it back.
    pub fn free_engine_disk(&self) {
        let _ = fs::remove_file(self.filler());
    }

    fn filler(&self) -> PathBuf {
        self.engine_disk().join("somebody-else's")
    }
}
