//! `renew sync` deploys only commits that a configured signer has signed.

use serde_json::json;

use super::Site;
use crate::git::signatures::{
    Agent, export, gpg_key, list, publish_by_gpg, publish_by_ssh, ssh_key,
};

#[test]
fn only_commits_of_the_openpgp_keyring_are_deployed() {
    if !renew_test_kit::needs::programs(&["gpg", "gpg-agent"]) {
        return;
    }
    let site = Site::with(&[("shop/c.yml", "1")]);
    let _agent = Agent(&site.world);
    let [ada, eve] = ["Ada", "Eve"].map(|name| gpg_key(&site.world, name));
    site.configure(json!({ "allowed_signers": export(&site.world, &[], &[&ada]) }));
    assert_eq!(site.refused().reason, "unsigned");
    let by_ada = publish_by_gpg(&site.world, &ada);
    site.synced();
    assert_eq!(site.head(), by_ada);
    publish_by_gpg(&site.world, &eve);
    let told = site.refused();
    assert_eq!((told.reason.as_str(), site.head()), ("unknown_signer", by_ada.clone()), "{told:?}");
    // A replay: an older commit of Ada, pushed again by somebody else.
    publish_by_gpg(&site.world, &ada);
    let newest = {
        site.synced();
        site.head()
    };
    site.world.git(&site.world.dev, &["push", "-q", "-f", "origin", &format!("{by_ada}:main")]);
    let told = site.refused();
    assert_eq!((told.reason.as_str(), site.head()), ("not_fast_forward", newest), "{told:?}");
}

#[test]
fn a_manual_checkout_or_new_clone_is_still_verified() {
    if !renew_test_kit::needs::programs(&["ssh-keygen"]) {
        return;
    }
    let site = Site::with(&[("shop/c.yml", "1")]);
    let ada = ssh_key(&site.world, "ada");
    ssh_key(&site.world, "eve");
    let signers = list(&site.world, &format!("ada@example.org {ada}"));
    let (_folder, remote) = site.remote_without_blank();
    site.configure(json!({ "allowed_signers": signers, "url": remote }));
    let by_ada = publish_by_ssh(&site.world, "ada");
    site.synced();
    let by_eve = publish_by_ssh(&site.world, "eve");
    let host = site.world.host.clone();
    let refused = |what: &str| {
        for _ in 0..2 {
            let told = site.refused();
            assert_eq!(told.reason, "unknown_signer", "{what}: {told:?}");
            assert_eq!(site.head(), by_ada, "{what}");
        }
    };
    refused("pushed");
    site.world.git(&host, &["pull", "-q", "origin", "main"]);
    assert_eq!(site.head(), by_eve);
    refused("pulled by hand");
    site.world.git(&host, &["reset", "-q", "--hard", &by_eve]);
    refused("reset by hand");
    std::fs::remove_dir_all(&host).unwrap();
    refused("cloned anew");
    let next = publish_by_ssh(&site.world, "ada");
    site.synced();
    assert_eq!(site.head(), next, "on top of what was refused, she vouches for all of it");
    // An older commit is refused despite a valid signature, even if it is already checked out.
    site.world.git(&site.world.dev, &["push", "-q", "-f", "origin", &format!("{by_ada}:main")]);
    site.world.git(&host, &["fetch", "-q", "origin"]);
    site.world.git(&host, &["reset", "-q", "--hard", &by_ada]);
    let told = site.refused();
    assert_eq!((told.reason.as_str(), site.head()), ("not_fast_forward", next), "{told:?}");
}

#[test]
fn only_commits_of_listed_ssh_keys_are_deployed() {
    if !renew_test_kit::needs::programs(&["ssh-keygen"]) {
        return;
    }
    let site = Site::with(&[("shop/c.yml", "1")]);
    let ada = ssh_key(&site.world, "ada");
    ssh_key(&site.world, "eve");
    let signers = list(&site.world, &format!("ada@example.org {ada}"));
    site.configure(json!({ "allowed_signers": signers }));
    let by_ada = publish_by_ssh(&site.world, "ada");
    site.synced();
    publish_by_ssh(&site.world, "eve");
    let told = site.refused();
    assert_eq!((told.reason.as_str(), site.head()), ("unknown_signer", by_ada), "{told:?}");
    assert!(told.resolution.contains(&signers.display().to_string()), "{told:?}");
}

#[test]
fn a_signed_tag_as_the_tip_of_the_branch_is_refused() {
    if !renew_test_kit::needs::programs(&["ssh-keygen"]) {
        return;
    }
    let site = Site::with(&[("shop/c.yml", "1")]);
    let world = &site.world;
    let ada = ssh_key(world, "ada");
    site.configure(json!({ "allowed_signers": list(world, &format!("ada@example.org {ada}")) }));
    let by_ada = publish_by_ssh(world, "ada");
    site.synced();
    world.publish(&[("shop/c.yml", "2")]);
    let key = format!("user.signingKey={}", site.path("ada").display());
    world.git(
        &world.remote,
        &["-c", "gpg.format=ssh", "-c", &key, "tag", "-sm", "v1", "v1", "main"],
    );
    // Written directly, since git does not let a branch point at a tag.
    let tag = world.git(&world.remote, &["rev-parse", "v1"]);
    std::fs::write(world.remote.join("refs/heads/main"), format!("{tag}\n")).unwrap();
    let told = site.refused();
    assert_eq!((told.reason.as_str(), site.head()), ("unsigned", by_ada), "{told:?}");
}

/// Configures a verifier in the host's repository that accepts everything and creates `seen`.
fn name_a_verifier(site: &Site) {
    site.program("agree", &format!("#!/bin/sh\ntouch '{}'\n", site.path("seen").display()));
    let program = site.path("bin/agree");
    for key in ["gpg.program", "gpg.ssh.program"] {
        site.world.git(&site.world.host, &["config", key, program.to_str().unwrap()]);
    }
}

#[test]
fn the_repositorys_ssh_verifier_and_signers_are_ignored() {
    if !renew_test_kit::needs::programs(&["ssh-keygen"]) {
        return;
    }
    let site = Site::with(&[("shop/c.yml", "1")]);
    let world = &site.world;
    let [ada, eve] = ["ada", "eve"].map(|name| ssh_key(world, name));
    site.configure(json!({ "allowed_signers": list(world, &format!("ada@example.org {ada}")) }));
    name_a_verifier(&site);
    let own = site.path("own");
    std::fs::write(&own, format!("* {eve}")).unwrap();
    world.git(&world.host, &["config", "gpg.ssh.allowedSignersFile", own.to_str().unwrap()]);
    let by_ada = publish_by_ssh(world, "ada");
    site.synced();
    publish_by_ssh(world, "eve");
    let told = site.refused();
    assert_eq!((told.reason.as_str(), site.head()), ("unknown_signer", by_ada), "{told:?}");
    assert!(!site.path("seen").exists(), "its program is never run");
}

#[test]
fn the_repositorys_openpgp_verifier_is_ignored() {
    if !renew_test_kit::needs::programs(&["gpg", "gpg-agent"]) {
        return;
    }
    let site = Site::with(&[("shop/c.yml", "1")]);
    let _agent = Agent(&site.world);
    let [ada, eve] = ["Ada", "Eve"].map(|name| gpg_key(&site.world, name));
    site.configure(json!({ "allowed_signers": export(&site.world, &[], &[&ada]) }));
    name_a_verifier(&site);
    let by_ada = publish_by_gpg(&site.world, &ada);
    site.synced();
    publish_by_gpg(&site.world, &eve);
    let told = site.refused();
    assert_eq!((told.reason.as_str(), site.head()), ("unknown_signer", by_ada), "{told:?}");
    assert!(!site.path("seen").exists(), "its program is never run");
}
