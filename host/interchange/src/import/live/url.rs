//! The address of a Redis server: `redis[s]://[USER@]HOST[:PORT][/DATABASE]`.

use std::fmt;

const PORT: u16 = 6379;
const EXPECTED: &str = "expected redis://HOST:PORT or rediss://HOST:PORT, such as redis://10.0.0.7:6379";

/// A name or an IP address, and a port.
#[derive(Clone, Eq, PartialEq, Ord, PartialOrd, Debug)]
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
}

#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) struct RedisUrl {
    pub(super) has_tls: bool,
    pub(super) address: Address,
    pub(super) user: Option<String>,
    pub(super) database: Option<u32>,
}

impl std::str::FromStr for RedisUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<RedisUrl, &'static str> {
        let (scheme, rest) = text.trim().split_once("://").ok_or(EXPECTED)?;
        let has_tls = match scheme.to_ascii_lowercase().as_str() {
            "redis" | "valkey" => false,
            "rediss" | "valkeys" => true,
            _ => return Err(EXPECTED),
        };
        let (user, rest) = match rest.rsplit_once('@') {
            Some((user, _)) if user.contains(':') => {
                return Err("a password must not be an argument, which others can see; set REDISCLI_AUTH");
            }
            Some((user, rest)) => (Some(user.to_owned()).filter(|user| !user.is_empty()), rest),
            None => (None, rest),
        };
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let database = Some(database).filter(|number| !number.is_empty()).map(str::parse).transpose();
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, port.parse()),
            Some(_) | None => (authority, Ok(PORT)),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        if host.is_empty() || host.contains('?') {
            return Err(EXPECTED);
        }
        let address = Address { host, port: port.map_err(|_| EXPECTED)? };
        Ok(RedisUrl { has_tls, address, user, database: database.map_err(|_| EXPECTED)? })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl fmt::Display for RedisUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.has_tls { "rediss" } else { "redis" }, self.address)?;
        self.database.map_or(Ok(()), |database| write!(f, "/{database}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_default_port_and_never_a_password() {
        let parse = |text: &str| text.parse::<RedisUrl>().map(|url| (url.to_string(), url.user));
        assert_eq!(parse("redis://db"), Ok(("redis://db:6379".into(), None)));
        assert_eq!(parse("rediss://ana@10.0.0.7:7000/3"), Ok(("rediss://10.0.0.7:7000/3".into(), Some("ana".into()))));
        assert_eq!(parse("valkey://[::1]/"), Ok(("redis://[::1]:6379".into(), None)));
        assert!(parse("redis://ana:sec/ret@db").expect_err("a password").contains("REDISCLI_AUTH"));
        for wrong in ["db:6379", "redis://", "http://db", "redis://db/x", "redis://db:x", "redis://db?password=x"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
