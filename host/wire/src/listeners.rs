//! Where the members serve Redis clients. Nodes tell each other directly and store nothing, so an
//! address is known exactly as long as its node is running with it.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

crate::deprecated::level!(ANNOUNCEMENT_LEVEL = Announcements);
crate::deprecated::level!(PORTS_LEVEL = FurtherPorts);

/// What a port of a Redis listener is for.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Debug, Default, Serialize, Deserialize)]
pub enum Port {
    /// All commands, including those of a Sentinel. Every listener has this port.
    #[default]
    Redis,
    /// Only the commands and events of a Sentinel.
    Sentinel,
    /// Like `Redis`, for clients that reach the nodes through forwarded ports.
    ForwardedRedis,
    /// Like `Sentinel`, for those clients.
    ForwardedSentinel,
}

impl Port {
    /// Returns whether the port serves no data.
    pub fn is_sentinel(self) -> bool {
        matches!(self, Port::Sentinel | Port::ForwardedSentinel)
    }

    /// Returns the port of the master to which the clients of this port are sent.
    pub fn for_data(self) -> Port {
        match self {
            Port::Redis | Port::Sentinel => Port::Redis,
            Port::ForwardedRedis | Port::ForwardedSentinel => Port::ForwardedRedis,
        }
    }
}

/// The addresses that a node advertises for its ports other than [`Port::Redis`].
pub type FurtherPorts = BTreeMap<Port, Advertised>;

/// A host and a TCP port.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub struct Endpoint {
    /// A name, or an IP address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl Endpoint {
    /// Splits `HOST:PORT` or `[IPV6]:PORT`. Returns `None` if the text has another form.
    pub fn parse(text: &str) -> Option<Endpoint> {
        let (host, port) = text.rsplit_once(':')?;
        let port = port.parse().ok()?;
        if let Some(ip) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            return Some(Endpoint { host: ip.parse::<Ipv6Addr>().ok()?.to_string(), port });
        }
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
        let is_name = (1..=253).contains(&host.len()) && host.bytes().all(is_allowed);
        is_name.then(|| Endpoint { host: host.to_owned(), port })
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Endpoint {
        Endpoint { host: address.ip().to_canonical().to_string(), port: address.port() }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Endpoint { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// The address that a node advertises for its Redis listener.
#[derive(Clone, Eq, PartialEq, Debug, Serialize, Deserialize)]
pub enum Advertised {
    /// This address, for all clients.
    At(Endpoint),
    /// This port, at the host that the node has as a member.
    Port(u16),
    /// This loopback address, for clients on the node's machine only.
    Loopback(Endpoint),
}

impl Advertised {
    /// A listener that has only a Unix socket, so that no client can be sent to it.
    pub const NO_PORT: Advertised = Advertised::Port(0);

    /// Returns the default for a listener that is bound to this address.
    pub fn of_listener(address: SocketAddr) -> Advertised {
        match address.ip().to_canonical() {
            ip if ip.is_unspecified() => Advertised::Port(address.port()),
            ip if ip.is_loopback() => Advertised::Loopback(address.into()),
            IpAddr::V4(_) | IpAddr::V6(_) => Advertised::At(address.into()),
        }
    }
}

/// What a node tells its peers about its Redis listener: every second, and after each change.
#[derive(Clone, Eq, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct Announcement {
    /// `None` if the node has no listener, is stopping, has a wrong state, or has withdrawn.
    pub address: Option<Advertised>,
    /// Whether the node has its engine and reaches a leader.
    pub is_serving: bool,
    /// Whether a client has asked a member which node to use. Nodes pass this on.
    pub has_lookups: bool,
}

/// A member with a Redis listener.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Listener {
    /// The node id.
    pub node: u64,
    /// The address for clients.
    pub endpoint: Endpoint,
}

/// The Redis listeners of a cluster, as one node sees them.
#[derive(Clone, Eq, PartialEq, Debug, Default)]
pub struct Listeners {
    /// The listeners that are running, including the node's own, ordered by node id.
    pub live: Vec<Listener>,
    /// The node that clients should use, which is one of `live`. `None` if the node is cut off and
    /// another one may know more.
    pub master: Option<u64>,
    /// Whether the node reaches a leader.
    pub has_leader: bool,
    /// Whether a client has asked a member which node to use.
    pub has_lookups: bool,
}

impl Listeners {
    /// Returns the listener that clients should use.
    pub fn master(&self) -> Option<&Listener> {
        self.live.iter().find(|listener| Some(listener.node) == self.master)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_host_and_a_port_and_nothing_else() {
        for text in ["db1:6379", "10.0.0.5:1", "[2001:db8::1]:6379", "outboard-0.outboard.default.svc:6379"] {
            assert_eq!(Endpoint::parse(text).map(|endpoint| endpoint.to_string()).as_deref(), Some(text));
        }
        assert_eq!(Endpoint::parse("[::1]:1").map(|endpoint| endpoint.host).as_deref(), Some("::1"));
        for text in ["", "db1", ":1", "db1:", "db1:65536", "::1:1", "[db1]:1", "a b:1", "a\r\n:1", "redis://db1:1"] {
            assert_eq!(Endpoint::parse(text), None, "{text}");
        }
    }
}
