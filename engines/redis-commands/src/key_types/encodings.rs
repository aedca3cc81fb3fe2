//! The encodings that a key type reads.

use outboard_sdk::{Error, Result};

use super::{KeyValue, Raw};

/// An encoding that a [`KeyType`](super::KeyType) still reads.
pub struct OldEncoding<T> {
    pub(super) encoding: u32,
    /// The hash of its fields before and after they were renamed.
    pub(super) hashes: [u32; 2],
    pub(super) notation: Option<fn(&mut String)>,
    convert: fn(Raw) -> Option<T>,
    /// Tells whether a stored value comes back from its conversion.
    pub(super) comes_back: Option<fn(Raw) -> bool>,
    /// Encodes a value of the current encoding in this one.
    pub(super) convert_back: Option<fn(T) -> Vec<u8>>,
}

impl<T> Copy for OldEncoding<T> {}

impl<T> Clone for OldEncoding<T> {
    fn clone(&self) -> OldEncoding<T> {
        *self
    }
}

impl<T> OldEncoding<T> {
    /// Declares that the values with this encoding are `Old`, which `From` converts. Nothing checks
    /// that conversion, and a rollback cannot undo it, so an upgrade warns. [`OldEncoding::checked`]
    /// avoids that.
    pub const fn new<Old: KeyValue + Into<T>>(encoding: u32) -> OldEncoding<T> {
        OldEncoding {
            encoding,
            hashes: [Old::FIRST_HASH as u32, Old::HASH as u32],
            notation: Old::NOTATION,
            convert: |bytes| Old::decode(bytes).map(Old::into),
            comes_back: None,
            convert_back: None,
        }
    }

    /// Like [`OldEncoding::new`], with `From` in both directions. Reading a key fails unless its value
    /// comes back from a conversion there and back, so no command sees or stores a damaged value.
    /// A rollback converts values back with the second `From`.
    pub const fn checked<Old: KeyValue + Into<T> + From<T>>(encoding: u32) -> OldEncoding<T> {
        let comes_back =
            |bytes| Old::decode(bytes).is_none_or(|old| old.encode().into_owned() == *Old::from(old.into()).encode());
        let convert_back = |value| Old::from(value).encode().into_owned();
        OldEncoding {
            comes_back: Some(comes_back),
            convert_back: Some(convert_back),
            ..OldEncoding::new::<Old>(encoding)
        }
    }

    /// Reads a value of the type with this name.
    pub(super) fn decode(self, name: &str, bytes: Raw) -> Result<T> {
        if self.comes_back.is_some_and(|comes_back| !comes_back(bytes.clone())) {
            return Err(Error::new(format!(
                "ERR the conversion from encoding {} would damage this {name}; correct its `From`, or roll back",
                self.encoding
            )));
        }
        (self.convert)(bytes).ok_or_else(|| format!("ERR the value is not a valid {name}").into())
    }
}

impl OldEncoding<Raw> {
    /// Declares an old format of bytes. The function returns `None` if they are not valid.
    pub const fn raw(encoding: u32, convert: fn(Raw) -> Option<Raw>) -> OldEncoding<Raw> {
        OldEncoding { convert, ..OldEncoding::new::<Raw>(encoding) }
    }
}
