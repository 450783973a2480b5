//! Helpers for the push tests: the sandbox's host as a fleet member, and an operator named `ann`
//! who works in the author's checkout.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};

use super::{Output, Running, Sandbox, free_address, run, text};

impl Sandbox {
    /// Turns the push listener on, and scheduled runs off.
    pub fn takes_pushes(&self) {
        self.amend_config(|config| {
            config["push"]["listen"] = json!(free_address().to_string());
            config["defaults"]["schedule"] = json!("@yearly");
            config["disk_floor"] = json!("0");
        });
    }

    /// The address of the listener.
    pub fn push_address(&self) -> String {
        text(&self.stored_config(), "/push/listen").to_owned()
    }

    /// Starts the daemon, and waits for its listener.
    pub fn start_listener(&self, env: &[(&str, &str)]) -> Running {
        let daemon = Running::start(self.renew_command(&["run"], env));
        daemon.wait_for_log("listening for pushes");
        daemon
    }

    /// Makes an invitation on the host, and returns its code.
    pub fn invite(&self, args: &[&str], env: &[(&str, &str)]) -> String {
        let printed = run(self.renew_command(&[&["invite"], args].concat(), env)).expect(0).stdout;
        printed.split_whitespace().find(|word| word.starts_with("rnw1.")).expect("a code").into()
    }

    /// Starts the daemon, and enrols it as `web1` in ann's fleet.
    pub fn start_enrolled(&self) -> Running {
        self.takes_pushes();
        let daemon = self.start_listener(&[]);
        if !self.fleet_of("ann").exists() {
            self.as_operator("fleet init").expect(0);
        }
        self.enrol_with(&self.invite(&[], &[])).expect(0);
        daemon
    }

    /// Lets ann enrol the host as `web1`.
    pub fn enrol_with(&self, code: &str) -> Output {
        self.as_operator(&format!(
            "fleet add web1 --address {} --invitation {code}",
            self.push_address()
        ))
    }

    /// Runs renew as ann.
    pub fn as_operator(&self, line: &str) -> Output {
        run(self.operator("ann", line, &[]))
    }

    /// The command for renew as an operator. It bypasses the host's wrappers of git and docker.
    pub fn operator(&self, name: &str, line: &str, env: &[(&str, &str)]) -> Command {
        let mut renew = Command::new(self.renew_command(&[], &[]).get_program());
        renew.args(line.split(' ')).current_dir(self.root().join("author")).env_clear();
        renew.env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("USER", name);
        renew.env("HOME", self.root().join("home")).env("XDG_CONFIG_HOME", self.root().join(name));
        renew.env("TZ", "UTC").envs(env.iter().copied());
        renew
    }

    /// The fleet folder of an operator.
    pub fn fleet_of(&self, name: &str) -> PathBuf {
        self.root().join(name).join("renew/fleet")
    }

    /// Writes a file in the author's checkout, without a commit.
    pub fn draft(&self, path: &str, content: &str) {
        let path = self.root().join("author").join(path);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a folder");
        fs::write(path, self.fill(content)).expect("a file");
    }

    /// Runs git in the author's checkout.
    pub fn author(&self, line: &str) -> String {
        self.git(&self.root().join("author"), &line.split(' ').collect::<Vec<_>>())
    }

    /// Asks the listener with curl, in ann's fleet folder. The status is 0 if TLS fails.
    pub fn curl_listener(&self, path: &str, args: &[&str]) -> (u16, Value) {
        let mut curl = Command::new("curl");
        curl.args(["-s", "--noproxy", "*", "--cacert", "ca.crt", "-w", "\n%{http_code}"])
            .args(args);
        curl.arg(format!("https://{}{path}", self.push_address()))
            .current_dir(self.fleet_of("ann"));
        let printed = run(curl).stdout;
        let (body, status) = printed.rsplit_once('\n').expect("a status");
        (status.parse().expect("a number"), serde_json::from_str(body).unwrap_or_default())
    }

    /// The same, with ann's certificate.
    pub fn curl_as_operator(&self, path: &str, args: &[&str]) -> (u16, Value) {
        self.curl_listener(
            path,
            &[&["--cert", "operator.crt", "--key", "operator.key"], args].concat(),
        )
    }

    fn stored_config(&self) -> Value {
        serde_json::from_slice(&fs::read(self.root().join("renew.json")).expect("a file"))
            .expect("JSON")
    }
}

impl Output {
    /// The result of each host in the JSON of `renew push`, with the reason of its error.
    #[track_caller]
    pub fn hosts_are(self, expected: &[&str]) -> Value {
        let document = self.json();
        let mut found = Vec::new();
        for host in document["hosts"].as_array().expect("hosts") {
            let reason = host["error"]["reason"].as_str().unwrap_or_default();
            found.push(format!("{} {reason}", text(host, "/result")).trim().to_owned());
        }
        assert_eq!(found, expected, "{self}");
        document
    }

    /// Expects exit code 1, and `words` on standard error.
    #[track_caller]
    pub fn fails_with(self, words: &str) {
        let flat = self.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(self.code == 1 && flat.contains(words), "expected {words:?}\n{self}");
    }
}
