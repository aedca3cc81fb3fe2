//! The piece of a value that the triggers of its type depend on.

use outboard_sdk::rows::{Encoding, Field};
use outboard_sdk::{ReadAccess, Result, triggers};

use super::{KeyType, KeyValue};

/// A value with an *outline*: a piece that seldom changes, such as the labels of a time series. See
/// [`KeyType::with_outline`].
pub trait Outlined: KeyValue {
    /// The type of that piece.
    type Outline: Field + Clone;

    /// Returns the piece.
    fn outline(&self) -> &Self::Outline;
}

impl<T: Outlined> KeyType<T> {
    /// Spares the triggers with this `key_type` the writes that leave the outline as it is.
    ///
    /// So that their tables cannot become stale, those in `derives` can then read a key only with
    /// [`KeyType::outline`].
    pub const fn with_outline(self) -> KeyType<T> {
        KeyType { encode_outline: Some(encode::<T>), ..self }
    }

    /// Returns the outline of a key.
    pub fn outline(&self, store: &impl ReadAccess, key: &(impl AsRef<[u8]> + ?Sized)) -> Result<Option<T::Outline>> {
        Ok(self.read_whole(store, key.as_ref())?.map(|(value, _)| value.outline().clone()))
    }
}

fn encode<T: Outlined>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    value.outline().write(&mut bytes, Encoding::Compact);
    bytes
}

impl<T: KeyValue> KeyType<T> {
    /// The encoded outline of a value, if the type has one.
    pub(super) fn encoded_outline(&self, value: &T) -> Option<Vec<u8>> {
        self.encode_outline.map(|encode| encode(value))
    }

    /// Fails in a trigger that would miss changes of what it is about to read.
    pub(super) fn check_reader(&self) -> Result<()> {
        if self.encode_outline.is_none() || !triggers::derives_from_type() {
            return Ok(());
        }
        let advice = "read it with `outline`, or watch keys by their names";
        Err(format!("ERR a trigger of the type {} hears only of changes of the outline; {advice}", self.name).into())
    }
}
