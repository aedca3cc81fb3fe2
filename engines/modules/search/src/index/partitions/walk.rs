//! Goes through the partitions of a level, roughly from the nearest to the farthest.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use outboard_sdk::View;

use super::super::Vectors;
use super::stored::Top;
use crate::number::sorting_bits;
use crate::vector::cells::Gauge;

/// For this many partitions that are taken from a level, one more is read on the level above.
const TAKEN_PER_PARENT: usize = 4;

pub(crate) struct Walk<'a> {
    view: View<'a>,
    vectors: Vectors,
    gauge: &'a Gauge,
    /// How many partitions of each level are read before the first is taken from the level below.
    breadth: usize,
    levels: Vec<Level>,
}

#[derive(Default)]
struct Level {
    /// The members of the partitions that were read on the level above, by their estimated distances.
    known: BinaryHeap<Reverse<(u64, u64)>>,
    taken: usize,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(view: View<'a>, vectors: Vectors, top: Top, gauge: &'a Gauge, breadth: usize) -> Walk<'a> {
        let mut levels: Vec<Level> = (0..=top.level).map(|_| Level::default()).collect();
        levels[usize::from(top.level)].known.push(Reverse((0, top.root)));
        Walk { view, vectors, gauge, breadth, levels }
    }

    /// Returns the number of a partition. In the end, each one has been returned once.
    pub(crate) fn next(&mut self, level: u8) -> Option<u64> {
        let (at, mut members) = (usize::from(level), Vec::new());
        while let [own, above, ..] = &self.levels[at..]
            && (own.known.is_empty() || above.taken < self.breadth + own.taken / TAKEN_PER_PARENT)
            && let Some(parent) = self.next(level + 1)
        {
            let parent = self.vectors.partition(self.view, parent);
            self.gauge.scan(&parent.centroid, &parent.cells, 0.0, f64::INFINITY, &mut members);
            let ranked = members.drain(..).map(|(number, square)| Reverse((sorting_bits(square), number)));
            self.levels[at].known.extend(ranked);
        }
        let Reverse((_, number)) = self.levels[at].known.pop()?;
        self.levels[at].taken += 1;
        Some(number)
    }
}
