//! The first push to an empty host, with either hash.

use std::fs;

use super::{shell, stack};
use crate::support::Sandbox;

/// Gives the author a new repository with this hash.
fn start_over(sandbox: &Sandbox, hash: &str) {
    shell(sandbox, &format!("rm -rf .git; git init -q -b main --object-format={hash}"));
}

#[test]
fn an_empty_host_takes_the_hash_of_its_first_push() {
    for (hash, other) in [("sha1", "sha256"), ("sha256", "sha1")] {
        let Some(sandbox) = Sandbox::open() else { return };
        sandbox.publish("web:1");
        fs::remove_dir_all(&sandbox.host).expect("no clone");
        let defaults =
            format!("[init]\ndefaultRefFormat = reftable\ndefaultObjectFormat = {other}\n");
        sandbox.write("home/.gitconfig", &defaults);
        let _daemon = sandbox.start_enrolled();
        sandbox.draft("compose.yaml", &stack("a"));
        // A plan leaves a blank repository, which must not bind the host.
        start_over(&sandbox, other);
        sandbox.as_operator("push web1 --plan").expect(0);

        start_over(&sandbox, hash);
        for release in ["a", "b"] {
            sandbox.draft("compose.yaml", &stack(release));
            sandbox.as_operator("push web1 --json").expect(0).hosts_are(&["changed"]);
        }
        assert!(sandbox.host.join(".git/refs/heads/main").is_file());

        start_over(&sandbox, other);
        sandbox.as_operator("push web1").shows(&["bad_pack", &format!("uses {other}")]);
        assert!(sandbox.has_env("web", "RELEASE=b"));
    }
}
