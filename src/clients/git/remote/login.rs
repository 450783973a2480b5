//! Credential helpers, and logins in a remote's URL as `git clone https://TOKEN@host/x` leaves them
//! in `.git/config`. Git passes the URL to a child as an argument, where every user can read it. So
//! renew gives git the URL without the login, and a helper that supplies it. Runs no git and
//! changes no configuration.

use std::ffi::OsStr;
use std::path::PathBuf;

use super::remote_url::{Transport, has_login, transport_of, user_of};
use crate::git::handle::{Git, Token};
use renew_base::sys::exec::Job;

/// Far above the size of any hand-written configuration.
const BYTES_MAX: u64 = 1 << 20;

/// Shell code that reads the URL of a remote into `$url`. `REMOTE` stands for the name of the remote.
const READ_URL: &str = "own='env -u GIT_CONFIG_PARAMETERS git -c core.askPass= -c credential.interactive=false'; \
                        url=$($own ls-remote --get-url -- REMOTE)";

/// The answer of the credential helper: the login that git reads from `$url`, passed through pipes
/// only (git-credential(1)). A bare token is a user without a password, unless the owner's helpers
/// know one.
const ANSWER: &str = "printf 'url=%s\\n\\n' \"$url\" | $own credential fill 2>/dev/null || \
                      { u=${url#*://}; printf 'username=%s\\npassword=\\n' \"${u%%@*}\"; }";

/// The changes to a git command that keep the login in its remote's URL out of the process list.
pub(in crate::git) struct Login {
    /// The position of the argument that names the remote.
    position: usize,
    /// The address without the login.
    address: String,
    /// The settings of the helper that supplies the login, each `name=value`.
    pub(in crate::git) settings: Vec<String>,
}

impl Login {
    /// Returns `None` if `url`, the URL of `remote`, has no login.
    pub(in crate::git) fn new(
        git: &Git<'_>,
        position: usize,
        remote: &str,
        url: &str,
    ) -> Option<Login> {
        let (address, settings) = login_of(url, remote, git.credentials.token_for(url))?;
        Some(Login { position, address, settings })
    }

    /// Adds `args` to the job, with the address instead of the remote's name.
    pub(in crate::git) fn add_args<S: AsRef<OsStr>>(&self, job: Job, args: &[S]) -> Job {
        let args = args.iter().enumerate().map(|(position, arg)| match position == self.position {
            true => OsStr::new(&self.address),
            false => arg.as_ref(),
        });
        job.args(args)
    }
}

/// Returns the position and the name of the remote in the arguments of a command that contacts it.
pub(in crate::git) fn remote_argument<'s, S: AsRef<OsStr>>(
    verb: &str,
    args: &'s [S],
) -> Option<(usize, &'s str)> {
    let is_local = args.iter().any(|arg| arg.as_ref() == "--get-url");
    if is_local || !["fetch", "ls-remote"].contains(&verb) {
        return None;
    }
    let position = args.iter().position(|arg| arg.as_ref() == "--")? + 1;
    Some((position, args.get(position)?.as_ref().to_str()?))
}

/// Returns true if a configuration file has a URL with a login, or includes another file.
pub(in crate::git) fn may_have_login(git: &Git<'_>) -> bool {
    settings_text(git).is_none_or(|text| has_login(&text))
}

/// The text of git's configuration files, unless one of them includes another file.
pub(super) fn settings_text(git: &Git<'_>) -> Option<String> {
    let read = |path: PathBuf| git.files().read(&path, BYTES_MAX).unwrap_or_default();
    let text = String::from_utf8_lossy(&git.config_files().map(read).join(&b'\n')).into_owned();
    (!text.to_ascii_lowercase().contains("[includ")).then_some(text)
}

/// Splits a URL into the address without its login, and the settings that supply the login. A user
/// without a password gets `token` for one.
fn login_of(url: &str, remote: &str, token: Option<&Token>) -> Option<(String, Vec<String>)> {
    let Transport::Http { protocol, host } = transport_of(url) else { return None };
    let user = user_of(url)?;
    if !has_login(url) || !is_plain_host(&host) {
        return None;
    }
    let address = url.replacen(&format!("{user}@"), "", 1);
    let answer = match token.filter(|_| !user.contains(':')) {
        // Git takes the user from the URL, and decodes it.
        Some(token) => format!("printf 'url=%s\\n' \"$url\"; {}", token.answer),
        None => ANSWER.to_owned(),
    };
    let read_url = READ_URL.replace("REMOTE", &quoted(remote));
    let mut settings = helper_for(protocol, &host, &format!("{read_url}; {answer}")).to_vec();
    if !address.contains('=') {
        // Otherwise the owner's `insteadOf` could put the login back.
        settings.push(format!("url.{address}.insteadOf={address}"));
    }
    Some((address, settings))
}

/// Quotes a text as one word of a shell command.
pub fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// Returns true if a host name is safe to use in a shell command.
pub(super) fn is_plain_host(host: &str) -> bool {
    !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c))
}

/// Builds the settings of a credential helper that replaces all others and answers for `host` only.
/// In the script, `$u` is set if git knows the user.
pub(super) fn helper_for(protocol: &str, host: &str, answer_script: &str) -> [String; 2] {
    let helper = format!(
        "!f() {{ test \"$1\" = get || return 0; p= h= u=; \
         while IFS= read -r line && test -n \"$line\"; do case \"$line\" in \
         protocol={protocol}) p=1;; {host}) h=1;; username=*) u=1;; esac; done; \
         test \"$p$h\" = 11 || return 0; {answer_script}; }}; f",
        host = quoted(&format!("host={host}")),
    );
    ["credential.helper=".to_owned(), format!("credential.helper={helper}")]
}

#[cfg(test)]
mod tests {
    use super::login_of;

    #[test]
    fn an_address_is_told_without_its_login() {
        for (url, expected) in [
            ("https://me:p%40ss1w@h:1/x@y", Some("https://h:1/x@y")),
            ("https://ghp_7f3a9c2b1d@h/x", Some("https://h/x")),
            ("https://ada@h/x", None),
            ("https://x-access-token@h/x", None),
            ("https://h/x", None),
            ("ssh://git:pw@h/x", None),
            ("git@h:x", None),
        ] {
            let login = login_of(url, "origin", None);
            assert_eq!(login.as_ref().map(|(address, _)| address.as_str()), expected, "{url}");
            let output = login.map(|(_, settings)| settings.concat()).unwrap_or_default();
            assert!(!output.contains("ss1w") && !output.contains("ghp_"), "{output}");
        }
    }
}
