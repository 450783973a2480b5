//! The method `cargo`, with the real cargo and a tiny crate that executes a copy of renew.

use serde_json::json;

use super::site::{Site, patched, v};

fn tag_crate(site: &Site, major: u32, rust: &str, body: &str) {
    let package = format!("name = \"renew\"\nversion = \"{}\"\n", v(major));
    site.sh("mkdir -p source/src");
    let manifest = format!("[package]\n{package}edition = \"2021\"\nrust-version = \"{rust}\"\n");
    site.write("source/Cargo.toml", &manifest);
    site.write("source/Cargo.lock", &format!("version = 3\n\n[[package]]\n{package}"));
    site.write("source/src/main.rs", &format!("fn main() {{ {body} }}"));
    site.sh(&format!("cd source; git add .; git commit -qm Release; git tag v{}", v(major)));
}

#[test]
fn a_version_built_by_cargo_gets_a_slot_and_a_trial() {
    let Some(site) = Site::open() else { return };
    site.set("method", "cargo");
    let path = format!("{}/bin:/usr/bin:/bin", site.sh("rustc --print sysroot"));
    let update = || site.renew_with(["self-update"], &[("PATH", &path)]);
    tag_crate(&site, 2, "1.999", "");
    let only_git = site.sh("mkdir only; ln -s $(command -v git) only; realpath only");
    site.renew_with(["self-update"], &[("PATH", &only_git)]).fails_with("install Rust");
    update().fails_with("needs Rust >=1.999");
    tag_crate(&site, 3, "1.70", "no_such_function()");
    site.amend_config(|config| config["disk_floor"] = json!("1000TB"));
    update().fails_with("MiB free in");
    site.amend_config(|config| config["disk_floor"] = json!("0"));
    update().fails_with("no_such_function");
    site.sh("ln -s /bin/sh /usr/bin/nice $(rustc --print sysroot)/bin/* only");
    site.renew_with(["self-update"], &[("PATH", &only_git)]).fails_with("awk: not found");

    let command = format!("std::process::Command::new({:?})", patched(4));
    let body = format!(
        "let _ = std::os::unix::process::CommandExt::exec({command}.args(std::env::args().skip(1)));"
    );
    tag_crate(&site, 4, "1.70", &body);
    site.sh("cd source; git rm -qr src; git commit -qm 'Not released'");
    update().expect(0).shows(&["goes on trial"]);
    site.pass_trial();
    assert_eq!(site.slots()["current"]["version"], v(4));
    assert_eq!(site.sh("echo $(ls state/self)"), "a lock slots.json slots.lock");
}
