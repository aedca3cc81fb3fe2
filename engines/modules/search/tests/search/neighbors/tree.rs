//! Reads the stored partitions of an engine's only VECTOR field, and checks their invariants.

use outboard_sdk::testing::TestEngine;
use outboard_sdk::{Map, Set};

use crate::stored::own_records;

#[derive(Default)]
pub(super) struct Tree {
    /// The level of the root.
    pub(super) height: u8,
    /// The numbers of the partitions with documents.
    pub(super) leaves: Set<u64>,
    pub(super) points: usize,
    pub(super) strays: usize,
    pub(super) has_two_centers: bool,
    pub(super) is_converting: bool,
}

fn big_endian(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

pub(super) fn read(engine: &TestEngine, dimensions: usize) -> Tree {
    let (mut tree, mut root) = (Tree::default(), None);
    let (mut partitions, mut homes) = (Map::<u64, Vec<u8>>::new(), Map::new());
    for (_, key, value) in own_records(engine).filter(|(table, ..)| *table >= 2_000) {
        match key {
            [8, 0x80, ..] => tree.strays += value.len(),
            [10, _, _, 1] => tree.has_two_centers = true,
            // A tally ends with two optional ids.
            [12, ..] => tree.is_converting = value[24..].starts_with(&[0, 1]),
            [13, ..] => {
                (root, tree.height) = (Some(u64::from_le_bytes(*value.first_chunk().expect("a root"))), value[8])
            }
            [14, _, _, number @ .., _] => partitions.entry(big_endian(number)).or_default().extend(value),
            [15, _, _, level, member @ ..] => _ = homes.insert((*level, big_endian(member)), big_endian(value)),
            _ => {}
        }
    }
    let (centroid_bytes, cell_bytes) = (4 * dimensions.next_multiple_of(16), 20 + dimensions.next_multiple_of(128) / 8);
    let mut unread = Vec::from_iter(root.map(|root| (tree.height, root)));
    while let Some((level, number)) = unread.pop() {
        let bytes = partitions.remove(&number).expect("a partition that only one cell names");
        let cells = bytes[centroid_bytes..bytes.len() - 1].chunks(cell_bytes);
        let fewest = if level > 0 && Some(number) == root { 2 } else { 1 };
        assert!((fewest..=128).contains(&cells.len()), "partition {number} has {} members", cells.len());
        for member in cells.map(|cell| u64::from_le_bytes(*cell.first_chunk().expect("a number"))) {
            assert_eq!(homes.remove(&(level, member)), Some(number), "the home of {member} on level {level}");
            if level > 0 {
                unread.push((level - 1, member));
            } else {
                tree.points += 1;
                tree.leaves.insert(number);
            }
        }
    }
    assert!(partitions.is_empty() && homes.is_empty(), "left over: {:?}, {homes:?}", partitions.keys());
    tree
}
