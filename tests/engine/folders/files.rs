//! The files that a discovered folder stands for.

use serde_json::json;

use super::repository::{level, with_wiki};
use crate::fixtures::shell;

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

    sandbox.heal_all();
    sandbox.wiki_by_hand("down");
    sandbox.plan_then_sync(0);
    assert!(sandbox.has_env("wiki", "LEVEL=2"));
    sandbox.settled();
}

#[test]
fn a_rename_waits_for_the_files_of_the_host_whether_or_not_git_ever_had_them() {
    let uses = "    environment: ['LEVEL=${LEVEL:-0}']\n    volumes: [./key:/key:ro]\n";
    let uses = &format!("{uses}  side: {{image: 'IMAGES/web:1', stop_grace_period: 0s}}\n");
    let files = [("apps/wiki/.env", "LEVEL=2"), ("apps/wiki/key", "secret")];
    for (was_tracked, project) in [(true, "SANDBOX-wiki"), (false, "SANDBOX-{name}")] {
        let settings = json!({ "compose_project_name": project, "on_removed": "down" });
        let Some(sandbox) = with_wiki(&settings) else { return };
        if was_tracked {
            sandbox.commit(&files, "Add files");
        } else {
            sandbox.write_beside_wiki(".env", files[0].1);
            sandbox.write_beside_wiki("key", files[1].1);
        }
        sandbox.push_stacks(&[("wiki", uses)]);
        sandbox.renew(["sync"]).expect(0);
        sandbox.author("rm -q --ignore-unmatch apps/wiki/.env apps/wiki/key");
        sandbox.commit(&[(".gitignore", ".env\nkey\n")], "Ignore them");
        sandbox.renew(["sync"]).expect(0);

        let before = sandbox.ids();
        sandbox.push_after("mv apps/wiki apps/notes");
        for name in [".env", "key"] {
            sandbox.renew(["sync"]).shows(&[&format!("apps/wiki/{name} has stayed behind")]);
            sandbox.only_changed(&before, &[]);
            shell(&sandbox, &format!("cd SANDBOX/apps; mkdir -p notes; mv wiki/{name} notes"));
        }
        sandbox.renew(["sync"]).expect(0);
        assert_eq!(sandbox.shell_in("wiki", "echo $LEVEL $(cat /key)"), "2 secret");
    }
}
