//! Credentials in the address of a remote, as `git clone https://TOKEN@host/x` leaves them in `.git/config`. Git
//! passes the address on to a program of its own as an argument, where everybody reads it who may list processes.
//! So git gets it without them from us, and asks for them. Changes no configuration.

use std::ffi::OsStr;

use super::Git;
use super::access::{helper_for, is_plain_host, quoted};
use super::remote_url::{Way, has_login, user_of, way_of};
use crate::problem::Problem;
use crate::sys::exec::Job;

/// No configuration that people write comes near.
const BYTES_MAX: u64 = 1 << 20;

/// What the credential helper answers: what git itself reads out of the address, which goes through pipes alone
/// (git-credential(1)). A token that stands there alone is a user without a password, unless the owner's own helpers
/// know one. `REMOTE` is the name of the remote.
const ANSWER: &str = "own='env -u GIT_CONFIG_PARAMETERS git -c core.askPass= -c credential.interactive=false'; \
                      url=$($own ls-remote --get-url -- REMOTE); \
                      printf 'url=%s\\n\\n' \"$url\" | $own credential fill 2>/dev/null || \
                      { u=${url#*://}; printf 'username=%s\\npassword=\\n' \"${u%%@*}\"; }";

/// How git asks a remote whose address has a login.
pub(super) struct Login {
    /// Which argument names the remote.
    place: usize,
    /// The address without the login.
    address: String,
    /// What git is told so that it asks for it, each `name=value`.
    pub(super) settings: Vec<String>,
}

impl Git<'_> {
    /// The same for the remote that git is to ask with these arguments, if its address has one.
    pub(super) fn login<S: AsRef<OsStr>>(
        &self,
        verb: &str,
        args: &[S],
    ) -> Result<Option<Login>, Problem> {
        let asks_remote = ["fetch", "ls-remote"].contains(&verb);
        let only_looks = args.iter().any(|arg| arg.as_ref() == "--get-url");
        let place = args.iter().position(|arg| arg.as_ref() == "--").map(|dashes| dashes + 1);
        let remote = place.and_then(|place| Some((place, args.get(place)?.as_ref().to_str()?)));
        let Some((place, remote)) = remote.filter(|_| asks_remote && !only_looks) else {
            return Ok(None);
        };
        if !self.may_have_login() {
            return Ok(None);
        }
        // With the rewriting that the owner's configuration asks for (`url.*.insteadOf`).
        let told = self.run(&["ls-remote", "--get-url", "--", remote])?;
        let url = told.text().trim_end().to_owned();
        let mut login = login_of(&url, remote);
        // A token of the configuration goes before a user without a password.
        let has_token =
            self.means.settings.iter().any(|one| one.starts_with("credential.helper=!"));
        if has_token && user_of(&url).is_some_and(|user| !user.contains(':')) {
            let settings = login.iter_mut().map(|login| &mut login.1);
            settings.for_each(|all| all.retain(|one| !one.starts_with("credential.")));
        }
        Ok(login.map(|(address, settings)| Login { place, address, settings }))
    }

    /// Whether a configuration of git has such an address, or includes another that may. It costs no process.
    fn may_have_login(&self) -> bool {
        self.config_files().iter().any(|path| {
            let text = self.files().read(path, BYTES_MAX).unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            text.to_ascii_lowercase().contains("[includ") || has_login(&text)
        })
    }
}

impl Login {
    /// The job with its arguments, the address in the place of the remote's name.
    pub(super) fn enter<S: AsRef<OsStr>>(&self, job: Job, args: &[S]) -> Job {
        let args = args.iter().enumerate().map(|(place, arg)| match place == self.place {
            true => OsStr::new(&self.address),
            false => arg.as_ref(),
        });
        job.args(args)
    }
}

/// The address of a remote without its login, and the settings with which git asks for that.
fn login_of(url: &str, remote: &str) -> Option<(String, Vec<String>)> {
    let Way::Http { protocol, host } = way_of(url) else { return None };
    let user = user_of(url)?;
    if !has_login(url) || !is_plain_host(&host) {
        return None;
    }
    let address = url.replacen(&format!("{user}@"), "", 1);
    let mut settings =
        helper_for(protocol, &host, &ANSWER.replace("REMOTE", &quoted(remote))).to_vec();
    if !address.contains('=') {
        // Or it might be rewritten to what it was.
        settings.push(format!("url.{address}.insteadOf={address}"));
    }
    Some((address, settings))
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
            let login = login_of(url, "origin");
            assert_eq!(login.as_ref().map(|(address, _)| address.as_str()), expected, "{url}");
            let told = login.map(|(_, settings)| settings.concat()).unwrap_or_default();
            assert!(!told.contains("ss1w") && !told.contains("ghp_"), "{told}");
        }
    }
}
