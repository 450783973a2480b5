//! The files that a discovered folder stands for.

use serde_json::json;

use super::repository::{level, with_wiki};

#[test]
fn a_pushed_compose_file_is_followed() {
    let Some(sandbox) = with_wiki(&json!({})) else { return };
    let env = ("apps/wiki/.env", "COMPOSE_FILE=compose.yaml:prod.yaml\n");
    sandbox.commit(&[env, ("apps/wiki/prod.yaml", &level(2))], "Production");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
    assert_eq!(sandbox.validated_files(), json!(["apps/wiki/compose.yaml", "apps/wiki/prod.yaml"]));
    sandbox.settled();
}

#[test]
fn an_untracked_override_counts_once_containers_were_made_with_it() {
    let Some(sandbox) = with_wiki(&json!({})) else { return };
    sandbox.write_beside_wiki("compose.override.yaml", &level(2));
    sandbox.all_warn("apps/wiki/compose.override.yaml is not used");
    assert_eq!(sandbox.validated_files(), json!(["apps/wiki/compose.yaml"]));
    sandbox.settled();

    sandbox.wiki_by_hand("up -d --force-recreate");
    assert_eq!(sandbox.validated_files()[1], "apps/wiki/compose.override.yaml");
    let before = sandbox.ids();
    sandbox.plan_then_sync(0);
    sandbox.only_changed(&before, &[]);
    assert_eq!(sandbox.status_warnings(), "[]");

    sandbox.wiki_by_hand("down");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
    sandbox.settled();
}
