//! The client addresses that an ACL's host matches: one IP address, or a range in CIDR notation (KIP-1276).

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The addresses that share a prefix. Ranges are ordered by the length of that prefix first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostRange {
    prefix_bits: u32,
    /// The first address.
    network: IpAddr,
}

impl HostRange {
    /// Parses an address or a range. Returns `None` for anything else, such as a host name.
    pub fn parse(host: &str) -> Option<HostRange> {
        let Some((address, prefix)) = host.split_once('/') else {
            // Strip the `%interface` suffix that Java appends to scoped addresses.
            let address = host.split('%').next()?.parse::<IpAddr>().ok()?.to_canonical();
            return HostRange::around(address, if address.is_ipv4() { Ipv4Addr::BITS } else { Ipv6Addr::BITS });
        };
        // Clients' addresses are canonical, so a range of IPv4-mapped addresses would never match.
        let address = address.parse().ok().filter(|address: &IpAddr| *address == address.to_canonical())?;
        let is_decimal = prefix.bytes().all(|byte| byte.is_ascii_digit());
        HostRange::around(address, prefix.parse().ok().filter(|_| is_decimal)?)
    }

    /// Returns the range of `address` with this prefix length, unless the address is shorter than that.
    pub(crate) fn around(address: IpAddr, prefix_bits: u32) -> Option<HostRange> {
        let network = match address {
            IpAddr::V4(address) => {
                let mask = u32::MAX.unbounded_shl(Ipv4Addr::BITS.checked_sub(prefix_bits)?);
                IpAddr::V4(address & Ipv4Addr::from_bits(mask))
            }
            IpAddr::V6(address) => {
                let mask = u128::MAX.unbounded_shl(Ipv6Addr::BITS.checked_sub(prefix_bits)?);
                IpAddr::V6(address & Ipv6Addr::from_bits(mask))
            }
        };
        Some(HostRange { prefix_bits, network })
    }

    pub(crate) fn prefix_bits(self) -> u32 {
        self.prefix_bits
    }

    pub(crate) fn contains(self, address: IpAddr) -> bool {
        HostRange::around(address, self.prefix_bits) == Some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_contains_the_addresses_of_its_family_with_its_prefix() {
        for (range, inside, outside) in [
            ("10.1.2.3/16", "10.1.255.255", "10.2.0.0"),
            ("10.1.0.0/16", "10.1.0.0", "10.0.255.255"),
            ("10.0.0.1/32", "10.0.0.1", "10.0.0.0"),
            ("::ffff:10.0.0.1", "10.0.0.1", "10.0.0.2"),
            ("0.0.0.0/0", "255.255.255.255", "::1"),
            ("::/0", "2001:db8::1", "10.0.0.1"),
            ("2001:db8::/33", "2001:db8:7fff::1", "2001:db8:8000::"),
            ("fe80::1%eth0", "fe80::1", "fe80::2"),
        ] {
            let contains = |address: &str| HostRange::parse(range).unwrap().contains(address.parse().unwrap());
            assert!(contains(inside) && !contains(outside), "{range}");
        }
    }

    #[test]
    fn malformed_ranges_are_rejected() {
        for text in ["10.0.0.0/33", "::/129", "10.0.0.0/", "/8", "10.0.0/8", "10.0.0.0/+8", "10.0.0.0/8/8", "a/8", "a"]
        {
            assert_eq!(HostRange::parse(text), None, "{text}");
        }
        assert_eq!(HostRange::parse("::ffff:10.0.0.0/104"), None);
    }
}
