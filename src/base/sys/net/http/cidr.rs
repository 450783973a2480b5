//! Address blocks such as `10.0.0.0/8`. Knows nothing of names: it never asks a resolver.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// An address and how many of its leading bits count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cidr {
    address: IpAddr,
    bits: u8,
}

impl Cidr {
    /// Returns true if `address` lies in this block. IPv4 and IPv6 never match each other.
    pub fn contains(&self, address: IpAddr) -> bool {
        let other = Cidr { address, bits: self.bits };
        address.is_ipv4() == self.address.is_ipv4() && other.start() == self.start()
    }

    /// The address of the block itself.
    pub fn start(&self) -> IpAddr {
        match self.address {
            IpAddr::V4(address) => {
                let mask = u32::MAX.checked_shl(32 - u32::from(self.bits)).unwrap_or(0);
                Ipv4Addr::from_bits(address.to_bits() & mask).into()
            }
            IpAddr::V6(address) => {
                let mask = u128::MAX.checked_shl(128 - u32::from(self.bits)).unwrap_or(0);
                Ipv6Addr::from_bits(address.to_bits() & mask).into()
            }
        }
    }

    /// The address after [`Cidr::start`].
    pub fn first(&self) -> IpAddr {
        match self.start() {
            IpAddr::V4(start) => Ipv4Addr::from_bits(start.to_bits().saturating_add(1)).into(),
            IpAddr::V6(start) => Ipv6Addr::from_bits(start.to_bits().saturating_add(1)).into(),
        }
    }

    /// Returns true if the blocks share an address, in which case one contains the other.
    pub fn overlaps(&self, other: &Cidr) -> bool {
        self.contains(other.address) || other.contains(self.address)
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.bits)
    }
}

impl FromStr for Cidr {
    type Err = ();

    fn from_str(text: &str) -> Result<Cidr, ()> {
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => (address, Some(bits.parse::<u8>().map_err(drop)?)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(drop)?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.unwrap_or(most);
        if bits > most { Err(()) } else { Ok(Cidr { address, bits }) }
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
        for broken in ["", "10.0.0.0/33", "::/129", "host/8", "10.0.0.0/", "10.0.0/8"] {
            assert!(broken.parse::<Cidr>().is_err(), "{broken}");
        }
    }
}
