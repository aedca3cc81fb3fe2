//! What the key of a module's type can hold.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;

use outboard_sdk::rows::{Encoding, Field, type_hash};
use outboard_sdk::{Reply, reply};

/// The value of a [`KeyType`](super::KeyType): any [`Field`], or [`Raw`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` can't be the value of a key",
    note = "add `#[derive(Field)]` to your own struct or enum, or use `Raw` for bytes that you encode yourself"
)]
pub trait KeyValue: Sized + 'static {
    /// Changes whenever stored values would be misread.
    const HASH: u64;

    /// The hash before any field was renamed. New values are stored with it.
    #[doc(hidden)]
    const FIRST_HASH: u64 = Self::HASH;

    /// Writes its type for the description of an engine, unless only the module knows the format.
    #[doc(hidden)]
    const NOTATION: Option<fn(&mut String)> = None;

    /// Returns the bytes to store.
    fn encode(&self) -> Cow<'_, [u8]>;

    /// Returns the value of stored bytes, or `None` if they are not valid.
    fn decode(bytes: Raw) -> Option<Self>;
}

impl<T: Field + 'static> KeyValue for T {
    const HASH: u64 = <T as Field>::HASH;
    const FIRST_HASH: u64 = <T as Field>::FIRST_HASH;
    const NOTATION: Option<fn(&mut String)> = Some(T::describe);

    fn encode(&self) -> Cow<'_, [u8]> {
        let mut bytes = Vec::with_capacity(size_of::<T>().max(64));
        self.write(&mut bytes, Encoding::Compact);
        Cow::Owned(bytes)
    }

    fn decode(bytes: Raw) -> Option<T> {
        let mut rest = &bytes[..];
        T::read(&mut rest, Encoding::Compact).filter(|_| rest.is_empty())
    }
}

/// Bytes that are stored as they are, and read without a copy. As a reply, they are a string.
///
/// Nothing can check their format, so give the type a new encoding whenever you change it.
#[derive(Clone, Default)]
pub struct Raw {
    /// It may begin with the header of a record.
    buffer: Vec<u8>,
    start: usize,
}

impl Raw {
    /// The last `length` bytes of a buffer.
    pub(super) fn end_of(buffer: Vec<u8>, length: usize) -> Raw {
        Raw { start: buffer.len() - length, buffer }
    }

    /// Returns the bytes.
    pub fn into_vec(mut self) -> Vec<u8> {
        self.buffer.drain(..self.start);
        self.buffer
    }
}

impl KeyValue for Raw {
    const HASH: u64 = type_hash("raw", &[]);

    fn encode(&self) -> Cow<'_, [u8]> {
        Cow::Borrowed(self)
    }

    fn decode(bytes: Raw) -> Option<Raw> {
        Some(bytes)
    }
}

impl Deref for Raw {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.buffer[self.start..]
    }
}

impl AsRef<[u8]> for Raw {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl From<Vec<u8>> for Raw {
    fn from(buffer: Vec<u8>) -> Raw {
        Raw { buffer, start: 0 }
    }
}

impl From<String> for Raw {
    fn from(text: String) -> Raw {
        text.into_bytes().into()
    }
}

impl fmt::Debug for Raw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.escape_ascii())
    }
}

impl Reply for Raw {
    fn write(&self, out: &mut Vec<u8>) {
        reply::write_bytes(out, self);
    }

    fn bytes_hint(&self) -> usize {
        self.len() + reply::FRAME_BYTES_MAX
    }
}
