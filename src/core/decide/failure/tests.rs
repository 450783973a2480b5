use super::{Fault, Keys, ServiceKey, Verdicts, find};
use crate::decide::needs::Edge;

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("p", name)
}

/// Reads changed compose services, each a name and some facts. `>db` is a dependency.
fn verdicts(text: &str) -> Verdicts {
    let mut run = Verdicts::default();
    for line in text.split(", ") {
        let words: Vec<&str> = line.split(' ').collect();
        let when = |fact| words.contains(&fact).then(|| key(words[0]));
        let needs: Keys = words.iter().filter_map(|it| it.strip_prefix('>')).map(key).collect();
        let fault =
            Fault { has_run: when("failed").is_some(), needs: needs.clone(), ..Fault::default() };
        run.faults.extend(when("failed").or(when("refused")).map(|key| (key, fault)));
        run.undecided.extend(when("undecided").map(|key| (key, "at work".to_owned())));
        run.hindered.extend(when("keep").map(|key| (key, "keep".to_owned())));
        run.completed.extend(when("migrated"));
        run.migrations.extend(when("migrated"));
        run.insistent.extend(when("insists"));
        run.still_served.extend(when("served"));
        run.restorable.extend(when("copied"));
        run.acted_on.insert(key(words[0]));
        run.unverified.insert(key(words[0]));
        run.changed.all.insert(key(words[0]));
        run.changed.worth_keeping.extend(when("data"));
        run.changed.ties.add(&key(words[0]), Edge::DependsOn, needs);
    }
    run
}

#[test]
fn a_failure_takes_back_what_it_may() {
    // The change; its culprits, companions, those with data, the skipped and the open ones.
    for (text, expected) in [
        ("app, db data", "||||"),
        ("app failed, side", "app|side|||"),
        ("app refused, side", "app||||"),
        ("app failed >db, db failed", "db|app|||"),
        ("app failed, db data", "app|||db|"),
        ("app failed >db, db data", "app|db|||"),
        ("app failed keep, side", "|||app|"),
        ("app failed, job migrated", "|||app|"),
        ("app failed insists, job migrated", "app||||"),
        ("app failed served, job migrated", "app||||"),
        ("app failed copied, job migrated copied", "app|job|app job||"),
        ("app failed copied, job migrated", "|||app|"),
        ("app failed copied, db data copied", "app|db|app db||"),
        ("app failed copied, db keep copied", "app||||"),
        ("app failed copied, db undecided copied", "app|||db|app db"),
        ("app failed >db, db undecided", "|||app db|app db"),
    ] {
        let ruling = find(&verdicts(text));
        let skipped_rollbacks = ruling.skipped_rollbacks.into_keys().collect();
        let names =
            |keys: Keys| keys.into_iter().map(|key| key.service).collect::<Vec<_>>().join(" ");
        let found =
            [ruling.culprits, ruling.companions, ruling.with_data, skipped_rollbacks, ruling.open];
        assert_eq!(found.map(names).join("|"), expected, "{text}");
    }
}
