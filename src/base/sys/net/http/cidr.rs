//! Address blocks such as `10.0.0.0/8`. Knows nothing of names: it never asks a resolver.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::{IpAdd, IpNet};

/// An address and how many of its leading bits count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cidr(IpNet);

impl Cidr {
    /// Returns true if `address` lies in this block. IPv4 and IPv6 never match each other.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }

    /// The address of the block itself.
    pub fn start(&self) -> IpAddr {
        self.0.network()
    }

    /// The address after [`Cidr::start`].
    pub fn first(&self) -> IpAddr {
        match self.start() {
            IpAddr::V4(start) => start.saturating_add(1).into(),
            IpAddr::V6(start) => start.saturating_add(1).into(),
        }
    }

    /// Returns true if the blocks share an address, in which case one contains the other.
    pub fn overlaps(&self, other: &Cidr) -> bool {
        self.0.contains(&other.0) || other.0.contains(&self.0)
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl FromStr for Cidr {
    type Err = ();

    fn from_str(text: &str) -> Result<Cidr, ()> {
        // The parser of `IpNet` needs a slash, and accepts the ambiguous `010.0.0.0`.
        let Some((address, bits)) = text.split_once('/') else {
            return Ok(Cidr(text.parse::<IpAddr>().map_err(drop)?.into()));
        };
        IpNet::new(address.parse().map_err(drop)?, bits.parse().map_err(drop)?)
            .map(Cidr)
            .map_err(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::Cidr;

    #[test]
    fn blocks() {
        for (block, address, inside) in [
            ("127.0.0.0/8", "127.1.2.3", true),
            ("127.0.0.0/8", "128.0.0.1", false),
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.4", false),
            ("0.0.0.0/0", "9.9.9.9", true),
            ("0.0.0.0/0", "::1", false),
            ("fd00::/8", "fd12::1", true),
            ("fd00::/8", "fe80::1", false),
            ("::/0", "fe80::1", true),
        ] {
            let cidr: Cidr = block.parse().unwrap();
            assert_eq!(cidr.contains(address.parse().unwrap()), inside, "{address} in {block}");
        }
        for (block, other, expected) in [
            ("10.0.0.0/8", "10.9.8.0/24", true),
            ("10.9.8.7/24", "10.0.0.0/8", true),
            ("10.1.0.0/16", "10.2.0.0/16", false),
            ("fd00:1::/64", "fd00:1::/80", true),
            ("fd00:1::/64", "fd00:2::/64", false),
            ("0.0.0.0/0", "::/0", false),
        ] {
            let [block, other]: [Cidr; 2] = [block, other].map(|text| text.parse().unwrap());
            assert_eq!(block.overlaps(&other), expected, "{block} and {other}");
            assert_eq!(other.overlaps(&block), expected, "{other} and {block}");
        }
        for broken in
            ["", "10.0.0.0/33", "::/129", "host/8", "10.0.0.0/", "10.0.0/8", "010.0.0.0/8"]
        {
            assert!(broken.parse::<Cidr>().is_err(), "{broken}");
        }
    }
}
