//! Answers requests.

use crate::backend::Backend;
use crate::serve::State;
use crate::{figures, health, metrics, status};
use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Method, Response, StatusCode};
use std::net::IpAddr;

const PAGE: &str = include_str!("page.html");
/// The page needs no other origin, and no other page may embed it. Everything that comes from the
/// cluster is inserted as text.
const PAGE_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
                           connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; \
                           frame-ancestors 'none'";
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

type Answer = Response<Full<Bytes>>;

pub(crate) async fn answer<B: Backend>(method: &Method, path: &str, query: &str, state: &State<B>) -> Answer {
    if method != Method::GET && method != Method::HEAD {
        let mut refusal = text(405, "this listener only answers GET and HEAD\n".into());
        refusal.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET, HEAD"));
        return refusal;
    }
    let node = state.backend.state();
    let is_verbose = query.split('&').any(|parameter| parameter.split('=').next() == Some("verbose"));
    let check = |name: &str, checks| {
        let (code, lines) = health::answer(name, checks, is_verbose);
        text(code, lines)
    };
    match (path, node) {
        ("/livez", node) => check("livez", &health::liveness(node.as_ref())),
        ("/readyz", node) => check("readyz", &health::readiness(node.as_ref())),
        ("/", _) => {
            let mut page = typed(200, "text/html; charset=utf-8", PAGE.into());
            page.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(PAGE_POLICY));
            page
        }
        ("/metrics" | "/status", None) => text(503, "the node is starting\n".into()),
        ("/metrics", Some(node)) => {
            let keys = state.keys.get(&state.backend).await;
            let page = metrics::page(&node, state.backend.metrics(), &keys, state.options.memory);
            typed(200, METRICS_TYPE, page.into())
        }
        ("/status", Some(node)) => {
            let (cluster, keys) = tokio::join!(state.cluster.get(&state.backend), state.keys.get(&state.backend));
            let mut document =
                status::document(&node, cluster.as_deref(), state.backend.metrics(), &state.history.borrow());
            for (name, group) in figures::groups(&state.backend, &node.report, &keys, state.options.memory) {
                document[name] = group;
            }
            typed(200, "application/json", document.to_string().into())
        }
        _ => text(404, "this listener has /, /metrics, /livez and /readyz\n".into()),
    }
}

pub(crate) fn text(code: u16, text: String) -> Answer {
    typed(code, "text/plain; charset=utf-8", text.into())
}

fn typed(code: u16, content_type: &'static str, body: Bytes) -> Answer {
    let mut answer = Response::new(Full::new(body));
    *answer.status_mut() = StatusCode::from_u16(code).expect("this module only uses defined codes");
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    answer
}

/// Whether the browser was led here by a host name of somebody else. A web page could otherwise
/// read a listener on loopback, by a name that resolves to 127.0.0.1 (DNS rebinding).
pub(crate) fn is_foreign_page(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST) else { return false };
    let Ok(host) = host.to_str() else { return true };
    // An address in brackets can contain colons, a name cannot.
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    let is_local_name = name.eq_ignore_ascii_case("localhost") || name.to_ascii_lowercase().ends_with(".localhost");
    !is_local_name && name.parse::<IpAddr>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_on_loopback_is_reached_by_address_or_as_localhost_only() {
        let foreign = |host: &str| {
            let host = HeaderValue::from_str(host).expect("a header");
            is_foreign_page(&HeaderMap::from_iter([(header::HOST, host)]))
        };
        for host in ["127.0.0.1:9410", "localhost:9410", "LOCALHOST", "n1.localhost", "[::1]:9410", "10.0.0.7"] {
            assert!(!foreign(host), "{host}");
        }
        for host in ["evil.example", "evil.example:9410", "localhost.evil.example", "127.0.0.1.evil.example", ""] {
            assert!(foreign(host), "{host}");
        }
        assert!(!is_foreign_page(&HeaderMap::new()), "HTTP/1.0 clients send no name");
    }
}
