//! Reads a hash of a server on which fields can expire. No command returns values together with
//! expiries, so each page takes three: HSCAN for the fields, HPEXPIRETIME, and HMGET. Only the
//! fields are held meanwhile, and the values are passed on while they arrive.

use std::io;

use super::collections::COUNT;
use super::server::{Head, Server, Value, unexpected};
use crate::import::collector::{Collector, ELEMENT_BYTES_MAX, TooLong, word};
use crate::import::sink::weight;
use bytes::Bytes;

/// Maximum memory for the fields of a page while other keys are read too, in bytes.
const PAGE_BYTES_MAX: usize = 128 << 10;

/// Whether a server tells the expiries of fields.
#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum FieldExpiries {
    Told,
    /// It has the command, but the user may not run it.
    Denied,
    /// It lacks the command.
    Unknown,
}

/// Asks a server with the key of one of its hashes.
pub(super) fn field_expiries(server: &mut Server, key: &[u8]) -> io::Result<FieldExpiries> {
    let reply = server.ask([b"HPEXPIRETIME".as_slice(), key, b"FIELDS", b"1", b""])?;
    Ok(match &reply {
        _ if reply.denial().is_some() => FieldExpiries::Denied,
        Value::Error(why) if why.starts_with("WRONGTYPE") => FieldExpiries::Told,
        Value::Array(_) => FieldExpiries::Told,
        Value::Error(_) | Value::Bytes(_) | Value::Integer(_) | Value::Nil | Value::TooLong => FieldExpiries::Unknown,
    })
}

/// How far a hash has been read.
pub(super) struct Pages {
    /// Where the next page begins; `None` after the last one.
    cursor: Option<Bytes>,
    /// The number of fields that HSCAN asks for.
    count: u64,
    is_alone: bool,
    fields: Vec<Bytes>,
    /// The replies of HPEXPIRETIME for the fields.
    times: Vec<Value>,
}

impl Pages {
    pub(super) fn new() -> Pages {
        Pages { cursor: Some("0".into()), count: COUNT, is_alone: false, fields: Vec::new(), times: Vec::new() }
    }

    /// Whether its fields are so long that no other key may be read at the same time.
    pub(super) fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// The next command, or `None` if there is nothing more to read.
    pub(super) fn request(&self, key: Bytes) -> Option<Vec<Bytes>> {
        let start = if self.fields.is_empty() {
            vec!["HSCAN".into(), key, self.cursor.clone()?, "COUNT".into(), word(self.count), "NOVALUES".into()]
        } else if self.times.is_empty() {
            vec!["HPEXPIRETIME".into(), key, "FIELDS".into(), word(self.fields.len())]
        } else {
            vec!["HMGET".into(), key]
        };
        Some([&start[..], &self.fields].concat())
    }

    /// Reads the rest of the reply to the last request. Returns `None` if it is of no use.
    pub(super) fn advance(
        mut self,
        head: &Head,
        server: &mut Server,
        key: &mut Collector,
    ) -> io::Result<Option<Pages>> {
        match *head {
            Head::Array(2) if self.fields.is_empty() => return self.read_fields(server),
            Head::Array(length) if length == 0 || length != self.fields.len() as u64 => return Err(unexpected("hash")),
            Head::Array(length) if self.times.is_empty() => {
                for _ in 0..length {
                    let time @ Value::Integer(_) = server.receive()? else { return Err(unexpected("HPEXPIRETIME")) };
                    self.times.push(time);
                }
            }
            Head::Array(_) => {
                for (field, time) in self.fields.drain(..).zip(self.times.drain(..)) {
                    match server.receive()? {
                        // The field has expired or was deleted meanwhile.
                        Value::Nil => {}
                        Value::Bytes(_) if time == Value::Integer(-2) => {}
                        Value::Bytes(value) => key.push_field(Ok(field), Ok(value), time.to_number()),
                        Value::TooLong => key.push_field(Ok(field), Err(TooLong), None),
                        Value::Integer(_) | Value::Error(_) | Value::Array(_) => return Err(unexpected("HMGET")),
                    }
                }
            }
            Head::Whole(_) => return Err(unexpected("hash")),
        }
        Ok(Some(self))
    }

    /// Reads a reply of HSCAN. If its fields take too much memory, it asks again for fewer.
    fn read_fields(mut self, server: &mut Server) -> io::Result<Option<Pages>> {
        let bytes_max = if self.is_alone { ELEMENT_BYTES_MAX } else { PAGE_BYTES_MAX };
        let (cursor, mut bytes, mut is_valid) = (server.word()?, 0, true);
        for _ in 0..server.array()? {
            let field = server.word()?.ok();
            is_valid &= field.is_some();
            bytes += weight(&field);
            self.fields.extend(field.filter(|_| bytes <= bytes_max));
        }
        let (Ok(cursor), true) = (cursor, is_valid) else { return Ok(None) };
        if bytes <= bytes_max {
            return Ok(Some(Pages { cursor: (cursor != "0").then_some(cursor), ..self }));
        }
        let count = (self.count * PAGE_BYTES_MAX as u64 / bytes as u64).max(1);
        Ok((self.count > 1).then(|| Pages { count, is_alone: true, fields: Vec::new(), ..self }))
    }
}
