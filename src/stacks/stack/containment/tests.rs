//! What is a stack's own, on files of a real folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::{Value, json};

use super::{Contained, covers};
use crate::model::Model;
use renew_base::sys::disk::fs::real;
use renew_core::config::value::choice::Thing;
use renew_core::config::value::privilege::Ask;

/// A tree with git's folder, renew's state, data, and a link out of it, beside a folder `media`.
fn tree(dir: &Path) -> Contained {
    let top = real(dir).join("tree");
    for folder in ["tree/.git", "tree/.renew", "tree/web/data", "media/films", "run"] {
        fs::create_dir_all(real(dir).join(folder)).unwrap();
    }
    fs::write(real(dir).join("run/docker.sock"), "").unwrap();
    symlink("../../media", top.join("web/out")).unwrap();
    symlink(real(dir).join("run"), real(dir).join("var")).unwrap();
    Contained {
        claimed_volumes: [].into(),
        foreign_projects: [].into(),
        allow: Vec::new(),
        has_scripts: false,
        closed: vec![top.join(".git"), top.join(".renew")],
        sockets: [real(dir).join("run/docker.sock"), "/no/such".into()],
        own_resources: BTreeSet::from(
            ["volume p_v", "network p_default", "container p-db-1"].map(|it| it.to_owned().into()),
        ),
        foreign_resources: BTreeSet::new(),
        writable_folders: BTreeSet::from([top.join("web/written")]),
        top,
    }
}

fn bind(source: &Path) -> Value {
    json!({ "volumes": [{ "type": "bind", "source": source, "target": "/x" }] })
}

fn asked(contained: &Contained, service: &Value) -> Vec<String> {
    let model = json!({ "name": "p", "services": { "s": service } });
    contained.asked(Model::new(&model), None, "s").iter().map(Ask::to_string).collect()
}

#[test]
fn paths_are_judged_by_where_they_lead() {
    let dir = tempfile::tempdir().unwrap();
    let (contained, here) = (tree(dir.path()), real(dir.path()));
    let path = |path: &str| format!("path:{}", here.join(path).display());
    for (source, expected) in [
        ("tree/web", vec![]),
        ("tree/web/data/new/folder", vec![]),
        ("media", vec![path("media")]),
        ("media/films/", vec![path("media/films")]),
        ("tree/web/out/films", vec![path("media/films")]),
        ("tree/web/../../media", vec![path("media")]),
        ("tree/none/../../media", vec!["path:/".to_owned(), path("media")]),
        // It has git's folder and renew's state in it.
        ("tree", vec![path("tree")]),
        ("tree/web/written", vec![]),
        // A container may have made a link of it.
        ("tree/web/written/by", vec![path("tree/web/written/by")]),
        ("tree/.git/hooks", vec![path("tree/.git/hooks")]),
        ("tree/.renew", vec![path("tree/.renew")]),
        ("run/docker.sock", vec!["docker_socket".to_owned()]),
        ("var/docker.sock", vec!["docker_socket".to_owned()]),
        ("run", vec!["docker_socket".to_owned(), path("run")]),
        ("var", vec!["docker_socket".to_owned(), path("var")]),
    ] {
        assert_eq!(asked(&contained, &bind(&here.join(source))), expected, "{source}");
    }
    assert_eq!(asked(&contained, &bind(Path::new("/"))), ["docker_socket", "path:/"]);
}

#[test]
fn resources_that_the_stacks_create_are_allowed() {
    let dir = tempfile::tempdir().unwrap();
    let contained = tree(dir.path());
    for (service, expected) in [
        (json!({ "volumes": ["v:/x"], "networks": { "default": null } }), &[][..]),
        (
            json!({ "volumes": ["w:/x"], "networks": { "front": null } }),
            &["network:p_front", "volume:p_w"],
        ),
        (json!({ "pid": "container:p-db-1", "ipc": "container:other" }), &["container:other"]),
    ] {
        assert_eq!(asked(&contained, &service), expected, "{service}");
    }
}

#[test]
fn an_outside_file_counts_for_the_services_that_need_it() {
    let dir = tempfile::tempdir().unwrap();
    let closed = Contained { has_scripts: true, ..tree(dir.path()) };
    let allow = vec![Ask::One(Thing::Path, "/etc/all.yml".to_owned())];
    let open = Contained { allow, ..closed.clone() };
    let model = json!({ "name": "p", "services": { "a": {}, "b": {} } });
    let paths = |path: &str| BTreeSet::from([path.to_owned()]);
    let own = open.top.join("web/.env").display().to_string();
    let reached = BTreeMap::from([
        (String::new(), &paths("/etc/all.yml") | &paths(&own)),
        ("a".to_owned(), paths("/etc/a.env")),
    ]);
    let of = |contained: &Contained, name: &str| -> Vec<String> {
        let asked = contained.asked(Model::new(&model), Some(&reached), name);
        asked.iter().map(Ask::to_string).collect()
    };
    assert_eq!(of(&open, "a"), ["scripts", "path:/etc/a.env", "path:/etc/all.yml"]);
    assert_eq!(of(&open, "b"), ["scripts", "path:/etc/all.yml"]);
    assert_eq!(of(&closed, "a"), ["path:/etc/all.yml"], "the others may quote that file");
}

#[test]
fn a_path_that_is_allowed_stands_for_what_is_below() {
    let dir = tempfile::tempdir().unwrap();
    let here = real(dir.path());
    fs::create_dir_all(here.join("disk/media")).unwrap();
    symlink("disk/media", here.join("media")).unwrap();
    symlink("/etc", here.join("disk/media/sly")).unwrap();
    let ask = |kind: &str, path: &str| {
        Ask::parse(&format!("{kind}:{}", here.join(path).display())).unwrap()
    };
    for (allowed, path, is_covered) in [
        ("media", "media", true),
        ("media", "media/films", true),
        ("media", "disk/media/films", true),
        ("disk/media", "media/films", true),
        ("media", "disk", false),
        ("media", "mediae", false),
        ("media", "media/sly/passwd", false),
    ] {
        for kind in ["path", "device"] {
            assert_eq!(
                covers(&ask(kind, allowed), &ask(kind, path)),
                is_covered,
                "{allowed} {path}"
            );
        }
        assert!(!covers(&ask("path", allowed), &ask("device", path)));
    }
    let said = |text: &str| Ask::parse(text).unwrap();
    assert!(covers(&said("cap:ALL"), &said("cap:NET_ADMIN")));
    assert!(!covers(&said("cap:NET_ADMIN"), &said("cap:ALL")));
    assert!(!covers(&said("privileged"), &said("host_network")));
}
