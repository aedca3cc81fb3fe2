//! A key that a command reads and then changes.

use outboard_sdk::Result;

use super::{KeyType, KeyValue, PartsMut};
use crate::keyspace::{Database, Slot};

/// A key that [`KeyType::edit`] has opened. Nothing is stored until [`Entry::save`].
pub struct Entry<'a, T: KeyValue> {
    /// The value, or `None` if the key does not exist.
    pub value: Option<T>,
    /// Its parts.
    pub parts: PartsMut<'a>,
    pub(super) key_type: KeyType<T>,
    /// Its record lacks the value.
    pub(super) slot: Slot<'a>,
    /// The encoded outline of the stored value.
    pub(super) outline: Option<Vec<u8>>,
}

impl<T: KeyValue> Entry<'_, T> {
    /// Stores the value and the changed parts, keeps the expiry, and reports the event.
    ///
    /// Without a value, it deletes the key with all its parts and also reports `del`. If the key
    /// did not exist either, nothing happens.
    pub fn save(self, event: &str) -> Result<()> {
        let Entry { value, parts: PartsMut { mut store, changes, .. }, key_type, mut slot, outline } = self;
        let mut database = Database::resume(&mut store);
        if let Some(value) = value {
            let parts = Some(changes.into_iter().collect());
            return key_type.write(&mut database, &mut slot, (&value, parts), outline, event);
        }
        if database.remove(&mut slot).is_some() {
            database.notify(event, slot.key);
            database.notify("del", slot.key);
        }
        Ok(())
    }
}
