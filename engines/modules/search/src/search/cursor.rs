//! Sets of ids that are read in rising order, and that can skip ahead.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::rc::Rc;

use crate::index::List;

#[derive(Clone)]
pub(super) struct Cursor<'a> {
    set: IdSet<'a>,
    /// The last result: 0 before the first one, and `None` at the end.
    current: Option<u64>,
}

#[derive(Clone)]
enum IdSet<'a> {
    List(Box<List<'a>>),
    Sorted(Rc<Vec<u64>>),
    And(Vec<Cursor<'a>>),
    /// The heap has the current id of each part.
    Or(Vec<Cursor<'a>>, BinaryHeap<Reverse<(u64, usize)>>),
    Not(Box<List<'a>>, Box<Cursor<'a>>),
}

impl<'a> Cursor<'a> {
    fn new(set: IdSet<'a>) -> Cursor<'a> {
        Cursor { set, current: Some(0) }
    }

    pub(super) fn list(list: List<'a>) -> Cursor<'a> {
        Cursor::new(IdSet::List(Box::new(list)))
    }

    pub(super) fn of(mut ids: Vec<u64>) -> Cursor<'a> {
        ids.sort_unstable();
        ids.dedup();
        Cursor::new(IdSet::Sorted(Rc::new(ids)))
    }

    /// The ids that all parts have. The first part leads, so it should be the shortest.
    pub(super) fn and(parts: Vec<Cursor<'a>>) -> Cursor<'a> {
        <[_; 1]>::try_from(parts).map_or_else(|parts| Cursor::new(IdSet::And(parts)), |[only]| only)
    }

    /// The ids that any part has.
    pub(super) fn or(parts: Vec<Cursor<'a>>) -> Cursor<'a> {
        let heap = (0..parts.len()).map(|part| Reverse((0, part))).collect();
        <[_; 1]>::try_from(parts).map_or_else(|parts| Cursor::new(IdSet::Or(parts, heap)), |[only]| only)
    }

    /// The ids of the list of all documents that this cursor lacks.
    pub(super) fn complement(self, all: List<'a>) -> Cursor<'a> {
        Cursor::new(IdSet::Not(Box::new(all), Box::new(self)))
    }

    /// The number of ids, if it is known without reading them.
    pub(super) fn len(&self) -> Option<u64> {
        match &self.set {
            IdSet::List(list) => Some(list.len()),
            IdSet::Sorted(ids) => Some(ids.len() as u64),
            IdSet::Not(all, other) => Some(all.len() - other.len()?),
            IdSet::And(_) | IdSet::Or(..) => None,
        }
    }

    /// The number of posting lists that it reads.
    pub(super) fn lists(&self) -> usize {
        match &self.set {
            IdSet::List(_) => 1,
            IdSet::Sorted(_) => 0,
            IdSet::And(parts) | IdSet::Or(parts, _) => parts.iter().map(Cursor::lists).sum(),
            IdSet::Not(_, other) => other.lists(),
        }
    }

    /// Whether it has the id of a document. Nothing may have been read from it.
    pub(super) fn contains(&self, id: u64) -> bool {
        match &self.set {
            IdSet::List(list) => list.clone().seek(id) == Some(id),
            IdSet::Sorted(ids) => ids.binary_search(&id).is_ok(),
            IdSet::And(parts) => parts.iter().all(|part| part.contains(id)),
            IdSet::Or(parts, _) => parts.iter().any(|part| part.contains(id)),
            IdSet::Not(_, other) => !other.contains(id),
        }
    }

    /// Returns the lowest id from `target` on. Targets begin at 1, and must not decrease.
    pub(super) fn seek(&mut self, target: u64) -> Option<u64> {
        if self.current? < target {
            self.current = self.set.advance(target);
        }
        self.current
    }

    pub(super) fn ids(mut self) -> impl Iterator<Item = u64> + use<'a> {
        let mut target = 1;
        std::iter::from_fn(move || self.seek(target).inspect(|id| target = id + 1))
    }
}

impl IdSet<'_> {
    fn advance(&mut self, mut target: u64) -> Option<u64> {
        match self {
            IdSet::List(list) => list.seek(target),
            IdSet::Sorted(ids) => ids.get(ids.partition_point(|id| *id < target)).copied(),
            IdSet::And(parts) => loop {
                match parts.iter_mut().map(|part| part.seek(target)).find(|id| *id != Some(target)) {
                    Some(later) => target = later?,
                    None => return Some(target),
                }
            },
            IdSet::Or(parts, heap) => loop {
                let Reverse((id, part)) = *heap.peek()?;
                if id >= target {
                    return Some(id);
                }
                heap.pop();
                heap.extend(parts[part].seek(target).map(|id| Reverse((id, part))));
            },
            IdSet::Not(all, other) => loop {
                let id = all.seek(target)?;
                if other.seek(id) != Some(id) {
                    return Some(id);
                }
                target = id + 1;
            },
        }
    }
}
