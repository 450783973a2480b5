//! The endpoints that a `hosts.toml` gives a registry (containerd `core/remotes/docker/config`,
//! moby `daemon/hosts.go`). Only an engine with the containerd store obeys that file. Reads as much
//! of TOML as such a file needs, and ignores `client` and `header`.

use std::path::Path;

use super::endpoint::{Endpoint, HUB_HOST, mirror};
use super::route::{Scheme, SiteTrust, authorities_in};
use crate::docker::reference::{HUB, Named};
use renew_base::sys::disk::trust;
use renew_base::sys::disk::trust::Owners;
use renew_base::sys::net::http::escape;

/// No such file comes near this.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// The settings of one server.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Host {
    /// Empty for the registry itself.
    url: String,
    /// Empty for all.
    capabilities: Vec<String>,
    ca: Vec<String>,
    skip_verify: bool,
    override_path: bool,
}

/// Lists the endpoints for an image by the folder of its registry below `root`. Without such a
/// folder, the given `endpoints` stay. They must end with the registry itself.
pub(super) fn endpoints(root: &Path, name: &Named, mut endpoints: Vec<Endpoint>) -> Vec<Endpoint> {
    let registry = name.registry();
    let escaped = registry.rsplit_once(':').map(|(host, port)| format!("{host}_{port}_"));
    let folders = escaped.iter().map(String::as_str).chain([registry, "_default"]);
    let Some(dir) = folders.map(|folder| root.join(folder)).find(|dir| dir.exists()) else {
        return endpoints;
    };
    let Some(mut registry_endpoint) = endpoints.pop() else { return endpoints };
    let text = trust::read(&dir.join("hosts.toml"), Owners::Root, FILE_BYTES_MAX).ok();
    let text = text.filter(|text| !text.is_empty());
    // Like containerd, take a broken file for none.
    let Some(hosts) = text.and_then(|text| parse(&String::from_utf8_lossy(&text))) else {
        registry_endpoint.site.trust = SiteTrust::Also(authorities_in(&dir));
        endpoints.push(registry_endpoint);
        return endpoints;
    };
    // The file's mirrors replace the engine's.
    if hosts.len() > 1 {
        endpoints.clear();
    }
    let needed = if name.digest().is_some() { "pull" } else { "resolve" };
    let able = hosts.iter().filter(|host| {
        host.capabilities.is_empty()
            || host.capabilities.iter().any(|one| one.eq_ignore_ascii_case(needed))
    });
    endpoints.extend(able.filter_map(|host| host.endpoint(&registry_endpoint, &dir)));
    endpoints
}

impl Host {
    fn endpoint(&self, registry_endpoint: &Endpoint, hosts_dir: &Path) -> Option<Endpoint> {
        let mut endpoint =
            if self.url.is_empty() { registry_endpoint.clone() } else { mirror(&self.url)? };
        if let Some(written) = endpoint.api.strip_suffix("/v2")
            && !self.url.is_empty()
            && (self.override_path || written.ends_with("/v2"))
        {
            endpoint.api = written.to_owned();
        }
        if endpoint.name == HUB_HOST {
            HUB.clone_into(&mut endpoint.name);
        }
        if endpoint.name != registry_endpoint.name {
            // A mirror of several registries learns which one is meant.
            endpoint.query = format!("?ns={}", escape(&registry_endpoint.name));
        }
        let site = &mut endpoint.site;
        if self.skip_verify || site.scheme == Some(Scheme::Http) {
            site.scheme.get_or_insert(Scheme::Https);
            site.trust = SiteTrust::Blind;
        } else {
            site.trust = SiteTrust::Also(self.ca.iter().map(|file| hosts_dir.join(file)).collect());
        }
        Some(endpoint)
    }

    fn set(&mut self, key: &str, values: Vec<String>) {
        match key {
            "capabilities" => self.capabilities = values,
            "ca" => self.ca = values,
            "skip_verify" => self.skip_verify = values == ["true"],
            "override_path" => self.override_path = values == ["true"],
            _ => {}
        }
    }
}

/// Reads the hosts in the order in which they are tried: the mirrors, then the server.
pub fn parse(text: &str) -> Option<Vec<Host>> {
    let mut tokens = tokens(text)?.into_iter().peekable();
    let (mut hosts, mut server, mut table) = (Vec::<Host>::new(), Host::default(), Vec::new());
    while tokens.peek().is_some() {
        if tokens.next_if_eq(&Token::Mark('[')).is_some() {
            table = dotted_key(&mut tokens, ']')?;
            if let [kind, url, ..] = table.as_slice()
                && kind == "host"
                && hosts.last().is_none_or(|last| last.url != *url)
            {
                hosts.push(Host { url: url.clone(), ..Host::default() });
            }
            continue;
        }
        let (key, values) = (dotted_key(&mut tokens, '=')?, value(&mut tokens)?);
        match (table.as_slice(), key.as_slice()) {
            ([], [key]) if key == "server" => server.url = values.concat(),
            ([], [key]) => server.set(key, values),
            ([kind, _], [key]) if kind == "host" => hosts.last_mut()?.set(key, values),
            _ => {}
        }
    }
    hosts.push(server);
    Some(hosts)
}

#[derive(PartialEq, Eq)]
enum Token {
    /// A string without its quotes, or a bare word.
    Word(String),
    Mark(char),
}

fn tokens(text: &str) -> Option<Vec<Token>> {
    let is_bare = |c: &char| c.is_ascii_alphanumeric() || "_-".contains(*c);
    let (mut chars, mut tokens) = (text.chars().peekable(), Vec::new());
    while let Some(first) = chars.next() {
        let mut word = String::new();
        match first {
            '#' => while chars.next_if(|c| *c != '\n').is_some() {},
            '"' | '\'' => {
                while let Some(c) = chars.next_if(|c| *c != first) {
                    word.push(if c == '\\' && first == '"' { chars.next()? } else { c });
                }
                chars.next()?;
                tokens.push(Token::Word(word));
            }
            _ if is_bare(&first) => {
                word.push(first);
                word.extend(std::iter::from_fn(|| chars.next_if(is_bare)));
                tokens.push(Token::Word(word));
            }
            _ if first.is_whitespace() => {}
            _ => tokens.push(Token::Mark(first)),
        }
    }
    Some(tokens)
}

/// Reads the parts of a key, and the mark `end` behind them.
fn dotted_key(tokens: &mut impl Iterator<Item = Token>, end: char) -> Option<Vec<String>> {
    let mut parts = Vec::new();
    loop {
        let (Token::Word(part), Token::Mark(mark)) = (tokens.next()?, tokens.next()?) else {
            return None;
        };
        parts.push(part);
        if mark != '.' {
            return (mark == end).then_some(parts);
        }
    }
}

/// Reads one value as the list of all its words, however they are nested.
fn value(tokens: &mut impl Iterator<Item = Token>) -> Option<Vec<String>> {
    let (mut words, mut depth) = (Vec::new(), 0_usize);
    loop {
        match tokens.next()? {
            Token::Word(word) => words.push(word),
            Token::Mark('[' | '{') => depth += 1,
            Token::Mark(']' | '}') => depth = depth.checked_sub(1)?,
            Token::Mark(_) => {}
        }
        if depth == 0 {
            return Some(words);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::endpoint;
    use super::super::route::SiteTrust;
    use super::super::tests::name;

    /// The endpoints of an image, if the folder has this `hosts.toml` and an authority.
    fn shown(folder: &str, file: &str, image: &str) -> Vec<String> {
        let (root, name) = (tempfile::tempdir().unwrap(), name(image));
        let dir = root.path().join(folder);
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join("hosts.toml"), file).unwrap();
        fs::write(dir.join("own.crt"), "").unwrap();
        let usual = endpoint::endpoints(name.registry(), &["engines.example".to_owned()]);
        let line = |one: endpoint::Endpoint| {
            let trust = match &one.site.trust {
                SiteTrust::Blind => " blind".to_owned(),
                SiteTrust::Also(files) => {
                    let files = files.iter().map(|file| file.strip_prefix(&dir).unwrap_or(file));
                    files.map(|file| format!(" {}", file.display())).collect()
                }
            };
            format!("{}{}{}{trust}", one.name, one.api, one.query)
        };
        super::endpoints(root.path(), &name, usual).into_iter().map(line).collect()
    }

    #[test]
    fn mirrors_come_in_the_order_of_the_file_and_by_their_capabilities() {
        let file = include_str!("../../../../tests/fuzz/corpus/hosts-toml/mirrors");
        let all = [
            "z.example/v2?ns=docker.io a.pem /etc/b.pem",
            "blobs.example/v2?ns=docker.io blind",
            "10.0.0.1:5000/v2/hub?ns=docker.io blind",
            "docker.io/v2 root.pem",
        ];
        assert_eq!(shown("docker.io", file, "nginx"), [all[0], all[2], all[3]]);
        assert_eq!(shown("docker.io", file, &format!("nginx@sha256:{}", "a".repeat(64))), all);
    }

    #[test]
    fn the_folder_is_found_as_containerd_finds_it() {
        let file = "server = 'b.example/v2/'";
        for folder in ["a.example_5000_", "a.example:5000", "_default"] {
            assert_eq!(
                shown(folder, file, "a.example:5000/x"),
                ["b.example/v2?ns=a.example%3A5000"]
            );
        }
        assert_eq!(shown("a.example", file, "a.example:5000/x"), ["a.example:5000/v2"]);
    }

    #[test]
    fn the_engines_mirrors_stay_beside_a_file_that_names_none_or_is_broken() {
        let found = |file| shown("docker.io", file, "nginx");
        assert_eq!(found("skip_verify = true"), ["engines.example/v2", "docker.io/v2 blind"]);
        for broken in ["", "server = \"a", "[host.\"a\"", "ca = [", "server"] {
            assert_eq!(found(broken), ["engines.example/v2", "docker.io/v2 own.crt"], "{broken}");
        }
    }
}
