//! Encoding and decoding of all messages: a version byte, then postcard. [`Blob`] holds borrowed
//! bytes.

use bytes::Bytes;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, Visitor};
use serde::ser::{Serialize, Serializer};
use std::fmt;
use std::sync::Arc;

/// The protocol version: the first byte of every message between nodes and clients. Stored data has
/// its own versions.
pub const VERSION: u8 = 4;

/// The version of the program `outboard`, which a test compares with that of its package. The
/// libraries have a version of their own.
pub const PROGRAM_VERSION: &str = "0.6.0";

/// This program's version, protocol and highest format level: `0.6.0 (protocol 4, format level 8)`.
pub fn version_text() -> String {
    format!("{PROGRAM_VERSION} (protocol {VERSION}, format level {})", crate::FORMAT_LEVEL)
}

/// Why a message could not be decoded.
#[derive(Clone, Eq, PartialEq, Debug, thiserror::Error)]
pub enum CodecError {
    /// The message has no bytes.
    #[error("the message is empty")]
    Empty,
    /// The sender uses another protocol version.
    #[error(
        "outboard {program} received a message of protocol {0}: upgrade the side with the older protocol",
        program = version_text()
    )]
    Version(u8),
    /// The message is damaged, truncated or of another type.
    #[error("the message is malformed: {0}")]
    Malformed(String),
    /// There are extra bytes after the message.
    #[error("there are {0} unexpected bytes after the message")]
    Trailing(usize),
}

/// Appends the protocol version and the message to `out`.
pub(crate) fn encode_into<T: Serialize>(message: &T, out: Vec<u8>) -> Vec<u8> {
    encode_version(VERSION, message, out)
}

/// Appends a version byte and the message to `out`.
pub(crate) fn encode_version<T: Serialize>(version: u8, message: &T, mut out: Vec<u8>) -> Vec<u8> {
    out.push(version);
    postcard::to_extend(message, out).expect("postcard supports every message type")
}

/// Encodes a version byte and the message into shared memory, without another copy.
pub(crate) fn encode_shared<T: Serialize>(version: u8, message: &T) -> Arc<[u8]> {
    let size = postcard::ser_flavors::Size::default();
    let size = postcard::serialize_with_flavor(message, size).expect("postcard supports every message type");
    let mut bytes: Arc<[u8]> = std::iter::repeat_n(0, 1 + size).collect();
    let (first, body) =
        Arc::get_mut(&mut bytes).and_then(<[u8]>::split_first_mut).expect("the buffer is not shared yet");
    *first = version;
    postcard::to_slice(message, body).expect("the buffer has the computed size");
    bytes
}

/// Encodes the message in parts. `long` contains long byte strings of the message, in order of
/// their occurrence; they are not copied. `room` is the estimated size of the others, in bytes.
pub(crate) fn encode_in_parts<T: Serialize>(message: &T, room: usize, long: Vec<Bytes>) -> Parts {
    if long.is_empty() {
        return Parts::from(Bytes::from(encode_into(message, Vec::with_capacity(room))));
    }
    let mut buffer = Vec::with_capacity(64);
    buffer.push(VERSION);
    let collector = Collector { buffer, parts: Vec::with_capacity(2 * long.len() + 1), long: long.into_iter() };
    postcard::serialize_with_flavor(message, collector).expect("postcard supports every message type")
}

/// Length from which a byte string in a message is sent without being copied, in bytes.
pub(crate) const LONG_BYTES_MIN: usize = 16 << 10;

/// An encoded message in one or several parts, so that its long byte strings need not be copied.
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Parts {
    /// The first part.
    pub first: Bytes,
    /// The other parts, in order.
    pub rest: Vec<Bytes>,
}

impl Parts {
    /// The total length of the message, in bytes.
    pub fn bytes(&self) -> usize {
        self.first.len() + self.rest.iter().map(Bytes::len).sum::<usize>()
    }

    /// The whole message in one buffer.
    pub fn join(self) -> Bytes {
        if self.rest.is_empty() { self.first } else { [&[self.first][..], &self.rest].concat().concat().into() }
    }
}

impl From<Bytes> for Parts {
    fn from(first: Bytes) -> Parts {
        Parts { first, rest: Vec::new() }
    }
}

/// A postcard serializer that splits a message at its long byte strings.
struct Collector {
    buffer: Vec<u8>,
    parts: Vec<Bytes>,
    long: std::vec::IntoIter<Bytes>,
}

impl postcard::ser_flavors::Flavor for Collector {
    type Output = Parts;

    fn try_extend(&mut self, data: &[u8]) -> postcard::Result<()> {
        let next = self.long.as_slice().first();
        if next.is_some_and(|next| std::ptr::eq(next.as_ptr(), data.as_ptr()) && next.len() == data.len()) {
            self.parts.push(std::mem::take(&mut self.buffer).into());
            self.parts.extend(self.long.next());
        } else {
            self.buffer.extend_from_slice(data);
        }
        Ok(())
    }

    fn try_push(&mut self, data: u8) -> postcard::Result<()> {
        self.buffer.push(data);
        Ok(())
    }

    fn finalize(mut self) -> postcard::Result<Parts> {
        if !self.buffer.is_empty() {
            self.parts.push(self.buffer.into());
        }
        let mut parts = self.parts.into_iter();
        Ok(Parts { first: parts.next().unwrap_or_default(), rest: parts.collect() })
    }
}

/// Encodes the message into a new buffer.
pub(crate) fn encode<T: Serialize>(message: &T) -> Vec<u8> {
    encode_into(message, Vec::with_capacity(64))
}

/// Decodes a message that may borrow from `bytes`.
pub(crate) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, CodecError> {
    let (version, body) = bytes.split_first().ok_or(CodecError::Empty)?;
    if *version != VERSION {
        return Err(CodecError::Version(*version));
    }
    decode_body(body)
}

/// Decodes what follows the version byte.
pub(crate) fn decode_body<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, CodecError> {
    let (message, rest) = postcard::take_from_bytes(body).map_err(|e| CodecError::Malformed(e.to_string()))?;
    if rest.is_empty() { Ok(message) } else { Err(CodecError::Trailing(rest.len())) }
}

/// Decodes a message that borrows nothing.
pub(crate) fn decode_owned<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    decode(bytes)
}

/// Returns a part of a message as owned bytes. A long part is not copied: it shares the message's
/// memory and keeps it alive.
pub(crate) fn keep(message: &Bytes, part: &[u8]) -> Bytes {
    if part.len() >= SHARED_BYTES_MIN { message.slice_ref(part) } else { Bytes::copy_from_slice(part) }
}

/// Length from which a part shares the message's memory, in bytes. A shorter part is copied, so
/// that it does not keep alive a buffer that it shares with other messages.
const SHARED_BYTES_MIN: usize = 64 << 10;

/// Borrowed bytes that are encoded as one byte string. serde would encode a slice element by
/// element.
#[derive(Copy, Clone, Eq, PartialEq, Ord, PartialOrd, Hash)]
pub struct Blob<'a>(pub &'a [u8]);

impl AsRef<[u8]> for Blob<'_> {
    fn as_ref(&self) -> &[u8] {
        self.0
    }
}

impl Serialize for Blob<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Blob<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Borrowed;
        impl<'de> Visitor<'de> for Borrowed {
            type Value = Blob<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }
            fn visit_borrowed_bytes<E>(self, bytes: &'de [u8]) -> Result<Blob<'de>, E> {
                Ok(Blob(bytes))
            }
        }
        deserializer.deserialize_bytes(Borrowed)
    }
}

impl fmt::Debug for Blob<'_> {
    /// Shows only the length, because keys and values must not appear in logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize as Derive;

    #[derive(Debug, PartialEq, serde::Serialize, Derive)]
    struct Sample<'a> {
        number: u64,
        #[serde(borrow)]
        blobs: Vec<Blob<'a>>,
    }

    #[test]
    fn a_message_survives_the_round_trip_and_borrows() {
        let sample = Sample { number: 1 << 40, blobs: vec![Blob(b"a"), Blob(b"\0\xff")] };
        let bytes = encode(&sample);
        assert_eq!(decode::<Sample<'_>>(&bytes).expect("own bytes"), sample);
    }

    #[test]
    fn every_truncation_is_an_error() {
        let bytes = encode(&Sample { number: 300, blobs: vec![Blob(b"some bytes")] });
        for cut in 0..bytes.len() {
            assert!(decode::<Sample<'_>>(&bytes[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_foreign_version_and_trailing_bytes_are_named() {
        let mut bytes = encode(&7u64);
        bytes.push(9);
        assert_eq!(decode::<u64>(&bytes), Err(CodecError::Trailing(1)));
        bytes[0] = 9;
        assert_eq!(decode::<u64>(&bytes), Err(CodecError::Version(9)));
        assert_eq!(decode::<u64>(&[]), Err(CodecError::Empty));
    }

    #[test]
    fn an_impossible_length_is_an_error() {
        // A vector that claims to have 2^60 elements, in a message of a few bytes.
        let lie = [VERSION, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f];
        assert!(decode::<Sample<'_>>(&lie).is_err());
    }
}
