//! The stacks in `tests/stacks`, modelled on well-known projects. Each is deployed by hand and by renew, and
//! changed once. A fixed sample runs by default; `STACKS=all` runs all, `STACK=immich,ghost` those named.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Instant;

use serde_json::{Value, json};

use crate::fixtures::subnet;
use crate::support::{Sandbox, project};
use crate::takeover::init::init;
use crate::takeover::leave::run_printed_up;

/// Separates the text of a line before the change from its text after the change.
const THEN: &str = " #> ";
/// Compose's default file names, in order of preference. It merges [`MERGED`] into the one it finds.
const FOUND: &[&str] =
    &["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const MERGED: &str = "compose.override.yml";
/// How many stacks run in parallel. Each takes up to three of docker's thirty networks.
const AT_A_TIME: usize = 4;
/// The stacks that run unless others are asked for.
const SAMPLE: [&str; 2] = ["immich", "ghost"];

fn folder() -> PathBuf {
    project().join("tests/stacks")
}

/// Every file below a folder, as a path relative to it.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut open = vec![folder.to_owned()];
    while let Some(next) = open.pop() {
        for entry in fs::read_dir(&next).expect("a folder").flatten() {
            let path = entry.path();
            match path.is_dir() && !path.is_symlink() {
                true => open.push(path),
                false => found.push(path.strip_prefix(folder).expect("below it").to_owned()),
            }
        }
    }
    found.sort();
    found
}

/// The text of a file before or after the change.
fn version_of(text: &str, changed: bool) -> String {
    let line = |line: &str| match line.split_once(THEN) {
        Some((before, after)) if changed => {
            let indent = &before[..before.len() - before.trim_start().len()];
            format!("{indent}{after}")
        }
        Some((before, _)) => before.to_owned(),
        None => line.to_owned(),
    };
    // Keeps CRLF line endings, which `lines` would drop.
    text.split('\n').map(line).collect::<Vec<String>>().join("\n")
}

/// Pushes a stack as it is before or after its change.
fn push(sandbox: &Sandbox, name: &str, changed: bool) {
    let author = sandbox.root().join("author");
    let folder = folder().join(name);
    for path in files_below(&folder).iter().filter(|path| !path.ends_with("stack.json")) {
        let (here, there) = (folder.join(path), author.join(path));
        fs::create_dir_all(there.parent().expect("a parent")).expect("a folder");
        if let Ok(target) = fs::read_link(&here) {
            if !changed {
                symlink(target, there).expect("a link");
            }
            continue;
        }
        let text = fs::read_to_string(&here).expect("a text");
        let text = version_of(&text, changed).replace("SUBNET0", &subnet(sandbox, 0));
        fs::write(&there, sandbox.fill(&text)).expect("a file");
        let rights = fs::metadata(here).expect("a file").permissions();
        fs::set_permissions(there, rights).expect("its rights");
    }
    sandbox.commit(&[], if changed { "A change" } else { name });
}

/// Gives renew and compose the files, profiles and project name of a stack where compose's defaults do not
/// apply, and creates the docker objects that the stack requires.
fn configure(sandbox: &Sandbox, name: &str) {
    let folder = folder().join(name);
    let settings = fs::read_to_string(folder.join("stack.json")).unwrap_or("{}".to_owned());
    let settings: Value = serde_json::from_str(&sandbox.fill(&settings)).expect("JSON");
    let list = |key: &str| -> Vec<&str> {
        settings[key].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
    };
    let mut files = list("files");
    let mut by_hand: Vec<&str> = files.iter().flat_map(|file| ["-f", file]).collect();
    let env = fs::read_to_string(folder.join(".env")).unwrap_or_default();
    if let Some(named) = env.lines().find_map(|line| line.strip_prefix("COMPOSE_FILE=")) {
        files.extend(named.split(':'));
    }
    if files.is_empty() {
        let there = |file: &&&str| folder.join(file).is_file();
        files.extend(FOUND.iter().find(there));
        files.extend([&MERGED].into_iter().filter(there));
    }
    let profiles = list("profiles");
    by_hand.extend(profiles.iter().flat_map(|profile| ["--profile", profile]));
    let mut service = json!({ "name": "app", "compose_files": [files], "profiles": profiles });
    if let Some(project) = settings["project"].as_str() {
        by_hand.extend(["-p", project]);
        service["compose_project_name"] = project.into();
    }
    for made in settings["there"].as_array().into_iter().flatten() {
        sandbox.docker(made.as_array().into_iter().flatten().filter_map(Value::as_str));
    }
    sandbox.set_compose_args(&by_hand);
    sandbox.config(json!([service]));
}

fn pushed(name: &str) -> Option<Sandbox> {
    let sandbox = Sandbox::open()?;
    for image in ["web:1", "web:2", "web:latest"] {
        sandbox.publish(image);
    }
    configure(&sandbox, name);
    push(&sandbox, name, false);
    Some(sandbox)
}

/// Starts the stack by hand. Then `init` describes it, a sync takes it over, and `leave` hands it back.
fn take_over_and_leave(name: &str) {
    let Some(sandbox) = pushed(name) else { return };
    sandbox.host_pull();
    sandbox.compose(["up", "-d"]);
    let before = sandbox.ids();
    let (mut config, said) = init(&sandbox);
    assert!(!said.contains("only observed") && !said.contains("not as git declares"), "{said}");
    // For a stack that mounts its whole tree, init chooses a place outside the sandbox.
    config["state_dir"] = "state".into();
    sandbox.write("renew.json", &config.to_string());
    sandbox.renew(["sync"]).expect(0);
    run_printed_up(&sandbox, &sandbox.renew(["leave"]).expect(0));
    sandbox.only_changed(&before, &[]);
}

fn compare_with_compose(name: &str) {
    let Some(sandbox) = pushed(name) else { return };
    assert!(sandbox.assert_created_as_by_hand(), "compose must accept the stack");
    push(&sandbox, name, true);
    sandbox.assert_changed_as_by_hand();
}

/// The stacks that the environment names, or else the sample.
fn chosen() -> Vec<String> {
    let entries = fs::read_dir(folder()).expect("the stacks").flatten();
    let all: BTreeSet<String> =
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    if let Ok(names) = std::env::var("STACK") {
        let names: Vec<String> = names.split(',').map(str::to_owned).collect();
        assert!(names.iter().all(|name| all.contains(name)), "{names:?} are not all of {all:?}");
        return names;
    }
    if std::env::var("STACKS").is_ok_and(|which| which == "all") {
        return all.into_iter().collect();
    }
    SAMPLE.map(str::to_owned).to_vec()
}

#[test]
fn well_known_stacks_have_parity_with_compose() {
    check_chosen(compare_with_compose);
}

#[test]
fn init_and_leave_touch_nothing_of_a_well_known_stack() {
    check_chosen(take_over_and_leave);
}

fn check_chosen(check: fn(&str)) {
    let chosen = chosen();
    eprintln!("STACK={}", chosen.join(","));
    let waiting = Mutex::new(chosen.iter());
    let failed = Mutex::new(Vec::new());
    let work = || {
        while let Some(name) = { waiting.lock().expect("the names").next() } {
            let begin = Instant::now();
            let done = catch_unwind(AssertUnwindSafe(|| check(name)));
            let seconds = begin.elapsed().as_secs();
            let Err(why) = done else {
                eprintln!("{name}: alike after {seconds} s");
                continue;
            };
            let why = why.downcast_ref::<String>().map_or("see above", String::as_str);
            eprintln!("{name}: FAILED after {seconds} s: {why}");
            failed.lock().expect("the failures").push(name.as_str());
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..AT_A_TIME.min(chosen.len()) {
            scope.spawn(work);
        }
    });
    let failed = failed.into_inner().expect("the failures").join(",");
    assert!(failed.is_empty(), "not as by hand (see above): STACK={failed}");
}
