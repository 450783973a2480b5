//! Tests of the checks that need no engine.

use super::images::runs;
use super::lookup::is_before;
use crate::docker::engine::Platform;

#[test]
fn versions_of_compose_are_compared_by_number() {
    for (version, older) in [
        ("2.26.1", true),
        ("2.26.1-4", true),
        ("2.27.0", false),
        ("2.40.3", false),
        ("2.9.0", true),
        ("5.1.0", false),
        ("", false),
    ] {
        assert_eq!(is_before(version, 27), older, "{version}");
    }
}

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
