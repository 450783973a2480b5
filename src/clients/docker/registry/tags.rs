//! Lists the tags of a repository, and reads what the image behind one says of itself.
//!
//! The distribution specification promises a lexical order, which ghcr.io does not keep, so a list is
//! always read to its end. A page names the next in its `Link` header. Version 1.0 of the specification
//! has no such header, so a full page without one is followed by a request for what comes after it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Deserialize;

use super::endpoint::Endpoint;
use super::exchange::Resource;
use super::manifest::{ImageManifest, Manifest};
use super::{RegistryClient, RegistryError};
use crate::docker::digest::Digest;
use crate::docker::engine::Platform;
use crate::docker::reference::{Named, is_tag};
use renew_base::sys::net::http::{Head, Method, escape};
use renew_base::sys::time::clock::{Clock, SystemClock};

/// The most tags on a page of ghcr.io.
const PAGE_TAGS: usize = 1000;
/// Some registries send all tags at once.
const PAGE_BYTES_MAX: u64 = 20 << 20;
/// A list beyond one of these limits counts as endless. The longest known one has about 200,000 tags.
const TAGS_MAX: usize = 2_000_000;
const PAGES_MAX: usize = 5000;
const LIST_TIME_MAX: Duration = Duration::from_mins(10);

#[derive(Deserialize)]
pub struct Page<'a> {
    /// `None` for a repository without tags. Without the key it is no list.
    #[serde(borrow, deserialize_with = "Option::deserialize")]
    tags: Option<Vec<Tag<'a>>>,
}

#[derive(Deserialize)]
struct Tag<'a>(#[serde(borrow)] Cow<'a, str>);

/// What a registry has behind a tag.
#[derive(Debug, PartialEq)]
pub enum Presence {
    Present(ImageFacts),
    /// Nothing that the engine could pull and run.
    Absent,
    /// The caller has allowed too few requests for manifests.
    NotAsked,
}

/// What an image says of itself.
#[derive(Debug, Default, PartialEq)]
pub struct ImageFacts {
    pub created: Option<DateTime<Utc>>,
    pub labels: BTreeMap<String, String>,
}

/// The configuration of an image.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ImageConfig {
    created: Option<String>,
    os: String,
    architecture: String,
    variant: String,
    config: Option<RunConfig>,
}

#[derive(Deserialize)]
struct RunConfig {
    #[serde(rename = "Labels")]
    labels: Option<BTreeMap<String, String>>,
}

impl RegistryClient {
    /// Passes the valid tags of each page to `on_page`. The registry itself is asked before its
    /// mirrors, since a mirror may list only what it has cached.
    ///
    /// # Errors
    /// Fails unless one endpoint has given its whole list.
    pub fn tags(
        &self,
        name: &Named,
        on_page: &mut dyn FnMut(&[&str]),
    ) -> Result<(), RegistryError> {
        let (endpoints, mut failed) = (self.endpoints(name), Vec::new());
        for endpoint in endpoints.iter().rev() {
            match self.tags_at(name, endpoint, self.pauses_at(endpoint, &endpoints), on_page) {
                Ok(()) => return Ok(()),
                Err(error) => failed.insert(0, error),
            }
        }
        Err(RegistryError::combine(name, failed))
    }

    fn tags_at(
        &self,
        name: &Named,
        endpoint: &Endpoint,
        pauses: &[Duration],
        take: &mut dyn FnMut(&[&str]),
    ) -> Result<(), RegistryError> {
        let flaw = |why: &str| RegistryError::unexpected(name, &format!("its list of tags {why}"));
        let list = format!("{}/{}/tags/list", endpoint.api, name.repository());
        let first = format!("{list}?n={PAGE_TAGS}{}", endpoint.query.replacen('?', "&", 1));
        let (clock, mut path) = (SystemClock::default(), first.clone());
        let (mut asked, mut n_tags) = (BTreeSet::new(), 0);
        let exchange = self.exchange(name, endpoint, Resource::List);
        while asked.insert(path.clone())
            && asked.len() <= PAGES_MAX
            && n_tags <= TAGS_MAX
            && clock.monotonic() < LIST_TIME_MAX
        {
            let request = self.routes.request(Method::Get, &path).body_bytes_max(PAGE_BYTES_MAX);
            let answer = match self.send(&request, &exchange, pauses) {
                Err(RegistryError::NotFound(_)) if asked.len() > 1 => Err(flaw("breaks off")),
                other => other,
            }?;
            let page: Page<'_> =
                serde_json::from_slice(&answer.body).map_err(|_| flaw("is not readable"))?;
            let all = page.tags.unwrap_or_default();
            n_tags += all.len();
            take(&Vec::from_iter(all.iter().map(|tag| &*tag.0).filter(|tag| is_tag(tag))));
            path = match (next_link(&answer.head), all.last()) {
                (Some(link), _) => {
                    path_of(link, &list).ok_or_else(|| flaw("goes on at a foreign address"))?
                }
                (None, Some(last)) if all.len() == PAGE_TAGS => {
                    let next = format!("{first}&last={}", escape(&last.0));
                    // The registry knows no pages, and happens to have just so many tags.
                    if next == path {
                        return Ok(());
                    }
                    next
                }
                (None, _) => return Ok(()),
            };
        }
        Err(flaw("does not end"))
    }

    /// Finds the image of a `name` for a platform. Each manifest counts as a pull on docker.io, so
    /// `may_fetch` is asked before each.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub fn presence(
        &self,
        name: &Named,
        platform: &Platform,
        may_fetch: &mut dyn FnMut() -> bool,
    ) -> Result<Presence, RegistryError> {
        // A cleanup may have deleted any part of an image, and left its tag.
        match self.find(name, platform, may_fetch) {
            Err(RegistryError::NotFound(_)) => Ok(Presence::Absent),
            other => other,
        }
    }

    fn find(
        &self,
        name: &Named,
        platform: &Platform,
        may_fetch: &mut dyn FnMut() -> bool,
    ) -> Result<Presence, RegistryError> {
        let mut wanted = name.clone();
        // The manifest of the tag, and one that its index names.
        for _ in 0..2 {
            if !may_fetch() {
                return Ok(Presence::NotAsked);
            }
            let index = match self.parsed(&wanted)? {
                Manifest::Image(image) if !image.is_artifact() => {
                    return self.presence_of(name, &image, platform);
                }
                Manifest::Index(index) if !index.suits_none(platform) => index,
                Manifest::Image(_) | Manifest::Index(_) | Manifest::Obsolete => {
                    return Ok(Presence::Absent);
                }
            };
            match index.digest_for(platform) {
                Ok(digest) => wanted = name.at(&digest),
                // It has an image that runs here without being made for it, as one for 386 does.
                Err(_) => return Ok(Presence::Present(ImageFacts::default())),
            }
        }
        Err(RegistryError::unexpected(name, "an index inside an index"))
    }

    fn presence_of(
        &self,
        name: &Named,
        image: &ImageManifest,
        platform: &Platform,
    ) -> Result<Presence, RegistryError> {
        let broken = || RegistryError::unexpected(name, "its configuration is not readable");
        let digest = image.config().ok_or_else(broken)?;
        let answer =
            self.at_any_endpoint(name, Resource::Blob, |Endpoint { api, query, .. }| {
                let path = format!("{api}/{}/blobs/{digest}{query}", name.repository());
                self.routes.request(Method::Get, &path)
            })?;
        if Digest::of(&answer.body) != digest {
            return Err(broken());
        }
        let config: ImageConfig = serde_json::from_slice(&answer.body).map_err(|_| broken())?;
        Ok(config.presence(platform))
    }
}

impl ImageConfig {
    pub fn presence(self, platform: &Platform) -> Presence {
        let is_foreign = !self.os.is_empty() && self.os != platform.os
            || !self.architecture.is_empty()
                && !platform.runs_variant(&self.architecture, &self.variant);
        if is_foreign {
            return Presence::Absent;
        }
        Presence::Present(ImageFacts {
            created: self.created.and_then(|it| it.parse().ok()),
            labels: self.config.and_then(|it| it.labels).unwrap_or_default(),
        })
    }
}

/// The target of the link to the next page (RFC 8288).
pub fn next_link(head: &Head) -> Option<&str> {
    let links = head.all("link").flat_map(|header| header.split('<').skip(1));
    links.filter_map(|link| link.split_once('>')).find_map(|(target, parameters)| {
        let mut words = parameters.split(|it: char| !it.is_ascii_alphanumeric());
        words.any(|word| word.eq_ignore_ascii_case("next")).then_some(target.trim())
    })
}

/// The path of the page of a `link`. A registry behind a proxy may name another host, to which no login
/// must go, or leave out a part of the path. So only the query is taken.
fn path_of(link: &str, list: &str) -> Option<String> {
    link.bytes().all(|it| it.is_ascii_graphic()).then_some(())?;
    Some(format!("{list}?{}", link.split_once('?')?.1))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use serde_json::json;

    use super::super::tests::{client, name, with_password};
    use renew_test_kit::fake_http::{self, Asked, answer};

    /// The number of tags that a registry lists, or the error, and the number of its requests.
    fn listed(
        serve: impl Fn(&Asked, &mut dyn Write) + Send + Sync + 'static,
    ) -> (Result<usize, String>, usize) {
        let ((port, log), mut n_tags) = (fake_http::tcp(serve), 0);
        let result =
            client(with_password()).tags(&name(&format!("127.0.0.1:{port}/a:1")), &mut |tags| {
                n_tags += tags.len();
            });
        (result.map(|()| n_tags).map_err(|it| it.to_string()), log.lines().len())
    }

    fn page(n_tags: usize) -> String {
        json!({ "tags": Vec::from_iter((0..n_tags).map(|n| n.to_string())) }).to_string()
    }

    fn is_first(asked: &Asked) -> bool {
        !asked.line.contains("last=")
    }

    #[test]
    fn each_way_to_the_next_page_is_followed() {
        for link in [
            r#"</v2/a/tags/list?last=x>; rel="next""#,
            r#"</first>; rel="prev", <http://inner:5000/v2/a/tags/list?n=1&last=x>; rel=next"#,
            r#"</v2/tags/list?last=x>; rel="next""#,
            "",
        ] {
            let found = listed(move |asked, out| match is_first(asked) {
                _ if !asked.line.contains(" /v2/a/tags/list?") => answer(out, 404, &[], ""),
                true => answer(out, 200, &[("Link", link)], &page(1000)),
                false => answer(out, 200, &[], r#"{"tags":["1.2","<b>","a b","\u001b[2J"]}"#),
            });
            assert_eq!(found, (Ok(1001), 2), "{link}");
        }
        assert_eq!(listed(|_, out| answer(out, 200, &[], r#"{"tags":null}"#)), (Ok(0), 1));
        assert_eq!(listed(|_, out| answer(out, 200, &[], &page(1000))).1, 2);
    }

    #[test]
    fn a_list_that_is_cut_short_refused_or_endless_is_an_error() {
        const NEXT: (&str, &str) = ("Link", "<?last=x>; rel=next");
        for (status, header, body, words) in [
            (200, NEXT, r#"{"tags":[]}"#, "does not end"),
            (200, ("Link", "<http://other/2>; rel=next"), r#"{"tags":[]}"#, "foreign address"),
            (200, ("A", "b"), r#"{"tags":["1"#, "not readable"),
            (200, ("A", "b"), "{}", "not readable"),
            (404, ("A", "b"), "", "breaks off"),
            (403, ("A", "b"), "", "no access"),
            (429, ("Retry-After", "60"), "", "asks to wait 60 s"),
        ] {
            let (found, n_requests) = listed(move |asked, out| match is_first(asked) {
                true => answer(out, 200, &[NEXT], &page(3)),
                false => answer(out, status, &[header], body),
            });
            assert!(found.as_ref().is_err_and(|it| it.contains(words)), "{found:?}");
            assert_eq!(n_requests, 2, "{words}");
        }
    }
}
