//! What a sandbox needs of this machine, and where each Linux has it.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use super::needs::{self, find_program};
use super::project;

/// Where docker's own search finds the compose plugin, after the user's folder.
const PLUGIN_DIRS: &[&str] = &[
    "/usr/local/lib/docker/cli-plugins",
    "/usr/local/libexec/docker/cli-plugins",
    "/usr/lib/docker/cli-plugins",
    "/usr/libexec/docker/cli-plugins",
];

/// Returns true if this test can have a sandbox, and otherwise reports it as left out.
#[must_use]
pub fn are_met() -> bool {
    needs::has("a docker engine that this user may use", engine_answers())
        && needs::has("the compose plugin", compose().is_some())
        && (runs_without_root() || needs::root())
        && needs::has("docker-registry", registry().is_some())
        && needs::has("a static busybox", static_busybox().is_some())
}

/// The plugin that `RENEW_TEST_COMPOSE` names, else this machine's.
pub fn compose() -> Option<PathBuf> {
    std::env::var_os("RENEW_TEST_COMPOSE").map(PathBuf::from).or_else(installed_compose)
}

/// This machine's compose plugin.
pub fn installed_compose() -> Option<PathBuf> {
    let in_home = std::env::var_os("HOME").map(|home| Path::new(&home).join(".docker"));
    let config = std::env::var_os("DOCKER_CONFIG").map(PathBuf::from).or(in_home);
    let own = config.map(|config| config.join("cli-plugins"));
    let dirs = own.into_iter().chain(PLUGIN_DIRS.iter().map(PathBuf::from));
    dirs.map(|dir| dir.join("docker-compose")).find(|path| path.is_file())
}

/// The registry's program, under Debian's name or that of its makers.
pub fn registry() -> Option<PathBuf> {
    find_program("docker-registry").or_else(|| find_program("registry"))
}

/// A busybox that runs in an image without libraries.
pub fn static_busybox() -> Option<&'static Path> {
    static FOUND: OnceLock<Option<PathBuf>> = OnceLock::new();
    let is_static = |path: &PathBuf| !succeeds(Command::new("ldd").arg(path));
    FOUND.get_or_init(|| find_program("busybox").filter(is_static)).as_deref()
}

/// The folder that `packaging/image/tools` has filled.
pub fn fetched_tools() -> Option<PathBuf> {
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let path = project().join(format!("target/image/tools-{arch}"));
    path.exists().then_some(path)
}

/// The sops of renew's image.
pub fn fetched_sops() -> Option<PathBuf> {
    Some(fetched_tools()?.join("bin/sops"))
}

/// The compose of renew's image.
pub fn fetched_compose() -> Option<PathBuf> {
    Some(fetched_tools()?.join("libexec/docker/cli-plugins/docker-compose"))
}

/// A compose 5, if this machine's own is another. Else the test is left out.
pub fn newer_compose() -> Option<PathBuf> {
    let version = |plugin: &Path| Some(Command::new(plugin).arg("version").output().ok()?.stdout);
    // The plugin under test comes first, unless it is of compose 2.
    let is_compose_2 = |plugin: &Path| {
        let said = String::from_utf8(version(plugin).unwrap_or_default()).unwrap_or_default();
        said.contains(" 2.") || said.contains(" v2.")
    };
    let newer = compose().filter(|it| !is_compose_2(it)).or(fetched_compose());
    let newer =
        newer.filter(|it| installed_compose().is_some_and(|own| version(&own) != version(it)));
    if newer.is_none() {
        needs::left_out("it needs the compose of the image, and an older one: make setup");
    }
    newer
}

/// Most tests read volumes, mount, or clear up after a container. Those that `tiers.txt` names without
/// the word `root` are known to do none of that.
fn runs_without_root() -> bool {
    let test = std::thread::current();
    include_str!("../engine/tiers.txt").lines().any(|line| Some(line) == test.name())
}

fn engine_answers() -> bool {
    static ANSWERS: OnceLock<bool> = OnceLock::new();
    *ANSWERS.get_or_init(|| succeeds(Command::new("docker").arg("version")))
}

fn succeeds(command: &mut Command) -> bool {
    command.stdin(Stdio::null()).output().is_ok_and(|output| output.status.success())
}
