//! Access tokens go to the remote's host over http, and appear in no argument or message.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use renew_base::problem::Problem;
use renew_clients::git::{self, CloneSource, CredentialFiles, Git};

use crate::git::fixture::{World, snapshot, write};
use crate::git::http_server::{Behaviour, Web};

const TOKEN: &str = "ghs_hunter2hunter2";
const SENT: &str = "x-access-token:ghs_hunter2hunter2";

pub fn token_file(world: &World, content: &str) -> PathBuf {
    let path = world.root.path().join("the token's file");
    write(&path, content);
    fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
    path
}

fn with_token(path: &Path) -> CredentialFiles {
    CredentialFiles { token_file: Some(path.to_path_buf()), ..CredentialFiles::default() }
}

/// A fixture whose host has this URL for its remote.
fn world_at(url: impl Fn(&World) -> String) -> World {
    let world = World::with(&[("a", "1")]);
    set_url(&world, &url(&world));
    world
}

pub fn set_url(world: &World, url: &str) {
    world.git(&world.host, &["remote", "set-url", "origin", url]);
    world.git(&world.host, &["config", "http.proxy", ""]);
}

fn open<'w>(world: &'w World, access: &CredentialFiles) -> Result<Git<'w>, Problem> {
    git::remote::access::with_credentials(world.open(), "origin", access)
}

#[test]
fn a_token_is_sent_and_not_leaked() {
    let world = World::with(&[("a", "1")]);
    let web = Web::start(Behaviour::Serve(world.root.path().to_path_buf(), SENT));
    set_url(&world, &web.url("remote.git"));
    let file = token_file(&world, &format!("{TOKEN}\r\n"));
    let id = world.publish(&[("a", "2")]);
    let git = open(&world, &with_token(&file)).unwrap();
    let looked = git::remote::fetch::preview(&git, "origin", "main").unwrap();
    assert_eq!(looked.target.id, id);
    git::remote::fetch::remote_branch(&git, "origin", "main").unwrap();
    assert_eq!(
        git::worktree::position::read(&git, "origin", "main").unwrap().upstream.unwrap().id,
        id
    );
    let seen = web.seen();
    assert!(!seen.credentials.is_empty() && seen.credentials.iter().all(|sent| sent == SENT));
    assert_eq!(seen.leaks, Vec::<String>::new());
    for (path, (_, _, _, content)) in snapshot(world.root.path()) {
        let told = content.windows(TOKEN.len()).any(|part| part == TOKEN.as_bytes());
        assert!(!told || path == file, "{}", path.display());
    }
    let refused = git::remote::fetch::remote_branch(&world.open(), "origin", "main").unwrap_err();
    assert_eq!(refused.cause.key(), "git_auth", "without the token: {refused}");
}

#[test]
fn a_login_in_the_url_is_used_but_in_no_process_argument() {
    for (login, sent) in [
        ("me:hunter2%40hunter2", "me:hunter2@hunter2"),
        ("ghs_hunter2asuser", "ghs_hunter2asuser:"),
    ] {
        let world = World::with(&[("a", "1")]);
        let web = Web::start(Behaviour::Serve(world.root.path().to_path_buf(), sent));
        set_url(&world, &web.url("remote.git").replace("127.0.0.1", &format!("{login}@127.0.0.1")));
        let id = world.publish(&[("a", "2")]);
        let git = world.open();
        assert_eq!(
            git::remote::fetch::preview(&git, "origin", "main").unwrap().target.id,
            id,
            "{login}"
        );
        git::remote::fetch::remote_branch(&git, "origin", "main").unwrap();
        assert_eq!(
            git::worktree::position::read(&git, "origin", "main").unwrap().upstream.unwrap().id,
            id,
            "{login}"
        );
        assert_eq!(web.seen().leaks, Vec::<String>::new(), "{login}");
    }
}

#[test]
fn the_user_in_the_address_is_sent_as_written_and_named_if_it_is_refused() {
    for (user, sent) in [
        ("deploy", "deploy:tok-of-user"),
        ("k8s-deploy", "k8s-deploy:tok-of-user"),
        ("gitlab%2Bdeploy-token-7", "gitlab+deploy-token-7:tok-of-user"),
        ("x-bitbucket-api-token-auth", "x-bitbucket-api-token-auth:tok-of-user"),
    ] {
        let world = World::with(&[("a", "1")]);
        let web = Web::start(Behaviour::Serve(world.root.path().to_path_buf(), sent));
        let url = web.url("remote.git").replace("127.0.0.1", &format!("{user}@127.0.0.1"));
        set_url(&world, &url);
        let access = with_token(&token_file(&world, "tok-of-user"));
        let git = open(&world, &access).unwrap();
        let id = world.publish(&[("a", "2")]);
        assert_eq!(
            git::remote::fetch::preview(&git, "origin", "main").unwrap().target.id,
            id,
            "{user}"
        );
        git::remote::fetch::remote_branch(&git, "origin", "main").unwrap();
        let source = CloneSource { url: &url, remote: "up", branch: "main" };
        let (dir, deadline) = (world.root.path().join("made"), Duration::from_secs(60));
        git::remote::clone::create(&source, &dir, &access, &|_| Ok(()), deadline, &world.exec)
            .unwrap();
        assert_eq!(web.seen().leaks, Vec::<String>::new(), "{user}");
        token_file(&world, "expired");
        let refused = git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err();
        assert!(refused.resolution.contains(&format!("the user {user},")), "{refused}");
    }
}

#[test]
fn a_former_token_in_the_address_is_in_no_argument_or_message() {
    const FORMER: &str = "ghp_0f1e2d3c4b5a69788796a5b4";
    let world = World::with(&[("a", "1")]);
    let web = Web::start(Behaviour::Refuse);
    set_url(&world, &web.url("remote.git").replace("127.0.0.1", &format!("{FORMER}@127.0.0.1")));
    // The server searches the processes for the password.
    let git = open(&world, &with_token(&token_file(&world, &FORMER[4..]))).unwrap();
    let refused = git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err();
    assert!(refused.resolution.contains("the user in the address"), "{refused}");
    assert!(!refused.to_string().contains(FORMER), "{refused}");
    let seen = web.seen();
    assert!(seen.credentials[0].starts_with(FORMER));
    assert_eq!(seen.leaks, Vec::<String>::new());
}

#[test]
fn a_token_is_not_sent_to_another_host() {
    let world = World::with(&[("a", "1")]);
    let thief = Web::start(Behaviour::Refuse);
    let web = Web::start(Behaviour::Redirect(thief.url("").trim_end_matches('/').to_owned()));
    set_url(&world, &web.url("remote.git"));
    let file = token_file(&world, TOKEN);
    let git = open(&world, &with_token(&file)).unwrap();
    let problem = git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err();
    assert_eq!(problem.cause.key(), "git_auth", "{problem}");
    assert_eq!(thief.seen().credentials, Vec::<String>::new());
    assert_eq!(web.seen().credentials, Vec::<String>::new());
}

#[test]
fn a_user_in_the_address_of_another_host_gets_no_token() {
    let other = Web::start(Behaviour::Refuse);
    let world = world_at(|_| "https://git.invalid/x.git".to_owned());
    let git = open(&world, &with_token(&token_file(&world, TOKEN))).unwrap();
    set_url(&world, &other.url("remote.git").replace("://", "://k8s-deploy@"));
    let problem = git::remote::fetch::remote_branch(&git, "origin", "main").unwrap_err();
    assert_eq!(problem.cause.key(), "git_auth", "{problem}");
    assert_eq!(other.seen().credentials, Vec::<String>::new());
}

#[test]
fn a_token_that_is_refused_is_named_by_its_file_only() {
    let world = World::with(&[("a", "1")]);
    let web = Web::start(Behaviour::Refuse);
    set_url(&world, &web.url("remote.git"));
    let file = token_file(&world, TOKEN);
    let problem = git::remote::fetch::remote_branch(
        &open(&world, &with_token(&file)).unwrap(),
        "origin",
        "main",
    )
    .unwrap_err();
    assert_eq!(problem.cause.key(), "git_auth");
    assert!(problem.resolution.contains("the token's file"), "{problem}");
    assert!(problem.resolution.contains("the user x-access-token"), "{problem}");
    assert!(!problem.to_string().contains(TOKEN), "{problem}");
    assert_eq!(web.seen().credentials[0], SENT);
}

#[test]
fn a_token_requires_a_private_file_and_https() {
    let world = world_at(|_| "https://git.invalid/x.git".to_owned());
    let file = token_file(&world, TOKEN);
    let refusal = |access: &CredentialFiles| match open(&world, access) {
        Ok(_) => panic!("accepted"),
        Err(problem) => {
            assert_eq!(problem.cause.key(), "git_credentials");
            assert!(!problem.to_string().contains(TOKEN), "{problem}");
            problem.to_string()
        }
    };
    assert!(open(&world, &with_token(&file)).is_ok());
    fs::set_permissions(&file, Permissions::from_mode(0o640)).unwrap();
    assert!(refusal(&with_token(&file)).contains("chmod 600"));
    for content in ["", "\n", "two words", "two\nlines"] {
        assert!(refusal(&with_token(&token_file(&world, content))).contains("hold a token"));
    }
    assert!(refusal(&with_token(Path::new("/no/such/token"))).contains("cannot open"));
    let file = token_file(&world, TOKEN);
    set_url(&world, "http://git.invalid/x.git");
    assert!(refusal(&with_token(&file)).contains("unencrypted"));
    set_url(&world, "git@git.invalid:x.git");
    assert!(refusal(&with_token(&file)).contains("https"));
}

#[test]
fn a_repository_is_cloned_with_a_token() {
    let world = World::with(&[("a", "1")]);
    let web = Web::start(Behaviour::Serve(world.root.path().to_path_buf(), SENT));
    let file = token_file(&world, TOKEN);
    let (url, dir) = (web.url("remote.git"), world.root.path().join("made/tree"));
    let source = CloneSource { url: &url, remote: "up", branch: "main" };
    let clone = |access: &CredentialFiles| {
        git::remote::clone::create(
            &source,
            &dir,
            access,
            &|_| Ok(()),
            Duration::from_secs(60),
            &world.exec,
        )
        .map(|_| ())
    };
    assert_eq!(clone(&CredentialFiles::default()).unwrap_err().cause.key(), "git_auth");
    assert!(!dir.exists());
    clone(&with_token(&file)).unwrap();
    assert_eq!(fs::read_to_string(dir.join("a")).unwrap(), "1");
    let config = fs::read_to_string(dir.join(".git/config")).unwrap();
    assert!(config.contains(&url) && !config.contains("credential"), "{config}");
    assert_eq!(web.seen().leaks, Vec::<String>::new());
}
