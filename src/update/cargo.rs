//! Builds a version with `cargo install`, in a temporary folder. Never installs a toolchain.

use std::path::{Path, PathBuf};
use std::time::Duration;

use semver::{Version, VersionReq};

use super::download::BINARY_BYTES_MAX;
use renew_base::problem::{Cause, Problem};
use renew_base::sys::disk::files::Files;
use renew_base::sys::disk::fs::{read_bounded, text_or_empty};
use renew_base::sys::disk::trust;
use renew_base::sys::env;
use renew_base::sys::exec::{Done, Exec, ExecError, Job};
use renew_base::text::sanitize::one_line;
use renew_clients::git::remote::tags;

/// The space that is reserved for sources and build products.
pub(super) const BUILD_BYTES: u64 = 1536 << 20;
const BUILD_TIMEOUT: Duration = Duration::from_hours(1);
const VERSION_TIMEOUT: Duration = Duration::from_secs(60);
const MANIFEST_BYTES_MAX: u64 = 1 << 20;
/// Prints the number of jobs for which the memory is enough.
const JOBS_SCRIPT: &str = include_str!("../../scripts/build-jobs");

/// Checks that cargo and rustc run, and returns the version of Rust.
///
/// # Errors
/// `update_toolchain` if either is missing.
pub fn toolchain(exec: &dyn Exec) -> Result<Version, Problem> {
    version_of("cargo", exec)?;
    version_of("rustc", exec)
}

/// Builds `version` below `scratch`, and returns the binary.
pub(super) fn build(
    source: &str,
    version: &Version,
    scratch: &Path,
    child_record: PathBuf,
    exec: &dyn Exec,
) -> Result<Vec<u8>, Problem> {
    // Cargo builds from a clone, because it takes neither a path nor `user@host:path`.
    let (tag, clone) = (format!("v{version}"), scratch.join("source"));
    tags::check_out(source, &tag, &clone, exec)?;
    let url = format!("file://{}", clone.display());
    let manifest = text_or_empty(&clone.join("Cargo.toml"), MANIFEST_BYTES_MAX);
    let rust = toolchain(exec)?;
    if let Some(needed) = rust_version(&manifest).filter(|needed| !needed.matches(&rust)) {
        let message = format!("renew {version} needs Rust {needed}, and this host has {rust}");
        return Err(Problem::setup(Cause::UpdateToolchain, message, "run `rustup update`"));
    }
    let failed = |why: String| {
        let message = format!("cargo cannot build renew {version}: {why}");
        let resolution = format!("try `cargo build --locked` by hand, in a checkout of {tag}");
        Problem::setup(Cause::UpdateBuild, message, resolution)
    };
    // The build has a home of its own, but the operator's mirrors and proxies still apply.
    let linked = Files::OWN.link(&cargo_home().join("config.toml"), &scratch.join("config.toml"));
    linked.map_err(|cause| failed(cause.to_string()))?;
    let run = |job: &Job| match exec.run(job) {
        Ok(done) if done.ok() => Ok(done),
        Ok(done) => Err(failed(first_error(&done))),
        Err(ExecError::Cancelled) => Err(Problem::interrupted()),
        Err(error) => Err(failed(error.to_string())),
    };
    let jobs = run(&tool("sh", VERSION_TIMEOUT).args(["-c", JOBS_SCRIPT]))?.text();
    let job = tool("nice", BUILD_TIMEOUT)
        .args(["-n", "19", "cargo", "install", "--locked", "--git", &url, "--tag", &tag, "--root"])
        .arg(scratch)
        .env("CARGO_BUILD_JOBS", jobs.trim())
        .env("CARGO_HOME", scratch)
        .env("CARGO_TARGET_DIR", scratch.join("target"))
        .env("CARGO_NET_GIT_FETCH_WITH_CLI", "true")
        .env("GIT_TERMINAL_PROMPT", "0");
    log::info!("building renew {version} with Rust {rust}");
    run(&Job { record: Some(child_record), ..job })?;
    read_bounded(&scratch.join("bin/renew"), BINARY_BYTES_MAX)
        .map_err(|cause| failed(format!("bin/renew: {cause}")))
}

/// Finds the `rust-version` of a manifest. Cargo itself enforces one that is written unusually.
pub fn rust_version(manifest: &str) -> Option<VersionReq> {
    let line = manifest.lines().find(|line| line.trim_start().starts_with("rust-version"))?;
    VersionReq::parse(&format!(">={}", line.split(['"', '\'']).nth(1)?)).ok()
}

fn version_of(program: &str, exec: &dyn Exec) -> Result<Version, Problem> {
    let done = exec.run(&tool(program, VERSION_TIMEOUT).arg("--version"));
    let text = done.map(|done| done.text()).unwrap_or_default();
    text.split([' ', '-', '\n']).nth(1).and_then(|word| word.parse().ok()).ok_or_else(|| {
        Problem::setup(
            Cause::UpdateToolchain,
            format!("self_update.method is cargo, but `{program} --version` does not work"),
            "install Rust for the user that runs renew, or use the method `binary`",
        )
    })
}

/// A job that runs in `/`, so rustup takes the default toolchain or `RUSTUP_TOOLCHAIN`.
fn tool(program: &str, deadline: Duration) -> Job {
    let mut job = Job::new(program, deadline);
    job.env = env::all();
    job.env.retain(|(name, _)| {
        let name = name.to_string_lossy().to_uppercase();
        ["CARGO_", "RUST", "SSL_"].iter().any(|start| name.starts_with(start))
            || name.ends_with("_PROXY")
    });
    let mut path = env::search_path();
    path.push(":");
    path.push(cargo_home().join("bin"));
    job.env("PATH", path).env("HOME", trust::home()).env("RUSTUP_AUTO_INSTALL", "0")
}

fn cargo_home() -> PathBuf {
    env::text("CARGO_HOME").map_or_else(|| trust::home().join(".cargo"), PathBuf::from)
}

fn first_error(done: &Done) -> String {
    let text = done.complaint();
    let line = text.lines().find(|line| line.starts_with("error")).or(text.lines().last());
    one_line(line.unwrap_or_default())
}
