//! A renamed compose project. To docker it is a new project with empty volumes, so nothing changes before
//! `renew accept`, and then the whole project moves.

use std::fs;

use serde_json::{Value, json};

use crate::fixtures::subnet;
use crate::support::{Sandbox, free_address, label};

/// A database with data in every kind of mount, and a server with a published port, in a network with a
/// fixed subnet.
const STACK: &str = "\
services:
  db:
    image: IMAGES/db:1
    restart: always
    stop_grace_period: 1s
    volumes: [\"data:/data\", \"/scratch\", \"../files:/files\"]
  web:
    image: IMAGES/web:1
    restart: always
    stop_grace_period: 1s
    ports: [\"PORT:80\"]
volumes:
  data:
networks:
  default: {ipam: {config: [{subnet: SUBNET}]}}
";

/// The project that each container belongs to, by compose service.
fn projects(sandbox: &Sandbox) -> Vec<String> {
    let project = |one: &Value| {
        let label = |name| label(one, &format!("com.docker.compose.{name}")).unwrap_or_default();
        let project = label("project").trim_start_matches(&sandbox.id).to_owned();
        format!("{}{project}", label("service"))
    };
    let mut all: Vec<String> = sandbox.containers().iter().map(project).collect();
    all.sort();
    all
}

fn app(folder: &str) -> Value {
    json!({ "name": "app", "compose_files": [format!("SANDBOX-{folder}/compose.yaml")] })
}

/// The stack in a folder whose name is that of the project.
fn running() -> Option<(Sandbox, String)> {
    let sandbox = Sandbox::open()?;
    for image in ["db:1", "web:1", "web:2"] {
        sandbox.publish(image);
    }
    let subnet = format!("{}.0/24", subnet(&sandbox, 0));
    let stack = STACK.replace("PORT", &free_address().to_string()).replace("SUBNET", &subnet);
    sandbox.config(json!([app("old")]));
    let files = [
        ("SANDBOX-old/compose.yaml", &*format!("name: ${{PROJECT:-SANDBOX-old}}\n{stack}")),
        ("files/readme", "Read\n"),
    ];
    sandbox.commit(&files, "Begin");
    sandbox.plan_then_sync(0);
    assert_eq!(projects(&sandbox), ["db-old", "web-old"]);
    for place in ["/data", "/scratch", "/files"] {
        sandbox.in_db(&format!("echo kept >{place}/file"));
    }
    sandbox.settled();
    Some((sandbox, stack))
}

/// Each way in which the name of a project changes.
const WAYS: [&str; 4] = ["the compose file", "the folder", "the configuration", "a variable"];

fn rename(sandbox: &Sandbox, way: &str, stack: &str) {
    match way {
        "the compose file" => {
            let named = format!("name: SANDBOX-new\n{stack}");
            sandbox.commit(&[("SANDBOX-old/compose.yaml", &named)], way);
        }
        "the folder" => {
            let author = sandbox.root().join("author");
            let [old, new] =
                ["old", "new"].map(|name| author.join(sandbox.fill("SANDBOX-") + name));
            fs::rename(old, new).expect("to move the folder");
            sandbox.config(json!([app("new")]));
            sandbox.commit(&[("SANDBOX-new/compose.yaml", stack)], way);
        }
        "the configuration" => {
            let mut app = app("old");
            app["compose_project_name"] = json!("SANDBOX-new");
            sandbox.config(json!([app]));
        }
        _ => drop(sandbox.commit(&[("SANDBOX-old/.env", "PROJECT=SANDBOX-new\n")], way)),
    }
}

#[test]
fn a_project_rename_is_refused_until_it_is_accepted() {
    for way in WAYS {
        let Some((sandbox, stack)) = running() else { return };
        let before = sandbox.ids();
        rename(&sandbox, way, &stack);
        let refused = "db none refused\n db none refused\n web none refused\n web none refused";
        let run = sandbox.plan_then_sync(3);
        run.assert_actions(refused).result("app", "refused");
        sandbox.only_changed(&before, &[]);
        // The current release is healed under the old name.
        sandbox.remove_by_force(&before["web"][0]);
        sandbox.docker(["kill", &before["db"][0]]);
        let run = sandbox.renew(["sync"]).expect(3);
        assert_eq!(projects(&sandbox), ["db-old", "web-old"], "{way}: {run}");
        sandbox.only_changed(&before, &["web"]);
        sandbox.runs(&["db", "web"]);

        let said = sandbox.renew(["accept", "app"]).expect(0).stdout;
        for words in [
            "project SANDBOX-old would be SANDBOX-new",
            "/data is volume SANDBOX-old_data and would be volume SANDBOX-new_data",
            "/scratch is anonymous volume",
            "/files stays",
        ] {
            assert!(said.contains(&sandbox.fill(words)), "{way}: {words}: {said}");
        }
        let run = sandbox.plan_then_sync(0);
        run.assert_actions(
            "db remove config\n web remove config\n db start missing\n web start missing",
        );
        assert_eq!(projects(&sandbox), ["db-new", "web-new"], "{way}\n{}", run.output);
        sandbox.runs(&["db", "web"]);
        assert!(run.output.stdout.contains(&sandbox.fill("volume SANDBOX-old_data")), "{way}");
        assert_eq!(sandbox.in_volume("SANDBOX-old_data", "file"), "kept", "{way}");
        assert_eq!(sandbox.in_db("cat /files/file; cat /data/file || echo new"), "kept\nnew");
        sandbox.settled();
        let record = fs::read_to_string(sandbox.state().join("services/app.json")).expect("one");
        assert!(!record.contains(&sandbox.fill("SANDBOX-old_data")), "{way}: {record}");
    }
}

#[test]
fn a_failed_project_rename_is_rolled_back_to_the_old_name() {
    let Some((sandbox, stack)) = running() else { return };
    let name = |text: &str| format!("name: SANDBOX-new\n{text}");
    let bad = stack.replace("web:1\n", "web:2\n    command: [\"false\"]\n");
    sandbox.commit(&[("SANDBOX-old/compose.yaml", &name(&bad))], "A new name, and it dies");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(2).result("app", "rolled_back");
    assert_eq!(projects(&sandbox), ["db-old", "web-old"]);
    sandbox.runs(&["db", "web"]);
    assert_eq!(sandbox.in_db("cat /data/file /files/file"), "kept\nkept");
    assert!(sandbox.version("web").starts_with("web:1"));
    let before = sandbox.ids();
    sandbox.plan_then_sync(2).result("app", "quarantined");
    sandbox.only_changed(&before, &[]);
    let good = stack.replace("web:1\n", "web:2\n");
    sandbox.commit(&[("SANDBOX-old/compose.yaml", &name(&good))], "It lives");
    // The old project has run on its volumes again, so a copy of them would be out of date.
    sandbox.plan_then_sync(3).result("app", "refused");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(0);
    assert_eq!(projects(&sandbox), ["db-new", "web-new"]);
    sandbox.settled();
    // `renew rollback` also returns to the old name.
    sandbox.renew(["rollback", "app"]).expect(0);
    let run = sandbox.renew(["sync"]).expect(0);
    assert_eq!(projects(&sandbox), ["db-old", "web-old"], "{run}");
    assert_eq!(sandbox.in_db("cat /data/file"), "kept");
    sandbox.settled();
}

#[test]
fn a_rename_that_never_failed_can_be_rolled_back() {
    let Some((sandbox, stack)) = running() else { return };
    sandbox.commit(
        &[("SANDBOX-old/compose.yaml", &format!("name: SANDBOX-new\n{stack}"))],
        "A new name",
    );
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    let run = sandbox.renew(["rollback", "app"]).expect(0);
    assert_eq!(projects(&sandbox), ["db-old", "web-old"], "{run}");
}

#[test]
fn the_old_project_stays_while_the_new_one_is_blocked_or_refused() {
    let Some((sandbox, stack)) = running() else { return };
    let before = sandbox.ids();
    let lost = format!("name: SANDBOX-new\n{}", stack.replace("web:1", "web:none"));
    sandbox.commit(&[("SANDBOX-old/compose.yaml", &lost)], "An image that nobody has");
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.renew(["sync"]).expect(2);
    sandbox.only_changed(&before, &[]);
    // It also stays while the gate or `pre_script` refuses the change.
    let named = format!("name: SANDBOX-new\n{stack}");
    let script = ("no.sh", "#!/bin/sh\nexit 1\n");
    sandbox.commit(&[("SANDBOX-old/compose.yaml", &named), script], "An image that is here");
    let alone = json!({ "peer_urls": ["http://127.0.0.2:9/"], "timeout": "1s" });
    for (key, value) in [("health", alone), ("pre_script", json!("no.sh"))] {
        let mut app = app("old");
        app[key] = value;
        sandbox.config(json!([app]));
        sandbox.renew(["sync"]).expect(3);
        sandbox.only_changed(&before, &[]);
    }
    sandbox.config(json!([app("old")]));
    sandbox.plan_then_sync(0);
    assert_eq!(projects(&sandbox), ["db-new", "web-new"]);
    sandbox.settled();
}

/// A project without a `name` is named after the folder of the checkout.
#[test]
fn a_moved_checkout_renames_its_project_once_accepted() {
    let Some(sandbox) = crate::three_running() else { return };
    let before = sandbox.ids();
    let moved = sandbox.root().join(sandbox.fill("SANDBOX-new"));
    fs::rename(&sandbox.host, &moved).expect("to move the checkout");
    let path = sandbox.root().join("renew.json");
    let config = fs::read_to_string(&path).expect("a configuration");
    let dir = |name: &str| format!("\"dir\":\"{}\"", sandbox.fill(name));
    fs::write(&path, config.replace(&dir("SANDBOX"), &dir("SANDBOX-new"))).expect("a file");
    sandbox.remove_by_force(&before["web"][0]);
    let run = sandbox.renew(["sync"]).expect(3);
    assert_eq!(projects(&sandbox), ["cache", "db", "web"], "{run}");
    sandbox.only_changed(&before, &["web"]);
    sandbox.renew(["accept", "app"]).expect(0);
    let run = sandbox.renew(["sync"]).expect(0);
    assert_eq!(projects(&sandbox), ["cache-new", "db-new", "web-new"], "{run}");
    sandbox.settled();
}

fn one(name: &str) -> String {
    format!("services:\n  {name}:\n    image: IMAGES/web:1\n    stop_grace_period: 1s\n")
}

#[test]
fn only_the_renamed_stack_moves() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    sandbox.config(json!([{
        "name": "app",
        "compose_files": ["SANDBOX-a/compose.yaml", "SANDBOX-b/compose.yaml"],
    }]));
    let [a, b] = ["a", "b"].map(one);
    let files = [("SANDBOX-a/compose.yaml", &*a), ("SANDBOX-b/compose.yaml", &*b)];
    sandbox.commit(&files, "Begin");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    sandbox.commit(&[("SANDBOX-b/compose.yaml", &format!("name: SANDBOX-c\n{b}"))], "Another name");
    sandbox.plan_then_sync(3).assert_actions("a none settled\n b none refused\n b none refused");
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["accept", "app"]).expect(0);
    sandbox.plan_then_sync(0).assert_actions("a none settled\n b remove config\n b start missing");
    sandbox.only_changed(&before, &["b"]);
    assert_eq!(projects(&sandbox), ["a-a", "b-c"]);
    sandbox.settled();
}

/// Each is accepted separately, and meanwhile neither takes the other's containers for orphans.
#[test]
fn two_services_of_one_project_move_one_by_one() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let entry = |name: &str| {
        let files = [format!("SANDBOX-old/{name}.yaml")];
        json!({ "name": name, "compose_files": files, "remove_orphans": true })
    };
    sandbox.config(json!([entry("a"), entry("b")]));
    let push = |head: &str, what: &str| {
        let [a, b] = ["a", "b"].map(|name| format!("{head}{}", one(name)));
        sandbox.commit(&[("SANDBOX-old/a.yaml", &a), ("SANDBOX-old/b.yaml", &b)], what);
    };
    push("", "Begin");
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    push("name: SANDBOX-new\n", "Another name");
    sandbox.plan_then_sync(3);
    sandbox.only_changed(&before, &[]);
    sandbox.renew(["accept", "a"]).expect(0);
    sandbox.plan_then_sync(3);
    sandbox.only_changed(&before, &["a"]);
    assert_eq!(projects(&sandbox), ["a-new", "b-old"]);
    sandbox.renew(["accept", "b"]).expect(0);
    sandbox.plan_then_sync(0);
    assert_eq!(projects(&sandbox), ["a-new", "b-new"]);
    sandbox.settled();
}

#[test]
fn a_compose_service_that_moves_between_stacks_is_not_a_project_rename() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("web:1");
    let files = ["SANDBOX-old/all.yaml", "SANDBOX-new/all.yaml"];
    sandbox.config(json!([{ "name": "app", "compose_files": files }]));
    let push = |old: &[&str], new: &[&str]| {
        let stack = |names: &[&str]| {
            let one = |name: &&str| one(name).replace("services:\n", "");
            format!("services:\n{}", names.iter().map(one).collect::<String>())
        };
        sandbox.commit(&[(files[0], &stack(old)), (files[1], &stack(new))], "Who is where");
    };
    push(&["a", "b"], &["c"]);
    sandbox.renew(["sync"]).expect(0);
    let before = sandbox.ids();
    push(&["a"], &["b", "c"]);
    let run = sandbox.plan_then_sync(3);
    let id = &sandbox.id;
    let moves = format!("it would move from project {id}-old to {id}-new");
    assert!(run.output.stdout.contains(&moves), "{}", run.output);
    assert!(!run.output.stdout.contains("compose_project_name"), "{}", run.output);
    sandbox.only_changed(&before, &[]);
}
