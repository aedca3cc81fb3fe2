//! A minimal Redis client that sends any bytes, well-formed or not, and parses replies.

use crate::{TEST_TIMEOUT, command};
use outboard_test_support::Value;
use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

/// A connection to a Redis server.
#[derive(Debug)]
pub struct Redis {
    stream: BufReader<TcpStream>,
}

/// A reply. Most types of RESP3 become those of RESP2.
#[derive(Clone, Eq, PartialEq, Debug)]
pub enum Reply {
    /// `+`
    Simple(String),
    /// `-`
    Error(String),
    /// `:`
    Integer(i64),
    /// `$`
    Bulk(Vec<u8>),
    /// `$-1` or `*-1`
    Nil,
    /// `*`
    Array(Vec<Reply>),
    /// `>`
    Push(Vec<Reply>),
}

impl Redis {
    /// Connects to a server.
    pub fn connect(to: SocketAddr) -> io::Result<Redis> {
        Redis::over(TcpStream::connect(to)?)
    }

    /// Uses a socket that is connected to a server.
    pub fn over(stream: TcpStream) -> io::Result<Redis> {
        stream.set_nodelay(true)?;
        // A server that hangs fails the test.
        stream.set_read_timeout(Some(TEST_TIMEOUT))?;
        stream.set_write_timeout(Some(TEST_TIMEOUT))?;
        Ok(Redis { stream: BufReader::new(stream) })
    }

    /// Sends a command and returns its reply.
    #[track_caller]
    pub fn call<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> Reply {
        self.try_call(arguments).unwrap_or_else(|error| panic!("the server did not reply: {error}"))
    }

    /// Like [`Redis::call`], but returns an error if the connection is lost.
    pub fn try_call<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> io::Result<Reply> {
        self.send(&command(arguments))?;
        self.reply()
    }

    /// Sends raw bytes.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.get_mut().write_all(bytes)
    }

    /// Reads the next reply.
    pub fn reply(&mut self) -> io::Result<Reply> {
        Reply::from_value(self.value()?)
    }

    /// Reads the next reply as it was encoded.
    pub fn value(&mut self) -> io::Result<Value> {
        Value::read(&mut self.stream)?.ok_or(io::ErrorKind::UnexpectedEof.into())
    }

    /// Reads until the server closes the connection. Bytes in transit may be lost when it does.
    pub fn rest(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self.stream.read_to_end(&mut bytes) {
            Ok(_) => bytes,
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => bytes,
            Err(error) => panic!("the connection was not closed: {error}"),
        }
    }

    /// Returns the underlying socket, for operations that normal clients do not use.
    pub fn socket(&self) -> &TcpStream {
        self.stream.get_ref()
    }
}

impl Reply {
    fn from_value(value: Value) -> io::Result<Reply> {
        let all = |values: Vec<Value>| values.into_iter().map(Reply::from_value).collect::<io::Result<_>>();
        match value {
            Value::Line('+', text) => Ok(Reply::Simple(text)),
            Value::Line('-', text) => Ok(Reply::Error(text)),
            Value::Line(':', text) => text.parse().map(Reply::Integer).map_err(|_| malformed(&text)),
            Value::Line('$' | '*', text) if text == "-1" => Ok(Reply::Nil),
            Value::Line('_', _) => Ok(Reply::Nil),
            Value::Line(sign, text) => Err(malformed(&format!("{sign}{text}"))),
            Value::Bulk(bytes) => Ok(Reply::Bulk(bytes)),
            Value::Many('>', values) => all(values).map(Reply::Push),
            Value::Many(_, values) => all(values).map(Reply::Array),
        }
    }

    /// Returns the reply `+OK`.
    pub fn ok() -> Reply {
        Reply::Simple("OK".to_owned())
    }

    /// Returns a bulk string.
    pub fn bulk(bytes: impl AsRef<[u8]>) -> Reply {
        Reply::Bulk(bytes.as_ref().to_owned())
    }

    /// Returns whether the reply is an error.
    pub fn is_error(&self) -> bool {
        matches!(self, Reply::Error(_))
    }

    /// Returns whether the reply is an error with this prefix.
    pub fn is_error_of(&self, prefix: &str) -> bool {
        matches!(self, Reply::Error(text) if text.split(' ').next() == Some(prefix))
    }
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("malformed reply: {what:?}"))
}
