//! The protocols and ports with which a site is asked.

/// The port on which a proxy serves https.
pub const HTTPS_PORT: u16 = 443;
/// The port on which it serves plain http.
pub const HTTP_PORT: u16 = 80;

/// The protocol and the port with which a site is asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Https(u16),
    Http(u16),
}

impl Origin {
    pub fn port(self) -> u16 {
        let (Origin::Https(port) | Origin::Http(port)) = self;
        port
    }

    /// Returns true for the ports 443 and 80, on which any container of the host may be asked.
    pub fn is_of_proxy(self) -> bool {
        [HTTPS_PORT, HTTP_PORT].contains(&self.port())
    }
}
