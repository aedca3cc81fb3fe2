//! Reads the keys of a Redis server: SCAN lists them, and pipelined commands fetch the values and
//! expiries of the strings. Keys of other types are counted by type.
//!
//! SCAN returns every key that exists during the whole import, some of them more than once. Keys
//! that change meanwhile have their old or their new value, so stop all writers first.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::lines::{LineError, Record};
use super::reader::Line;
use crate::encoding::show;
use bytes::Bytes;
use indicatif::ProgressBar;
use outboard_wire::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

/// Number of keys that the server examines for one page.
const PAGE_KEYS: &str = "1000";
/// Maximum total length of the values that are fetched at once, in bytes.
const VALUES_BYTES_MAX: usize = 8 << 20;
/// Maximum length of a line that is not data, in bytes.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// Maximum number of elements of an array. SCAN can return a little more than it was asked for.
const ELEMENTS_MAX: i64 = 1 << 20;
/// Maximum time without any data from the server.
const TIMEOUT: Duration = Duration::from_secs(30);
const PORT: u16 = 6379;

/// The address of a Redis server: `redis://[USER@]HOST[:PORT][/DATABASE]`.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) struct RedisUrl {
    address: String,
    user: Option<String>,
    database: u32,
}

impl std::str::FromStr for RedisUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<RedisUrl, String> {
        const EXPECTED: &str = "expected redis://HOST:PORT, such as redis://10.0.0.7:6379";
        if text.starts_with("rediss://") {
            return Err("TLS is not supported here; use a tunnel, such as stunnel or ssh -L".to_owned());
        }
        let rest = text.strip_prefix("redis://").ok_or(EXPECTED)?;
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let database = if database.is_empty() { Ok(0) } else { database.parse() };
        let (user, host) = match authority.rsplit_once('@') {
            Some((user, _)) if user.contains(':') => {
                return Err("a password must not be an argument, which others can see; set REDISCLI_AUTH".to_owned());
            }
            Some((user, host)) => (Some(user.to_owned()), host),
            None => (None, authority),
        };
        let has_port = host.rsplit_once(':').is_some_and(|(before, _)| !before.contains(':') || before.ends_with(']'));
        if host.is_empty() {
            return Err(EXPECTED.to_owned());
        }
        let address = if has_port { host.to_owned() } else { format!("{host}:{PORT}") };
        Ok(RedisUrl { address, user, database: database.map_err(|_| EXPECTED)? })
    }
}

impl fmt::Display for RedisUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "redis://{}/{}", self.address, self.database)
    }
}

/// Number of keys that were skipped, by type.
pub(super) type SkippedTypes = Arc<Mutex<BTreeMap<String, u64>>>;

/// The strings of a Redis server.
pub(super) struct RedisKeys {
    server: Server,
    /// Cursor of the next page; `None` after the last page.
    cursor: Option<Vec<u8>>,
    found: VecDeque<Result<Record, LineError>>,
    /// Strings of the current page that were not fetched yet, with their lengths and expiries.
    strings: VecDeque<(Vec<u8>, usize, Option<u64>)>,
    count: u64,
    skipped: SkippedTypes,
    bar: ProgressBar,
}

impl RedisKeys {
    /// Connects and logs in. The password is that of the environment variable `REDISCLI_AUTH`.
    pub(super) fn connect(url: &RedisUrl, skipped: SkippedTypes, bar: ProgressBar) -> io::Result<RedisKeys> {
        let mut server = Server::connect(&url.address)?;
        if let Ok(password) = std::env::var("REDISCLI_AUTH") {
            let login = ["AUTH"].into_iter().chain(url.user.as_deref()).chain([password.as_str()]);
            server.call(login)?;
        }
        // Without this, a missing password would be noticed only after the import has begun.
        server.call(["PING"])?;
        if url.database != 0 {
            server.call(["SELECT", &url.database.to_string()])?;
        }
        let cursor = Some(b"0".to_vec());
        Ok(RedisKeys { server, cursor, found: VecDeque::new(), strings: VecDeque::new(), count: 0, skipped, bar })
    }

    /// Lists the next page of keys, and sorts them by type.
    fn page(&mut self, cursor: &[u8]) -> io::Result<()> {
        let page = self.server.call([b"SCAN".as_slice(), cursor, b"COUNT", PAGE_KEYS.as_bytes()])?;
        let Value::Array(parts) = page else { return Err(unexpected("SCAN")) };
        let Ok([Value::Bytes(next), Value::Array(keys)]) = <[Value; 2]>::try_from(parts) else {
            return Err(unexpected("SCAN"));
        };
        self.cursor = (next != b"0").then_some(next);
        let mut strings = Vec::new();
        let keys =
            keys.into_iter().map(|key| if let Value::Bytes(key) = key { Ok(key) } else { Err(unexpected("SCAN")) });
        let keys = keys.collect::<io::Result<Vec<_>>>()?;
        for (key, kind) in self.server.call_each(keys, &["TYPE"])? {
            match kind {
                Value::Bytes(kind) if kind == b"string" => strings.push(key),
                // The key was deleted meanwhile.
                Value::Bytes(kind) if kind == b"none" => {}
                Value::Bytes(kind) => {
                    let kind = String::from_utf8_lossy(&kind).into_owned();
                    *self.skipped.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default() += 1;
                }
                Value::Integer(_) | Value::Nil | Value::Error(_) | Value::Array(_) => return Err(unexpected("TYPE")),
            }
        }
        let lengths = self.server.call_each(strings.clone(), &["STRLEN"])?;
        let expiries = self.server.call_each(strings, &["PTTL"])?;
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        for ((key, length), (_, left_ms)) in lengths.into_iter().zip(expiries) {
            match (length, left_ms) {
                (Value::Integer(length), Value::Integer(left_ms)) => {
                    let expires_ms = u64::try_from(left_ms).ok().map(|left_ms| now_ms.saturating_add(left_ms));
                    self.strings.push_back((key, usize::try_from(length).unwrap_or(0), expires_ms));
                }
                // The key has another type now.
                (Value::Error(why), _) if why.starts_with("WRONGTYPE") => {}
                (Value::Error(why), _) | (_, Value::Error(why)) => return Err(io::Error::other(why)),
                _ => return Err(unexpected("STRLEN")),
            }
        }
        Ok(())
    }

    /// Fetches the next values of the current page.
    fn fetch(&mut self) -> io::Result<()> {
        let mut keys = Vec::new();
        let mut expiries = Vec::new();
        let mut bytes = 0;
        while let Some((key, length, expires_ms)) = self.strings.pop_front() {
            self.count += 1;
            if key.len() > KEY_BYTES_MAX || length > VALUE_BYTES_MAX {
                let what = format!("{}: the key or its value of {length} bytes is too long", show(&key));
                self.found.push_back(Err(LineError { line: self.count, what }));
                continue;
            }
            bytes += length;
            keys.push(key);
            expiries.push((self.count, expires_ms));
            if bytes >= VALUES_BYTES_MAX {
                break;
            }
        }
        for ((key, value), (line, expires_ms)) in self.server.call_each(keys, &["GET"])?.into_iter().zip(expiries) {
            match value {
                Value::Bytes(value) => {
                    self.bar.inc((key.len() + value.len()) as u64);
                    let key = Bytes::from(key);
                    let value = Bytes::from(value);
                    self.found.push_back(Ok(Record { line, key, value, expires_ms }));
                }
                // The key was deleted meanwhile, or has another type now.
                Value::Nil => {}
                Value::Error(why) if why.starts_with("WRONGTYPE") => {}
                Value::Error(why) => return Err(io::Error::other(why)),
                Value::Integer(_) | Value::Array(_) => return Err(unexpected("GET")),
            }
        }
        Ok(())
    }
}

impl Iterator for RedisKeys {
    type Item = Line;

    fn next(&mut self) -> Option<Line> {
        loop {
            if let Some(found) = self.found.pop_front() {
                return Some(Ok(found));
            }
            let step = if self.strings.is_empty() {
                let cursor = self.cursor.take()?;
                self.page(&cursor)
            } else {
                self.fetch()
            };
            if let Err(error) = step {
                self.strings.clear();
                self.cursor = None;
                return Some(Err(error));
            }
        }
    }
}

/// A reply of the server, in RESP2.
#[derive(Clone, Eq, PartialEq, Debug)]
enum Value {
    Bytes(Vec<u8>),
    Integer(i64),
    Nil,
    Error(String),
    Array(Vec<Value>),
}

/// A connection to a Redis server.
struct Server(BufReader<TcpStream>);

impl Server {
    fn connect(address: &str) -> io::Result<Server> {
        let mut last = io::Error::other("the name has no address");
        for socket in address.to_socket_addrs()? {
            match TcpStream::connect_timeout(&socket, TIMEOUT) {
                Ok(stream) => {
                    stream.set_read_timeout(Some(TIMEOUT))?;
                    stream.set_write_timeout(Some(TIMEOUT))?;
                    stream.set_nodelay(true)?;
                    return Ok(Server(BufReader::with_capacity(64 << 10, stream)));
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Runs a command. An error reply is an error.
    fn call<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> io::Result<Value> {
        let mut request = Vec::new();
        encode(&mut request, arguments);
        self.0.get_mut().write_all(&request)?;
        let reply = self.reply(0)?;
        if let Value::Error(text) = reply { Err(io::Error::other(text)) } else { Ok(reply) }
    }

    /// Runs a command for each key. The replies to a batch of requests are read before the next
    /// batch is sent, so that neither side waits for the other to read.
    fn call_each(&mut self, keys: Vec<Vec<u8>>, command: &[&str]) -> io::Result<Vec<(Vec<u8>, Value)>> {
        const BATCH_KEYS: usize = 500;
        let mut replies = Vec::with_capacity(keys.len());
        let mut keys = keys.into_iter().peekable();
        while keys.peek().is_some() {
            let batch: Vec<_> = keys.by_ref().take(BATCH_KEYS).collect();
            let mut requests = Vec::new();
            for key in &batch {
                encode(&mut requests, command.iter().map(|word| word.as_bytes()).chain([key.as_slice()]));
            }
            self.0.get_mut().write_all(&requests)?;
            for key in batch {
                replies.push((key, self.reply(0)?));
            }
        }
        Ok(replies)
    }

    fn reply(&mut self, depth: u32) -> io::Result<Value> {
        let malformed = || io::Error::new(io::ErrorKind::InvalidData, "the server does not speak the Redis protocol");
        let mut line = Vec::new();
        self.0.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
        if line.is_empty() {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the server has closed the connection"));
        }
        let line = line.strip_suffix(b"\r\n").ok_or_else(malformed)?;
        let (kind, text) = line.split_first().ok_or_else(malformed)?;
        let number = || std::str::from_utf8(text).ok().and_then(|text| text.parse::<i64>().ok()).ok_or_else(malformed);
        match kind {
            b'+' => Ok(Value::Bytes(text.to_vec())),
            b'-' => Ok(Value::Error(String::from_utf8_lossy(text).into_owned())),
            b':' => Ok(Value::Integer(number()?)),
            b'$' | b'*' if number()? == -1 => Ok(Value::Nil),
            b'$' => {
                let length = u64::try_from(number()?).map_err(|_| malformed())?;
                // Memory grows with what arrives, and not with what is announced.
                let mut bytes = Vec::new();
                self.0.by_ref().take(length.saturating_add(2)).read_to_end(&mut bytes)?;
                let is_whole = bytes.len() as u64 == length.saturating_add(2) && bytes.ends_with(b"\r\n");
                bytes.truncate(bytes.len().saturating_sub(2));
                if is_whole { Ok(Value::Bytes(bytes)) } else { Err(malformed()) }
            }
            b'*' if depth < 2 && (0..=ELEMENTS_MAX).contains(&number()?) => {
                (0..number()?).map(|_| self.reply(depth + 1)).collect::<io::Result<_>>().map(Value::Array)
            }
            _ => Err(malformed()),
        }
    }
}

/// Adds a command to the request.
fn encode<A: AsRef<[u8]>>(request: &mut Vec<u8>, arguments: impl IntoIterator<Item = A>) {
    let arguments: Vec<A> = arguments.into_iter().collect();
    request.extend_from_slice(format!("*{}\r\n", arguments.len()).as_bytes());
    for argument in &arguments {
        let argument = argument.as_ref();
        request.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
        request.extend_from_slice(argument);
        request.extend_from_slice(b"\r\n");
    }
}

fn unexpected(command: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the server's reply to {command} has an unexpected type"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_default_port_and_never_a_password() {
        let parse = |text: &str| text.parse::<RedisUrl>();
        let url = |address: &str, user: Option<&str>, database| {
            Ok(RedisUrl { address: address.to_owned(), user: user.map(str::to_owned), database })
        };
        assert_eq!(parse("redis://db"), url("db:6379", None, 0));
        assert_eq!(parse("redis://ana@10.0.0.7:7000/3"), url("10.0.0.7:7000", Some("ana"), 3));
        assert_eq!(parse("redis://[::1]"), url("[::1]:6379", None, 0));
        assert!(parse("redis://ana:secret@db").expect_err("a password").contains("REDISCLI_AUTH"));
        for wrong in ["db:6379", "redis://", "rediss://db", "redis://db/x"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
