//! Wrappers for docker and the compose plugin that log each call and then execute the real program.
//! They record only what renew starts; the test's own commands bypass them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::needs::find_program;
use super::prerequisites;

/// One process that renew started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Started {
    /// Its process id, which is also its group's when renew made one for it.
    pub pid: i32,
    /// Name and arguments.
    pub line: String,
}

/// The wrappers of one sandbox.
pub struct Wrappers {
    /// Goes first on `PATH`.
    pub bin_dir: PathBuf,
    /// `DOCKER_CONFIG`.
    pub docker_config: PathBuf,
    /// The real docker.
    pub docker: PathBuf,
    /// The real compose plugin.
    pub compose: PathBuf,
    /// While this file exists, `compose up` is logged but does not begin.
    pub block_up: PathBuf,
    log: PathBuf,
}

impl Wrappers {
    /// Writes the wrappers below `root`.
    pub fn install(root: &Path) -> Wrappers {
        let docker = find_program("docker").expect("docker");
        let compose = prerequisites::compose().expect("a compose plugin");
        let wrappers = Wrappers {
            bin_dir: root.join("bin"),
            docker_config: root.join("docker"),
            docker,
            compose,
            block_up: root.join("block-up"),
            log: root.join("started.log"),
        };
        let plugins = wrappers.docker_config.join("cli-plugins");
        fs::create_dir_all(&wrappers.bin_dir).expect("a folder");
        fs::create_dir_all(&plugins).expect("a folder");
        fs::write(wrappers.docker_config.join("config.json"), "{}").expect("a file");
        wrappers.write(&wrappers.bin_dir.join("docker"), "docker", &wrappers.docker);
        wrappers.use_compose(&wrappers.compose);
        // A compose of `scripts/matrix` has its buildx beside it.
        let buildx = wrappers.compose.with_file_name("docker-buildx");
        if buildx.is_file() {
            wrappers.write(&plugins.join("docker-buildx"), "buildx", &buildx);
        }
        wrappers
    }

    /// Makes the wrapper of compose run this plugin.
    pub fn use_compose(&self, real: &Path) {
        self.write(&self.docker_config.join("cli-plugins/docker-compose"), "compose", real);
    }

    fn write(&self, at: &Path, name: &str, real: &Path) {
        let (log, block, real) = (self.log.display(), self.block_up.display(), real.display());
        // renew's environment is cleared, so the setting of `scripts/own-engine` has to be passed on.
        let go = std::env::var("GOGC").map(|it| format!("export GOGC={it}\n")).unwrap_or_default();
        // One echo is one write: lines of processes that start together do not mix.
        let text = format!(
            "#!/bin/sh\necho \"$$ {name} $*\" >>'{log}'\n\
             case \"$*\" in *' up '*) while [ -e '{block}' ]; do sleep 0.1; done ;; esac\n\
             {go}exec '{real}' \"$@\"\n"
        );
        fs::write(at, text).expect("a wrapper");
        fs::set_permissions(at, fs::Permissions::from_mode(0o755)).expect("a mode");
    }

    /// Makes the compose plugin report this version from now on, as after an upgrade.
    pub fn claim_version(&self, version: &str) {
        let path = self.docker_config.join("cli-plugins/docker-compose");
        let text = fs::read_to_string(&path).expect("the wrapper");
        let answer = format!("[ \"$*\" != 'version --short' ] || exec echo {version}\nexec '");
        fs::write(path, text.replacen("exec '", &answer, 1)).expect("a wrapper");
    }

    /// Adds a wrapper for git, and returns the file that it logs to.
    pub fn record_git_calls(&self) -> PathBuf {
        let log = self.bin_dir.with_file_name("git.log");
        let real = find_program("git").expect("git");
        let (at, shown) = (self.bin_dir.join("git"), log.display());
        let text =
            format!("#!/bin/sh\necho \"$*\" >>'{shown}'\nexec '{}' \"$@\"\n", real.display());
        fs::write(&at, text).expect("a wrapper");
        fs::set_permissions(&at, fs::Permissions::from_mode(0o755)).expect("a mode");
        log
    }

    /// Every docker and compose process started since [`Wrappers::forget`].
    pub fn started(&self) -> Vec<Started> {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        log.lines()
            .filter_map(|line| {
                let (pid, line) = line.split_once(' ')?;
                Some(Started { pid: pid.parse().ok()?, line: line.to_owned() })
            })
            .collect()
    }

    /// Clears the log.
    pub fn forget(&self) {
        let _ = fs::remove_file(&self.log);
    }
}
