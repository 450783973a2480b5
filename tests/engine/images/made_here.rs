//! Images that were built or loaded on this host. The containerd store lists a digest for them as
//! for pulled ones, so these tests also belong in `scripts/matrix`.

use crate::support::Sandbox;

fn commit(sandbox: &Sandbox, image: &str) {
    sandbox.commit(&[("compose.yaml", &format!("services:\n  web:\n    image: {image}\n"))], "web");
}

/// Builds an image under `name` on top of the registry's `web:1`.
fn build(sandbox: &Sandbox, name: &str, mark: &str) {
    let folder = sandbox.root().join("by-hand");
    std::fs::create_dir_all(&folder).expect("a folder");
    sandbox.write(
        "by-hand/Dockerfile",
        &sandbox.fill(&format!("FROM IMAGES/web:1\nENV MARK={mark}\n")),
    );
    sandbox.docker(["build", "-q", "-t", &sandbox.fill(name), &folder.to_string_lossy()]);
}

#[test]
fn a_built_or_loaded_image_is_not_replaced_from_the_registry() {
    let Some(sandbox) = Sandbox::open() else { return };
    let name = sandbox.fill("IMAGES/web:1");
    sandbox.publish("web:1");
    commit(&sandbox, &name);
    sandbox.renew(["sync"]).expect(0);
    build(&sandbox, &name, "built");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    sandbox.publish("web:1");
    sandbox.settled();
    assert!(sandbox.has_env("web", "MARK=built"));

    let archive = sandbox.root().join("image.tar").display().to_string();
    build(&sandbox, &name, "loaded");
    sandbox.docker(["save", "-o", &archive, &name]);
    sandbox.docker(["rmi", &name]);
    sandbox.docker(["load", "-i", &archive]);
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    sandbox.settled();
    assert!(sandbox.has_env("web", "MARK=loaded"));

    // A pull by hand makes it follow the registry again, although renew has never seen that image.
    sandbox.docker(["pull", "-q", &name]);
    sandbox.publish("web:1");
    sandbox.plan_then_sync(0).assert_actions("web recreate image");
    assert_eq!(sandbox.version("web"), "web:1 push 3");
}

#[test]
fn a_name_that_no_registry_has_is_settled() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    build(&sandbox, "IMAGES/own:1", "built");
    commit(&sandbox, "IMAGES/own:1");
    sandbox.renew(["sync"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("web none settled");
}
