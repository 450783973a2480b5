//! The steps of docs/internals/releasing.md in a copy of the project, with the binary under test and a
//! throw-away key.

use std::path::Path;
use std::process::Command;

use crate::support::{Output, binary, project, run};

/// Packages the binary under test with the scripts of `project`.
pub fn build(project: &Path, out: &Path) {
    let mut build = Command::new(project.join("packaging/build-deb.sh"));
    build.arg("--binary").arg(binary()).arg("--out").arg(out);
    build.env("DPKG_DEB_COMPRESSOR_LEVEL", "0");
    run(build).expect(0);
}

/// Copies the project in `$0`, and gives it one unreleased change and a remote.
const COPY: &str = r#"
git -C "$0" ls-files -z --cached --others --exclude-standard | tar -C "$0" --null -T - -c | tar -x
printf '## [Unreleased]\n\n- Better.\n' >CHANGELOG.md
git init && git config user.name Ada && git config user.email ada@example.org
git add . && git commit -qm All
git init --bare ../remote
minisign -G -W -p ../public -s ../secret
"#;

const PUBLISH: &str = "scripts/publish --key ../secret --to ../www --push ../remote";

/// Verifies the release as docs/install.md describes, and compares the ways to install it.
const VERIFY: &str = r#"
git -C ../remote cat-file -e v99.0.0-rc.1
packaging/place dist/*-musl /usr/local "$PWD/../installed"
cd ../www/v99.0.0-rc.1
minisign -Vm SHA256SUMS -p ../../public
sha256sum --check SHA256SUMS
minisign -Vm *-musl -p ../../public | grep -x "Trusted comment: renew 99.0.0-rc.1 $(uname -m)-unknown-linux-musl"
[ "$(dpkg-deb --field *.deb Version)" = 99.0.0~rc.1 ]
dpkg-deb --extract *.deb deb
zgrep -x '  \* Better.' deb/usr/share/doc/renew/changelog.gz
cmp deb/usr/bin/renew *-musl
tar -xf *.tar.gz
diff -r --exclude third-party renew-*/ ../../installed/usr/local

objcopy --dump-section .dep-v0=crates.zz *-musl copy
pigz -d crates.zz
jq -e '.packages as $all | $all[] | select(.root) | any($all[.dependencies[]]; .name == "ureq")' crates
jq -e '.components | INDEX(.name) | [.ring, .cc, .tempfile | .scope] == ["required", "excluded", null]' *.cdx.json
"#;

#[test]
fn a_release_is_versioned_reproducible_signed_and_tagged_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let project = &dir.path().join("project");
    std::fs::create_dir(project).expect("a folder");
    bash(project, COPY).expect(0);
    refuses(project, "scripts/version v99", "is no version");
    refuses(project, "scripts/version 0.0.1", "is lower");
    bash(project, "scripts/version 99.0.0-rc.1; git clone . ../clone").expect(0);
    refuses(project, "scripts/version 99.0.0", "no new changes");
    refuses(project, PUBLISH, "has no build");

    bash(project, "echo private >docs/notes.md").expect(0);
    build(project, &project.join("dist"));
    bash(project, "rm docs/notes.md").expect(0);
    refuses(project, PUBLISH, "-dirty");

    build(project, &project.join("dist"));
    build(&dir.path().join("clone"), &dir.path().join("again"));
    bash(project, "diff -r dist ../again; git commit --allow-empty -m Later").expect(0);
    refuses(project, PUBLISH, "was built from");
    bash(project, "git reset --hard HEAD~").expect(0);
    // A failed signature leaves nothing that would block the next attempt.
    assert_ne!(bash(project, &PUBLISH.replace("secret", "public")).code, 0);
    bash(project, PUBLISH).expect(0);
    refuses(project, PUBLISH, "tagged already");
    bash(project, VERIFY).expect(0);
}

#[track_caller]
fn refuses(project: &Path, script: &str, why: &str) {
    let output = bash(project, script).expect(1);
    assert!(output.stderr.contains(why), "{output}");
}

fn bash(dir: &Path, script: &str) -> Output {
    let mut bash = Command::new("bash");
    bash.args(["-euxo", "pipefail", "-c", script]).arg(project());
    bash.current_dir(dir).env("GIT_CONFIG_GLOBAL", "/dev/null");
    run(bash)
}
