//! The origin of this process: the package, a slot, and the supervisor that started it.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use semver::Version;

use renew_base::sys::env;
use renew_base::sys::exec::{Exec, Job, replace};
use renew_core::config::Config;
use renew_core::state::self_update::slot_dir::SlotDir;
use renew_core::state::self_update::slots::Installed;

/// Names the slot that runs. With any value in it, the launcher leaves a process alone.
pub const SLOT_VARIABLE: &str = "RENEW_SLOT";
/// Holds the version and the path of the package, with a blank between them.
const PACKAGE_VARIABLE: &str = "RENEW_PACKAGE";
/// The time limit of a question to systemd or to another renew.
const ASK_TIMEOUT: Duration = Duration::from_mins(2);

/// The version of this binary.
pub fn own_version() -> Version {
    Version::parse(env!("CARGO_PKG_VERSION")).unwrap_or(Version::new(0, 0, 0))
}

/// The binary that was installed by other means than self-update.
pub struct Package {
    /// Its version.
    pub version: Version,
    /// Its path.
    pub path: PathBuf,
}

impl Package {
    /// The package that launched this process; `None` if this is the package.
    pub fn launcher() -> Option<Package> {
        let text = env::text(SLOT_VARIABLE).and(env::text(PACKAGE_VARIABLE))?;
        let (version, path) = text.split_once(' ')?;
        Some(Package { version: version.parse().ok()?, path: path.into() })
    }

    /// The package, whichever binary this is.
    pub fn find() -> Package {
        Package::launcher().unwrap_or_else(|| Package {
            version: own_version(),
            path: std::env::current_exe().unwrap_or_default(),
        })
    }

    /// Replaces this process with the binary of a slot.
    ///
    /// # Errors
    /// Fails if the binary is not as recorded or does not execute.
    pub fn launch(&self, dir: &SlotDir, binary: &Installed) -> io::Result<!> {
        let own = format!("{} {}", self.version, self.path.display());
        let variables =
            [(SLOT_VARIABLE, binary.slot.name().as_ref()), (PACKAGE_VARIABLE, own.as_ref())];
        replace::execute(&dir.verify(binary)?, &variables)
    }

    /// Replaces this process with the package, whose launcher chooses again.
    ///
    /// # Errors
    /// Fails if the package does not execute.
    pub fn relaunch(&self) -> io::Result<!> {
        replace::execute(&self.path, &[(SLOT_VARIABLE, "".as_ref())])
    }
}

/// A job for the renew at `program` itself, past its launcher and in this environment.
pub(super) fn renew_job(program: &Path) -> Job {
    let mut job = Job::new(program, ASK_TIMEOUT);
    job.env = env::all();
    job.env.retain(|(name, _)| name != PACKAGE_VARIABLE && name != "NOTIFY_SOCKET");
    job.env(SLOT_VARIABLE, "none")
}

/// Returns true if something starts this process again after an exit or a crash.
pub fn is_supervised(config: &Config, exec: &dyn Exec) -> bool {
    config.self_update.supervised.unwrap_or_else(|| {
        let properties = unit_properties(exec).unwrap_or_default();
        let needed = ["Restart=always", &format!("MainPID={}", std::process::id())];
        needed.iter().all(|needed| properties.lines().any(|line| line == *needed))
    })
}

fn unit_properties(exec: &dyn Exec) -> Option<String> {
    let unit = env::service_unit()?;
    let job = Job::new("systemctl", ASK_TIMEOUT).env("PATH", env::search_path());
    Some(exec.run(&job.args(["show", "--property=Restart,MainPID", "--", &unit])).ok()?.text())
}
