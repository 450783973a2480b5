//! Services that are removed from renew.json, or renamed in it.

use serde_json::{Value, json};

use crate::support::Sandbox;

fn one(name: &str) -> String {
    format!("services:\n  {name}:\n    image: IMAGES/web:1\n    stop_grace_period: 1s\n")
}

fn entry(name: &str, file: &str) -> Value {
    json!({ "name": name, "compose_files": [file] })
}

/// Two services that share a project, and one with its own.
fn running() -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["web:1", "web:2"] {
        sandbox.publish(image);
    }
    let [a, b, c] = ["a", "b", "c"].map(one);
    let files = [("a.yaml", &*a), ("b.yaml", &*b), ("SANDBOX-c/compose.yaml", &*c)];
    sandbox.commit(&files, "Begin");
    sandbox.config(all());
    sandbox.renew(["sync"]).expect(0);
    sandbox.settled();
    Some(sandbox)
}

fn all() -> Value {
    json!([entry("a", "a.yaml"), entry("b", "b.yaml"), entry("c", "SANDBOX-c/compose.yaml")])
}

fn files_of(sandbox: &Sandbox, service: &str) -> Vec<String> {
    let folders = ["services", "history", "releases", "cache", "anchors"];
    let names = folders.into_iter().flat_map(|folder| {
        let dir = std::fs::read_dir(sandbox.state().join(folder)).into_iter().flatten();
        dir.map(move |one| format!("{folder}/{}", one.expect("one").file_name().to_string_lossy()))
    });
    names.filter(|name| name.contains(&format!("/{service}."))).collect()
}

#[test]
fn a_removed_service_is_reported_once_and_its_containers_stay() {
    let Some(sandbox) = running() else { return };
    // After this change, c retains an image for a rollback.
    sandbox.commit(&[("SANDBOX-c/compose.yaml", &one("c").replace("web:1", "web:2"))], "Newer");
    sandbox.plan_then_sync(0);
    assert_eq!(sandbox.holders().len(), 1);
    let before = sandbox.ids();
    sandbox.config(json!([entry("a", "a.yaml")]));
    let status = sandbox.renew(["status", "--json"]).expect(0).stdout;
    assert!(status.contains("service_removed"), "{status}");
    let of_b = sandbox.fill("`docker rm -f SANDBOX-b-1`");
    let of_c = sandbox.fill("`docker compose -p SANDBOX-c down`");
    for command in ["plan", "sync"] {
        let run = sandbox.renew([command]).expect(0);
        for words in ["b is not in", "c is not in", &of_b, &of_c] {
            assert!(run.stderr.contains(words), "{words}: {run}");
        }
    }
    sandbox.only_changed(&before, &[]);
    assert!(sandbox.holders().is_empty(), "{:?}", sandbox.holders());
    for service in ["b", "c"] {
        assert_eq!(files_of(&sandbox, service), [""; 0], "{service}");
    }
    sandbox.settled();
    let status = sandbox.renew(["status", "--json"]).expect(0).stdout;
    assert!(status.contains(&of_b) && status.contains(&of_c), "{status}");
    // When the services return, their containers are taken over as they are.
    sandbox.config(all());
    sandbox.renew(["sync"]).expect(0);
    let status = sandbox.renew(["status", "--json"]).expect(0).stdout;
    assert!(!status.contains("service_removed"), "{status}");
    sandbox.only_changed(&before, &[]);
    // Containers that now belong to another service are not reported as abandoned.
    let both = json!({ "name": "d", "compose_files": ["a.yaml", "b.yaml"] });
    sandbox.config(json!([both, entry("c", "SANDBOX-c/compose.yaml")]));
    let run = sandbox.renew(["sync"]).expect(0);
    assert!(!run.stderr.contains("is not in"), "{run}");
    sandbox.only_changed(&before, &[]);
    sandbox.settled();
}

#[test]
fn a_renamed_service_keeps_its_containers_and_releases() {
    let Some(sandbox) = running() else { return };
    sandbox.commit(&[("SANDBOX-c/compose.yaml", &one("c").replace("web:1", "web:2"))], "Newer");
    sandbox.plan_then_sync(0);
    let before = sandbox.ids();
    let others = [entry("a", "a.yaml"), entry("b", "b.yaml")];
    let named = |name: &str| json!([others[0], entry(name, "SANDBOX-c/compose.yaml"), others[1]]);
    sandbox.config(named("shop"));
    let run = sandbox.plan_then_sync(0);
    run.assert_actions("a none settled\n b none settled\n c none settled");
    assert!(!run.output.stderr.contains("is not in"), "{}", run.output);
    sandbox.only_changed(&before, &[]);
    assert!(files_of(&sandbox, "c").is_empty());
    sandbox.settled();
    // Its earlier releases moved with it.
    sandbox.renew(["rollback", "shop"]).expect(0);
    sandbox.renew(["sync"]).expect(0);
    assert!(sandbox.version("c").starts_with("web:1"));
    sandbox.only_changed(&before, &["c"]);
}
