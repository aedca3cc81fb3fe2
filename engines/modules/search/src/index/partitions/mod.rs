//! The tree of partitions of an HNSW field, which lets a search skip most documents.
//!
//! A *partition* has a centroid, and a [cell](crate::vector::cells) for each of its *members*. Those
//! are documents on level 0, and partitions of the level below on the others. A new member goes to
//! the nearest centroid. As in a B-tree, a full partition splits, a small one is dissolved, and the
//! tree grows and shrinks at its root. All of that happens within the write, and its cost depends on
//! the size of a partition and the number of levels alone.
//!
//! Invariants: each document with a point, and each partition but the root, has one cell, in the
//! partition that its *home* record names. No partition is empty or has more than [`CAPACITY`]
//! members. A root above level 0 has at least two.

mod rebuild;
mod stored;
mod walk;

use outboard_sdk::{ReadAccess, Store};

use super::Vectors;
use crate::vector::Point;
use crate::vector::cells::{Coder, Gauge};
use crate::vector::clusters::Member;
use stored::{Partition, Top};
pub(crate) use walk::Walk;

const CAPACITY: usize = 128;
/// A partition that loses a member and has fewer is dissolved. A split can create such a small one.
const MEMBERS_MIN: usize = 24;
/// A centroid is computed again after this many changes, or three for every four members.
const CHANGES_MIN: usize = 8;
/// The breadth of the walk that finds a home.
const BREADTH: usize = 3;
/// How many partitions are compared exactly, of those that seem nearest.
const COMPARED: usize = 3;

/// A tree that is being changed.
struct Tree<'s, 'a> {
    store: &'s mut Store<'a>,
    vectors: Vectors,
    top: Top,
}

impl Vectors {
    pub(super) fn add_point(self, store: &mut Store<'_>, id: u64, point: Point) {
        let before = self.top(&store.view());
        let mut tree = Tree { store, vectors: self, top: before.unwrap_or(Top { root: 1, level: 0, last_number: 1 }) };
        match before {
            Some(_) => tree.add(0, (id, point)),
            None => tree.create_root(vec![(id, point)]),
        }
        if before != Some(tree.top) {
            self.put_top(tree.store, Some(tree.top));
        }
    }

    /// The document's vector may have changed already.
    pub(super) fn remove_point(self, store: &mut Store<'_>, id: u64) {
        let before = self.top(&store.view()).expect("a point is in a tree");
        let mut tree = Tree { store, vectors: self, top: before };
        let after = match tree.remove(0, id) {
            Removal::Kept => Some(tree.top),
            Removal::Dissolved => Some(tree.lower_root()),
            Removal::Emptied => None,
        };
        if after != Some(before) {
            self.put_top(store, after);
        }
    }
}

/// What has become of the partition that lost a member.
enum Removal {
    Kept,
    Dissolved,
    /// It was the root, and has lost its last member.
    Emptied,
}

impl Tree<'_, '_> {
    fn partition(&self, number: u64) -> Partition {
        self.vectors.partition(self.store.view(), number)
    }

    /// Reads the points of the members of a partition.
    fn members(&self, level: u8, partition: &Partition) -> Vec<Member> {
        let (view, vectors) = (self.store.view(), self.vectors);
        let point = |member| match level {
            0 => vectors.space.point(&vectors.first_part(&view, member)).expect("a member has a point"),
            _ => vectors.centroid(view, member),
        };
        partition.members().map(|member| (member, point(member))).collect()
    }

    /// Returns the partitions of a level that seem nearest to a point, with their centroids.
    fn near(&self, level: u8, point: &Point) -> Vec<Member> {
        let (view, gauge) = (self.store.view(), Gauge::new(self.vectors.space, point.clone()));
        let mut walk = Walk::new(view, self.vectors, self.top, &gauge, BREADTH);
        let numbers = std::iter::from_fn(|| walk.next(level)).take(COMPARED);
        numbers.map(|number| (number, self.vectors.centroid(view, number))).collect()
    }

    fn add(&mut self, level: u8, (member, point): Member) {
        let home = if level == self.top.level {
            self.top.root
        } else {
            let near = self.near(level, &point);
            near[nearest(&point, near.iter().map(|(_, centroid)| centroid))].0
        };
        self.vectors.put_home(self.store, level, member, Some(home));
        self.join(level, self.partition(home), member, &point);
    }

    /// Gives a member a cell in its home, and stores that.
    fn join(&mut self, level: u8, mut home: Partition, member: u64, point: &Point) {
        home.push(&Coder::new(self.vectors.space, &home.centroid, level == 0).cell(member, point));
        if home.len() > CAPACITY || usize::from(home.changes) >= CHANGES_MIN.max(home.len() * 3 / 4) {
            self.rebuild(level, &home);
        } else {
            self.vectors.put_partition(self.store, &home);
        }
    }

    fn remove(&mut self, level: u8, member: u64) -> Removal {
        let mut home = self.partition(self.vectors.home(&self.store.view(), level, member));
        self.vectors.put_home(self.store, level, member, None);
        home.remove(member);
        let is_root = level == self.top.level;
        if home.len() >= if is_root { 1 } else { MEMBERS_MIN } {
            self.vectors.put_partition(self.store, &home);
            return Removal::Kept;
        }
        self.vectors.remove_partition(self.store, home.number);
        if is_root {
            return Removal::Emptied;
        }
        // The root has another member, so every level keeps a partition.
        self.remove(level + 1, home.number);
        for orphan in self.members(level, &home) {
            self.add(level, orphan);
        }
        Removal::Dissolved
    }

    /// Removes roots that have only one partition below them.
    fn lower_root(&mut self) -> Top {
        while self.top.level > 0
            && let [only] = self.partition(self.top.root).members().collect::<Vec<_>>()[..]
        {
            self.vectors.remove_partition(self.store, self.top.root);
            self.vectors.put_home(self.store, self.top.level, only, None);
            self.top = Top { root: only, level: self.top.level - 1, ..self.top };
        }
        self.top
    }
}

/// Returns the position of the first of the nearest centroids.
fn nearest<'c>(point: &Point, centroids: impl Iterator<Item = &'c Point>) -> usize {
    let squares = centroids.map(|centroid| point.squared_distance(centroid)).enumerate();
    squares.min_by(|(_, one), (_, other)| one.total_cmp(other)).expect("a level has a partition").0
}
