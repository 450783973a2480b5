//! `scripts/choose-tests` fills its budget in the documented order, and its table is complete.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use crate::docs::{read, root};

/// A history whose first commit is too old to count. Each of its three modules has twenty tests.
const HISTORY: &str = r#"
git init --quiet && git config user.name Test && git config user.email test@example.org
commit() { git add . && git commit --quiet --allow-empty --message "$1"; }
mkdir -p tests/engine src/git/objects src/web
printf '[features]\nheal::t10 root\n[always]\nheal::t11\n[soak]\nheal::t12\n' >tests/engine/tiers.txt
printf 'git: src/git\nweb: src/web src/git/objects\n' >tests/engine/related.txt
for module in git heal web; do
    printf '#[test]\nfn t%s() {\n    check();\n}\n\n' $(seq 10 29) >tests/engine/$module.rs
    printf "$module::t%s: test\n" $(seq 10 29) >>list
done
commit First
for _ in $(seq 30); do commit Nothing; done
echo >src/git/objects/pack.rs && commit 'A folder with a row of its own'
sed -i '/fn t17/a more();' tests/engine/heal.rs && commit 'A test'
echo >src/git.rs && commit 'The file of a folder'
"#;

fn bash(folder: &Path, script: &str) -> Output {
    let mut bash = Command::new("bash");
    bash.env_clear().env("PATH", std::env::var("PATH").expect("a PATH")).current_dir(folder);
    bash.arg("-ec").arg(script).arg(root().join("scripts/choose-tests")).output().expect("bash")
}

fn chosen(folder: &Path, command: &str) -> (Vec<String>, String) {
    let output = bash(folder, &format!("{command} <list"));
    assert!(output.status.success(), "{output:?}");
    let names = String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect();
    (names, String::from_utf8_lossy(&output.stderr).into_owned())
}

fn history() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    assert!(bash(folder.path(), HISTORY).status.success());
    folder
}

#[test]
fn the_budget_takes_the_fixed_the_edited_and_the_newest_related_tests_and_a_fifth_rotates() {
    let folder = history();
    let (names, summary) = chosen(folder.path(), "BUDGET=30 $0");
    assert_eq!(names[..3], ["heal::t10", "heal::t11", "heal::t17"]);
    assert!(names[3..23].iter().all(|it| it.starts_with("git::")), "{names:?}");
    assert!(names[23].starts_with("web::") && BTreeSet::from_iter(&names).len() == 30, "{names:?}");
    for part in ["2 that always run, 1 added", "21 related", "6 by rotation", "test-related RANGE="]
    {
        assert!(summary.contains(part), "{summary}");
    }
    assert_eq!(chosen(folder.path(), "echo >src/web/edit.rs; BUDGET=30 $0").0, names);

    let amend = |n| format!("git commit --quiet --amend --message {n}; BUDGET=30 $0");
    let drawn = (0..10).flat_map(|n| chosen(folder.path(), &amend(n)).0);
    assert!(BTreeSet::from_iter(drawn).len() > 30, "the hash chooses nothing");
}

#[test]
fn a_range_gets_all_its_tests_and_no_choice_is_empty_or_from_half_a_history() {
    let folder = history();
    for (range, n_tests) in [("HEAD~..", 20), ("HEAD~2..HEAD~", 1), ("HEAD~3..", 41)] {
        assert_eq!(chosen(folder.path(), &format!("BUDGET=5 $0 {range}")).0.len(), n_tests);
    }
    let shallow = "git clone --quiet --depth 5 file://$PWD part; cd part; $0";
    for (command, complaint) in [
        ("$0 HEAD~5..HEAD~4", "no engine test is related"),
        ("$0 nowhere..", "bad revision"),
        (shallow, "--unshallow"),
    ] {
        let output = bash(folder.path(), &format!("{command} <list"));
        let is_named = String::from_utf8_lossy(&output.stderr).contains(complaint);
        assert!(is_named && !output.status.success(), "{output:?}");
    }
}

/// The names of the folders in a folder of the repository.
fn folders_in(parent: &str) -> Vec<String> {
    let entries = fs::read_dir(root().join(parent)).expect("a folder").flatten();
    let folders = entries.filter(|it| it.path().is_dir());
    folders.map(|it| it.file_name().display().to_string()).collect()
}

#[test]
fn the_table_has_every_source_folder_and_every_module_of_tests() {
    let table = read("tests/engine/related.txt");
    let rows = table.lines().filter(|line| !line.starts_with('#'));
    let rows = Vec::from_iter(rows.map(|line| line.split_once(": ").expect("MODULE: FOLDERS")));

    let mut modules = BTreeSet::from_iter(folders_in("tests/engine"));
    // These two run only by their own make targets.
    modules.retain(|it| it != "chaos" && it != "released");
    modules.insert("harness".to_owned());
    assert_eq!(BTreeSet::from_iter(rows.iter().map(|row| row.0.to_owned())), modules);

    let named = BTreeSet::from_iter(rows.iter().flat_map(|row| row.1.split(' ')));
    for path in &named {
        assert!(root().join(path).exists(), "related.txt names {path}, which is not there");
    }
    for outer in folders_in("src").iter().map(|name| format!("src/{name}")) {
        let is_crate = root().join(&outer).join("Cargo.toml").exists();
        let inner = folders_in(&outer).into_iter().filter(|_| is_crate);
        for folder in inner.map(|name| format!("{outer}/{name}")).chain([outer.clone()]) {
            assert!(named.contains(&*folder), "add {folder} to tests/engine/related.txt");
        }
    }
}
