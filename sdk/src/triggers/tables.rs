//! The tables of a function in `derives`. The function can only add to them, and commands can only
//! read them.

use std::marker::PhantomData;

use super::derive::{Contribution, Output};
use super::derived::Slot;
use crate::engine::Layout;
use crate::error::{Error, Result};
use crate::rows::{Encoding, ExactKey, Field, INDEX_TABLES, Range, Row, Rows, Schema, Select, Stored, type_hash};
use crate::rows::{KEY_BYTES_MAX, encoded_key};
use crate::store::ReadAccess;

/// A table in `derives`: [`Rows`] or [`Sums`]. It exists once for each database, or for each named
/// watch, and has what the function has contributed for each matching key.
///
/// A command cannot write to it:
///
/// ```compile_fail,E0599
/// # use outboard_sdk::triggers::DerivedTable;
/// # use outboard_sdk::{Result, Row, Rows, Store};
/// # #[derive(Row)]
/// # struct User { #[key] id: u64 }
/// fn add(store: &mut Store, users: DerivedTable<Rows<User>>) -> Result<()> {
///     users.current(store)?.put(store, &User { id: 1 })
/// }
/// ```
pub struct DerivedTable<T> {
    slot: Slot,
    table: PhantomData<fn() -> T>,
}

impl<T: Contributed> DerivedTable<T> {
    #[doc(hidden)]
    pub const fn declared(layout: Layout, trigger: usize, position: u32) -> DerivedTable<T> {
        DerivedTable { slot: Slot::new(layout, trigger, position), table: PhantomData }
    }

    /// For a command: returns the table of the selected database, if it is up to date.
    ///
    /// During a rebuild, the error is `TRYAGAIN`. If a command with `read, waits` returns that error,
    /// its client first waits up to 4 seconds for the rebuild.
    ///
    /// Triggers run after a command, so this fails once the command has written a watched key. It
    /// also fails inside a trigger.
    pub fn current(&self, store: &impl ReadAccess) -> Result<T::Readable> {
        self.slot.current(store).map(T::readable)
    }

    /// Like [`DerivedTable::current`], for a named watch of the selected database.
    pub fn current_of(&self, store: &impl ReadAccess, watch: impl AsRef<[u8]>) -> Result<T::Readable> {
        self.slot.current_of(store, watch.as_ref()).map(T::readable)
    }

    /// The position of the table in the block of the function that has this output.
    #[track_caller]
    fn position(&self, out: &Output) -> u16 {
        self.slot.position_in(out.trigger) as u16
    }
}

impl<R: Row> DerivedTable<Rows<R>> {
    /// For the function: contributes a row. The write is rejected with `EXISTS` if another key has
    /// a row with the same key, or with the same value in a unique index.
    #[track_caller]
    pub fn put(&self, out: &mut Output, row: &R) {
        let position = self.position(out);
        let Stored { key, value, entries } = match Stored::of(row) {
            Ok(stored) => stored,
            Err(error) => return out.fail(error),
        };
        let entries = entries.into_iter().flatten().map(|entry| ((position + INDEX_TABLES as u16, entry), key.clone()));
        for (place, value) in entries.chain([((position, key.clone()), value)]) {
            let new = Contribution::Record(value);
            if *out.contributions.entry(place).or_insert_with(|| new.clone()) != new {
                let name = R::SCHEMA.name;
                out.fail(format!("EXISTS the key derives two of {name} with the same key or unique value").into());
            }
        }
    }
}

impl<K: Field> DerivedTable<Sums<K>> {
    /// For the function: contributes an amount to the sum with this key.
    #[track_caller]
    pub fn add(&self, out: &mut Output, key: impl ExactKey<(K, ())>, amount: i64) {
        let place = (self.position(out), encoded_key(&key));
        if place.1.len() > KEY_BYTES_MAX {
            return out.fail(Error::constant("ERR the key of a sum is too long: it has less than 64 KiB"));
        }
        let Contribution::Amount(sum) = out.contributions.entry(place).or_insert(Contribution::Amount(0)) else {
            unreachable!("a table of sums has only amounts");
        };
        match sum.checked_add(amount) {
            Some(more) => *sum = more,
            None => out.fail(Error::constant("ERR the amounts of one key would exceed 64 bits")),
        }
    }
}

/// The types that a table in `derives` can have.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be derived from keys",
    label = "expected `Rows<YourStruct>` or `Sums<Key>`"
)]
pub trait Contributed {
    /// What a command gets.
    type Readable;
    /// Changes with the type of the records.
    #[doc(hidden)]
    const HASH: u64;

    #[doc(hidden)]
    fn readable(number: u32) -> Self::Readable;
}

impl<R: Row> Contributed for Rows<R> {
    type Readable = ReadOnlyRows<R>;
    const HASH: u64 = R::SCHEMA.hash as u64;

    fn readable(number: u32) -> ReadOnlyRows<R> {
        ReadOnlyRows(Rows { number, rows: PhantomData })
    }
}

impl<K: Field> Contributed for Sums<K> {
    type Readable = Sums<K>;
    const HASH: u64 = type_hash("sums", &[K::HASH]);

    fn readable(number: u32) -> Sums<K> {
        Sums(Rows { number, rows: PhantomData })
    }
}

/// Derived rows, as a command gets them. It has the methods of [`Rows`] that read, also those of the
/// indexes.
pub struct ReadOnlyRows<R>(Rows<R>);

impl<R: Row> ReadOnlyRows<R> {
    /// See [`Rows::get`].
    pub fn get(&self, store: &impl ReadAccess, key: impl ExactKey<R::Key>) -> Option<R> {
        self.0.get(store, key)
    }

    /// See [`Rows::range`].
    pub fn range<'a, M>(&self, store: &'a impl ReadAccess, selection: impl Select<R::Key, M>) -> Range<'a, R, R::Key> {
        self.0.range(store, selection)
    }

    #[doc(hidden)]
    pub fn index_range<'a, K, M>(
        &self,
        store: &'a impl ReadAccess,
        position: u8,
        selection: impl Select<K, M>,
    ) -> Range<'a, R, K> {
        self.0.index_range(store, position, selection)
    }

    #[doc(hidden)]
    pub fn index_get<K>(&self, store: &impl ReadAccess, position: u8, value: impl ExactKey<K>) -> Option<R> {
        self.0.index_get(store, position, value)
    }
}

/// A derived table of sums, in the order of their keys. It has no sums that are 0.
///
/// The amounts are integers, because a sum of floating-point numbers depends on their order.
pub struct Sums<K>(Rows<Sum<K>>);

impl<K: Field> Sums<K> {
    /// Returns the sum with this key, which is 0 if no key has contributed to it.
    pub fn get(&self, store: &impl ReadAccess, key: impl ExactKey<(K, ())>) -> i64 {
        self.0.get(store, key).map_or(0, |sum| sum.total)
    }

    /// Iterates over the sums, like [`Rows::range`].
    pub fn range<'a, M>(
        &self,
        store: &'a impl ReadAccess,
        selection: impl Select<(K, ()), M>,
    ) -> Range<'a, Sum<K>, (K, ())> {
        self.0.range(store, selection)
    }
}

/// An entry of [`Sums`].
#[derive(Clone, Eq, PartialEq, Debug)]
pub struct Sum<K> {
    /// The key to which the amounts were added.
    pub key: K,
    /// Their sum.
    pub total: i64,
}

/// Precedes each total, like the hash of a row's type.
const SUM_HASH: u32 = type_hash("sum", &[]) as u32;

pub(super) fn encode_total(total: i64) -> Vec<u8> {
    [&SUM_HASH.to_le_bytes()[..], &total.to_le_bytes()].concat()
}

pub(super) fn decode_total(value: &[u8]) -> i64 {
    i64::from_le_bytes(*value.last_chunk().expect("the SDK has written this sum"))
}

impl<K: Field> Row for Sum<K> {
    type Key = (K, ());
    const SCHEMA: Schema = Schema { name: "Sum", key: "key", hash: SUM_HASH, indexes: &[] };

    fn write_key(&self, out: &mut Vec<u8>) {
        self.key.write(out, Encoding::Sorted);
    }

    fn write_value(&self, out: &mut Vec<u8>) {
        self.total.write(out, Encoding::Compact);
    }

    fn write_index(&self, _: u8, _: &mut Vec<u8>) -> bool {
        false
    }

    fn read(key: &mut &[u8], value: &mut &[u8]) -> Option<Sum<K>> {
        Some(Sum { key: K::read(key, Encoding::Sorted)?, total: i64::read(value, Encoding::Compact)? })
    }
}
