//! `scripts/setup` names what it cannot mend before it installs anything.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

#[test]
fn nothing_is_installed_where_no_engine_would_come_of_it() {
    let table = [
        ("ID=debian", "permission denied while trying to connect", "usermod -aG docker"),
        ("ID=ubuntu\nID_LIKE=debian", "Cannot connect to the Docker daemon", "this is not Debian"),
    ];
    for (os_release, complaint, advice) in table {
        let folder = tempfile::tempdir().expect("a folder");
        let dir = folder.path();
        let docker = format!("echo '{complaint}' >&2");
        for (name, line) in [("docker", &*docker), ("apt-get", "touch used"), ("cargo", "")] {
            fs::write(dir.join(name), format!("#!/bin/sh\n{line}\nexit 1\n")).expect("a script");
            fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o755)).expect("a mode");
        }
        fs::write(dir.join("os-release"), os_release).expect("a file");

        let mut setup = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/setup"));
        setup.current_dir(dir).env_clear().env("RENEW_OS_RELEASE", "os-release");
        setup.env("PATH", format!("{}:{}", dir.display(), std::env::var("PATH").expect("a PATH")));
        setup.env("DOCKER_HOST", format!("unix://{}/none", dir.display()));
        let output = setup.output().expect("sh");
        let said = format!("{output:?}");
        assert!(said.contains(advice) && said.contains("nothing was installed"), "{said}");
        assert!(!output.status.success() && !dir.join("used").exists(), "{said}");
    }
}
