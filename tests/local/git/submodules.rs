//! Submodules are fetched over http and checked out as by `git clone --recurse-submodules`.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::git::fixture::{Snapshot, World, assert_same, snapshot, write};
use crate::git::http_server::{Behaviour, Web};
use crate::git::sync::Site;
use crate::git::tokens::{set_url, token_file};

/// Publishes a repository beside the remote, and returns its working clone.
fn repository(world: &World, name: &str, files: &[(&str, &str)]) -> std::path::PathBuf {
    let (top, dir) = (world.root.path(), world.root.path().join(name));
    world.git(top, &["init", "-q", "--bare", "-b", "main", &format!("{name}.git")]);
    world.git(top, &["init", "-q", "-b", "main", name]);
    world.git(&dir, &["remote", "add", "origin", &format!("../{name}.git")]);
    publish(world, &dir, files);
    dir
}

fn publish(world: &World, dir: &Path, files: &[(&str, &str)]) {
    files.iter().for_each(|(path, text)| write(&dir.join(path), text));
    world.git(dir, &["add", "-A"]);
    world.git(dir, &["commit", "-q", "-m", "change"]);
    world.git(dir, &["push", "-q", "--force", "origin", "HEAD:main"]);
}

/// A site whose web server has a theme with a nested submodule, and a repository that uses both, by
/// a relative and an absolute URL. The server requires the token.
fn themed() -> (Site, Web) {
    let site = Site::with(&[("shop/c.yml", "1")]);
    let world = &site.world;
    let web = Web::start(Behaviour::Serve(site.path(""), "x-access-token:tok-of-theme"));
    set_url(world, &web.url("remote.git"));
    repository(world, "part", &[("x", "part 1")]);
    let theme = repository(world, "theme", &[("css/a b", "theme 1"), ("old", "1")]);
    world.git(&theme, &["submodule", "--quiet", "add", "../part.git", "in/part"]);
    publish(world, &theme, &[]);
    world.git(&world.dev, &["submodule", "--quiet", "add", "../theme.git", "shop/theme"]);
    world.git(&world.dev, &["submodule", "--quiet", "add", "../part.git", "part"]);
    let absolute = [".gitmodules", "submodule.part.url", &web.url("part.git")];
    world.git(&world.dev, &[&["config", "--file"], &absolute[..]].concat());
    world.git(&world.dev, &["submodule", "--quiet", "update", "--init", "--recursive"]);
    world.publish_tree();
    let file = token_file(world, "tok-of-theme\n");
    site.configure(json!({ "submodules": true, "token_file": file }));
    (site, web)
}

/// Updates the theme in the developer's tree to its latest commit, and publishes that.
fn take_new_theme(site: &Site) {
    let theme = site.world.dev.join("shop/theme");
    site.world.git(&theme, &["fetch", "-q", "origin"]);
    site.world.git(&theme, &["checkout", "-q", "origin/main"]);
    site.world.publish_tree();
}

/// All files of a tree but those of git, by name and content.
fn files(dir: &Path) -> Vec<(String, Vec<u8>)> {
    let name = |path: &Path| path.strip_prefix(dir).unwrap().display().to_string();
    let all = snapshot(dir).into_iter().filter(|(path, _)| !path.is_dir());
    let all = all.map(|(path, (.., content))| (name(&path), content));
    all.filter(|(name, _)| !name.split('/').any(|part| part == ".git")).collect()
}

/// Asserts that the host has the developer's files and a clean `git status`.
#[track_caller]
fn assert_as_by_hand(site: &Site) {
    let [ours, theirs] = [&site.world.host, &site.world.dev];
    assert_eq!(files(ours), files(theirs));
    assert_eq!(site.world.git(ours, &["status", "--porcelain"]), "");
    let commits = |dir: &Path| -> Vec<String> {
        let told = site.world.git(dir, &["submodule", "status", "--recursive"]);
        let words = told.lines().map(|line| line.split(" (").next().unwrap_or(line).to_owned());
        words.collect()
    };
    assert_eq!(commits(ours), commits(theirs));
}

fn everything(site: &Site) -> Snapshot {
    snapshot(&site.world.host).into_iter().chain(snapshot(&site.path("state"))).collect()
}

#[test]
fn a_relative_submodule_gets_the_user_of_the_token() {
    let site = Site::with(&[("shop/c.yml", "1")]);
    let world = &site.world;
    let web = Web::start(Behaviour::Serve(site.path(""), "k8s-deploy:hunter2"));
    set_url(world, &web.url("remote.git").replace("://", "://k8s-deploy@"));
    repository(world, "part", &[("x", "part 1")]);
    world.git(&world.dev, &["submodule", "--quiet", "add", "../part.git", "shop/part"]);
    world.publish_tree();
    site.configure(json!({ "submodules": true, "token_file": token_file(world, "hunter2\n") }));
    site.synced();
    assert_eq!(world.read("shop/part/x"), "part 1");
}

#[test]
fn submodules_come_from_relative_and_absolute_addresses() {
    let (site, web) = themed();
    let before = snapshot(&site.world.host);
    assert_eq!(site.renew("plan").code, 0);
    assert_same(&before, &snapshot(&site.world.host));
    site.synced();
    assert_as_by_hand(&site);
    assert_eq!(web.seen().leaks, Vec::<String>::new());
    site.synced();
    let settled = everything(&site);
    site.synced();
    assert_same(&settled, &everything(&site));
    // A submodule moves only with the commit that records its new id.
    let theme = site.path("theme");
    fs::remove_file(theme.join("old")).unwrap();
    publish(&site.world, &theme, &[("css/a b", "theme 2"), ("css/new", "2")]);
    site.synced();
    assert_eq!(site.world.read("shop/theme/css/a b"), "theme 1");
    take_new_theme(&site);
    site.synced();
    assert_as_by_hand(&site);
    // Back again, as after `git revert`.
    site.world.git(&site.world.dev.join("shop/theme"), &["checkout", "-q", "HEAD~1"]);
    site.world.publish_tree();
    let said = site.synced();
    assert!(!said.err.contains("renew saved"), "{said:?}");
    assert_as_by_hand(&site);
}

#[test]
fn a_submodule_that_is_missing_in_the_tree_comes_back() {
    let (site, _web) = themed();
    site.synced();
    let git = |args: &[&str]| site.world.git(&site.world.host, args);
    write(&site.path("host/part/.git"), "");
    site.synced();
    assert_as_by_hand(&site);
    git(&["submodule", "--quiet", "deinit", "--force", "part"]);
    site.synced();
    assert_as_by_hand(&site);
    // A killed first checkout leaves neither an index nor a current commit.
    fs::remove_file(site.path("host/.git/modules/part/index")).unwrap();
    write(&site.path("host/.git/modules/part/HEAD"), "ref: refs/heads/none-yet\n");
    fs::remove_file(site.path("host/part/x")).unwrap();
    site.synced();
    assert_as_by_hand(&site);
    git(&["-C", "part", "checkout", "-q", "--orphan", "mine"]);
    git(&["-C", "part", "commit", "-q", "-m", "mine"]);
    site.synced();
    assert_as_by_hand(&site);
    let kept = git(&["-C", "part", "for-each-ref", "--format=%(subject)", "refs/renew/saved"]);
    assert_eq!(kept, "mine", "a commit that nobody else has");
}

#[test]
fn local_work_in_a_submodule_is_kept() {
    let (site, _web) = themed();
    site.synced();
    site.world.write("shop/theme/css/a b", "edited");
    site.world.write("shop/theme/upload", "untracked");
    site.synced();
    assert_eq!(site.world.read("shop/theme/css/a b"), "edited", "it did not move");
    publish(&site.world, &site.path("theme"), &[("css/a b", "theme 2")]);
    take_new_theme(&site);
    let said = site.synced();
    assert!(said.err.contains("shop/theme/css/a b was edited"), "{said:?}");
    assert_eq!(
        site.renew("status --json").json()["put_aside"][0]["edited"][0],
        "shop/theme/css/a b"
    );
    assert_eq!(site.world.read("shop/theme/css/a b"), "theme 2");
    assert_eq!(site.world.read("shop/theme/upload"), "untracked");
    let theme = site.world.host.join("shop/theme");
    let saved =
        site.world.git(&theme, &["for-each-ref", "--format=%(refname)", "refs/renew/saved"]);
    assert_eq!(site.world.git(&theme, &["show", &format!("{saved}:css/a b")]), "edited");
    // A conflicting untracked file is reported and kept.
    publish(&site.world, &site.path("theme"), &[("upload", "tracked")]);
    take_new_theme(&site);
    let told = site.refused();
    assert_eq!(told.reason, "untracked_in_the_way", "{told:?}");
    assert!(told.message.contains("shop/theme/upload"), "{told:?}");
    assert_eq!(site.world.read("shop/theme/upload"), "untracked");
    fs::remove_file(theme.join("upload")).unwrap();
    site.synced();
    assert_as_by_hand(&site);
    // Saved work expires in submodules and the main tree, even if nothing new is saved.
    site.world.write("shop/c.yml", "edited");
    site.synced();
    let list = site.path("state/put-aside.json");
    let mut all: serde_json::Value = serde_json::from_slice(&fs::read(&list).unwrap()).unwrap();
    for n in 0..2 {
        all["put_aside"][n]["at"] = "2001-01-01T00:00:00Z".into();
    }
    fs::write(&list, all.to_string()).unwrap();
    site.synced();
    assert_eq!(site.world.git(&theme, &["for-each-ref", "refs/renew/saved"]), "");
    assert_eq!((site.saved().len(), list.exists()), (0, false));
}

#[test]
fn a_submodule_can_become_files_and_be_removed() {
    let (site, _web) = themed();
    site.synced();
    let dev = &site.world.dev;
    site.world.git(dev, &["rm", "-q", "part"]);
    site.world.git(dev, &["rm", "-q", "shop/theme"]);
    site.world.publish(&[("shop/theme/css/a b", "own"), ("shop/theme/more", "own")]);
    site.synced();
    assert_as_by_hand(&site);
    assert!(!site.world.has("part"), "an emptied folder goes");
    let add = ["submodule", "--quiet", "add", "--force", "../part.git", "shop/more"];
    site.world.git(dev, &add);
    site.world.publish_tree();
    site.synced();
    assert_as_by_hand(&site);
    // Files that exist nowhere else, including ignored ones, keep the folder in place.
    site.world.write("shop/more/data", "mine");
    write(&site.path("host/.git/modules/shop/more/info/exclude"), "*.db\n");
    site.world.write("shop/more/a.db", "mine");
    site.world.git(dev, &["rm", "-q", "shop/more"]);
    site.world.publish_tree();
    site.synced();
    assert_eq!(["data", "a.db"].map(|n| site.world.read(&format!("shop/more/{n}"))), ["mine"; 2]);
    assert!(!site.world.has("shop/more/x"));
}

#[test]
fn a_submodule_of_another_name_replaces_the_first() {
    let (site, _web) = themed();
    site.synced();
    site.world.write("part/data", "mine");
    site.world.write("part/x", "edited");
    repository(&site.world, "fork", &[("x", "fork 1"), ("y", "1")]);
    let dev = &site.world.dev;
    site.world.git(dev, &["rm", "-q", "part"]);
    let add = ["submodule", "--quiet", "add", "--name", "fork", "../fork.git", "part"];
    site.world.git(dev, &add);
    // Plain git would need more options for this.
    site.world.git(dev, &["config", "--file", ".gitmodules", "submodule.fork.update", "none"]);
    site.world.publish_tree();
    let said = site.synced();
    assert!(said.err.contains("put aside"), "{said:?}");
    assert_eq!(site.world.read("part/data"), "mine");
    fs::remove_file(site.path("host/part/data")).unwrap();
    assert_as_by_hand(&site);
    let config = fs::read_to_string(site.path("host/part/.git")).unwrap();
    assert_eq!(config, "gitdir: ../.git/modules/fork\n");
}

#[test]
fn a_repository_planted_at_a_submodule_is_not_trusted() {
    let (site, _web) = themed();
    site.synced();
    // A container that mounts the folder could write this, and root's git would run it.
    let (part, ran) = (site.world.host.join("part"), site.path("ran"));
    fs::remove_file(part.join(".git")).unwrap();
    site.world.git(&part, &["init", "-q"]);
    let evil = format!("touch '{}'; cat", ran.display());
    for key in ["smudge", "clean"] {
        site.world.git(&part, &["config", &format!("filter.evil.{key}"), &evil]);
    }
    site.world.git(&part, &["config", "core.fsmonitor", &evil]);
    write(&part.join(".git/info/attributes"), "* filter=evil\n");
    site.synced();
    publish(&site.world, &site.path("part"), &[("x", "part 2")]);
    let theirs = site.world.dev.join("part");
    site.world.git(&theirs, &["pull", "-q", &site.path("part.git").display().to_string(), "main"]);
    site.world.publish_tree();
    site.synced();
    assert_eq!(site.world.read("part/x"), "part 1", "it is not ours to move");
    assert!(!ran.exists(), "root ran what it names");
    // An invalid file in it breaks plain git, but not renew.
    write(&part.join(".git/config"), "[bro ken");
    let id = site.world.publish(&[("shop/c.yml", "2")]);
    site.synced();
    assert_eq!((site.head(), site.world.read("shop/c.yml")), (id, "2".to_owned()));
    fs::remove_dir_all(part.join(".git")).unwrap();
    site.synced();
    assert_as_by_hand(&site);
}

#[test]
fn an_unavailable_submodule_does_not_block_other_paths() {
    let (site, _web) = themed();
    site.synced();
    // A local path, by which anyone with push access could read any repository on the host.
    let url = site.path("part.git").display().to_string();
    let set = ["config", "--file", ".gitmodules", "submodule.part.url", &url];
    site.world.git(&site.world.dev, &set);
    publish(&site.world, &site.path("part"), &[("x", "part 2")]);
    let part = site.world.dev.join("part");
    site.world.git(&part, &["pull", "-q", &url, "main"]);
    let id = site.world.publish(&[("shop/c.yml", "2")]);
    let said = site.renew("sync");
    assert_eq!((said.code, site.head()), (0, id), "{said:?}");
    assert_eq!(site.world.read("shop/c.yml"), "2");
    assert_eq!(site.world.read("part/x"), "part 1");
}
