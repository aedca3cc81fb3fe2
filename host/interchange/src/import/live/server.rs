//! A blocking connection to a Redis server. The memory for a reply is bounded, and a large reply
//! can be read element by element.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::tls::Tls;
use super::url::Address;
use crate::import::collector::{TooLong, Word, read_word};
use bytes::Bytes;

/// Maximum length of a line that is not data, in bytes.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// Maximum memory for a reply that is read whole, in bytes.
const REPLY_BYTES_MAX: u64 = 16 << 20;
/// The memory that a value takes in addition to its bytes.
const VALUE_OVERHEAD_BYTES: u64 = 128;
/// Maximum number of arrays around a value.
const DEPTH_MAX: u32 = 8;

/// A reply of the server, in RESP2.
#[derive(Clone, Eq, PartialEq, Debug)]
pub(super) enum Value {
    Bytes(Bytes),
    Integer(i64),
    Nil,
    Error(String),
    Array(Vec<Value>),
    /// A string that is too long for an argument, or the rest of a reply that is too large.
    TooLong,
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

    /// Returns an integer that is not negative.
    pub(super) fn to_number(&self) -> Option<u64> {
        if let Value::Integer(number) = self { u64::try_from(*number).ok() } else { None }
    }

    /// Returns a string, or the digits of a number.
    pub(super) fn to_word(&self) -> Option<Bytes> {
        if let Value::Bytes(bytes) = self { Some(bytes.clone()) } else { Some(self.to_number()?.to_string().into()) }
    }

    /// Returns the error with which the server says that the user lacks a right.
    pub(super) fn denial(&self) -> Option<&str> {
        if let Value::Error(why) = self { why.starts_with("NOPERM").then_some(why) } else { None }
    }

    /// Looks up a name in an array of names and values.
    pub(super) fn field(&self, name: &str) -> Option<&Value> {
        let Value::Array(values) = self else { return None };
        let mut pairs = values.as_chunks().0.iter();
        pairs.find(|[other, _]| matches!(other, Value::Bytes(other) if other == name)).map(|[_, value]| value)
    }
}

/// The user lacks a right. This is the server's error.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct Denied(pub(super) String);

trait Transport: Read + Write + Send {}

impl<T: Read + Write + Send> Transport for T {}

/// The beginning of a reply.
pub(super) enum Head {
    /// This many elements follow.
    Array(u64),
    Whole(Value),
}

/// The beginning of a reply that can be a string of any length.
pub(super) enum Long {
    /// This many bytes follow.
    String(u64),
    Other(Value),
}

/// A connection to a Redis server.
pub(super) struct Server {
    stream: BufReader<Box<dyn Transport>>,
    /// The socket below the stream, for its options.
    socket: TcpStream,
    /// The commands that leave with the next read.
    unsent: Vec<u8>,
    /// Whether a denial is the error [`Denied`] and no reply, which could pass for a damaged key.
    pub(super) is_strict: bool,
}

impl Server {
    /// Connects. `timeout` is the maximum time without any data from the server.
    pub(super) fn connect(address: &Address, tls: Option<&Tls>, timeout: Duration) -> io::Result<Server> {
        let mut last = io::Error::other("the name has no address");
        for socket in (address.host.as_str(), address.port).to_socket_addrs()? {
            match TcpStream::connect_timeout(&socket, timeout) {
                Ok(socket) => {
                    socket.set_read_timeout(Some(timeout))?;
                    socket.set_write_timeout(Some(timeout))?;
                    socket.set_nodelay(true)?;
                    let transport: Box<dyn Transport> = match tls {
                        Some(tls) => Box::new(tls.wrap(&address.host, socket.try_clone()?)?),
                        None => Box::new(socket.try_clone()?),
                    };
                    let stream = BufReader::with_capacity(64 << 10, transport);
                    return Ok(Server { stream, socket, unsent: Vec::new(), is_strict: false });
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Runs a command. An error reply is an error.
    pub(super) fn call<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> io::Result<Value> {
        let reply = self.ask(arguments)?;
        if let Value::Error(text) = reply { Err(io::Error::other(text)) } else { Ok(reply) }
    }

    /// Runs a command that the server may lack or forbid.
    pub(super) fn ask<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> io::Result<Value> {
        self.send(arguments);
        self.receive()
    }

    /// Queues a command.
    pub(super) fn send<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) {
        encode(&mut self.unsent, arguments);
    }

    /// Runs a command for each key, and returns the replies, which must be short.
    pub(super) fn call_each(&mut self, command: &str, keys: &[Bytes]) -> io::Result<Vec<Value>> {
        keys.iter().for_each(|key| self.send([command.as_bytes(), key]));
        keys.iter().map(|_| self.receive()).collect()
    }

    /// Reads the next reply, or the next element of an array that was begun.
    pub(super) fn receive(&mut self) -> io::Result<Value> {
        let mut room = REPLY_BYTES_MAX;
        self.value(0, &mut room)
    }

    /// Like [`Server::receive`], but leaves the elements of an array to further calls.
    pub(super) fn begin(&mut self) -> io::Result<Head> {
        self.flush()?;
        let head = read_head(&mut self.stream)?;
        if let Head::Whole(reply) = &head
            && let Some(why) = reply.denial().filter(|_| self.is_strict)
        {
            return Err(io::Error::other(Denied(why.to_owned())));
        }
        Ok(head)
    }

    /// Like [`Server::receive`], but leaves the bytes of a string to [`Server::read_string`].
    pub(super) fn begin_string(&mut self) -> io::Result<Long> {
        self.flush()?;
        if !self.stream.fill_buf()?.starts_with(b"$") {
            return self.receive().map(Long::Other);
        }
        match &self.line()?[1..] {
            b"-1" => Ok(Long::Other(Value::Nil)),
            digits => crate::import::digest::parse(digits).map(Long::String).ok_or_else(malformed),
        }
    }

    /// Lets a function read the string that was begun, and skips what it leaves. The outer error is
    /// that of the connection, and the inner one is about the content.
    pub(super) fn read_string(
        &mut self,
        length: u64,
        read: impl FnOnce(&mut dyn Read) -> io::Result<()>,
    ) -> io::Result<io::Result<()>> {
        let mut bytes = (&mut self.stream).take(length);
        let result = match read(&mut bytes) {
            Err(error) if !matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) => {
                return Err(error);
            }
            result => result,
        };
        io::copy(&mut bytes, &mut io::sink())?;
        let mut end = [0; 2];
        self.stream.read_exact(&mut end)?;
        if end == *b"\r\n" { Ok(result) } else { Err(malformed()) }
    }

    /// Sends the commands that are queued.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        if !self.unsent.is_empty() {
            self.stream.get_mut().write_all(&std::mem::take(&mut self.unsent))?;
            self.stream.get_mut().flush()?;
        }
        Ok(())
    }

    /// The bytes from the server, for what is not a reply.
    pub(super) fn input(&mut self) -> &mut impl BufRead {
        &mut self.stream
    }

    /// Reads a line, without its end.
    pub(super) fn line(&mut self) -> io::Result<Vec<u8>> {
        read_line(&mut self.stream)
    }

    /// Sets the time after which a read without any data fails.
    pub(super) fn set_read_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.socket.set_read_timeout(Some(timeout))
    }

    /// Begins an array that must come next, and returns its length.
    pub(super) fn array(&mut self) -> io::Result<u64> {
        match self.begin()? {
            Head::Array(length) => Ok(length),
            Head::Whole(Value::Error(text)) => Err(io::Error::other(text)),
            Head::Whole(_) => Err(unexpected("an array")),
        }
    }

    /// Reads a string that must come next.
    pub(super) fn word(&mut self) -> io::Result<Word> {
        match self.receive()? {
            Value::Bytes(bytes) => Ok(Ok(bytes)),
            Value::TooLong => Ok(Err(TooLong)),
            Value::Integer(_) | Value::Nil | Value::Error(_) | Value::Array(_) => Err(unexpected("a string")),
        }
    }

    fn value(&mut self, depth: u32, room: &mut u64) -> io::Result<Value> {
        *room = room.saturating_sub(VALUE_OVERHEAD_BYTES);
        match self.begin()? {
            Head::Whole(value) => {
                let length = if let Value::Error(text) = &value { text.len() } else { 0 };
                let length = if let Value::Bytes(bytes) = &value { bytes.len() } else { length };
                *room = room.saturating_sub(length as u64);
                Ok(value)
            }
            Head::Array(length) if depth < DEPTH_MAX => {
                let mut values = Vec::new();
                for _ in 0..length {
                    let value = self.value(depth + 1, room)?;
                    if *room > 0 {
                        values.push(value);
                    }
                }
                values.extend(((values.len() as u64) < length).then_some(Value::TooLong));
                Ok(Value::Array(values))
            }
            Head::Array(_) => Err(malformed()),
        }
    }
}

fn read_line(stream: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    stream.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    if line.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    line.truncate(line.strip_suffix(b"\r\n").ok_or_else(malformed)?.len());
    Ok(line)
}

/// Reads a value, or the beginning of an array.
pub(super) fn read_head(stream: &mut impl BufRead) -> io::Result<Head> {
    let line = read_line(stream)?;
    let (kind, text) = line.split_first().ok_or_else(malformed)?;
    let number = || std::str::from_utf8(text).ok().and_then(|text| text.parse::<i64>().ok()).ok_or_else(malformed);
    let length = || u64::try_from(number()?).map_err(|_| malformed());
    Ok(Head::Whole(match kind {
        b'+' => Value::Bytes(Bytes::copy_from_slice(text)),
        b'-' => Value::Error(String::from_utf8_lossy(text).into_owned()),
        b':' => Value::Integer(number()?),
        b'$' | b'*' if number()? == -1 => Value::Nil,
        b'*' => return length().map(Head::Array),
        b'$' => {
            let value = read_word(stream, length()?)?.map_or(Value::TooLong, Value::Bytes);
            let mut end = [0; 2];
            stream.read_exact(&mut end)?;
            if end == *b"\r\n" { value } else { return Err(malformed()) }
        }
        _ => return Err(malformed()),
    }))
}

pub(super) fn malformed() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the server does not speak the Redis protocol")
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
    io::Error::new(io::ErrorKind::InvalidData, format!("the server's reply for {subject} has an unexpected form"))
}
