//! Rules for the packages of the workspace, as cargo itself reads them.

use std::process::Command;

use serde_json::Value;

/// The folders in `src` that are crates, from the bottom up. Each may import those before it.
pub const LIBRARIES: &[&str] = &["base", "core", "clients", "stacks", "reconcile"];

/// An installed renew updates itself by `cargo install --git` without the name of a package. Cargo then
/// takes the one package of the repository that has a binary or an example, and fails if there are two.
#[test]
fn only_the_root_package_has_a_binary() {
    let is_program = |target: &Value| target["kind"][0] == "bin" || target["kind"][0] == "example";
    let mut all = packages();
    all.retain(|it| list(it, "targets").iter().any(is_program));
    assert_eq!(names(&all), ["renew"], "installed versions could not update themselves");
}

#[test]
fn a_crate_imports_only_lower_ones_and_the_packages_of_tests_import_none() {
    let product = Vec::from_iter(LIBRARIES.iter().map(|it| format!("renew-{it}")));
    let all = packages();
    assert!(product.iter().all(|name| names(&all).contains(&name.as_str())));
    for package in all.iter().filter(|it| it["name"] != "renew") {
        let below = product.iter().position(|name| package["name"] == **name).unwrap_or(0);
        for name in names(list(package, "dependencies")) {
            let is_above = name == "renew" || product[below..].iter().any(|it| it == name);
            assert!(!is_above, "{} must not depend on {name}", package["name"]);
        }
    }
}

fn packages() -> Vec<Value> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["metadata", "--format-version=1", "--no-deps", "--offline"]);
    let output = cargo.current_dir(env!("CARGO_MANIFEST_DIR")).output().expect("cargo");
    let metadata = serde_json::from_slice(&output.stdout).expect("the metadata of the workspace");
    list(&metadata, "packages").to_vec()
}

fn list<'v>(object: &'v Value, key: &str) -> &'v [Value] {
    object[key].as_array().expect("a list")
}

fn names(objects: &[Value]) -> Vec<&str> {
    objects.iter().map(|it| it["name"].as_str().expect("a name")).collect()
}
