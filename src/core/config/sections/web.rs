//! The settings of the pages with a login.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use super::listen::{self, Listen};
use crate::config::read::Reader;
use crate::config::value::ValueError;
use crate::config::value::url::HttpUrl;
use renew_base::sys::env::hostname;

/// Stands for the name of the host, so that one file can serve several.
const HOST: &str = "{host}";

/// The fields under `web`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Web {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The address in the browser.
    pub url: PublicUrl,
}

/// An origin, spelled as a browser sends it (RFC 6454, section 6.2), perhaps with [`HOST`] in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicUrl(String);

impl PublicUrl {
    /// Checks an address, and gives it a browser's spelling.
    ///
    /// # Errors
    /// Fails without a scheme, and with anything after the port.
    pub fn parse(text: &str) -> Result<PublicUrl, ValueError> {
        const FORM: &str = "write it like https://renew.example.org, or with http:// in a VPN";
        let text = text.trim().to_ascii_lowercase();
        let filled = text.replace(HOST, "host");
        let url = HttpUrl::parse(&filled).map_err(|it| ValueError::new(it.message, FORM))?;
        let origin = url.parts().0;
        if origin.contains('@') {
            return Err(ValueError::new("holds a login, which every link would show", FORM));
        }
        if url.host().parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
            return Err(ValueError::new("is no address that a browser can open", FORM));
        }
        if filled.trim_end_matches('/') != origin {
            let hint =
                "give the pages a host name of their own: whatever shares it can use their login";
            return Err(ValueError::new("goes on after the host and the port", hint));
        }
        let (scheme, place) = text.trim_end_matches('/').split_once("://").unwrap_or_default();
        let port = place.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let usual: u16 = if scheme == "https" { 443 } else { 80 };
        let (host, port) = port.unwrap_or((place, usual));
        let host = url.host().parse::<Ipv6Addr>().map_or(host.to_owned(), |ip| format!("[{ip}]"));
        let port = if port == usual { String::new() } else { format!(":{port}") };
        Ok(PublicUrl(format!("{scheme}://{host}{port}")))
    }

    /// The origin of the pages of this host.
    pub fn origin(&self) -> String {
        let name = hostname().to_ascii_lowercase();
        self.0.replace(HOST, name.split('.').next().unwrap_or_default())
    }

    /// The address of the page of a service, or else of the host.
    pub fn page_of(&self, service: Option<&str>) -> String {
        self.origin() + &PublicUrl::path_of(service)
    }

    /// The path in that address. The name of a service needs no escapes.
    pub fn path_of(service: Option<&str>) -> String {
        service.map_or("/".to_owned(), |name| format!("/services/{name}"))
    }
}

/// Reads `web.*`. The `other` listener has no login.
pub fn read(reader: &mut Reader, other: Option<&Listen>) -> Option<Web> {
    let url = reader.optional("web.url", PublicUrl::parse);
    let listen = reader.optional("web.listen", |text| {
        let own = listen::address(text)?;
        if url.as_ref().is_some_and(|url| url.0 == format!("https://{own}")) {
            let hint = "put a proxy at that url, or write http:// in a VPN";
            return Err(ValueError::new(
                "is the address of \"url\", but renew speaks no TLS",
                hint,
            ));
        }
        match other.filter(|it| overlap(own, it.address)) {
            Some(_) => {
                Err(ValueError::new("has the port of listen.address", "give it one of its own"))
            }
            None => Ok(own),
        }
    });
    for (key, other, hint) in [
        ("web.url", "listen", "that is where renew takes the requests, like 127.0.0.1:9001"),
        ("web.listen", "url", "that is the address in the browser, like https://renew.example.org"),
    ] {
        if let (Some(found), None) = (reader.find(key), reader.find(&format!("web.{other}"))) {
            let problem = ValueError::new(format!("needs \"{other}\" beside it"), hint);
            reader.sink.error(found.node.offset, found.path, problem);
        }
    }
    Some(Web { listen: listen?, url: url? })
}

fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let is_any = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() != 0 && one.port() == other.port() && (is_any || one.ip() == other.ip())
}

#[cfg(test)]
mod tests {
    use super::PublicUrl;

    #[test]
    fn an_address_gets_the_spelling_of_a_browser() {
        for (typed, origin) in [
            ("https://renew.example.org", "https://renew.example.org"),
            (" HTTPS://Renew.Example.org:443/ ", "https://renew.example.org"),
            ("http://10.8.0.1:080", "http://10.8.0.1"),
            ("https://a.example:80", "https://a.example:80"),
            ("http://[FD00:0:0::01]:9001/", "http://[fd00::1]:9001"),
            ("https://[::1]", "https://[::1]"),
            ("https://{host}.example.org", "https://{host}.example.org"),
        ] {
            assert_eq!(PublicUrl::parse(typed).unwrap().0, origin);
        }
        assert!(!PublicUrl::parse("https://{host}.example").unwrap().origin().contains('{'));
    }

    #[test]
    fn the_pages_need_both_fields_and_a_port_of_their_own() {
        for (web, complaint) in [
            (r#""url": "https://a.example", "listen": "9001""#, None),
            (r#""url": "https://a.example""#, Some("needs \"listen\"")),
            (r#""url": "https://127.0.0.1:9001", "listen": "9001""#, Some("no TLS")),
            (r#""listen": "9001""#, Some("needs \"url\"")),
            (r#""url": "https://a.example", "listen": "0.0.0.0:9000""#, Some("has the port")),
        ] {
            let text = format!(
                r#"{{"web": {{{web}}}, "listen": {{"address": "9000", "page": true}},
                    "services": [{{"name": "a", "compose_files": ["a.yaml"]}}]}}"#
            );
            let errors = crate::config::parse(text.as_bytes(), "/r.json".as_ref()).err();
            let errors = errors.map(|all| all[0].to_string());
            assert_eq!(errors.is_some(), complaint.is_some(), "{errors:?}");
            assert!(errors.unwrap_or_default().contains(complaint.unwrap_or_default()), "{web}");
        }
    }

    #[test]
    fn only_an_origin_with_its_scheme_is_an_address() {
        for typed in [
            "renew.example.org",
            "https://example.org/renew",
            "https://example.org?a",
            "https://example.org/#a",
            "https://ann:pw@example.org",
            "https://*.example.org",
            "https://",
            "http://0.0.0.0:9001",
        ] {
            assert!(PublicUrl::parse(typed).is_err(), "{typed}");
        }
    }
}
