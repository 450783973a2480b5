//! A real Gitea is the remote and takes the statuses. The test reads the combined one, as CI does.

use std::net::{SocketAddrV4, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::shop_and_blog::{crash, in_verification, pass, push, running, status_with};
use crate::fixtures::shell;
use crate::support::http::ask;
use crate::support::{Running, free_address, needs, project, run, text, wait_for};

/// Gitea does not run as root.
const NOBODY: u32 = 65534;

struct Gitea {
    _server: Running,
    _home: TempDir,
    address: SocketAddrV4,
    token: String,
}

impl Gitea {
    /// Starts one with the empty repository `ops/stacks`.
    fn start() -> Option<Gitea> {
        let (home, address) = (tempfile::tempdir().expect("a folder"), free_address());
        let program = home.path().join("gitea");
        if std::fs::copy(project().join("target/gitea"), &program).is_err() {
            needs::left_out("it needs Gitea: make setup");
            return None;
        }
        let settings = format!(
            "[server]\nHTTP_ADDR={}\nHTTP_PORT={}\nDISABLE_SSH=true\nOFFLINE_MODE=true\n\
             [database]\nDB_TYPE=sqlite3\n[security]\nINSTALL_LOCK=true\n[cron.update_checker]\nENABLED=false\n",
            address.ip(),
            address.port()
        );
        std::fs::write(home.path().join("app.ini"), settings).expect("the settings");
        for path in [home.path(), &home.path().join("app.ini")] {
            std::os::unix::fs::chown(path, Some(NOBODY), None).expect("an owner");
        }
        let gitea = |line: &str| {
            let mut command = Command::new(&program);
            command.args(line.split(' ')).arg("--config").arg(home.path().join("app.ini"));
            command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", home.path());
            command.current_dir(home.path()).uid(NOBODY).gid(NOBODY);
            command
        };
        run(gitea("migrate")).expect(0);
        let user =
            "--username ops --email ops@example.org --random-password --must-change-password=false";
        run(gitea(&format!("admin user create {user}"))).expect(0);
        let token =
            run(gitea("admin user generate-access-token --username ops --scopes all --raw"))
                .expect(0);
        let server = Running::start(gitea("web"));
        wait_for("Gitea", 300, || TcpStream::connect(address).ok());
        let gitea =
            Gitea { _server: server, _home: home, address, token: token.stdout.trim().to_owned() };
        gitea.api("user/repos", &["--data", "name=stacks"]);
        Some(gitea)
    }

    fn api(&self, path: &str, options: &[&str]) -> Value {
        let mut curl = Command::new("curl");
        curl.args([
            "-fsS",
            "--noproxy",
            "*",
            "-H",
            &format!("Authorization: token {}", self.token),
        ]);
        curl.args(options).arg(format!("http://{}/api/v1/{path}", self.address));
        run(curl).expect(0).json()
    }

    /// Waits until one of the latest statuses of a commit has these `words`. Returns the combined state.
    fn state_with(&self, commit: &str, words: &str) -> String {
        wait_for(words, 300, || {
            let combined = self.api(&format!("repos/ops/stacks/commits/{commit}/status"), &[]);
            combined["statuses"]
                .to_string()
                .contains(words)
                .then(|| text(&combined, "/state").to_owned())
        })
    }
}

#[test]
fn a_commit_is_green_only_when_all_of_it_runs() {
    let Some(sandbox) = running(json!({})).filter(|_| needs::root()) else { return };
    let Some(gitea) = Gitea::start() else { return };
    let Gitea { address, token, .. } = &gitea;
    let remote = format!("http://ops:{token}@{address}/ops/stacks.git");
    for clone in [&sandbox.host, &sandbox.root().join("author")] {
        sandbox.git(clone, &["remote", "set-url", "origin", &remote]);
    }
    sandbox.amend_config(|config| {
        let (url, token) =
            (format!("http://{address}/api/v1/repos/ops/stacks"), format!("token {token}"));
        config["notify"] =
            json!([{ "kind": "gitea", "url": url, "headers": { "Authorization": token } }]);
    });
    let readme = sandbox.commit(&[("README", "1")], "Explain");
    let (_daemon, listener) = sandbox.start_listening();
    let sync = |name: &str| sandbox.control(&format!("POST /services/{name}/sync"), "");
    sync("blog");
    assert_eq!(gitea.state_with(&readme, "nothing to deploy"), "success");
    let page = ask(listener, "GET /", "", "").body;
    let link = format!("http://{address}/ops/stacks/commit/{readme}");
    assert!(page.contains(&format!("href=\"{link}\"")) && !page.contains(token), "{page}");
    // Gitea shows no commit until it has worked off the first push.
    let curl = "curl -fsS --noproxy '*' --retry 60 --retry-delay 1 --retry-all-errors";
    shell(&sandbox, &format!("{curl} {link} >page && grep -q Explain page"));

    pass(&sandbox, "blog", 2);
    push(&sandbox, "blog", 2);
    let both = push(&sandbox, "shop", 2);
    sync("blog");
    assert_eq!(gitea.state_with(&both, "deployed to blog"), "pending");
    sync("shop");
    in_verification(&sandbox);
    assert_eq!(gitea.state_with(&both, "shop is being deployed"), "pending");
    crash(&sandbox, "shop", 2);
    assert_eq!(gitea.state_with(&both, "shop has failed"), "failure");

    status_with(&sandbox, "shop failed healthy");
    sandbox.renew(["pause", "shop"]).expect(0);
    let waiting = push(&sandbox, "shop", 3);
    sync("shop");
    assert_eq!(gitea.state_with(&waiting, "renew resume shop"), "pending");
    let revert = push(&sandbox, "shop", 1);
    sandbox.control("POST /services/shop/resume", "");
    assert_eq!(gitea.state_with(&revert, "deployed to shop"), "success");
    assert_eq!(gitea.state_with(&waiting, "overtaken"), "failure", "it has never run");
}
