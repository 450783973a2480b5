//! `renew init GIT-URL`: with a real ssh server, and on the layouts that people keep.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::git::fixture::{World, write};
use crate::git::ssh::{Server, key, known_hosts};

/// Runs renew with `dir` as working directory and home. Returns all of its output.
#[track_caller]
pub fn renew(dir: &Path, args: &[&str], code: i32) -> String {
    fs::create_dir_all(dir).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_renew"));
    let output = command.current_dir(dir).env("HOME", dir).args(args).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

fn config(dir: &Path) -> Value {
    serde_json::from_slice(&fs::read(dir.join("renew.json")).unwrap()).unwrap()
}

fn fingerprint(key: &Path) -> String {
    let output = Command::new("ssh-keygen").arg("-lf").arg(key).output().unwrap();
    String::from_utf8(output.stdout).unwrap().split(' ').nth(1).unwrap().to_owned()
}

#[test]
fn the_host_key_is_shown_and_pinned_and_a_wrong_one_refused() {
    if !renew_test_kit::needs::programs(&["ssh", "sshd"]) {
        return;
    }
    let world = World::with(&[("compose.yaml", "services: {}\n")]);
    let [client, real, other] = ["client", "server", "other"].map(|name| key(&world, name));
    let server = Server::start(&world, "server");
    let (url, dir) = (server.url(&world).replace(' ', "%20"), world.root.path().join("first"));
    let init = ["init", &url, "--dir", "stacks", "--ssh-key", client.to_str().unwrap()];
    let with = |more: [&str; 2], dir: &Path, code| renew(dir, &[&init[..], &more].concat(), code);

    assert!(with(["--host-key", &fingerprint(&other)], &dir, 1).contains(&fingerprint(&real)));
    assert!(with(["--ssh-key", other.to_str().unwrap()], &dir, 1).contains("--ssh-key"));
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0, "a failure leaves nothing");
    assert!(renew(&dir, &init, 0).contains(&fingerprint(&real)));
    let pinned = fs::read_to_string(config(&dir)["repo"]["known_hosts_file"].as_str().unwrap());
    let public = fs::read_to_string(real.with_extension("pub")).unwrap();
    assert!(pinned.unwrap().contains(public.split(' ').nth(1).unwrap()));
    renew(&dir, &["validate"], 0);

    let dir = world.root.path().join("second");
    let known = fs::read_to_string(known_hosts(&world, server.port, "other")).unwrap();
    write(&dir.join(".ssh/known_hosts"), &known);
    assert!(renew(&dir, &init, 1).contains("attack"), "a known key is not replaced by a scan");
    with(["--host-key", &fingerprint(&real)], &dir, 0);
}

#[test]
fn the_default_branch_and_the_stacks_are_found() {
    let world = World::with(&[
        ("a/web/compose.yaml", "include: [../../common/compose.yaml]\n"),
        ("a/web/compose.override.yaml", ""),
        ("b/web/docker-compose.yml", ""),
        ("b/web/docker-compose.prod.yml", ""),
        ("common/compose.yaml", ""),
        (".devcontainer/compose.yaml", ""),
    ]);
    world.git(&world.remote, &["branch", "-m", "main", "live"]);
    let dir = world.root.path().join("new");
    let said = renew(&dir, &["init", world.remote.to_str().unwrap()], 0);
    assert!(said.contains("b/web/docker-compose.prod.yml"), "{said}");
    assert_eq!(config(&dir)["repo"]["branch"], "live");
    let expected = json!([
        { "discover": "a/*", "hosts": ["a"] },
        { "discover": "b/*", "hosts": ["b"] },
    ]);
    assert_eq!(config(&dir)["services"], expected);
    let said = renew(&dir, &["init", "-c", "b.json", "https://a:hunter2x9@localhost/x"], 1);
    assert!(!said.contains("hunter2x9"), "{said}");
}

pub const APP: &str = "services:\n  web:\n    image: web:1\n";
pub const SEALED: &str = "KEY=ENC[AES256_GCM,data:eA==,type:str]\nsops_version=3.9.0\n";

/// The outcome of `init` on a repository.
pub struct Drafted {
    pub config: Value,
    lines: usize,
    /// The output as one line.
    pub said: String,
    /// The output of `validate --json`.
    pub valid: String,
}

/// A repository with [`APP`] in each of the `folders`, and these other files.
pub fn repository(folders: &[&str], files: &[(&str, &str)]) -> World {
    let stacks: Vec<String> = folders.iter().map(|it| format!("{it}/compose.yaml")).collect();
    let stacks = stacks.iter().map(|file| (file.as_str(), APP));
    World::with(&stacks.chain(files.iter().copied()).collect::<Vec<_>>())
}

/// Runs `init` in a new folder, and returns its output as one line.
#[track_caller]
pub fn try_init(world: &World, options: &[&str], code: i32) -> String {
    let dir = world.root.path().join("new");
    let _ = fs::remove_dir_all(&dir);
    let args = [&["init", world.remote.to_str().unwrap(), "--dir", "clone"], options].concat();
    let said = renew(&dir, &args, code);
    assert!(code == 0 || fs::read_dir(&dir).unwrap().count() == 0, "a failure leaves nothing");
    said.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub fn init(world: &World, options: &[&str]) -> Drafted {
    let (said, dir) = (try_init(world, options, 0), world.root.path().join("new"));
    let lines = fs::read_to_string(dir.join("renew.json")).unwrap().lines().count();
    Drafted { config: config(&dir), lines, said, valid: renew(&dir, &["validate", "--json"], 0) }
}

impl Drafted {
    /// Types the offered command that has some `words`, and returns the configuration that it writes.
    #[track_caller]
    pub fn follow(&self, world: &World, words: &str) -> Value {
        let offer = self.said.split('`').find(|it| it.starts_with("renew ") && it.contains(words));
        let line = offer.expect("an offer").replacen("renew", env!("CARGO_BIN_EXE_renew"), 1);
        let dir = world.root.path().join("new");
        let done = Command::new("sh").args(["-c", &line]).current_dir(&dir).output().unwrap();
        assert!(done.status.success(), "{line}: {done:?}");
        config(&dir)
    }

    #[track_caller]
    pub fn has(&self, services: Value, words: &[&str]) -> &Drafted {
        assert_eq!(self.config["services"], services, "{}", self.said);
        for word in words {
            assert!(self.said.contains(word), "no `{word}` in: {}", self.said);
        }
        self
    }
}

#[test]
fn sixty_stacks_with_sops_take_ten_lines_and_what_must_not_run_is_left_out() {
    let mut folders: Vec<String> = (0..60).map(|n| format!("apps/app{n}")).collect();
    let encrypted_files: Vec<String> =
        folders[..40].iter().map(|it| format!("{it}/.env.sops")).collect();
    folders.extend(["apps/_template", "apps/wiki.old", "archive/x"].map(String::from));
    let own_tool = "services:\n  agent:\n    image: me/agent\n    environment: [MY_GIT_URL=x]\n    \
                    volumes:\n      - /var/run/docker.sock:/var/run/docker.sock\n";
    let doco = "services: {app: {image: 'ghcr.io/x/doco-cd:1'}, p: {image: x/docker-socket-proxy}}";
    let mut files = vec![
        ("apps/agent/compose.yaml", own_tool),
        ("bootstrap/gitops/docker-compose.yml", doco),
        ("apps/app50/compose.yaml", "services: {web: {image: web, env_file: secrets.enc}}"),
        ("apps/app50/secrets.enc", SEALED),
        ("global.env", SEALED),
    ];
    files.extend(encrypted_files.iter().map(|file| (file.as_str(), SEALED)));
    let world = repository(&folders.iter().map(String::as_str).collect::<Vec<_>>(), &files);
    let drafted = init(&world, &[]);
    drafted.has(
        json!([{ "discover": "apps/*", "exclude": ["agent", "wiki.old"] }]),
        &[
            "left out apps/_template: _template looks like a template",
            "left out apps/agent: agent is a deploy tool",
            "left out apps/wiki.old",
            "left out archive/x: archive looks like an archive",
            "left out bootstrap/gitops: app is a deploy tool",
            "no stack reads global.env",
        ],
    );
    assert_eq!(drafted.config["defaults"]["decrypt_command"][0], "sops");
    assert_eq!(drafted.config["defaults"]["encrypted_env"], ".env.sops");
    assert!(drafted.lines <= 10, "{} lines", drafted.lines);
    assert!(
        drafted.valid.contains("app59") && !drafted.valid.contains("agent"),
        "{}",
        drafted.valid
    );
    let archived = json!([{ "name": "x", "compose_files": ["archive/x"] }]);
    init(&world, &["--only", "archive/x"]).has(archived, &[]);
}

#[test]
fn a_file_counts_as_encrypted_if_a_sync_would_decrypt_it() {
    let as_one_value = "{\n\t\"data\": \"ENC[AES256_GCM,data:eA==,type:str]\",\n\t\"sops\": {}\n}";
    let pasted = SEALED.lines().next().unwrap();
    for (file, text, is_sealed) in [("a/.env.sops", as_one_value, true), ("a/.env", pasted, false)]
    {
        let drafted = init(&repository(&["a"], &[(file, text)]), &[]);
        assert_eq!(drafted.said.contains("encrypted with sops: a/"), is_sealed, "{}", drafted.said);
    }
}

#[test]
fn an_encrypted_env_file_that_reaches_no_container_is_named() {
    for (env_file, is_named) in [("decrypted.env", true), (".env.sops", false)] {
        let stack = format!(
            "services: {{web: {{image: web, env_file: [{{path: {env_file}, required: false}}]}}}}"
        );
        let files = [("a/compose.yaml", &*stack), ("a/.env.sops", SEALED)];
        let said = init(&repository(&["a"], &files), &[]).said;
        let words = ["nothing reads the values of a/.env.sops", "env_file: [.env.sops]"];
        assert_eq!(words.map(|it| said.contains(it)), [is_named; 2], "{said}");
    }
}

#[test]
fn newer_tags_are_looked_for_unless_a_bot_does_that() {
    for (file, has_bot) in [
        ("a/renovate.json", false),
        ("renovate.json5", true),
        (".renovaterc", true),
        (".github/dependabot.yml", true),
    ] {
        let written = init(&repository(&["a"], &[(file, "{}")]), &[]).config["outdated"].take();
        assert_eq!(written, if has_bot { Value::Null } else { json!({ "schedule": "0 8 * * 1" }) });
    }
}

#[test]
fn arcane_is_left_out_and_a_vault_is_called_encrypted() {
    let arcane = "services: {arcane: {image: 'ghcr.io/getarcaneapp/arcane:latest'}}";
    let files = [("ui/compose.yaml", arcane), ("a/.env", "$ANSIBLE_VAULT;1.1;AES256\n3061\n")];
    let said = init(&repository(&["a"], &files), &[]).said;
    assert!(said.contains("left out ui") && said.contains("ansible-vault: a/.env"), "{said}");
}

#[test]
fn of_several_sealed_files_none_is_taken() {
    let files = ["a/attic.enc.env", "a/cellar.enc.env", "a/garage.enc.env", "a/shed.enc.env"];
    let mut encrypted_files = Vec::from(files.map(|file| (file, SEALED)));
    encrypted_files.push(("b/attic.enc.env", SEALED));
    let Drafted { config, said, .. } = init(&repository(&["a", "b"], &encrypted_files), &[]);
    let services = config["services"].as_array().unwrap().iter();
    let chosen = Vec::from_iter(services.filter(|it| !it["encrypted_env"].is_null()));
    assert!(config["defaults"]["encrypted_env"].is_null(), "{config}");
    assert!(matches!(chosen[..], [only] if only["name"] == "b"), "{config}");
    assert!(said.contains(&format!("no stack reads {}", files.join(", "))), "{said}");
}

#[test]
fn a_file_that_only_amends_the_stack_above_is_left_out() {
    let port = "services:\n  web:\n    ports: ['80:80']\n";
    let world = repository(&["proxy", "proxy/own"], &[("proxy/lake/compose.yaml", port)]);
    let drafted = init(&world, &[]);
    assert!(drafted.said.contains("left out proxy/lake: web has no image"), "{}", drafted.said);
    assert!(
        !drafted.valid.contains("lake") && drafted.valid.contains("proxy/own"),
        "{}",
        drafted.valid
    );
    let merged = drafted.follow(&world, "--file").to_string();
    assert!(merged.contains(r#""proxy/compose.yaml","proxy/lake/compose.yaml""#), "{merged}");
}

#[test]
fn an_env_file_that_git_crypt_has_locked_is_called_so() {
    let said = init(&repository(&["a"], &[("a/.env", "\0GITCRYPT\0\u{1}\u{7f}")]), &[]).said;
    assert!(said.contains("locked by git-crypt: a/.env"), "{said}");
}

#[test]
fn the_parts_of_an_include_are_no_stacks_whether_on_or_off() {
    let whole = "include:\n  - parts/db/compose.yaml\n  - path: ./parts/tower/compose.yaml\n  \
                 # - extra/chat/compose.yaml\n";
    let tower = "services: {tower: {image: containrrr/watchtower}}";
    let world = repository(
        &["parts/db", "parts/never", "extra/chat"],
        &[("compose.yaml", whole), ("parts/tower/compose.yaml", tower)],
    );
    let drafted = init(&world, &[]);
    drafted.has(
        json!([{
            "name": "remote", "compose_files": ["."],
            "per_service": { "tower": { "mode": "observe" } },
        }]),
        &[
            "left out extra/chat: compose.yaml does not include",
            "left out parts/never: compose.yaml does not include",
            "tower is a deploy tool",
            "compose calls its project clone",
        ],
    );
    assert!(
        !drafted.said.contains("parts/db")
            && drafted.config["defaults"]["decrypt_command"].is_null()
    );
}

#[test]
fn the_folders_of_hosts_keep_their_project_names_and_one_can_be_picked() {
    let world = repository(&["attic/db", "attic/web", "cellar/db", "shed/dns", "common/log"], &[]);
    init(&world, &[]).has(
        json!([
            { "discover": "attic/*", "hosts": ["attic"] },
            { "discover": "cellar/*", "hosts": ["cellar"] },
            { "discover": "common/*" },
            { "discover": "shed/*", "hosts": ["shed"] },
        ]),
        &[
            "attic/db, cellar/db are all project db",
            "different hosts",
            "--dir clone --only cellar --replace`",
        ],
    );
    init(&world, &["--only", "./cellar/"]).has(json!([{ "discover": "cellar/*" }]), &[]);
    assert!(try_init(&world, &["--only", "celar"], 1).contains("did you mean cellar?"));
    try_init(&world, &["--only", "../new"], 1);

    let world = repository(&["a/1", "b/2", "b/3", "b/4-old", "c/5", "d/6", "old/7", "old/8"], &[]);
    init(&world, &[]).has(json!([{ "discover": "*/*", "exclude": ["b/4-old", "old/*"] }]), &[]);
}

#[test]
fn a_choice_of_files_is_offered_and_doco_cd_makes_it_too() {
    let world = World::with(&[("compose.dev.yml", APP), ("compose.prod.yml", APP)]);
    let said = try_init(&world, &[], 1);
    for name in ["prod", "dev"] {
        assert!(
            said.contains(&format!("--dir clone --file compose.{name}.yml --replace`")),
            "{said}"
        );
    }
    let prod = json!([{ "name": "remote", "compose_files": ["compose.prod.yml"] }]);
    init(&world, &["--file", "compose.prod.yml"]).has(prod.clone(), &[]);
    assert!(try_init(&world, &["--file", "compose.prod.yaml"], 1).contains("compose.prod.yml?"));

    world.publish(&[("compose.yaml", APP)]);
    let base = json!([{ "name": "remote", "compose_files": ["."] }]);
    init(&world, &[]).has(base, &["--file compose.prod.yml --replace`"]);
    let both = json!([{ "name": "remote", "compose_files": ["compose.yaml", "compose.prod.yml"] }]);
    init(&world, &["--file", "compose.prod.yml"]).has(both, &[]);
    init(&world, &["--only", "compose.prod.yml"]).has(prod, &[]);

    let doco = "name: portal # live\nworking_dir: .\ncompose_files:\n  - compose.prod.yml\n---\n\
                name: wiki\nworking_dir: apps/wiki\n---\nname: shop-prod\nworking_dir: apps/shop\n";
    world.publish(&[
        (".doco-cd.yml", doco),
        ("apps/wiki/compose.yaml", APP),
        ("apps/shop/compose.yaml", APP),
    ]);
    let named = |name, file, project| json!({ "name": name, "compose_files": [file], "compose_project_name": project });
    init(&world, &[]).has(
        json!([
            named("portal", "compose.prod.yml", "portal"),
            named("shop", "apps/shop", "shop-prod"),
            { "discover": "apps/*" },
        ]),
        &[],
    );
}
