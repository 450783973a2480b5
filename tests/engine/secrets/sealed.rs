//! The fixture for `decrypt.rs` and `decrypt_cases.rs`: env files with the marks of sops, made by
//! the real sops, or by the real age behind a script.

use std::fs;

use serde_json::{Value, json};

use crate::support::prerequisites::fetched_sops;
use crate::support::{Output, Sandbox, needs};

/// The place of the key, where sops looks for it.
const KEY: &str = "home/.config/sops/age/keys.txt";

/// Encrypts each value of `plain.env` with age, and adds the marks of sops.
const SEAL: &str = r#"while read -r line; do
    data=$(printf %s "${line#*=}" | age -r $to | base64 -w0)
    echo "${line%%=*}=ENC[AES256_GCM,data:$data,type:str]"
done <plain.env
echo 'sops_mac=ENC[AES256_GCM,data:bWFj,type:str]'"#;

/// Decrypts what [`SEAL`] has encrypted.
const UNSEAL: &str = r#"#!/bin/sh -e
sed '/^sops_/d; s/=.*data:\([^,]*\),.*/ \1/' "$1" | while read -r name data; do
    value=$(echo "$data" | base64 -d | age -d -i ~/.config/sops/age/keys.txt)
    printf '%s=%s\n' "$name" "$value"
done
"#;

/// Writes down its arguments, and runs them.
const COUNTED: &str = "#!/bin/sh\necho \"$@\" >>~/calls\nexec \"$@\"\n";

/// The program that encrypts and decrypts.
#[derive(Clone, Copy)]
pub enum Tool {
    /// age, behind scripts that keep the format of sops.
    Age,
    /// sops with a key of age.
    Sops,
}

impl Tool {
    /// Creates the host's key and the scripts. `None` if the test is left out.
    pub fn install(self, sandbox: &Sandbox) -> Option<Tool> {
        if !needs::programs(&["age", "age-keygen"]) {
            return None;
        }
        if matches!(self, Tool::Sops) {
            let Some(sops) = fetched_sops().or_else(|| needs::find_program("sops")) else {
                needs::left_out("it needs sops, which `make setup` has not fetched");
                return None;
            };
            std::os::unix::fs::symlink(sops, sandbox.root().join("bin/sops")).expect("a link");
        }
        sandbox.write("unseal", UNSEAL);
        sandbox.write("counted", COUNTED);
        let keys = format!("mkdir -p $(dirname {KEY}); age-keygen -o {KEY}");
        shell(sandbox, &format!("install unseal counted bin/; {keys}"));
        Some(self)
    }

    /// The value of `decrypt_command`.
    pub fn command(self) -> Value {
        match self {
            Tool::Age => json!(["counted", "unseal"]),
            Tool::Sops => json!(["counted", "sops", "-d"]),
        }
    }

    /// Encrypts an env file for the host's key. The result differs each time.
    pub fn seal(self, sandbox: &Sandbox, plain: &str) -> String {
        let script = match self {
            Tool::Age => SEAL,
            Tool::Sops => "sops --encrypt --age $to plain.env",
        };
        encrypt(sandbox, plain, script)
    }
}

/// Returns the output of a `script` that encrypts `plain.env` for the recipient `$to`.
pub fn encrypt(sandbox: &Sandbox, plain: &str, script: &str) -> String {
    sandbox.write("plain.env", plain);
    shell(sandbox, &format!("to=$(age-keygen -y {KEY}); {script}; rm plain.env")).stdout
}

/// Does some `work` while the host lacks its key.
pub fn without_key(sandbox: &Sandbox, work: impl FnOnce()) {
    shell(sandbox, &format!("mv {KEY} saved.key"));
    work();
    shell(sandbox, &format!("mv saved.key {KEY}"));
}

/// Returns the command lines that have decrypted something since the last call.
pub fn take_calls(sandbox: &Sandbox) -> String {
    let calls = fs::read_to_string(sandbox.root().join("home/calls")).unwrap_or_default();
    sandbox.write("home/calls", "");
    calls
}

/// Runs a shell script in the sandbox's folder, with renew's environment.
#[track_caller]
pub fn shell(sandbox: &Sandbox, script: &str) -> Output {
    sandbox.renew_by_shell(&sandbox.fill(&format!("set -e; {script}")), []).expect(0)
}
