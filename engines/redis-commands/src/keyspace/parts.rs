//! The further records of a value that does not fit into the record of its key.
//!
//! Their keys begin with a number that the value gets with its first part, so renaming a key moves
//! one record, and deleting it only queues that number as garbage. It has 8 bytes, big-endian. Then
//! comes a byte: 0 for parts that are numbered themselves, followed by their number (7 bytes,
//! big-endian), and any other for those that a type names.
//!
//! A numbered part that is longer than a record is split into *pieces* of [`PIECE_BYTES`], which
//! are records with consecutive numbers. Whatever refers to the part holds the number of the first
//! piece in its low 48 bits, and the count of further pieces above them. That count is 0 for every
//! part of the layout `redis/1`. Sweeps and copies treat pieces like any other records.

use std::cmp::Ordering;
use std::ops::{Range, RangeInclusive};

use outboard_sdk::store::Records;
use outboard_sdk::{Pair, ReadAccess, Store, View};

use super::layout::{DatabaseTables, RECORD_BYTES_MAX, prefixed, report_second_layout, report_third_layout};
use super::sweep;
use crate::compare::compare;
use outboard_lua::codec::{Reader, put_number};

/// Identifies the parts of a value.
#[derive(Copy, Clone, Eq, PartialEq, Debug, Default)]
pub(crate) struct Owner {
    /// Unique in its database; 0 until the first part is written.
    pub(crate) number: u64,
    /// How many numbered parts it has had.
    pub(crate) numbered: u64,
}

impl Owner {
    #[inline(always)]
    pub(super) fn encode(self, out: &mut Vec<u8>) {
        put_number(out, self.number);
        put_number(out, self.numbered);
    }

    #[inline(always)]
    pub(super) fn decode(reader: &mut Reader<'_>) -> Owner {
        Owner { number: reader.number(), numbered: reader.number() }
    }
}

/// Length of the owner's number in the key of a part, in bytes.
pub(crate) const OWNER_BYTES: usize = 8;

pub(super) fn part_key(owner: u64, name: &[u8]) -> Vec<u8> {
    prefixed(owner.to_be_bytes(), name)
}

fn numbered_key(owner: u64, number: u64) -> [u8; 16] {
    // No number reaches 2^56, so its first byte is 0.
    (u128::from(owner) << 64 | u128::from(number)).to_be_bytes()
}

/// Length of each piece of a part but the last, in bytes.
const PIECE_BYTES: usize = 1 << 20;
/// The bits of a part's number that identify its first piece.
const NUMBER_BITS: u32 = 48;

/// The numbers of the records of a numbered part.
fn pieces(number: u64) -> RangeInclusive<u64> {
    let first = number & ((1 << NUMBER_BITS) - 1);
    first..=first + (number >> NUMBER_BITS)
}

#[inline(always)]
pub(super) fn is_split(number: u64) -> bool {
    number >> NUMBER_BITS != 0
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

    pub(crate) fn view(&self) -> View<'a> {
        self.view
    }

    /// The time of the command, in milliseconds since 1970.
    pub(crate) fn now_ms(&self) -> u64 {
        self.view.now_ms()
    }

    /// Identifies these parts for [`PartsMut::read_other`].
    pub(crate) fn owner(&self) -> Owner {
        Owner { number: self.owner, numbered: 0 }
    }

    #[inline(always)]
    pub(crate) fn numbered(&self, number: u64) -> Vec<u8> {
        if is_split(number) { self.numbered_after(b"", number) } else { self.piece(number) }
    }

    /// Returns a prefix, followed by a numbered part.
    pub(crate) fn numbered_after(&self, prefix: &[u8], number: u64) -> Vec<u8> {
        let (first, last) = pieces(number).into_inner();
        let end = self.piece(last);
        let mut bytes = Vec::with_capacity(prefix.len() + (last - first) as usize * PIECE_BYTES + end.len());
        bytes.extend_from_slice(prefix);
        (first..last).for_each(|number| bytes.extend_from_slice(&self.piece(number)));
        bytes.extend_from_slice(&end);
        bytes
    }

    /// The length of a numbered part in bytes. It reads none of them.
    pub(crate) fn numbered_len(&self, number: u64) -> u64 {
        let (first, last) = pieces(number).into_inner();
        (last - first) * PIECE_BYTES as u64 + self.len_of(&last.to_be_bytes())
    }

    /// The length of the part with this name in bytes, or 0. It reads none of them.
    pub(crate) fn len_of(&self, name: &[u8]) -> u64 {
        self.view.head(self.table, &part_key(self.owner, name)).map_or(0, |head| head.value_len() as u64)
    }

    /// Compares a numbered part with some bytes. It reads no piece after the first difference.
    pub(crate) fn compare_numbered(&self, number: u64, mut other: &[u8]) -> Ordering {
        let (first, last) = pieces(number).into_inner();
        for number in first..last {
            let (start, rest) = other.split_at(other.len().min(PIECE_BYTES));
            let order = compare(&self.piece(number), start);
            if order.is_ne() {
                return order;
            }
            other = rest;
        }
        compare(&self.piece(last), other)
    }

    fn piece(&self, number: u64) -> Vec<u8> {
        self.view.get(self.table, &numbered_key(self.owner, number)).expect("a numbered part exists while it is used")
    }

    /// Returns the numbers and bytes of the records in a range, from its start or its end. It may
    /// stop early if they are long.
    pub(super) fn scan_numbered(&self, numbers: Range<u64>, reverse: bool) -> Vec<(u64, Vec<u8>)> {
        let [start, end] = [numbers.start, numbers.end].map(|number| numbered_key(self.owner, number));
        let scan = if reverse { View::scan_reverse } else { View::scan };
        let records = scan(&self.view, self.table, &start, Some(&end), (numbers.end - numbers.start) as u32);
        let number = |key: &[u8]| u64::from_be_bytes(Reader(&key[OWNER_BYTES..]).array());
        records.into_iter().map(|(key, value)| (number(&key), value)).collect()
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<Vec<u8>> {
        self.view.get(self.table, &part_key(self.owner, name))
    }

    /// Iterates over the names and values of the parts with `start <= name < end`.
    pub(crate) fn range(&self, start: &[u8], end: &[u8]) -> impl Iterator<Item = Pair> + use<'a> {
        let records = self.view.pages(self.table, &part_key(self.owner, start), Some(&part_key(self.owner, end)));
        without_owner(records)
    }

    /// Like [`Parts::range`], beginning with the last part.
    pub(crate) fn range_reverse(&self, start: &[u8], end: &[u8]) -> impl Iterator<Item = Pair> + use<'a> {
        let [start, end] = [start, end].map(|name| part_key(self.owner, name));
        without_owner(self.view.pages_reverse(self.table, &start, Some(&end)))
    }

    /// Iterates over all records from a name on, including the numbered ones.
    pub(crate) fn all_from(&self, start: &[u8]) -> impl Iterator<Item = Pair> + use<'a> {
        without_owner(self.view.pages(self.table, &part_key(self.owner, start), Some(&part_key(self.owner + 1, b""))))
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

    /// Reads the parts of another value of the database, or those that this one has abandoned.
    pub(crate) fn read_other(&self, owner: Owner) -> Parts<'_> {
        Parts { owner: owner.number, ..self.read() }
    }

    /// Leaves all parts behind, and returns their owner. They can be read until the value is saved,
    /// which queues them as garbage. They must be those of the value's stored record.
    pub(crate) fn abandon(&mut self) -> Owner {
        std::mem::take(self.owner)
    }

    /// Copies numbered parts of an abandoned owner, before any new one is added. They keep their
    /// numbers, so whatever refers to them stays valid.
    pub(crate) fn adopt(&mut self, from: Owner, numbers: &[u64]) {
        assert_eq!(self.owner.numbered, 0, "no number is in use");
        self.owner.numbered = from.numbered;
        for number in numbers.iter().copied().flat_map(pieces) {
            self.put_numbered(number, &self.read_other(from).piece(number));
        }
    }

    /// Stores a new numbered part of any length, and returns its number.
    pub(crate) fn add_numbered(&mut self, value: &[u8]) -> u64 {
        if value.len() > RECORD_BYTES_MAX {
            return self.add_pieces(value);
        }
        self.owner.numbered += 1;
        self.put_numbered(self.owner.numbered, value);
        self.owner.numbered
    }

    /// Reports that the value gets a form which only the layout `redis/2` has.
    pub(crate) fn report_second_layout(&mut self) {
        report_second_layout(self.store);
    }

    /// The same for the layout `redis/3`.
    pub(crate) fn report_third_layout(&mut self) {
        report_third_layout(self.store);
    }

    /// Stores a new numbered part in the form that only the layout `redis/2` has.
    #[cold]
    pub(crate) fn add_pieces(&mut self, value: &[u8]) -> u64 {
        self.report_second_layout();
        sweep::make_room(self.store, value.len());
        let first = self.owner.numbered + 1;
        value.chunks(PIECE_BYTES).for_each(|piece| _ = self.add_numbered(piece));
        first | (self.owner.numbered - first) << NUMBER_BITS
    }

    /// Replaces a numbered part. The old and the new one must each fit into one record.
    pub(crate) fn put_numbered(&mut self, number: u64, value: &[u8]) {
        let key = numbered_key(self.number(), number);
        self.store.put(self.table, &key, value);
    }

    pub(crate) fn remove_numbered(&mut self, number: u64) {
        pieces(number).for_each(|number| self.store.remove(self.table, &numbered_key(self.owner.number, number)));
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
