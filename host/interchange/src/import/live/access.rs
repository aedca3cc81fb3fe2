//! Opens connections to the servers of a Redis, and words their errors.

use std::io::{self, ErrorKind};
use std::time::Duration;

use super::server::{Server, Value};
use super::tls::Tls;
use super::url::{Address, RedisUrl};
use crate::import::error::{ImportError, Obstacle, Stage};

/// How to reach the servers of a Redis.
pub(super) struct Access {
    pub(super) url: RedisUrl,
    pub(super) tls: Option<Tls>,
    pub(super) timeout: Duration,
}

impl Access {
    /// Connects and logs in. The password is that of the environment variable `REDISCLI_AUTH`.
    pub(super) fn connect(&self, address: &Address) -> io::Result<Server> {
        self.connect_within(address, self.timeout)
    }

    /// Like [`Access::connect`], with another time for which the server may be silent.
    pub(super) fn connect_within(&self, address: &Address, timeout: Duration) -> io::Result<Server> {
        let mut server = Server::connect(address, self.tls.as_ref(), timeout)?;
        if let Some(password) = std::env::var("REDISCLI_AUTH").ok().filter(|password| !password.is_empty()) {
            server.call(["AUTH"].into_iter().chain(self.url.user.as_deref()).chain([password.as_str()]))?;
        }
        // Without this, a missing password would be noticed only after the import has begun.
        match server.ask(["PING"])? {
            // A user who may only read is logged in, but may not send this command.
            Value::Error(why) if !why.starts_with("NOPERM") => Err(io::Error::other(why)),
            Value::Error(_) | Value::Bytes(_) | Value::Integer(_) | Value::Nil | Value::Array(_) | Value::TooLong => {
                Ok(server)
            }
        }
    }

    pub(super) fn describe(&self, error: &io::Error) -> String {
        if [ErrorKind::WouldBlock, ErrorKind::TimedOut].contains(&error.kind()) {
            format!("the server has not answered for {:.2} s", self.timeout.as_secs_f64())
        } else if error.kind() == ErrorKind::UnexpectedEof {
            "the server has closed the connection".to_owned()
        } else {
            error.to_string()
        }
    }

    fn failure_at(&self, stage: Stage, error: &io::Error) -> ImportError {
        ImportError::Redis { url: self.url.to_string(), stage, reason: self.describe(error) }
    }

    pub(super) fn failure(&self, error: &io::Error) -> ImportError {
        self.failure_at(Stage::Read, error)
    }

    pub(super) fn obstacle(&self, obstacle: Obstacle) -> ImportError {
        ImportError::Follow { url: self.url.to_string(), obstacle }
    }

    pub(super) fn unreachable(&self, error: &io::Error) -> ImportError {
        let stage = match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::InvalidCertificate(_)) => Stage::Certificate,
            Some(_) => Stage::Handshake,
            None => Stage::Connect,
        };
        self.failure_at(stage, error)
    }
}
