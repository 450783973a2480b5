//! No container can read a copy of data through the mount of a parent folder.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::shop::{Shop, till, with};
use super::store::{copies, names, sync};
use crate::support::{Output, needs, run, text};

/// A shop whose data lies in `files/private`, outside the working tree.
struct Files {
    shop: Shop,
    parent: PathBuf,
}

impl Files {
    fn open(snapshot: &Value) -> Option<Files> {
        let shop = Shop::open(json!({ "snapshot": snapshot }))?;
        let parent = shop.sandbox.root().join("files");
        fs::create_dir(&parent).expect("a folder");
        Some(Files { shop, parent })
    }

    /// The same on a disk of its own, which has no other place for a copy.
    fn on_own_disk() -> Option<Files> {
        let files = Files::open(&Value::Null).filter(|_| needs::root())?;
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=16m", "tmpfs"]).arg(&files.parent);
        run(mount).expect(0);
        let mounts_of_engine = fs::read_to_string("/proc/1/mountinfo").expect("the mounts");
        if !mounts_of_engine.contains(&*files.parent.to_string_lossy()) {
            needs::left_out("the engine's host does not share the mounts of the tests");
            return None;
        }
        files.shop.sandbox.amend_config(|config| config["disk_floor"] = "0".into());
        Some(files)
    }

    fn push(&self, tag: &str) {
        let mount = format!("{}/private:/data", self.parent.display());
        let web = till(&format!("web:{tag}"), &["upgrade"]);
        self.shop.push(&json!({ "web": with(web, json!({ "volumes": [mount] })) }));
    }

    fn deploy(&self, tags: &[&str]) {
        for tag in tags {
            self.push(tag);
            self.shop.renew("sync app").expect(0);
        }
    }

    /// Starts a container without compose that mounts `source` at `/seen`, with `more` mounts.
    fn serve(&self, source: &Path, more: &[String]) -> String {
        let (sandbox, mount) = (&self.shop.sandbox, format!("{}:/seen:ro", source.display()));
        let (name, image) = (sandbox.fill("SANDBOX-server"), sandbox.fill("IMAGES/web:1"));
        let mut run = vec!["run", "-d", "--network=none", "--name", &name, "-v", &mount];
        run.extend(more.iter().flat_map(|mount| ["-v", mount]));
        sandbox.docker(run.into_iter().chain([&*image, "till"]));
        name
    }

    #[track_caller]
    fn assert_sees_only_the_data(&self, container: &str) {
        let find = ["exec", container, "busybox", "find", "/seen", "-name", "schema"];
        assert_eq!(self.shop.sandbox.docker(find), "/seen/private/schema");
    }

    fn paths(&self, kind: &str) -> Vec<PathBuf> {
        copies(&self.shop.sandbox, kind).iter().map(|copy| text(copy, "/path").into()).collect()
    }

    fn schema(&self) -> String {
        fs::read_to_string(self.parent.join("private/schema")).expect("a schema").trim().to_owned()
    }

    fn status(&self) -> Output {
        self.shop.renew("status --json")
    }
}

#[test]
fn new_copies_avoid_a_parent_mount_and_can_be_restored() {
    for is_listed in [false, true] {
        let Some(files) = Files::open(&Value::Null) else { return };
        if is_listed {
            files.shop.configure(json!({ "snapshot": [files.parent.join("private")] }));
        }
        files.deploy(&["1"]);
        let link = files.shop.sandbox.root().join("link");
        std::os::unix::fs::symlink(&files.parent, &link).expect("a link");
        let server = files.serve(&link, &[]);
        files.deploy(&["2"]);
        files.assert_sees_only_the_data(&server);

        files.shop.renew("rollback app --with-data").expect(0);
        assert_eq!(files.schema(), "1");
        files.assert_sees_only_the_data(&server);
    }
}

#[test]
fn a_later_mount_moves_snapshots_and_kept_data_even_across_a_kill() {
    let Some(files) = Files::open(&Value::Null).filter(|_| needs::programs(&["strace"])) else {
        return;
    };
    files.deploy(&["1", "2", "3"]);
    files.shop.renew("rollback app --with-data").expect(0);
    let ids = || {
        Vec::from_iter(
            files.shop.status()["data"]
                .as_array()
                .expect("copies")
                .iter()
                .map(|it| it["id"].clone()),
        )
    };
    let (before, server) = (ids(), files.serve(&files.parent, &[]));
    assert_eq!(before.len(), 2);

    // The folder that a copy has left is flushed right after the rename, and before the record is stored.
    let old_holder = files.parent.join(".renew-data");
    let killed = format!(
        r#"strace -o /dev/null -P {} -e trace=fsync -e inject=fsync:signal=KILL "$@"; [ $? = 137 ]"#,
        old_holder.display()
    );
    files.shop.sandbox.renew_by_shell(&killed, ["sync"]).expect(0);
    let all = [files.paths("snapshot"), files.paths("set_aside")].concat();
    assert_eq!(all.iter().filter(|path| path.starts_with(&old_holder)).count(), 1, "{all:?}");
    assert_eq!(ids(), before);

    files.shop.renew("sync").expect(0);
    files.assert_sees_only_the_data(&server);
    assert!(!old_holder.exists());
    assert_eq!(ids(), before);
    files.shop.renew("restore app").expect(0);
    assert_eq!(files.schema(), "3");
}

#[test]
fn a_stack_that_adds_a_parent_mount_never_sees_the_copies_of_another() {
    let Some(files) = Files::open(&Value::Null) else { return };
    files.deploy(&["1", "2"]);
    let sandbox = &files.shop.sandbox;
    sandbox.amend_config(|config| {
        let service = json!({
            "name": "server",
            "compose_files": ["server.yaml"],
            "compose_project_name": sandbox.fill("SANDBOX-server"),
        });
        config["services"].as_array_mut().expect("services").push(service);
    });
    let mount = format!("{}:/seen:ro", files.parent.display());
    let server = with(till("web:1", &["ls -A /seen >/at-start"]), json!({ "volumes": [mount] }));
    let stack = json!({ "services": { "server": server } });
    sandbox.commit(&[("server.yaml", &stack.to_string())], "Serve the files");
    files.shop.renew("sync server").expect(0);
    let container = sandbox.fill("SANDBOX-server-server-1");
    assert_eq!(sandbox.docker(["exec", &container, "cat", "/at-start"]), "private");
    assert_eq!(files.paths("snapshot").len(), 1);
}

#[test]
fn the_mount_of_a_job_counts_between_its_runs() {
    let Some(files) = Files::open(&Value::Null) else { return };
    files.deploy(&["1", "2"]);
    let sandbox = &files.shop.sandbox;
    sandbox.amend_config(|config| {
        let service = json!({
            "name": "backup",
            "compose_files": ["backup.yaml"],
            "compose_project_name": sandbox.fill("SANDBOX-backup"),
        });
        config["services"].as_array_mut().expect("services").push(service);
    });
    let mount = format!("{}:/seen:ro", files.parent.display());
    let stack = json!({
        "x-renew": { "jobs": { "dump": { "schedule": "@yearly" } } },
        "services": { "dump": { "image": "IMAGES/web:1", "profiles": ["jobs"], "volumes": [mount] } },
    });
    sandbox.commit(&[("backup.yaml", &stack.to_string())], "Back the files up");
    files.shop.renew("sync backup").expect(0);
    assert_eq!(names(&files.parent), "private");
    files.deploy(&["3"]);
    assert_eq!((names(&files.parent), files.paths("snapshot").len()), ("private".into(), 2));
}

#[test]
fn without_a_safe_place_there_is_no_new_copy_and_status_names_the_old_one() {
    let Some(files) = Files::on_own_disk().filter(|_| needs::programs(&["strace"])) else { return };
    files.deploy(&["1", "2"]);
    let (old, server) = (files.paths("snapshot"), files.serve(&files.parent, &[]));
    files.push("3");
    sync(&files.shop.sandbox, 0, "changed").shows(&["left out", &server, "no safe place"]);
    assert_eq!(files.paths("snapshot"), old);
    files
        .shop
        .renew("status")
        .shows(&[&format!("{server} can read the copy {}", old[0].display())]);

    // Nothing is written, and the one list of containers serves for the mounts too.
    files.shop.renew("sync").expect(0);
    std::thread::sleep(std::time::Duration::from_secs(2));
    let traced = r#"strace -s 300 -o trace -e trace=sendto,rename,renameat,renameat2 "$@""#;
    files.shop.sandbox.renew_by_shell(traced, ["sync"]).expect(0);
    let trace = fs::read_to_string(files.shop.sandbox.root().join("trace")).expect("a trace");
    assert_eq!(trace.matches("/containers/json").count(), 1, "{trace}");
    assert!(!trace.contains("rename"), "{trace}");

    files.shop.sandbox.docker(["rm", "-f", &server]);
    files.shop.renew("sync").expect(0);
    assert!(!files.status().stdout.contains("copy_readable"));
}

#[test]
fn the_root_and_a_container_with_the_socket_cost_no_snapshot() {
    let Some(files) = Files::on_own_disk() else { return };
    files.deploy(&["1"]);
    let sandbox = &files.shop.sandbox;
    let socket = format!("{}:/engine.sock", sandbox.engine_socket());
    for (tag, source, more) in
        [("2", Path::new("/"), vec![]), ("3", files.parent.as_path(), vec![socket])]
    {
        let (before, server) = (files.paths("snapshot"), files.serve(source, &more));
        files.deploy(&[tag]);
        assert_ne!(files.paths("snapshot").last(), before.last());
        assert!(!files.status().stdout.contains("copy_readable"));
        sandbox.docker(["rm", "-f", &server]);
    }
}
