//! Whatever a commit or the host changes, the cached model of each stack equals a fresh one, and
//! what compose says in the working tree. `SEEDS=20` runs that many longer histories, `SEED=7` one.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Random, Sandbox};

const STACKS: [(&str, &str); 4] =
    [("a", "a/compose.yaml"), ("b", "b/compose.yaml"), ("c", "c/compose.yaml"), ("top", "top.yml")];

const A: &str = r#"name: SANDBOX-a
services:
  a:
    image: IMAGES/web:№
    env_file:
      - {path: local.env, required: false}
      - {path: "../shared/${STAGE:-one}", required: false}
      - {path: ../current/vars, required: false}
      - {path: ../private/key, required: false}
    volumes: ["./conf:/conf", "../assets/css:/css", "../private/key:/key"]
    secrets: [token]
secrets:
  token:
    file: ../keys/token
"#;
const B: &str = r#"name: SANDBOX-b
services:
  b: {extends: {file: ../lib/base.yml, service: base}, environment: {STEP: "№"}}
"#;
const BASE: &str =
    "services: {base: {image: 'IMAGES/web:№', env_file: [{path: deep/er/vars, required: false}]}}";
const PART: &str = "services: {c: {image: 'IMAGES/web:№', environment: {W: '${WHICH:-one}'}}}";
const PART_BY_VARIABLE: &str = "services: {c: {image: 'IMAGES/web:№', \
    env_file: [{path: '../shared/${WHICH:-one}', required: false}]}}";
const TOP: &str = "name: SANDBOX-top\nservices: {top: {image: 'IMAGES/web:№'}}";
const TOP_BY_PWD: &str = "name: SANDBOX-top\nservices: {top: {image: 'IMAGES/web:№', \
    env_file: [{path: '${PWD}/shared/two', required: false}]}}";
const TOP_BY_NAME: &str = "{name: SANDBOX-top, services: {top: {image: 'IMAGES/web:№', \
    env_file: [{path: 'shared/${COMPOSE_PROJECT_NAME}', required: false}]}}}";
const BROKEN: &str = "broken: [";
const GONE: &str = "";

/// Paths, and the forms that each can take: a text, `-> TARGET` for a link, `#!` for a program. `№`
/// is the number of the step. A path after `host:` is not in git.
const PATHS: &[(&str, &[&str])] = &[
    ("README", &["№"]),
    ("a/notes.md", &[GONE, "№"]),
    ("a/compose.yaml", &[A]),
    ("a/.env", &[GONE, "STAGE=two", "-> ../shared/stage", "-> ../private/stage"]),
    ("a/local.env", &[GONE, "LOCAL=№", "-> ../shared/one"]),
    ("a/conf/site", &[GONE, "№", "#!"]),
    ("assets", &["-> themes", "-> v1"]),
    ("themes/css/main", &[GONE, "№"]),
    ("keys/token", &["a-long-token-№", "-> ../shared/two"]),
    ("shared/one", &[GONE, "ONE=№"]),
    ("shared/two", &[GONE, "TWO=№"]),
    ("shared/stage", &["STAGE=one", "STAGE=two"]),
    ("shared/SANDBOX-top", &[GONE, "NAMED=№"]),
    ("current", &["-> v1", "-> v2"]),
    ("v1/vars", &[GONE, "V1=№"]),
    ("v2/vars", &[GONE, "V2=№"]),
    ("b/compose.yaml", &[B, BROKEN]),
    ("lib/base.yml", &[BASE, BROKEN]),
    ("lib/deep/er/vars", &[GONE, "DEEP=№"]),
    ("c/compose.yaml", &["name: SANDBOX-c\ninclude: [../parts/part.yml]\n# №"]),
    ("parts/part.yml", &[PART, PART_BY_VARIABLE]),
    ("parts/.env", &[GONE, "WHICH=two"]),
    ("top.yml", &[TOP, TOP_BY_PWD, TOP_BY_NAME]),
    ("host:private/key", &[GONE, "KEY=№"]),
    ("host:private/stage", &[GONE, "STAGE=two"]),
    ("host:b/.env", &[GONE, "UNUSED=№"]),
];

fn put(sandbox: &Sandbox, path: &str, form: &str, step: usize) {
    let place = match path.strip_prefix("host:") {
        Some(path) => sandbox.host.join(path),
        None => sandbox.root().join("author").join(sandbox.fill(path)),
    };
    let _ = fs::remove_file(&place);
    fs::create_dir_all(place.parent().expect("a parent")).expect("a folder");
    if let Some(target) = form.strip_prefix("-> ") {
        symlink(target, &place).expect("a link");
    } else if form != GONE {
        fs::write(&place, sandbox.fill(form).replace('№', &step.to_string())).expect("a file");
        let mode = fs::Permissions::from_mode(if form == "#!" { 0o755 } else { 0o644 });
        fs::set_permissions(&place, mode).expect("a mode");
    }
}

/// Syncs, and returns for each stack its cache file, or the reason why it has no current one.
fn resolved(sandbox: &Sandbox) -> Vec<Value> {
    let report = sandbox.renew(["sync", "--json"]).json();
    assert_eq!(report["errors"], json!([]), "{report:#}");
    let of_stack = |(n, (name, _)): (usize, &(&str, &str))| {
        let text = fs::read(sandbox.state().join(format!("cache/{name}.0.json")));
        match &report["services"][n]["error"] {
            Value::Null => serde_json::from_slice(&text.expect("a model")).expect("JSON"),
            error => json!({ "error": error["reason"] }),
        }
    };
    STACKS.iter().enumerate().map(of_stack).collect()
}

fn without_cache(sandbox: &Sandbox) -> Vec<Value> {
    let (cache, aside) = (sandbox.state().join("cache"), sandbox.root().join("aside"));
    fs::rename(&cache, &aside).expect("a cache");
    let fresh = resolved(sandbox);
    fs::remove_dir_all(&cache).expect("a fresh cache");
    fs::rename(&aside, &cache).expect("the cache");
    fresh
}

/// Compares all stacks at the pushed commit, then lets the working tree follow. Returns the number
/// of models from an earlier commit, or `None` if a stack does not resolve.
fn compare(sandbox: &Sandbox, steps_so_far: &str) -> Option<usize> {
    let (cached, fresh) = (resolved(sandbox), without_cache(sandbox));
    sandbox.host_pull();
    let mut reused = Some(0);
    for ((mut cached, mut fresh), (name, file)) in cached.into_iter().zip(fresh).zip(STACKS) {
        let is_reused = cached["footprint"]["tree"] != fresh["footprint"]["tree"];
        for key in ["seal", "made_at", "footprint"] {
            (cached[key], fresh[key]) = (Value::Null, Value::Null);
        }
        assert!(cached == fresh, "{name} after {steps_so_far}\ncached {cached:#}\nfresh {fresh:#}");
        if cached["error"].is_string() {
            reused = None;
            continue;
        }
        reused = reused.map(|count| count + usize::from(is_reused));
        let by_hand = sandbox.compose(["-f", file, "config", "--format", "json"]);
        let by_hand: Value = serde_json::from_str(&by_hand).expect("a model");
        for key in ["image", "environment"] {
            let [ours, theirs] = [&cached["model"], &by_hand].map(|it| &it["services"][name][key]);
            assert_eq!(ours, theirs, "{key} of {name} after {steps_so_far}");
        }
    }
    reused
}

fn push(sandbox: &Sandbox, author: &Path) {
    sandbox.git(author, &["add", "-A"]);
    sandbox.git(author, &["commit", "-q", "--allow-empty", "-m", "A step"]);
    sandbox.git(author, &["push", "-q", "origin", "HEAD:main"]);
}

/// Changes every path once in each round, in a random order.
fn history(seed: u64, rounds: usize) {
    let Some(sandbox) = Sandbox::open() else { return };
    let (mut random, author) = (Random(seed), sandbox.root().join("author"));
    let mut services = STACKS
        .map(|(name, file)| json!({ "name": name, "compose_files": [file], "mode": "observe" }));
    if seed % 2 == 1 {
        services[1]["contained"] = json!({});
    }
    sandbox.config(json!(services));
    let mut forms = Vec::new();
    for (path, choices) in PATHS {
        let form = Some(random.of(choices)).filter(|form| *form != BROKEN).unwrap_or(choices[0]);
        put(&sandbox, path, form, 0);
        forms.push(form);
    }
    push(&sandbox, &author);
    let mut steps_so_far = format!("SEED={seed}, from {forms:?}");
    compare(&sandbox, &steps_so_far).expect("stacks that resolve");
    let (mut left, mut reused) = (Vec::new(), 0);
    for step in 1..=rounds * PATHS.len() {
        if left.is_empty() {
            left.extend(0..PATHS.len());
        }
        let n = left.swap_remove(random.below(left.len()));
        let (path, mut choices) = (PATHS[n].0, PATHS[n].1.to_vec());
        choices.retain(|form| *form != forms[n] || form.contains('№'));
        let form = random.of(&choices);
        steps_so_far += &format!("\n{step}: {path} = {form:?}");
        put(&sandbox, path, form, step);
        push(&sandbox, &author);
        match compare(&sandbox, &steps_so_far) {
            Some(count) => (forms[n], reused) = (form, reused + count),
            None => {
                assert_eq!(form, BROKEN, "a stack does not resolve after {steps_so_far}");
                sandbox.git(&author, &["revert", "--no-commit", "HEAD"]);
                push(&sandbox, &author);
                compare(&sandbox, &format!("{steps_so_far}, reverted"))
                    .expect("stacks that resolve");
            }
        }
    }
    assert!(
        reused > rounds * PATHS.len(),
        "only {reused} models outlasted a commit: {steps_so_far}"
    );
}

#[test]
fn the_cached_model_always_equals_a_fresh_one() {
    let number = |name| std::env::var(name).ok().map(|it| it.parse::<u64>().expect("a number"));
    match (number("SEED"), number("SEEDS")) {
        (None, None) => history(0, 1),
        (first, count) => {
            let first = first.unwrap_or(0);
            (first..first + count.unwrap_or(1)).for_each(|seed| history(seed, 3));
        }
    }
}
