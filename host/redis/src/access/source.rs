//! The source of a connection. Limits for clients without a login are counted per source, because
//! one client cannot easily change it.

use crate::protocol::stream::Address;
use std::net::IpAddr;

/// An IPv4 address, or the first 64 bits of an IPv6 address, because one host can usually use all
/// addresses that share them.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash, Debug)]
pub(crate) enum Source {
    V4([u8; 4]),
    V6([u8; 8]),
    /// All clients of the Unix socket.
    Unix,
}

impl From<Address> for Source {
    fn from(address: Address) -> Source {
        let Address::Tcp(address) = address else { return Source::Unix };
        match address.ip().to_canonical() {
            IpAddr::V4(ip) => Source::V4(ip.octets()),
            IpAddr::V6(ip) => {
                let [network @ .., _, _, _, _, _, _, _, _] = ip.octets();
                Source::V6(network)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_host_are_one_source() {
        let source = |text: &str| Source::from(Address::Tcp(text.parse().expect("an address")));
        assert_eq!(source("10.0.0.1:1"), source("[::ffff:10.0.0.1]:2"));
        assert_eq!(source("[2001:db8:0:1::1]:1"), source("[2001:db8:0:1:ffff::9]:1"));
        assert_ne!(source("[2001:db8:0:1::1]:1"), source("[2001:db8:0:2::1]:1"));
        assert_ne!(source("10.0.0.1:1"), source("10.0.0.2:1"));
    }
}
