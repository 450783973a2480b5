//! Finds the binary under test, and the project. Cargo does not build that binary for the engine
//! tests, which do not depend on it, so one that is older than its sources is refused.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The top folder of the repository.
pub fn project() -> &'static Path {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    folders.find(|folder| folder.join("Cargo.lock").is_file()).expect("a workspace")
}

/// The renew that `RENEW` names, from the top of the project, or else the one beside these tests.
#[track_caller]
pub fn binary() -> &'static Path {
    // One verdict for the whole run: an edit meanwhile fails no test.
    static FOUND: LazyLock<Result<PathBuf, String>> = LazyLock::new(find);
    match &*FOUND {
        Ok(path) => path,
        Err(why) => panic!("{why}: run `make build-engine-tests`, or name a binary in RENEW"),
    }
}

fn find() -> Result<PathBuf, String> {
    if let Some(named) = std::env::var_os("RENEW").filter(|it| !it.is_empty()) {
        let path = project().join(named);
        let missing = format!("RENEW names {}, which is no file", path.display());
        return if path.is_file() { Ok(path) } else { Err(missing) };
    }
    // The benches are in the package of the binary, so cargo has built it for them.
    if let Some(built) = option_env!("CARGO_BIN_EXE_renew") {
        return Ok(built.into());
    }
    let tests = std::env::current_exe().expect("these tests");
    let profile = tests.ancestors().find(|folder| folder.join(".cargo-lock").exists());
    let path = profile.ok_or("these tests lie in no target folder of cargo")?.join("renew");
    check_fresh(&path).map(|()| path)
}

/// Fails unless a `binary` is as new as all of its sources. `cargo build` lists these beside it, as a
/// rule of make: see "Dep-info files" in the Cargo Book.
pub fn check_fresh(binary: &Path) -> Result<(), String> {
    let changed = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
    let name = binary.display();
    let built = changed(binary).ok_or(format!("{name} is not built"))?;
    let rule = fs::read_to_string(binary.with_extension("d")).unwrap_or_default();
    let (_, sources) = rule.split_once(": ").ok_or(format!("the sources of {name} are unknown"))?;
    for source in sources.replace("\\ ", "\0").split_whitespace() {
        let source = source.replace('\0', " ");
        if changed(source.as_ref()).is_none_or(|at| at > built) {
            return Err(format!("{name} is stale, since {source} has changed"));
        }
    }
    Ok(())
}
