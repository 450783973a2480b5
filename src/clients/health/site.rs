//! Asks a site at one address of this host, and keeps only the status.

use std::net::SocketAddr;
use std::time::Duration;

use renew_base::sys::net::client_auth::{self, ClientAuth};
use renew_base::sys::net::http::{Client, Http, HttpError, Method, Request};
use renew_core::decide::sites::{Origin, Reply, Site};

/// Sends one GET with the name of the `site` to `address`. If that is turned away, a handshake finds
/// out whether it has lacked a client certificate.
pub fn ask_site(site: &Site, origin: Origin, address: SocketAddr, timeout: Duration) -> Reply {
    let reply = get(site, origin, address, timeout);
    let client_auth = || match origin {
        Origin::Https(_) => client_auth::probe(site.host(), address, timeout),
        Origin::Http(_) => ClientAuth::Unseen,
    };
    match reply {
        // nginx completes the handshake, and then refuses the request.
        Reply::Status(400 | 421) if client_auth() != ClientAuth::Unseen => Reply::WantsCertificate,
        Reply::NoConnection if client_auth() == ClientAuth::Required => Reply::WantsCertificate,
        other => other,
    }
}

fn get(site: &Site, origin: Origin, address: SocketAddr, timeout: Duration) -> Reply {
    let request =
        Request::new(Method::Get, site.url(origin), timeout).header("Connection", "close");
    let head = match Client::to(address).and_then(|client| client.head(&request)) {
        Ok(head) => head,
        Err(HttpError::Timeout(_)) => return Reply::Timeout,
        Err(_) => return Reply::NoConnection,
    };
    let location = head.header("location").filter(|_| (300..400).contains(&head.status));
    match location.and_then(|location| site.destination(origin, location)) {
        Some(destination) => Reply::Redirect(head.status, destination),
        None => Reply::Status(head.status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use renew_core::decide::sites::Destination;
    use renew_test_kit::fake_http;

    #[test]
    fn the_request_has_the_name_of_the_site_and_follows_nothing() {
        let to_https = &[("Location", "https://shop.invalid/a")];
        let (port, log) = fake_http::tcp(|_, out| fake_http::answer(out, 301, to_https, ""));
        let (site, address) = (Site::named("shop.invalid", "/a").unwrap(), ([127, 0, 0, 1], port));
        let ask = |origin| ask_site(&site, origin, address.into(), Duration::from_secs(60));
        assert_eq!(ask(Origin::Http(80)), Reply::Redirect(301, Destination::Https));
        assert_eq!(ask(Origin::Http(8080)), Reply::Status(301));
        let asked = log.all();
        let seen = Vec::from_iter(asked.iter().map(|it| (it.line.as_str(), it.header("host"))));
        assert_eq!(seen, [("GET /a", Some("shop.invalid")), ("GET /a", Some("shop.invalid:8080"))]);
    }
}
