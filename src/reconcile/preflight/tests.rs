//! Tests of the checks that need no engine.

use super::images::runs;
use renew_clients::docker::engine::Platform;

#[test]
fn image_platforms_are_checked_against_the_host() {
    for (machine, made_for, runs_here) in [
        ("x86_64", "amd64", true),
        ("x86_64", "386", true),
        ("x86_64", "", true),
        ("x86_64", "no-such-processor", false),
        ("aarch64", "arm", true),
        ("armv7l", "arm", true),
        ("armv7l", "no-such-processor", false),
    ] {
        let platform = Platform::from_machine("linux", machine);
        assert_eq!(runs(&platform, made_for), runs_here, "{machine} {made_for}");
    }
}
