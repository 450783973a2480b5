//! Tables for the pure parts of self-update. The engine tests are in `tests/engine/self_update`.

use std::time::Duration;

use super::download::redirect;
use super::poller::pause;
use super::versions;
use renew_core::config::UpdateChannel::{Pre, Stable};
use renew_core::state::self_update::slots::Slots;

#[test]
fn the_highest_version_of_the_channel_wins() {
    for (tags, channel, expected) in [
        ("v0.10.0 v0.9.0 v0.2.9", Stable, "0.10.0"),
        ("v1.0.0 v1.1.0-rc.1", Stable, "1.0.0"),
        ("v1.0.0 v1.1.0-rc.10 v1.1.0-rc.9", Pre, "1.1.0-rc.10"),
        ("v1.1.0 v1.1.0-rc.1", Pre, "1.1.0"),
        ("v2 v2.0 2.0.0 v02.0.0 v2.0.0.1 v2.0.0+1 vnext x/v2.0.0 v2.0.0-a/b", Pre, ""),
    ] {
        let list: Vec<String> = tags.split(' ').map(str::to_owned).collect();
        let found = versions::highest(&list, channel).map(|version| version.to_string());
        assert_eq!(found.unwrap_or_default(), expected, "{tags}");
    }
}

#[test]
fn the_pause_doubles_with_each_failure() {
    for (interval_s, expected) in [(21600, [21600, 120, 240, 21600]), (5, [5, 5, 10, 3600])] {
        let interval = Duration::from_secs(interval_s);
        assert_eq!([0, 1, 2, u32::MAX].map(|count| pause(interval, count).as_secs()), expected);
    }
}

#[test]
fn a_redirect_stays_on_the_web() {
    for (location, expected) in [
        ("https://cdn.example/x?y=1", Some("https://cdn.example/x?y=1")),
        ("//cdn.example/x", Some("https://cdn.example/x")),
        ("/x", Some("https://example.org/x")),
        ("x/y", Some("https://example.org/a/x/y")),
        ("file:///etc/shadow", None),
    ] {
        assert_eq!(redirect("https://example.org/a/b?c", location).as_deref(), expected);
    }
}

#[test]
fn the_format_of_the_slots_is_pinned() {
    let text = include_str!("../../tests/golden/slots-v1.json");
    let slots: Slots = serde_json::from_str(text).unwrap();
    assert_eq!(serde_json::json!(slots), text.parse::<serde_json::Value>().unwrap());
}

#[test]
fn the_launcher_is_short_and_comes_first() {
    assert!(include_str!("../cli/launcher.rs").lines().count() <= 100);
    assert!(
        include_str!("../cli/mod.rs").contains("fn main() -> ExitCode {\n    launcher::launch(")
    );
}
