//! Fault injection, without hooks in renew: wrappers for git, compose, cp and the scripts, a proxy for the
//! engine's socket, and strace for system calls. Each counts effects and injects a fault at one of them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, kill_process};

use super::point::{Call, Moment, Point, Source, Victim};
use crate::support::{Front, Output, OwnEngine, Running, Sandbox, Turn, run};

/// Wraps an executable: counts its starts, and kills at the one that the file `trap` names. `$PPID` is
/// renew, and `$$` leads the process group that renew made for the wrapper.
const WRAPPER: &str = r#"#!/bin/sh
NOTE
echo >>'ROOT/hits.KIND'
if read -r kind nth moment victim 2>/dev/null <'ROOT/trap' && [ "$kind" = KIND ] &&
    [ "$(wc -l <'ROOT/hits.KIND')" -eq "$nth" ]; then
    strike() {
        echo >'ROOT/fired'
        case $victim in
            renew) kill -9 $PPID ;;
            all | power) kill -9 $PPID; kill -9 -$$ ;;
            child) kill -9 -$$ ;;
            told) kill -TERM $PPID ;;
        esac
    }
    [ "$moment" = after ] || strike
    'REAL' "$@"
    code=$?
    [ "$moment" = before ] || strike
    exit $code
fi
INSIDE
exec 'REAL' "$@"
"#;

/// An addition to the wrapper of git, for points at a system call of one command, such as
/// `checkout.rename`. If git is killed there, the wrapper dies the same way.
const INSIDE: &str = r#"
for word in "$@"; do
    case $word in fetch | checkout | update-index | update-ref | index-pack) break ;; esac
done
if [ "${kind%.*}" = "$word" ]; then
    strace -f -q -o 'ROOT/strace.log' -e "trace=${kind#*.}" \
        -e "inject=${kind#*.}:signal=KILL:when=$nth" 'REAL' "$@"
    code=$?
    if grep -q 'killed by SIGKILL' 'ROOT/strace.log'; then
        echo >'ROOT/fired'
        [ "$victim" = child ] || { kill -9 $PPID; kill -9 -$$; }
        [ "$code" -lt 128 ] || kill -9 $$
    fi
    exit $code
fi
"#;

/// The traps of one sandbox.
pub struct Traps {
    root: PathBuf,
    state: Arc<Mutex<ProxyState>>,
    front: Front,
    /// If there are any, `fsync` and `mkdir` count only for these.
    folders: Vec<String>,
}

/// The state that is shared with the proxy for the engine.
#[derive(Default)]
struct ProxyState {
    armed: Option<Point>,
    renew: Option<Pid>,
    count: usize,
    /// The inspections since a container was first started, if one was.
    inspections: Option<usize>,
    fired: bool,
    /// Whether the engine is unreachable.
    cut: bool,
    /// The private engine, if the sandbox has one.
    engine: Option<OwnEngine>,
}

impl ProxyState {
    /// Counts a request to the engine. Returns its source and number, if it is an effect.
    fn note(&mut self, line: &str, head: &str) -> Option<(Source, usize)> {
        if !line.starts_with("GET ") && !line.starts_with("HEAD ") {
            self.inspections = self.inspections.or(line.contains("/start").then_some(0));
            self.count += 1;
            return Some((Source::Engine, self.count));
        }
        let inspects = line.split_once("/containers/")?.1.contains("/json");
        let count =
            self.inspections.as_mut().filter(|_| inspects && head.contains("agent: renew"))?;
        *count += 1;
        Some((Source::Watch, *count))
    }
}

/// The outcome of a run with a fault point.
pub struct FaultedRun {
    /// Whether the fault was injected.
    pub fired: bool,
    /// Whether the run got as far as the effect.
    pub reached: bool,
    /// The output of the run, as far as it got.
    pub output: Output,
}

impl Traps {
    /// Installs the wrappers and the proxy. No fault is injected before [`Traps::sync_with_fault`].
    pub fn install(sandbox: &Sandbox, engine: Option<OwnEngine>) -> Traps {
        let root = sandbox.root().to_owned();
        let state = Arc::new(Mutex::new(ProxyState { engine, ..ProxyState::default() }));
        let traps =
            Traps { front: front(sandbox, state.clone()), state, root, folders: Vec::new() };
        let plugin = traps.root.join("docker/cli-plugins/docker-compose");
        let note = format!("echo \"$$ compose $*\" >>'{}/started.log'", traps.root.display());
        traps.write(&plugin, Source::Compose, sandbox.real_compose(), &note);
        traps.write(&traps.root.join("bin/git"), Source::Git, &on_path("git"), ":");
        traps.write(&traps.script(), Source::Script, &on_path("true"), ":");
        traps
    }

    /// Also wraps the programs that take a snapshot.
    pub fn wrap_copies(&self) {
        for name in ["cp", "sync"] {
            self.write(&self.root.join("bin").join(name), Source::Copy, &on_path(name), ":");
        }
    }

    /// Limits the faults in `fsync` and `mkdir` to these folders themselves.
    pub fn limit_to(&mut self, folders: impl Iterator<Item = PathBuf>) {
        self.folders = folders.map(|folder| folder.display().to_string()).collect();
    }

    /// The address of the proxy, for `docker.host`.
    pub fn engine(&self) -> String {
        format!("unix://{}", self.front.address)
    }

    /// What a script of the repository has to run to be counted.
    pub fn script(&self) -> PathBuf {
        self.root.join("bin/script")
    }

    fn write(&self, at: &Path, source: Source, real: &Path, note: &str) {
        let text = WRAPPER
            .replace("NOTE", note)
            .replace("INSIDE", if source == Source::Git { INSIDE } else { "" })
            .replace("ROOT", &self.root.display().to_string())
            .replace("KIND", &source.to_string())
            .replace("REAL", &real.display().to_string());
        fs::write(at, text).expect("a wrapper");
        fs::set_permissions(at, fs::Permissions::from_mode(0o755)).expect("a mode");
    }

    /// Runs a sync, and injects the fault of `point` if the run gets that far.
    pub fn sync_with_fault(&self, sandbox: &Sandbox, point: Point) -> FaultedRun {
        self.run_with_fault(sandbox, &["sync"], point)
    }

    /// The same for any command that syncs.
    pub fn run_with_fault(&self, sandbox: &Sandbox, args: &[&str], point: Point) -> FaultedRun {
        self.forget();
        let mut sync = sandbox.renew_command(args, &[]);
        match point.source {
            Source::Git | Source::Inside(..) | Source::Compose | Source::Script | Source::Copy => {
                self.arm(point);
            }
            Source::Engine | Source::Watch => {
                self.state.lock().expect("the state").armed = Some(point)
            }
            Source::Call(call) => {
                let inject = injection(call, point);
                let log = self.root.join("hits.call");
                // Log output would count as `write` calls.
                sync.env("RUST_LOG", "error");
                let mut options = vec!["-e", &inject];
                if matches!(call, Call::Sync | Call::Mkdir) {
                    options.extend(self.folders.iter().flat_map(|folder| ["-P", folder]));
                }
                sync = traced(&sync, &log, call.word(), &options);
            }
        }
        // The lock holds up the proxy until it has the process id of renew.
        let mut state = self.state.lock().expect("the state");
        let running = Running::start(sync).may_end_by(&[Signal::KILL, Signal::TERM]);
        state.renew = Some(running.pid());
        drop(state);
        let output = running.finish();
        {
            let mut state = self.state.lock().expect("the state");
            (state.armed, state.cut) = (None, false);
            if let Some(engine) = &state.engine {
                engine.start();
            }
        }
        let _ = fs::remove_file(self.root.join("trap"));
        let fired = match point.source {
            Source::Call(_) if point.victim == Victim::Error => {
                let log = fs::read_to_string(self.root.join("hits.call")).unwrap_or_default();
                log.contains("(INJECTED)")
            }
            Source::Call(_) => output.code == 137,
            Source::Engine | Source::Watch => self.state.lock().expect("the state").fired,
            _ => self.root.join("fired").exists(),
        };
        let reached = fired || self.hits(point.source) >= point.nth;
        FaultedRun { fired, reached, output }
    }

    /// Runs `push` against a daemon, and injects the fault of `point` there. strace counts the calls of
    /// each thread separately, so the thread that receives the pack is hit first.
    pub fn push_with_fault(&self, daemon: &Running, push: Command, point: Point) -> FaultedRun {
        self.forget();
        let (log, mut tracer) = (self.root.join("hits.call"), None);
        if let Source::Call(call) = point.source {
            let mut strace = Command::new("strace");
            strace
                .args(["-f", "-b", "execve", "-e", &format!("trace={}", call.word()), "-o"])
                .arg(&log);
            strace.args([
                "-e",
                &injection(call, point),
                "-p",
                &daemon.pid().as_raw_nonzero().to_string(),
            ]);
            tracer.insert(Running::start(strace)).wait_for_log("attached");
        } else {
            self.arm(point);
        }
        let output = run(push);
        // On TERM, strace can wait for ever to detach from a thread. After KILL the kernel detaches.
        if let Some(tracer) = tracer {
            tracer.kill_alone();
        }
        let _ = fs::remove_file(self.root.join("trap"));
        let log = fs::read_to_string(log).unwrap_or_default();
        let fired = self.root.join("fired").exists()
            || log.contains("(INJECTED)")
            || log.contains("killed by SIGKILL");
        FaultedRun { fired, reached: fired, output }
    }

    /// Tells the wrappers where to inject the fault.
    fn arm(&self, point: Point) {
        let Point { source, nth, moment, victim, .. } = point;
        let line = format!("{source} {nth} {} {}\n", moment.word(), victim.word());
        fs::write(self.root.join("trap"), line).expect("a trap");
    }

    /// Runs a sync without a fault, and counts the effects of each source except those inside git.
    pub fn count(&self, sandbox: &Sandbox) -> (Output, Vec<(Source, usize)>) {
        self.forget();
        let calls: Vec<&str> = Call::ALL.iter().map(|call| call.word()).collect();
        let log = self.root.join("hits.call");
        let output =
            run(traced(&sandbox.renew_command(&["sync"], &[]), &log, &calls.join(","), &[]));
        let counts = Source::all().into_iter().map(|source| (source, self.hits(source)));
        (output, counts.filter(|(_, count)| *count > 0).collect())
    }

    fn hits(&self, source: Source) -> usize {
        let lines = |name: String| fs::read_to_string(self.root.join(name)).unwrap_or_default();
        match source {
            Source::Engine => self.state.lock().expect("the state").count,
            Source::Watch => self.state.lock().expect("the state").inspections.unwrap_or(0),
            Source::Inside(..) => 0,
            Source::Call(call) => {
                let begin = format!("{}(", call.word());
                lines("hits.call".to_owned())
                    .lines()
                    .filter(|line| line.starts_with(&begin))
                    .count()
            }
            Source::Git | Source::Compose | Source::Script | Source::Copy => {
                lines(format!("hits.{source}")).lines().count()
            }
        }
    }

    fn forget(&self) {
        for name in
            ["hits.git", "hits.compose", "hits.script", "hits.copy", "hits.call", "trap", "fired"]
        {
            let _ = fs::remove_file(self.root.join(name));
        }
        let mut state = self.state.lock().expect("the state");
        *state = ProxyState { engine: state.engine.take(), ..ProxyState::default() };
    }
}

/// The strace expression that injects the fault of a point.
fn injection(call: Call, point: Point) -> String {
    let how = if point.victim == Victim::Error { "error=EIO" } else { "signal=KILL" };
    format!("inject={}:{how}:when={}", call.word(), point.nth)
}

/// The same command under strace, which follows neither its threads nor its children.
fn traced(command: &Command, log: &Path, calls: &str, more: &[&str]) -> Command {
    let mut strace = Command::new("strace");
    strace.args(["-qq", "-e", "signal=none", "-e", &format!("trace={calls}"), "-o"]).arg(log);
    strace.args(more).arg(command.get_program()).args(command.get_args()).env_clear();
    strace.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    strace.current_dir(command.get_current_dir().expect("a directory"));
    strace
}

/// Starts the proxy for the engine's socket.
fn front(sandbox: &Sandbox, state: Arc<Mutex<ProxyState>>) -> Front {
    let engine = sandbox.engine_socket();
    Front::unix(&sandbox.root().join("front.sock"), engine.as_ref(), move |line, head| {
        let mut known = state.lock().expect("the state");
        if known.cut {
            return Turn::Answer(String::new());
        }
        let effect = known.note(line, head);
        let Some(point) = known.armed.filter(|point| effect == Some((point.source, point.nth)))
        else {
            return Turn::Pass;
        };
        let renew = known.renew.expect("a run");
        // renew waits for compose, so while it has a child, requests come from that child.
        let by_child = !descendants(renew).is_empty();
        if point.victim == Victim::Child && !by_child {
            return Turn::Pass;
        }
        known.fired = true;
        known.cut = point.victim == Victim::Link;
        let ends = known.engine.clone().filter(|_| point.victim.is_engine());
        let ends = ends.filter(|_| point.victim != Victim::Power);
        match (point.moment, ends) {
            // The request is not forwarded, and its sender gets no answer.
            (Moment::Before, Some(engine)) => {
                end(&engine, renew, point.victim);
                Turn::Answer(String::new())
            }
            (Moment::After, Some(engine)) => {
                Turn::Then(Box::new(move || end(&engine, renew, point.victim)))
            }
            (Moment::Before, None) => {
                strike(renew, point.victim);
                match point.victim == Victim::Sigterm || by_child && point.victim == Victim::Renew {
                    true => Turn::Pass,
                    false => Turn::Answer(String::new()),
                }
            }
            (Moment::After, None) => Turn::Then(Box::new(move || strike(renew, point.victim))),
        }
    })
}

/// Stops or kills the engine. Except in an upgrade, it stays down until the run has ended.
fn end(engine: &OwnEngine, renew: Pid, victim: Victim) {
    if victim == Victim::Reboot {
        strike(renew, Victim::Sigterm);
    }
    engine.end(if victim == Victim::Crash { Signal::KILL } else { Signal::TERM });
    if victim == Victim::Upgrade {
        engine.start();
    }
}

fn strike(renew: Pid, victim: Victim) {
    let children = match victim {
        Victim::Link | Victim::Error | Victim::Upgrade | Victim::Crash | Victim::Reboot => return,
        Victim::Sigterm => {
            let _ = kill_process(renew, Signal::TERM);
            return;
        }
        Victim::Renew => Vec::new(),
        Victim::All | Victim::Child | Victim::Power => descendants(renew),
    };
    let renew = (victim != Victim::Child).then_some(renew);
    for pid in renew.into_iter().chain(children) {
        // It may have ended by itself.
        let _ = kill_process(pid, Signal::KILL);
    }
}

/// The living processes that a process started, and those that they started: field 4 of proc(5)
/// `/proc/PID/stat` names the parent.
fn descendants(of: Pid) -> Vec<Pid> {
    let processes = fs::read_dir("/proc").expect("processes").flatten();
    let parents: Vec<(i32, i32)> = processes
        .filter_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
            let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
            if fields.next()? == "Z" {
                return None;
            }
            Some((pid, fields.next()?.parse().ok()?))
        })
        .collect();
    let mut family = vec![of.as_raw_nonzero().get()];
    let mut looked_at = 0;
    while let Some(parent) = family.get(looked_at).copied() {
        family.extend(parents.iter().filter(|(_, of)| *of == parent).map(|(pid, _)| *pid));
        looked_at += 1;
    }
    family.into_iter().skip(1).filter_map(Pid::from_raw).collect()
}

fn on_path(name: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut places = std::env::split_paths(&path).map(|dir| dir.join(name));
    places.find(|path| path.is_file()).unwrap_or_else(|| panic!("no {name}: run scripts/setup"))
}
