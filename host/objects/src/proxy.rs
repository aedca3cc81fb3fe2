//! Selects the HTTP proxy. The library's own choice silently bypasses a proxy that it cannot use.

use crate::error::Error;
use crate::settings::{Settings, unusable};
use ureq::{Proxy, ProxyBuilder, ProxyProtocol};

/// The proxy for the scheme of the store's endpoint, with the hosts that bypass it.
pub(crate) fn select(settings: &Settings) -> Result<Option<Proxy>, Error> {
    let find = |kind: &str| {
        let name = format!("{kind}_proxy");
        [name.clone(), name.to_ascii_uppercase()].into_iter().find_map(|it| Some((settings.variables.get(&it)?, it)))
    };
    let exceptions = find("no").map_or("", |(hosts, _)| hosts);
    let chosen = find(settings.endpoint("s3")?.scheme()).or_else(|| find("all"));
    let Some((address, name)) = chosen.filter(|_| exceptions != "*") else { return Ok(None) };
    // The address may contain a password.
    let refusal = || unusable(format!("{name} is not of the form http://[USER:PASSWORD@]HOST:PORT"));
    build(address, exceptions).map(Some).ok_or_else(refusal)
}

fn build(address: &str, exceptions: &str) -> Option<Proxy> {
    let is_http = |proxy: &Proxy| matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https);
    let parsed = Proxy::new(address).ok().filter(is_http)?;
    let mut proxy = Proxy::builder(parsed.protocol()).host(parsed.host()).port(parsed.port()).force_tunnel(true);
    proxy = parsed.username().into_iter().fold(proxy, ProxyBuilder::username);
    proxy = parsed.password().into_iter().fold(proxy, ProxyBuilder::password);
    for host in exceptions.split([',', ' ']).map(|host| host.trim_start_matches('.')).filter(|host| !host.is_empty()) {
        proxy = proxy.no_proxy(host).no_proxy(&format!(".{host}"));
    }
    proxy.build().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Values;

    fn selected(variables: &str) -> Result<Option<Proxy>, Error> {
        let pairs = variables.split(';').filter_map(|pair| pair.split_once('='));
        select(&Settings::read(Values(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()))?)
    }

    #[test]
    fn the_variable_of_the_scheme_applies_unless_the_host_or_its_domain_is_an_exception() {
        let store = "https://b.store.example/".parse().unwrap();
        for (variables, expected) in [
            ("HTTP_PROXY=a:1;HTTPS_PROXY=", None),
            ("HTTPS_PROXY=a:1;ALL_PROXY=socks5://a:2", Some(1)),
            ("all_proxy=http://[::1]:2/", Some(2)),
            ("AWS_ENDPOINT_URL=http://s;HTTPS_PROXY=a:1;http_proxy=a:3", Some(3)),
            ("HTTPS_PROXY=a:1;NO_PROXY=localhost, store.example", None),
            ("HTTPS_PROXY=a:1;no_proxy=.b.store.example", None),
            ("HTTPS_PROXY=a:1;NO_PROXY=ore.example,", Some(1)),
            ("ALL_PROXY=socks5://a:2;NO_PROXY=*", None),
        ] {
            let proxy = selected(variables).unwrap().filter(|proxy| !proxy.is_no_proxy(&store));
            assert_eq!(proxy.map(|proxy| proxy.port()), expected, "{variables}");
        }
        let proxy = selected("HTTPS_PROXY=http://u:p%40@a:1").unwrap().unwrap();
        assert_eq!((proxy.username(), proxy.password(), proxy.host()), (Some("u"), Some("p@"), "a"));
    }

    #[test]
    fn an_unusable_proxy_is_named_without_its_password() {
        for pair in ["ALL_PROXY=socks5://u:hush@a:1", "https_proxy=http://u:hush @a", "HTTPS_PROXY=ftp://a"] {
            let error = selected(pair).unwrap_err().to_string();
            assert!(error.starts_with(pair.split_once('=').unwrap().0) && !error.contains("hush"), "{error}");
        }
    }
}
