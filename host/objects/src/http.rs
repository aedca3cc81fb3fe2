//! One exchange over HTTP: the connections, their timeouts, and the errors below S3's protocol.

use crate::error::{Error, ErrorKind};
use crate::retry::Timeouts;
use crate::settings::{Settings, unusable};
use crate::xml::{Element, lacks};
use crate::{proxy, refusal};
use std::sync::Arc;
use ureq::Agent;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use url::Url;

/// A page of 1,000 encoded keys of the greatest length fits twice.
const MAX_DOCUMENT_BYTES: u64 = 8 << 20;

pub(crate) type Response = ureq::http::Response<ureq::Body>;

/// Makes a pool of connections.
pub(crate) fn agent(settings: &Settings, timeouts: Timeouts) -> Result<Agent, Error> {
    let tls = TlsConfig::builder()
        .unversioned_rustls_crypto_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .root_certs(authorities(settings)?);
    let config = Agent::config_builder()
        .tls_config(tls.build())
        .proxy(proxy::select(settings)?)
        .user_agent("outboard")
        .http_status_as_error(false)
        .max_redirects(0)
        .max_idle_connections(16)
        .max_idle_connections_per_host(16)
        .timeout_resolve(Some(timeouts.connect))
        .timeout_connect(Some(timeouts.connect))
        .timeout_per_read(Some(timeouts.silence))
        .timeout_per_write(Some(timeouts.silence));
    Ok(config.build().new_agent())
}

fn authorities(settings: &Settings) -> Result<RootCerts, Error> {
    let found = match settings.get(&["AWS_CA_BUNDLE"], "ca_bundle") {
        Some(path) => {
            let found = rustls_native_certs::load_certs_from_paths(Some(path.as_ref()), None);
            if found.certs.is_empty() {
                let reason = found.errors.first().map_or("it has no certificate".to_owned(), ToString::to_string);
                return Err(unusable(format!("cannot use {path} (AWS_CA_BUNDLE): {reason}")));
            }
            found.certs
        }
        None if settings.endpoint("s3")?.scheme() == "http" && settings.variables.get("AWS_ROLE_ARN").is_none() => {
            Vec::new()
        }
        // If the system's CAs are unreadable, the handshake reports an unknown issuer.
        None => rustls_native_certs::load_native_certs().certs,
    };
    Ok(found.iter().map(|der| Certificate::from_der(der).to_owned()).into())
}

/// Explains a failed connection to the host of `url`.
pub(crate) fn broken(url: &Url, error: &ureq::Error) -> Error {
    use ureq::Error::{BadUri, BodyExceedsLimit, ConnectProxyFailed, Http, Io, Rustls, Timeout, Tls};
    let (kind, reason) = if let Io(error) = error {
        // Other errors of TLS, such as a damaged record, may not recur on a new connection.
        use rustls::Error::{InvalidCertificate, InvalidMessage, PeerIncompatible};
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
        let is_lasting = matches!(tls, Some(InvalidCertificate(_) | InvalidMessage(_) | PeerIncompatible(_)));
        (if is_lasting { ErrorKind::Tls } else { ErrorKind::Unreachable }, error.to_string())
    } else if matches!(error, Tls(_) | Rustls(_)) {
        (ErrorKind::Tls, error.to_string())
    } else if matches!(error, BadUri(_) | Http(_) | BodyExceedsLimit(_)) {
        // The library's text may contain the signed URL.
        (ErrorKind::Protocol, "the request or its answer is malformed".to_owned())
    } else if matches!(error, Timeout(_)) {
        (ErrorKind::Unreachable, "timed out".to_owned())
    } else {
        (ErrorKind::Unreachable, error.to_string())
    };
    let failure =
        Error::new(kind, format!("the connection to {} failed: {reason}", url.origin().ascii_serialization()));
    if matches!(error, ConnectProxyFailed(_)) { failure.advise(refusal::PROXY) } else { failure }
}

/// The value of a header, if it is text.
pub(crate) fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

/// Reads the body, and fails if the status or the body reports an error.
pub(crate) fn body(url: &Url, response: &mut Response, secrets: &[&str]) -> Result<Option<Element>, Error> {
    let bytes = response.body_mut().with_config().limit(MAX_DOCUMENT_BYTES).read_to_vec();
    let root = Element::parse(&bytes.map_err(|error| broken(url, &error))?);
    if response.status().is_success() && root.as_ref().is_none_or(|root| root.name != "Error") {
        return Ok(root);
    }
    // Without a document, the status alone explains the refusal. STS wraps its error.
    let root = root.unwrap_or_default();
    let error = root.all("Error").next().unwrap_or(&root);
    Err(refusal::explain(response.status().as_u16(), response.headers(), error, secrets))
}

/// Requires a body with the root `name`.
pub(crate) fn document(response: &Response, body: Option<Element>, name: &str) -> Result<Element, Error> {
    let is_page = header(response, "content-type").is_some_and(|kind| kind.starts_with("text/html"));
    match body {
        Some(root) if root.name == name => Ok(root),
        None if !is_page => Err(Error::new(ErrorKind::Unavailable, "the store's answer is not complete XML")),
        Some(_) | None => Err(lacks(name)),
    }
}
