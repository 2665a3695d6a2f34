//! [`Network`]: an address range such as `10.1.0.0/16` in which a partner may be reached.

use std::{fmt, net::IpAddr, str::FromStr};

use ipnet::IpNet;

/// An IPv4 or IPv6 network in CIDR notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Network(IpNet);

impl Network {
    /// Returns whether the address is in this network. The caller must unwrap IPv4-mapped IPv6 addresses first.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address)
    }

    /// Whether every address of this range is in `outer`.
    pub fn is_within(&self, outer: &Self) -> bool {
        outer.0.contains(&self.0)
    }
}

impl FromStr for Network {
    type Err = &'static str;

    /// Parses `10.1.0.0/16`, `2001:db8::/32` or a single address. Bits set beyond the prefix are rejected as a typo.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const FORM: &str = "a network like 10.1.0.0/16 or 2001:db8::/32, with no bits set beyond the prefix";
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(prefix.parse::<u8>().map_err(|_| FORM)?)),
            None => (text, None),
        };
        // The parser of `ipnet` would accept leading zeros, which other programs read as octal.
        let address: IpAddr = address.parse().map_err(|_| FORM)?;
        let network = prefix.map_or_else(|| Ok(address.into()), |prefix| IpNet::new(address, prefix)).map_err(|_| FORM)?;
        if network.network() == address { Ok(Self(network)) } else { Err(FORM) }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_contains_its_addresses_and_subnets() {
        let network: Network = "10.1.0.0/16".parse().unwrap();
        assert!(network.contains("10.1.255.1".parse().unwrap()));
        assert!(!network.contains("10.2.0.0".parse().unwrap()));
        assert!(!network.contains("::a01:1".parse().unwrap()));
        assert!(network.is_within(&"10.0.0.0/8".parse().unwrap()));
        assert!(!network.is_within(&"10.1.0.0/17".parse().unwrap()));
        let all: Network = "0.0.0.0/0".parse().unwrap();
        assert!(all.contains("203.0.113.9".parse().unwrap()) && network.is_within(&all));
        assert_eq!(network.to_string(), "10.1.0.0/16");
        assert_eq!("2001:db8::/32".parse::<Network>().unwrap().to_string(), "2001:db8::/32");
    }

    #[test]
    fn rejects_malformed_networks() {
        for text in ["10.1.0.0/33", "10.1.0.1/16", "10.1/16", "localhost", "", "::/129", "010.1.0.0/16"] {
            assert!(text.parse::<Network>().is_err(), "{text}");
        }
    }
}
