//! The sandbox of one test: its parts, set-up and clean-up. Everything it creates carries its id. A
//! guard process removes all of that when the sandbox is dropped, even if the test panics or is
//! killed.

use std::cell::{Cell, RefCell};
use std::fs;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::image::{self, Blob, LABEL, Machine};
use super::process::{Output, Running, run};
use super::programs::Program;
use super::registry::Registry;
use super::turn::Turn;
use super::wrappers::{Started, Wrappers};
use super::{binary, default_states, needs, pace, prerequisites};

/// The guard's script. It waits for the end of its input, then removes everything with the
/// sandbox's id, unless the input was `keep`. A logged process is killed only if its command line
/// still names the sandbox.
const REAPER: &str = r#"
id=$1 root=$2 label=$3
trap '' TERM
word=$(cat)
[ "$word" != keep ] || exit 0
# Without `state_dir`, the state of root lies outside the sandbox.
for named in $(grep -ls "^$root/" /var/lib/renew-*/tree); do rm -rf "${named%/tree}"*; done
# A test may have mounted a file system at the state directory, the tree or `disk`.
for dir in "$root/state" "$root/$id" "$root/disk"; do
    ! mountpoint -q "$dir" || umount -l "$dir"
done
# A machine and an engine of the sandbox's own (machine.rs, small_engine.rs): with the process that
# holds its namespaces ends everything in there.
if [ -f "$root/machine/holder" ]; then
    holder=$(cat "$root/machine/holder")
    if tr '\0' ' ' <"/proc/$holder/cmdline" 2>/dev/null | grep -q "$id"; then kill -9 "$holder"; fi
fi
own=$root/engine
if [ -f "$own/holder" ]; then
    holder=$(cat "$own/holder")
    if tr '\0' ' ' <"/proc/$holder/cmdline" 2>/dev/null | grep -q "$id"; then kill -9 "$holder"; fi
    # Killed processes take a moment to release their mounts and cgroups.
    left() { mountpoint -q "$own/data" || find /sys/fs/cgroup -type d -name "$id*" | grep -q .; }
    tries=0
    while left && [ "$tries" -lt 100 ]; do
        umount "$own/data"
        find /sys/fs/cgroup -depth -type d -path "*/$id*" -exec rmdir {} +
        tries=$((tries + 1))
        sleep 0.1
    done
    rm -rf "$root"
    exit
fi
for pid in $(cut -d' ' -f1 "$root/started.log" 2>/dev/null); do
    if [ -e "/proc/$pid" ] && grep -qs "$id" "/proc/$pid/cmdline"; then
        kill -9 "-$pid"
        word=
    fi
done
# The test has already removed its objects from the engine.
if [ "$word" = cleared ]; then
    rm -rf "$root"
    exit
fi
# renew's own image may be shared with other sandboxes, and so has no label.
docker rm -f "$id-renew"
docker rmi "$id-renew:1" "$id-renew:1-base"
containers=$(docker ps -aq --filter "label=$label=$id")
# A volume without a name that compose took over from another container has a name to docker.
kept=$(docker inspect -f '{{range .Mounts}}{{if eq .Type "volume"}}{{.Name}} {{end}}{{end}}' $containers)
[ -z "$containers" ] || docker rm -fv $containers
[ -z "$kept" ] || docker volume rm $kept
networks=$(docker network ls -q --filter "name=$id")
[ -z "$networks" ] || docker network rm $networks
volumes=$(docker volume ls -q --filter "name=$id")
[ -z "$volumes" ] || docker volume rm $volumes
# A base image can go only after the images that the classic builder has made from it.
for round in built bases; do
    images=$(docker images -aq --filter "label=$label=$id" | sort -u)
    [ -z "$images" ] || docker rmi -f $images
done
rm -rf "$root"
"#;

/// How an image is found under its name.
#[derive(Clone, Copy)]
pub enum Form {
    /// By its manifest.
    Alone,
    /// In an index, by platform.
    Index,
}

/// A git remote, a host's checkout, a registry, and everything that renew creates from them.
pub struct Sandbox {
    /// Unique in this machine; also the compose project of a stack in the repository's root.
    pub id: String,
    /// The host's checkout.
    pub host: PathBuf,
    /// The renew binary under test.
    binary: PathBuf,
    pub(super) wrappers: Wrappers,
    registry: RefCell<Registry>,
    base: Blob,
    pushes: Cell<u32>,
    /// The arguments that precede every manual compose command.
    pub(super) by_hand: RefCell<Vec<String>>,
    /// True once [`Sandbox::heal_all`] has been called.
    heals_all: Cell<bool>,
    /// The socket of an engine of its own, if it has one.
    pub(super) engine: Option<PathBuf>,
    reaper: Option<Child>,
    root: TempDir,
    _turn: Turn,
}

impl Sandbox {
    /// A sandbox with one commit (a README) and a config of one service, `app`, in `compose.yaml`.
    /// `None` if the test is left out, see [`needs`].
    pub fn open() -> Option<Sandbox> {
        if !prerequisites::are_met() {
            return None;
        }
        let binary = binary().to_owned();
        pace::age_engine();
        let turn = Turn::take();
        let root = root_folder();
        let seed =
            format!("{}{:?}", root.path().display(), SystemTime::now().duration_since(UNIX_EPOCH));
        let id = format!("rt{}", &image::digest(seed.as_bytes())[7..17]);
        let sandbox = Sandbox {
            host: root.path().join(&id),
            binary,
            wrappers: Wrappers::install(root.path()),
            registry: RefCell::new(Registry::start(&root.path().join("registry"))),
            base: image::base(&id),
            pushes: Cell::new(0),
            by_hand: RefCell::default(),
            heals_all: Cell::default(),
            engine: None,
            reaper: Some(reaper(&id, root.path())),
            root,
            _turn: turn,
            id,
        };
        fs::create_dir(sandbox.root.path().join("home")).expect("a home");
        sandbox.git_init();
        sandbox.config(json!([{ "name": "app", "compose_files": ["compose.yaml"] }]));
        Some(sandbox)
    }

    /// The same; `None` too if compose is older than this major and minor version.
    pub fn with_compose(version: (u32, u32)) -> Option<Sandbox> {
        let sandbox = Sandbox::open()?;
        if sandbox.compose_is_before(version) {
            needs::left_out(&format!("it needs compose {}.{}: make current", version.0, version.1));
            return None;
        }
        Some(sandbox)
    }

    /// The same, with another build of renew.
    #[must_use]
    pub fn with_binary(mut self, binary: PathBuf) -> Sandbox {
        self.binary = binary;
        self
    }

    /// The folder of everything: remote, checkout, state, wrappers.
    pub fn root(&self) -> &Path {
        self.root.path()
    }

    /// The compose plugin itself, past the wrapper.
    pub fn real_compose(&self) -> &Path {
        &self.wrappers.compose
    }

    /// renew's state directory.
    pub fn state(&self) -> PathBuf {
        self.root().join("state")
    }

    /// Writes renew.json with these services.
    pub fn config(&self, services: Value) {
        let config = json!({
            "repo": { "dir": self.id },
            "state_dir": "state",
            "defaults": { "verify": { "timeout": "20s", "soak": "0s" } },
            "services": services,
        });
        self.write("renew.json", &self.fill(&config.to_string()));
        if self.heals_all.get() {
            self.heal_all();
        }
    }

    /// Writes `heal: all` into this and every later configuration, so that renew undoes a stop.
    pub fn heal_all(&self) {
        self.heals_all.set(true);
        if self.root().join("renew.json").exists() {
            self.amend_config(|config| config["defaults"]["heal"] = json!("all"));
        }
    }

    /// Configures one service, `app`, without rollback.
    pub fn config_without_rollback(&self) {
        self.config(json!([{
            "name": "app", "compose_files": ["compose.yaml"], "on_failure": "keep",
        }]));
    }

    /// Writes a file of the host, outside the repository.
    pub fn write(&self, name: &str, content: &str) {
        fs::write(self.root().join(name), content).expect("a file");
    }

    /// Replaces the placeholders in a text: `IMAGES` with the registry's prefix, `SANDBOX` with the
    /// id.
    pub fn fill(&self, text: &str) -> String {
        let images = format!("{}/{}", self.registry.borrow().address(), self.id);
        text.replace("IMAGES", &images).replace("SANDBOX", &self.id)
    }

    /// Pushes a new image as `name:tag`. Returns `IMAGES/name@sha256:…`, filled in.
    pub fn publish(&self, name_and_tag: &str) -> String {
        self.push(name_and_tag, |_| {})
    }

    /// Pushes an image whose manifest declares a false size for one layer (0 is the shared base).
    pub fn publish_with_false_size(&self, name_and_tag: &str, layer: usize, bytes: u64) -> String {
        self.push(name_and_tag, |image| image.swell(layer, bytes))
    }

    /// Pushes an image with this many extra bytes.
    pub fn publish_large(&self, name_and_tag: &str, mebibytes: usize) -> String {
        self.push(name_and_tag, |image| image.grow(mebibytes << 20))
    }

    /// Pushes an image that declares a `VOLUME`.
    pub fn publish_with_volume(&self, name_and_tag: &str, path: &str) -> String {
        self.push(name_and_tag, |image| image.declare_volume(path))
    }

    /// Pushes an image whose labels name a version and a forge.
    pub fn publish_version(&self, name_and_tag: &str, version: &str) {
        self.push(name_and_tag, |image| {
            image.configure(|config| {
                config["Labels"]["org.opencontainers.image.version"] = version.into();
                config["Labels"]["org.opencontainers.image.source"] =
                    "https://github.com/example/web".into();
            })
        });
    }

    /// Pushes an image with a `USER` and a `WORKDIR`.
    pub fn publish_for_user(&self, name_and_tag: &str, user: &str, folder: &str) {
        self.push(name_and_tag, |image| {
            image.configure(|config| {
                config["User"] = user.into();
                config["WorkingDir"] = folder.into();
            })
        });
    }

    /// Pushes an image with these ports in its `EXPOSE`.
    pub fn publish_exposing(&self, name_and_tag: &str, ports: &[u16]) {
        let exposed = ports.iter().map(|port| (format!("{port}/tcp"), serde_json::json!({})));
        self.push(name_and_tag, |image| {
            image.configure(|config| config["ExposedPorts"] = exposed.collect())
        });
    }

    /// Pushes images that share a layer with a program.
    pub fn publish_program(&self, program: Program, names_and_tags: &[&str]) {
        let layer = program.layer();
        for name_and_tag in names_and_tags {
            self.push(name_and_tag, |image| image.insert(1, layer.clone()));
        }
    }

    /// Moves a tag to an image with a program, in which `is-bad` succeeds.
    pub fn publish_bad_program(&self, program: Program, name_and_tag: &str) {
        let version = format!("{name_and_tag} :bad");
        self.push_as(name_and_tag, &version, |image| image.insert(1, program.layer()));
    }

    fn push(&self, name_and_tag: &str, change: impl FnOnce(&mut image::Image)) -> String {
        self.push_as(name_and_tag, name_and_tag, change)
    }

    fn push_as(
        &self,
        name_and_tag: &str,
        version: &str,
        change: impl FnOnce(&mut image::Image),
    ) -> String {
        let (name, tag) = name_and_tag.split_once(':').expect("name:tag");
        self.pushes.set(self.pushes.get() + 1);
        let version = format!("{version} push {}", self.pushes.get());
        let mut image = image::build(&self.id, &self.base, &version, Machine::Here);
        change(&mut image);
        let repository = format!("{}/{name}", self.id);
        let digest = self.registry.borrow().push(&repository, tag, &image);
        self.fill(&format!("IMAGES/{name}@{digest}"))
    }

    /// Pushes `name:tag` for two platforms, with content `here` for this one and `elsewhere` for
    /// another.
    pub fn publish_for_two(&self, name_and_tag: &str, here: &str, elsewhere: &str) {
        let (name, tag) = name_and_tag.split_once(':').expect("name:tag");
        let build = |version, machine| image::build(&self.id, &self.base, version, machine);
        let ours = build(here, Machine::Here);
        let theirs = build(elsewhere, Machine::Elsewhere);
        let index = image::index(&[(Machine::Elsewhere, &theirs), (Machine::Here, &ours)]);
        let repository = format!("{}/{name}", self.id);
        self.registry.borrow().push_index(&repository, tag, &[&ours, &theirs], &index);
    }

    /// Pushes `name:tag` for another platform only, alone or in an index.
    pub fn publish_for_other_platform(&self, name_and_tag: &str, form: Form) {
        let (name, tag) = name_and_tag.split_once(':').expect("name:tag");
        let image = image::build(&self.id, &self.base, name_and_tag, Machine::Elsewhere);
        let (repository, registry) = (format!("{}/{name}", self.id), self.registry.borrow());
        match form {
            Form::Alone => drop(registry.push(&repository, tag, &image)),
            Form::Index => {
                let index = image::index(&[(Machine::Elsewhere, &image)]);
                registry.push_index(&repository, tag, &[&image], &index);
            }
        }
    }

    /// The address of the registry.
    pub fn registry_address(&self) -> String {
        self.registry.borrow().address()
    }

    /// Returns true if the registry has had a request about the image with this name.
    pub fn registry_was_asked_for(&self, name: &str) -> bool {
        self.registry.borrow().log().contains(&format!("/v2/{}/{name}/", self.id))
    }

    /// Stops the registry.
    pub fn registry_down(&self) {
        self.registry.borrow_mut().down();
    }

    /// Restarts the registry.
    pub fn registry_up(&self) {
        self.registry.borrow_mut().up();
    }

    /// Commits and pushes these files (paths and contents filled in, see [`Sandbox::fill`]).
    pub fn commit(&self, files: &[(&str, &str)], message: &str) -> String {
        let author = self.root().join("author");
        for (path, content) in files {
            let path = author.join(self.fill(path));
            fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
            fs::write(path, self.fill(content)).expect("a file");
        }
        self.git(&author, &["add", "-A"]);
        self.git(&author, &["commit", "-q", "-m", message]);
        self.git(&author, &["push", "-q", "origin", "HEAD:main"]);
        self.git(&author, &["rev-parse", "HEAD"])
    }

    /// Makes the remote unreachable.
    pub fn remote_down(&self) {
        let root = self.root();
        fs::rename(root.join("remote.git"), root.join("gone.git")).expect("to move the remote");
    }

    /// Updates the host's checkout with plain git.
    pub fn host_pull(&self) {
        self.git(&self.host, &["pull", "-q", "origin", "main"]);
    }

    /// Runs git, and returns its trimmed output.
    #[track_caller]
    pub fn git(&self, dir: &Path, args: &[&str]) -> String {
        let mut git = Command::new("git");
        git.current_dir(dir)
            .args(["-c", "user.name=Ada", "-c", "user.email=ada@example.org"])
            .args(["-c", "maintenance.auto=false"])
            .args(args)
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .env("GIT_CONFIG_NOSYSTEM", "1");
        run(git).expect(0).stdout.trim().to_owned()
    }

    fn git_init(&self) {
        let root = self.root();
        self.git(root, &["init", "-q", "--bare", "--initial-branch=main", "remote.git"]);
        self.git(root, &["clone", "-q", "remote.git", "author"]);
        self.commit(&[("README", "The stacks of this host.\n")], "Begin");
        self.git(root, &["clone", "-q", "remote.git", &self.id]);
    }

    /// Runs renew to its end. A view that has missed the answer of a busy engine runs again.
    #[track_caller]
    pub fn renew<const N: usize>(&self, args: [&str; N]) -> Output {
        self.renew_with(args, &[])
    }

    /// Runs renew with more environment variables.
    #[track_caller]
    pub fn renew_with<const N: usize>(&self, args: [&str; N], env: &[(&str, &str)]) -> Output {
        pace::past_a_busy_engine(&args, || run(self.renew_command(&args, env)))
    }

    /// Runs renew from a shell script, in which `"$@"` is the command.
    #[track_caller]
    pub fn renew_by_shell<const N: usize>(&self, script: &str, args: [&str; N]) -> Output {
        self.start_by_shell(script, &args).finish()
    }

    /// The same, in the background.
    pub fn start_by_shell(&self, script: &str, args: &[&str]) -> Running {
        let renew = self.renew_command(args, &[]);
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", script, "sh"]).arg(renew.get_program()).args(renew.get_args());
        shell.current_dir(self.root()).env_clear();
        shell.envs(renew.get_envs().filter_map(|(name, value)| Some((name, value?))));
        Running::start(shell)
    }

    /// Starts renew in the background, in a process group of its own.
    pub fn start_renew<const N: usize>(&self, args: [&str; N]) -> Running {
        Running::start(self.renew_command(&args, &[]))
    }

    /// The command for renew, with the sandbox's environment.
    pub fn renew_command(&self, args: &[&str], env: &[(&str, &str)]) -> Command {
        let mut renew = Command::new(&self.binary);
        let path = std::env::var("PATH").unwrap_or_default();
        renew
            .current_dir(self.root())
            .args(["--config", "renew.json"])
            .args(args)
            .env_clear()
            .env("PATH", format!("{}:{path}", self.wrappers.bin_dir.display()))
            .env("HOME", self.root().join("home"))
            .env("DOCKER_CONFIG", &self.wrappers.docker_config)
            .env("TZ", "UTC")
            .envs(self.docker_host().map(|host| ("DOCKER_HOST", host)))
            .envs(env.iter().copied());
        renew
    }

    /// The docker and compose processes that renew started since [`Sandbox::forget_started`].
    pub fn started(&self) -> Vec<Started> {
        self.wrappers.started()
    }

    /// Records the arguments of every git that renew starts from now on, in the returned file.
    pub fn records_git_calls(&self) -> PathBuf {
        self.wrappers.record_git_calls()
    }

    /// Makes the compose plugin report this version from now on.
    pub fn compose_claims_version(&self, version: &str) {
        self.wrappers.claim_version(version);
    }

    /// Lets renew use the compose plugin that is installed on this machine while `work` runs.
    pub fn with_installed_compose(&self, work: impl FnOnce()) {
        self.wrappers.use_compose(&prerequisites::installed_compose().expect("a compose plugin"));
        work();
        self.wrappers.use_compose(self.real_compose());
    }

    /// Gives renew this compose plugin from now on.
    pub fn use_compose(&self, plugin: &Path) {
        self.wrappers.use_compose(plugin);
    }

    /// Clears the list of started processes.
    pub fn forget_started(&self) {
        self.wrappers.forget();
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let Some(mut reaper) = self.reaper.take() else { return };
        let words = reaper.stdin.take();
        if std::env::var_os("RENEW_KEEP").is_some() {
            self.root.disable_cleanup(true);
            eprintln!("kept: {} and all containers named {}-*", self.root().display(), self.id);
            let _ = words.map(|mut words| words.write_all(b"keep"));
        } else {
            default_states::remove_for(self.root());
            // After a failure, and with an engine of its own, the guard does all of it.
            let by_hand = self.engine.is_some() || std::thread::panicking();
            let cleared = || !by_hand && self.clear_engine();
            if let (Some(mut words), Ok(true)) = (words, catch_unwind(AssertUnwindSafe(cleared))) {
                let _ = words.write_all(b"cleared");
            }
        }
        let _ = reaper.wait();
    }
}

/// Creates a folder whose name has no digits. renew redacts an env value such as `/tmp/x7Kq2a` but
/// not one of plain words, and a test's output must not depend on chance.
fn root_folder() -> TempDir {
    loop {
        let root = tempfile::Builder::new().prefix("renew-test-").tempdir().expect("a folder");
        let name = root.path().file_name().expect("a name");
        if !name.as_encoded_bytes().iter().any(u8::is_ascii_digit) {
            return root;
        }
    }
}

fn reaper(id: &str, root: &Path) -> Child {
    Command::new("/bin/sh")
        .args(["-c", REAPER, "reaper", id])
        .arg(root)
        .arg(LABEL)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .expect("the reaper")
}
