//! Requests to the API server, as its administrator. They are plain HTTP through `kubectl proxy`,
//! so the calling thread must be in the network of the hub.

use super::NAMESPACE;
use crate::deploying::container::text;
use outboard_tests::wait_for;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The default address of `kubectl proxy`.
const PROXY: &str = "127.0.0.1:8001";
const TIMEOUT: Duration = Duration::from_secs(60);

/// Sends a request, and returns the status code and the stream of the body. With HTTP/1.0, the body
/// has no chunks and ends with the connection.
pub(super) fn http(
    address: &str,
    method: &str,
    path: &str,
    body: &str,
    timeout: Duration,
) -> io::Result<(u16, BufReader<TcpStream>)> {
    let mut stream = TcpStream::connect_timeout(&address.parse::<SocketAddr>().expect("IP:PORT"), timeout)?;
    stream.set_read_timeout(Some(timeout))?;
    let kind = if method == "PATCH" { "strategic-merge-patch+json" } else { "json" };
    let headers = format!("Host: {address}\r\nContent-Type: application/{kind}\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())?;
    let mut stream = BufReader::new(stream);
    let head = read_head(&mut stream)?;
    let code = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    Ok((code.ok_or(io::ErrorKind::InvalidData)?, stream))
}

/// Reads the lines of a request or response that precede its body.
pub(in super::super) fn read_head(stream: &mut impl BufRead) -> io::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(head)
}

/// Returns the answer, or the reason why the request has failed.
pub(in super::super) fn request(method: &str, path: &str, body: &Value) -> Result<Value, String> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (code, mut stream) = http(PROXY, method, path, &body, TIMEOUT).map_err(|error| error.to_string())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).map_err(|error| error.to_string())?;
    if code >= 300 {
        return Err(format!("{method} {path}: {answer}"));
    }
    Ok(serde_json::from_str(&answer).unwrap_or(Value::String(answer)))
}

/// Returns the path of something in the core group and in the namespace of the tests.
pub(super) fn core(rest: &str) -> String {
    format!("/api/v1/namespaces/{NAMESPACE}/{rest}")
}

pub(in super::super) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub(in super::super) fn uid(object: &Value) -> &str {
    text(&object["metadata"]["uid"])
}

/// Objects by their names.
pub(super) type Objects = BTreeMap<String, Value>;

/// A copy of the objects of one kind, which a watch keeps up to date until the proxy ends.
pub(super) struct Mirror {
    objects: Arc<Mutex<Objects>>,
}

impl Mirror {
    pub(super) fn start(path: &str) -> Mirror {
        Mirror::start_with(path, |_| ())
    }

    /// `observe` sees the objects after every single change.
    pub(super) fn start_with(path: &str, observe: impl Fn(&Objects) + Send + 'static) -> Mirror {
        // Without a version, the API server would wait for a report that etcd 3.4.16 does not send.
        let path = format!("{path}?watch=true&resourceVersion=0");
        let (_, events) =
            wait_for("a watch", || http(PROXY, "GET", &path, "", TIMEOUT).ok().filter(|(code, _)| *code == 200));
        events.get_ref().set_read_timeout(None).expect("the socket is open");
        let mirror = Mirror { objects: Arc::default() };
        let objects = mirror.objects.clone();
        std::thread::spawn(move || {
            for line in events.lines().map_while(Result::ok) {
                // The end of the proxy may cut the last line short.
                let Ok(mut event) = serde_json::from_str::<Value>(&line) else { return };
                let object = event["object"].take();
                let mut objects = objects.lock().expect("no thread panics with this lock");
                match text(&event["type"]) {
                    "ADDED" | "MODIFIED" => objects.insert(name(&object).to_owned(), object),
                    "DELETED" => objects.remove(name(&object)),
                    _ => panic!("the watch of {path} has failed: {object}"),
                };
                observe(&objects);
            }
        });
        mirror
    }

    pub(super) fn get(&self, name: &str) -> Option<Value> {
        self.with(|objects| objects.get(name).cloned())
    }

    pub(super) fn with<T>(&self, look: impl FnOnce(&Objects) -> T) -> T {
        look(&self.objects.lock().expect("no thread panics with this lock"))
    }
}

/// Returns the content of a Secret or ConfigMap, which is text in these tests.
pub(super) fn content(object: &Value) -> BTreeMap<String, String> {
    let decode = |value| if object["kind"] == "Secret" { from_base64(text(value)) } else { text(value).to_owned() };
    object["data"].as_object().into_iter().flatten().map(|(key, value)| (key.clone(), decode(value))).collect()
}

fn from_base64(encoded: &str) -> String {
    const DIGITS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut bytes = Vec::new();
    for group in encoded.trim_end_matches('=').as_bytes().chunks(4) {
        let mut bits = 0;
        for (index, digit) in group.iter().enumerate() {
            bits |= (DIGITS.find(char::from(*digit)).expect("a digit of Base64") as u32) << (18 - 6 * index);
        }
        bytes.extend(&bits.to_be_bytes()[1..group.len()]);
    }
    String::from_utf8(bytes).expect("the Secret holds text")
}
