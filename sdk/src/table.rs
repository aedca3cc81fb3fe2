//! Tables whose values have a type.

use std::hint::black_box;
use std::marker::PhantomData;
use std::panic::Location;

use crate::error::{Error, Result};
use crate::marks::TableMark;
use crate::store::{ReadAccess, Store};

pub use crate::deprecated::Packed;

/// A table of the engine whose values all have the type `T`. The table's number and the type are
/// part of the engine's layout, and an upgrade checks them if `tables` in [`engine!`](crate::engine!)
/// declares it. Its keys are bytes: [`Rows`](crate::Rows) has typed keys and indexes.
#[repr(C)]
pub struct Table<T> {
    pub(crate) number: u32,
    /// `get`, `put` and `delete` keep it in the component with `black_box`.
    mark: TableMark,
    values: PhantomData<fn() -> T>,
}

impl<T: TableValue> Table<T> {
    /// Returns the table with this number, without declaring it, as a conversion needs it for an
    /// old layout. The tables that commands use belong into `tables` of [`engine!`](crate::engine!):
    /// `outboard engine build` warns about others, and refuses them if their number is declared.
    #[track_caller]
    pub const fn new(number: u32) -> Table<T> {
        Table { number, mark: TableMark::undeclared(Location::caller()), values: PhantomData }
    }

    #[doc(hidden)]
    pub const fn declared(number: u32) -> Table<T> {
        Table { number, mark: TableMark::DECLARED, values: PhantomData }
    }

    /// The number of the table.
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// Returns the value of `key`. Returns an error if the stored bytes are not a valid `T`.
    pub fn get(&self, store: &impl ReadAccess, key: &[u8]) -> Result<Option<T>> {
        store.view().get(black_box(self).number, key).map(|bytes| self.unpack(bytes)).transpose()
    }

    /// Decodes the value of a record of this table. Returns an error if it is not a valid `T`.
    // No reference to the table may remain, because that would keep its mark.
    #[inline(always)]
    pub fn unpack(&self, bytes: Vec<u8>) -> Result<T> {
        let number = self.number;
        T::unpack(bytes).ok_or_else(|| wrong_type(number))
    }

    /// Sets `key` to `value`.
    pub fn put(&self, store: &mut Store<'_>, key: &[u8], value: &T) {
        store.put(black_box(self).number, key, &value.pack());
    }

    /// Removes `key`. Returns true if it existed.
    pub fn delete(&self, store: &mut Store<'_>, key: &[u8]) -> bool {
        store.delete(black_box(self).number, key)
    }
}

fn wrong_type(table: u32) -> Error {
    Error::new(format!("ERR a record of table {table} does not have the expected type"))
}

/// A type that can be stored in a [`Table`].
pub trait TableValue: Sized {
    /// The name of the type in the description of a table.
    #[doc(hidden)]
    const DESCRIBED_AS: &'static str = "custom";

    /// Encodes the value. Equal values must have equal bytes.
    fn pack(&self) -> Vec<u8>;
    /// Decodes a value. Returns `None` if the bytes are not valid for this type.
    fn unpack(bytes: Vec<u8>) -> Option<Self>;
}

macro_rules! packed_number {
    ($($type:ty),*) => {$(
        impl TableValue for $type {
            const DESCRIBED_AS: &'static str = stringify!($type);

            fn pack(&self) -> Vec<u8> {
                self.to_le_bytes().to_vec()
            }
            fn unpack(bytes: Vec<u8>) -> Option<$type> {
                bytes.try_into().ok().map(<$type>::from_le_bytes)
            }
        }
    )*};
}
packed_number!(i64, u64, u32, f64);

impl TableValue for Vec<u8> {
    const DESCRIBED_AS: &'static str = "bytes";

    fn pack(&self) -> Vec<u8> {
        self.clone()
    }
    fn unpack(bytes: Vec<u8>) -> Option<Vec<u8>> {
        Some(bytes)
    }
}

impl TableValue for String {
    const DESCRIBED_AS: &'static str = "string";

    fn pack(&self) -> Vec<u8> {
        self.as_bytes().to_vec()
    }
    fn unpack(bytes: Vec<u8>) -> Option<String> {
        String::from_utf8(bytes).ok()
    }
}

impl TableValue for () {
    const DESCRIBED_AS: &'static str = "unit";

    fn pack(&self) -> Vec<u8> {
        Vec::new()
    }
    fn unpack(bytes: Vec<u8>) -> Option<()> {
        bytes.is_empty().then_some(())
    }
}
