//! A port, a name or data moves to another service in one pass.

use serde_json::json;

use super::ports::{Services, host, port_owners, push};
use super::writers::{assert_sole_writer, stack};
use crate::support::{Sandbox, free_address};

#[test]
fn a_port_or_name_is_handed_over_in_one_pass() {
    for order in [["one", "two"], ["two", "one"]] {
        let Some(sandbox) = host(order) else { return };
        let [p, q] = [(), ()].map(|()| free_address().to_string());
        let (p, q) = (p.as_str(), q.as_str());
        let idle = ("b", "", "", "");
        let steps: [(&str, Services<'_>, Services<'_>, &str); 6] = [
            ("begin", vec![("a", p, "x", "")], vec![("b", q, "", "")], "a b"),
            ("it moves", vec![("a", "", "x", "")], vec![("b", p, "", "")], "b -"),
            ("and back", vec![("a", p, "x", "")], vec![("b", "", "", "")], "a -"),
            ("its name moves", vec![("a", p, "y", "")], vec![("b", "", "x", "")], "a -"),
            ("it has gone from git", vec![("c", "", "", "")], vec![idle, ("d", p, "y", "")], "d -"),
            ("both have one", vec![("c", q, "", "")], vec![idle, ("d", p, "", "")], "d c"),
        ];
        // A few steps are enough for the reverse order.
        let short = ["begin", "it moves", "it has gone from git"];
        let steps = steps.iter().filter(|step| order[0] == "one" || short.contains(&step.0));
        for (what, one, two, expected) in steps {
            push(&sandbox, what, one, two);
            if *what == "begin" {
                // If two services need the same image, the plan cannot know which of them pulls it.
                sandbox.renew(["sync"]).expect(0);
            }
            let run = sandbox.plan_then_sync(0);
            let found = port_owners(&sandbox, [p, q]);
            assert_eq!(found, *expected, "{order:?}, {what}\n{}", run.output);
            sandbox.settled();
        }
    }
}

#[test]
fn data_is_handed_over_only_after_its_writer_has_stopped() {
    let Some(sandbox) = Sandbox::open() else { return };
    sandbox.publish("db:1");
    sandbox.config(json!([
        { "name": "app", "compose_files": ["compose.yaml"], "remove_orphans": true },
    ]));
    std::fs::create_dir(sandbox.root().join("folder")).expect("a folder");
    let folder = sandbox.root().join("folder").display().to_string();
    let folder = folder.as_str();
    for (what, services, who) in [
        ("begin", vec![("b", "data"), ("c", folder)], vec!["b", "c"]),
        ("another name, which comes first", vec![("a", "data"), ("c", folder)], vec!["a", "c"]),
        ("another name, which comes last", vec![("z", "data"), ("c", folder)], vec!["z", "c"]),
        ("it moves to one that is there", vec![("z", ""), ("c", "data")], vec!["c"]),
        ("they swap", vec![("z", "data"), ("c", "other")], vec!["z", "c"]),
        ("and back", vec![("z", "other"), ("c", "data")], vec!["z", "c"]),
        (
            "a new one and one that loses it",
            vec![("z", folder), ("a", "other"), ("c", "data")],
            vec!["a", "c", "z"],
        ),
    ] {
        sandbox.commit(&[("compose.yaml", &stack(&services))], what);
        sandbox.renew(["accept", "app"]).expect(0);
        let run = sandbox.renew(["sync"]).expect(0);
        for service in who {
            assert_sole_writer(&sandbox, service, &format!("{what}\n{run}"));
        }
        sandbox.settled();
    }
}
