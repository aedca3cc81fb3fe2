//! The records of a tree of partitions.

use outboard_sdk::{Field, ReadAccess, Store, View};

use super::super::Vectors;
use super::super::layout::{self, HOMES, PARTITIONS, TREES};
use crate::vector::Point;
use crate::vector::cells::{member_of, residual_of};

/// The size of each row of a partition but the last, in bytes. A node caches records of up to 4 KiB.
const ROW_BYTES: usize = 4_000;

/// The top of a tree. An empty tree has no record.
#[derive(Field, Copy, Clone, PartialEq)]
pub(crate) struct Top {
    pub(super) root: u64,
    /// The level of the root.
    pub(super) level: u8,
    pub(super) last_number: u64,
}

/// Its stored form has the centroid, the cells, and a byte for the changes. That is cut into rows,
/// so that a new cell rewrites only the end. The last row is short, and may be empty.
pub(crate) struct Partition {
    pub(super) number: u64,
    pub(crate) centroid: Point,
    pub(crate) cells: Vec<u8>,
    /// How many cells were added or replaced since the centroid was computed.
    pub(super) changes: u8,
    pub(super) cell_bytes: usize,
}

impl Partition {
    pub(crate) fn len(&self) -> usize {
        self.cells.len() / self.cell_bytes
    }

    pub(super) fn members(&self) -> impl Iterator<Item = u64> {
        self.cells.chunks_exact(self.cell_bytes).map(member_of)
    }

    /// The share of a typical member's squared distance from a center that the centroid accounts for.
    pub(crate) fn explained_share(&self, center: &Point) -> f64 {
        let between = self.centroid.squared_distance(center);
        let within = residual_of(&self.cells[self.len() / 2 * self.cell_bytes..]).powi(2);
        if within == 0.0 { 1.0 } else { between / (between + within) }
    }

    pub(super) fn push(&mut self, cell: &[u8]) {
        self.cells.extend(cell);
        self.changes = self.changes.saturating_add(1);
    }

    /// The last cell takes the member's place.
    pub(super) fn remove(&mut self, member: u64) {
        let position = self.members().position(|own| own == member).expect("a member is in its home");
        let last = self.cells.len() - self.cell_bytes;
        self.cells.copy_within(last.., position * self.cell_bytes);
        self.cells.truncate(last);
    }
}

impl Vectors {
    pub(crate) fn top(self, view: &View<'_>) -> Option<Top> {
        view.get(self.table, &self.key(TREES, b"")).map(layout::decode)
    }

    pub(super) fn put_top(self, store: &mut Store<'_>, top: Option<Top>) {
        self.put_or_remove(store, &self.key(TREES, b""), top.map(|top| layout::encode_whole(&top)).as_deref());
    }

    fn row_key(self, number: u64, row: usize) -> Vec<u8> {
        self.key(PARTITIONS, &(number << 8 | row as u64).to_be_bytes())
    }

    fn rows<'a>(self, view: View<'a>, number: u64) -> impl Iterator<Item = Vec<u8>> + use<'a> {
        let mut has_ended = false;
        (0..).map_while(move |row| {
            let bytes = (!has_ended).then(|| view.get(self.table, &self.row_key(number, row)))??;
            has_ended = bytes.len() < ROW_BYTES;
            Some(bytes)
        })
    }

    pub(crate) fn partition(self, view: View<'_>, number: u64) -> Partition {
        let mut bytes = self.rows(view, number).collect::<Vec<_>>().concat();
        let changes = bytes.pop().expect("a partition has a record");
        let centroid = Point::decode(bytes.drain(..self.space.point_bytes()).as_slice());
        Partition { number, centroid, cells: bytes, changes, cell_bytes: self.space.cell_bytes() }
    }

    /// Reads only the rows that have the centroid.
    pub(super) fn centroid(self, view: View<'_>, number: u64) -> Point {
        let length = self.space.point_bytes();
        let rows: Vec<Vec<u8>> = self.rows(view, number).take(length.div_ceil(ROW_BYTES)).collect();
        Point::decode(&rows.concat()[..length])
    }

    /// Writes the rows that have changed.
    pub(super) fn put_partition(self, store: &mut Store<'_>, partition: &Partition) {
        let bytes = [&partition.centroid.encode()[..], &partition.cells, &[partition.changes]].concat();
        let rows = bytes.chunks(ROW_BYTES).chain(bytes.len().is_multiple_of(ROW_BYTES).then_some(&[][..]));
        self.replace_rows(store, partition.number, &rows.collect::<Vec<_>>());
    }

    pub(super) fn remove_partition(self, store: &mut Store<'_>, number: u64) {
        self.replace_rows(store, number, &[]);
    }

    fn replace_rows(self, store: &mut Store<'_>, number: u64, new: &[&[u8]]) {
        let old: Vec<Vec<u8>> = self.rows(store.view(), number).collect();
        for row in 0..old.len().max(new.len()) {
            let bytes = new.get(row).copied();
            if old.get(row).map(Vec::as_slice) != bytes {
                self.put_or_remove(store, &self.row_key(number, row), bytes);
            }
        }
    }

    fn home_key(self, level: u8, member: u64) -> Vec<u8> {
        self.key(HOMES, &[&[level][..], &member.to_be_bytes()].concat())
    }

    /// Returns the partition of this level that has a member.
    pub(super) fn home(self, view: &View<'_>, level: u8, member: u64) -> u64 {
        let number = view.get(self.table, &self.home_key(level, member)).and_then(|bytes| bytes.try_into().ok());
        u64::from_be_bytes(number.expect("a member has a home"))
    }

    pub(super) fn put_home(self, store: &mut Store<'_>, level: u8, member: u64, home: Option<u64>) {
        let number = home.map(u64::to_be_bytes);
        self.put_or_remove(store, &self.home_key(level, member), number.as_ref().map(<[u8; 8]>::as_slice));
    }
}
