//! The settings of the pages with a login.

use std::net::{Ipv6Addr, SocketAddr};

use super::listen;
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

/// Reads `web.*`.
pub fn read(reader: &mut Reader) -> Option<Web> {
    let url = reader.optional("web.url", PublicUrl::parse);
    let listen = reader.optional("web.listen", listen::address);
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
    fn only_an_origin_with_its_scheme_is_an_address() {
        for typed in [
            "renew.example.org",
            "https://example.org/renew",
            "https://example.org?a",
            "https://example.org/#a",
            "https://ann:pw@example.org",
            "https://*.example.org",
            "https://",
        ] {
            assert!(PublicUrl::parse(typed).is_err(), "{typed}");
        }
    }
}
