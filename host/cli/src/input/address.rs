//! Parses the addresses in flags, variables, settings and contexts.

use std::net::{Ipv6Addr, SocketAddr};

use outboard_identity::join::check_address;

/// Default port of a node.
pub(crate) const PORT: u16 = 4410;
/// Default discovery port of a node.
pub(crate) const DISCOVERY_PORT: u16 = 4409;
/// The port of the status page.
pub(crate) const HTTP_PORT: u16 = 9410;

/// Parses an address to listen on: `IP:PORT`, or `localhost:PORT` for `127.0.0.1:PORT`. Other names
/// are not resolved, so that DNS does not decide who can reach a listener.
pub(crate) fn listener(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim();
    let parsed = match text.split_once(':') {
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => format!("127.0.0.1:{port}").parse(),
        Some(_) | None => text.parse(),
    };
    parsed.map_err(|_| match text.trim_start_matches(':').parse::<u16>() {
        Ok(port) => format!("the IP address is missing; use 127.0.0.1:{port}, or 0.0.0.0:{port} for all machines"),
        Err(_) => "expected IP:PORT or localhost:PORT".to_owned(),
    })
}

/// Parses the address of a node, `HOST:PORT` or `HOST`, and returns it with a port.
pub(crate) fn node(text: &str) -> Result<String, String> {
    let address = with_port(text.trim());
    check_address(&address).map(|()| address)
}

/// Parses an item of a list of nodes. It can be empty, as after a last comma.
pub(crate) fn node_or_empty(text: &str) -> Result<String, String> {
    if text.trim().is_empty() { Ok(String::new()) } else { node(text) }
}

/// Parses a list of discovery ports, each `HOST:PORT` or `HOST`, with commas between them.
pub(crate) fn discovery_ports(text: &str) -> Result<Vec<String>, String> {
    let hosts = text.split(',').map(str::trim).filter(|host| !host.is_empty());
    let addresses: Vec<String> = hosts.map(|host| with_default_port(host, DISCOVERY_PORT)).collect();
    addresses.iter().try_for_each(|address| check_address(address))?;
    if addresses.is_empty() { Err("expected hosts with commas between them".to_owned()) } else { Ok(addresses) }
}

/// Parses the address of a status page, also as a browser shows it, and returns `HOST:PORT`.
pub(crate) fn page(text: &str) -> Result<String, String> {
    let address = without_http(text)?;
    let address = with_default_port(address, HTTP_PORT);
    check_address(&address).map(|()| address)
}

/// Returns the host and port of an HTTP URL. A text without a scheme is accepted too.
pub(crate) fn without_http(text: &str) -> Result<&str, String> {
    let rest = match text.trim().split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
        Some((scheme, _)) => return Err(format!("the status page is served with http, not {scheme:?}")),
        None => text.trim(),
    };
    Ok(rest.split(['/', '?', '#']).next().unwrap_or(rest))
}

/// Appends the default port of a node to an address that has none.
pub(crate) fn with_port(address: &str) -> String {
    with_default_port(address, PORT)
}

fn with_default_port(address: &str, port: u16) -> String {
    if address.parse::<Ipv6Addr>().is_ok() {
        format!("[{address}]:{port}")
    } else if address.contains(':') && !address.ends_with(']') {
        address.to_owned()
    } else {
        format!("{address}:{port}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_takes_an_ip_address_or_localhost() {
        for text in ["127.0.0.1:99", "localhost:99", " LocalHost:99\r"] {
            assert_eq!(listener(text), Ok(([127, 0, 0, 1], 99).into()), "{text}");
        }
        assert_eq!(listener("[::1]:99"), Ok((Ipv6Addr::LOCALHOST, 99).into()));
        for port_only in ["99", ":99"] {
            assert!(listener(port_only).expect_err(port_only).contains("127.0.0.1:99"));
        }
        for wrong in ["", "localhost", "localhost:x", "db1:99", "http://localhost:99"] {
            assert!(listener(wrong).is_err(), "{wrong:?} was taken");
        }
    }

    #[test]
    fn a_node_gets_the_usual_port() {
        for (text, address) in [
            ("db1", "db1:4410"),
            (" db_1.example.:99\n", "db_1.example.:99"),
            ("10.0.0.5", "10.0.0.5:4410"),
            ("::1", "[::1]:4410"),
            ("[::1]", "[::1]:4410"),
            ("[fe80::1%2]:99", "[fe80::1%2]:99"),
        ] {
            assert_eq!(node(text).as_deref(), Ok(address));
        }
    }

    #[test]
    fn the_error_says_why_a_text_is_not_the_address_of_a_node() {
        for (wrong, cause) in [
            ("http://db1:4410", "scheme"),
            ("https://db1", "scheme"),
            ("db1\ndb2:4410", "host"),
            ("db1 db2", "host"),
            ("ana@db1:4410", "host"),
            (":4410", "host"),
            ("", "host"),
            ("db1:4410/", "port"),
            ("db1:x", "port"),
            ("db1:0", "port"),
            ("db1:99999", "port"),
        ] {
            assert!(node(wrong).expect_err(wrong).contains(&format!(" {cause} ")), "{wrong:?}");
        }
    }

    #[test]
    fn a_page_can_be_copied_from_a_browser() {
        for text in ["db1", "db1:9410", "http://db1:9410/", "HTTP://db1/metrics?x#y", "db1:9410/"] {
            assert_eq!(page(text).as_deref(), Ok("db1:9410"), "{text}");
        }
        assert_eq!(page("http://[::1]:99/").as_deref(), Ok("[::1]:99"));
        assert!(page("https://db1:9410/").is_err() && page("http://").is_err());
    }
}
