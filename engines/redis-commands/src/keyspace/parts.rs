//! The further records of a value that does not fit into the record of its key.
//!
//! Their keys begin with a number that the value gets with its first part, so renaming a key moves
//! one record, and deleting it only queues that number as garbage. It has 8 bytes, big-endian. Then
//! comes a byte: 0 for parts that are numbered themselves, followed by their number (7 bytes,
//! big-endian), and any other for those that a type names.

use outboard_sdk::store::Records;
use outboard_sdk::{Pair, ReadAccess, Store, View};

use super::layout::DatabaseTables;
use super::sweep;
use crate::codec::{Reader, put_number};

/// Identifies the parts of a value.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) struct Owner {
    /// Unique in its database; 0 until the first part is written.
    pub(crate) number: u64,
    /// How many numbered parts it has had.
    pub(crate) numbered: u64,
}

impl Owner {
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        put_number(out, self.number);
        put_number(out, self.numbered);
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Owner {
        Owner { number: reader.number(), numbered: reader.number() }
    }
}

/// Length of the owner's number in the key of a part, in bytes.
pub(crate) const OWNER_BYTES: usize = 8;

pub(super) fn part_key(owner: u64, name: &[u8]) -> Vec<u8> {
    [&owner.to_be_bytes(), name].concat()
}

fn numbered_key(owner: u64, number: u64) -> [u8; 16] {
    // No number reaches 2^56, so its first byte is 0.
    (u128::from(owner) << 64 | u128::from(number)).to_be_bytes()
}

/// Reads the parts of one value.
#[derive(Copy, Clone)]
pub(crate) struct Parts<'a> {
    view: View<'a>,
    table: u32,
    owner: u64,
}

impl<'a> Parts<'a> {
    /// The parts of a value in the selected database.
    pub(crate) fn new(view: View<'a>, owner: Owner) -> Parts<'a> {
        Parts { view, table: DatabaseTables::of(view.context().database).parts, owner: owner.number }
    }

    pub(crate) fn numbered(&self, number: u64) -> Vec<u8> {
        self.view.get(self.table, &numbered_key(self.owner, number)).expect("a numbered part exists while it is used")
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        self.view.get(self.table, &part_key(self.owner, name))
    }

    /// Iterates over the names and values of the parts with `start <= name < end`.
    pub(crate) fn range(&self, start: &[u8], end: &[u8]) -> impl Iterator<Item = Pair> + use<'a> {
        let records = self.view.pages(self.table, &part_key(self.owner, start), Some(&part_key(self.owner, end)));
        without_owner(records)
    }

    /// Iterates over all parts, including the numbered ones.
    pub(crate) fn all(&self) -> impl Iterator<Item = Pair> + use<'a> {
        without_owner(self.view.prefixed(self.table, &part_key(self.owner, b"")))
    }
}

fn without_owner(records: Records<'_>) -> impl Iterator<Item = Pair> {
    records.map(|(mut key, value)| {
        key.drain(..OWNER_BYTES);
        (key, value)
    })
}

/// Changes the parts of one value. The caller saves the owner afterwards.
pub(crate) struct PartsMut<'a, 's> {
    store: &'a mut Store<'s>,
    table: u32,
    owner: &'a mut Owner,
}

impl<'a, 's> PartsMut<'a, 's> {
    pub(super) fn new(store: &'a mut Store<'s>, owner: &'a mut Owner) -> PartsMut<'a, 's> {
        let table = DatabaseTables::of(store.context().database).parts;
        PartsMut { store, table, owner }
    }

    pub(crate) fn read(&self) -> Parts<'_> {
        Parts { view: self.store.view(), table: self.table, owner: self.owner.number }
    }

    /// Stores a new numbered part, and returns its number.
    pub(crate) fn add_numbered(&mut self, value: &[u8]) -> u64 {
        self.owner.numbered += 1;
        self.put_numbered(self.owner.numbered, value);
        self.owner.numbered
    }

    pub(crate) fn put_numbered(&mut self, number: u64, value: &[u8]) {
        let key = numbered_key(self.number(), number);
        self.store.put(self.table, &key, value);
    }

    pub(crate) fn remove_numbered(&mut self, number: u64) {
        self.store.remove(self.table, &numbered_key(self.owner.number, number));
    }

    /// Stores a part under a name, whose first byte is 0 only for the copy of a numbered part.
    pub(crate) fn put(&mut self, name: &[u8], value: &[u8]) {
        let key = part_key(self.number(), name);
        self.store.put(self.table, &key, value);
    }

    /// Removes a part that exists.
    pub(crate) fn remove(&mut self, name: &[u8]) {
        self.store.remove(self.table, &part_key(self.owner.number, name));
    }

    fn number(&mut self) -> u64 {
        if self.owner.number == 0 {
            self.owner.number = sweep::new_owner(self.store);
        }
        self.owner.number
    }
}
