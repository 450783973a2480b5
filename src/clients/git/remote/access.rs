//! Credentials for a remote: an ssh key, pinned host keys, a token. A secret never enters an
//! argument, an environment or git's configuration: ssh and a shell read it from its file.

use std::path::{Path, PathBuf};

use super::login::{helper_for, is_plain_host, quoted};
use super::permissions::{self, Protection};
use super::remote_url::{Transport, is_loopback, may_be_shown, transport_of, user_of};
use crate::git::handle::{CredentialSettings, Git, Token};
use crate::git::redact;
use renew_base::problem::{Cause, Problem};
use renew_base::secrets::{self, Secrets};
use renew_base::sys::disk::files::Files;

/// The credential files of one repository. For a file that is not given, the git and ssh
/// configuration of the tree's owner applies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CredentialFiles {
    /// Private key for ssh. With it, ssh tries no other key and reads no configuration.
    pub ssh_key_file: Option<PathBuf>,
    /// The host keys that ssh trusts. With it, ssh trusts no other and reads no configuration.
    pub known_hosts_file: Option<PathBuf>,
    /// A token for https, alone in its file. It is sent to the host of the remote and nowhere else.
    pub token_file: Option<PathBuf>,
}

/// A token is one line of text; the longest in use (signed JSON) stay well below this.
const TOKEN_BYTES_MAX: u64 = 64 << 10;

/// The user that a token is sent with when the URL names none. GitHub asks it of installation
/// tokens, and most other tokens take any user.
const TOKEN_USER: &str = "x-access-token";

/// Adds credentials to the handle. With a token, this asks git for the URL of the remote.
///
/// # Errors
/// When a file is missing, open to others, not readable for the user that git runs as, or not
/// for this kind of remote.
pub fn with_credentials<'a>(
    mut git: Git<'a>,
    remote: &str,
    access: &CredentialFiles,
) -> Result<Git<'a>, Problem> {
    let url = if access.token_file.is_some() { url_of(&git, remote)? } else { String::new() };
    git.credentials = credentials_for(&git, &url, access)?;
    Ok(git)
}

/// The address of a remote, with the rewriting that the owner's configuration asks for (`url.*.insteadOf`).
pub fn url_of(git: &Git<'_>, remote: &str) -> Result<String, Problem> {
    Ok(git.check(&["ls-remote", "--get-url", "--", remote])?.text().trim_end().to_owned())
}

/// Checks the credential files, and builds the settings with which git reaches `url`.
pub(super) fn credentials_for(
    git: &Git<'_>,
    url: &str,
    access: &CredentialFiles,
) -> Result<CredentialSettings, Problem> {
    let reader = permissions::git_user(git);
    let mut credentials = CredentialSettings::default();
    if let Some(key) = &access.ssh_key_file {
        permissions::check("repo.ssh_key_file", key, Protection::Secret, reader)?;
        credentials.hint = Some(format!("let the server accept the key {}", key.display()));
    }
    if let Some(known) = &access.known_hosts_file {
        permissions::check("repo.known_hosts_file", known, Protection::Public, reader)?;
    }
    if access.ssh_key_file.is_some() || access.known_hosts_file.is_some() {
        credentials.ssh = Some(ssh_command(access)?);
    }
    if let Some(token) = &access.token_file {
        permissions::check("repo.token_file", token, Protection::Secret, reader)?;
        check_token(git.files(), token)?;
        let (settings, supplied) = token_settings(url, token)?;
        (credentials.settings, credentials.token) = (settings, Some(supplied));
        credentials.hint = Some(token_hint(url, token));
    }
    Ok(credentials)
}

/// The resolution for a token that the server refuses. It names the user that went with it.
fn token_hint(url: &str, token: &Path) -> String {
    let user = match user_of(url).filter(|user| !user.is_empty()) {
        Some(user) if may_be_shown(user) => format!("the user {user}"),
        Some(_) => "the user in the address".to_owned(),
        None => format!("the user {TOKEN_USER} (or git's credential.username)"),
    };
    format!(
        "check that the token in {} is valid and may read the repository; it is sent with {user}, \
         and some tokens need their own: https://USER@host/path",
        token.display()
    )
}

/// Builds an ssh command that never prompts, reads no configuration and shares no connection
/// (`ssh_config(5)`).
fn ssh_command(access: &CredentialFiles) -> Result<String, Problem> {
    let mut options = [
        "BatchMode=yes",
        "ConnectTimeout=20",
        "ServerAliveInterval=5",
        "ServerAliveCountMax=3",
        "StrictHostKeyChecking=yes",
        "UpdateHostKeys=no",
        "VerifyHostKeyDNS=no",
        "ControlPath=none",
        "ForwardAgent=no",
    ]
    .map(str::to_owned)
    .to_vec();
    if let Some(known) = &access.known_hosts_file {
        options.push(format!("UserKnownHostsFile=\"{}\"", ssh_path(known)?));
        options.push("GlobalKnownHostsFile=/dev/null".to_owned());
    }
    if let Some(key) = &access.ssh_key_file {
        options.push("IdentitiesOnly=yes".to_owned());
        options.push("IdentityAgent=none".to_owned());
        options.push(format!("IdentityFile=\"{}\"", ssh_path(key)?));
    }
    let options: Vec<String> = options.iter().map(|option| quoted(option)).collect();
    Ok(format!("ssh -F /dev/null -o {}", options.join(" -o ")))
}

/// Escapes a path for an ssh option: ssh expands `%` and `${}`, and a quote ends the path.
fn ssh_path(path: &Path) -> Result<String, Problem> {
    match path.to_str() {
        Some(text) if !text.contains(['"', '$', '\\']) && !text.contains(char::is_control) => {
            Ok(text.replace('%', "%%"))
        }
        _ => Err(Problem::setup(
            Cause::GitCredentials,
            format!("ssh cannot use the path {}", path.display()),
            "use a path without quotes, backslashes and dollar signs",
        )),
    }
}

/// Refuses a malformed token, which would later fail obscurely, and registers a good one as a
/// secret.
fn check_token(files: Files, path: &Path) -> Result<(), Problem> {
    let shown = path.display();
    let content = files.read(path, TOKEN_BYTES_MAX).map_err(|cause| {
        Problem::setup(
            Cause::GitCredentials,
            format!("cannot read repo.token_file {shown}: {cause}"),
            "check the file and its folder",
        )
    })?;
    let token = content.trim_ascii();
    if token.is_empty() || !token.iter().all(u8::is_ascii_graphic) {
        return Err(Problem::setup(
            Cause::GitCredentials,
            format!("repo.token_file {shown} does not hold a token"),
            "put the token into it, alone on one line",
        ));
    }
    let mut secrets = Secrets::default();
    secrets.add(&String::from_utf8_lossy(token));
    secrets::know(secrets);
    Ok(())
}

/// Builds the settings that make git read the token from its file, for the host of `url` only.
fn token_settings(url: &str, token: &Path) -> Result<(Vec<String>, Token), Problem> {
    let refused = |why: String| {
        let resolution = "use an https address, or remove repo.token_file";
        Err(Problem::setup(Cause::GitCredentials, why, resolution))
    };
    let Transport::Http { protocol, host } = transport_of(url) else {
        return refused(format!("repo.token_file is for https, and the remote is {}", redact(url)));
    };
    if protocol != "https" && !is_loopback(&host) {
        return refused(format!("the token would go unencrypted to {host}"));
    }
    if !is_plain_host(&host) {
        return refused(format!("the remote {} has no plain host name", redact(url)));
    }
    let Some(path) = token.to_str() else {
        return refused(format!("the path {} is not UTF-8", token.display()));
    };
    let answer = format!("printf password=; tr -d ' \\t\\r\\n' <{}; echo", quoted(path));
    let with_user = format!("test -n \"$u\" || echo username={TOKEN_USER}; {answer}");
    let mut settings = helper_for(protocol, &host, &with_user).to_vec();
    // The owner's configuration may have switched this off for some other use.
    settings.push(format!("http.{protocol}://{host}/.sslVerify=true"));
    Ok((settings, Token { server: Transport::Http { protocol, host }, answer }))
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{CredentialFiles, quoted, ssh_command, ssh_path, token_settings};

    #[test]
    fn ssh_gets_what_was_given_and_nothing_else() {
        let access = CredentialFiles {
            ssh_key_file: Some(PathBuf::from("/etc/it's/100%")),
            known_hosts_file: Some(PathBuf::from("/etc/my hosts")),
            token_file: None,
        };
        let command = ssh_command(&access).unwrap();
        for part in [
            "ssh -F /dev/null ",
            "'StrictHostKeyChecking=yes'",
            "'BatchMode=yes'",
            "'IdentitiesOnly=yes'",
            r#"'IdentityFile="/etc/it'\''s/100%%"'"#,
            r#"'UserKnownHostsFile="/etc/my hosts"'"#,
            "'GlobalKnownHostsFile=/dev/null'",
        ] {
            assert!(command.contains(part), "{part} is not in {command}");
        }
        let only_hosts = CredentialFiles { ssh_key_file: None, ..access };
        assert!(!ssh_command(&only_hosts).unwrap().contains("Identit"));
        for path in ["/a\"b", "/a${HOME}", "/a\nb", "/a\\b"] {
            assert!(ssh_path(Path::new(path)).is_err(), "{path}");
        }
    }

    #[test]
    fn a_token_goes_only_where_it_is_safe() {
        let cases = [
            ("https://git.example/x", true),
            ("https://git.example:8443/x", true),
            ("http://127.0.0.1:80/x", true),
            ("http://git.example/x", false),
            ("https:///x", false),
            ("https://a'b/x", false),
            ("ssh://git@git.example/x", false),
            ("git@git.example:x", false),
        ];
        for (url, expected) in cases {
            let settings = token_settings(url, Path::new("/etc/token"));
            assert_eq!(settings.is_ok(), expected, "{url}");
        }
        assert_eq!(quoted("a'b"), r"'a'\''b'");
    }
}
