//! Types of keys that a module defines. Such keys behave like all others: they have a TYPE, expire,
//! and can be renamed, copied and watched. `host/docs/engines/key-types.md` is the manual.
//!
//! ```
//! use outboard_sdk::{Field, Key, Result, Store, command};
//! use redis_commands::{self as redis, KeyType};
//!
//! #[derive(Field, Default)]
//! struct Mean { sum: f64, count: u32 }
//!
//! const MEAN: KeyType<Mean> = KeyType::new("mean", 1);
//!
//! outboard_sdk::engine! {
//!     name: "means", version: "0.1.0", extends: redis::ENGINE, key_types: [MEAN], commands: [observe],
//! }
//!
//! /// OBSERVE key number -- adds a number, and returns how many there are.
//! #[command(write)]
//! fn observe(store: &mut Store, key: Key, number: f64) -> Result<u64> {
//!     let Mean { sum, count } = MEAN.get(store, &key)?.unwrap_or_default();
//!     MEAN.put(store, &key, &Mean { sum: sum + number, count: count + 1 }, "observe")?;
//!     Ok(u64::from(count) + 1)
//! }
//! # fn main() {
//! # outboard_sdk::testing::run_script(&ENGINE, "OBSERVE a 2 => (integer) 1\nTYPE a => mean");
//! # }
//! ```
//!
//! Two types with the same name do not compile, even if different modules declare them:
//!
//! ```compile_fail,E0080
//! use redis_commands::{self as redis, KeyType};
//!
//! mod one {
//!     const SKETCH: super::KeyType<u64> = super::KeyType::new("sketch", 1);
//!     outboard_sdk::module! { name: "one", version: "0.1.0", extends: super::redis::ENGINE, key_types: [SKETCH] }
//! }
//! mod two {
//!     const SKETCH: super::KeyType<f64> = super::KeyType::new("sketch", 1);
//!     outboard_sdk::module! { name: "two", version: "0.1.0", extends: super::redis::ENGINE, key_types: [SKETCH] }
//! }
//! outboard_sdk::engine! {
//!     name: "both", version: "0.1.0", extends: redis::ENGINE, modules: [one::MODULE, two::MODULE],
//! }
//! # fn main() {}
//! ```

mod declared;
mod encodings;
mod entry;
pub(crate) mod orders;
mod outline;
mod parts;
pub mod rdb;
pub(crate) mod reshaping;
mod value;
mod way;

use std::borrow::Cow;

use outboard_sdk::{Error, ReadAccess, Result, Store, View};

use crate::ENGINE;
use crate::keyspace::custom::{self, Custom, Form, Write};
use crate::keyspace::{self, Database, Record, Slot};
pub use declared::Erased;
pub(crate) use declared::{AnyKeyType, declared, rdb_types};
pub use encodings::OldEncoding;
pub use entry::Entry;
pub use outline::Outlined;
pub use parts::{Parts, PartsMut};
pub use value::{KeyValue, Raw};
pub(crate) use way::Candidate;

/// A type of key whose values are `T`. An engine lists it in `key_types`.
///
/// Its functions take the store of any command, and use the selected database. They return
/// `WRONGTYPE` for a key of another type, and an error for a value that they cannot read.
pub struct KeyType<T: KeyValue> {
    name: &'static str,
    /// What it stores. A rename does not change that, so earlier versions can read all keys.
    form: Form<'static>,
    old: &'static [OldEncoding<T>],
    saving: Option<rdb::Saving<T>>,
    encode_outline: Option<fn(&T) -> Vec<u8>>,
}

impl<T: KeyValue> Copy for KeyType<T> {}

impl<T: KeyValue> Clone for KeyType<T> {
    fn clone(&self) -> KeyType<T> {
        *self
    }
}

impl<T: KeyValue> KeyType<T> {
    /// Defines a type. TYPE returns its name, which has 1 to 64 letters, digits, dashes and
    /// underscores. The encoding is a number that you raise if the format of the parts changes, or if
    /// `T` changes in more than new fields with a default, new variants, and their order.
    pub const fn new(name: &'static str, encoding: u32) -> KeyType<T> {
        let form = Form { name, encoding, hash: T::FIRST_HASH as u32 };
        assert!(
            form.is_valid(),
            "the name of a key type has 1 to 64 letters, digits, dashes and underscores, and is not that of a built-in \
             type or `module`"
        );
        KeyType { name, form, old: &[], saving: None, encode_outline: None }
    }

    /// Declares the name that the type had at first. Keys are still stored and exported under that
    /// name, so keep this call in all later versions.
    pub const fn renamed_from(self, first: &'static str) -> KeyType<T> {
        KeyType { form: KeyType::<T>::new(first, self.form.encoding).form, ..self }
    }

    /// Lets the type read keys with earlier encodings. A key gets the current one when it is next
    /// written, unless a rollback needs the earlier one. Its parts stay as they are.
    pub const fn reading(self, old: &'static [OldEncoding<T>]) -> KeyType<T> {
        let (mut rest, mut least) = (old, 0);
        while let [OldEncoding { encoding, .. }, later @ ..] = rest {
            assert!(
                least <= *encoding && *encoding < self.form.encoding,
                "list old encodings in ascending order, each once, and all below the current one"
            );
            (rest, least) = (later, *encoding + 1);
        }
        KeyType { old, ..self }
    }

    /// The name that TYPE returns.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    #[doc(hidden)]
    pub const fn names(&self) -> [&'static str; 2] {
        [self.name, self.form.name]
    }

    /// Whether a key exists. Its value is not decoded.
    pub fn exists(&self, store: &impl ReadAccess, key: &(impl AsRef<[u8]> + ?Sized)) -> Result<bool> {
        let record = keyspace::peek(&ENGINE.view(store), key.as_ref());
        record.map_or(Ok(false), |record| self.expect(&record).map(|_| true))
    }

    /// Returns the value of a key.
    pub fn get(&self, store: &impl ReadAccess, key: &(impl AsRef<[u8]> + ?Sized)) -> Result<Option<T>> {
        Ok(self.read(store, key)?.map(|(value, _)| value))
    }

    /// Returns the value of a key, and access to its parts.
    pub fn read<'a>(
        &self,
        store: &'a impl ReadAccess,
        key: &(impl AsRef<[u8]> + ?Sized),
    ) -> Result<Option<(T, Parts<'a>)>> {
        self.check_reader()?;
        self.read_whole(store, key.as_ref())
    }

    fn read_whole<'a>(&self, store: &'a impl ReadAccess, key: &[u8]) -> Result<Option<(T, Parts<'a>)>> {
        let view = ENGINE.view(store);
        let Some(mut record) = keyspace::live(&view, key) else { return Ok(None) };
        Ok(Some((self.take_value(view, &mut record)?, Parts::new(view, record.owner))))
    }

    /// Sets the value of a key, which can have 256 MiB, and reports the event. The key keeps its
    /// expiry and loses its parts.
    pub fn put(&self, store: &mut Store<'_>, key: &(impl AsRef<[u8]> + ?Sized), value: &T, event: &str) -> Result<()> {
        let mut store = ENGINE.store(store);
        let mut database = Database::open(&mut store);
        let mut slot = database.find(key.as_ref())?;
        slot.record().map(|record| self.expect(record)).transpose()?;
        let old = slot.record_mut().filter(|_| self.encode_outline.is_some());
        let outline = old.and_then(|old| self.encoded_outline(&self.take_value(database.view(), old).ok()?));
        self.write(&mut database, &mut slot, (value, None), outline, event)
    }

    /// Opens a key, which need not exist, to change its value or its parts.
    pub fn edit<'a>(&self, store: &'a mut Store<'_>, key: &'a (impl AsRef<[u8]> + ?Sized)) -> Result<Entry<'a, T>> {
        let mut store = ENGINE.store(store);
        let mut slot = Database::open(&mut store).find(key.as_ref())?;
        let value = slot.record_mut().map(|record| self.take_value(store.view(), record)).transpose()?;
        let owner = slot.record().map(|record| record.owner).unwrap_or_default();
        let outline = value.as_ref().and_then(|value| self.encoded_outline(value));
        Ok(Entry { value, parts: PartsMut::new(store, owner), key_type: *self, slot, outline })
    }

    /// Deletes a key and reports `del`. Returns whether it existed.
    pub fn delete(&self, store: &mut Store<'_>, key: &(impl AsRef<[u8]> + ?Sized)) -> Result<bool> {
        let mut store = ENGINE.store(store);
        let mut database = Database::open(&mut store);
        let mut slot = database.find_existing(key.as_ref());
        let Some(record) = slot.record() else { return Ok(false) };
        self.expect(record)?;
        database.remove(&mut slot);
        database.notify("del", slot.key);
        Ok(true)
    }

    /// Returns the body of a record, or an error if it has another type.
    fn expect<'r>(&self, record: &'r Record) -> Result<Custom<'r>> {
        let custom = (record.kind == keyspace::Kind::Custom).then(|| Custom::of(record));
        custom.filter(|custom| self.names().contains(&custom.form.name)).ok_or(Error::WRONG_TYPE)
    }

    /// Decodes the value of a record, which keeps only what precedes the value.
    fn take_value(&self, view: View<'_>, record: &mut Record) -> Result<T> {
        let custom = self.expect(record)?;
        if !self.reads(custom.form) {
            let (form, bytes) = reshaping::reshaped(view, self, custom.form, custom.value(view).into_owned().into())?;
            return self.decode(Form { name: self.name, ..form }, bytes);
        }
        let form = Form { name: self.name, ..custom.form };
        let bytes = match custom.value(view) {
            Cow::Owned(bytes) => bytes.into(),
            Cow::Borrowed(end) => {
                let length = end.len();
                Raw::end_of(record.cut_end(length), length)
            }
        };
        self.decode(form, bytes)
    }

    /// Decodes a value of this type with any encoding that it reads.
    fn decode(&self, form: Form<'_>, bytes: Raw) -> Result<T> {
        let known = self.encodings().find(|it| it.encoding == form.encoding && it.hashes.contains(&form.hash));
        known.ok_or_else(|| form.unreadable())?.decode(self.name, bytes)
    }

    /// The current encoding, and then the old ones.
    fn encodings(&self) -> impl Iterator<Item = OldEncoding<T>> {
        std::iter::once(OldEncoding::new::<T>(self.form.encoding)).chain(self.old.iter().copied())
    }

    /// Stores a value and reports the event. Without `parts` to change, the key loses all of them.
    /// `old_outline` is that of the stored value.
    fn write(
        &self,
        database: &mut Database<'_, '_>,
        slot: &mut Slot<'_>,
        (value, parts): (&T, Option<custom::PartChanges>),
        old_outline: Option<Vec<u8>>,
        event: &str,
    ) -> Result<()> {
        let name = self.name;
        let Some(declared) = declared(name) else {
            return Err(format!("ERR the engine does not declare the type {name}; add it to `key_types`").into());
        };
        if !declared.reads(self.form) {
            return Err(self.form.unreadable());
        }
        let is_seen = old_outline.is_none() || old_outline != self.encoded_outline(value);
        let (value, expires_ms) = (value.encode(), slot.record().and_then(|record| record.expires_ms));
        let (keeps_parts, parts) = (parts.is_some(), parts.unwrap_or_default());
        let had_parts = slot.record().is_some_and(|record| keeps_parts && Custom::of(record).part_bytes > 0);
        let has_parts = had_parts || parts.iter().any(|(_, new)| new.bytes.is_some());
        let candidate = Candidate { key_type: self, name: self.form.name, key: slot.key, value: &value, has_parts };
        let converted = candidate.for_other_engine(database.store)?;
        let (form, value) = converted.as_ref().map_or((self.form, &*value), |(form, value)| (*form, value));
        let new = Write { form, value: Some(value), expires_ms, keeps_parts, parts };
        // The encoding of another engine may lose a piece of the outline.
        custom::write(database, slot, new, is_seen || converted.is_some())?;
        database.notify(event, slot.key);
        Ok(())
    }
}
