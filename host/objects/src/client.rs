//! Signs and sends the requests to one bucket.

use crate::address::{Address, check_key};
use crate::credentials::{self, Cache};
use crate::encryption;
use crate::error::{Error, ErrorKind};
use crate::http::{self, Response};
use crate::refusal::SIGNATURE_SECONDS;
use crate::retry::{Backoff, Timeouts};
use crate::settings::Settings;
use crate::xml::Element;
use md5::{Digest, Md5};
use rusty_s3::{Credentials, Method};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};
use ureq::{Agent, AsSendBody};
use url::Url;

/// A larger body waits until the store has accepted the headers.
const LARGE_BODY_BYTES: usize = 128 << 10;

/// A request before its signature, which needs the query and the headers in sorted order.
#[derive(Clone)]
pub(crate) struct Request<'a> {
    method: Method,
    /// The object, or `None` for the bucket.
    name: Option<&'a str>,
    query: BTreeMap<&'static str, String>,
    headers: BTreeMap<&'static str, String>,
    body: &'a [u8],
    /// How much longer than usual the store may be silent.
    work: Duration,
}

impl<'a> Request<'a> {
    pub(crate) fn bucket(method: Method) -> Self {
        let (query, headers) = (BTreeMap::new(), BTreeMap::new());
        Request { method, name: None, query, headers, body: &[], work: Duration::ZERO }
    }

    pub(crate) fn object(method: Method, name: &'a str) -> Self {
        Request { name: Some(name), ..Request::bucket(method) }
    }

    pub(crate) fn query(mut self, name: &'static str, value: &str) -> Self {
        self.query.insert(name, value.to_owned());
        self
    }

    pub(crate) fn header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.insert(name, value.to_owned());
        self
    }

    /// Adds a body with its MD5, the checksum that the most stores verify.
    pub(crate) fn body(self, body: &'a [u8]) -> Self {
        Request { body, ..self }.header("content-md5", &data_encoding::BASE64.encode(&Md5::digest(body)))
    }

    /// Adds a document that lists parts or objects, each of which takes the store some time.
    pub(crate) fn list(self, xml: &'a str, items: usize) -> Self {
        let work = Duration::from_millis(50 * items as u64);
        Request { work, ..self }.body(xml.as_bytes()).header("content-type", "application/xml")
    }
}

/// The connections and the credentials for one address.
pub(crate) struct Client {
    pub(crate) address: Address,
    pub(crate) patience: Duration,
    /// The headers for server-side encryption.
    pub(crate) encryption: Vec<(&'static str, String)>,
    location: rusty_s3::Bucket,
    timeouts: Timeouts,
    agent: Agent,
    credentials: Cache,
}

impl Client {
    pub(crate) fn new(address: Address, patience: Duration, settings: Settings) -> Result<Client, Error> {
        let timeouts = Timeouts::new(patience);
        let agent = http::agent(&settings, timeouts)?;
        Ok(Client {
            location: settings.locate(address.bucket())?,
            encryption: encryption::headers(&settings.variables)?,
            credentials: credentials::find(settings, agent.clone(), timeouts)?,
            agent,
            address,
            patience,
            timeouts,
        })
    }

    /// The bucket's URL.
    pub(crate) fn url(&self) -> &Url {
        self.location.base_url()
    }

    /// Puts the action and its object before the reason of an error.
    pub(crate) fn cannot(&self, verb: &str, name: &str, error: &Error) -> Error {
        error.context(&format!("cannot {verb} {}/{}", self.address, name.escape_debug()))
    }

    /// Repeats `attempt` after transient failures, until the patience ends.
    pub(crate) fn retry<T>(&self, mut attempt: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
        let mut backoff = Backoff::new(self.patience);
        loop {
            match attempt() {
                Ok(answer) => return Ok(answer),
                Err(error) => backoff.after(error)?,
            }
        }
    }

    /// Makes one attempt, and reads a document with the root `name`.
    pub(crate) fn document(&self, request: &Request, name: &str) -> Result<Element, Error> {
        let (response, body) = self.exchange(request)?;
        http::document(&response, body, name)
    }

    /// Makes one attempt. The body is still unread only if the request gets an object.
    pub(crate) fn send(&self, request: &Request) -> Result<Response, Error> {
        Ok(self.exchange(request)?.0)
    }

    fn exchange(&self, request: &Request) -> Result<(Response, Option<Element>), Error> {
        let credentials = self.credentials.get(SystemTime::now(), None)?;
        match self.exchange_as(&credentials, request) {
            Err(error) if matches!(error.kind(), ErrorKind::BadCredentials | ErrorKind::Denied) => {
                match self.credentials.get(SystemTime::now(), Some(&credentials)) {
                    Ok(renewed) if renewed != credentials => self.exchange_as(&renewed, request),
                    // A failed renewal explains bad credentials, but not a missing permission.
                    Err(cause) if error.kind() == ErrorKind::BadCredentials => Err(cause),
                    Ok(_) | Err(_) => Err(error),
                }
            }
            answer => answer,
        }
    }

    fn exchange_as(&self, credentials: &Credentials, request: &Request) -> Result<(Response, Option<Element>), Error> {
        let signed = SystemTime::now();
        let url = self.sign(credentials, request)?;
        let sent = match request.method {
            Method::Put | Method::Post => self.run(&url, request, request.body),
            Method::Get | Method::Head | Method::Delete => self.run(&url, request, ()),
        };
        let mut response = sent.map_err(|error| http::broken(&url, &error))?;
        let is_download = request.method == Method::Get && request.name.is_some();
        if is_download && matches!(response.status().as_u16(), 200 | 206 | 416) {
            return Ok((response, None));
        }
        let secrets = [credentials.secret(), credentials.token().unwrap_or(credentials.secret())];
        match http::body(&url, &mut response, &secrets) {
            // The process may have been suspended between the signature and the answer.
            Err(error)
                if signed.elapsed().is_ok_and(|age| age.as_secs() > SIGNATURE_SECONDS / 2)
                    && response.status() == 403 =>
            {
                Err(Error::new(ErrorKind::Unavailable, error.to_string()))
            }
            body => Ok((response, body?)),
        }
    }

    fn sign(&self, credentials: &Credentials, request: &Request) -> Result<Url, Error> {
        let key = request.name.map(|name| self.address.key(name));
        key.as_deref().map_or(Ok(()), check_key)?;
        Ok(rusty_s3::signing::sign(
            &jiff::Timestamp::now(),
            request.method,
            self.location.object_url(key.as_deref().unwrap_or("")),
            credentials.key(),
            credentials.secret(),
            credentials.token(),
            self.location.region(),
            SIGNATURE_SECONDS,
            request.query.iter().map(|(name, value)| (*name, value.as_str())),
            request.headers.iter().map(|(name, value)| (*name, value.as_str())),
        ))
    }

    fn run(&self, url: &Url, request: &Request, body: impl AsSendBody) -> Result<Response, ureq::Error> {
        let mut head = ureq::http::Request::builder().method(request.method.to_str()).uri(url.as_str());
        for (name, value) in &request.headers {
            head = head.header(*name, value);
        }
        // A store that refuses a large body closes the connection, and its reason would be lost.
        if request.body.len() > LARGE_BODY_BYTES {
            head = head.header("expect", "100-continue");
        }
        let configured = self.agent.configure_request(head.body(body)?);
        self.agent.run(configured.timeout_per_read(Some(self.timeouts.silence + request.work)).build())
    }
}
