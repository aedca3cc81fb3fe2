//! A blocking connection to a Redis server.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use bytes::Bytes;

/// Maximum length of a line that is not data, in bytes.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// Maximum number of elements of an array. SCAN can return a little more than it was asked for.
const ELEMENTS_MAX: i64 = 1 << 20;
/// Maximum time without any data from the server.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of arrays around a value. The fields of an entry in XINFO STREAM have three.
const DEPTH_MAX: u32 = 3;

/// A reply of the server, in RESP2.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) enum Value {
    Bytes(Bytes),
    Integer(i64),
    Nil,
    Error(String),
    Array(Vec<Value>),
}

impl Value {
    pub(super) fn into_bytes(self) -> Option<Bytes> {
        if let Value::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    pub(super) fn into_array(self) -> Option<Vec<Value>> {
        if let Value::Array(values) = self { Some(values) } else { None }
    }

    pub(super) fn into_tuple<const N: usize>(self) -> Option<[Value; N]> {
        self.into_array()?.try_into().ok()
    }

    pub(super) fn into_words(self) -> Option<Vec<Bytes>> {
        self.into_array()?.into_iter().map(Value::into_bytes).collect()
    }

    /// Returns an integer that is not negative.
    pub(super) fn to_number(&self) -> Option<u64> {
        if let Value::Integer(number) = self { u64::try_from(*number).ok() } else { None }
    }

    /// Returns a string, or the digits of a number.
    pub(super) fn to_word(&self) -> Option<Bytes> {
        if let Value::Bytes(bytes) = self { Some(bytes.clone()) } else { Some(self.to_number()?.to_string().into()) }
    }

    /// Looks up a name in an array of names and values.
    pub(super) fn field(&self, name: &str) -> Option<&Value> {
        let Value::Array(values) = self else { return None };
        let mut pairs = values.as_chunks().0.iter();
        pairs.find(|[other, _]| matches!(other, Value::Bytes(other) if other == name)).map(|[_, value]| value)
    }
}

/// A connection to a Redis server.
pub(super) struct Server(BufReader<TcpStream>);

impl Server {
    pub(super) fn connect(address: &str) -> io::Result<Server> {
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
    pub(super) fn call<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> io::Result<Value> {
        self.send(arguments)?;
        let reply = self.receive()?;
        if let Value::Error(text) = reply { Err(io::Error::other(text)) } else { Ok(reply) }
    }

    /// Sends a command without waiting for its reply.
    pub(super) fn send<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> io::Result<()> {
        let mut request = Vec::new();
        encode(&mut request, arguments);
        self.0.get_mut().write_all(&request)
    }

    /// Reads the reply to the oldest command that has none yet.
    pub(super) fn receive(&mut self) -> io::Result<Value> {
        self.reply(0)
    }

    /// Runs a command for each key. The replies to a batch of requests are read before the next
    /// batch is sent, so that neither side waits for the other to read.
    pub(super) fn call_each(&mut self, keys: Vec<Bytes>, command: &str) -> io::Result<Vec<(Bytes, Value)>> {
        const BATCH_KEYS: usize = 500;
        let mut replies = Vec::with_capacity(keys.len());
        let mut keys = keys.into_iter().peekable();
        while keys.peek().is_some() {
            let batch: Vec<_> = keys.by_ref().take(BATCH_KEYS).collect();
            let mut requests = Vec::new();
            for key in &batch {
                encode(&mut requests, [command.as_bytes(), key]);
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
            b'+' => Ok(Value::Bytes(Bytes::copy_from_slice(text))),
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
                if is_whole { Ok(Value::Bytes(bytes.into())) } else { Err(malformed()) }
            }
            b'*' if depth < DEPTH_MAX && (0..=ELEMENTS_MAX).contains(&number()?) => {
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

pub(super) fn unexpected(subject: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the server's reply for {subject} has an unexpected type"))
}
