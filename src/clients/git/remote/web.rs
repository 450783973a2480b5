//! Finds the pages of a repository's commits at its forge, from the address of the remote.

use std::sync::Mutex;

use super::access::url_of;
use super::login::settings_text;
use crate::git::handle::Git;
use renew_base::sys::sha256::sha256;
use renew_base::sys::threads::mutex::locked;
use renew_base::text::url::UrlParts;

/// The [`commit_pages`] of a remote of the clone. Git is asked again only if its settings have changed.
pub fn pages_of(git: &Git<'_>, remote: &str) -> Option<String> {
    static LAST: Mutex<Option<(String, Option<String>)>> = Mutex::new(None);
    let top = git.top().display();
    let key = settings_text(git).map(|text| sha256(&format!("{top}\0{remote}\0{text}")));
    if let Some((_, pages)) = locked(&LAST).clone().filter(|(known, _)| Some(known) == key.as_ref())
    {
        return pages;
    }
    let pages = commit_pages(&url_of(git, remote).ok()?);
    *locked(&LAST) = key.map(|key| (key, pages.clone()));
    pages
}

/// The address to which the id of a commit is appended. It has no user, password or query. A remote over ssh
/// is taken to have its pages on the same host; a path or an alias of ssh has none.
pub fn commit_pages(remote: &str) -> Option<String> {
    let (origin, path) = match UrlParts::split(remote) {
        Some(url @ UrlParts { scheme: "http" | "https", .. }) => {
            (format!("{}://{}", url.scheme, url.place), url.tail)
        }
        Some(url @ UrlParts { scheme: "ssh" | "git", .. }) => {
            (web_host(url.place.split(':').next()?)?, url.tail)
        }
        Some(_) => return None,
        None => {
            let (login, path) = remote.split_once(':')?;
            (web_host(login.rsplit('@').next()?)?, path)
        }
    };
    // An `@` in the path may be the end of a password which has a slash.
    if path.contains('@') {
        return None;
    }
    let path = path.split(['?', '#']).next()?.trim_matches('/');
    let route = if origin == "https://bitbucket.org" { "commits" } else { "commit" };
    let pages = format!("{origin}/{}/{route}/", path.strip_suffix(".git").unwrap_or(path));
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "/:.-_~%[]".contains(it);
    (!path.is_empty() && pages.chars().all(is_plain)).then_some(pages)
}

fn web_host(host: &str) -> Option<String> {
    let host = host.strip_prefix("ssh.").unwrap_or(host);
    // An alias such as `github.com-stacks` ends in no top-level domain.
    let ending = host.rsplit_once('.')?.1.trim_start_matches("xn--");
    (ending.chars().all(char::is_alphanumeric) && !host.contains('/'))
        .then(|| format!("https://{host}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_pages_of_a_remote_have_no_credentials() {
        let usual = Some("https://git.example/ops/a/commit/");
        for (remote, expected) in [
            ("https://git.example/ops/a.git", usual),
            ("https://me:plum@git.example/ops/a/?token=plum", usual),
            ("git@git.example:ops/a.git", usual),
            ("ssh://git@git.example:2222/ops/a.git", usual),
            ("http://plum@nas:3000/ops/a", Some("http://nas:3000/ops/a/commit/")),
            ("git@bitbucket.org:ops/a.git", Some("https://bitbucket.org/ops/a/commits/")),
            ("https://me:pl/um@git.example/ops/a", None),
            ("https://me:pl/u?m@git.example/ops/a", None),
            ("https://git.example/\"><b>", None),
            ("javascript://git.example/a", None),
            ("work:ops/a.git", None),
            ("git@github.com-stacks:ops/a.git", None),
            ("ssh://git@github.com_stacks/ops/a.git", None),
            ("../a.b:c", None),
            ("/srv/a.git", None),
        ] {
            assert_eq!(super::commit_pages(remote).as_deref(), expected, "{remote}");
        }
    }
}
