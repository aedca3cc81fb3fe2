//! One exchange over HTTP: the connections, their timeouts, and the errors below S3's protocol.

use crate::error::{Error, ErrorKind};
use crate::retry::Timeouts;
use crate::settings::Settings;
use crate::tls::Handshake;
use crate::xml::{Element, lacks};
use crate::{proxy, refusal, trust};
use ureq::Agent;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{ConnectProxyConnector, Connector, TcpConnector};
use url::Url;

/// A page of 1,000 encoded keys of the greatest length fits twice.
const MAX_DOCUMENT_BYTES: u64 = 8 << 20;

pub(crate) type Response = ureq::http::Response<ureq::Body>;

/// Makes a pool of connections.
pub(crate) fn agent(settings: &Settings, timeouts: Timeouts) -> Result<Agent, Error> {
    let handshake = Handshake::new(settings.get(&["AWS_CA_BUNDLE"], "ca_bundle"))?;
    let connector = ().chain(ConnectProxyConnector::default()).chain(TcpConnector::default()).chain(handshake);
    let config = Agent::config_builder()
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
    Ok(Agent::with_parts(config.build(), connector, DefaultResolver::default()))
}

/// Explains a failed connection to the host of `url`.
pub(crate) fn broken(url: &Url, error: &ureq::Error) -> Error {
    use ureq::Error::{BadUri, BodyExceedsLimit, ConnectProxyFailed, Http, Io, Rustls, Timeout, Tls};
    let context = format!("the connection to {} failed", url.origin().ascii_serialization());
    let (kind, reason) = if let Io(error) = error {
        if let Some(own) = Error::within(error) {
            return own.context(&context);
        }
        // Other errors of TLS, such as a damaged record, may not recur on a new connection.
        use rustls::Error::{InvalidCertificate, InvalidMessage, PeerIncompatible};
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
        if let Some(InvalidCertificate(cause)) = tls
            && let Some(advice) = trust::advice(cause)
        {
            return Error::new(ErrorKind::Tls, error.to_string()).context(&context).advise(advice);
        }
        if matches!(tls, Some(InvalidMessage(rustls::InvalidMessage::InvalidContentType))) {
            let advice = "check the port in AWS_ENDPOINT_URL; a store without TLS needs http://";
            return Error::new(ErrorKind::Tls, "the answer is not TLS").context(&context).advise(advice);
        }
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
    let failure = Error::new(kind, reason).context(&context);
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
