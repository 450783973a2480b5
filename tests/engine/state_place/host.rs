//! The fixture of a host without `state_dir`. The sandbox's `state` leads to `.renew` in its tree.

use std::path::PathBuf;

use crate::support::{Output, Sandbox, default_states, needs};

pub const WEB: &str = "services:\n  web: {image: 'IMAGES/web:1', network_mode: none}\n";

/// Runs a script in the sandbox's folder. `"$@"` is renew, and `$place` the place of the state.
#[track_caller]
pub fn shell(sandbox: &Sandbox, script: &str) -> Output {
    let script = format!("set -e; place={}; {}", place(sandbox).display(), sandbox.fill(script));
    sandbox.renew_by_shell(&script, []).expect(0)
}

pub fn place(sandbox: &Sandbox) -> PathBuf {
    default_states::place_of(&sandbox.host)
}

/// A host of root's with one container in git, on which nothing has run.
pub fn open() -> Option<Sandbox> {
    let sandbox = Sandbox::open().filter(|_| needs::root())?;
    sandbox.publish("web:1");
    sandbox.commit(&[("compose.yaml", WEB)], "Web");
    shell(&sandbox, "ln -s SANDBOX/.renew state");
    use_default(&sandbox);
    Some(sandbox)
}

pub fn use_default(sandbox: &Sandbox) {
    sandbox.amend_config(|config| drop(config.as_object_mut().expect("keys").remove("state_dir")));
}

/// Runs a script in which `"$@"` keeps the state in the tree, as older versions do. `RENEW_FORMER` may
/// name one of those.
#[track_caller]
pub fn as_before(sandbox: &Sandbox, script: &str) {
    match std::env::var("RENEW_FORMER") {
        Ok(former) => drop(shell(sandbox, &format!("shift; set -- {former} \"$@\"; {script}"))),
        Err(_) => {
            let in_tree = sandbox.fill("SANDBOX/.renew");
            sandbox.amend_config(|config| config["state_dir"] = in_tree.into());
            shell(sandbox, script);
            use_default(sandbox);
        }
    }
}

#[track_caller]
pub fn assert_in_tree(sandbox: &Sandbox) {
    shell(sandbox, "test ! -L SANDBOX/.renew; test -f state/services/app.json; test ! -e $place");
}

/// Asserts that the tree has nothing of the state but a link, which git ignores.
#[track_caller]
pub fn assert_outside(sandbox: &Sandbox) {
    let script = "readlink SANDBOX/.renew; ls -d SANDBOX/.renew* $place/services/app.json; \
                  stat -c %a $place; git -C SANDBOX status --porcelain";
    let (place, id) = (place(sandbox).display().to_string(), &sandbox.id);
    let said = shell(sandbox, script).stdout;
    assert_eq!(said, format!("{place}\n{place}/services/app.json\n{id}/.renew\n700\n"));
}
